/**
 * Tests that resharing, changing or retiring a key requires the consent of its holders' operators.
 */

import { afterEach, describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { encode } from '../../../src/base/codec.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { createChange } from '../../../src/mpc/certificate/consents.ts';
import { CHANGE_TOPIC, CHANGES_PER_MESSAGE, encodeChanges } from '../../../src/mpc/changes/wire.ts';
import { signJoinToken } from '../../../src/mpc/join-token.ts';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import { dkgParticipants } from '../../../src/mpc/proposal.ts';
import { planChange } from '../../../src/mpc/protocols/dkg/plan-change.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { foldKeyRows } from '../../../src/storage/migrations/key-rows.ts';
import type { SeenFrame } from '../../support/memory-net.ts';
import { testSettings } from '../../support/settings.ts';
import { memoryKeyValue, testRandom } from '../../support/world.ts';
import { deliverRetirement, signRetirement } from '../retirement-statement.ts';
import {
  type ClusterOptions,
  clusterId,
  forever,
  keyEverywhere,
  TestCluster,
  type TestNode,
  until,
} from './cluster.ts';

let cluster: TestCluster;
afterEach(() => cluster.stop());

const idsOf = (nodes: readonly TestNode[]) => nodes.map(({ peerId }) => peerId);

/** Creates a key on the first `holders` nodes and waits until every node knows it. */
async function startWithKey(
  { count, holders, threshold }: { count: number; holders: number; threshold: number },
  setup: ClusterOptions = {},
  more: object = {},
): Promise<TestNode[]> {
  cluster = await TestCluster.start(count, setup);
  const { nodes } = cluster;
  const participants = idsOf(nodes.slice(0, holders));
  const keyRequest = { name: 'release', suite: 'ed25519', threshold, participants, ...more };
  await cluster.node(0).party.createKey(keyRequest, forever());
  await keyEverywhere(cluster);
  return nodes;
}

const onlyOn =
  (...names: readonly string[]) =>
  (name: string): boolean =>
    names.includes(name);

const reshare = (node: TestNode, next: readonly TestNode[], threshold = 2, timeoutMs = 1_500) =>
  node.party.changeKey(
    { key: 'release', threshold, participants: idsOf(next), timeoutMs },
    forever(),
  );
const sign = (node: TestNode, text: string) =>
  node.party.sign({ key: 'release', message: utf8Bytes(text), fresh: false }, forever());
const shareStatus = (node: TestNode): string => {
  const { status, epoch } = node.party.key('release');
  return `${status} ${epoch}`;
};
const all = (nodes: readonly TestNode[], what: string) =>
  until(`${what}: ${nodes.map(shareStatus).join(', ')}`, () =>
    nodes.every((node) => shareStatus(node) === what),
  );
const failure = async (work: Promise<unknown>): Promise<BzzzError> => {
  const error = await work.then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  if (error instanceof BzzzError) return error;
  throw new Error(`no failure: ${error}`);
};

describe('a hostile takeover', () => {
  it('fails for two holders of a 3-of-5 key', async () => {
    const setup = { consents: onlyOn('node3', 'node4') };
    const nodes = await startWithKey({ count: 5, holders: 5, threshold: 3 }, setup);
    const [a, b, c, x, y] = nodes as [TestNode, TestNode, TestNode, TestNode, TestNode];
    const error = await failure(reshare(x, [x, y]));
    expect(error).toMatchObject({ code: 'SESSION_EXPIRED' });
    expect([...(error.details.waitingFor as string[])].sort()).toEqual(idsOf([a, b, c]).sort());
    expect(nodes.map(shareStatus)).toEqual(nodes.map(() => 'active 0'));
    await sign(a, 'still ours');
  });

  it('fails for a requester without a share', async () => {
    cluster = await TestCluster.start(5, { consents: onlyOn('node3', 'node4') });
    const { nodes } = cluster;
    const [a, b, c, r, m] = nodes as [TestNode, TestNode, TestNode, TestNode, TestNode];
    const keyRequest = { name: 'release', suite: 'ed25519', threshold: 2, requesters: [r.peerId] };
    await a.party.createKey({ ...keyRequest, participants: idsOf([a, b, c]) }, forever());
    await keyEverywhere(cluster);
    expect(await failure(reshare(r, [r, m]))).toMatchObject({ code: 'SESSION_EXPIRED' });
    expect([a, b, c].map(shareStatus)).toEqual(['active 0', 'active 0', 'active 0']);
    await sign(r, 'all that it may');
  });

  it('fails for a modified host that skips the consents, because each holder refuses', async () => {
    const nodes = await startWithKey(
      { count: 5, holders: 5, threshold: 3 },
      { consents: () => false },
    );
    const [a, b, c, x, y] = nodes as [TestNode, TestNode, TestNode, TestNode, TestNode];
    const entry = x.deps.keyring.get('release');
    const request = { key: 'release', threshold: 2, participants: idsOf([x, y]) };
    const { signed } = planChange(
      request,
      entry,
      {},
      { settings: testSettings({ sessionTimeout: 9_000 }), boot: 1 },
      x.deps,
    );
    const random = testRandom('taker');
    const token = signJoinToken(clusterId, signed.sid, dkgParticipants(signed.proposal), 9_000, {
      signer: x.signer,
      random,
    });
    const body = wire.propose({ proposal: signed.envelope, token, message: null });
    for (const victim of [a, b, c]) {
      const response = wire.readProposeResponse(
        await x.deps.direct.request(victim.peerId, TOPICS.propose, body),
      );
      expect(response).toMatchObject({ code: 'REFUSED_BY_POLICY', details: { rule: 'consent' } });
    }
    expect(shareStatus(a)).toBe('active 0');
  });
});

describe('two changes to one configuration', () => {
  const start = async (holders = 3) =>
    (await startWithKey({ count: holders, holders, threshold: 2 }, { consents: () => false })) as [
      TestNode,
      TestNode,
      TestNode,
      ...TestNode[],
    ];
  const limit = ({ party }: TestNode, perMinute: number) =>
    party.changeRules({ key: 'release', limits: { perMinute }, timeoutMs: 1 }, forever());
  const rateAt = ({ party }: TestNode) => party.key('release').limits.perMinute;
  /** Proposes a rate limit, and returns the change's ID once these hosts know it. */
  async function propose(by: TestNode, perMinute: number, to: readonly TestNode[]) {
    const error = await failure(limit(by, perMinute));
    expect(error).toMatchObject({ code: 'SESSION_EXPIRED' });
    const id = String(error.details.sessionId);
    await until('the change has spread', () =>
      to.every(({ party }) => party.key('release').changes?.some((one) => one.sessionId === id)),
    );
    return id;
  }
  const restart = async (node: TestNode) => {
    await cluster.kill(node);
    await cluster.boot(node);
  };

  it('get one consent from a holder, until it withdraws the first', async () => {
    const [a, b, c] = await start();
    const first = await propose(b, 10, [a, c]);
    const second = await propose(c, 20, [a, b]);
    await restart(b);
    for (const work of [
      () => limit(b, 30),
      () => b.party.sessions.approve(second),
      () => b.party.retireKey({ key: 'release' }),
    ]) {
      const error = await failure(work());
      expect([error.code, error.hint]).toEqual(['CONFLICT', expect.stringContaining('deny')]);
    }
    await b.party.sessions.deny(first, '');
    await until('b is connected', () => b.deps.direct.connected().length === 2);
    await b.party.sessions.approve(second);
    await until('the second is in effect', () => [a, b, c].every((one) => rateAt(one) === 20));
  });

  it.each(['denied', 'expired'])(
    'cannot both take effect if a holder applied the first before it was %s',
    async (end) => {
      const [a, b, c] = await start();
      const first = await propose(b, 10, [a, c]);
      await Promise.all([cluster.kill(b), cluster.kill(c)]);
      await a.party.sessions.approve(first);
      await until('a has applied it', () => rateAt(a) === 10);
      await cluster.kill(a);
      await cluster.boot(b);
      if (end === 'denied') await b.party.sessions.deny(first, '');
      await restart(b);
      if (end === 'expired') {
        b.clock.wallMs = () => Date.now() + 2 * 86_400_000;
        await until('it has expired', () => !b.party.key('release').changes);
        await restart(b);
      }
      await cluster.boot(c);
      await until('b reaches c', () => b.deps.direct.connected().length === 1);
      expect(await failure(limit(b, 20))).toMatchObject({
        code: 'PEER_UNREACHABLE',
        details: { waitingFor: [a.peerId] },
      });

      cluster.remove(a);
      const rules = { key: 'release', requesters: [b.peerId], timeoutMs: 1 };
      const next = await failure(b.party.changeRules(rules, forever()));
      expect(next.message).toContain('waiting for approval');
    },
  );

  it('do not wait for a holder that went offline after it confirmed the withdrawal', async () => {
    const [a, b, c] = await start();
    const hasRow = () => [...b.disk.keys()].some((row) => row.includes('consent/'));
    const first = await propose(b, 10, [a, c]);
    expect(hasRow()).toBe(true);
    await b.party.sessions.deny(first, '');
    await until('the withdrawal is complete', () => !hasRow());
    await cluster.kill(c);
    await propose(b, 20, [a]);
  });

  it('do not revive a withdrawn consent if the first is proposed again', async () => {
    const [a, b, c] = await start();
    const first = await propose(b, 10, [a, c]);
    for (const { party } of [a, c]) await party.sessions.deny(first, '');
    await until('it is over', () => [a, b, c].every(({ party }) => !party.key('release').changes));
    await propose(b, 20, [a, c]);
    await propose(c, 10, [a]);
    expect(c.party.sessions.get(first).change).toMatchObject({ state: 'open', needs: 1 });
  });

  it('each need a majority of the holders that are still members', async () => {
    const [a, b, c, d] = await start(4);
    const id = await propose(a, 10, [b, c]);
    await b.party.sessions.approve(id);
    expect(b.party.sessions.get(id).change).toMatchObject({ state: 'open', needs: 1 });
    cluster.remove(d as TestNode);
    await until('two of three suffice', () => [a, b, c].every((one) => rateAt(one) === 10));
  });
});

describe('a change that the holders agree to', () => {
  it('lists the missing operators, and the same command on another host adds its consent', async () => {
    const nodes = await startWithKey(
      { count: 4, holders: 3, threshold: 2 },
      { consents: () => false },
    );
    const [a, b, , d] = nodes as [TestNode, TestNode, TestNode, TestNode];
    expect((await failure(reshare(a, [b, a, d]))).hint).toContain('bzzz session approve');
    const [change] = b.party.key('release').changes ?? [];
    expect(change).toMatchObject({ state: 'open', retires: false });
    // The same participants in another order are the same change, and b's consent completes it.
    const { epoch } = await reshare(b, [d, b, a], 2, 20_000);
    expect(epoch).toBe(1);
    await all([a, b, d], 'active 1');
    const entry = d.deps.keyring.get('release');
    expect(entry.changeCount).toBe(1);
    await sign(d, 'ours');
  });

  it('completes even if the requesting host is killed after the last consent', async () => {
    const nodes = await startWithKey(
      { count: 4, holders: 3, threshold: 2 },
      { consents: () => false },
    );
    const [a, b, c, d] = nodes as [TestNode, TestNode, TestNode, TestNode];
    await failure(reshare(a, [b, c, d], 2, 300));
    const [change] = b.party.key('release').changes ?? [];
    await cluster.kill(a);
    await b.party.sessions.approve(change?.sessionId ?? '');
    await all([b, c, d], 'active 1');
    await cluster.boot(a);
    await until('a has learned it', () => shareStatus(a) === 'public 1');
    await sign(d, 'ours');
  });

  it('continues after all hosts restart', async () => {
    const nodes = await startWithKey(
      { count: 4, holders: 3, threshold: 2 },
      { consents: () => false },
    );
    const [a, b, c, d] = nodes as [TestNode, TestNode, TestNode, TestNode];
    await failure(reshare(a, [a, b, d], 2, 300));
    for (const node of nodes) await cluster.kill(node);
    for (const node of nodes) await cluster.boot(node);
    await until('c is prompted', () => c.party.key('release').changes !== undefined);
    const [change] = c.party.key('release').changes ?? [];
    await c.party.sessions.approve(change?.sessionId.slice(0, 16) ?? '');
    await all([a, b, d], 'active 1');
  });

  it('stays valid if a consent is withdrawn while the new shares are being dealt', async () => {
    const nodes = await startWithKey(
      { count: 5, holders: 3, threshold: 2 },
      { consents: () => false },
    );
    const [a, b, , d] = nodes as [TestNode, TestNode, TestNode, TestNode];
    const held: SeenFrame[] = [];
    cluster.net.tamper = (frame) => {
      if (frame.from !== d.peerId || frame.topic !== TOPICS.message) return 'pass';
      held.push(frame);
      return 'drop';
    };
    const resharing = reshare(a, [a, b, d], 2, 20_000);
    await until('the change is pending', () => b.party.key('release').changes !== undefined);
    const id = b.party.key('release').changes?.[0]?.sessionId ?? '';
    await b.party.sessions.approve(id);
    await until('the shares are being made', () => held.length > 0);
    await expect(b.party.sessions.deny(id, 'too late')).rejects.toThrow('has already begun');
    const partyStatus = () =>
      a.party.sessions.get(id).parties.find(({ peerId }) => peerId === b.peerId);
    await until('a knows', () => partyStatus()?.state === 'denied');
    cluster.net.tamper = () => 'pass';
    for (const frame of held) cluster.net.inject({ ...frame, to: frame.to ?? a.peerId });
    expect((await resharing).epoch).toBe(1);
    for (const node of nodes) node.party.peerConnected(a.peerId);
    await until('all know', () => nodes.every(({ party }) => party.key('release').epoch === 1));
    expect(nodes.map(({ deps }) => deps.keyring.get('release').changeCount)).toEqual([
      1, 1, 1, 1, 1,
    ]);
  });

  it('does not take effect through a refresh while too few operators have consented', async () => {
    const nodes = await startWithKey(
      { count: 3, holders: 3, threshold: 2 },
      { consents: () => false },
    );
    const [a, b, c] = nodes as [TestNode, TestNode, TestNode];
    const rules = { key: 'release', limits: { perMinute: 9 }, timeoutMs: 1 };
    await failure(a.party.changeRules(rules, forever()));
    const isPending = () => nodes.every(({ party }) => party.key('release').changes !== undefined);
    await until('the change is pending', isPending);
    const id = b.party.key('release').changes?.[0]?.sessionId ?? '';
    await a.party.sessions.deny(id, 'too few');
    const partyStatus = () =>
      b.party.sessions.get(id).parties.find(({ peerId }) => peerId === a.peerId);
    await until('b knows', () => partyStatus()?.state === 'denied');
    await b.party.sessions.approve(id);
    await c.party.changeKey({ key: 'release' }, forever());
    await all(nodes, 'active 1');
    expect(nodes.map(({ party }) => party.key('release').limits)).toEqual([{}, {}, {}]);
  });

  it('fails with the reason after too many denials', async () => {
    const nodes = await startWithKey(
      { count: 4, holders: 3, threshold: 2 },
      { consents: () => false },
    );
    const [a, b, c, d] = nodes as [TestNode, TestNode, TestNode, TestNode];
    const failing = failure(reshare(a, [a, b, d], 2, 20_000));
    await until('the change is pending', () =>
      [b, c].every(({ party }) => party.key('release').changes),
    );
    const id = b.party.key('release').changes?.[0]?.sessionId ?? '';
    await b.party.sessions.deny(id, 'd is in the office');
    await c.party.sessions.deny(id, '');
    const error = await failing;
    expect(error).toMatchObject({ code: 'REFUSED_BY_POLICY', details: { rule: 'consent' } });
    expect(error.why).toContain('d is in the office');
    expect(shareStatus(a)).toBe('active 0');
  });

  it('asks for a new consent if it is proposed again after the first one expired', async () => {
    const nodes = await startWithKey(
      { count: 3, holders: 3, threshold: 2 },
      { consents: () => false },
    );
    const [a, b] = nodes as [TestNode, TestNode];
    await failure(reshare(b, [a, b]));
    for (const { clock } of nodes) clock.wallMs = () => Date.now() + 2 * 86_400_000;
    await until('the change has expired', () =>
      nodes.every(({ party }) => !party.key('release').changes && party.timers === 0),
    );
    expect((await failure(reshare(a, [a, b]))).hint).toContain('bzzz session approve');
    const [waiting] = b.party.sessions.waiting();
    expect(waiting?.change).toMatchObject({ answer: 'waiting', needs: 1 });
    await b.party.sessions.approve(waiting?.sessionId ?? '');
    await all([a, b], 'active 1');
  });

  it("changes a key's rules without new shares, even while a holder is offline", async () => {
    const nodes = await startWithKey({ count: 4, holders: 3, threshold: 2 });
    const [a, b, c, d] = nodes as [TestNode, TestNode, TestNode, TestNode];
    expect(await failure(sign(d, 'mine'))).toMatchObject({ code: 'REFUSED_BY_POLICY' });
    await cluster.kill(c);
    const rules = { requesters: [d.peerId], limits: { messageBytes: 64 } };
    const key = await a.party.changeRules({ key: 'release', ...rules }, forever());
    expect(key).toMatchObject({ ...rules, epoch: 0 });
    await until('d knows it', () => d.party.key('release').requesters.includes(d.peerId));
    await sign(d, 'mine');
    expect(await failure(sign(a, 'ours'))).toMatchObject({ code: 'REFUSED_BY_POLICY' });
    await cluster.boot(c);
    await until('c too', () => c.party.key('release').requesters.includes(d.peerId));
    // A refresh keeps the new rules, and the next change builds on them.
    await b.party.changeKey({ key: 'release' }, forever());
    await all([a, b, c], 'active 1');
    const back = { requesters: null, limits: { messageBytes: null } };
    const now = await b.party.changeRules({ key: 'release', ...back }, forever());
    expect([now.requesters, now.limits]).toEqual([idsOf([a, b, c]).sort(), {}]);
    await sign(a, 'ours');
  });

  it('is refused if its host has 4 open changes for the key or 64 in total', async () => {
    cluster = await TestCluster.start(3, { consents: () => false });
    // A holder could have only one, so they come from a requester without a share.
    const [a, b, c] = cluster.nodes as [TestNode, TestNode, TestNode];
    const config = { suite: 'ed25519', threshold: 2, participants: idsOf([b, c]) };
    for (const name of ['release', ...Array.from({ length: 16 }, (_, i) => `key${i + 1}`)])
      await b.party.createKey({ ...config, name, requesters: [a.peerId] }, forever());
    await until('a has all keys', () => a.party.keyCount === 17);
    const ask = (key: string, perMinute: number) =>
      failure(a.party.changeRules({ key, limits: { perMinute }, timeoutMs: 1 }, forever()));
    for (let n = 1; n <= 4; n++) {
      expect(await ask('release', n)).toMatchObject({ code: 'SESSION_EXPIRED' });
    }
    expect(await ask('release', 5)).toMatchObject({ code: 'BUSY' });
    for (let i = 1; i <= 15; i++) for (let n = 1; n <= 4; n++) await ask(`key${i}`, n);
    expect(await ask('key16', 1)).toMatchObject({ code: 'BUSY' });
    // Another host can still request a change, even an identical one.
    const same = { key: 'key1', limits: { perMinute: 1 } };
    await Promise.all([b, c].map(({ party }) => party.changeRules(same, forever())));
    await until('a has it too', () => a.party.key('key1').limits.perMinute === 1);
  });

  it("counts against the requesting host's quota, not a forwarding host's", async () => {
    const nodes = await startWithKey(
      { count: 3, holders: 3, threshold: 2 },
      { consents: () => false },
    );
    const [a, b, faulty] = nodes as [TestNode, TestNode, TestNode];
    const { key, changeCount: changes } = a.deps.keyring.get('release');
    const bare = [1, 2, 3, 4].map((perMinute) => {
      const { body } = createChange(key, changes, { ...keyConfigOf(key), limits: { perMinute } });
      return { body, consents: [], denials: [] };
    });
    await faulty.deps.direct.request(a.peerId, CHANGE_TOPIC, encodeChanges(bare));
    const [first] = a.party.key('release').changes ?? [];
    await a.party.sessions.deny(first?.sessionId ?? '', 'unwanted');
    const real = { key: 'release', limits: { perMinute: 50 }, timeoutMs: 1 };
    await failure(a.party.changeRules(real, forever()));
    await until('b is asked', () => (b.party.key('release').changes ?? []).length > 0);
    await b.party.sessions.approve(b.party.key('release').changes?.[0]?.sessionId ?? '');
    await until('it is in force', () => a.party.key('release').limits.perMinute !== undefined);
    expect(a.party.key('release').limits.perMinute).toBe(50);
  });

  it('is refused if the rules are already in force or the host has no vote', async () => {
    const nodes = await startWithKey({ count: 4, holders: 3, threshold: 2 });
    const [a, , , d] = nodes as [TestNode, TestNode, TestNode, TestNode];
    const same = a.party.changeRules({ key: 'release', policy: 'auto' }, forever());
    expect(await failure(same)).toMatchObject({ code: 'BAD_REQUEST' });
    const other = d.party.changeRules({ key: 'release', limits: { perMinute: 77 } }, forever());
    expect(await failure(other)).toMatchObject({
      code: 'REFUSED_BY_POLICY',
      details: { rule: 'requester' },
    });
  });
});

describe('key retirement', () => {
  it.each([
    ['a holder that was offline', 2],
    ['a new member', 3],
  ])('stored by version 0.1 is proposed to %s', async (_, index) => {
    const nodes = await startWithKey(
      { count: 4, holders: 3, threshold: 2 },
      { consents: () => false },
    );
    const [a, late] = [cluster.node(0), cluster.node(index)];
    const entry = a.deps.keyring.get('release');
    const { certificate, key } = entry;
    for (const node of nodes) await cluster.kill(node);
    cluster.node(3).disk.clear();
    for (const row of a.disk.keys()) if (row.startsWith('keys!')) a.disk.delete(row);
    const retirement = signRetirement(entry, 2, clusterId, a.signer);
    a.disk.set(
      `keys!c/${key.keyId}`,
      encode({ v: 1, certificate, createdAtMs: 1, sinceMs: 1, retirement }),
    );
    await foldKeyRows(memoryKeyValue(a.disk));
    await cluster.boot(a);
    expect(a.party.key('release').status).toBe('retired');
    await cluster.boot(late);
    await until('the proposal', () => late.party.keys()[0]?.changes !== undefined);
    expect(late.party.key('release').changes).toMatchObject([
      { retires: true, initiator: a.peerId },
    ]);
  });

  it("does not take a replay of the host's own statement as consent", async () => {
    const nodes = await startWithKey(
      { count: 3, holders: 3, threshold: 2 },
      { consents: () => false },
    );
    const [a, faulty] = nodes as [TestNode, TestNode];
    const own = signRetirement(a.deps.keyring.get('release'), Date.now(), clusterId, a.signer);
    await deliverRetirement(faulty, a, own);
    expect(a.party.key('release').changes?.[0]?.waitingFor).toContain(a.peerId);
  });

  it("cannot be decided by one host, even with a statement in the first release's format", async () => {
    const nodes = await startWithKey(
      { count: 3, holders: 3, threshold: 2 },
      { consents: () => false },
    );
    const [a, b, c] = nodes as [TestNode, TestNode, TestNode];
    const entry = a.deps.keyring.get('release');
    const statement = signRetirement(entry, Date.now(), clusterId, a.signer);
    await deliverRetirement(a, b, statement);
    await sign(b, 'in use');
    // The statement prompts the operators as if a had requested the retirement.
    await until(
      'the change is pending',
      () => b.party.key('release').changes?.[0]?.retires === true,
    );
    const here = await a.party.retireKey({ key: 'release' });
    expect([here.status, [...(here.waitingFor ?? [])].sort()]).toEqual([
      'retired',
      idsOf([b, c]).sort(),
    ]);
    expect(await failure(sign(a, 'stopped here'))).toMatchObject({ details: { rule: 'stopped' } });
    await sign(c, 'in use elsewhere');
    // `key start` undoes the retirement until the others agree.
    expect((await a.party.startKey('release')).status).toBe('active');
    await sign(a, 'in use here again');
    await a.party.retireKey({ key: 'release' });
    const id = b.party.key('release').changes?.[0]?.sessionId ?? '';
    await b.party.sessions.approve(id);
    await all(nodes, 'retired 0');
    expect(await failure(sign(c, 'over'))).toMatchObject({ details: { rule: 'retired' } });
    expect(await failure(b.party.startKey('release'))).toMatchObject({
      details: { rule: 'retired' },
    });
  });
});

describe('a key that is stopped on one host', () => {
  it('neither signs nor deals there until it is started, even across a restart', async () => {
    const nodes = await startWithKey({ count: 3, holders: 3, threshold: 2 });
    const [a, b, c] = nodes as [TestNode, TestNode, TestNode];
    expect((await c.party.stopKey('release')).status).toBe('stopped');
    expect([...c.disk.keys()].filter((row) => row.startsWith('shares!a/'))).toEqual([]);
    await cluster.kill(c);
    await cluster.boot(c);
    expect(shareStatus(c)).toBe('stopped 0');
    expect((await sign(a, 'by the others')).signers).not.toContain(c.peerId);
    await cluster.kill(b);
    await failure(
      a.party.sign(
        { key: 'release', message: utf8Bytes('alone'), fresh: false, timeoutMs: 1_500 },
        forever(),
      ),
    );
    await cluster.boot(b);
    // A refresh would leave c without a share, but the others can reshare without c.
    const refused = await failure(a.party.changeKey({ key: 'release' }, forever()));
    expect(refused).toMatchObject({ details: { rule: 'stopped', party: c.peerId } });
    await cluster.kill(b);
    expect((await c.party.startKey('release')).status).toBe('active');
    expect((await sign(a, 'with c')).signers).toContain(c.peerId);
  });
});

it('stops waiting for consent if the client disconnected while the change was being stored', async () => {
  const setup = { consents: onlyOn() };
  const [a] = (await startWithKey({ count: 3, holders: 3, threshold: 2 }, setup)) as [TestNode];
  const client = new AbortController();
  a.disk.set = (key, value) => {
    if (key.startsWith('changes!')) client.abort();
    return Map.prototype.set.call(a.disk, key, value);
  };
  const change = a.party.changeKey({ key: 'release', threshold: 3 }, client.signal);
  expect((await failure(change)).code).toBe('INTERRUPTED');
});

it('tells a new holder the agreed change although undecided ones would fill the message', async () => {
  const nodes = await startWithKey(
    { count: 3, holders: 2, threshold: 2 },
    { consents: () => false },
  );
  const [a, b, c] = nodes as [TestNode, TestNode, TestNode];
  cluster.net.tamper = ({ to, topic }) =>
    to === c.peerId && topic === CHANGE_TOPIC ? 'drop' : 'pass';
  for (let i = 0; i < CHANGES_PER_MESSAGE; i++) {
    const name = `key${i}`;
    await a.party.createKey(
      { name, suite: 'ed25519', threshold: 2, participants: idsOf([a, b]) },
      forever(),
    );
    await failure(
      a.party.changeRules({ key: name, limits: { perMinute: 77 }, timeoutMs: 1 }, forever()),
    );
  }
  const resharing = reshare(a, nodes, 2, 20_000);
  await until('b is asked', () => (b.party.key('release').changes ?? []).length > 0);
  await b.party.sessions.approve(b.party.key('release').changes?.[0]?.sessionId ?? '');
  expect((await resharing).epoch).toBe(1);
});

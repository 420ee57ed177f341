/** Tests retained shares and the checks of shares, with real party services in one process. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { claimCodec, receiptsRpc } from '../../../src/mpc/redundancy/receipt.ts';
import { MAX_RETAINED_LINKS } from '../../../src/mpc/redundancy/service.ts';
import { steadySleep } from '../../support/steady-clock.ts';
import {
  type ClusterOptions,
  forever,
  restoreDisk,
  type TestCluster,
  type TestNode,
  until,
} from '../service/cluster.ts';
import { converged, entryAt, idsOf, KeyFixture, key, sign } from '../service/key-fixture.ts';

const DAY_MS = 86_400_000;

async function start(count: number, setup?: ClusterOptions, rules = {}): Promise<KeyFixture> {
  const fixture = await KeyFixture.start(count, rules, setup);
  onTestFinished(() => fixture.cluster.stop());
  await idle(fixture.nodes);
  return fixture;
}

const idle = (nodes: readonly TestNode[]): Promise<void> =>
  until('the hosts are idle', () =>
    nodes.every((node) => node.party.timers === 0 && measured(node).isSettled),
  );
const measured = (node: TestNode) => node.party.redundancy.of(entryAt(node).key.keyId);
const reportOf = (node: TestNode, { peerId }: TestNode) =>
  measured(node).holders.find((one) => one.peerId === peerId);
const rows = ({ disk }: TestNode, prefix: string) =>
  [...disk.keys()].filter((row) => row.startsWith(prefix));
const retained = (node: TestNode) => rows(node, 'shares!p/').length;
const leftovers = (node: TestNode) => [...rows(node, 'shares!p/'), ...rows(node, 'keys!o/')];
const sharesOf = ({ party }: TestNode) => party.kinds.dkg.context.shares;
const refresh = ({ party }: TestNode) => party.changeKey({ key }, forever());
const checkAll = (nodes: readonly TestNode[]) =>
  Promise.all(nodes.map(({ party }) => party.redundancy.check()));

function flipBit(node: TestNode, prefix = 'shares!a/'): void {
  const [row = ''] = rows(node, prefix);
  const bytes = node.disk.get(row) ?? expect.fail('there is no share');
  node.disk.set(
    row,
    bytes.map((byte, i) => (i === bytes.length - 1 ? byte ^ 1 : byte)),
  );
}

/** Keeps all challenges from reaching a host. */
function mute({ net }: TestCluster, { peerId }: TestNode): void {
  net.tamper = ({ to, topic }) => (to === peerId && topic === receiptsRpc.topic ? 'drop' : 'pass');
}

/** Runs a change without the wait for confirmation. */
async function changeUnconfirmed(node: TestNode, request: object = {}): Promise<void> {
  node.party.redundancy.confirm = async () => [];
  await node.party.changeKey({ key, ...request }, forever());
}

describe('K9: old shares', () => {
  it('are gone from every host when a refresh or reshare returns', async () => {
    const { nodes } = await start(4);
    const [a, b, , d] = nodes;
    expect(await refresh(a)).not.toHaveProperty('unconfirmedBy');
    expect(nodes.flatMap(leftovers)).toEqual([]);
    await a.party.changeKey({ key, threshold: 2, participants: idsOf([a, b, d]) }, forever());
    expect(nodes.flatMap(leftovers)).toEqual([]);
    expect(nodes.map((node) => rows(node, 'shares!a/').length)).toEqual([1, 1, 0, 1]);
  });

  it('survive an abandoned reshare that completes a week later', async () => {
    const fixture = await start(5);
    const { cluster } = fixture;
    const [a, b, c, d, e] = fixture.nodes;
    const old = entryAt(a).key;
    const move = { key, threshold: 2, participants: idsOf([a, d, e]) };
    await fixture.withheldLink(c, () => a.party.changeKey(move, forever()));
    for (const gone of [d, e]) {
      await cluster.kill(gone);
      cluster.removed.add(gone.peerId);
    }
    for (const { clock } of [a, b, c]) clock.wallMs = () => Date.now() + 7 * DAY_MS;
    await cluster.boot(c);
    await converged([a, b, c], 1);
    await fixture.restart(a, b, c);
    await checkAll([a, b, c]);
    for (const node of [a, b, c]) {
      using secret = (await sharesOf(node).openAny(old))?.signingShare;
      expect(secret).toBeDefined();
      expect(await sharesOf(node).open(old)).toBeUndefined();
      expect(measured(node).waitingFor.toSorted()).toEqual(idsOf([d, e]).sort());
      expect(node.log.filter((line) => line.includes('leftover'))).toEqual([]);
    }
    const link = { sid: old.sid, epoch: 0, threshold: 2 };
    expect(measured(a).formerHolders.map((one) => one.retained)).toEqual([[link], [link]]);
  });

  it('stay, and hold back scheduled refreshes, until a silent holder returns', async () => {
    const fixture = await start(3);
    const { cluster, nodes } = fixture;
    const [a, b, c] = nodes;
    mute(cluster, c);
    expect((await refresh(a)).unconfirmedBy).toEqual([c.peerId]);
    await cluster.kill(c);
    await sign(a, 'with the new shares');
    await until('nobody polls', () => a.party.timers + b.party.timers === 0);
    expect([retained(a), retained(b), a.party.settledKeyAges()]).toEqual([1, 1, []]);
    flipBit(b, 'shares!p/');
    await fixture.restart(b);
    cluster.net.tamper = () => 'pass';
    await cluster.boot(c);
    await idle(nodes);
    expect(nodes.flatMap(leftovers)).toEqual([]);
    expect(a.party.settledKeyAges()).toHaveLength(1);
  });

  it('stay while a holder has a damaged share, and go after its repair', async () => {
    const { cluster, nodes } = await start(3);
    const [a, b, c] = nodes;
    mute(cluster, c);
    await changeUnconfirmed(a);
    await converged(nodes, 1);
    await idle([c]);
    flipBit(c);
    cluster.net.tamper = () => 'pass';
    await checkAll(nodes);
    expect([a, b].map(retained)).toEqual([1, 1]);
    await a.party.repairKey({ key, peer: c.peerId }, forever());
    await until('they are erased', () => nodes.flatMap(leftovers).length === 0);
  });

  it('are not overwritten by the repair of a stale share', async () => {
    const { cluster, nodes } = await start(3);
    const [a, b, c] = nodes;
    const backup = new Map(c.disk);
    await refresh(a);
    await cluster.kill(c);
    restoreDisk(c, backup);
    mute(cluster, b);
    await cluster.boot(c);
    await until('it is stale', () => c.party.key(key).status === 'stale');
    await a.party.repairKey({ key, peer: c.peerId }, forever());
    await checkAll([a]);
    expect(reportOf(a, c)).toMatchObject({ share: 'verified', retained: [{ epoch: 0 }] });
  });

  it('are bounded by refusing refreshes, while a reshare still works', async () => {
    const { cluster, nodes } = await start(3);
    const [a, b, c] = nodes;
    mute(cluster, c);
    for (let epoch = 1; epoch <= MAX_RETAINED_LINKS; epoch++) {
      await changeUnconfirmed(a);
      await converged(nodes, epoch);
    }
    for (const node of [a, c]) await expect(refresh(node)).rejects.toThrow(/unconfirmed refreshes/);
    expect(retained(a)).toBe(MAX_RETAINED_LINKS);
    await changeUnconfirmed(a, { threshold: 2, participants: idsOf([a, b]) });
    await until('they are erased', () => nodes.flatMap(leftovers).length === 0);
  });

  it('are erased by `key forget` on a former holder, and by `key retire --wipe`', async () => {
    const { cluster, nodes } = await start(3);
    const [a, b, c] = nodes;
    mute(cluster, b);
    await changeUnconfirmed(a, { threshold: 2, participants: idsOf([a, b]) });
    await until('c has left', () => rows(c, 'shares!a/').length === 0);
    await expect(a.party.forgetKeys({ key })).rejects.toMatchObject({ code: 'REFUSED_BY_POLICY' });
    expect([a, c].map(retained)).toEqual([1, 1]);
    await c.party.forgetKeys({ key });
    await a.party.retireKey({ key, wipe: true });
    expect([a, c].flatMap(leftovers)).toEqual([]);
  });

  it('in the memory of a departing temporary holder are wiped too', async () => {
    const { nodes } = await start(
      3,
      { roles: ['persistent', 'persistent', 'temporary'] },
      { composition: { persistent: 2, temporary: 1 } },
    );
    const [a, b, c] = nodes;
    const old = entryAt(a).key;
    await checkAll([a]);
    expect(reportOf(a, c)?.share).toBe('verified');
    await a.party.changeKey({ key, threshold: 2, participants: idsOf([a, b]) }, forever());
    expect(await sharesOf(c).openAny(old)).toBeUndefined();
  });
});

describe('a damaged share', () => {
  it.each(['startup', 'use', 'the daily check'])(
    'is found on %s, and every host learns of it',
    async (when) => {
      const daily = new Map<string, () => void>();
      const fixture = await start(4, {
        patchDeps: (name, deps) => {
          const after: typeof deps.clock.after = (ms, fn) => {
            if (ms === DAY_MS) daily.set(name, fn);
            return deps.clock.after(ms, fn);
          };
          return { ...deps, clock: { ...deps.clock, after } };
        },
      });
      const { nodes } = fixture;
      const [a, , c] = nodes;
      // The daily check must not be satisfied with a cached share.
      if (when === 'use') await sharesOf(c).update(entryAt(c));
      else await c.party.exportShare(key);
      flipBit(c);
      if (when === 'startup') await fixture.restart(c);
      else if (when === 'use') await expect(c.party.exportShare(key)).rejects.toThrow();
      else daily.get(c.name)?.();
      const isEverywhere = (share: string) => () =>
        nodes.every((node) => reportOf(node, c)?.share === share);
      if (when === 'the daily check') await until('it has run', isEverywhere('damaged'));
      expect(c.party.key(key).status).toBe('lost');
      await until('all know', isEverywhere('damaged'));
      await a.party.repairKey({ key, peer: c.peerId }, forever());
      await until('all know of the repair', isEverywhere('verified'));
    },
  );

  it('that nobody has noticed does not prevent a refresh', async () => {
    const { nodes } = await start(3);
    for (const node of nodes) {
      await idle(nodes);
      await sharesOf(node).update(entryAt(node));
      flipBit(node);
      await refresh(nodes[0]);
      expect(reportOf(nodes[0], node)?.share).toBe('verified');
    }
  });
});

describe('a receipt', () => {
  it('is issued once per key, for at most 64 keys in a request', async () => {
    const [a, b] = (await start(3)).nodes;
    const ask = (count: number) => {
      const keyIds = Array(count).fill(entryAt(a).key.keyId);
      return receiptsRpc.call(a.deps.direct, b.peerId, { v: 1, nonce: new Uint8Array(32), keyIds });
    };
    expect((await ask(64)).receipts).toHaveLength(1);
    await expect(ask(65)).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
  });

  it.each(['replayed', 'relayed', 'altered', 'unproven'])(
    'does not count if it is %s',
    async (fault) => {
      const { nodes } = await start(3);
      const [a, b, c] = nodes;
      const { request } = a.deps.direct;
      a.deps.direct.request = async (to, topic, body, timeoutMs) => {
        if (to !== c.peerId || topic !== receiptsRpc.topic)
          return request(to, topic, body, timeoutMs);
        const challenge = receiptsRpc.request.decode(body);
        const nonce = fault === 'replayed' ? new Uint8Array(32) : challenge.nonce;
        const via = fault === 'relayed' ? b.deps.direct : { request };
        const response = await receiptsRpc.call(via, to, { ...challenge, nonce });
        const receipts = response.receipts.map(({ keyId, claim, proof }) => ({
          keyId,
          claim: claimCodec.encode({ ...claimCodec.decode(claim), isStopped: fault === 'altered' }),
          proof: fault === 'unproven' ? null : proof,
        }));
        return receiptsRpc.response.encode({ v: 1, receipts });
      };
      await checkAll([a]);
      expect([b, c].map((node) => reportOf(a, node)?.share)).toEqual(['verified', 'damaged']);
    },
  );

  it('reports a stopped key, after which the hosts fall silent', async () => {
    const { cluster, nodes } = await start(3);
    const [a, b] = nodes;
    await b.party.stopKey(key);
    await until('a knows', () => reportOf(a, b)?.isStopped === true);
    expect(reportOf(a, b)).toMatchObject({ share: 'verified' });
    await idle(nodes);
    await checkAll(nodes);
    const activity = () => [cluster.net.frames.length, a.party.redundancy.changes];
    const before = activity();
    await steadySleep(1_000);
    expect(activity()).toEqual(before);
  });
});

it('holders refuse a refresh by an observer', async () => {
  const { nodes } = await start(4, {
    roles: ['persistent', 'persistent', 'persistent', 'observer'],
  });
  const [a, , , outsider] = nodes;
  await expect(refresh(outsider)).rejects.toThrow(/not allowed to refresh/);
  expect(a.party.sessions.list().map(({ kind }) => kind)).toEqual(['keygen']);
  // Disable only the proposer's own check.
  Object.defineProperty(entryAt(outsider).key.requesters, 'includes', { value: () => true });
  await expect(refresh(outsider)).rejects.toMatchObject({
    code: 'REFUSED_BY_POLICY',
    details: { party: expect.any(String) },
  });
  expect(entryAt(a).key.epoch).toBe(0);
});

it('the export of a damaged share fails with SHARE_CORRUPT', async () => {
  const [a] = (await start(3)).nodes;
  flipBit(a);
  await checkAll([a]);
  await expect(a.party.exportShare(key)).rejects.toMatchObject({ code: 'SHARE_CORRUPT' });
});

/**
 * End-to-end tests of the party service, a host's threshold-signing service, in an in-process
 * cluster: creating keys, signing and listing sessions.
 */
import { createHash } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { afterEach, describe, expect, it } from 'vitest';
import type { KeyId } from '../../../src/base/brands.ts';
import { fromHex, toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { reveal } from '../../../src/threshold/secret.ts';
import { opensslAccepts } from '../../support/ed25519.ts';
import { steadyClock } from '../../support/steady-clock.ts';
import {
  type ClusterOptions,
  forever,
  keyEverywhere,
  TestCluster,
  type TestNode,
  until,
} from './cluster.ts';
import { makeQuick } from './quick-sessions.ts';

let cluster: TestCluster;
const start = async (count: number, setup: ClusterOptions = {}): Promise<TestCluster> => {
  cluster = await TestCluster.start(count, setup);
  return cluster;
};
afterEach(() => cluster.stop());

const makeKey = (node: TestNode, threshold: number, parties: number, change = {}) =>
  node.party.createKey(
    { name: 'release', suite: 'ed25519', threshold, parties, ...change },
    forever(),
  );
const sign = (node: TestNode, text: string, change = {}) =>
  node.party.sign({ key: 'release', message: utf8Bytes(text), fresh: false, ...change }, forever());

/** Verifies a signature with node:crypto, given only hex strings. */
function verifiesWithOpenssl(publicKey: string, text: string, signature: string): boolean {
  const [key, bytes] = [Buffer.from(publicKey, 'hex'), Buffer.from(signature, 'hex')];
  return opensslAccepts(key, Buffer.from(text), bytes);
}

describe('party service', () => {
  it('creates a 2-of-3 key on three idle nodes, which all list it identically', async () => {
    const { nodes } = await start(3);
    const key = await makeKey(cluster.node(0), 2, 3, { purpose: 'releases' });
    expect(key).toMatchObject({ name: 'release', threshold: 2, status: 'active', epoch: 0 });
    expect(key.parties.map(({ index }) => index)).toEqual([1, 2, 3]);
    await keyEverywhere(cluster);
    for (const node of nodes) {
      expect(node.party.key('release')).toMatchObject({ keyId: key.keyId, status: 'active' });
      expect(node.party.sessions.get(key.sessionId)).toMatchObject({ state: 'completed' });
      expect(node.party.key(key.keyId).publicKey).toBe(key.publicKey);
    }
    expect(cluster.records.byAddress.has(key.address)).toBe(true);
  });

  it('signs with a 3-of-5 key from any holder, and a standard tool accepts it', async () => {
    const { nodes } = await start(5);
    const key = await makeKey(cluster.node(1), 3, 5);
    await keyEverywhere(cluster);
    for (const [i, node] of nodes.entries()) {
      const text = `message ${i}`;
      const signed = await sign(node, text);
      expect(verifiesWithOpenssl(key.publicKey, text, signed.signature)).toBe(true);
      expect(verifiesWithOpenssl(key.publicKey, 'another', signed.signature)).toBe(false);
      expect(signed).toMatchObject({ cached: false, suite: 'ed25519', publicKey: key.publicKey });
      expect(signed.signers).toHaveLength(3);
      expect(signed.messageHash).toBe(createHash('sha256').update(text).digest('hex'));
      expect(node.party.verify('release', utf8Bytes(text), fromHex(signed.signature)!)).toBe(true);
      const through = node.party.sessions
        .get(signed.sessionId)
        .parties.filter(({ state }) => state === 'completed');
      expect(through.map(({ peerId }) => peerId).sort()).toEqual([...signed.signers].sort());
    }
  });

  it('creates and uses a secp256k1-tr key', async () => {
    await start(3);
    await makeKey(cluster.node(0), 2, 3, { suite: 'secp256k1-tr' });
    await keyEverywhere(cluster);
    const signed = await sign(cluster.node(2), 'taproot');
    const ok = cluster
      .node(1)
      .party.verify('release', utf8Bytes('taproot'), fromHex(signed.signature)!);
    expect(ok).toBe(true);
  });

  it('S6: serves a repeated request from the stored result without a session', async () => {
    const { nodes } = await start(3);
    await makeKey(cluster.node(0), 2, 3);
    await keyEverywhere(cluster);
    const first = await sign(cluster.node(0), 'once');
    await until('sessions ended', () => nodes.every((n) => n.party.runningSessions === 0));
    for (const node of nodes) {
      const frames = cluster.net.frames.filter(({ topic }) => topic === 'mpc/propose').length;
      const sessions = node.party.sessions.list().length;
      const again = await sign(node, 'once');
      expect(again).toMatchObject({ cached: true, attempts: 0, signature: first.signature });
      expect(again.sessionId).toBe(first.sessionId);
      expect(node.party.sessions.list()).toHaveLength(sessions);
      expect(cluster.net.frames.filter(({ topic }) => topic === 'mpc/propose')).toHaveLength(
        frames,
      );
    }
    const fresh = await sign(cluster.node(1), 'once', { fresh: true });
    expect(fresh.cached).toBe(false);
    expect(fresh.sessionId).not.toBe(first.sessionId);
  });

  it('S6: produces one result for concurrent requests from two nodes and two clients', async () => {
    const { nodes } = await start(3);
    await makeKey(cluster.node(0), 2, 3);
    await keyEverywhere(cluster);
    const responses = await Promise.all([
      sign(cluster.node(0), 'race'),
      sign(cluster.node(0), 'race'),
      sign(cluster.node(1), 'race'),
      sign(cluster.node(2), 'race'),
    ]);
    await until('sessions ended', () => nodes.every((n) => n.party.runningSessions === 0));
    const settled = await Promise.all(nodes.map((node) => sign(node, 'race')));
    expect(new Set(settled.map(({ signature }) => signature)).size).toBe(1);
    expect(new Set(responses.slice(0, 2).map(({ sessionId }) => sessionId)).size).toBe(1);
  });

  it('S6: produces no second signature if another session opens as the first completes', async () => {
    await start(3);
    await makeKey(cluster.node(0), 2, 3);
    await keyEverywhere(cluster);
    const [first, second, holder] = [cluster.node(0), cluster.node(1), cluster.node(2)];
    cluster.net.cut(first.peerId, second.peerId);
    let resume: () => void = () => {};
    const looked = new Promise<void>((resolve) => (resume = resolve));
    let looks = 0;
    cluster.records.beforeLocalRead = async (node) => {
      if (node === holder.name && ++looks === 1) await looked;
    };
    const late = sign(second, 'race');
    await until('the holder looks for a result', () => looks === 1);
    const early = await sign(first, 'race');
    await until('the holder has it', () => holder.party.runningSessions === 0);
    resume();
    expect(await late).toMatchObject({ signature: early.signature, sessionId: early.sessionId });
  });

  it("refuses an observer that is not among the key's requesters", async () => {
    await start(4, { roles: ['persistent', 'persistent', 'persistent', 'observer'] });
    await makeKey(cluster.node(0), 2, 3);
    const observer = cluster.node(3);
    await until('learned', () => observer.party.keys().length === 1);
    expect(observer.party.key('release')).toMatchObject({ status: 'public', createdAt: null });
    const sent = () =>
      cluster.net.frames.filter(({ topic }) => !/^mpc\/rec(eipts|heck)/.test(topic));
    const before = sent().length;
    await expect(sign(observer, 'x')).rejects.toMatchObject({ code: 'REFUSED_BY_POLICY', exit: 7 });
    expect(sent()).toHaveLength(before);
    expect(observer.party.sessions.list().every(({ kind }) => kind === 'keygen')).toBe(true);
  });

  it('lets a listed requester without a share coordinate, and refuses everyone else', async () => {
    const { nodes } = await start(4, {
      roles: ['persistent', 'persistent', 'persistent', 'observer'],
    });
    const observer = cluster.node(3);
    const key = await makeKey(cluster.node(0), 2, 3, { requesters: [observer.peerId] });
    await keyEverywhere(cluster);
    const signed = await sign(observer, 'mine');
    expect(verifiesWithOpenssl(key.publicKey, 'mine', signed.signature)).toBe(true);
    expect(signed.signers).not.toContain(observer.peerId);
    await expect(sign(cluster.node(0), 'theirs')).rejects.toMatchObject({
      code: 'REFUSED_BY_POLICY',
    });
    await until('sessions ended', () => nodes.every((n) => n.party.runningSessions === 0));
    const again = await sign(observer, 'mine');
    expect(again).toMatchObject({ cached: true, signature: signed.signature });
  });

  it('fails at once with too few persistent parties, without sending or storing anything', async () => {
    await start(4, { roles: ['persistent', 'persistent', 'observer', 'delegate'] });
    const node = cluster.node(0);
    const frames = cluster.net.frames.length;
    const writes = node.disk.size;
    const startedAt = steadyClock.now();
    await expect(makeKey(node, 2, 3)).rejects.toMatchObject({
      code: 'INSUFFICIENT_PERSISTENT_PARTIES',
      exit: 5,
      details: { need: 3, have: 2, byRole: { persistent: { need: 3, have: 2 } } },
    });
    expect(steadyClock.now() - startedAt).toBeLessThan(1_000);
    expect(cluster.net.frames).toHaveLength(frames);
    expect(node.disk.size).toBe(writes);
    expect(node.party.sessions.list()).toEqual([]);
    // Only the daily check of the shares has a timer.
    expect(node.clock.running()).toBe(1);
  });

  it.each([
    ['requester', 0],
    ['holder', 2],
  ])(
    'fails at once and keeps no share if a %s has no capacity for another key',
    async (_, full) => {
      const { nodes } = await start(3);
      Object.defineProperty(nodes[full]!.deps.keyring, 'hasCapacity', { value: () => false });
      const startedAt = steadyClock.now();
      await expect(makeKey(nodes[0]!, 2, 3)).rejects.toMatchObject({ code: 'TOO_LARGE' });
      expect(steadyClock.now() - startedAt).toBeLessThan(5_000);
      await until('sessions ended', () => nodes.every((node) => node.party.runningSessions === 0));
      for (const node of nodes) expect(node.party.keys()).toEqual([]);
    },
  );

  it('waits for a party that is still connecting, even if it was named explicitly', async () => {
    await start(3);
    const [node, , late] = cluster.nodes as [TestNode, TestNode, TestNode];
    for (const participants of [undefined, cluster.nodes.map(({ peerId }) => peerId)]) {
      const name = participants === undefined ? 'chosen' : 'named';
      cluster.unavailable.set(late.peerId, { fresh: false });
      const making = makeKey(node, 2, 3, { name, participants });
      await setTimeout(200);
      cluster.unavailable.delete(late.peerId);
      expect((await making).parties).toHaveLength(3);
    }
  });

  it('rejects invalid key requests with specific errors before sending anything', async () => {
    await start(3);
    const node = cluster.node(0);
    const frames = cluster.net.frames.length;
    const cases: [object, string][] = [
      [{ name: 'Release' }, 'BAD_REQUEST'],
      [{ name: '' }, 'BAD_REQUEST'],
      [{ suite: 'ed448' }, 'UNSUPPORTED_SUITE'],
      [{ threshold: 1 }, 'INVALID_THRESHOLD'],
      [{ threshold: 4 }, 'INVALID_THRESHOLD'],
      [{ composition: {} }, 'INVALID_COMPOSITION'],
      [{ limits: { messageBytes: 0 } }, 'BAD_REQUEST'],
      [{ limits: { perMinute: 60_001 } }, 'BAD_REQUEST'],
      [{ purpose: 'a\nb' }, 'BAD_REQUEST'],
      [{ purpose: 'x'.repeat(129) }, 'BAD_REQUEST'],
      [{ requesters: ['12D3KooWnobody'] }, 'NOT_A_MEMBER'],
      [{ participants: ['a', 'b', 'c'] }, 'NOT_A_MEMBER'],
      [{ timeoutMs: 0 }, 'BAD_REQUEST'],
      [{ timeoutMs: 1e9 }, 'BAD_REQUEST'],
    ];
    for (const [change, code] of cases) {
      await expect(makeKey(node, 2, 3, change), JSON.stringify(change)).rejects.toMatchObject({
        code,
      });
    }
    expect(cluster.net.frames).toHaveLength(frames);
    expect(node.party.sessions.list()).toEqual([]);
  });

  it('reports a conflict for a name that is in use locally or on a party', async () => {
    const { nodes } = await start(3);
    const both = await Promise.allSettled([
      makeKey(cluster.node(0), 2, 3),
      makeKey(cluster.node(1), 2, 3),
    ]);
    expect(both.filter(({ status }) => status === 'fulfilled').length).toBeLessThanOrEqual(1);
    for (const result of both) {
      if (result.status === 'rejected') expect(result.reason.code).toBe('CONFLICT');
    }
    await until('settled', () => nodes.every((n) => n.party.runningSessions === 0));
    if (nodes.every((n) => n.party.keys().length === 0)) await makeKey(cluster.node(2), 2, 3);
    await expect(makeKey(cluster.node(2), 2, 2)).rejects.toMatchObject({
      code: 'CONFLICT',
      exit: 8,
    });
  });

  it('signs 1 MiB, and rejects a larger message with a hint to sign a digest', async () => {
    await start(2);
    await makeKey(cluster.node(0), 2, 2);
    await keyEverywhere(cluster);
    const request = (size: number) => ({
      key: 'release',
      message: new Uint8Array(size),
      fresh: false,
    });
    await expect(cluster.node(0).party.sign(request(1_048_577), forever())).rejects.toMatchObject({
      code: 'TOO_LARGE',
      hint: expect.stringContaining('digest'),
    });
    const signed = await cluster.node(0).party.sign(request(1_048_576), forever());
    expect(signed.signature).toHaveLength(128);
  });

  it('fails at once with the reason if a required party refuses a new key', async () => {
    await start(3);
    cluster.node(2).party.drain(0);
    await expect(makeKey(cluster.node(0), 2, 3)).rejects.toMatchObject({
      code: 'DRAINING',
      details: expect.objectContaining({ party: cluster.node(2).peerId }),
    });
    const [session] = cluster.node(0).party.sessions.list();
    expect(session).toMatchObject({ state: 'failed', error: { code: 'DRAINING' } });
    await until('all ended', () => cluster.nodes.every((n) => n.party.runningSessions === 0));
    expect(cluster.nodes.flatMap((n) => n.party.keys())).toEqual([]);
  });

  it('fails with BUSY and the reasons if a required holder is shutting down', async () => {
    await start(3);
    await makeKey(cluster.node(0), 3, 3);
    await keyEverywhere(cluster);
    cluster.node(1).party.drain(0);
    await expect(sign(cluster.node(0), 'x')).rejects.toMatchObject({
      code: 'BUSY',
      details: { refused: [{ peerId: cluster.node(1).peerId, code: 'DRAINING' }] },
    });
  });

  it('S3: keeps signing after a holder dies, and fails at once if too few are left', async () => {
    await start(3);
    const key = await makeKey(cluster.node(0), 2, 3);
    await keyEverywhere(cluster);
    await cluster.kill(cluster.node(2));
    const signed = await sign(cluster.node(0), 'two left');
    expect(verifiesWithOpenssl(key.publicKey, 'two left', signed.signature)).toBe(true);
    await cluster.kill(cluster.node(1));
    await expect(sign(cluster.node(0), 'alone')).rejects.toMatchObject({
      code: 'INSUFFICIENT_PARTIES',
      exit: 5,
      details: { need: 2, have: 1 },
    });
  });

  it('S3: completes a request whose proposer dies, with a holder that missed the proposal', async () => {
    const { nodes } = await start(4);
    const key = await makeKey(cluster.node(0), 2, 4);
    await keyEverywhere(cluster);
    const proposer = cluster.node(0);
    // Only node 1 receives the proposal before the proposer dies.
    let reached = false;
    cluster.net.tamper = ({ from, to, topic }) => {
      if (from !== proposer.peerId && to !== proposer.peerId) return 'pass';
      const first = topic === 'mpc/propose' && to === cluster.node(1).peerId;
      if (first) reached = true;
      return first ? 'pass' : 'drop';
    };
    const gone = new AbortController();
    const lost = sign(proposer, 'outlive').catch((error: unknown) => error);
    await until('proposed', () => reached);
    await cluster.kill(proposer);
    cluster.net.tamper = () => 'pass';
    gone.abort();
    const survivors = nodes.slice(1);
    await until('completed by others', () =>
      survivors.every((n) =>
        n.party.sessions.list().some(({ kind, state }) => kind === 'sign' && state === 'completed'),
      ),
    );
    const again = await sign(cluster.node(3), 'outlive');
    expect(again.cached).toBe(true);
    expect(verifiesWithOpenssl(key.publicKey, 'outlive', again.signature)).toBe(true);
    void lost;
  });

  it('lets the proposer cancel a session, while another party only withdraws itself', async () => {
    await start(3);
    const [a, b] = [cluster.node(0), cluster.node(1)];
    cluster.net.tamper = ({ topic }) => (topic === 'mpc/msg' ? 'drop' : 'pass');
    const making = makeKey(a, 2, 3).catch((error: unknown) => error);
    await until('known to b', () => b.party.runningSessions === 1);
    const [session] = a.party.sessions.list();
    cluster.net.tamper = () => 'pass';
    const cancelled = await a.party.sessions.cancel(session!.sessionId);
    expect(cancelled.state).toBe('cancelled');
    expect(await making).toMatchObject({ code: 'CANCELLED' });
    await until(
      'b sees the cancellation',
      () => b.party.sessions.get(session!.sessionId).state === 'cancelled',
    );
    await expect(a.party.sessions.cancel(session!.sessionId)).rejects.toMatchObject({
      code: 'CONFLICT',
    });
    await expect(a.party.sessions.cancel('ff'.repeat(32))).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
  });

  it('cancels the session and cleans up when the client disconnects', async () => {
    await start(3);
    await makeKey(cluster.node(0), 3, 3);
    await keyEverywhere(cluster);
    cluster.net.tamper = ({ topic }) => (topic === 'mpc/msg' ? 'drop' : 'pass');
    const client = new AbortController();
    const request = { key: 'release', message: utf8Bytes('gone'), fresh: false };
    const signing = cluster.node(0).party.sign(request, client.signal);
    await until('under way', () => cluster.node(0).party.runningSessions === 1);
    client.abort();
    await expect(signing).rejects.toMatchObject({ code: 'INTERRUPTED', exit: 130 });
    expect(cluster.node(0).party.runningSessions).toBe(0);
    cluster.net.tamper = () => 'pass';
  });

  it('lists a session on every node, including one without a share', async () => {
    const { nodes } = await start(4, {
      roles: ['persistent', 'persistent', 'persistent', 'observer'],
    });
    const key = await makeKey(cluster.node(0), 2, 3);
    const observer = cluster.node(3);
    await until('seen', () => observer.party.sessions.list().length === 1);
    await until('every host reports completion', () =>
      observer.party.sessions
        .get(key.sessionId)
        .parties.every(({ state }) => state === 'completed'),
    );
    expect(observer.events.map(({ kind }) => kind)).toContain('session.completed');
    expect(nodes[0]!.events.map(({ kind }) => kind)).toContain('key.created');
  });

  it('shows a signing session as completed on a host that did not take part', async () => {
    await start(4, { roles: ['persistent', 'persistent', 'persistent', 'observer'] });
    await makeKey(cluster.node(0), 2, 3);
    const observer = cluster.node(3);
    await until('the key is known', () => observer.party.keys().length === 1);
    const { sessionId } = await sign(cluster.node(0), 'm');
    const seen = () => observer.party.sessions.list().find((one) => one.sessionId === sessionId);
    await until('ended', () => ![undefined, 'proposed', 'running'].includes(seen()?.state));
    expect(observer.party.sessions.get(sessionId)).toMatchObject({
      state: 'completed',
      reported: true,
    });
    expect(cluster.node(1).party.sessions.get(sessionId)).not.toHaveProperty('reported');
  });

  it('has only the proposer report a short signing session, which ends on all hosts', async () => {
    const { nodes } = await start(3);
    await makeKey(cluster.node(0), 2, 3);
    await keyEverywhere(cluster);
    await makeQuick(cluster, 'release');
    const proposer = cluster.node(0);
    const { sessionId } = await sign(proposer, 'a moment');
    for (const node of nodes) {
      const view = () => node.party.sessions.list().find((one) => one.sessionId === sessionId);
      await until('it has ended', () => view()?.state === 'completed' && view()!.events.length > 0);
      expect(view()?.events).toMatchObject([{ author: proposer.peerId, kind: 'completed' }]);
    }
  });

  it('refuses new work while draining and lets running sessions finish', async () => {
    await start(3);
    await makeKey(cluster.node(0), 2, 3);
    await keyEverywhere(cluster);
    // Stall the session, or it might end before the test can observe it.
    cluster.net.tamper = ({ topic }) => (topic === 'mpc/msg' ? 'drop' : 'pass');
    const signing = sign(cluster.node(0), 'last');
    await until('under way', () => cluster.node(0).party.runningSessions === 1);
    const drained = cluster.node(0).party.drain(5_000);
    cluster.net.tamper = () => 'pass';
    await drained;
    expect((await signing).signature).toHaveLength(128);
    expect(cluster.node(0).party.runningSessions).toBe(0);
    await expect(sign(cluster.node(0), 'more')).rejects.toMatchObject({ code: 'DRAINING' });
    expect(cluster.node(0).party.unready()).toMatchObject([{ text: 'draining' }]);
  });

  it('K3: never puts a plaintext share in a stored value, frame, event or log line', async () => {
    const { nodes } = await start(3);
    const key = await makeKey(cluster.node(0), 2, 3);
    await keyEverywhere(cluster);
    await sign(cluster.node(1), 'canary');
    await until('ended', () => nodes.every((n) => n.party.runningSessions === 0));
    const shares: string[] = [];
    for (const node of nodes) {
      const stored = await node.deps.keystore.share(key.keyId as KeyId);
      shares.push(toHex(reveal(stored!.share.signingShare)));
    }
    expect(shares.every((share) => share.length === 64)).toBe(true);
    const base64 = shares.map((share) => Buffer.from(share, 'hex').toString('base64').slice(0, 40));
    const outputs: string[] = [
      ...nodes.flatMap(({ disk }) => [...disk.values()].map(toHex)),
      ...cluster.net.frames.map(({ body }) => toHex(body)),
      ...nodes.flatMap(({ events }) => events.map((event) => JSON.stringify(event))),
      ...nodes.flatMap(({ log }) => log),
      ...[...cluster.records.byAddress.values()].flatMap((all) => [...all.keys()]),
    ];
    expect(outputs.length).toBeGreaterThan(100);
    for (const output of outputs) {
      for (const canary of [...shares, ...base64]) expect(output.includes(canary)).toBe(false);
    }
  });

  it('sends the message only to holders and never by gossip', async () => {
    const { nodes } = await start(4, {
      roles: ['persistent', 'persistent', 'persistent', 'observer'],
    });
    await makeKey(cluster.node(0), 2, 3);
    await keyEverywhere(cluster);
    const text = 'a message that nobody else may read';
    await sign(cluster.node(0), text);
    await until('ended', () => nodes.every((n) => n.party.runningSessions === 0));
    await until('gossip', () => cluster.node(3).party.sessions.list().length === 2);
    const needle = toHex(utf8Bytes(text));
    const seen = cluster.net.frames.filter(({ body }) => toHex(body).includes(needle));
    expect(seen.length).toBeGreaterThan(0);
    for (const { to, topic } of seen) {
      expect(topic).toBe('mpc/propose');
      expect(to).not.toBe(cluster.node(3).peerId);
    }
  });

  it('leaks no timers or sessions after 100 failed sessions', async () => {
    const { nodes } = await start(2);
    await makeKey(cluster.node(0), 2, 2);
    await keyEverywhere(cluster);
    cluster.net.tamper = ({ topic }) => (topic === 'mpc/msg' ? 'drop' : 'pass');
    const failures = await Promise.all(
      Array.from({ length: 100 }, (_, i) =>
        sign(cluster.node(0), `fail ${i}`, { timeoutMs: 400 }).catch((e: unknown) => e),
      ),
    );
    for (const failure of failures) expect(failure).toMatchObject({ code: 'SESSION_EXPIRED' });
    await until('all ended', () => nodes.every((n) => n.party.runningSessions === 0));
    await until('only the daily timer', () => nodes.every((n) => n.clock.running() === 1));
    for (const node of nodes) expect(node.party.timers).toBe(0);
  });
});

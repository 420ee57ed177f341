/**
 * The `dht` backend on five real nodes: acknowledgements, reads, failed and malicious members, and
 * repair.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Libp2pRecord } from '@libp2p/record';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { compareText, sha256, toHex } from '../../src/base/bytes.ts';
import { UNCERTAIN } from '../../src/dht/store.ts';
import {
  cluster,
  content,
  contentKey,
  internals,
  mesh,
  type Node,
  onDisk,
  overrideHandler,
  plant,
  RULES,
  sequence,
  stopAll,
  storeNode,
  until,
} from './support.ts';

let five: readonly Node[];
beforeAll(async () => {
  // Delay the republisher, so that it cannot do the work that a test checks for.
  five = await cluster(5, { republishSoonMs: 600_000 });
});
afterAll(stopAll);

/** Returns the nodes that hold the value, by reading their disks directly. */
async function holding(nodes: readonly Node[], key: Uint8Array, value: Uint8Array) {
  const holders: PeerId[] = [];
  for (const node of nodes) {
    const held = await onDisk(node, key);
    if (held !== undefined && Buffer.compare(held, value) === 0) holders.push(node.id);
  }
  return holders.sort();
}
const stopped = (nodes: readonly Node[]) => Promise.all(nodes.map((node) => node.stop()));
const stall = (): Promise<undefined> => new Promise(() => {});

describe('a put', () => {
  it('reports exactly the members whose disks hold the record (R, ack)', async () => {
    const { suffix, value } = content('five copies');
    const outcome = await five[1]!.store.put('c', suffix, value, { require: 'quorum' });
    expect(outcome.ack).toBe('quorum');
    expect(outcome.pending).toBe(0);
    const key = RULES.key('c', suffix);
    expect([...outcome.holders].sort()).toEqual(await holding(five, key, value));
    expect(outcome.holders).toHaveLength(5);
  });

  it("waits `transferMs` for a slow member, beyond the library's longest timeout", async () => {
    const [writer, slow] = await cluster(2, {
      requestMs: 1_000,
      timeoutMs: 1_500,
      graceMs: 60_000,
    });
    Object.assign(internals(writer!.dht).network.timeout, { minTimeout: 500, maxTimeout: 2_000 });
    const original = internals(slow!.dht).rpc.handlers.PUT_VALUE!;
    overrideHandler(slow!, 'PUT_VALUE', async (message) => {
      await sleep(2_200);
      return original.handle(writer!.libp2p.peerId, message);
    });
    const { suffix, value } = content('a long block list');
    const outcome = await writer!.store.put('c', suffix, value, { transferMs: 10_000 });
    expect(outcome).toMatchObject({ ack: 'quorum', pending: 0 });
    await stopped([writer!, slow!]);
  });

  it('replicates an empty value', async () => {
    const value = new Uint8Array(0);
    const suffix = contentKey(value);
    const outcome = await five[0]!.store.put('c', suffix, value, { require: 'quorum' });
    expect(outcome).toMatchObject({ ack: 'quorum', pending: 0 });
    expect((await five[4]!.store.get('c', suffix))?.value).toEqual(value);
  });

  it('keeps at most `replication` replicas, nearest to the key', async () => {
    const three = await cluster(5, { replication: 3 });
    const { suffix, value } = content('three copies');
    const outcome = await three[0]!.store.put('c', suffix, value);
    expect(outcome).toMatchObject({ ack: 'quorum', pending: 0 });
    const held = await holding(three, RULES.key('c', suffix), value);
    expect([...outcome.holders].sort()).toEqual(held);
    expect(held).toHaveLength(3);
    // Every node finds it, whether or not it is a holder.
    for (const node of three) {
      expect((await node.store.get('c', suffix))?.value).toEqual(value);
    }
    await stopped(three);
  });

  it('on a single node reaches a quorum immediately, because r is 1', async () => {
    const [alone] = await cluster(1);
    const { suffix, value } = content('alone');
    const outcome = await alone!.store.put('c', suffix, value, { require: 'quorum' });
    expect(outcome).toEqual({ ack: 'quorum', holders: [alone!.id], pending: 0 });
    expect(await alone!.store.probe()).toMatchObject({ status: 'healthy', backend: 'real' });
    await alone!.stop();
  });

  it('does not count non-members', async () => {
    const members: PeerId[] = [];
    const one = await storeNode(() => members);
    const nonMember = await storeNode(() => members);
    const away = five[0]!.id;
    members.push(one.id, away);
    await mesh([one, nonMember]);
    const { suffix, value } = content('no stranger');
    const outcome = await one.store.put('c', suffix, value);
    expect(outcome).toEqual({ ack: 'local', holders: [one.id], pending: 1 });
    expect(await onDisk(nonMember, RULES.key('c', suffix))).toBeUndefined();
    const theirs = content('of a stranger');
    await plant(nonMember, RULES.key('c', theirs.suffix), theirs.value);
    expect(await one.store.get('c', theirs.suffix, { timeoutMs: 1_000 })).toBeUndefined();
    await stopped([one, nonMember]);
  });

  it('replicates the union of the stored value and the new one', async () => {
    await plant(five[2]!, RULES.key('u', 'set'), Uint8Array.of(1, 2));
    await five[2]!.store.put('u', 'set', Uint8Array.of(3));
    expect(await onDisk(five[4]!, RULES.key('u', 'set'))).toEqual(Uint8Array.of(1, 2, 3));
  });

  it('from several nodes at once loses nothing', async () => {
    await Promise.all(five.map((node, i) => node.store.put('u', 'race', Uint8Array.of(i + 1))));
    const found = await five[0]!.store.get('u', 'race', { merge: true });
    expect(found?.value).toEqual(Uint8Array.of(1, 2, 3, 4, 5));
  });

  it('S6: makes a member replicate its own value if the writer lacked it', async () => {
    const nodes = await cluster(3, {
      republishSoonMs: 600_000,
      repairAfterMs: 600_000,
      retryMs: 20,
    });
    const key = RULES.key('u', 'diverged');
    await plant(nodes[2]!, key, Uint8Array.of(1));
    for (const node of nodes) await node.store.start();
    await nodes[0]!.store.put('u', 'diverged', Uint8Array.of(2));
    await until(async () => (await holding(nodes, key, Uint8Array.of(1, 2))).length === 3);
    await until(() => nodes.every(({ store }) => store.backlog === 0));
    await stopped(nodes);
  });

  it('succeeds under heavy load, with a bounded number of requests in flight', async () => {
    const all = Array.from({ length: 60 }, (_, i) => content(`mass ${i}`));
    const outcomes = await Promise.all(
      all.map(({ suffix, value }) => five[0]!.store.put('c', suffix, value, { timeoutMs: 60_000 })),
    );
    expect(outcomes.filter(({ ack }) => ack === 'quorum')).toHaveLength(60);
    expect(five[0]!.counters.get('busy')).toBe(0);
  });
});

describe('a get', () => {
  it('prefers the local replica to the network, and reports the source', async () => {
    const { suffix, value } = content('where from');
    const key = RULES.key('c', suffix);
    await plant(five[3]!, key, value);
    const far = await five[0]!.store.get('c', suffix);
    expect(far).toEqual({ value, source: 'dht', holders: [five[3]!.id] });
    const near = await five[3]!.store.get('c', suffix);
    expect(near).toEqual({ value, source: 'local', holders: [five[3]!.id] });
  });

  it('with `localOnly` queries no peer, even with `merge`', async () => {
    const { suffix, value } = content('here or nowhere');
    await plant(five[3]!, RULES.key('c', suffix), value);
    expect(await five[0]!.store.get('c', suffix, { localOnly: true })).toBeUndefined();
    const here = await five[3]!.store.get('c', suffix, { localOnly: true, merge: true });
    expect(here).toEqual({ value, source: 'local', holders: [five[3]!.id] });
  });

  it('of a missing record returns undefined, with or without merging', async () => {
    const { suffix } = content('nowhere');
    expect(await five[0]!.store.get('c', suffix)).toBeUndefined();
    expect(await five[0]!.store.get('c', suffix, { merge: true })).toBeUndefined();
  });

  it('uses the network if the local replica is corrupt', async () => {
    const { suffix, value } = content('damaged');
    const key = RULES.key('c', suffix);
    await five[1]!.store.put('c', suffix, value);
    await plant(five[0]!, key, content('other').value);
    expect(await five[0]!.store.get('c', suffix)).toMatchObject({ value, source: 'dht' });
    expect(five[0]!.counters.get('localCorrupt')).toBe(1);
  });

  it('merges the values of several holders, and repairs stale ones in the background', async () => {
    const key = RULES.key('u', 'candidates');
    for (const [i, node] of five.entries()) {
      if (i < 4) await plant(node, key, Uint8Array.of(i + 1));
    }
    await five[4]!.store.start();
    const found = await five[4]!.store.get('u', 'candidates', { merge: true });
    const union = Uint8Array.of(1, 2, 3, 4);
    expect(found?.value).toEqual(union);
    expect(found?.source).toBe('dht');
    await until(async () => (await holding(five, key, union)).length === 5);
    await until(() => five[4]!.store.backlog === 0);
    await five[4]!.store.stop();
  });

  it('treats a failing peer as unresponsive, not as lacking the record', async () => {
    const nodes = await cluster(3);
    for (const node of nodes.slice(1)) {
      overrideHandler(node, 'GET_VALUE', () => Promise.reject(new Error('broken')));
    }
    const { suffix } = content('nowhere');
    expect(await nodes[0]!.store.get('c', suffix, { timeoutMs: 1_000 })).toEqual(UNCERTAIN);
    expect(nodes[0]!.counters.get('peerError')).toBe(2);
    await stopped(nodes);
  });

  it('rejects an invalid key', async () => {
    for (const [namespace, suffix] of [
      ['nope', 'x'],
      ['c', 'a/b'],
      ['c', ''],
      ['__proto__', 'x'],
    ]) {
      await expect(five[0]!.store.get(namespace!, suffix!)).rejects.toMatchObject({
        code: 'BAD_MESSAGE',
      });
    }
  });

  it('falls back to an iterative query if it knows too few peers', async () => {
    const members: PeerId[] = [];
    const all = await Promise.all(Array.from({ length: 5 }, () => storeNode(() => members)));
    members.push(...all.map(({ id }) => id));
    const { suffix, value } = content('two hops away');
    const key = RULES.key('c', suffix);
    // Each hop must get nearer to the key, so the intermediate node must be farther than the
    // holders.
    const distance = (node: Node): string => {
      const id = sha256(node.libp2p.peerId.toMultihash().bytes);
      return toHex(sha256(key).map((byte, n) => byte ^ id[n]!));
    };
    const [requester, ...others] = all;
    const [middle, ...holders] = others.sort((a, b) => compareText(distance(b), distance(a)));
    await mesh([middle!, ...holders]);
    for (const node of holders) await plant(node, key, value);
    await requester!.libp2p.dial(middle!.libp2p.getMultiaddrs());
    await until(() => internals(requester!.dht).routingTable.size > 0);
    expect((await requester!.store.get('c', suffix))?.value).toEqual(value);
    await stopped(all);
  });

  it('waits for a slow member that has the only replica', async () => {
    const nodes = await cluster(5, { timeoutMs: 20_000, requestMs: 10_000, graceMs: 10 });
    const { suffix, value } = content('on its way to its places');
    const key = RULES.key('c', suffix);
    await plant(nodes[4]!, key, value);
    const record = new Libp2pRecord(key, value, new Date()).serialize();
    overrideHandler(nodes[4]!, 'GET_VALUE', async (message) => {
      await new Promise((done) => setTimeout(done, 500));
      return { ...message, record, closer: [] };
    });
    expect((await nodes[0]!.store.get('c', suffix))?.value).toEqual(value);
    await stopped(nodes);
  });
});

describe('with two of five members down', () => {
  it('reads succeed, puts reach a quorum, and the missing replicas are pending', async () => {
    const nodes = await cluster(5);
    const { suffix, value } = content('before the deaths');
    await nodes[4]!.store.put('c', suffix, value, { require: 'quorum' });
    await stopped(nodes.slice(3));

    const found = await nodes[0]!.store.get('c', suffix, { merge: true });
    expect(found?.value).toEqual(value);
    const next = content('after the deaths');
    const outcome = await nodes[0]!.store.put('c', next.suffix, next.value, { require: 'quorum' });
    expect(outcome).toMatchObject({ ack: 'quorum', pending: 2 });
    expect([...outcome.holders].sort()).toEqual(
      nodes
        .slice(0, 3)
        .map(({ id }) => id)
        .sort(),
    );
    expect(await nodes[1]!.store.probe()).toMatchObject({ status: 'healthy' });

    // After a third failure there is no quorum, and the put reports that.
    await nodes[2]!.stop();
    const third = content('two of five left');
    const weak = await nodes[0]!.store.put('c', third.suffix, third.value);
    expect(weak).toMatchObject({ ack: 'one', pending: 3 });
    const strict = nodes[0]!.store.put('c', third.suffix, third.value, { require: 'quorum' });
    await expect(strict).rejects.toMatchObject({ code: 'NO_QUORUM' });
    const health = await nodes[0]!.store.probe();
    expect(health).toMatchObject({ status: 'degraded', component: 'dht' });
    expect(health.reason).toBe('only 2 of 5 replicas were stored (the quorum is 3)');
    expect(health.error_count).toBeGreaterThan(0);
    await stopped(nodes);
  });
});

describe('a malicious member', () => {
  it('that responds to everything with garbage changes no result', async () => {
    const nodes = await cluster(5);
    const liar = nodes[2]!;
    const garbage = new Libp2pRecord(RULES.key('n', 'z'), sequence('z', 1), new Date()).serialize();
    let turn = 0;
    overrideHandler(liar, 'GET_VALUE', async (message) => {
      const forged = new Libp2pRecord(message.key!, new Uint8Array(500), new Date()).serialize();
      const records = [garbage, forged, new Uint8Array([255, 1, 2]), new Uint8Array(300_000)];
      return { ...message, record: records[turn++ % records.length]! };
    });
    // Acknowledge writes without storing them.
    overrideHandler(liar, 'PUT_VALUE', async (message) => message);

    for (let i = 0; i < 4; i++) {
      const { suffix, value } = content(`among rubbish ${i}`);
      const outcome = await nodes[0]!.store.put('c', suffix, value);
      expect(outcome).toMatchObject({ ack: 'quorum', pending: 1 });
      expect(outcome.holders).not.toContain(liar.id);
      const elsewhere = content(`held by one ${i}`);
      await plant(nodes[4]!, RULES.key('c', elsewhere.suffix), elsewhere.value);
      const found = await nodes[0]!.store.get('c', elsewhere.suffix);
      expect(found).toMatchObject({ value: elsewhere.value, holders: [nodes[4]!.id] });
      const merged = await nodes[1]!.store.get('c', suffix, { merge: true });
      expect(merged?.holders).not.toContain(liar.id);
    }
    expect(nodes[0]!.counters.get('falseAck')).toBeGreaterThan(0);
    expect(nodes[0]!.counters.get('rubbish')).toBeGreaterThan(0);
    await stopped(nodes);
  });

  it('that never responds delays neither reads nor writes that reach a quorum', async () => {
    // Both timeouts are a minute, so waiting for the member would fail the test.
    const slow = { timeoutMs: 60_000, requestMs: 60_000, graceMs: 300 };
    const nodes = await cluster(5, slow);
    const silent = nodes[3]!;
    for (const type of ['PUT_VALUE', 'GET_VALUE', 'FIND_NODE'] as const) {
      overrideHandler(silent, type, stall);
    }
    for (let i = 0; i < 2; i++) {
      const { suffix, value } = content(`beside silence ${i}`);
      const outcome = await nodes[0]!.store.put('c', suffix, value);
      expect(outcome.ack).toBe('quorum');
      expect(outcome.holders).not.toContain(silent.id);
      await nodes[1]!.datastore.drop(RULES.key('c', suffix));
      expect((await nodes[1]!.store.get('c', suffix))?.value).toEqual(value);
      expect((await nodes[2]!.store.get('c', suffix, { merge: true }))?.value).toEqual(value);
    }
    // The miss is reported before the silent member times out, which would count as an error.
    expect(await nodes[4]!.store.get('c', content('absent').suffix)).toBeUndefined();
    expect(nodes[4]!.counters.get('peerError')).toBe(0);
    expect(await nodes[0]!.store.probe()).toMatchObject({ status: 'healthy' });
    await stopped(nodes);
  });

  it('in an unresponsive majority delays a call only until its timeout', async () => {
    const nodes = await cluster(3, { timeoutMs: 300, requestMs: 200 });
    for (const node of nodes.slice(1)) {
      for (const type of ['PUT_VALUE', 'GET_VALUE'] as const) overrideHandler(node, type, stall);
    }
    const { suffix, value } = content('silence all round');
    const outcome = await nodes[0]!.store.put('c', suffix, value);
    expect(outcome).toMatchObject({ ack: 'local', pending: 2 });
    expect(await nodes[0]!.store.get('c', content('absent').suffix)).toEqual(UNCERTAIN);
    expect(nodes[0]!.counters.get('peerError')).toBeGreaterThanOrEqual(2);
    await stopped(nodes);
  });
});

describe('anti-entropy', () => {
  it('replicates a record that was written alone to members that join later', async () => {
    const members: PeerId[] = [];
    const timing = { retryMs: 50, republishSoonMs: 60_000 };
    const nodes = await Promise.all([0, 1, 2].map(() => storeNode(() => members, timing)));
    members.push(...nodes.map(({ id }) => id));
    await nodes[0]!.store.start();
    const { suffix, value } = content('written alone');
    const key = RULES.key('c', suffix);
    expect(await nodes[0]!.store.put('c', suffix, value)).toMatchObject({ ack: 'local' });
    expect(nodes[0]!.store.backlog).toBe(1);
    await mesh(nodes);
    await until(async () => (await holding(nodes, key, value)).length === 3);
    await until(() => nodes[0]!.store.backlog === 0);
    expect(nodes[0]!.counters.get('replicated')).toBe(1);
    await stopped(nodes);
  });

  it('republishes the records in the journal and the datastore after the start', async () => {
    const nodes = await cluster(3, { republishSoonMs: 20 });
    const own = content('journalled');
    const held = content('held');
    const lost = content('journalled, and lost by the datastore');
    await nodes[0]!.store.put('c', own.suffix, own.value);
    await nodes[0]!.store.put('c', lost.suffix, lost.value);
    for (const { suffix } of [own, lost]) {
      for (const node of nodes.slice(1)) await node.datastore.drop(RULES.key('c', suffix));
    }
    await nodes[0]!.datastore.drop(RULES.key('c', lost.suffix));
    await nodes[0]!.datastore.store(RULES.key('c', held.suffix), held.value);
    await nodes[0]!.store.start();
    for (const { suffix, value } of [own, held, lost]) {
      const key = RULES.key('c', suffix);
      await until(async () => (await holding(nodes, key, value)).length === 3);
    }
    await until(() => nodes[0]!.counters.get('republished') >= 3);
    await stopped(nodes);
  });

  it('soon sends a new member its replicas', async () => {
    const members: PeerId[] = [];
    const timing = { republishSoonMs: 20, repairAfterMs: 100 };
    const nodes = await Promise.all([0, 1].map(() => storeNode(() => members, timing)));
    members.push(nodes[0]!.id);
    const { suffix, value } = content('before it came');
    await nodes[0]!.store.put('c', suffix, value, { require: 'quorum' });
    await nodes[0]!.store.start();
    await until(() => nodes[0]!.counters.get('republished') === 1);
    await mesh(nodes);
    members.push(nodes[1]!.id);
    await until(async () => (await onDisk(nodes[1]!, RULES.key('c', suffix))) !== undefined);
    await stopped(nodes);
  });

  it('does not replicate a corrupt record', async () => {
    const nodes = await cluster(2, { republishSoonMs: 10 });
    const { suffix, value } = content('original');
    await nodes[0]!.datastore.store(RULES.key('c', suffix), value);
    await plant(nodes[0]!, RULES.key('c', suffix), content('damaged').value);
    await nodes[0]!.store.start();
    await until(() => nodes[0]!.counters.get('localCorrupt') > 0);
    await nodes[0]!.store.stop();
    expect(await onDisk(nodes[1]!, RULES.key('c', suffix))).toBeUndefined();
    await stopped(nodes);
  });
});

describe('the probe', () => {
  it('is healthy only after a value was written and read back, and cleans up', async () => {
    const before = five[0]!.store.health;
    expect(before).toMatchObject({
      status: 'degraded',
      reason: 'waiting for the first health check',
    });
    const health = await five[0]!.store.probe();
    expect(health).toMatchObject({ component: 'dht', backend: 'real', status: 'healthy' });
    expect(health.reason).toBeUndefined();
    expect(Date.parse(health.last_check)).toBeGreaterThan(0);
    const key = RULES.key('probe', five[0]!.id);
    expect(await onDisk(five[0]!, key)).toBeUndefined();
    expect(await onDisk(five[1]!, key)).toHaveLength(24);
    expect(five[0]!.store.health).toBe(health);
  });

  it('reports `degraded` with a reason if the local store is full', async () => {
    const nodes = await cluster(2, { datastore: { maxBytes: 10 } });
    const health = await nodes[0]!.store.probe();
    expect(health).toMatchObject({ status: 'degraded' });
    expect(health.reason).toContain('cannot store');
    // The journal still accepts and serves this node's writes.
    const { suffix, value } = content('journal only');
    expect(await nodes[0]!.store.put('c', suffix, value)).toMatchObject({ ack: 'local' });
    expect((await nodes[0]!.store.get('c', suffix))?.value).toEqual(value);
    await stopped(nodes);
  });

  it('reports `failed` if the disk fails (P5)', async () => {
    const [node] = await cluster(1);
    const { db } = node!.level;
    const put = db.put.bind(db);
    db.put = () => Promise.reject(new Error('no space left'));
    const { suffix, value } = content('no room');
    const refused = node!.store.put('c', suffix, value);
    await expect(refused).rejects.toMatchObject({ code: 'DISK_FAILED' });
    expect(await node!.store.probe()).toMatchObject({ status: 'failed', reason: 'no space left' });
    db.put = put;
    expect(await node!.store.probe()).toMatchObject({ status: 'healthy' });
    await node!.stop();
  });
});

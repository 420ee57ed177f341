/** Tests the outbox, which keeps unpublished signature results across a restart (P2). */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { encode } from '../../../src/base/codec.ts';
import type { KeyValue } from '../../../src/base/ports.ts';
import { refused } from '../../../src/dht/rules.ts';
import { ResultOutbox } from '../../../src/mpc/protocols/sign/outbox.ts';
import { seriesId } from '../../../src/ucxl/address.ts';
import { memoryKeyValue, quietLogger } from '../../support/world.ts';
import { forever, TestCluster, type TestNode, until } from './cluster.ts';

const row = (i: number) =>
  ({ address: `ucxl://${i}`, role: 'author', record: Uint8Array.of(i) }) as const;

describe('the outbox', () => {
  it('restores all remaining results after a restart', async () => {
    const disk = new Map<string, Uint8Array>();
    const deps = { kv: memoryKeyValue(disk), log: quietLogger };
    const first = await ResultOutbox.open(deps);
    for (const i of [1, 2, 3]) first.hold(row(i));
    first.drop(row(2).address);
    for (const i of [1, 2, 3]) await first.written(row(i).address);
    const next = await ResultOutbox.open(deps);
    expect(next.takeRecovered()).toEqual([row(1), row(3)]);
    expect(next.takeRecovered()).toEqual([]);
  });

  it('starts a write before `hold` returns, so that it overlaps with later work', async () => {
    const kv = memoryKeyValue(new Map());
    const put = vi.spyOn(kv, 'put');
    const outbox = await ResultOutbox.open({ kv, log: quietLogger });
    outbox.hold(row(1));
    expect(put).toHaveBeenCalledOnce();
    await outbox.written(row(1).address);
  });

  it('finds a result by its address until it is dropped', async () => {
    const deps = { kv: memoryKeyValue(new Map()), log: quietLogger };
    const first = await ResultOutbox.open(deps);
    for (const i of [1, 2]) first.hold(row(i));
    const seriesOf = (i: number): string => seriesId(row(i).address);
    expect(first.at(seriesOf(1))).toEqual(row(1));
    first.drop(row(1).address);
    expect(first.at(seriesOf(1))).toBeUndefined();
    for (const i of [1, 2]) await first.written(row(i).address);
    expect((await ResultOutbox.open(deps)).at(seriesOf(2))).toEqual(row(2));
  });

  it('drops a corrupt row and keeps the others', async () => {
    const disk = new Map<string, Uint8Array>();
    const deps = { kv: memoryKeyValue(disk), log: quietLogger };
    const first = await ResultOutbox.open(deps);
    first.hold(row(1));
    await first.written(row(1).address);
    await deps.kv.put('ucxl://0', encode({ v: 1 }));
    await deps.kv.put('ucxl://2', Uint8Array.of(0xff));
    const next = await ResultOutbox.open(deps);
    expect(next.takeRecovered()).toEqual([row(1)]);
    expect([...disk.keys()]).toEqual([row(1).address]);
  });

  it('leaves a row from another version untouched', async () => {
    const disk = new Map<string, Uint8Array>();
    const deps = { kv: memoryKeyValue(disk), log: quietLogger };
    const other = encode({ v: 2, role: 'author', results: [] });
    await deps.kv.put('ucxl://0', other);
    expect((await ResultOutbox.open(deps)).takeRecovered()).toEqual([]);
    expect(disk.get('ucxl://0')).toEqual(other);
  });
});

describe('a signature that a client has received', () => {
  let cluster: TestCluster;
  afterEach(() => cluster?.stop());

  const sign = (node: TestNode, fresh = false) =>
    node.party.sign({ key: 'k', message: Buffer.from('m'), fresh }, forever());

  it('P2, S6: survives a crash of all hosts, even before it was published', async () => {
    cluster = await TestCluster.start(3);
    const { nodes, records } = cluster;
    const keyRequest = { name: 'k', suite: 'ed25519', threshold: 2, parties: 3 };
    await cluster.node(0).party.createKey(keyRequest, forever());
    await until('the key is known', () => nodes.every((n) => n.party.keys().length === 1));
    const before = records.byAddress.size;
    records.beforePublish = () => new Promise(() => {});
    const given = await sign(cluster.node(0));
    for (const node of nodes) await cluster.kill(node);
    expect(records.byAddress.size).toBe(before);

    records.beforePublish = () => Promise.resolve();
    for (const node of nodes) await cluster.boot(node);
    const again = await sign(cluster.node(0));
    expect(again).toMatchObject({ cached: true, signature: given.signature });
    expect(again.sessionId).toBe(given.sessionId);
    await until('it is published', () => records.byAddress.has(given.address ?? ''));
    await until('nothing is in flight', () => ![...cluster.node(0).disk.keys()].some(isResult));
  });

  it('P2, S6: still wins if a fresh signature is made before it was published', async () => {
    cluster = await TestCluster.start(3);
    const node = cluster.node(0);
    const keyRequest = { name: 'k', suite: 'ed25519', threshold: 2, parties: 3 };
    await node.party.createKey(keyRequest, forever());
    cluster.records.beforePublish = () => new Promise(() => {});
    let [signature, fresh] = ['', ''];
    // Either signature can win, so repeat until the older one does.
    while (signature === fresh) {
      await sign(node);
      fresh = (await sign(node, true)).signature;
      signature = (await sign(node)).signature;
    }
    await cluster.kill(node);
    await cluster.boot(node);
    expect((await sign(node)).signature).toBe(signature);
  });

  it('is returned although the write to the outbox never completes', async () => {
    cluster = await TestCluster.start(2);
    const node = cluster.node(0);
    const keyRequest = { name: 'k', suite: 'ed25519', threshold: 2, parties: 2 };
    await node.party.createKey(keyRequest, forever());
    const disk = Promise.withResolvers<void>();
    const written = vi.spyOn(node.deps.outbox, 'written').mockReturnValue(disk.promise);
    expect(await sign(node)).toMatchObject({ cached: false });
    expect(written).toHaveBeenCalled();
    disk.resolve();
  });

  it('P2, S6: stays in the outbox until its signature is stored', async () => {
    const [reached, disk] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    cluster = await TestCluster.start(2, {
      patchDeps(name, deps) {
        const put: KeyValue['put'] = async (...args) => {
          reached.resolve();
          await disk.promise;
          await deps.answers.put(...args);
        };
        return name === 'node0' ? { ...deps, answers: { ...deps.answers, put } } : deps;
      },
    });
    const node = cluster.node(0);
    const keyRequest = { name: 'k', suite: 'ed25519', threshold: 2, parties: 2 };
    await node.party.createKey(keyRequest, forever());
    const { address } = await sign(node);
    await reached.promise;
    await node.deps.outbox.written(address ?? '');
    const rows = () => [...node.disk.keys()].filter(isResult);
    expect(rows()).toHaveLength(1);
    disk.resolve();
    await until('the row is deleted', () => rows().length === 0);
  });

  it('is not published again after a full store rejected it', async () => {
    cluster = await TestCluster.start(3);
    const { nodes, records } = cluster;
    const keyRequest = { name: 'k', suite: 'ed25519', threshold: 2, parties: 3 };
    await cluster.node(0).party.createKey(keyRequest, forever());
    await until('the key is known', () => nodes.every((n) => n.party.keys().length === 1));
    const requested = new Set<string>();
    records.beforePublish = async (node) => {
      requested.add(node);
      throw refused(
        'quota',
        'the record store is full, and the record is older than the oldest stored signing result',
      );
    };
    await sign(cluster.node(0));
    await until('all were refused', () => requested.size === nodes.length);
    await until('nothing is in flight', () =>
      nodes.every(({ disk }) => ![...disk.keys()].some(isResult)),
    );
  });

  it('stays on disk if this version cannot read it', async () => {
    cluster = await TestCluster.start(3);
    const node = cluster.node(0);
    await cluster.kill(node);
    const address = 'ucxl://mpc:sign@lab:x/result';
    const row = encode({ v: 1, role: 'author', record: encode({ v: 2 }) });
    await memoryKeyValue(node.disk).sub('results').put(address, row);
    await cluster.boot(node);
    expect(node.deps.outbox.at(seriesId(address))).toBeUndefined();
    expect([...node.disk.keys()].filter(isResult)).toHaveLength(1);
  });
});

const isResult = (key: string): boolean => key.startsWith('results');

/** Tests snapshots of the job table: encoding, verification, and a voter's replica. */

import { beforeAll, describe, expect, it } from 'vitest';
import type { ClusterId, PeerId, Term } from '../../../src/base/brands.ts';
import { fromHex, toHex } from '../../../src/base/bytes.ts';
import { encode } from '../../../src/base/codec.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import type { KeyValue, Signer } from '../../../src/base/ports.ts';
import { leafHash, merkleRoot } from '../../../src/election/jobs/merkle.ts';
import { Replica } from '../../../src/election/jobs/replica.ts';
import {
  isNewer,
  type Manifest,
  missingChunks,
  openManifest,
  openTable,
  type Snapshot,
  signSnapshot,
} from '../../../src/election/jobs/snapshot.ts';
import { TableBatch } from '../../../src/election/jobs/table.ts';
import { EMPTY_TABLE, type JobTable } from '../../../src/election/jobs/types.ts';
import { jobRpc } from '../../../src/election/jobs/wire.ts';
import { storeWithPowerCut } from '../../sim/disk.ts';
import { memoryKeyValue, quietLogger, testSigner } from '../../support/world.ts';
import { connect } from './connect.ts';

const clusterId = 'ab'.repeat(32) as ClusterId;
const term = (n: number) => n as Term;
let leader: Signer;
let other: Signer;
beforeAll(async () => {
  leader = await testSigner('leader');
  other = await testSigner('other');
});

/** @param marks a suffix for the subjects, to build a different table with the same version. */
function tableOf(count: number, marks = ''): JobTable {
  const batch = new TableBatch(EMPTY_TABLE, { term: term(1), time: 5 });
  for (let i = 0; i < count; i++) {
    const subject = `${marks}${'x'.repeat(900)}`;
    batch.apply({ type: 'submit', id: `job-${i}`, kind: 'repair', subject, leaseMs: 1_000 });
  }
  return batch.table;
}

const sign = (table: JobTable, t = 1, signer = leader): Snapshot =>
  signSnapshot(table, term(t), signer, clusterId);

const code = (expected: string) => expect.objectContaining({ code: expected });

describe('the Merkle root of RFC 6962', () => {
  // Test vectors of the certificate-transparency repository, merkletree/merkle_tree_test.
  const leaves = ['', '00', '10', '2021', '3031', '40414243'].map((hex) => fromHex(hex)!);
  const roots: readonly (readonly [number, string])[] = [
    [0, 'e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855'],
    [1, '6e340b9cffb37a989ca544e6bb780a2c78901d3fb33738768511a30617afa01d'],
    [2, 'fac54203e7cc696cf0dfcb42c92a1d9dbaf70ad9e621f4bd8d98662f00e3c125'],
    [3, 'aeb6bcfe274b70a14fb067a5e5578264db0fa9b51af5e0ba159158f329e06e77'],
    [4, 'd37ee418976dd95753c1c73862b9398fa2a2cf9b4ff0fdfe8b30cd95209614b7'],
    [5, '4e3bbb1f7b478dcfe71fb631631519a3bca12c9aefca1612bfce4c13a86264d4'],
    [6, '76e67dadbcdf1e10e1b74ddc608abd2f98dfb16fbce75277b5232a127f2087ef'],
  ];
  it.each(roots)('matches the test vector for %i leaves', (count, root) => {
    expect(toHex(merkleRoot(leaves.slice(0, count).map(leafHash)))).toBe(root);
  });
});

describe('a snapshot', () => {
  it('round-trips tables of any size', () => {
    for (const count of [0, 1, 200]) {
      const table = tableOf(count);
      const { signed, chunks } = sign(table, 4);
      const opened = openManifest(signed.bytes, clusterId);
      expect(opened.leader).toBe(leader.peerId);
      expect(opened.manifest).toEqual(signed.manifest);
      const back = openTable(opened.manifest, chunks);
      expect(back.version).toBe(table.version);
      expect([...back.jobs].sort()).toEqual([...table.jobs].sort());
      for (const bytes of chunks.values()) {
        expect(bytes.length).toBeLessThanOrEqual(LIMITS.snapshotChunkBytes);
      }
      if (count === 200) expect(chunks.size).toBeGreaterThan(5);
    }
  });

  it('of a full table with the largest jobs stays within its limits', () => {
    const batch = new TableBatch(EMPTY_TABLE, { term: term(1), time: 5 });
    for (let i = 0; i < LIMITS.jobs; i++) {
      const id = `${i}`.padStart(128, 'x');
      const subject = '\u{1f41d}'.repeat(LIMITS.jobSubjectBytes / 4);
      batch.apply({ type: 'submit', id, kind: 'index', subject, leaseMs: 1 });
    }
    const { signed, chunks } = sign(batch.table);
    expect(signed.manifest.chunks.length).toBeLessThan(LIMITS.snapshotChunks);
    expect(openTable(openManifest(signed.bytes, clusterId).manifest, chunks).jobs.size).toBe(
      LIMITS.jobs,
    );
  });

  it('differs in one chunk after one job changes', () => {
    const before = tableOf(200);
    const batch = new TableBatch(before, { term: term(1), time: 5 });
    batch.apply({ type: 'assign', id: 'job-17', owner: leader.peerId });
    const [a, b] = [sign(before), sign(batch.table)];
    expect(missingChunks(b.signed.manifest, a.chunks)).toHaveLength(1);
  });

  const forged: readonly (readonly [string, (m: Manifest) => object, string])[] = [
    ['of a newer schema', (m) => ({ ...m, schemaVersion: 2 }), 'SCHEMA_TOO_NEW'],
    [
      'of a newer schema with other fields',
      () => ({ schemaVersion: 9, tree: 1 }),
      'SCHEMA_TOO_NEW',
    ],
    ['of an older schema', (m) => ({ ...m, schemaVersion: 0 }), 'BAD_MESSAGE'],
    ['without a version', ({ stateVersion: _, ...m }) => m, 'BAD_MESSAGE'],
    ['with an unknown mandatory field', (m) => ({ ...m, x: 1, must: ['x'] }), 'BAD_MESSAGE'],
    ['with another root', (m) => ({ ...m, root: new Uint8Array(32) }), 'BAD_MESSAGE'],
    ['with a missing chunk', (m) => ({ ...m, chunks: m.chunks.slice(1) }), 'BAD_MESSAGE'],
  ];
  it.each(forged)('is rejected: %s', (_name, forge, expected) => {
    const { manifest } = sign(tableOf(60)).signed;
    const bytes = leader.seal(`bzzz/${clusterId}/snapshot/1`, encode(forge(manifest)));
    expect(() => openManifest(bytes, clusterId)).toThrow(code(expected));
  });

  it('is rejected if it is from another cluster or was altered', () => {
    const { bytes } = sign(tableOf(3)).signed;
    expect(() => openManifest(bytes, 'cd'.repeat(32) as ClusterId)).toThrow(code('BAD_MESSAGE'));
    const bent = new Uint8Array(bytes);
    bent[bent.length - 70]! ^= 1;
    expect(() => openManifest(bent, clusterId)).toThrow(code('BAD_MESSAGE'));
  });

  it('is rejected if a chunk is corrupted, missing or swapped', () => {
    const { signed, chunks } = sign(tableOf(60));
    const [name = '', bytes = new Uint8Array()] = [...chunks][0] ?? [];
    const bent = new Uint8Array(bytes);
    bent[100]! ^= 1;
    for (const wrong of [bent, bytes.subarray(1), [...chunks.values()][1]!]) {
      const damaged = new Map(chunks).set(name, wrong);
      expect(() => openTable(signed.manifest, damaged)).toThrow(code('BAD_MESSAGE'));
    }
    const less = new Map(chunks);
    less.delete(name);
    expect(() => openTable(signed.manifest, less)).toThrow(code('BAD_MESSAGE'));
  });

  it('is ordered by term, then by version', () => {
    const root = new Uint8Array(32);
    const at = (t: number, stateVersion: number, r = root): Manifest => ({
      schemaVersion: 1,
      term: term(t),
      stateVersion,
      root: r,
      chunks: [],
    });
    const held = at(5, 10);
    expect(isNewer(at(0, 0), undefined)).toBe(true);
    const matrix: readonly (readonly [number, number, boolean | 'STALE_TERM'])[] = [
      [4, 9, 'STALE_TERM'],
      [4, 10, 'STALE_TERM'],
      [4, 11, 'STALE_TERM'],
      [5, 9, 'STALE_TERM'],
      [5, 10, false],
      [5, 11, true],
      [6, 9, true],
      [6, 10, true],
      [6, 11, true],
    ];
    for (const [t, v, expected] of matrix) {
      const compare = () => isNewer(at(t, v), held);
      if (typeof expected === 'string') expect(compare, `${t}/${v}`).toThrow(code(expected));
      else expect(compare(), `${t}/${v}`).toBe(expected);
    }
    expect(() => isNewer(at(5, 10, new Uint8Array(32).fill(1)), held)).toThrow(code('BAD_MESSAGE'));
  });
});

describe("a voter's replica", () => {
  const disks = () => new Map<string, Uint8Array>();

  async function voter(disk: Map<string, Uint8Array> | KeyValue, fenced = { term: 0 }) {
    const replica = await Replica.open({
      clusterId,
      voters: () => [leader.peerId, other.peerId],
      leader: () => undefined,
      fence: async (_from, t) => {
        if (t < fenced.term) {
          throw Object.assign(new Error('old'), { code: 'STALE_TERM' });
        }
        fenced.term = t;
      },
      store: disk instanceof Map ? memoryKeyValue(disk) : disk,
      log: quietLogger,
    });
    const store = async (
      snapshot: Snapshot,
      chunks: readonly Uint8Array[] = [...snapshot.chunks.values()].slice(0, 16),
      from: PeerId = snapshot.signed.leader,
      t: Term = snapshot.signed.manifest.term,
    ) => {
      const body = { v: 1, term: t, manifest: snapshot.signed.bytes, chunks } as const;
      return (await connect(replica)(jobRpc.store, from, body)).missing;
    };
    return { replica, store };
  }

  it('stores a snapshot only when all chunks have arrived', async () => {
    const disk = disks();
    const { replica, store } = await voter(disk);
    const first = sign(tableOf(3), 1);
    expect(await store(first)).toEqual([]);
    const next = sign(tableOf(100), 2);
    const bodies = [...next.chunks.values()];
    expect(await store(next, bodies.slice(0, 2))).toHaveLength(next.chunks.size - 2);
    expect(replica.table?.jobs.size).toBe(3);
    expect((await voter(disk)).replica.table?.jobs.size).toBe(3);
    expect(await store(next, bodies.slice(2))).toEqual([]);
    expect(replica.table?.jobs.size).toBe(100);
    expect((await voter(disk)).replica.table).toEqual(replica.table);
    const chunks = [...disk.keys()].filter((key) => key.includes('c/'));
    expect(chunks, 'chunks of the old state are gone').toHaveLength(next.chunks.size);
  });

  it('keeps an acknowledged snapshot through a power failure', async () => {
    const { kv, losePower } = storeWithPowerCut();
    expect(await (await voter(kv)).store(sign(tableOf(3)))).toEqual([]);
    losePower();
    expect((await voter(kv)).replica.table?.jobs.size).toBe(3);
  });

  it('requests a corrupted chunk again', async () => {
    const { replica, store } = await voter(disks());
    const snapshot = sign(tableOf(60));
    const bodies = [...snapshot.chunks.values()].map((bytes) => new Uint8Array(bytes));
    bodies[1]![50]! ^= 1;
    const missing = await store(snapshot, bodies);
    expect(missing.map(toHex)).toEqual([[...snapshot.chunks.keys()][1]]);
    expect(replica.table).toBeUndefined();
    expect(await store(snapshot, [[...snapshot.chunks.values()][1]!])).toEqual([]);
    expect(replica.table?.jobs.size).toBe(60);
  });

  it('stays unchanged when it rejects a snapshot', async () => {
    const { replica, store } = await voter(disks());
    await store(sign(tableOf(5), 3));
    const held = replica.table;
    const refused: readonly (readonly [string, Promise<unknown>, string])[] = [
      ['an older version', store(sign(tableOf(4), 3)), 'STALE_TERM'],
      ['an older term', store(sign(tableOf(9), 2)), 'STALE_TERM'],
      ['another state of the same version', store(sign(tableOf(5, 'y'), 3)), 'BAD_MESSAGE'],
      ['one that another signed', store(sign(tableOf(6), 4), [], other.peerId), 'BAD_MESSAGE'],
      ['one of another term', store(sign(tableOf(6), 5), [], undefined, term(6)), 'BAD_MESSAGE'],
      ['one from a non-voter', store(sign(tableOf(6), 7), [], 'nobody' as PeerId), 'NOT_A_VOTER'],
    ];
    for (const [what, act, expected] of refused) {
      await expect(act, what).rejects.toMatchObject({ code: expected });
    }
    expect(replica.table).toBe(held);
    expect(await store(sign(tableOf(5), 6)), 'the same state of a later leader').toEqual([]);
  });

  it('rejects a leader if it knows a different one for that term', async () => {
    const replica = await Replica.open({
      clusterId,
      voters: () => [leader.peerId, other.peerId],
      fence: async () => {},
      leader: () => ({ peerId: other.peerId, term: term(4) }),
      store: memoryKeyValue(),
      log: quietLogger,
    });
    const asks = (t: number) =>
      connect(replica)(jobRpc.state, leader.peerId, { v: 1, term: term(t) });
    await expect(asks(4)).rejects.toMatchObject({ code: 'NOT_LEADER' });
    expect((await asks(5)).manifest).toBeNull();
  });

  it('rejects an earlier leader after responding to a later one', async () => {
    const { replica, store } = await voter(disks());
    await store(sign(tableOf(2), 3));
    await connect(replica)(jobRpc.state, other.peerId, { v: 1, term: term(5) });
    await expect(store(sign(tableOf(4), 4))).rejects.toMatchObject({ code: 'STALE_TERM' });
    await expect(store(sign(tableOf(4), 3))).rejects.toMatchObject({ code: 'STALE_TERM' });
    expect(replica.table?.jobs.size).toBe(2);
    const chunk = { v: 1, term: term(4), hashes: [] } as const;
    await expect(connect(replica)(jobRpc.chunk, leader.peerId, chunk)).rejects.toMatchObject({
      code: 'STALE_TERM',
    });
    expect(await store(sign(tableOf(4), 6))).toEqual([]);
  });

  it('reports an error if its manifest is corrupted', async () => {
    const disk = disks();
    await (await voter(disk)).store(sign(tableOf(5), 3));
    const [key = ''] = [...disk.keys()].filter((k) => k.endsWith('manifest'));
    disk.get(key)![40]! ^= 1;
    const { replica, store } = await voter(disk);
    const body = { v: 1, term: term(4) } as const;
    await expect(connect(replica)(jobRpc.state, leader.peerId, body)).rejects.toMatchObject({
      code: 'DISK_FAILED',
    });
    await store(sign(tableOf(5), 4));
    const { manifest } = await connect(replica)(jobRpc.state, leader.peerId, body);
    expect(manifest).not.toBeNull();
  });

  it('repairs a corrupted chunk from the same snapshot', async () => {
    const disk = disks();
    const snapshot = sign(tableOf(60), 3);
    await (await voter(disk)).store(snapshot);
    const [key = ''] = [...disk.keys()].filter((k) => k.includes('c/'));
    disk.get(key)![40]! ^= 1;
    const { replica, store } = await voter(disk);
    expect(replica.table).toBeUndefined();
    expect(await store(snapshot, [])).toHaveLength(1);
    expect(await store(snapshot)).toEqual([]);
    expect(replica.table?.jobs.size).toBe(60);
    expect((await voter(disk)).replica.table?.jobs.size).toBe(60);
  });
});

/**
 * Gives stopped hosts a long history of one file. The version store's own code creates the rows, once.
 * They are written in key order, which spares LevelDB all compaction, and the hosts share its tables.
 */
import { randomBytes } from 'node:crypto';
import { copyFileSync, linkSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { deserialize, serialize } from 'node:v8';
import type { ClusterId } from '../src/base/brands.ts';
import { contentPin, encode } from '../src/base/codec.ts';
import { createSigner } from '../src/base/envelope.ts';
import { assert } from '../src/base/errors.ts';
import type { KeyValue, KeyValueOp, Signer } from '../src/base/ports.ts';
import { dataDirPaths } from '../src/storage/datadir-paths.ts';
import { loadIdentity } from '../src/storage/identity.ts';
import { openStore } from '../src/storage/store.ts';
import { systemRandom as random } from '../src/system/system.ts';
import { ContentStore } from '../src/ucxl/versions/store/content-store.ts';
import { VersionStore } from '../src/ucxl/versions/store/store.ts';
import { DEFAULT_TYPE, signVersion, type Version } from '../src/ucxl/versions/store/version.ts';
import type { Cluster } from '../test/support/cluster.ts';

const BATCH_SIZE = 1_000;
/** The feed cursors of the want-list and of purges, which follow the writes in a daemon. */
const CURSORS = ['w', 'z'];

type Rows = Map<string, Uint8Array | undefined>;

/** An empty table that can read only its last two batches, which is all that a linear history needs. */
class RowSorter {
  #recent: Rows = new Map();
  #earlier: Rows = new Map();
  /** Serialized rows by the first character of their keys. They would not fit on the heap. */
  readonly #buckets = new Map<string, Buffer[]>();

  readonly kv: KeyValue = {
    get: async (key) => (this.#recent.has(key) ? this.#recent : this.#earlier).get(key),
    put: async (key, value) => void this.#recent.set(key, value),
    del: async (key) => void this.#recent.set(key, undefined),
    batch: async (ops) => {
      for (const op of ops) this.#recent.set(op.key, op.type === 'put' ? op.value : undefined);
    },
    async *entries() {},
    sub: () => this.kv,
  };

  endBatch(): void {
    for (const [first, rows] of Map.groupBy(this.#recent, ([key]) => key.charAt(0)))
      this.#buckets.getOrInsert(first, []).push(serialize(rows));
    [this.#earlier, this.#recent] = [this.#recent, new Map()];
  }

  async writeTo(table: KeyValue): Promise<void> {
    for (const first of [...this.#buckets.keys()].sort()) {
      const rows: Rows = new Map(this.#buckets.get(first)?.flatMap((part) => deserialize(part)));
      this.#buckets.delete(first);
      const ops: KeyValueOp[] = [];
      for (const key of [...rows.keys()].sort()) {
        const value = rows.get(key);
        if (value !== undefined) ops.push({ type: 'put', key, value });
        if (ops.length === BATCH_SIZE) await table.batch(ops.splice(0));
      }
      await table.batch(ops);
    }
  }
}

interface HistoryShape {
  readonly clusterId: ClusterId;
  readonly address: string;
  readonly count: number;
}

/** The hosts take turns as the author, because each has a quota. Every content is different. */
async function createRows(shape: HistoryShape, signers: readonly Signer[]): Promise<RowSorter> {
  const { clusterId, address: at, count } = shape;
  const sorter = new RowSorter();
  const { kv } = sorter;
  const store = await VersionStore.open({
    kv,
    contents: await ContentStore.open(kv),
    clusterId,
    random,
    mayWrite: () => true,
    memberCount: () => signers.length,
    nextTurn: async () => {},
  });
  let parent: Version | undefined;
  while (store.end < count) {
    const contents = new Map<string, Uint8Array>();
    const length = Math.min(BATCH_SIZE, count - store.end);
    const requests = randomBytes(16 * length);
    const versions = Array.from({ length }, (_, i) => {
      const seq = store.end + i + 1;
      const timeMs = Date.now();
      const bytes = Buffer.from(JSON.stringify({ seq, timeMs, state: 'alive' }));
      const pin = contentPin(bytes);
      contents.set(pin, bytes);
      parent = signVersion(signers[seq % signers.length]!, clusterId, {
        ...{ at, seq, timeMs, pin, size: bytes.length, type: DEFAULT_TYPE, isOrdered: true },
        parents: parent ? [parent.id] : [],
        request: requests.toString('hex', 16 * i, 16 * (i + 1)),
      });
      return parent;
    });
    const results = await store.add(versions, () => 'others', contents);
    const refusal = results.find(({ state, lacksContent }) => state !== 'added' || lacksContent);
    assert(refusal === undefined, `every version is added, but one is ${JSON.stringify(refusal)}`);
    for (const cursor of CURSORS) await kv.put(cursor, encode(store.end));
    sorter.endBatch();
  }
  return sorter;
}

/** Replaces a database with a copy of `seed` that also has its rows, except those of files. */
async function adopt(seed: string, db: string): Promise<void> {
  const old = await openStore(db, 'existing');
  const rows = await Array.fromAsync(old.root.entries());
  await old.close();
  rmSync(db, { recursive: true });
  mkdirSync(db, { mode: 0o700 });
  // LevelDB never changes a table.
  for (const name of readdirSync(seed))
    (name.endsWith('.ldb') ? linkSync : copyFileSync)(join(seed, name), join(db, name));
  const store = await openStore(db, 'existing');
  const own = rows.filter(([key]) => !key.startsWith('versions!'));
  await store.root.batch(own.map(([key, value]) => ({ type: 'put', key, value })));
  await store.close();
}

/** The hosts must have no files. */
export async function seedHistory({ nodes, home }: Cluster, shape: HistoryShape): Promise<void> {
  const paths = nodes.map(({ dataDir }) => dataDirPaths(dataDir));
  const signers: Signer[] = [];
  for (const one of paths) {
    const identity = await loadIdentity(one);
    assert(identity !== undefined, 'the host has an identity');
    signers.push(createSigner(identity));
  }
  const sorter = await createRows(shape, signers);
  const seed = join(home, 'seed');
  const store = await openStore(seed, 'create', { isBulkLoad: true });
  await sorter.writeTo(store.root.sub('versions'));
  await store.close();
  for (const { db } of paths) await adopt(seed, db);
  rmSync(seed, { recursive: true });
}

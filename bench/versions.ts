/**
 * Measures the traffic that two hosts need to find and transfer missing versions. `--versions
 * 10000,100000` sets how many both already have. `feed` is normal incremental sync, `sums` is
 * anti-entropy by range digests after a disk rollback or corruption, and `fill` is the initial sync
 * of an empty host.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { toHex } from '../src/base/bytes.ts';
import { LIMITS } from '../src/base/limits.ts';
import { openStore } from '../src/storage/store.ts';
import { signVersion, type Version } from '../src/ucxl/versions/store/version.ts';
import { TOPICS } from '../src/ucxl/versions/sync/wire.ts';
import { CLUSTER, type TestHost, TestLan } from '../test/ucxl/versions/support.ts';
import { report, round, timed } from './stats.ts';

const { values } = parseArgs({ options: { versions: { type: 'string', default: '10000' } } });
const counts = values.versions.split(',').map(Number);
if (!counts.every((count) => Number.isSafeInteger(count) && count > 0)) {
  throw new Error('--versions takes positive numbers: 10000,100000');
}
const DIFFERENCES = [0, 1, 10, 500];
/** The number of versions per address. */
const HISTORY = 10;
/** Content that no host stores. It is too large to be fetched eagerly. */
const CONTENT = {
  pin: 'bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku',
  type: 'text/plain',
  size: LIMITS.contentBytes + 1,
};

/** Generates versions as a host would write them, several per address. */
function* written({ signer }: TestHost, count: number, folder: string): Generator<Version> {
  let before: Version | undefined;
  for (let i = 0; i < count; i++) {
    if (i % HISTORY === 0) before = undefined;
    before = signVersion(signer, CLUSTER, {
      at: `ucxl://shared:notes@lab:${folder}/page-${Math.floor(i / HISTORY)}.md`,
      ...CONTENT,
      seq: 1 + (before?.seq ?? 0),
      timeMs: Date.UTC(2026, 0, 1) + i,
      parents: before === undefined ? [] : [before.id],
      request: toHex(crypto.getRandomValues(new Uint8Array(16))),
    });
    yield before;
  }
}

async function measure(folder: string, count: number): Promise<void> {
  const lan = new TestLan();
  const open = async (name: string) => {
    const store = await openStore(join(folder, `${name}-${count}`), 'create');
    return { store, host: await lan.add(name, { kv: store.root.sub('versions') }) };
  };
  const [one, other, fresh] = [await open('one'), await open('other'), await open('fresh')];
  const all = [...written(one.host, count, 'both')];
  await Promise.all([one.host.store.add(all), other.host.store.add(all)]);
  const { peerId } = one.host.signer;
  const follow = async (host: TestHost, way: string, differences: number): Promise<void> => {
    lan.bytes.clear();
    const ms = await timed(async () => void (await host.exchange.antiEntropy.sync(peerId)));
    const fetched = lan.bytes.get(TOPICS.get) ?? 0;
    const found = [...lan.bytes.values()].reduce((sum, bytes) => sum + bytes, -fetched);
    if (toHex(host.store.hash) !== toHex(one.host.store.hash)) throw new Error('they differ');
    report('versions', {
      versions: count,
      differences,
      way,
      find_bytes: found,
      fetch_bytes: fetched,
      ms: round(ms),
    });
  };
  await other.host.exchange.antiEntropy.sync(peerId);
  for (const way of ['feed', 'sums']) {
    for (const differences of DIFFERENCES) {
      await one.host.store.add([...written(one.host, differences, `${way}-${differences}`)]);
      const { incarnation, end } = one.host.store;
      if (way === 'sums') await other.host.store.saveCursor(peerId, { life: incarnation, n: end });
      await follow(other.host, way, differences);
    }
  }
  await follow(fresh.host, 'fill', one.host.store.end);
  for (const { store } of [one, other, fresh]) await store.close();
}

const folder = mkdtempSync(join(tmpdir(), 'bzzz-versions-'));
try {
  for (const count of counts) await measure(folder, count);
} finally {
  rmSync(folder, { recursive: true, force: true });
}

/**
 * Scalability tests for the want-list and the content store, on a real disk with ten
 * times the usual number of contents.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { VersionId } from '../../../src/base/brands.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { contentPin } from '../../../src/base/codec.ts';
import { openStore, type Store } from '../../../src/storage/store.ts';
import { ContentStore } from '../../../src/ucxl/versions/store/content-store.ts';
import type { Version } from '../../../src/ucxl/versions/store/version.ts';
import { WantList, type WantListDeps } from '../../../src/ucxl/versions/store/want-list.ts';
import { testSigner } from '../../support/world.ts';

const COUNT = 100_000;
const PART = COUNT / 10;
const PER_REQUEST = 1_000;
let folder: string;
let disk: Store;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'bzzz-contents-'));
  disk = await openStore(join(folder, 'db'), 'create');
});
afterAll(async () => {
  await disk?.close();
  rmSync(folder, { recursive: true, force: true });
});

const { peerId: author } = await testSigner('writer');
const textOf = (n: number): Uint8Array => utf8Bytes(`${n} ${'x'.repeat(500)}`);
const versionOf = (n: number): Version => ({
  id: `${n}` as VersionId,
  author,
  envelope: new Uint8Array(),
  parents: [],
  timeMs: 0,
  at: `ucxl://shared:notes@lab:many/${n}`,
  seq: 1,
  type: 'text/plain',
  pin: contentPin(textOf(n)),
  size: textOf(n).length,
});
/** A synthetic feed of any length that uses no memory. */
const feed = {
  end: 0,
  async *records(from: number) {
    for (let n = from; n < feed.end; n++) yield [versionOf(n), n] as const;
  },
  latest: async () => undefined,
  onAdded: () => () => {},
} satisfies WantListDeps['store'];

const open = async () => {
  const kv = disk.root.sub('versions');
  const contents = await ContentStore.open(kv);
  return { kv, contents, wantList: await WantList.open({ kv, store: feed, contents }) };
};
setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;
const memory = (): number => {
  collect();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
};
/** Measures CPU time in ms, which is independent of other load on the machine. */
const timed = async (work: () => Promise<unknown>): Promise<number> => {
  const { user } = process.cpuUsage();
  await work();
  return Math.round((process.cpuUsage().user - user) / 1_000);
};

it(`${COUNT} contents are listed as missing and stored, at constant speed and memory use`, async () => {
  const { contents, wantList } = await open();
  const before = memory();
  const times: { look: number; fetch: number }[] = [];
  const fetchAll = async (): Promise<void> => {
    for (;;) {
      const wants = await wantList.mostUrgent(PER_REQUEST);
      if (wants.length === 0) return;
      const offsets = wants.map(({ key }) => Number.MAX_SAFE_INTEGER - Number(key.slice(4)));
      await contents.put(offsets.map(textOf), new Map(wants.map(({ pin, by }) => [pin, by])));
      await wantList.remove(wants);
    }
  };
  while (feed.end < COUNT) {
    feed.end += PART;
    times.push({ look: await timed(() => wantList.scan()), fetch: await timed(fetchAll) });
  }
  const grown = memory() - before;
  console.log(`${COUNT} contents: ${Math.round(grown / 1_048_576)} MiB more`, times);
  const [first, last] = [times[0], times.at(-1)];
  expect(last?.look).toBeLessThan(5 * (first?.look ?? 0) + 1_000);
  expect(last?.fetch).toBeLessThan(5 * (first?.fetch ?? 0) + 1_000);
  expect(grown).toBeLessThan(64 * 1_048_576);
  const opening = await timed(async () => {
    const again = await open();
    await again.wantList.scan();
    expect(await again.wantList.mostUrgent(1)).toEqual([]);
    expect(again.contents.usage).toEqual(contents.usage);
  });
  console.log(`opened again in ${opening} ms`);
  expect(opening).toBeLessThan(2_000);
  for (const n of [0, COUNT - 1]) expect(await contents.get(contentPin(textOf(n)))).toBeDefined();
}, 1_800_000);

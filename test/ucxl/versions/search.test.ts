/** Tests the paginated search for addresses by pattern. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { PeerId, VersionId } from '../../../src/base/brands.ts';
import { openStore } from '../../../src/storage/store.ts';
import { type Address, series } from '../../../src/ucxl/address.ts';
import { parseSeries } from '../../../src/ucxl/parse.ts';
import { matchesPattern } from '../../../src/ucxl/pattern.ts';
import { parseSearchPattern, searchLatest } from '../../../src/ucxl/versions/queries/search.ts';
import type { LatestEntry } from '../../../src/ucxl/versions/store/address-index.ts';
import { rowKeys } from '../../../src/ucxl/versions/store/rows.ts';
import { putText, TestLan } from './support.ts';

const recordOf = (at: string, pin: string | null = 'bafkreia'): LatestEntry => ({
  at,
  pin,
  id: 'ab' as VersionId,
  author: 'n' as PeerId,
  seq: 1,
  timeMs: 0,
  size: 1,
  type: 'text/plain',
  open: 1,
});

/** A fake of the store's address index that counts its reads. */
class Index {
  readonly #rows: readonly (readonly [string, LatestEntry])[];
  rows = 0;
  decoded = 0;
  yields = 0;
  readonly nextTurn = async (): Promise<void> => void this.yields++;
  readonly version = async (): Promise<undefined> => undefined;

  constructor(heads: readonly LatestEntry[]) {
    const rows = heads.map((head) => [rowKeys.address(parseSeries(head.at)), head] as const);
    this.#rows = rows.sort(([a], [b]) => (a < b ? -1 : 1));
  }

  async latest(address: Address): Promise<LatestEntry | undefined> {
    return this.#rows.find(([key]) => key === rowKeys.address(address))?.[1];
  }

  async *scanAddresses(prefix: string, from = prefix) {
    for (const [key, head] of this.#rows) {
      if (!key.startsWith(prefix) || key < from) continue;
      this.rows++;
      const read = (): LatestEntry => {
        this.decoded++;
        return head;
      };
      yield [key, read] as const;
    }
  }
}

async function all(index: Index, pattern: string, removed = false): Promise<string[][]> {
  const pages: string[][] = [];
  let after: string | undefined;
  do {
    const options = { removed, ...(after === undefined ? {} : { after }) };
    const page = await searchLatest(index, parseSearchPattern(pattern), index.nextTurn, options);
    pages.push(page.entries.map(({ at }) => at));
    after = page.next;
  } while (after !== undefined);
  return pages;
}

describe('discover', () => {
  it('finds all matches, whichever parts of the pattern are literal', async () => {
    const name = fc.constantFrom('a', 'b', 'ab', 'a-b');
    const path = (segment: fc.Arbitrary<string>) =>
      fc.array(segment, { maxLength: 3 }).map((segments) => segments.join('/'));
    const names = (of: fc.Arbitrary<string>) => ({ agent: of, role: of, project: of, task: of });
    const address = fc.record({ ...names(name), path: path(fc.constantFrom('x', 'xy', 'any')) });
    const wanted = fc.record({
      ...names(fc.oneof(name, fc.constant('any'))),
      path: path(fc.constantFrom('x', 'xy', 'any', '*', '**')),
    });
    const some = fc.uniqueArray(address, { minLength: 20, maxLength: 80, selector: series });
    await fc.assert(
      fc.property(some, wanted, async (addresses, pattern) => {
        const index = new Index(addresses.map((one) => recordOf(series(one))));
        const found = (await all(index, series(pattern))).flat();
        const right = addresses.filter((one) => matchesPattern(pattern, one)).map(series);
        expect(found.sort()).toEqual(right.sort());
      }),
      { numRuns: 500 },
    );
  });

  it('scans only the range of a literal prefix, and yields to the event loop', async () => {
    const heads = Array.from({ length: 120_000 }, (_, n) =>
      recordOf(`ucxl://shared:notes@${n % 100 === 0 ? 'lab' : 'shed'}:t${n % 7}/p${n}`),
    );
    const index = new Index(heads);
    expect((await all(index, 'ucxl://any:any@lab:any/**')).map((page) => page.length)).toEqual([
      1_000, 200,
    ]);
    expect(index.rows).toBeLessThan(1_300);
    index.rows = 0;
    index.decoded = 0;
    index.yields = 0;
    expect((await all(index, 'ucxl://any:any@any:any/p77')).flat()).toHaveLength(1);
    expect([index.rows, index.decoded]).toEqual([120_004, 1]);
    expect(index.yields).toBeGreaterThan(400);
  });

  it('includes deleted addresses only on request', async () => {
    const [here, gone] = ['ucxl://a:b@c:d/here', 'ucxl://a:b@c:d/gone'];
    const index = new Index([recordOf(here), recordOf(gone, null)]);
    for (const pattern of ['ucxl://a:b@c:d/*', here, gone]) {
      const found = (removed: boolean) => all(index, pattern, removed).then((p) => p.flat());
      expect(await found(false)).toEqual(pattern === gone ? [] : [here]);
      expect(await found(true)).toEqual(pattern.endsWith('*') ? [gone, here] : [pattern]);
    }
  });

  it('rejects a pattern with a version selector', () => {
    expect(() => parseSearchPattern('ucxl://any:b@c:d/*~3/x')).toThrow('must not select a version');
  });

  it('works on a real database', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'bzzz-finding-'));
    const disk = await openStore(join(folder, 'db'), 'create');
    onTestFinished(async () => {
      await disk.close();
      await rm(folder, { recursive: true });
    });
    const host = await new TestLan().add('a', { kv: disk.root.sub('versions') });
    const at = (n: number): string => `ucxl://shared:notes@lab:t/${n}`;
    for (const n of [1, 2, 3, 3]) await putText(host, `text ${n}`, { at: at(n) });
    const find = (after?: string) =>
      searchLatest(host.store, parseSearchPattern('ucxl://any:notes@lab:t/*'), async () => {}, {
        ...(after === undefined ? {} : { after }),
      });
    expect((await find()).entries.map(({ at, seq }) => [at, seq])).toEqual([
      [at(1), 1],
      [at(2), 1],
      [at(3), 2],
    ]);
    expect((await find(at(2))).entries).toHaveLength(1);
  });
});

import { expect, it } from 'vitest';
import type { Address } from '../../../src/ucxl/address.ts';
import { FILE_ROOT } from '../../../src/ucxl/file-paths.ts';
import { parseSearchPattern, searchLatest } from '../../../src/ucxl/versions/queries/search.ts';
import type { LatestEntry } from '../../../src/ucxl/versions/store/address-index.ts';
import { rowKeys } from '../../../src/ucxl/versions/store/rows.ts';

it('the cursor of a long search never names a hidden address', async () => {
  const pattern = parseSearchPattern(`${FILE_ROOT}/**`);
  const paths = [...Array.from({ length: 26_000 }, (_, i) => `hidden/${i}`), 'open/a', 'open/b'];
  const store: Parameters<typeof searchLatest>[0] = {
    version: async () => undefined,
    latest: async () => undefined,
    async *scanAddresses() {
      for (const path of paths)
        yield [rowKeys.address({ ...pattern, path }), () => ({ at: path }) as LatestEntry];
    },
  };
  const isVisible = ({ path }: Address) => path.startsWith('open/');
  expect(await searchLatest(store, pattern, async () => {}, { isVisible })).toEqual({
    entries: [{ at: 'open/a' }],
    next: `${FILE_ROOT}/open/a`,
  });
});

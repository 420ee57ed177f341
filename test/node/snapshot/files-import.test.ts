/** The order in which a restore writes blocks, which decides how often LevelDB rewrites them. */
import { randomUUID } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { expect, it } from 'vitest';
import type { ClusterId, PeerId } from '../../../src/base/brands.ts';
import { entryName } from '../../../src/node/snapshot/files.ts';
import { importFiles } from '../../../src/node/snapshot/files-import.ts';
import { systemRandom as random } from '../../../src/system/system.ts';
import { memoryKeyValue } from '../../support/world.ts';

it('writes all rows of the blocks in key order', async () => {
  const entries = Array.from({ length: 20 }, (_, n) => ({
    name: entryName(n, 'block'),
    bytes: Uint8Array.of(n),
  }));
  // A map iterates in the order of insertion.
  const rows = new Map<string, Uint8Array>();
  await importFiles(memoryKeyValue(rows), Readable.from(entries), {
    view: { clusterId: 'a'.repeat(52) as ClusterId },
    self: 'self' as PeerId,
    random,
    spool: join(tmpdir(), `bzzz-spool-${randomUUID()}`),
  });
  const written = [...rows.keys()].filter((key) => key.startsWith('blocks'));
  expect(written).toHaveLength(2 * entries.length);
  expect(written).toEqual(written.toSorted());
});

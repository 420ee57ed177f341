/** Where a restore puts the blocks of large content. */
import { Readable } from 'node:stream';
import { expect, it, onTestFinished } from 'vitest';
import { entryName } from '../../../src/backup/snapshot/files.ts';
import { importFiles } from '../../../src/backup/snapshot/files-import.ts';
import type { ClusterId, PeerId } from '../../../src/base/brands.ts';
import { contentPin } from '../../../src/base/codec.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import { BlockDisk } from '../../../src/dht/blocks/block-disk.ts';
import { systemRandom as random } from '../../../src/system/system.ts';
import { openDisk } from '../../dht/support.ts';
import { quietLogger as log } from '../../support/world.ts';

it('writes blocks to files of 4 MiB, and a small rest to the database', async () => {
  const entries = Array.from({ length: 34 }, (_, n) => ({
    name: entryName(n, 'block'),
    bytes: new Uint8Array(LIMITS.chunkBytes).fill(n),
  }));
  const { store, remove } = await openDisk();
  onTestFinished(remove);
  const { root, blockFiles: files } = store;
  const view = { clusterId: 'a'.repeat(52) as ClusterId };
  const deps = { view, self: 'self' as PeerId, random, log, files };
  await importFiles(root, Readable.from(entries), deps);
  await importFiles(root, Readable.from(entries), deps);
  expect(await files.list()).toHaveLength(2);
  const blocks = new BlockDisk({ disk: root.sub('blocks'), files, log, onLost() {} });
  await blocks.open(() => true);
  for (const { bytes } of entries)
    expect((await blocks.read(contentPin(bytes)))?.[0]).toBe(bytes[0]);
});

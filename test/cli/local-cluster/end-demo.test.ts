/** `bzzz demo --end` removes demo directories and nothing else. */
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { DEMO_FOLDER, endDemo } from '../../../src/cli/local-cluster/end-demo.ts';
import { exists } from '../../../src/storage/datadir.ts';

async function folderWithHost(prefix: string): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), prefix));
  onTestFinished(() => rm(folder, { recursive: true, force: true }));
  await mkdir(join(folder, 'node1'), { mode: 0o700 });
  await writeFile(join(folder, 'node1', 'identity.key'), 'key');
  await writeFile(join(folder, 'node1.log'), 'log');
  return folder;
}

it('removes the directory of a demo whose daemons have exited', async () => {
  const folder = await folderWithHost(DEMO_FOLDER);
  expect(await endDemo(folder)).toEqual({ folder, daemons: 0 });
  expect(await exists(folder)).toBe(false);
});

it('refuses any other directory, even one that contains a node', async () => {
  const folder = await folderWithHost('own-data-');
  await expect(endDemo(folder)).rejects.toMatchObject({ code: 'BAD_USAGE' });
  expect(await exists(join(folder, 'node1', 'identity.key'))).toBe(true);
  await expect(endDemo(join(tmpdir(), `${DEMO_FOLDER}none`))).rejects.toMatchObject({
    code: 'BAD_USAGE',
  });
});

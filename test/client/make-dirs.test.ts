import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { makeDirs } from '../../src/client/node/make-dirs.ts';

let home: string;
beforeAll(async () => {
  home = await mkdtemp(join(tmpdir(), 'bzzz-dirs-'));
});
afterAll(() => rm(home, { recursive: true }));

it('makes a directory with its parents, and names the topmost that is new', async () => {
  expect(await makeDirs(join(home, 'a/b/c'), 0o700)).toBe(join(home, 'a'));
  expect((await stat(join(home, 'a/b/c'))).mode & 0o777).toBe(0o700);
  expect(await makeDirs(join(home, 'a/b'), 0o700)).toBeUndefined();
});

it('ends where the file system lets nobody make anything, and at a file', async () => {
  await expect(makeDirs('/proc/none/of/this', 0o700)).rejects.toMatchObject({ code: 'ENOENT' });
  await writeFile(join(home, 'file'), '');
  await expect(makeDirs(join(home, 'file'), 0o700)).rejects.toMatchObject({ code: 'EEXIST' });
});

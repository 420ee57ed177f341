/** Creating directories with their parents, including on file systems where that is impossible. */
import { mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { makeDirs } from '../../src/base/make-dirs-shell.ts';

let home: string;
beforeAll(async () => {
  home = await mkdtemp(join(tmpdir(), 'bzzz-dirs-'));
});
afterAll(() => rm(home, { recursive: true }));

it('creates a directory with its parents under any umask, and leaves an existing one', async () => {
  const before = process.umask(0o777);
  await makeDirs(join(home, 'a/b/c'), 0o700).finally(() => process.umask(before));
  await makeDirs(join(home, 'a/b'), 0o755);
  for (const dir of ['a', 'a/b', 'a/b/c']) {
    expect((await stat(join(home, dir))).mode & 0o777).toBe(0o700);
  }
});

it('fails instead of looping under /proc, and fails on an existing file', async () => {
  await expect(makeDirs('/proc/none/of/this', 0o700)).rejects.toMatchObject({ code: 'ENOENT' });
  await writeFile(join(home, 'file'), '');
  await expect(makeDirs(join(home, 'file'), 0o700)).rejects.toMatchObject({ code: 'EEXIST' });
});

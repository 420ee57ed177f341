/**
 * Tests backup files on a USB drive, which may be full or use FAT, without hard links or file
 * modes.
 */
import { chmod, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { checkReadable, fileSource, writeVerified } from '../../src/backup/file-io.ts';
import { utf8Bytes } from '../../src/base/bytes.ts';
import { BzzzError } from '../../src/base/errors.ts';
import {
  type FileCalls,
  fileCalls,
  renameWithoutReplacing,
} from '../../src/system/rename-without-replacing.ts';
import { stream } from './contents.ts';

let dir: string;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'bzzz-stick-'));
});
afterEach(() => rm(dir, { recursive: true }));

const failing = (code: string) => async () => {
  throw Object.assign(new Error(`${code}: as the kernel says`), { code });
};
/** The errors that Linux returns on vfat. */
const fat: FileCalls = { ...fileCalls, link: failing('EPERM'), chmod: failing('EPERM') };

const PARTS = [utf8Bytes('one '), utf8Bytes('two')];
const write = (calls: FileCalls, check = async () => 'fine') =>
  writeVerified({ path: join(dir, 'b'), parts: stream(PARTS), check }, calls);

describe('writeVerified', () => {
  it.each([
    ['an ordinary disk', fileCalls],
    ['a FAT drive', fat],
  ])(
    'writes to %s, verifies the file before renaming it, and never overwrites',
    async (_, calls) => {
      const seen = async () => {
        expect(await readdir(dir)).toEqual([expect.stringMatching(/^b\..*\.tmp$/)]);
        return 'fine';
      };
      expect(await write(calls, seen)).toBe('fine');
      expect(await readdir(dir)).toEqual(['b']);
      expect(await readFile(join(dir, 'b'), 'utf8')).toBe('one two');
      expect((await stat(join(dir, 'b'))).mode & 0o777).toBe(0o600);
      await writeFile(join(dir, 'b'), 'mine');
      await expect(write(calls)).rejects.toMatchObject({ code: 'CONFLICT' });
      expect(await readdir(dir)).toEqual(['b']);
      expect(await readFile(join(dir, 'b'), 'utf8')).toBe('mine');
    },
  );

  it('reports a full disk and leaves no partial file', async () => {
    let left = 1;
    const full: FileCalls = {
      ...fat,
      write: (file, bytes) => (left-- > 0 ? fileCalls.write(file, bytes) : failing('ENOSPC')()),
    };
    await expect(write(full)).rejects.toMatchObject({
      code: 'DISK_FAILED',
      message: `not enough disk space for ${join(dir, 'b')}`,
      hint: expect.stringContaining('free up disk space'),
    });
    expect(await readdir(dir)).toEqual([]);
  });

  it('leaves no file if verification fails or the stream breaks', async () => {
    const check = async (): Promise<string> => {
      throw new BzzzError('WRONG_PASSPHRASE', 'no');
    };
    await expect(write(fat, check)).rejects.toMatchObject({ code: 'WRONG_PASSPHRASE' });
    const broken = (async function* () {
      yield utf8Bytes('one');
      throw new Error('broke off');
    })();
    const path = join(dir, 'b');
    const work = writeVerified({ path, parts: broken, check: async () => 'fine' });
    await expect(work).rejects.toThrow('broke off');
    expect(await readdir(dir)).toEqual([]);
  });

  it('names the path that it cannot write', async () => {
    const path = join(dir, 'nowhere', 'b');
    const work = writeVerified({ path, parts: stream(PARTS), check: async () => 'fine' });
    await expect(work).rejects.toMatchObject({
      code: 'DISK_FAILED',
      message: `cannot write ${path}`,
    });
  });
});

describe('renameWithoutReplacing without hard links', () => {
  it('releases the target name if the rename fails', async () => {
    const path = join(dir, 'b');
    await expect(renameWithoutReplacing(join(dir, 'missing'), path, fat)).rejects.toMatchObject({
      code: 'ENOENT',
    });
    expect(await readdir(dir)).toEqual([]);
  });
});

describe('reading a backup', () => {
  it("works regardless of the file's owner and mode", async () => {
    const path = join(dir, 'b');
    await writeFile(path, Buffer.alloc(300_000, 7));
    await chmod(path, 0o755);
    await checkReadable(path);
    const parts = await Array.fromAsync(fileSource(path)(), (part) => new Uint8Array(part));
    expect(Buffer.concat(parts).equals(Buffer.alloc(300_000, 7))).toBe(true);
  });

  it('fails for a missing file or a directory', async () => {
    await expect(checkReadable(join(dir, 'b'))).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await expect(checkReadable(dir)).rejects.toMatchObject({ code: 'DISK_FAILED' });
  });
});

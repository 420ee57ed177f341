/** Tests that a backup decrypts with its passphrase file, whichever editor saved that file. */
import { readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { encryptV1 } from '../../src/backup/format-v1.ts';
import { deriveBackupKey } from '../../src/backup/key.ts';
import { utf8Bytes } from '../../src/base/bytes.ts';
import { KDF } from '../../src/mpc/keys/kdf.ts';
import { systemRandom } from '../../src/system/system.ts';
import { streamOf } from '../../src/ucxl/content.ts';
import { Harness } from '../api/harness.ts';
import { inProcess } from '../cli/harness.ts';
import { fileOf, head, items } from './contents.ts';

const WORDS = 'fünf zufällige Wörter';
const SAVED: Readonly<Record<string, Uint8Array>> = {
  'by PowerShell as utf8': utf8Bytes(`\ufeff${WORDS}\r\n`),
  'with spaces that make it long enough': utf8Bytes('short   \n'),
  'in a code page of Windows': Buffer.from(`${WORDS}\r\n`, 'latin1'),
};

let h: Harness;
beforeEach(async () => {
  h = await Harness.start();
  h.node.set('backupFile', async (words) => streamOf(await fileOf(items(), { words })));
});
afterEach(() => h.stop());

const at = (name: string): string => join(h.dir, name);
const run = (...args: string[]) =>
  inProcess([...args, '--passphrase-file', at('pass'), '--socket', h.path], {
    home: h.dir,
    env: { BZZZ_DATA_DIR: at('restored') },
  });
const save = (bytes: Uint8Array) => writeFile(at('pass'), bytes, { mode: 0o600 });

describe('a backup', () => {
  for (const [how, bytes] of Object.entries(SAVED)) {
    it(`decrypts with a passphrase file saved ${how}`, async () => {
      await save(bytes);
      const made = await run('backup', at('b'));
      expect(made.code, made.stderr).toBe(0);
      const restored = await run('restore', at('b'));
      expect(restored.code, restored.stderr).toBe(0);
    });
  }

  it('decrypts with the same passphrase in a different encoding', async () => {
    await save(Buffer.from(`\ufeff${WORDS}\r\n`, 'utf16le'));
    expect((await run('backup', at('b'))).code).toBe(0);
    await save(utf8Bytes(`${WORDS}\n`));
    expect((await run('restore', at('b'))).code).toBe(0);
  });

  it.each([
    [`${WORDS.normalize('NFD')} \n\n`, WORDS],
    [WORDS, `${WORDS.normalize('NFD')} \n\n`],
  ])('that was made with %j decrypts with %j', async (made, typed) => {
    await save(utf8Bytes(made));
    expect((await run('backup', at('b'))).code).toBe(0);
    await save(utf8Bytes(typed));
    expect((await run('restore', at('b'))).code).toBe(0);
  });

  it('from an older release decrypts, whether or not it was made with the byte order mark', async () => {
    await save(utf8Bytes(`\ufeff${WORDS} \r\n`));
    // The old command stripped the byte order mark, but a script that sent the raw file did not.
    for (const text of [`${WORDS} `, `\ufeff${WORDS} `]) {
      const kdf = { ...KDF, salt: systemRandom.bytes(16) };
      const key = await deriveBackupKey(utf8Bytes(text), kdf);
      await writeFile(at('b'), encryptV1(head(), items(), { kdf, key }, systemRandom)!);
      const restored = await run('restore', at('b'));
      expect(restored.code, restored.stderr).toBe(0);
      await rm(at('restored'), { recursive: true });
    }
  });

  it('that fails verification is reported as an error and deleted', async () => {
    const words = utf8Bytes('other words');
    h.node.set('backupFile', async () => streamOf(await fileOf(items(), { words })));
    await save(utf8Bytes(WORDS));
    const made = await run('backup', at('b'));
    expect([made.code, made.stdout]).toEqual([7, '']);
    expect(made.stderr).toContain('WRONG_PASSPHRASE');
    expect((await readdir(h.dir)).filter((name) => name.startsWith('b'))).toEqual([]);
    expect(h.node.calls.map(([name]) => name)).not.toContain('keepBackup');
  });
});

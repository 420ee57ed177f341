/** Tests that a backup decrypts with its passphrase file, whichever editor saved that file. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { utf8Bytes } from '../../src/base/bytes.ts';
import { inProcess } from '../cli/harness.ts';
import { fileOf, items } from './contents.ts';

const WORDS = 'fünf zufällige Wörter';

it.each<[string, string | Buffer, string | Buffer]>([
  ['by PowerShell as utf8', `\ufeff${WORDS}\r\n`, WORDS],
  ['as UTF-16', Buffer.from(`\ufeff${WORDS}\r\n`, 'utf16le'), WORDS],
  ['with spaces that make it long enough', 'short   \n', 'short   '],
  [
    'in a code page of Windows',
    Buffer.from(`${WORDS}\r\n`, 'latin1'),
    Buffer.from(WORDS, 'latin1'),
  ],
  ['in another Unicode form', `${WORDS.normalize('NFD')} \n\n`, WORDS],
  // The command stripped the byte order mark, but a script that sent the raw file did not.
  ['with a space that was not removed', `\ufeff${WORDS} \r\n`, `${WORDS} `],
  ['with a byte order mark that was not removed', `\ufeff${WORDS} \r\n`, `\ufeff${WORDS} `],
])('a backup decrypts with a passphrase file saved %s', async (_, saved, used) => {
  const home = await mkdtemp(join(tmpdir(), 'bzzz-backup-'));
  onTestFinished(() => rm(home, { recursive: true }));
  const [file, pass] = [join(home, 'b'), join(home, 'pass')];
  const words = typeof used === 'string' ? utf8Bytes(used) : used;
  await writeFile(file, await fileOf(items(), { words }));
  await writeFile(pass, saved, { mode: 0o600 });
  const env = { BZZZ_DATA_DIR: join(home, 'restored') };
  const restored = await inProcess(['restore', file, '--passphrase-file', pass], { home, env });
  expect(restored.code, restored.stderr).toBe(0);
});

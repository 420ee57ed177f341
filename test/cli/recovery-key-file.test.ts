/** Creating and reading recovery key files, without a daemon. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, expect, it } from 'vitest';
import {
  createRecoveryKeyFile,
  readRecoveryKeyFile,
} from '../../src/cli/terminal/recovery-key-file.ts';
import { RecoveryKey } from '../../src/mpc/protection/recovery-key.ts';
import { systemRandom } from '../../src/system/system.ts';
import { lacks } from '../support/programs.ts';

const dir = mkdtempSync(join(tmpdir(), 'bzzz-recovery-'));
afterAll(() => rmSync(dir, { recursive: true }));
const key = RecoveryKey.generate(systemRandom);
const text = key.toFile('attic');

it('creates a private file, and never overwrites one', async () => {
  const path = join(dir, 'attic.key');
  await createRecoveryKeyFile(path, text, [], {});
  expect(statSync(path).mode & 0o777).toBe(0o600);
  await expect(createRecoveryKeyFile(path, 'other', [], {})).rejects.toThrow('already exists');
  expect((await readRecoveryKeyFile(path)).recipient).toBe(key.recipient);
});

it.each([
  ['UTF-16 with CRLF', Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le')],
  ['UTF-8 with a byte order mark', Buffer.from(`\ufeff${text}`)],
  ['one line in lower case', Buffer.from(` ${key.identity().toLowerCase()}`)],
])('reads a key saved as %s', async (_, bytes) => {
  expect((await readRecoveryKeyFile('-', Readable.from([bytes]))).recipient).toBe(key.recipient);
});

it('refuses a large file, such as a snapshot given by mistake', async () => {
  const input = Readable.from([Buffer.alloc(100_000)]);
  await expect(readRecoveryKeyFile('-', input)).rejects.toThrow('too large to be a recovery key');
});

it('says that encryption needs the age command', async () => {
  const creating = createRecoveryKeyFile(join(dir, 'none'), text, [key.recipient], { PATH: dir });
  await expect(creating).rejects.toThrow('--to requires the age command');
});

it.skipIf(lacks('age'))('encrypts a key file with age, and explains how to use it', async () => {
  const [path, identity] = [join(dir, 'wrapped.key'), join(dir, 'identity')];
  await expect(createRecoveryKeyFile(path, text, ['-p'], process.env)).rejects.toThrow('could not');
  expect(existsSync(path)).toBe(false);
  const wrapper = RecoveryKey.generate(systemRandom);
  writeFileSync(identity, wrapper.identity());
  await createRecoveryKeyFile(path, text, [wrapper.recipient], process.env);
  expect(readFileSync(path, 'utf8')).not.toContain(key.identity());
  await expect(readRecoveryKeyFile(path)).rejects.toMatchObject({
    hint: expect.stringContaining('age -d'),
  });
  expect(execFileSync('age', ['-d', '-i', identity, path], { encoding: 'utf8' })).toBe(text);
});

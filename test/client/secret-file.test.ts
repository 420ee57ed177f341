/** Secrets come from files and pipes, as password managers, shells and Windows editors supply them. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { readSecretText, shareFile } from '../../src/cli/terminal/secret-input.ts';
import { readTokens } from '../../src/client/node/token-file.ts';
import { readPassphrase } from '../../src/mpc/keys/keyfile.ts';

const dir = mkdtempSync(join(tmpdir(), 'bzzz-secret-'));
afterAll(() => rmSync(dir, { recursive: true }));

function file(name: string, content: string | Uint8Array, mode = 0o600): string {
  writeFileSync(join(dir, name), content, { mode });
  return join(dir, name);
}

const source = (path: string): string => new URL(`../../src/${path}`, import.meta.url).href;
const PROGRAM = `
import { readTokens } from '${source('client/node/token-file.ts')}';
const [path, data] = process.argv.slice(1);
const readData = async () => { for await (const _ of process.stdin); };
try {
  if (data === 'before') await readData();
  const twice = [await readTokens(path), await readTokens(path)];
  if (data === 'after') await readData();
  console.log(twice.join());
} catch ({ code }) { console.log(code); }`;

/** Runs a shell command, in which `tokens PATH` prints the tokens after reading them twice. */
const shell = (command: string): string =>
  spawnSync(
    'bash',
    ['-c', `tokens() { "$NODE" --input-type=module -e "$PROGRAM" -- "$@"; }; ${command}`],
    {
      env: { PATH: process.env.PATH, NODE: process.execPath, PROGRAM },
      input: 'socket\n',
      cwd: dir,
      encoding: 'utf8',
    },
  ).stdout.trim();

it.each([
  ['UTF-8', Buffer.from('\ufeff# lab\r\none \r\ntwo\r\n')],
  ['UTF-16LE', Buffer.from('\ufeffone\r\ntwo\r\n', 'utf16le')],
  ['UTF-16BE', Buffer.from('\ufeffone\r\ntwo\r\n', 'utf16le').swap16()],
])('reads tokens in %s with a byte order mark and CRLF', async (name, bytes) => {
  expect(await readTokens(file(name, bytes))).toEqual(['one', 'two']);
});

it.each([
  ['tokens <(echo one)', 'one,one'],
  ['echo one | tokens -', 'one,one'],
  ['tokens /dev/stdin', 'socket,socket'],
  ['tokens <(yes)', 'TOO_LARGE'],
  ['echo one > public; chmod 644 public; tokens - < public', 'LOOSE_PERMISSIONS'],
  ['echo one | tokens /dev/stdin after', 'BAD_USAGE'],
  ['echo one | tokens - before', 'BAD_USAGE'],
])('`%s` gives %s', (command, expected) => expect(shell(command)).toBe(expected));

it('waits for the writer of a named pipe, and keeps a passphrase that a caller wipes', async () => {
  const pipe = join(dir, 'pipe');
  execFileSync('mkfifo', [pipe]);
  const [first] = await Promise.all([readPassphrase(pipe), writeFile(pipe, 'horse\n')]);
  for (const candidate of first) candidate.fill(0);
  expect(await readPassphrase(pipe)).toEqual([new TextEncoder().encode('horse')]);
  await expect(readTokens(pipe)).rejects.toMatchObject({ code: 'BAD_USAGE' });
});

it.skipIf(process.getuid?.() !== 0)('refuses a named pipe that another user owns', () => {
  const command = 'mkfifo theirs; chown 1234 theirs; exec 5<>theirs; yes >&5 2>&- & tokens theirs';
  expect(shell(`${command}; kill $!`)).toBe('LOOSE_PERMISSIONS');
});

it('does not print a token that was given in place of its file', async () => {
  const error = await readTokens('bzzz-token1.abab.secret').catch((thrown: Error) => thrown);
  expect(error).toMatchObject({ code: 'BAD_CONFIG', message: expect.not.stringContaining('abab') });
});

it('follows a symbolic link to a share, and checks the target', async () => {
  symlinkSync(file('share', 'text'), join(dir, 'link'));
  expect(await readSecretText(join(dir, 'link'), shareFile(4))).toBe('text');
  symlinkSync(file('loose', 'text', 0o604), join(dir, 'loose-link'));
  await expect(readSecretText(join(dir, 'loose-link'), shareFile(4))).rejects.toMatchObject({
    code: 'LOOSE_PERMISSIONS',
  });
});

it('refuses an endless device', async () => {
  await expect(readTokens('/dev/zero')).rejects.toMatchObject({ code: 'TOO_LARGE' });
});

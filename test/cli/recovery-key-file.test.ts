/** Creating and reading recovery key files, without a daemon. */
import { execFileSync } from 'node:child_process';
import {
  createReadStream,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { afterAll, expect, it } from 'vitest';
import { requireName } from '../../src/cli/terminal/confirm.ts';
import { Context, type Io } from '../../src/cli/terminal/context.ts';
import { createRecoveryKeyFile, readIdentities } from '../../src/cli/terminal/recovery-key-file.ts';
import { RecoveryKey } from '../../src/mpc/protection/recovery-key.ts';
import { dataDirPaths } from '../../src/storage/datadir.ts';
import { systemRandom } from '../../src/system/system.ts';
import { lacks } from '../support/programs.ts';
import { inProcess } from './harness.ts';

const dir = mkdtempSync(join(tmpdir(), 'bzzz-recovery-'));
afterAll(() => rmSync(dir, { recursive: true }));
const key = RecoveryKey.generate(systemRandom);
const text = key.toFile('attic');

const hostDir = join(dir, 'host');
mkdirSync(hostDir);
writeFileSync(dataDirPaths(hostDir).identityKey, '');

/** Reads keys on a machine that has a node in `dataDir`, or none. */
async function read(path: string, stdin: Io['stdin'] = Readable.from([]), dataDir = dir) {
  const printed: string[] = [];
  const err = { write: (line: string) => printed.push(line), isTTY: true };
  const io = { out: err, err, stdin, env: { HOME: dir, BZZZ_GROUP_SOCKET: 'off' } };
  const context = new Context({ dataDir }, new Map(), new AbortController().signal, io);
  using cleanup = new DisposableStack();
  const found = await readIdentities(context, [path], cleanup);
  return { context, recipients: found.map((one) => one.key.recipient), printed: printed.join('') };
}

it('creates a private file, and never overwrites one', async () => {
  const path = join(dir, 'attic.key');
  await createRecoveryKeyFile(path, text, [], {});
  expect(statSync(path).mode & 0o777).toBe(0o600);
  await expect(createRecoveryKeyFile(path, 'other', [], {})).rejects.toThrow('already exists');
  expect((await read(path)).recipients).toEqual([key.recipient]);
});

it.each([
  ['UTF-16 with CRLF', Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le')],
  ['UTF-8 with a byte order mark', Buffer.from(`\ufeff${text}`)],
  ['one line in lower case', Buffer.from(` ${key.identity().toLowerCase()}`)],
])('reads a key saved as %s', async (_, bytes) => {
  expect((await read('-', Readable.from([bytes]))).recipients).toEqual([key.recipient]);
});

it('says to delete a key that is in a file on a host', async () => {
  const path = join(dir, 'left.key');
  writeFileSync(path, text);
  const redirected = () => createReadStream('', { fd: openSync(path, 'r'), autoClose: false });
  expect((await read(path, undefined, hostDir)).printed).toMatch(
    /left.key is a recovery key.*delete/,
  );
  expect((await read('-', redirected(), hostDir)).printed).toMatch(/standard input is a.*delete/);
  expect((await read('-', Readable.from([text]), hostDir)).printed).toBe('');
  expect((await read(path)).printed).toBe('');
});

it('says to delete keys that were created on a host', async () => {
  const keygen = (out: string, dataDir: string) =>
    inProcess(['recovery', 'keygen', 'shed', '--out', join(dir, out), '--data-dir', dataDir], {
      home: dir,
    });
  expect((await keygen('on-host.key', hostDir)).stderr).toMatch(/on-host.key to offline.*delete/);
  expect(await keygen('on-laptop.key', dir)).toMatchObject({ code: 0, stderr: '' });
});

it('reads several keys from one pipe', async () => {
  const older = RecoveryKey.generate(systemRandom);
  const { recipients } = await read('-', Readable.from([text + older.toFile('attic')]));
  expect(recipients).toEqual([key.recipient, older.recipient]);
});

it('takes a pasted key without showing it, and leaves the terminal for the confirmation', async () => {
  const terminal = Object.assign(new PassThrough(), { isTTY: true });
  terminal.write(text);
  const { context, recipients, printed } = await read('-', terminal, hostDir);
  expect([recipients, printed]).toEqual([[key.recipient], 'Paste the recovery key: \n']);
  terminal.write('lab\n');
  await requireName(context, undefined, { text: '', subject: 'cluster', names: ['lab'] });
});

it('refuses a large file, such as a snapshot given by mistake', async () => {
  const input = Readable.from([Buffer.alloc(100_000)]);
  await expect(read('-', input)).rejects.toThrow('too large to be a recovery key');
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
  await expect(read(path)).rejects.toMatchObject({
    hint: expect.stringContaining('age -d'),
  });
  expect(execFileSync('age', ['-d', '-i', identity, path], { encoding: 'utf8' })).toBe(text);
});

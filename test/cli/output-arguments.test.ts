/** Output files: `-` never names a file, and neither inputs nor unrelated files are overwritten. */
import {
  existsSync,
  linkSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import type { Context } from '../../src/cli/terminal/context.ts';
import { writeOutput } from '../../src/cli/terminal/output-file.ts';
import { Harness } from '../api/harness.ts';
import { inProcess } from './harness.ts';

let h: Harness;
beforeAll(async () => {
  h = await Harness.start();
});
afterAll(() => h.stop());
afterEach(() => {
  const isCreated = existsSync('-');
  rmSync('-', { force: true });
  expect(isCreated).toBe(false);
});

const run = (line: string) =>
  inProcess(line.split(' '), { home: h.dir, env: { BZZZ_CONTROL_SOCKET: h.path } });

it.each([
  'audit archive - --before 1d',
  'bundle --out -',
  'key share release --out -',
  'session show abcd --out -',
])('`%s` is refused before it calls the daemon', async (line) => {
  const before = h.node.calls.length;
  const { code, stdout, stderr } = await run(line);
  expect(stderr).toContain('cannot write its file to standard output');
  expect([code, stdout, h.node.calls.length]).toEqual([2, '', before]);
});

it.each(['invite', 'key export release --format pem', 'token certificate'])(
  '`%s --out -` prints the result',
  async (line) => {
    const { stdout } = await run(line);
    expect(stdout).not.toBe('');
    expect(await run(`${line} --out -`)).toMatchObject({ code: 0, stdout });
  },
);

it('`sign --out -` prints only the binary signature', async () => {
  const { stdout: hex } = await run('sign release --message hi --quiet');
  const { bytes } = await run('sign release --message hi --out -');
  expect(bytes.toString('hex')).toBe(hex.trim());
});

it('`sign` refuses an output with hard links before it signs', async () => {
  const out = join(h.dir, 'linked.sig');
  await run(`sign release --message hi --out ${out}`);
  linkSync(out, `${out}2`);
  const before = h.node.calls.length;
  const { code, stderr } = await run(`sign release --message hi --out ${out}`);
  expect(stderr).toContain('it has other hard links');
  expect([code, h.node.calls.length]).toEqual([8, before]);
});

it('a command that does not handle `-` cannot create that file', async () => {
  await expect(writeOutput({} as Context, '-', Uint8Array.of(1))).rejects.toMatchObject({
    code: 'BAD_USAGE',
  });
});

it.each([
  ['sign release --file @file --out @file', 'which the command reads'],
  ['sign release --file @file --out @symlink', 'which the command reads'],
  ['sign release --file @file --out @link', 'which the command reads'],
  ['sign release --message hi --shown @file --out @file', 'which the command reads'],
  ['get page --token-file @file --out @link', 'which the command reads'],
  ['cert ssh ca --public-key @file --out @file', 'which the command reads'],
  ['offline unseal --from @none --file @none -i @file --out @symlink', 'which the command reads'],
  ['invite --out @file', 'already exists'],
  ['sign release --message hi --out @other', 'already exists'],
])('`%s` leaves the file alone', async (line, message) => {
  const at = `${mkdtempSync(join(h.dir, 'out-'))}/`;
  // It has the size of a signature.
  const content = 'x'.repeat(64);
  writeFileSync(`${at}file`, content, { mode: 0o600 });
  writeFileSync(`${at}other`, 'other');
  linkSync(`${at}file`, `${at}link`);
  symlinkSync(`${at}file`, `${at}symlink`);
  const before = h.node.calls.length;
  expect((await run(line.replaceAll('@', at))).stderr).toContain(message);
  const after = ['file', 'other'].map((name) => readFileSync(at + name, 'utf8'));
  expect([after, h.node.calls.length]).toEqual([[content, 'other'], before]);
});

it('`get` into a directory leaves a file that it reads alone', async () => {
  const config = join(mkdtempSync(join(h.dir, 'out-')), 'x');
  writeFileSync(config, '# settings\n', { mode: 0o600 });
  const { stderr } = await run(`get ucxl://a:b@c:d/x --config ${config} --out ${dirname(config)}`);
  expect(stderr).toContain('which the command reads');
});

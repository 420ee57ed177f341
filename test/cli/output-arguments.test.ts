/** `-` as an output file is standard output or is refused, and never names a file. */
import { existsSync, rmSync } from 'node:fs';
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
  'backup - --passphrase-file pass',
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

it('a command that does not handle `-` cannot create that file', async () => {
  await expect(writeOutput({} as Context, '-', Uint8Array.of(1))).rejects.toMatchObject({
    code: 'BAD_USAGE',
  });
});

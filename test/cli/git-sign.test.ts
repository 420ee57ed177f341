/** The arguments that git passes to `gpg.ssh.program`, and the fallback to ssh-keygen. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { gitSign, parseGitArgs } from '../../src/cli/commands/signing/git-signature.ts';
import { Program } from '../../src/system/program.ts';

const REQUEST = { namespace: 'git', keyFile: 'ada.pub', file: '/tmp/.git_signing_buffer_tmpX' };

it("parses git's signing request, also with a literal key in the git configuration", () => {
  const words = ['-Y', 'sign', '-n', 'git', '-f', 'ada.pub'];
  expect(parseGitArgs([...words, REQUEST.file])).toEqual(REQUEST);
  expect(parseGitArgs([...words, '-U', REQUEST.file])).toEqual(REQUEST);
});

it.each([
  ['no file', ['-Y', 'sign', '-n', 'git', '-f', 'ada.pub']],
  ['two files', ['-Y', 'sign', '-n', 'git', '-f', 'ada.pub', 'a', 'b']],
  ['no key', ['-Y', 'sign', '-n', 'git', 'a']],
  ['options of a later version', ['-Y', 'sign', '-n', 'git', '-f', 'ada.pub', '-O', 'x', 'a']],
])('defers to ssh-keygen for %s', (_, words) => {
  expect(parseGitArgs(words)).toBeUndefined();
});

it.each([
  ['NO_TOKEN', true, true],
  ['UNAUTHORISED', true, true],
  ['DAEMON_UNREACHABLE', true, true],
  // Without a daemon or a token, the key probably belongs to another agent.
  ['DAEMON_UNREACHABLE', false, false],
] as const)('falls back after %s (remote: %s, warning: %s)', async (code, isRemote, warns) => {
  const dir = mkdtempSync(join(tmpdir(), 'bzzz-git-'));
  const run = vi.spyOn(Program, 'run').mockResolvedValue({ code: 255 } as never);
  onTestFinished(() => {
    run.mockRestore();
    rmSync(dir, { recursive: true });
  });
  const keyFile = join(dir, 'ada.pub');
  writeFileSync(
    keyFile,
    'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDM/Kh3qx3hjcYARxz96yDtRe3HMMGzfu45/byvEoLSy\n',
  );
  const written: string[] = [];
  const error = new BzzzError(code, 'no keys', { why: 'a reason', hint: 'a remedy' });
  const context = {
    client: async () => ({ unchecked: () => Promise.reject(error) }),
    isRemote: async () => isRemote,
    io: { env: {}, err: { write: (text: string) => written.push(text) } },
  };
  expect(await gitSign(context as never, ['-Y', 'sign', '-n', 'git', '-f', keyFile, 'a'])).toBe(
    255,
  );
  expect(written.join('')).toBe(
    warns ? 'warning: no keys; trying ssh-keygen instead\nwhy: a reason\ntry: a remedy\n' : '',
  );
});

/** What git gives to `gpg.ssh.program`. */
import { expect, it } from 'vitest';
import { parseGitArgs } from '../../src/cli/commands/signing/git-signature.ts';

const WISH = { namespace: 'git', keyFile: 'ada.pub', file: '/tmp/.git_signing_buffer_tmpX' };

it('is read as git writes it, also with a key that stands in the settings', () => {
  const words = ['-Y', 'sign', '-n', 'git', '-f', 'ada.pub'];
  expect(parseGitArgs([...words, WISH.file])).toEqual(WISH);
  expect(parseGitArgs([...words, '-U', WISH.file])).toEqual(WISH);
});

it.each([
  ['no file', ['-Y', 'sign', '-n', 'git', '-f', 'ada.pub']],
  ['two files', ['-Y', 'sign', '-n', 'git', '-f', 'ada.pub', 'a', 'b']],
  ['no key', ['-Y', 'sign', '-n', 'git', 'a']],
  ['options of a later version', ['-Y', 'sign', '-n', 'git', '-f', 'ada.pub', '-O', 'x', 'a']],
])('is left to ssh-keygen with %s', (_, words) => {
  expect(parseGitArgs(words)).toBeUndefined();
});

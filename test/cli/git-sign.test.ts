/** Parsing of the arguments that git passes to `gpg.ssh.program`. */
import { expect, it } from 'vitest';
import { parseGitArgs } from '../../src/cli/commands/signing/git-signature.ts';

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

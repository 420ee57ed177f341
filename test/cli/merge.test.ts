/** The three-way merge of `bzzz edit`. */
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { mergeTexts } from '../../src/cli/terminal/merge.ts';

function merge(mine: string, base: string, theirs: string, timeoutMs?: number) {
  const bytes = (text: string) => Buffer.from(text, 'latin1');
  const { text, hasConflicts } = mergeTexts(
    { label: 'yours', text: bytes(mine) },
    bytes(base),
    { label: 'version 2', text: bytes(theirs) },
    timeoutMs,
  );
  return [text.toString('latin1'), hasConflicts];
}

it.each([
  [
    'separate changes',
    'a\nb\nc\nd\nE\n',
    'a\nb\nc\nd\ne\n',
    'a\nx\ny\nb\nc\nd\ne\n',
    'a\nx\ny\nb\nc\nd\nE\n',
  ],
  ['equal changes', 'a\nB\n', 'a\nb\n', 'a\nB\n', 'a\nB\n'],
  ['spaces and blank lines', 'A  1\n\nb\n\n', 'a\n\nb\n\n', 'a\n\n\tb\n\n', 'A  1\n\n\tb\n\n'],
  [
    'CRLF and invalid UTF-8',
    '\xff\r\nb\r\nc\r\n',
    'a\r\nb\r\nc\r\n',
    'a\r\nb\r\n\xe9\r\n',
    '\xff\r\nb\r\n\xe9\r\n',
  ],
  ['the deletion of all lines', '', 'a\n', 'a\n', ''],
  ['identical binary files', 'a\0', 'a\0', 'a\0', 'a\0'],
])('merges %s', (_, mine, base, theirs, expected) => {
  expect(merge(mine, base, theirs)).toEqual([expected, false]);
});

it('puts conflict markers on their own lines, even without a final newline', () => {
  expect(merge('a\nmine', 'a\nb', 'a\ntheirs')).toEqual([
    'a\n<<<<<<< yours\nmine\n=======\ntheirs\n>>>>>>> version 2\n',
    true,
  ]);
});

const BOM = '\xef\xbb\xbf';

it.each([
  ['no final newline', 'A\nb\nc', 'a\nb\nc', 'a\nb\nC'],
  ['CRLF without a final newline', 'A\r\nb\r\nc', 'a\r\nb\r\nc', 'a\r\nb\r\nC'],
  ['an added final newline', 'A\nb\nc', 'a\nb\nc', 'a\nb\nc\n'],
  ['a removed final newline', 'a\nb\nc', 'a\nb\nc\n', 'A\nb\nc\n'],
  ['a line after a removed final newline', 'a\nb', 'a\nb\n', 'a\nb\nc\n'],
  ['mixed endings', 'A\r\nb\nc\rd\n', 'a\r\nb\nc\rd\n', 'a\r\nb\nC\rd\r\n'],
  ['a conflict in CRLF', 'a\r\nmine\r\nc\r\n', 'a\r\nb\r\nc\r\n', 'a\r\ntheirs\r\nc\r\n'],
  ['a conflict in the last line of CRLF', 'a\r\nmine', 'a\r\nb', 'a\r\ntheirs'],
  ['a conflict in the first line of CRLF', 'mine\r\nb\r\n', 'a\r\nb\r\n', 'b\r\n'],
  ['a conflict with a conversion to CRLF', 'a\r\nb\r\n', 'a\nb\n', 'a\nB\n'],
  ['a byte order mark', `${BOM}A\nb\nc`, `${BOM}a\nb\nc`, `${BOM}a\nb\nC`],
  ['an added byte order mark', `${BOM}a\nb\nc\n`, 'a\nb\nc\n', 'a\nb\nC\n'],
  ['a conflict at a byte order mark', `${BOM}mine\r\n`, `${BOM}a\r\n`, `${BOM}theirs\r\n`],
])('agrees with git merge-file on %s', (_, mine, base, theirs) => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'bzzz-merge-'));
  const files = Object.entries({ yours: mine, base, 'version 2': theirs });
  for (const [name, text] of files) writeFileSync(join(folder.path, name), text, 'latin1');
  const git = spawnSync('git', ['merge-file', '-p', ...files.map(([name]) => name)], {
    cwd: folder.path,
    env: { PATH: process.env.PATH },
    encoding: 'latin1',
  });
  expect(merge(mine, base, theirs)).toEqual([git.stdout, git.status !== 0]);
});

it('gives the markers CRLF if there is no base', () => {
  const [text] = merge('a\r\n', '', 'b\r\n');
  expect(text).toBe('<<<<<<< yours\r\na\r\n=======\r\nb\r\n>>>>>>> version 2\r\n');
});

it.each(['a\r\n', '\u4e0a'])('refuses UTF-16 text %j', (text) => {
  const utf16 = (end: string) => Buffer.from(`\ufeff${text}${end}`, 'utf16le').toString('latin1');
  expect(() => merge(utf16('\u4e2d'), utf16(''), utf16('\u4e0b'))).toThrow(
    expect.objectContaining({ code: 'CONFLICT', why: 'one of them is UTF-16' }),
  );
});

it('writes labels as UTF-8', () => {
  const side = (label: string) => ({ label, text: Buffer.from(label) });
  const { text } = mergeTexts(side('Zoë'), Buffer.alloc(0), side('李'));
  expect(text.toString()).toBe('<<<<<<< Zoë\nZoë\n=======\n李\n>>>>>>> 李\n');
});

it('refuses binary files', () => {
  expect(() => merge('\0\nb\nc\n', 'a\nb\nc\n', 'a\nb\nC\n')).toThrow(
    expect.objectContaining({ code: 'CONFLICT', why: 'one of them is binary' }),
  );
});

it('stops a slow comparison at the timeout', () => {
  const text = () => [...randomBytes(20_000).toString('hex')].join('\n');
  expect(() => merge(text(), text(), text(), 50)).toThrow(
    expect.objectContaining({ code: 'CONFLICT', why: 'comparing them takes too long' }),
  );
});

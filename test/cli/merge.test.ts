/** The three-way merge of `bzzz edit`. */
import { randomBytes } from 'node:crypto';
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

/** Tests the mapping between plain paths and UCXL addresses. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  addressOfPath,
  FILE_ROOT,
  globOfPattern,
  isPlainPath,
  normalizePath,
  pathOfAddress,
  patternOfGlob,
  patternOfPrefix,
} from '../../src/ucxl/file-paths.ts';
import { parse, parseSeries } from '../../src/ucxl/parse.ts';
import { matchesPattern } from '../../src/ucxl/pattern.ts';

const PIN = `bafkrei${'a'.repeat(52)}`;

// Stored files depend on these addresses, so they must never change.
it.each([
  ['handbook/page.md', 'handbook/page.md'],
  ['src/__init__.py', 'src/__init__.py'],
  ['Q3 report.md', 'xu--Q3_IA_report.md'],
  ['Büro/plan.md', 'xu--B_w7w_ro/plan.md'],
  ['a_b c', 'xu--a_Xw_b_IA_c'],
  ['~~1/50%#?^', 'xu--_fn4_1/xu--50_JSM.Xg_'],
  ['xu--a', 'xu--xu--a'],
  ['*/*.md', 'xu--_Kg_/xu--_Kg_.md'],
  ['a'.repeat(129), `xc--${'a'.repeat(124)}/xu--aaaaa`],
])('maps %s to a fixed address and back', (path, encoded) => {
  expect(addressOfPath(path)).toBe(`ucxl://shared:files@bzzz:root/${encoded}`);
  expect(pathOfAddress(`${FILE_ROOT}/${encoded}`)).toBe(path);
  expect(pathOfAddress(`${FILE_ROOT}/*=${PIN}/${encoded}`)).toBe(path);
});

it('maps every valid path to a valid address, and back', async () => {
  const part = fc.oneof(
    fc.stringMatching(/^[a-z_.%#?~^-]{1,20}$/),
    fc.constantFrom(
      'xu--',
      'xc--',
      'a b',
      'u\u0308',
      '日本語',
      '👩‍💻',
      'می\u200cروم',
      'я'.repeat(25),
    ),
  );
  const name = fc.array(part, { minLength: 1, maxLength: 4 }).map((all) => `${all.join('')}x`);
  const paths = fc.array(name, { minLength: 1, maxLength: 2 }).map((all) => all.join('/'));
  await fc.assert(
    fc.property(paths, (path) => {
      const address = addressOfPath(path);
      expect(pathOfAddress(address)).toBe(path.normalize('NFC').replace(/^-/, './-'));
      const directory = parse(patternOfPrefix(path.split('/')[0] ?? ''));
      expect(matchesPattern(directory, parseSeries(address))).toBe(true);
    }),
  );
});

it('treats NFC, NFD and ./ as one name', () => {
  expect(addressOfPath('./Bu\u0308ro/./plan.md')).toBe(addressOfPath('B\u00fcro/plan.md'));
});

it.each([
  ['/a//b', 'a/b'],
  ['./a/x/../b', 'a/b'],
  ['a/b/..', 'a/'],
  ['a/.', 'a/'],
  ['a//', 'a/'],
  ['/', '.'],
  ['a/..', '.'],
  ['...', '...'],
  ['', ''],
])('normalizes %j to %j', (path, normal) => {
  expect(normalizePath(path)).toBe(normal);
});

it.each(['..', '/../a', 'a/../../a', 'https://example.org/a'])('cannot normalize %s', (path) => {
  expect(() => normalizePath(path)).toThrow('invalid path');
});

it.each([
  ['handbook/', ['handbook/a', 'handbook/a/b'], ['handbook', 'handbook2/a']],
  ['handbook/**', ['handbook', 'handbook/a/b'], ['handbook2']],
  ['Büro/*/a b', ['Büro/x/a b'], ['Büro/a b', 'Büro/x/y/a b']],
  ['handbook', ['handbook'], ['handbook/a']],
  ['/', ['a', 'a/b'], []],
])('maps the glob %s to a pattern and back', (glob, matches, others) => {
  const pattern = patternOfGlob(glob);
  const isMatch = (path: string) =>
    matchesPattern(parse(pattern), parseSeries(addressOfPath(path)));
  expect([...matches, ...others].filter(isMatch)).toEqual(matches);
  expect(globOfPattern(pattern)).toBe(glob);
});

it('finds no glob for a name that is a literal star', () => {
  expect(globOfPattern(addressOfPath('a/*'))).toBeUndefined();
});

it('never returns a path that a command would take as an option', () => {
  expect(pathOfAddress(addressOfPath('--out=/home/ada/.profile'))).toBe(
    './--out=/home/ada/.profile',
  );
  expect(pathOfAddress(addressOfPath('notes/-draft'))).toBe('notes/-draft');
});

it('leaves room for a version selector in the longest path', () => {
  const longest = `${'abcdefghi/'.repeat(89)}abcdefghij`;
  expect(addressOfPath(longest)).toBe(`${FILE_ROOT}/${longest}`);
  expect(parse(`${FILE_ROOT}/*=${PIN}/${longest}?siblings`).path).toBe(longest);
  expect(() => addressOfPath(`${longest}k`)).toThrow('900 bytes');
});

it.each([
  ['', 'no file name'],
  ['.', 'no file name'],
  ['handbook/', 'no file name'],
  ['/etc/hosts', 'starts with "/"'],
  ['a//b', '"//"'],
  ['ucx://a:b@c:d/x', '"//"'],
  ['a/../b', '".."'],
  ['a.md\r', 'U+000D'],
  ['a\u202egpj.exe', 'U+202E'],
  ['B\ufffdro', 'U+FFFD'],
  ['a\ud800', 'U+D800'],
  ['a /b', 'space'],
  ['é'.repeat(128), '255 bytes'],
])('rejects the path %j', (path, reason) => {
  expect(() => addressOfPath(path)).toThrow(reason);
});

it.each(['-', PIN, 'UCXL:x', 'shared:notes@lab:x', 'bzzz-token1.x', `bzzz1${'a'.repeat(40)}`])(
  'takes %s as a path only after ./',
  (text) => {
    expect(isPlainPath(text)).toBe(false);
    expect(pathOfAddress(addressOfPath(`./${text}`))).toBe(`./${text}`);
  },
);

it.each([
  ['an unnecessary escape', 'xu--page.md'],
  ['NFD', 'xu--Bu_zIg_ro'],
  ['an escaped slash', 'xu--a_Lw_b'],
  ['a control character', 'xu--a_Gw_b'],
  ['invalid base64', 'xu--_a_'],
  ['invalid UTF-8', 'xu--_.w_'],
  ['an unfinished name', 'xc--a'],
])('finds no path for an address with %s', (_what, encoded) => {
  expect(pathOfAddress(`${FILE_ROOT}/${encoded}`)).toBeUndefined();
});

/** Tests the escaping of untrusted text for display. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { escapeText, quoted, quoteIfOdd, toAscii } from '../../src/base/escape.ts';

it.each([
  ['deploy@host.lab', 'deploy@host.lab'],
  ['', '""'],
  ['a, b', '"a, b"'],
  ['r\u043eot', '"r\\u043eot"'],
  ['root\n', '"root\\n"'],
  ['a"\\', '"a\\"\\\\"'],
  ['\u{e0041}', '"\\u{e0041}"'],
])('an identifier is plain or quoted: %j', (text, shown) => {
  expect(quoteIfOdd(text)).toBe(shown);
});

it('a quoted string is printable ASCII and can be read back', async () => {
  const text = fc
    .array(fc.integer({ min: 0, max: 0xd7ff }))
    .map((all) => String.fromCharCode(...all));
  await fc.assert(
    fc.property(text, (one) => {
      expect(quoted(one)).toMatch(/^[ -~]+$/);
      expect(JSON.parse(quoted(one))).toBe(one);
    }),
  );
});

it.each([
  ['Grüße,  世界', 'Grüße,  世界'],
  ['a\u001b[2Kb\r', 'a\\u001b[2Kb\\r'],
  [
    '\u202e\u2066\u200b\u00a0\u3164\u2800\ufe0f',
    '\\u202e\\u2066\\u200b\\u00a0\\u3164\\u2800\\ufe0f',
  ],
  ['\\u202e', '\\\\u202e'],
  [`a${'\u0301'.repeat(4)}`, `a${'\\u0301'.repeat(4)}`],
])('free text keeps its letters and hides nothing: %j', (text, shown) => {
  expect(escapeText(text)).toBe(shown);
});

it('toAscii leaves JSON escapes as they are', () => {
  expect(toAscii('"\\n\u00e4"')).toBe('"\\n\\u00e4"');
});

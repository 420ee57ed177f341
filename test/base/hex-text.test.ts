import { expect, it } from 'vitest';
import { parseHexText } from '../../src/base/hex-text.ts';

it.each(['01abff', '0X01ABFF', '\ufeff 0x01abff \r\n', '01 ab\u00a0ff', '01a\r\n  bff'])(
  'reads %j',
  (text) => expect(parseHexText(text)).toEqual(Uint8Array.of(1, 0xab, 0xff)),
);

it.each(['', '0x'])('reads %j as no bytes', (text) => expect(parseHexText(text)).toHaveLength(0));

it.each([
  [' 0x01g2', 'found "g" at character 6'],
  ['0x01 0x02', 'found "x" at character 7'],
  ['01\u200b02', 'found "\\u200b" at character 3'],
  ['0x012\n', 'found 3, the last at character 5'],
  ['01 2 3', 'found half a byte at character 4'],
  ['"01"', 'found "\\"" at character 1'],
  [' \n', 'found only white space'],
])('rejects %j', (text, problem) => expect(parseHexText(text)).toBe(problem));

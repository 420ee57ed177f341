import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { API_BUDGETS } from '../../src/base/budgets.ts';
import { jsonSyntaxError, parseJsonText } from '../../src/base/json-text.ts';
import { readKeyFile } from '../../src/formats/files/read-key.ts';
import { readSignatureFile } from '../../src/formats/files/read-signature.ts';
import { parseJson } from '../../src/frontends/http/request.ts';
import { keyFromJson } from '../../src/mpc/keys/key-package.ts';
import { parseDecision } from '../../src/ucxl/decisions/decision.ts';

test.each([
  ['', 'line 1, column 1: unexpected end of input'],
  ['{"a":x}', 'line 1, column 6: expected a value'],
  ['{\r\n  "a": 1,\r\n}', 'line 3, column 1: expected a name in double quotes'],
  ["{'a':1}", 'line 1, column 2: expected a name in double quotes'],
  ['{"a" 1}', 'line 1, column 6: expected ":"'],
  ['{"a":1\n"b":2}', 'line 2, column 1: expected "," or "}"'],
  ['[[1],', 'line 1, column 6: unexpected end of input'],
  ['["😀\n"]', 'line 1, column 4: unterminated string'],
  ['"C:\\Users"', 'line 1, column 4: invalid escape sequence'],
  ['"a\tb"', 'line 1, column 3: unescaped control character'],
  ['{} {}', 'line 1, column 4: unexpected text after the value'],
  ['['.repeat(100_000), 'line 1, column 100001: unexpected end of input'],
])('names the position of syntax error %#', (text, problem) => {
  expect(jsonSyntaxError(text)).toBe(problem);
});

test('the error names the input and does not quote it', () => {
  expect(() => parseJsonText('{"share":secret}', 'key.json')).toThrow(
    /^key.json is not valid JSON: line 1, column 10: expected a value$/,
  );
});

test('finds an error exactly if JSON.parse does', async () => {
  const isJson = (text: string): boolean => {
    try {
      JSON.parse(text);
      return true;
    } catch {
      return false;
    }
  };
  const edits = fc.constantFrom('', ...'{}[]",:\\ 0-.eu\n');
  await fc.assert(
    fc.property(fc.json(), fc.nat(), fc.nat(1), edits, (json, place, removed, added) => {
      const at = place % (json.length + 1);
      const text = json.slice(0, at) + added + json.slice(at + removed);
      expect(jsonSyntaxError(text) === undefined).toBe(isJson(text));
    }),
    { numRuns: 2_000 },
  );
});

test.each<readonly [string, (bytes: Buffer) => unknown]>([
  ['a request body', (bytes) => parseJson(bytes, API_BUDGETS.work.request)],
  ['a decision record', parseDecision],
  ['a key package', (bytes) => keyFromJson(bytes.toString())],
  ['a public key file', (bytes) => readKeyFile(bytes, 'F')],
  ['a signature file', (bytes) => readSignatureFile(bytes, 'F')],
])('the error for %s names the position', (_, read) => {
  expect(() => read(Buffer.from('{\n  "a": b\n}'))).toThrow(
    expect.toSatisfy(({ message, why }) => `${message} ${why}`.includes('line 2, column 8')),
  );
});

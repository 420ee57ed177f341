import { expect, test } from 'vitest';
import { API_BUDGETS } from '../../src/base/budgets.ts';
import { parseJsonText } from '../../src/base/json-text.ts';
import { readKeyFile } from '../../src/formats/files/read-key.ts';
import { readSignatureFile } from '../../src/formats/files/read-signature.ts';
import { parseJson } from '../../src/frontends/http/request.ts';
import { keyFromJson } from '../../src/mpc/keys/key-package.ts';
import { parseDecision } from '../../src/ucxl/decisions/decision.ts';

test.each([
  ['', /unexpected end of input$/],
  ['{\r\n  "a": 1,\r\n}', /line 3, column 1: expected double-quoted property name$/],
  ['{"a" 1}', /line 1, column 6: expected ':'/],
  ['"C:\\Users"', /line 1, column 5: bad escaped character$/],
  ['{} {}', /line 1, column 4: unexpected non-whitespace/],
  ['[1,]', /trailing comma/],
  ['['.repeat(100_000), /unexpected end of input$/],
])('names the cause of syntax error %#', (text, cause) => {
  expect(() => parseJsonText(text, 'F')).toThrow(cause);
});

test.each(['{"share":secret}', 'secret', '["secret",]', 'secret at position 1 (line 1 column 2)'])(
  'the error for %s names the input and does not quote it',
  (text) => {
    expect(() => parseJsonText(text, 'key.json')).toThrow(
      /^key.json is not valid JSON: (?!.*secret)/,
    );
  },
);

test.each<readonly [string, (bytes: Buffer) => unknown]>([
  ['a request body', (bytes) => parseJson(bytes, API_BUDGETS.work.request)],
  ['a decision record', parseDecision],
  ['a key package', (bytes) => keyFromJson(bytes.toString())],
  ['a public key file', (bytes) => readKeyFile(bytes, 'F')],
  ['a signature file', (bytes) => readSignatureFile(bytes, 'F')],
])('the error for %s names the position', (_, read) => {
  expect(() => read(Buffer.from('{\n  "a": 1 2\n}'))).toThrow(
    expect.toSatisfy(({ message, why }) => `${message} ${why}`.includes('line 2, column 10')),
  );
});

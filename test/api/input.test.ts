/** Tests that validation errors describe the expected value with a noun phrase. */
import { expect, it } from 'vitest';
import { z } from 'zod';
import { decodeField, validate } from '../../src/base/api-input.ts';
import { jobField } from '../../src/election/jobs/types.ts';
import { denyRequest, trustRequest } from '../../src/mpc/api/requests.ts';
import { mediaType, writeRequest } from '../../src/schemas/schemas.ts';

// The CLI prints `details.wants` after the name of an option and a verb.
it.each<[string, z.ZodType, unknown]>([
  [
    'a configuration hash of 64 hexadecimal digits (see `bzzz key show`)',
    trustRequest.shape.configHash,
    'x',
  ],
  ['text without control characters', denyRequest.shape.reason, 'a\nb'],
  ['32 lowercase hexadecimal digits', writeRequest, 'x'],
  ['a media type, such as text/plain', mediaType, 'x'],
  ['1 to 128 letters, digits or the characters ._:@/-', jobField.id, 'a b'],
  ['at most 1024 bytes', jobField.subject, 'é'.repeat(513)],
  ['text in a valid format', z.string().regex(/^a$/), 'b'],
  ['a valid value', z.union([z.int(), z.boolean()]), 'x'],
])('reports "expected %s"', (wants, schema, value) => {
  expect(() => validate('body', z.object({ value: schema }), { value })).toThrow(
    expect.objectContaining({
      message: `invalid body field value: expected ${wants}`,
      details: { field: 'value', wants },
    }),
  );
});

it.each([
  ['hex', '0x01', 'character 2 is invalid'],
  ['hex', '012', 'incomplete after 3 characters'],
  ['base64', 'AA==AA', 'character 3 is invalid'],
  ['base64', 'AAAAA', 'incomplete after 5 characters'],
] as const)('names the position of the error in the %s %s', (encoding, text, why) => {
  expect(() => decodeField('message', text, encoding)).toThrow(
    expect.objectContaining({ why: expect.stringContaining(why) }),
  );
});

/**
 * Validation and decoding of operation input.
 * @module
 */

import { z } from 'zod';
import { fromHex } from './bytes.ts';
import { counted } from './counted.ts';
import { BzzzError } from './errors.ts';
import { SET_ENCODING } from './hints.ts';
import { expectedValueText } from './schema-errors.ts';

export const NO_QUERY = z.strictObject({});

/** A boolean query parameter: `?fresh`, `?fresh=1` and `?fresh=true` are true. */
export const flagParam = z
  .enum(['', '1', 'true', '0', 'false'])
  .default('false')
  .transform((s) => s === '' || s === '1' || s === 'true');

/** A query parameter that holds an integer from 0 to `max`. */
export const countParam = (max: number) =>
  z
    .string()
    .regex(/^\d{1,15}$/)
    .transform(Number)
    .refine((n) => n <= max, { message: `at most ${max}` });

/**
 * Parses a value with a schema.
 * @param what names the value in the error.
 * @throws BAD_REQUEST that names the first invalid field.
 */
export function validate<T>(what: string, schema: z.ZodType<T>, value: unknown): T {
  const result = schema.safeParse(value);
  if (result.success) return result.data;
  const issue = result.error.issues[0];
  const field = issue?.path.join('.') ?? '';
  const wants = issue === undefined ? '' : expectedValueText(issue);
  const noun = what === 'query' ? 'parameter' : 'field';
  const subject = field === '' ? what : `${what} ${noun} ${field}`;
  const problem =
    issue?.code === 'unrecognized_keys'
      ? `unknown ${noun} ${issue.keys.join(', ')}`
      : `expected ${wants}`;
  const isLongBatch = field === 'requests' && issue?.code === 'too_big';
  throw new BzzzError('BAD_REQUEST', `invalid ${subject}: ${problem}`, {
    ...(isLongBatch && { hint: `split the list into batches of ${wants}` }),
    details: { field, wants },
  });
}

const BASE64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}(?:==)?|[A-Za-z0-9+/]{3}=?)?$/;

const INVALID_CHARACTER = { hex: /[^0-9a-fA-F]/, base64: /[^A-Za-z0-9+/=]|=(?!=?$)/ } as const;

/** Decodes a text field into bytes. @throws BAD_REQUEST that names the field. */
export function decodeField(
  name: string,
  text: string,
  encoding: 'hex' | 'base64' | 'utf8',
): Uint8Array {
  if (encoding === 'utf8') {
    if (text.isWellFormed()) return new TextEncoder().encode(text);
    throw new BzzzError('BAD_REQUEST', `${name} is not valid Unicode text`, {
      why: 'the text contains a lone surrogate, which cannot be encoded as UTF-8',
      hint: 'use the hex or base64 encoding for binary data',
    });
  }
  const bytes =
    encoding === 'hex'
      ? fromHex(text)
      : BASE64.test(text)
        ? new Uint8Array(Buffer.from(text, 'base64'))
        : undefined;
  if (bytes !== undefined) return bytes;
  // The text may be secret, so the error has only a position.
  const index = text.search(INVALID_CHARACTER[encoding]);
  throw new BzzzError('BAD_REQUEST', `${name} is not valid ${encoding}`, {
    ...(name === 'message' && { hint: SET_ENCODING }),
    why:
      index < 0
        ? `the last byte is incomplete after ${counted(text.length, 'character')}`
        : `character ${index + 1} is invalid; omit prefixes such as 0x, and white space`,
  });
}

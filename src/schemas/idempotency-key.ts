/**
 * Idempotency keys, which let a client retry a write without creating two versions of the content.
 * The key is converted to a 16-byte request id and stored in the version that the write creates.
 * Versions are replicated, so a retry works on any host. Every CLI command loads this file, so it
 * imports no third-party library.
 *
 * The `Idempotency-Key` header follows draft-ietf-httpapi-idempotency-key-header: its value is a
 * String (RFC 9651, section 3.3.3). Unquoted text is accepted too, because many clients omit the
 * quotes.
 * @module
 */
import { createHash } from 'node:crypto';
import { BzzzError } from '../base/errors.ts';

/** In lower case, as `node:http` reports it. */
export const IDEMPOTENCY_HEADER = 'idempotency-key';

const TAG = 'ucxl/version/request\0';
const REQUEST_DIGITS = 32;
const MAX_TEXT = 255;
const HINT =
  'use a new random value such as a UUID for each write, and reuse it only to retry that write';

/**
 * Converts a key of up to 255 bytes to a request id of 32 hex digits. A key that already has that
 * form is kept, and any other is hashed.
 * @param what names the key in errors.
 * @throws BAD_REQUEST if the key is empty or too long.
 */
export function requestIdOf(key: string, what: string): string {
  const bytes = Buffer.byteLength(key);
  if (bytes === 0 || bytes > MAX_TEXT) {
    const why = `the value must be 1 to ${MAX_TEXT} bytes long, not ${bytes}`;
    throw new BzzzError('BAD_REQUEST', `invalid ${what}`, { why, hint: HINT });
  }
  if (/^[0-9a-f]{32}$/.test(key)) return key;
  return createHash('sha256')
    .update(TAG + key)
    .digest('hex')
    .slice(0, REQUEST_DIGITS);
}

/**
 * Returns the request id of a write, which a client can give in two ways.
 * @param header the value of the `Idempotency-Key` header.
 * @param field the value of the field `request`.
 * @throws BAD_REQUEST if the header is malformed, or if both are given and differ.
 */
export function writeRequestId(
  header: string | undefined,
  field: string | undefined,
): string | undefined {
  if (header === undefined) return field;
  const named = requestIdOf(textOf(header), 'Idempotency-Key header');
  if (field === undefined || field === named) return named;
  throw new BzzzError(
    'BAD_REQUEST',
    'the Idempotency-Key header does not match the "request" field',
    {
      why: 'both set the idempotency key of the write',
      hint: 'specify either the header or the field',
    },
  );
}

function textOf(header: string): string {
  const quoted = /^"((?:[ !#-[\]-~]|\\["\\])*)"$/.exec(header)?.[1];
  if (quoted !== undefined) return quoted.replaceAll(/\\(.)/g, '$1');
  if (/^[!#-~][ -~]*$/.test(header)) return header;
  throw new BzzzError('BAD_REQUEST', 'malformed Idempotency-Key header', {
    why: 'the value must be a double-quoted string of printable ASCII characters',
    hint: HINT,
  });
}

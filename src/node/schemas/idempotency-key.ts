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
import { BzzzError } from '../../base/errors.ts';

/** In lower case, as `node:http` reports it. */
export const IDEMPOTENCY_HEADER = 'idempotency-key';

const TAG = 'ucxl/version/request\0';
const REQUEST_DIGITS = 32;
const MAX_TEXT = 255;
const HINT = 'use a new random text for each write, such as a UUID, and the same to repeat it';

/**
 * Converts a key of up to 255 bytes to a request id of 32 hex digits. A key that already has that
 * form is kept, and any other is hashed.
 * @param what names the key in errors.
 * @throws BAD_REQUEST if the key is empty or too long.
 */
export function requestIdOf(key: string, what: string): string {
  const bytes = Buffer.byteLength(key);
  if (bytes === 0 || bytes > MAX_TEXT) {
    const why = `it has ${bytes} bytes; 1 to ${MAX_TEXT} are possible`;
    throw new BzzzError('BAD_REQUEST', `${what} cannot be used`, { why, hint: HINT });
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
  const named = requestIdOf(textOf(header), 'the Idempotency-Key');
  if (field === undefined || field === named) return named;
  throw new BzzzError('BAD_REQUEST', 'Idempotency-Key and request name two different writes', {
    why: 'both say by which key a write is repeated',
    hint: 'give one of them',
  });
}

function textOf(header: string): string {
  const quoted = /^"((?:[ !#-[\]-~]|\\["\\])*)"$/.exec(header)?.[1];
  if (quoted !== undefined) return quoted.replaceAll(/\\(.)/g, '$1');
  if (/^[!#-~][ -~]*$/.test(header)) return header;
  throw new BzzzError('BAD_REQUEST', 'the Idempotency-Key is malformed', {
    why: 'it is text in double quotes, of printable ASCII characters',
    hint: HINT,
  });
}

/**
 * The keys by which clients repeat a write without making it twice. A version names its key as 16
 * bytes, so that every host knows it. Without a library, because every command loads this.
 *
 * The header `Idempotency-Key` is that of draft-ietf-httpapi-idempotency-key-header: a String as in
 * RFC 9651, section 3.3.3. Bare text is taken as well, because many clients leave the quotes away.
 * @module
 */
import { createHash } from 'node:crypto';
import { BzzzError } from '../../base/errors.ts';

/** The name as `node:http` has it. */
export const IDEMPOTENCY_HEADER = 'idempotency-key';

const TAG = 'ucxl/version/request\0';
const REQUEST_DIGITS = 32;
const MAX_TEXT = 255;
const HINT = 'use a new random text for each write, such as a UUID, and the same to repeat it';

/**
 * The 16 bytes, in hex, that stand for a key of up to 255 bytes: the key itself if it is those,
 * else a hash of it. @param what names the key in errors. @throws BAD_REQUEST.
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
 * The request of a call that writes.
 * @param header the value of `Idempotency-Key`.
 * @param field that of `request`, which means the same.
 * @throws BAD_REQUEST if the header is malformed, or both are given and differ.
 */
export function requestOf(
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

/**
 * Format sniffing for everything that an X.509 certificate authority signs: certificates,
 * revocation lists and OCSP responses. Tests whether some verifier, however lenient, might accept a
 * message as one of these. A key whose rules restrict what it signs refuses to sign such a message
 * as `raw` (data of no known format).
 *
 * A verifier extracts the signed bytes from the enclosing structure as one ASN.1 value, and finds
 * the fields by following their lengths. It may ignore tags, algorithm identifiers and every rule
 * of DER, but it cannot ignore lengths. Therefore:
 *
 * 1. The message is a single value. Its length field covers exactly the rest of the message, or it
 *    is indefinite and the message ends with the zero byte of an end-of-contents marker.
 * 2. The value starts with at least four fields that fit inside it. Three fields are enough if one
 *    of the three is a time. The signed part of a certificate has at least six fields. The signed
 *    part of a revocation list or OCSP response has at least three, including a time (RFC 5280
 *    §5.1, RFC 6960 §4.2.1). A parser must read the tag of a time, because the tag says how many
 *    digits the year has.
 *
 * We assume that a verifier reads lengths as BER defines them (X.690 §8.1.3), possibly truncated to
 * 32 bits, and that it supports multi-byte tags either everywhere or nowhere. A verifier that
 * checks the signature over its own re-encoding is covered, because that encoding is DER.
 *
 * A complete certificate file does not meet condition 2, because it has only three top-level fields
 * (the signed part, the algorithm and the signature), and none is a time. A PKCS #12 file does not
 * meet the condition either. Both kinds of file can therefore still be signed as `raw`.
 * @module
 */
import type { SniffCondition } from './types.ts';

const TAG_NUMBER = 0x1f;
/** UTCTime, GeneralizedTime, and the marker of a multi-byte tag, which could be either. */
const TIME_TAGS: ReadonlySet<number> = new Set([23, 24, TAG_NUMBER]);
const INDEFINITE = 0x80;

interface Header {
  readonly isTime: boolean;
  /** Offset of the content. */
  readonly from: number;
  /** Undefined for the indefinite form. */
  readonly length: number | undefined;
}

/** @returns undefined if `bytes` ends inside the header. */
function readHeader(bytes: Uint8Array, start: number, longTags: boolean): Header | undefined {
  let at = start;
  const tag = (bytes[at++] ?? 0) & TAG_NUMBER;
  if (longTags && tag === TAG_NUMBER) {
    while ((bytes[at] ?? 0) >= 0x80) at++;
    at++;
  }
  const first = bytes[at++];
  if (first === undefined) return undefined;
  const isTime = TIME_TAGS.has(tag);
  if (first <= INDEFINITE) {
    return { isTime, from: at, length: first === INDEFINITE ? undefined : first };
  }
  const from = at + first - INDEFINITE;
  if (from > bytes.length) return undefined;
  const length = bytes.subarray(at, from).reduce((sum, byte) => (sum * 256 + byte) >>> 0, 0);
  return { isTime, from, length };
}

/**
 * Tests item 2 of the condition in the file header.
 * @param head the whole message, or its first bytes.
 * @param from the offset of the first field.
 */
function hasFields(head: Uint8Array, size: number, from: number, longTags: boolean) {
  let [at, hasTime] = [from, false];
  for (let count = 1; at < size; count++) {
    const field = readHeader(head, at, longTags);
    if (field === undefined) return head.length < size && 'undecided';
    // Parsers differ on where an indefinite field ends, but all need an end-of-contents marker.
    if (field.length === undefined) return head.length < size || head.includes(0, field.from);
    at = field.from + field.length;
    hasTime ||= field.isTime;
    if (at <= size && count >= (hasTime ? 3 : 4)) return true;
  }
  return false;
}

function meetsCondition(head: Uint8Array, size: number, longTags: boolean) {
  const isPartial = head.length < size;
  const outer = readHeader(head, 0, longTags);
  if (outer === undefined) return isPartial && 'undecided';
  const fields = hasFields(head, size, outer.from, longTags);
  if (outer.length !== undefined) return outer.from + outer.length === size && fields;
  return fields !== false && (isPartial ? 'undecided' : head.at(-1) === 0);
}

/** Tests the condition described in the file header. */
export const couldBeX509: SniffCondition = (head, size) => {
  const results = [false, true].map((longTags) => meetsCondition(head, size, longTags));
  return results.includes(true) || (results.includes('undecided') && 'undecided');
};

/**
 * Encodes and decodes key certificates, without verifying them. A certificate is a list of links
 * (signed records of a key generation, refresh or reshare; see link.ts) and a list of agreed
 * configuration changes (consents.ts). There are four format versions.
 *
 * | version | content                                                   |
 * | ------- | --------------------------------------------------------- |
 * | 1       | a single link, without a wrapper                          |
 * | 2       | several links                                             |
 * | 3       | links and changes, or a version 2 key generation proposal |
 * | 4       | version 3 with confirmations, compressed with DEFLATE     |
 *
 * Version 4 is used only once a certificate has outgrown its record (compaction.ts). Every change
 * repeats the key's whole configuration, so compression leaves little more than the signatures.
 * @module
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { z } from 'zod';
import { decode, encode, field } from '../../base/codec.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyInfo } from '../types.ts';
import { MAX_CONFIRMATION_BYTES } from './confirmation.ts';
import { type AgreedChange, MAX_CHANGE_BYTES, MAX_VOTE_BYTES } from './consents.ts';
import { rejectCertificate, type VerifiedLink } from './link.ts';

/** Maximum number of links in a certificate. */
export const MAX_LINKS = 256;
/** Maximum number of changes in a certificate. */
export const MAX_CHANGES = 256;
/** A certificate may expand to this many records, which bounds the memory for one key. */
const MAX_EXPANSION = 4;
const MAX_EXPANDED_BYTES = MAX_EXPANSION * LIMITS.recordBytes;

const links = z.array(field.bytesUpTo(LIMITS.recordBytes)).max(MAX_LINKS);
const chainSchema = z.strictObject({ v: z.literal(2), links: links.min(2) });
const changeSchema = z.strictObject({
  body: field.bytesUpTo(MAX_CHANGE_BYTES),
  consents: z.array(field.bytesUpTo(MAX_VOTE_BYTES)).min(1).max(LIMITS.parties),
});
const agreedSchema = z.strictObject({
  v: z.literal(3),
  links: links.min(1),
  changes: z.array(changeSchema).max(MAX_CHANGES),
});
const compressedSchema = z.strictObject({
  v: z.literal(4),
  deflated: field.bytesUpTo(LIMITS.recordBytes),
});
const confirmations = z.array(field.bytesUpTo(MAX_CONFIRMATION_BYTES)).max(LIMITS.parties);
const expandedSchema = agreedSchema.extend({
  changes: z
    .array(changeSchema.extend({ confirmations: confirmations.exactOptional() }))
    .max(MAX_CHANGES),
});
const anySchema = z.union([
  chainSchema,
  agreedSchema,
  compressedSchema,
  z.looseObject({ v: z.literal(1) }),
]);

/** The encoded links and changes of a certificate. */
export interface CertificateParts {
  readonly links: readonly Uint8Array[];
  readonly changes: readonly AgreedChange[];
}

/** A certificate whose links have been verified individually. Its changes are still unverified. */
export interface ParsedCertificate {
  readonly links: readonly VerifiedLink[];
  readonly changes: readonly AgreedChange[];
}

/**
 * Splits a certificate of any version into links and changes.
 * @throws BAD_MESSAGE.
 */
export function decodeParts(bytes: Uint8Array): CertificateParts {
  const raw = decode('key certificate', anySchema, bytes, LIMITS.recordBytes);
  if (raw.v === 4) return expand(raw.deflated);
  if (raw.v === 3) return raw as CertificateParts;
  return { links: raw.v === 2 ? (raw.links as readonly Uint8Array[]) : [bytes], changes: [] };
}

function expand(deflated: Uint8Array): CertificateParts {
  let bytes: Uint8Array;
  try {
    bytes = new Uint8Array(inflateRawSync(deflated, { maxOutputLength: MAX_EXPANDED_BYTES }));
  } catch (error) {
    return rejectCertificate(`cannot decompress it: ${errorText(error)}`);
  }
  const parts = decode('key certificate', expandedSchema, bytes, MAX_EXPANDED_BYTES);
  return linksFit(parts.links) ? parts : rejectCertificate('its links are too large');
}

/** Links are slow to verify, so compression does not raise their limit. */
export const linksFit = (links: readonly Uint8Array[]): boolean =>
  links.length <= MAX_LINKS &&
  links.reduce((sum, { length }) => sum + length, 0) <= LIMITS.recordBytes;

/** Whether a certificate has outgrown a record of `maxBytes`, now or earlier. */
export const needsVersion4 = (
  parts: ParsedCertificate,
  maxBytes: number = LIMITS.recordBytes,
): boolean =>
  parts.changes.some(({ confirmations }) => confirmations !== undefined) ||
  (parts.changes.length > 0 && encodeExpanded(parts).length > maxBytes);

function encodeExpanded(parts: ParsedCertificate): Uint8Array {
  const links = parts.links.map(({ bytes }) => bytes);
  const { changes } = parts;
  if (changes.length > 0 || parts.links[0]?.signed.proposal.v === 2)
    return encode({ v: 3, links, changes });
  const [first, ...more] = links;
  return first !== undefined && more.length === 0 ? first : encode({ v: 2, links });
}

const compress = (expanded: Uint8Array): Uint8Array =>
  encode({ v: 4, deflated: new Uint8Array(deflateRawSync(expanded)) });

/**
 * Encodes with the lowest possible version. Hosts compare the bytes to recognize their own state,
 * but may keep different consents and links for one state, so nothing signs or hashes the result.
 */
export const encodeParts = (parts: ParsedCertificate): Uint8Array =>
  needsVersion4(parts) ? compress(encodeExpanded(parts)) : encodeExpanded(parts);

/** How much of a record a certificate takes in version 4, under the stricter of its two limits. */
export function compressedBytes(parts: ParsedCertificate): number {
  const expanded = encodeExpanded(parts);
  return Math.max(compress(expanded).length, expanded.length / MAX_EXPANSION);
}

/** Whether a certificate fits in `maxBytes`, and is within the limits of {@link decodeParts}. */
export const fits = (parts: ParsedCertificate, maxBytes: number): boolean =>
  parts.changes.length <= MAX_CHANGES &&
  linksFit(parts.links.map(({ bytes }) => bytes)) &&
  (needsVersion4(parts) ? compressedBytes(parts) : encodeExpanded(parts).length) <= maxBytes;

/** The error for a certificate that would not fit in a record. */
export const certificateFull = ({ keyId, name, epoch }: KeyInfo): BzzzError =>
  new BzzzError('TOO_LARGE', `key ${name} has reached the maximum number of changes`, {
    why: `the key certificate reached its size limit at epoch ${epoch}`,
    hint: 'create a new key and move to it; this key can still be used, repaired and retired',
    details: { keyId },
  });

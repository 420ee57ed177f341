/**
 * Encodes and decodes key certificates, without verifying them. A certificate is a list of links
 * (signed records of a key generation, refresh or reshare; see link.ts) and a list of agreed
 * configuration changes (consents.ts). There are three format versions.
 *
 * | version | content                                                   | readable by   |
 * | ------- | --------------------------------------------------------- | ------------- |
 * | 1       | a single link, without a wrapper                          | every release |
 * | 2       | several links                                             | every release |
 * | 3       | links and changes, or a version 2 key generation proposal | 0.2 and later |
 * @module
 */
import { z } from 'zod';
import { decode, encode, field } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyInfo } from '../types.ts';
import { type AgreedChange, MAX_CHANGE_BYTES, MAX_VOTE_BYTES } from './consents.ts';
import type { VerifiedLink } from './link.ts';

/** Maximum number of links in a certificate. */
export const MAX_LINKS = 256;
/** Maximum number of changes in a certificate. */
export const MAX_CHANGES = 256;

const links = z.array(field.bytesUpTo(LIMITS.recordBytes)).max(MAX_LINKS);
const chainSchema = z.strictObject({ v: z.literal(2), links: links.min(2) });
const agreedSchema = z.strictObject({
  v: z.literal(3),
  links: links.min(1),
  changes: z
    .array(
      z.strictObject({
        body: field.bytesUpTo(MAX_CHANGE_BYTES),
        consents: z.array(field.bytesUpTo(MAX_VOTE_BYTES)).min(1).max(LIMITS.parties),
      }),
    )
    .max(MAX_CHANGES),
});
const anySchema = z.union([chainSchema, agreedSchema, z.looseObject({ v: z.literal(1) })]);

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
  if (raw.v === 3) return raw as CertificateParts;
  return { links: raw.v === 2 ? (raw.links as readonly Uint8Array[]) : [bytes], changes: [] };
}

export const needsVersion3 = ({ links, changes }: ParsedCertificate): boolean =>
  changes.length > 0 || links[0]?.signed.proposal.v === 2;

/** Encodes with the lowest possible version, so that older releases can read the result. */
export function encodeParts(parts: ParsedCertificate): Uint8Array {
  const links = parts.links.map(({ bytes }) => bytes);
  if (needsVersion3(parts)) return encode({ v: 3, links, changes: parts.changes });
  const [first, ...more] = links;
  return first !== undefined && more.length === 0 ? first : encode({ v: 2, links });
}

/** The error for a certificate that would not fit in a record. */
export const certificateFull = ({ keyId, name, epoch }: KeyInfo): BzzzError =>
  new BzzzError('TOO_LARGE', `key ${name} has reached the maximum number of changes`, {
    why: `the key certificate reached its size limit at epoch ${epoch}`,
    hint: 'create a new key and move to it; this key can still be used, repaired and retired',
    details: { keyId },
  });

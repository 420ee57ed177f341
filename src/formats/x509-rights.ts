/**
 * Parses the parts of an X.509 certificate that grant rights to its subject: CA status, key usages
 * and extended key usages ("purposes"). The rules of the signing key check these against
 * allow-lists, because no deny-list could cover every identifier that some verifier honours.
 * @module
 */
import { equalBytes } from '../base/bytes.ts';
import { DerReader, der, derOid, oidText, readSequence, TAG } from './der.ts';
import { EXTENSION, PURPOSES } from './x509-ids.ts';

const MAX_PURPOSES = 256;

/**
 * @param value the value of the extended key usage extension.
 * @returns undefined if it is malformed.
 */
export function readPurposes(value: Uint8Array | undefined): readonly string[] | undefined {
  if (value === undefined) return [];
  const ids = readSequence(value, MAX_PURPOSES);
  if (ids === undefined) return undefined;
  const found: string[] = [];
  for (const { content, encoded } of ids) {
    const id = oidText(content);
    if (!equalBytes(derOid(id), encoded)) return undefined;
    found.push(PURPOSES.get(id) ?? id);
  }
  return found;
}

/** The bits of a key usage, in order (RFC 5280 §4.2.1.3). */
export const KEY_USAGES = [
  'digitalSignature',
  'nonRepudiation',
  'keyEncipherment',
  'dataEncipherment',
  'keyAgreement',
  'keyCertSign',
  'cRLSign',
  'encipherOnly',
  'decipherOnly',
];

/**
 * Returns the bytes of a BIT STRING. An empty or malformed BIT STRING counts as having every bit
 * set, so that no right is overlooked.
 */
function bitsOf(value: Uint8Array): Uint8Array {
  const reader = new DerReader(value);
  const bits = reader.content(TAG.bitString).subarray(1);
  return reader.complete && bits.length > 0 ? bits : Uint8Array.of(0xff, 0xff);
}

/** @param value the value of the key usage extension. */
export function readUsages(value: Uint8Array | undefined): readonly string[] {
  if (value === undefined) return [];
  const bits = bitsOf(value);
  return KEY_USAGES.filter((_, i) => ((bits[i >> 3] ?? 0) & (0x80 >> (i & 7))) !== 0);
}

/** Key usages that let the subject sign certificates or revocation lists. */
const AUTHORITY_USAGES: ReadonlySet<string> = new Set(['keyCertSign', 'cRLSign']);
/** The three CA bits of the Netscape certificate type. */
const NETSCAPE_AUTHORITY_BITS = 0x07;
/** Basic constraints with `cA` at its default, false. */
const NO_AUTHORITY = der(TAG.sequence);

/**
 * Whether any verifier could let the subject sign certificates or revocation lists. Without basic
 * constraints, OpenSSL falls back to the key usage and the Netscape certificate type. Verifiers
 * accept malformed encodings, so anything except a canonical "not a CA" counts as a CA.
 * @param find returns the value of an extension, given its OID.
 */
export function isAuthority(find: (id: string) => Uint8Array | undefined): boolean {
  const netscape = find(EXTENSION.netscapeCertType);
  return (
    !equalBytes(find(EXTENSION.basicConstraints) ?? NO_AUTHORITY, NO_AUTHORITY) ||
    readUsages(find(EXTENSION.keyUsage)).some((usage) => AUTHORITY_USAGES.has(usage)) ||
    (netscape !== undefined && ((bitsOf(netscape)[0] ?? 0) & NETSCAPE_AUTHORITY_BITS) !== 0)
  );
}

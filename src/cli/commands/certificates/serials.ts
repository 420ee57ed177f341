/**
 * Turns the arguments of `cert revoke` into serial numbers. A list accepts any number, so a wrong
 * one would be revoked without effect. Doubtful arguments therefore get an error or a warning.
 * @module
 */
import { equalBytes, toHex } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import { isCa, isLegacyRoot } from '../../../ca/x509/chain.ts';
import { subjectText, timeText } from '../../../ca/x509/fields.ts';
import { isSameName } from '../../../ca/x509/names.ts';
import { type SignedCertificate, signatureProblem } from '../../../ca/x509/pem.ts';
import { DerReader, derInteger, TAG } from '../../../formats/der.ts';
import type { CaKey } from './ca-key.ts';

export interface Serials {
  /** The contents of DER integers. */
  readonly serials: readonly Uint8Array[];
  readonly warnings: readonly string[];
}

/** Returns the content of the DER integer for a non-negative number. */
export function integerBytes(value: bigint): Uint8Array {
  const digits = value.toString(16);
  const bytes = Buffer.from(digits.padStart(digits.length + (digits.length % 2), '0'), 'hex');
  return new DerReader(derInteger(bytes)).content(TAG.integer);
}

/** Formats a serial number of any length as `--serial` accepts it. */
export const serialHex = (serial: Uint8Array): string => toHex(serial).replace(/^00(?=.)/, '');

/** Whether `randomSerial` can return this number. */
const isOwnFormat = (value: bigint): boolean => value >> 126n === 1n;

/** 21 bytes, which some tools produce. The decimal form of a random 20-byte number is longer. */
const MAX_AMBIGUOUS_DIGITS = 42;
/** Longer groups of digits are separate serial numbers. */
const MAX_GROUP_DIGITS = 8;

/** Accepts the spellings that OpenSSL, keytool, Windows and browsers display. */
function parseSerial(text: string, warnings: string[], hasInventory: boolean): Uint8Array {
  const invalid = (hint: string): BzzzError =>
    new BzzzError('BAD_USAGE', `invalid value ${JSON.stringify(text)} for --serial`, { hint });
  // Text that is copied from the Windows certificate dialog starts with an invisible character.
  const typed = text.replaceAll(/\p{Cf}/gu, '').trim();
  const groups = typed.replace(/^(?:serial=)?(?:0x)?/i, '').split(/[:\s]+/);
  if (!/^[\da-f]+$/i.test(groups.join(''))) {
    throw invalid('specify the serial number in hex, as printed by `bzzz cert issue`');
  }
  const parts = groups.filter((group) => group !== '');
  if (parts.length > 1 && parts.some(({ length }) => length > MAX_GROUP_DIGITS)) {
    throw invalid('separate several serial numbers with commas');
  }
  const value = BigInt(`0x${parts.map((group) => group.padStart(2, '0')).join('')}`);
  if (isOwnFormat(value)) return integerBytes(value);
  const mayBeDecimal = /^\d+$/.test(typed);
  if (mayBeDecimal && isOwnFormat(BigInt(typed))) {
    const serial = integerBytes(BigInt(typed));
    warnings.push(
      `--serial ${typed} was read as decimal, which is ${serialHex(serial)} in hex; add the prefix 0x if it is hex`,
    );
    return serial;
  }
  if (mayBeDecimal && typed.length > MAX_AMBIGUOUS_DIGITS) {
    throw invalid(
      `if the number is decimal, specify 0x${BigInt(typed).toString(16)}; if it is hex, add the prefix 0x`,
    );
  }
  if (hasInventory) return integerBytes(value);
  const doubt = mayBeDecimal ? 'it is complete and in hex, not decimal' : 'it is complete';
  warnings.push(
    `--serial ${typed} is not a serial number that \`bzzz cert issue\` creates; check that ${doubt}`,
  );
  return integerBytes(value);
}

export const splitSerials = (values: readonly string[]): readonly string[] =>
  values.flatMap((value) => value.replace(/,\s*$/, '').split(','));

/**
 * Parses the values of `--serial`, each a comma-separated list.
 * @param options.hasInventory whether the CA itself will report unknown serial numbers.
 * @throws BAD_USAGE, also for an empty value, such as an unset shell variable.
 */
export function parseSerials(values: readonly string[], { hasInventory = false } = {}): Serials {
  const warnings: string[] = [];
  const serials = splitSerials(values).map((text) => parseSerial(text, warnings, hasInventory));
  return { serials, warnings };
}

type Signer = Pick<CaKey, 'name' | 'publicKey'>;

const notRevocable = 'a CA certificate can be revoked only by the CA above it';

/** @throws BAD_USAGE if a serial number is that of the key's own CA certificate. */
export function rejectOwnSerial(
  { serials }: Serials,
  key: Signer,
  all: readonly SignedCertificate[],
): void {
  const own = all.find(
    ({ publicKey, serial }) =>
      equalBytes(publicKey, key.publicKey) && serials.some((one) => equalBytes(one, serial)),
  );
  if (own === undefined) return;
  throw new BzzzError(
    'BAD_USAGE',
    `${serialHex(own.serial)} is the serial number of the CA certificate of key ${key.name}`,
    {
      why: notRevocable,
      hint: 'if another certificate has the same serial number, specify its file, or renew the CA certificate first',
    },
  );
}

/**
 * Returns the certificates in a file that the key signed. The file may also contain their chain.
 * @param listIssuer the name in the revocation list.
 * @throws BAD_USAGE if there is none, or if the list cannot revoke some other certificate in the file.
 */
export function issuedIn(
  all: readonly SignedCertificate[],
  path: string,
  key: Signer,
  listIssuer: Uint8Array,
): Serials & { readonly issued: readonly SignedCertificate[] } {
  const nameOf = ({ subject, serial }: SignedCertificate): string =>
    `"${subjectText(subject)}" (serial number ${serialHex(serial)})`;
  const isOwnRoot = (one: SignedCertificate): boolean =>
    equalBytes(one.publicKey, key.publicKey) && isSameName(one.subject, one.issuer);
  const issued = all.filter(
    (one) => !isOwnRoot(one) && signatureProblem(one, key.publicKey) === undefined,
  );
  if (issued.length === 0) {
    throw new BzzzError('BAD_USAGE', `${path} contains no certificate issued by key ${key.name}`, {
      hint: `check --ca and --ca-cert; ${notRevocable}`,
    });
  }
  const others = all.filter((one) => !issued.includes(one));
  const foreign = others.find((one) => !isCa(one) && !isLegacyRoot(one));
  if (foreign !== undefined) {
    throw new BzzzError(
      'BAD_USAGE',
      `${path} also contains a certificate that key ${key.name} did not issue`,
      {
        why: `${nameOf(foreign)} is from "${subjectText(foreign.issuer)}"; nothing was revoked`,
        hint: 'put the certificates to revoke in a file of their own',
      },
    );
  }
  // Verifiers look for a certificate only in the lists that have the name of its issuer.
  const renamed = issued.find(({ issuer }) => !isSameName(issuer, listIssuer));
  if (renamed !== undefined) {
    throw new BzzzError('BAD_USAGE', `${path} was issued under another name of key ${key.name}`, {
      why: `its issuer is "${subjectText(renamed.issuer)}", so a list from "${subjectText(listIssuer)}" has no effect on it`,
      hint: 'specify the CA certificate with that name in --ca-cert, and its own list in --crl',
    });
  }
  const warnings = [
    ...others.map((one) => `the CA certificate ${nameOf(one)} in ${path} was not revoked`),
    ...issued
      .filter(({ until }) => until < Date.now())
      .map(
        (one) =>
          `${nameOf(one)} in ${path} already expired at ${timeText(one.until)}; any renewed certificate is still valid`,
      ),
  ];
  return { issued, serials: issued.map(({ serial }) => serial), warnings };
}

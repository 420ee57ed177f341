/**
 * Turns the arguments of `cert revoke` into serial numbers. A list accepts any number, so a wrong
 * one would be revoked without effect. Doubtful arguments therefore get an error or a warning.
 * @module
 */
import { equalBytes, toHex } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import type { Serial } from '../../../ca/types.ts';
import { isCa, isLegacyRoot } from '../../../ca/x509/chain.ts';
import { subjectText, timeText } from '../../../ca/x509/fields.ts';
import { isSameName } from '../../../ca/x509/names.ts';
import {
  decodeCertificates,
  type SignedCertificate,
  signatureProblem,
} from '../../../ca/x509/pem.ts';
import { serialGroups, visibleSerial } from '../../../ca/x509/serial-text.ts';
import { caPublicKey, isX509Key, type X509Key } from '../../../ca/x509/templates.ts';
import type { Target } from '../../../client/certificates/revoker.ts';
import { DerReader, derInteger, TAG } from '../../../formats/der.ts';
import { armourText } from '../../../formats/files/armour.ts';
import type { Context } from '../../terminal/context.ts';
import type { ManagedCa } from './managed.ts';
import { readBytes } from './x509-files.ts';

interface Serials {
  /** The contents of DER integers. */
  readonly serials: readonly Uint8Array[];
  readonly warnings: readonly string[];
}

/** Returns the content of the DER integer for a non-negative number. */
function integerBytes(value: bigint): Uint8Array {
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
function parseSerial(text: string, warnings: string[]): Uint8Array {
  const invalid = (hint: string): BzzzError =>
    new BzzzError('BAD_USAGE', `invalid value ${JSON.stringify(text)} for --serial`, { hint });
  const typed = visibleSerial(text);
  const parts = serialGroups(text);
  if (parts === undefined) {
    throw invalid('specify the serial number in hex, as printed by `bzzz cert issue`');
  }
  if (parts.length > 1 && parts.some(({ length }) => length > MAX_GROUP_DIGITS)) {
    throw invalid('separate several serial numbers with commas');
  }
  const value = BigInt(`0x${parts.join('')}`);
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
  return integerBytes(value);
}

const splitSerials = (values: readonly string[]): readonly string[] =>
  values.flatMap((value) => value.replace(/,\s*$/, '').split(','));

/**
 * Parses the values of `--serial`, each a comma-separated list.
 * @throws BAD_USAGE, also for an empty value, such as an unset shell variable.
 */
export function parseSerials(values: readonly string[]): Serials {
  const warnings: string[] = [];
  const serials = splitSerials(values).map((text) => parseSerial(text, warnings));
  return { serials, warnings };
}

const notRevocable = 'a CA certificate can be revoked only by the CA above it';

/** @throws BAD_USAGE if a serial number is that of the key's own CA certificate. */
function rejectOwnSerial(
  { serials }: Serials,
  key: X509Key,
  all: readonly SignedCertificate[],
): void {
  const own = all.find(
    ({ publicKey, serial }) =>
      equalBytes(publicKey, caPublicKey(key)) && serials.some((one) => equalBytes(one, serial)),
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
 * @throws BAD_USAGE if there is none, or if the list cannot revoke some other certificate in the file.
 */
function issuedIn(
  all: readonly SignedCertificate[],
  path: string,
  key: X509Key,
): { readonly issued: readonly SignedCertificate[]; readonly warnings: readonly string[] } {
  const nameOf = ({ subject, serial }: SignedCertificate): string =>
    `"${subjectText(subject)}" (serial number ${serialHex(serial)})`;
  const isOwnRoot = (one: SignedCertificate): boolean =>
    equalBytes(one.publicKey, caPublicKey(key)) && isSameName(one.subject, one.issuer);
  const issued = all.filter(
    (one) => !isOwnRoot(one) && signatureProblem(one, caPublicKey(key)) === undefined,
  );
  if (issued.length === 0) {
    throw new BzzzError('BAD_USAGE', `${path} contains no certificate issued by key ${key.name}`, {
      hint: `check --ca; ${notRevocable}`,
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
  const renamed = issued.find(({ issuer }) => !isSameName(issuer, key.ca.subject));
  if (renamed !== undefined) {
    throw new BzzzError('BAD_USAGE', `${path} was issued under another name of key ${key.name}`, {
      why: `its issuer is "${subjectText(renamed.issuer)}", so a list from "${subjectText(key.ca.subject)}" has no effect on it`,
      hint: 'a CA has one name; make clients stop trusting its certificate with the other name',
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
  return { issued, warnings };
}

export interface CertificateFile {
  readonly path: string;
  readonly bytes: Uint8Array;
  /** The file's certificates, in DER or as OpenSSH blobs. */
  readonly encoded: readonly Uint8Array[];
}

interface Named {
  readonly targets: readonly Target[];
  readonly warnings: readonly string[];
}

export async function readCertificateFile(
  context: Context,
  path: string,
): Promise<CertificateFile> {
  const bytes = await readBytes(context, path, 'certificate');
  const lines = armourText(bytes).matchAll(/-cert-v01@openssh\.com\s+(AAAA[\w+/=]+)/g);
  const ssh = Array.from(lines, ([, base64 = '']) => Buffer.from(base64, 'base64'));
  const encoded = ssh.length > 0 ? ssh : decodeCertificates(bytes, path).map((one) => one.encoded);
  return { path, bytes, encoded };
}

function targetsIn({ key, format }: ManagedCa, { path, bytes, encoded }: CertificateFile): Named {
  const leafOf = (certificate: Uint8Array) => {
    const message = format.verifyCertificate(certificate);
    return message && format.readLeaf(message);
  };
  if (isX509Key(key)) {
    const { issued, warnings } = issuedIn(decodeCertificates(bytes, path), path, key);
    const targets = issued.map((one) => ({
      serial: serialHex(one.serial),
      certificate: leafOf(one.encoded) && one.encoded,
    }));
    return { targets, warnings };
  }
  const warnings: string[] = [];
  const targets = encoded.map((certificate) => {
    const leaf = leafOf(certificate);
    if (leaf === undefined) {
      const message = `${path} contains a certificate that CA ${key.name} did not issue`;
      throw new BzzzError('BAD_USAGE', message, {
        hint: 'check --ca, and that the file is complete',
      });
    }
    if (leaf.until < Date.now())
      warnings.push(
        `serial number ${leaf.serial} in ${path} already expired at ${timeText(leaf.until)}`,
      );
    return { serial: leaf.serial, certificate };
  });
  return { targets, warnings };
}

/** Accepts the spellings of `ssh-keygen -L`, of sshd's log and of a KRL specification. */
function sshSerial(text: string): Serial {
  const typed = text.trim();
  const digits = /^\(?(?:serial[:= ]\s*)?(\d{1,20}|0x[\da-f]{1,16})\)?$/i.exec(typed)?.[1];
  if (digits !== undefined) return String(BigInt(digits));
  throw new BzzzError('BAD_USAGE', `invalid value ${JSON.stringify(text)} for --serial`, {
    hint: 'specify the serial number in decimal, as printed by `ssh-keygen -L`',
  });
}

async function typedSerials({ client, key }: ManagedCa, values: readonly string[]) {
  if (!isX509Key(key) || values.length === 0)
    return { typed: splitSerials(values).map(sshSerial), warnings: [] };
  const parsed = parseSerials(values);
  const { chain } = await client.unchecked('GET /v1/ca/{key}', { path: { key: key.keyId } });
  const all = chain ? decodeCertificates(Buffer.from(chain.pem), "the CA's chain") : [];
  rejectOwnSerial(parsed, key, all);
  return { typed: parsed.serials.map(serialHex), warnings: parsed.warnings };
}

/** Returns the certificates in the files and in the values of `--serial`. @throws BAD_USAGE. */
export async function namedTargets(
  ca: ManagedCa,
  files: readonly CertificateFile[],
  values: readonly string[],
): Promise<Named & { readonly typed: readonly Serial[] }> {
  const { typed, warnings } = await typedSerials(ca, values);
  const inFiles = files.map((file) => targetsIn(ca, file));
  const targets = [
    ...inFiles.flatMap((one) => one.targets),
    ...typed.map((serial) => ({ serial })),
  ];
  const invalid = targets.find(({ serial }) => !ca.format.isSerial(serial));
  if (invalid !== undefined) {
    throw new BzzzError('BAD_USAGE', `serial number ${invalid.serial} cannot be revoked`, {
      hint: ca.format.x509
        ? 'specify a serial number of at most 20 bytes'
        : 'OpenSSH revokes only serial numbers from 1 to 2^64 - 1; revoke the public key on each server instead',
    });
  }
  return { targets, typed, warnings: [...warnings, ...inFiles.flatMap((one) => one.warnings)] };
}

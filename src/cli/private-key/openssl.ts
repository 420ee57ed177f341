/**
 * Reads the private keys that OpenSSL writes: PKCS#8 (RFC 5958) and SEC 1 (RFC 5915), both also
 * encrypted. `node:crypto` parses and decrypts them.
 * @module
 */
import { createPrivateKey, type KeyObject } from 'node:crypto';
import { type BzzzError, systemCode } from '../../base/errors.ts';
import { type DerValue, oidText, readSequence, TAG } from '../../formats/der.ts';
import { base64Lines } from '../../formats/files/armour.ts';
import { Secret } from '../../threshold/secret.ts';
import {
  type Curve,
  checkedKey,
  damaged,
  type PrivateKey,
  type Source,
  unsupportedType,
  unusable,
  withPassphrase,
} from './types.ts';

const { integer, sequence, octetString, bitString } = TAG;

/** The tags with which each structure starts, and the label that it has in PEM. */
const STRUCTURES: readonly (readonly [tags: readonly number[], label: string])[] = [
  [[integer, sequence, octetString], 'PRIVATE KEY'],
  [[sequence, octetString], 'ENCRYPTED PRIVATE KEY'],
  [[integer, octetString], 'EC PRIVATE KEY'],
  [Array<number>(9).fill(integer), 'RSA PRIVATE KEY'],
  [Array<number>(6).fill(integer), 'DSA PRIVATE KEY'],
  [[integer, integer], 'RSA PUBLIC KEY'],
  [[sequence, bitString], 'PUBLIC KEY'],
  [[sequence, sequence, bitString], 'CERTIFICATE'],
  [[integer, sequence], 'PKCS12'],
];

/** Identifies a DER structure by its PEM label. Returns undefined if it is malformed or unknown. */
export function labelOfDer(bytes: Uint8Array): string | undefined {
  const values = readSequence(bytes, 10);
  return STRUCTURES.find(([tags]) => tags.every((tag, i) => values?.[i]?.tag === tag))?.[1];
}

/** OpenSSL uses 2,048 iterations by default. This many take up to half a minute. */
const MAX_ITERATIONS = 10_000_000;
/** The parameters of a key derivation are at most this deep in a key (RFC 8018, appendix A). */
const KDF_DEPTH = 4;

const numberOf = ({ content }: DerValue): number =>
  content.reduce((sum, byte) => sum * 256 + byte, 0);

/**
 * Returns the iterations of an encrypted PKCS#8 key, which follow the salt, or 0 for any other key.
 * For scrypt, it returns the product of N, r and p (RFC 7914 §7).
 */
function iterationsOf(encoded: Uint8Array, depth = 0): number {
  const values = readSequence(encoded, 10) ?? [];
  const [salt, ...rest] = values;
  if (salt?.tag === octetString) {
    const numbers = rest.filter(({ tag }) => tag === integer).map(numberOf);
    const [count = 0, blockSize = 1, parallelism] = numbers;
    return parallelism === undefined ? count : count * blockSize * parallelism;
  }
  const inner = values.find(({ tag }) => tag === sequence);
  return inner && depth < KDF_DEPTH ? iterationsOf(inner.encoded, depth + 1) : 0;
}

/** Even Ctrl-C cannot interrupt OpenSSL's key derivation, which a file can make last for hours. */
function checkIterations(bytes: Uint8Array, source: Source): void {
  if (iterationsOf(bytes) <= MAX_ITERATIONS) return;
  throw unusable(
    source,
    'cannot be decrypted',
    `its key derivation exceeds the limit of ${MAX_ITERATIONS} iterations`,
    'pipe the output of `openssl pkey -in FILE` into `bzzz key import -`',
  );
}

/** Returns the object identifiers of a key's algorithm, or of its encryption. */
function algorithmsOf(encoded: Uint8Array, depth = 0): readonly string[] {
  return (readSequence(encoded, 10) ?? []).flatMap((value) => {
    if (value.tag === TAG.oid) return oidText(value.content) ?? [];
    return value.tag === sequence && depth <= KDF_DEPTH
      ? algorithmsOf(value.encoded, depth + 1)
      : [];
  });
}

/** The parts of an encryption scheme that OpenSSL is known to implement. */
const KNOWN_ENCRYPTION = [
  /^1\.2\.840\.113549\.1\.5\.1[23]$/, // PBKDF2 and PBES2
  /^1\.3\.6\.1\.4\.1\.11591\.4\.11$/, // scrypt
  /^1\.2\.840\.113549\.2\.(?:[7-9]|1[0-3])$/, // HMAC with SHA-1 and SHA-2
  /^2\.16\.840\.1\.101\.3\.4\.1\.[24]?[1-4]$/, // AES in ECB, CBC, OFB and CFB mode
  /^1\.2\.840\.113549\.(?:3\.7|1\.12\.1\.[34])$/, // Triple DES
  /^1\.2\.(?:392\.200011\.61\.1\.1\.1\.[2-4]|410\.200046\.1\.1\.(?:2|7|12))$/, // Camellia and ARIA
];
/** PBES1, DES and RC2, for which {@link parse} gives better advice. */
const OBSOLETE = /^1\.(?:2\.840\.113549\.(?:1\.5\.\d+|1\.12\.1\.\d|3\.2)|3\.14\.3\.2\.7)$/;
const AES_GCM = /^2\.16\.840\.1\.101\.3\.4\.1\.[24]?6$/;
/** OpenSSL gives scrypt at most 32 MiB, which this product of N, r and p can exceed. */
const SCRYPT = { oid: '1.3.6.1.4.1.11591.4.11', maxCost: 262_144 };

/** OpenSSL fails in the same way for a wrong passphrase and for a scheme that it cannot use. */
function schemeProblem(bytes: Uint8Array, source: Source): BzzzError | undefined {
  const problem = (why: string): BzzzError =>
    unusable(
      source,
      'cannot be decrypted',
      why,
      'export the key again from the program that wrote it, with PBKDF2 and AES-CBC',
    );
  const algorithms = algorithmsOf(bytes);
  const unknown = algorithms.find((oid) => !KNOWN_ENCRYPTION.some((known) => known.test(oid)));
  if (unknown !== undefined && !OBSOLETE.test(unknown)) {
    const name = AES_GCM.test(unknown) ? 'AES-GCM' : `the algorithm ${unknown}`;
    return problem(`it is encrypted with ${name}, which is not supported`);
  }
  if (!algorithms.includes(SCRYPT.oid) || iterationsOf(bytes) < SCRYPT.maxCost) return undefined;
  return problem('its scrypt parameters need more memory than OpenSSL allows');
}

/** X25519, Ed25519, and elliptic curve keys on P-256 or secp256k1. */
const KNOWN_KEY = /^1\.(?:3\.101\.11[02]|2\.840\.10045\.(?:[12]\.1|3\.1\.7)|3\.132\.0\.10)$/;

function unreadableKey(bytes: Uint8Array, source: Source): BzzzError {
  const unknown = algorithmsOf(bytes).find((oid) => !KNOWN_KEY.test(oid));
  return unknown === undefined
    ? damaged(source, 'OpenSSL cannot read the key in it')
    : unsupportedType(source, `an unsupported type (${unknown}) of`);
}

/** By the names that `node:crypto` reports for key types and named curves. */
const CURVES: ReadonlyMap<string, Curve> = new Map([
  ['ed25519', 'Ed25519'],
  ['x25519', 'X25519'],
  ['prime256v1', 'P-256'],
  ['secp256k1', 'secp256k1'],
]);
const OTHER_TYPES: ReadonlyMap<string, string> = new Map([
  ['rsa', 'an RSA'],
  ['rsa-pss', 'an RSA'],
  ['dsa', 'a DSA'],
  ['ed448', 'an Ed448'],
  ['x448', 'an X448'],
  ['secp384r1', 'a P-384'],
  ['secp521r1', 'a P-521'],
  ['ec', 'a custom elliptic curve'],
]);

/**
 * @param label the PEM label, which ends in `PRIVATE KEY`.
 * @param dekInfo the header of a key with OpenSSL's legacy encryption (RFC 1421 §4.6.1.3).
 */
export async function readOpenSslKey(
  label: string,
  bytes: Uint8Array,
  dekInfo: string | undefined,
  source: Source,
): Promise<PrivateKey> {
  if (label === 'RSA PRIVATE KEY') throw unsupportedType(source, 'an RSA');
  if (label === 'DSA PRIVATE KEY') throw unsupportedType(source, 'a DSA');
  if (dekInfo === undefined && labelOfDer(bytes) === undefined)
    throw damaged(source, 'the key in it is not valid DER');
  checkIterations(bytes, source);
  const headers = dekInfo === undefined ? '' : `Proc-Type: 4,ENCRYPTED\nDEK-Info: ${dekInfo}\n\n`;
  const pem = `-----BEGIN ${label}-----\n${headers}${base64Lines(bytes, 64)}-----END ${label}-----\n`;
  const isEncrypted = dekInfo !== undefined || label === 'ENCRYPTED PRIVATE KEY';
  const problem = label === 'ENCRYPTED PRIVATE KEY' ? schemeProblem(bytes, source) : undefined;
  const open = (passphrase: Uint8Array) => parse(pem, passphrase, source, problem);
  // A key can also be encrypted with the empty passphrase, for which nobody is asked.
  let key = open(new Uint8Array());
  if (key === undefined && !isEncrypted) throw unreadableKey(bytes, source);
  key ??= await withPassphrase(source, open, problem);
  const type = key.asymmetricKeyDetails?.namedCurve ?? key.asymmetricKeyType ?? 'unknown';
  const curve = CURVES.get(type);
  if (curve === undefined)
    throw unsupportedType(source, OTHER_TYPES.get(type) ?? `an unsupported type (${type}) of`);
  const { d = '', x = '', y } = key.export({ format: 'jwk' });
  const decode = (text: string): Uint8Array => Buffer.from(text, 'base64url');
  const point = y === undefined ? [decode(x)] : [Uint8Array.of(4), decode(x), decode(y)];
  const scalar = decode(d);
  using _owned = new Secret(scalar);
  return await checkedKey(source, curve, scalar, Buffer.concat(point));
}

/** Returns undefined for a wrong passphrase or a damaged key, which OpenSSL cannot tell apart. */
function parse(
  pem: string,
  passphrase: Uint8Array,
  source: Source,
  problem: BzzzError | undefined,
): KeyObject | undefined {
  const view = Buffer.from(passphrase.buffer, passphrase.byteOffset, passphrase.length);
  try {
    return createPrivateKey({ key: pem, passphrase: view });
  } catch (thrown) {
    if (!/^ERR_OSSL_(?:EVP_UNSUPPORTED|UNSUPPORTED_ENCRYPTION)/.test(systemCode(thrown)))
      return undefined;
    if (problem !== undefined) throw problem;
    throw unusable(
      source,
      'cannot be decrypted',
      'it is encrypted with an obsolete cipher, such as DES or RC2',
      'pipe the output of `openssl pkey -provider legacy -provider default -in FILE` into `bzzz key import -`',
    );
  }
}

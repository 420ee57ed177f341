/**
 * Checks the strength of the key that an X.509 or SSH certificate certifies. Whoever breaks that key
 * gets all the rights of the certificate.
 *
 * Each function returns the problem as a phrase that follows "the key", such as `is too short: 512
 * bits`, or undefined if there is none.
 * @module
 */
import { createPublicKey, ECDH } from 'node:crypto';
import { equalBytes, toHex } from '../base/bytes.ts';
import { DerReader, derInteger, derOid, oidText, readSequence, TAG } from './der.ts';

const MALFORMED = 'is malformed';
const MIN_MODULUS_BITS = 2_048;
/** The size of a coordinate on a curve of 256 bits. */
const MIN_COORDINATE_BYTES = 32;

/** Whether the content of a DER integer or an SSH mpint is non-negative and has no padding. */
const isMinimal = (content: Uint8Array): boolean =>
  equalBytes(new DerReader(derInteger(content)).any().content, content);

const isOdd = (content: Uint8Array): boolean => (content.at(-1) ?? 0) % 2 === 1;

function sizeProblem(algorithm: string, modulus: Uint8Array): string | undefined {
  const bits = 8 * (modulus.length - 1) + 32 - Math.clz32(modulus[0] ?? 0);
  if (bits >= MIN_MODULUS_BITS) return undefined;
  return `is too short: ${bits} bits (${algorithm} needs ${MIN_MODULUS_BITS})`;
}

function rsaProblem(modulus: Uint8Array, exponent: Uint8Array): string | undefined {
  // OpenSSH strips padding, so a padded key could not be revoked by its logged fingerprint.
  if (!isMinimal(modulus) || !isMinimal(exponent)) return MALFORMED;
  const tooShort = sizeProblem('RSA', modulus);
  if (tooShort !== undefined) return tooShort;
  if (!isOdd(modulus)) return 'has an even RSA modulus';
  // With the exponent 1, every message is its own signature.
  const isOne = exponent.length === 1 && exponent[0] === 1;
  return isOdd(exponent) && !isOne ? undefined : 'has an RSA exponent that is 1 or even';
}

/** @param curve OpenSSL's name of the curve. */
function pointProblem(curve: string, point: Uint8Array): string | undefined {
  // This excludes the point at infinity and the hybrid encoding (RFC 5480 §2.2).
  if (![2, 3, 4].includes(point[0] ?? 0)) return MALFORMED;
  try {
    ECDH.convertKey(point, curve);
    return undefined;
  } catch {
    return 'is not a point on its curve';
  }
}

interface EdwardsCurve {
  readonly bytes: number;
  readonly prime: bigint;
  /** The y coordinates of the points of small order, up to their sign. */
  readonly smallOrder: readonly bigint[];
}

const ED25519: EdwardsCurve = {
  bytes: 32,
  prime: 2n ** 255n - 19n,
  smallOrder: [0n, 1n, 0x05fc536d880238b13933c6d305acdfd5f098eff289f4c345b027b2c28f95e826n],
};
const ED448: EdwardsCurve = {
  bytes: 57,
  prime: 2n ** 448n - 2n ** 224n - 1n,
  smallOrder: [0n, 1n],
};

/** Anyone can sign for a point of small order. Bytes that are no point at all verify nothing. */
function edwardsProblem(
  { bytes, prime, smallOrder }: EdwardsCurve,
  point: Uint8Array,
): string | undefined {
  if (point.length !== bytes) return MALFORMED;
  // The encoding is y in little-endian order, with the sign of x in the top bit (RFC 8032 §3.1).
  const y = BigInt.asUintN(8 * bytes - 1, BigInt(`0x${toHex(point.toReversed())}`)) % prime;
  const isSmall = smallOrder.includes(y) || smallOrder.includes(prime - y);
  return isSmall ? 'is a point of small order, for which anyone can sign' : undefined;
}

const DSA = 'uses the obsolete algorithm DSA';

/** OpenSSL's names of the common curves with at least 256 bits, keyed by OID. */
const CURVES: ReadonlyMap<string, string> = new Map([
  ['1.2.840.10045.3.1.7', 'prime256v1'],
  ['1.3.132.0.10', 'secp256k1'],
  ['1.3.132.0.34', 'secp384r1'],
  ['1.3.132.0.35', 'secp521r1'],
  ['1.3.36.3.3.2.8.1.1.7', 'brainpoolP256r1'],
  ['1.3.36.3.3.2.8.1.1.11', 'brainpoolP384r1'],
  ['1.3.36.3.3.2.8.1.1.13', 'brainpoolP512r1'],
]);

/**
 * @param parameters the encoded parameters of the AlgorithmIdentifier, which may be empty.
 * @param info the whole SubjectPublicKeyInfo.
 */
type X509KeyCheck = (
  key: Uint8Array,
  parameters: Uint8Array,
  info: Uint8Array,
) => string | undefined;

const x509Rsa: X509KeyCheck = (key) => {
  const [modulus, exponent] = readSequence(key, 2) ?? [];
  if (modulus?.tag !== TAG.integer || exponent?.tag !== TAG.integer) return MALFORMED;
  return rsaProblem(modulus.content, exponent.content);
};

/** Returns OpenSSL's name of a key's curve, or undefined if OpenSSL cannot load the key. */
function curveName(info: Uint8Array): string | undefined {
  try {
    const key = createPublicKey({ key: Buffer.from(info), format: 'der', type: 'spki' });
    return key.asymmetricKeyDetails?.namedCurve;
  } catch {
    return undefined;
  }
}

const x509Ec: X509KeyCheck = (key, parameters, info) => {
  // Explicit parameters can describe any curve (RFC 5480 §2.1.1).
  if (parameters[0] !== TAG.oid) return 'has explicit curve parameters instead of a named curve';
  const id = oidText(new DerReader(parameters).content(TAG.oid));
  const curve = CURVES.get(id);
  if (curve !== undefined) return pointProblem(curve, key);
  // Node 24.14 aborts the process when it reads the details of the point at infinity.
  if (key[0] === 0) return MALFORMED;
  // Any other curve, such as SM2, is judged by the size of its points.
  const coordinates = key[0] === 2 || key[0] === 3 ? 1 : 2;
  if (key.length > coordinates * MIN_COORDINATE_BYTES) return undefined;
  return `uses a weak or unusual curve: ${curveName(info) ?? id}`;
};

/** The prime comes first in the parameters (RFC 3279 §2.3.3). */
const x509Dh: X509KeyCheck = (_key, parameters) => {
  const [prime] = readSequence(parameters, 5) ?? [];
  if (prime?.tag !== TAG.integer || !isMinimal(prime.content)) return MALFORMED;
  return sizeProblem('Diffie-Hellman', prime.content);
};

/**
 * The algorithms that can have weak keys, by OID. Verifiers know several OIDs for most of them, so
 * whole arcs are listed. All other algorithms are allowed, such as ML-DSA, X25519 and GOST.
 */
const X509_ALGORITHMS: readonly (readonly [id: RegExp, check: X509KeyCheck])[] = [
  [/^(?:1\.2\.840\.113549\.1\.1|2\.5\.8\.1)\./, x509Rsa],
  // ANSI X9.62, SEC 1 and SM2.
  [/^(?:1\.2\.840\.10045\.|1\.3\.132\.|1\.2\.156\.10197\.1\.301$)/, x509Ec],
  [/^1\.2\.840\.(?:113549\.1\.3|10046)\./, x509Dh],
  [/^1\.2\.840\.10040\./, () => DSA],
  [/^1\.3\.14\./, () => 'uses an obsolete identifier for DSA, RSA or ElGamal'],
  [/^1\.3\.101\.112$/, (key) => edwardsProblem(ED25519, key)],
  [/^1\.3\.101\.113$/, (key) => edwardsProblem(ED448, key)],
];

/** @param publicKey a SubjectPublicKeyInfo. */
export function x509KeyProblem(publicKey: Uint8Array): string | undefined {
  const [algorithm, bits] = readSequence(publicKey, 2) ?? [];
  const [oid, parameters] = (algorithm && readSequence(algorithm.encoded, 2)) ?? [];
  if (oid === undefined || bits?.tag !== TAG.bitString || bits.content[0] !== 0) return MALFORMED;
  const id = oidText(oid.content);
  if (!equalBytes(derOid(id), oid.encoded)) return MALFORMED;
  const [, check] = X509_ALGORITHMS.find(([pattern]) => pattern.test(id)) ?? [];
  return check?.(bits.content.subarray(1), parameters?.encoded ?? new Uint8Array(), publicKey);
}

/** OpenSSL's names of the curves that SSH uses (RFC 5656 §10.1). */
const SSH_CURVES = { nistp256: 'prime256v1', nistp384: 'secp384r1', nistp521: 'secp521r1' };

/**
 * @param type a key type from ssh-key.ts, such as `ssh-rsa`.
 * @param parts the strings that follow the type in the public key.
 */
export function sshKeyProblem(type: string, parts: readonly Uint8Array[]): string | undefined {
  const [first = new Uint8Array(), second = new Uint8Array()] = parts;
  if (type === 'ssh-dss') return DSA;
  if (type === 'ssh-rsa') return rsaProblem(second, first);
  if (type.includes('ssh-ed25519')) return edwardsProblem(ED25519, first);
  const [name, curve] = Object.entries(SSH_CURVES).find(([one]) => type.includes(one)) ?? [];
  // The remaining type, ML-DSA with Ed25519, has no weak key size.
  if (name === undefined || curve === undefined) return undefined;
  // OpenSSH computes fingerprints from the uncompressed point.
  const isCanonical = equalBytes(first, Buffer.from(name)) && second[0] === 4;
  return isCanonical ? pointProblem(curve, second) : MALFORMED;
}

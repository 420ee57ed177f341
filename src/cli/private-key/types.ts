/**
 * The result of reading a private key file, and the errors that all formats share. No error quotes
 * the file's content.
 * @module
 */
import { createECDH } from 'node:crypto';
import { equalBytes } from '../../base/bytes.ts';
import { BzzzError } from '../../base/errors.ts';
import { publicKeyOf } from '../../mpc/protection/curve25519.ts';
import { reveal, Secret } from '../../threshold/secret.ts';

/** Curves have their names in a JSON Web Key. */
export type Curve = 'Ed25519' | 'X25519' | 'P-256' | 'secp256k1';

export const KEY_BYTES = 32;

export interface PrivateKey {
  readonly curve: Curve;
  /** An Ed25519 seed, an X25519 private key or a big-endian scalar. The caller wipes it. */
  readonly secret: Secret;
}

/** The file that is being read. */
export interface Source {
  /** Names the file in messages. */
  readonly name: string;
  /** Returns the possible encodings of the passphrase. Called only for an encrypted key. */
  passphrases(): Promise<readonly Uint8Array[]>;
}

export const FORMATS_HINT =
  'specify an OpenSSH, PKCS#8 or SEC 1 private key, or an age identity file';

const NEW_KEY = 'create a new key with `bzzz key create`';

export const unusable = ({ name }: Source, problem: string, why: string, hint: string): BzzzError =>
  new BzzzError('BAD_USAGE', `${name} ${problem}`, { why, hint });

export const damaged = (source: Source, why: string): BzzzError =>
  unusable(source, 'is truncated or damaged', why, 'use another copy of the key file');

/** For an intact file. @param what has an article, as in `a PuTTY key`. */
export const otherFormat = (source: Source, what: string, hint = NEW_KEY): BzzzError =>
  unusable(source, `is ${what}`, 'bzzz cannot read that format', hint);

/** @param type has an article, as in `an RSA`. */
export const unsupportedType = ({ name }: Source, type: string): BzzzError =>
  new BzzzError('NOT_SUPPORTED', `${name} is ${type} key, which cannot be imported`, {
    why: 'only Ed25519, P-256, secp256k1 and X25519 keys can be split into shares',
    hint: 'create a new key with `bzzz key create`, and replace the old public key where it is used',
  });

/** @param what has an article, as in `a certificate`. */
export const notPrivate = (source: Source, what: string): BzzzError =>
  unusable(
    source,
    `is ${what}, not a private key`,
    'the shares are computed from the private key',
    'specify the file with the matching private key',
  );

export const stub = (source: Source, what: string): BzzzError =>
  unusable(
    source,
    `is ${what}, not a private key`,
    'the file only refers to a key that is stored elsewhere and cannot be extracted',
    NEW_KEY,
  );

export const severalKeys = (source: Source, count: number): BzzzError =>
  unusable(
    source,
    `contains ${count} private keys`,
    'each key needs its own name',
    'put each key in a file of its own, and import the files one at a time',
  );

/**
 * Tries each encoding of the passphrase, and wipes them all.
 * @param decrypt returns undefined for a wrong passphrase.
 * @param otherCause is thrown instead of WRONG_PASSPHRASE, if the file suggests it.
 * @throws WRONG_PASSPHRASE.
 */
export async function withPassphrase<T>(
  source: Source,
  decrypt: (passphrase: Uint8Array) => T | undefined | Promise<T | undefined>,
  otherCause?: BzzzError,
): Promise<T> {
  const passphrases = await source.passphrases();
  try {
    for (const passphrase of passphrases.filter(({ length }) => length > 0)) {
      const result = await decrypt(passphrase);
      if (result !== undefined) return result;
    }
  } finally {
    for (const passphrase of passphrases) passphrase.fill(0);
  }
  if (otherCause !== undefined) throw otherCause;
  throw new BzzzError('WRONG_PASSPHRASE', `wrong passphrase for ${source.name}`, {
    why: 'the key is encrypted with a different passphrase, or the file was modified',
    hint: 'use the passphrase of the key file',
  });
}

/**
 * Copies a private key, after checking it against the public key that is stored with it. Most
 * formats have no checksum, so a damaged file would otherwise be imported as another key.
 * @param publicKey uncompressed, for P-256 and secp256k1.
 */
export function checkedKey(
  source: Source,
  curve: Curve,
  bytes: Uint8Array,
  publicKey: Uint8Array,
): PrivateKey {
  using secret = new Secret(new Uint8Array(bytes));
  const derived = bytes.length === KEY_BYTES ? derivePublicKey(curve, secret) : undefined;
  if (derived !== undefined && equalBytes(derived, publicKey))
    return { curve, secret: secret.copy() };
  throw damaged(source, 'the private key does not match the public key in the file');
}

function derivePublicKey(curve: Curve, secret: Secret): Uint8Array | undefined {
  if (curve === 'Ed25519' || curve === 'X25519') return publicKeyOf(curve, secret);
  const pair = createECDH(curve === 'P-256' ? 'prime256v1' : curve);
  try {
    pair.setPrivateKey(reveal(secret));
  } catch {
    return undefined; // the scalar is out of range
  }
  return pair.getPublicKey();
}

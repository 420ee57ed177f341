/**
 * Non-hardened key derivation: BIP 32 for ECDSA, BIP 32 and BIP 86 for Taproot, and BIP32-Ed25519
 * (Khovratovich and Law). A derived private key is the key's secret, possibly negated, plus a public
 * tweak, so derived keys need no storage. All values in this file are public.
 *
 * Every customer's address depends on these definitions, so they must never change. The file also
 * runs in browsers, and its callers supply the point arithmetic and HMAC.
 * @module
 */
import { bytesToNumberBE, bytesToNumberLE, numberToBytesLE } from '@noble/curves/utils.js';
import { sha256 } from '@noble/hashes/sha2.js';
import { concatBytes, hexToBytes, utf8ToBytes } from '@noble/hashes/utils.js';
import { BzzzError } from '../../base/errors.ts';
import type { DerivationSuiteName } from '../suite-names.ts';

const SECP256K1_ORDER = 0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141n;
const ED25519_ORDER = 2n ** 252n + 27742317777372353535851937790883648493n;

/** Returns `point + scalar * G`, or null for the identity. Both have the curve's usual encoding. */
type AddBase = (point: Uint8Array, scalar: Uint8Array) => Uint8Array | null;

export interface Primitives {
  readonly secp256k1: AddBase;
  readonly ed25519: AddBase;
  readonly hmacSha512: (key: Uint8Array, data: Uint8Array) => Uint8Array;
}

/** A public key with its chain code, and its relation to the group key. */
export interface ExtendedKey {
  /** The point `(negate ? -groupKey : groupKey) + tweak * G`, encoded like the group key. */
  readonly publicKey: Uint8Array;
  readonly negate: boolean;
  /** Less than the order of the group. */
  readonly tweak: bigint;
  readonly chainCode: Uint8Array;
}

export interface DerivedKey extends ExtendedKey {
  /** For Taproot and a non-empty path, the x-only key before the tweak of BIP 86. */
  readonly internalKey?: Uint8Array;
}

export interface RootKey {
  readonly suite: DerivationSuiteName;
  /** In hex. Only the chain code of ECDSA depends on it. */
  readonly keyId: string;
  readonly groupKey: Uint8Array;
}

function uint32(value: number, isLittleEndian = false): Uint8Array {
  const bytes = new Uint8Array(4);
  new DataView(bytes.buffer).setUint32(0, value, isLittleEndian);
  return bytes;
}

/** Equals `taggedHash` in `base/bytes.ts`, which needs Node. */
function chainCodeOf(scheme: string, seed: Uint8Array): Uint8Array {
  const tag = utf8ToBytes(`bzzz/${scheme}/1/chain-code`);
  return sha256(concatBytes(uint32(tag.length), tag, uint32(seed.length), seed));
}

/** Negates a secp256k1 key if its y is odd, which prefix 3 denotes (SEC 1 v2 §2.3.3). */
function withEvenY(key: ExtendedKey): ExtendedKey {
  if (key.publicKey[0] !== 3) return key;
  return {
    publicKey: concatBytes(Uint8Array.of(2), key.publicKey.subarray(1)),
    negate: !key.negate,
    tweak: (SECP256K1_ORDER - key.tweak) % SECP256K1_ORDER,
    chainCode: key.chainCode,
  };
}

/**
 * Returns the root of the key tree. A Taproot key is published without its parity, so its root is
 * the point with even y.
 */
export function rootOf({ suite, keyId, groupKey }: RootKey): ExtendedKey {
  const key = { publicKey: groupKey, negate: false, tweak: 0n };
  switch (suite) {
    case 'ecdsa-secp256k1':
      return { ...key, chainCode: chainCodeOf('ecdsa', hexToBytes(keyId)) };
    case 'secp256k1-tr':
      return withEvenY({ ...key, chainCode: chainCodeOf(suite, groupKey.subarray(1)) });
    case 'ed25519':
      return { ...key, chainCode: chainCodeOf(suite, groupKey) };
  }
}

function existing(point: Uint8Array | null): Uint8Array {
  if (point !== null) return point;
  throw new BzzzError('BAD_REQUEST', 'no key exists at this derivation path', {
    hint: 'use the next index',
  });
}

function addSecp256k1(key: ExtendedKey, scalar: Uint8Array, primitives: Primitives): ExtendedKey {
  const offset = bytesToNumberBE(scalar);
  const sum = offset < SECP256K1_ORDER ? primitives.secp256k1(key.publicKey, scalar) : null;
  return { ...key, publicKey: existing(sum), tweak: (key.tweak + offset) % SECP256K1_ORDER };
}

/** BIP 32, "Public parent key → public child key". */
function secp256k1Child(parent: ExtendedKey, index: number, primitives: Primitives): ExtendedKey {
  const mac = primitives.hmacSha512(parent.chainCode, concatBytes(parent.publicKey, uint32(index)));
  return { ...addSecp256k1(parent, mac.subarray(0, 32), primitives), chainCode: mac.slice(32) };
}

/** The public child key of BIP32-Ed25519. The offset is 8 times the first 28 bytes of Z. */
function ed25519Child(parent: ExtendedKey, index: number, primitives: Primitives): ExtendedKey {
  const data = concatBytes(parent.publicKey, uint32(index, true));
  const mac = (prefix: number): Uint8Array =>
    primitives.hmacSha512(parent.chainCode, concatBytes(Uint8Array.of(prefix), data));
  const offset = 8n * bytesToNumberLE(mac(2).subarray(0, 28));
  return {
    publicKey: existing(primitives.ed25519(parent.publicKey, numberToBytesLE(offset, 32))),
    negate: false,
    tweak: (parent.tweak + offset) % ED25519_ORDER,
    chainCode: mac(3).slice(32),
  };
}

/**
 * Derives one step of a path.
 * @param index less than 2^31.
 * @throws BAD_REQUEST if the scheme defines no key, which has a probability below 2^-127.
 */
export const childOf = (
  suite: DerivationSuiteName,
  parent: ExtendedKey,
  index: number,
  primitives: Primitives,
): ExtendedKey => (suite === 'ed25519' ? ed25519Child : secp256k1Child)(parent, index, primitives);

const TAP_TWEAK = sha256(utf8ToBytes('TapTweak'));

/**
 * Returns the key that signs for a descendant of the root. For Taproot, the descendant is the
 * internal key of an output, which by default has no scripts (BIP 86).
 * @param merkleRoot that of the output's script tree (BIP 341).
 * @throws the errors of `childOf`.
 */
export function signingKeyOf(
  suite: DerivationSuiteName,
  descendant: ExtendedKey,
  primitives: Primitives,
  merkleRoot: Uint8Array = new Uint8Array(),
): DerivedKey {
  if (suite !== 'secp256k1-tr') return descendant;
  const internalKey = descendant.publicKey.slice(1);
  const scalar = sha256(concatBytes(TAP_TWEAK, TAP_TWEAK, internalKey, merkleRoot));
  return { ...addSecp256k1(withEvenY(descendant), scalar, primitives), internalKey };
}

/**
 * Encodes Solana and Taproot addresses, and extended public keys (xpubs). This file also runs in
 * browsers, and loads no curve library.
 * @module
 */
import { ripemd160 } from '@noble/hashes/legacy.js';
import { sha256 } from '@noble/hashes/sha2.js';
import { concatBytes } from '@noble/hashes/utils.js';
import { base58, bech32 } from '@scure/base';
import { base58check, witnessAddress } from './bitcoin-address.ts';
import type { BitcoinNetwork } from './types.ts';

/** A Solana address is the Ed25519 public key in Base58. */
export const solanaAddress = (publicKey: Uint8Array): string => base58.encode(publicKey);

/** Encodes an x-only output key as a witness program of version 1 (BIP 341, BIP 350). */
export const taprootAddress = (
  outputKey: Uint8Array,
  network: BitcoinNetwork = 'mainnet',
): string => witnessAddress(1, outputKey, network);

/** These version bytes encode as "xpub" and "tpub". All test networks share the second. */
const [XPUB_VERSION, TPUB_VERSION] = [0x0488b21e, 0x043587cf];
const XPUB_BYTES = 78;

export interface Xpub {
  /** A compressed point. */
  readonly publicKey: Uint8Array;
  readonly chainCode: Uint8Array;
  readonly network?: BitcoinNetwork | undefined;
}

/**
 * Serializes the key at a path (BIP 32, "Serialization format").
 * @param parent the public key of the parent. The root has none.
 */
export function encodeXpub(
  { publicKey, chainCode, network = 'mainnet' }: Xpub,
  path: readonly number[],
  parent?: Uint8Array,
): string {
  const bytes = new Uint8Array(XPUB_BYTES);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, network === 'mainnet' ? XPUB_VERSION : TPUB_VERSION);
  view.setUint8(4, path.length);
  if (parent !== undefined) bytes.set(ripemd160(sha256(parent)).subarray(0, 4), 5);
  view.setUint32(9, path.at(-1) ?? 0);
  bytes.set(chainCode, 13);
  bytes.set(publicKey, 45);
  return base58check.encode(bytes);
}

/** Returns undefined unless the text is an xpub or a tpub. It does not validate the point. */
export function decodeXpub(text: string): (Xpub & { readonly isRoot: boolean }) | undefined {
  let bytes: Uint8Array;
  try {
    bytes = base58check.decode(text);
  } catch {
    // The text is not Base58, or its checksum is wrong.
    return undefined;
  }
  if (bytes.length !== XPUB_BYTES) return undefined;
  const version = new DataView(bytes.buffer, bytes.byteOffset).getUint32(0);
  if (version !== XPUB_VERSION && version !== TPUB_VERSION) return undefined;
  return {
    publicKey: bytes.slice(45),
    chainCode: bytes.slice(13, 45),
    network: version === XPUB_VERSION ? 'mainnet' : 'testnet',
    // The root's depth, parent fingerprint and index are zero.
    isRoot: bytes.subarray(4, 13).every((byte) => byte === 0),
  };
}

/** The Bech32 prefix of a root's extended public key in BIP32-Ed25519 (Cardano's CIP 5). */
export const ED25519_XPUB_PREFIX = 'root_xvk';

export const encodeEd25519Xpub = ({ publicKey, chainCode }: Xpub): string =>
  bech32.encode(ED25519_XPUB_PREFIX, bech32.toWords(concatBytes(publicKey, chainCode)), false);

/** Returns undefined if the text is of another kind, or mistyped. It does not validate the point. */
export function decodeEd25519Xpub(text: string): Xpub | undefined {
  const decoded = bech32.decodeUnsafe(text, false);
  if (decoded?.prefix !== ED25519_XPUB_PREFIX) return undefined;
  const bytes = bech32.fromWordsUnsafe(decoded.words);
  if (bytes?.length !== 64) return undefined;
  return { publicKey: bytes.slice(0, 32), chainCode: bytes.slice(32) };
}

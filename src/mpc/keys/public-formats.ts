/**
 * Encodes public keys for other tools: as PEM, an SSH key, a BIP 32 extended public key (xpub) or
 * an Ethereum address. ECDSA keys are passed as compressed points.
 * @module
 */

import { createHash, createPublicKey } from 'node:crypto';
import { base58btc } from 'multiformats/bases/base58';
import { sha256 } from '../../base/bytes.ts';
import { uncompressedPoint } from '../../formats/ecdsa-public-key.ts';
import { checksumAddress } from '../../formats/ethereum/address.ts';
import { publicJwk } from '../../formats/jwks.ts';
import { sshKeyBlob, sshKeyType } from '../../formats/ssh-key.ts';
import type { StandardSuite } from '../../formats/types.ts';
import { deriveKey } from '../../threshold/derivation/derive.ts';
import type { DerivationPath } from '../../threshold/derivation/path.ts';
import { messageDigest } from '../../threshold/suites/ecdsa-encoding.ts';
import type { KeyInfo } from '../types.ts';

/** Encodes a SubjectPublicKeyInfo (RFC 8410 §4, RFC 5480 §2). */
export const publicPem = (suite: StandardSuite, publicKey: Uint8Array): string =>
  createPublicKey({ format: 'jwk', key: { ...publicJwk(suite, publicKey) } })
    .export({ format: 'pem', type: 'spki' })
    .toString();

/** Formats a line of `authorized_keys` (RFC 8709 §4, RFC 5656 §3.1). */
export function sshPublicKey(publicKey: Uint8Array, comment: string): string {
  const blob = Buffer.from(sshKeyBlob(publicKey)).toString('base64');
  return `${sshKeyType(publicKey)} ${blob} ${comment.replace(/[^\x20-\x7e]/g, '')}\n`;
}

/** Returns the address of a secp256k1 key, with the mixed-case checksum of EIP-55. */
export function ethereumAddress(publicKey: Uint8Array): string {
  const point = uncompressedPoint('ecdsa-secp256k1', publicKey).subarray(1);
  return checksumAddress(messageDigest('keccak256', point).subarray(-20));
}

/** The version bytes of a mainnet public key, which encode as "xpub". */
const XPUB_VERSION = 0x0488b21e;

/** Serializes the key at a path (BIP 32, "Serialization format"). */
export function extendedPublicKey(
  key: Pick<KeyInfo, 'suite' | 'keyId' | 'groupKey'>,
  path: DerivationPath,
): string {
  const { chainCode, publicKey } = deriveKey(key, path);
  const header = Buffer.alloc(13);
  header.writeUInt32BE(XPUB_VERSION);
  header.writeUInt8(path.length, 4);
  const index = path.at(-1);
  if (index !== undefined) {
    const parent = deriveKey(key, path.slice(0, -1)).publicKey;
    const fingerprint = createHash('ripemd160').update(sha256(parent)).digest().subarray(0, 4);
    header.set(fingerprint, 5);
    header.writeUInt32BE(index, 9);
  }
  const payload = Buffer.concat([header, chainCode, publicKey]);
  return base58btc.baseEncode(Buffer.concat([payload, sha256(sha256(payload)).subarray(0, 4)]));
}

/**
 * Encodes public keys for other tools: as PEM, an SSH key or an Ethereum address. ECDSA keys are
 * passed as compressed points.
 * @module
 */

import { createPublicKey } from 'node:crypto';
import { uncompressedPoint } from '../../formats/ecdsa-public-key.ts';
import { addressOfPoint } from '../../formats/ethereum/address.ts';
import { publicJwk } from '../../formats/jwks.ts';
import { sshKeyBlob, sshKeyType } from '../../formats/ssh-key.ts';
import type { StandardSuite } from '../../formats/types.ts';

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
export const ethereumAddress = (publicKey: Uint8Array): string =>
  addressOfPoint(uncompressedPoint('ecdsa-secp256k1', publicKey));

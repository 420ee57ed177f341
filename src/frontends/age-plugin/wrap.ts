/**
 * Encrypts a file key to an X25519 recipient, as age itself does (https://c2sp.org/age, "X25519
 * recipient stanza"). It uses only node:crypto, so that the plugin starts quickly.
 * @module
 */
import { createPublicKey, diffieHellman, generateKeyPairSync } from 'node:crypto';
import { sealBody } from '../../threshold/decrypt/aead.ts';

/**
 * @returns the ephemeral public key, which age calls the share, and the encrypted file key.
 * @throws if the recipient has small order, because OpenSSL refuses an all-zero shared secret.
 */
export function wrapFileKey(
  recipient: Uint8Array,
  fileKey: Uint8Array,
): { readonly share: Uint8Array; readonly body: Uint8Array } {
  const x = Buffer.from(recipient).toString('base64url');
  const publicKey = createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: 'X25519', x } });
  const ephemeral = generateKeyPairSync('x25519');
  const share = ephemeral.publicKey.export({ format: 'der', type: 'spki' }).subarray(-32);
  const material = {
    secret: diffieHellman({ privateKey: ephemeral.privateKey, publicKey }),
    salt: Buffer.concat([share, recipient]),
    info: 'age-encryption.org/v1/X25519',
  };
  return { share, body: sealBody(material, fileKey, new Uint8Array()) };
}

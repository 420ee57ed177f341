/**
 * Parses ECDSA public keys in PEM format, for verifying raw and DER signatures.
 * @module
 */
import { createPublicKey, type webcrypto } from 'node:crypto';
import { compressedPoint } from '../ecdsa-public-key.ts';
import type { StandardEcdsaSuite } from '../types.ts';
import { armourText, readArmour } from './armour.ts';

const SUITES: ReadonlyMap<unknown, StandardEcdsaSuite> = new Map([
  ['P-256', 'ecdsa-p256'],
  ['secp256k1', 'ecdsa-secp256k1'],
]);

interface EcdsaKey {
  readonly suite: StandardEcdsaSuite;
  /** A compressed point. */
  readonly publicKey: Uint8Array;
}

/** Returns the ECDSA keys among the PEM blocks of a file, and whether it has other blocks too. */
export function readEcdsaKeys(file: Uint8Array): {
  readonly keys: readonly EcdsaKey[];
  readonly hasOthers: boolean;
} {
  const { blocks } = readArmour(armourText(file));
  const keys = blocks.flatMap(({ label, bytes }) =>
    label === 'PUBLIC KEY' && bytes !== undefined ? (readKey(bytes) ?? []) : [],
  );
  return { keys, hasOthers: keys.length < blocks.length };
}

function readKey(der: Uint8Array): EcdsaKey | undefined {
  let jwk: webcrypto.JsonWebKey;
  try {
    const key = createPublicKey({ key: Buffer.from(der), format: 'der', type: 'spki' });
    jwk = key.export({ format: 'jwk' });
  } catch {
    // The general reader of key files reports the problem.
    return undefined;
  }
  const suite = SUITES.get(jwk.crv);
  const decode = (coordinate = ''): Uint8Array => Buffer.from(coordinate, 'base64url');
  return suite && { suite, publicKey: compressedPoint(decode(jwk.x), decode(jwk.y)) };
}

/**
 * The two Bech32 strings that stand for an `x25519` key in age (https://c2sp.org/age). The
 * recipient is an ordinary X25519 recipient, so encrypting needs no plugin. The identity makes age
 * start `age-plugin-bzzz`. Both contain only the 32-byte public key, so neither is secret.
 * @module
 */
import { bech32 } from '@scure/base';

const IDENTITY_PREFIX = 'age-plugin-bzzz-';
const KEY_BYTES = 32;

export const ageRecipient = (publicKey: Uint8Array): string =>
  bech32.encode('age', bech32.toWords(publicKey));

export const ageIdentity = (publicKey: Uint8Array): string =>
  bech32.encode(IDENTITY_PREFIX, bech32.toWords(publicKey)).toUpperCase();

/** Returns the public key in an identity, or undefined if the text is not a valid identity. */
export function parseAgeIdentity(text: string): Uint8Array | undefined {
  const decoded = bech32.decodeUnsafe(text);
  if (!decoded || decoded.prefix !== IDENTITY_PREFIX) return undefined;
  const publicKey = bech32.fromWordsUnsafe(decoded.words);
  return publicKey && publicKey.length === KEY_BYTES ? publicKey : undefined;
}

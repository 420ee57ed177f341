/**
 * Request headers that say how the user selected a key. Set one if the request identifies the key
 * by something that a host supplied, because that host could substitute another key.
 * node/evidence.ts copies them into the signed request, which the holders check.
 * @module
 */
import { BzzzError } from '../base/errors.ts';

/** For a signature: the public key in hex. */
export const PUBLIC_KEY_HEADER = 'x-bzzz-public-key';

/** For a decryption: the name or ID that the user typed, percent-encoded. It replaces `key`. */
export const KEY_NAME_HEADER = 'x-bzzz-key';

export const wrongKey = (key: string): BzzzError =>
  new BzzzError('NOT_DECRYPTABLE', `the ciphertext was not encrypted to key ${key}`);

/**
 * Request headers that say how the user selected a key. Set one if the request identifies the key
 * by something that a host supplied, because that host could substitute another key. Hosts ignore
 * the headers: node/evidence.ts copies them into the signed request, which the holders check.
 * @module
 */

/** For a signature: the public key in hex. */
export const PUBLIC_KEY_HEADER = 'x-bzzz-public-key';

/** For a decryption: the name or ID that the user typed, percent-encoded. */
export const KEY_NAME_HEADER = 'x-bzzz-key';

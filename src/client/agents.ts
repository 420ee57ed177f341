/**
 * Derives a host's *agent*, the name that identifies it in UCXL addresses, from its peer id. The
 * agent is `n-` followed by the base32 encoding of the first 20 bytes of the SHA-256 hash of the
 * public key.
 * @module
 */

const BASE58 = '123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz';
const BASE32 = 'abcdefghijklmnopqrstuvwxyz234567';
/** A peer id is a 6-byte type prefix followed by the public key. */
const KEY_BYTES = 32;
const HASH_BYTES = 20;

/** Encodes as in RFC 4648, in lower case and without padding. */
export function base32(bytes: Uint8Array): string {
  let text = '';
  let bits = 0;
  let value = 0;
  for (const byte of bytes) {
    value = (value << 8) | byte;
    for (bits += 8; bits >= 5; bits -= 5) text += BASE32[(value >> (bits - 5)) & 31];
    value &= 31;
  }
  return bits === 0 ? text : text + BASE32[(value << (5 - bits)) & 31];
}

function keyOf(peerId: string): Uint8Array<ArrayBuffer> {
  let number = 0n;
  for (const letter of peerId) number = number * 58n + BigInt(BASE58.indexOf(letter));
  const key = new Uint8Array(KEY_BYTES);
  for (let at = KEY_BYTES - 1; at >= 0; at--, number >>= 8n) key[at] = Number(number & 255n);
  return key;
}

/**
 * Returns the agent of the host with this peer id. On that host, `self` in an address means this
 * agent.
 */
export async function agentOf(peerId: string): Promise<string> {
  const hash = new Uint8Array(await crypto.subtle.digest('SHA-256', keyOf(peerId)));
  return `n-${base32(hash.subarray(0, HASH_BYTES))}`;
}

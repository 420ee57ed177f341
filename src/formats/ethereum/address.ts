/**
 * Ethereum addresses as text. The letter case of the hex digits is a checksum (EIP-55). This file
 * also runs in browsers.
 * @module
 */
import { keccak_256 } from '@noble/hashes/sha3.js';
import { bytesToHex, utf8ToBytes } from '@noble/hashes/utils.js';

/** Formats the 20 bytes of an address with their checksum. */
export function checksumAddress(address: Uint8Array): string {
  const digits = bytesToHex(address);
  const hash = bytesToHex(keccak_256(utf8ToBytes(digits)));
  const cased = [...digits].map((one, i) => (hash.charAt(i) >= '8' ? one.toUpperCase() : one));
  return `0x${cased.join('')}`;
}

/** Returns the address of an uncompressed secp256k1 point: the byte 4, x and y. */
export const addressOfPoint = (point: Uint8Array): string =>
  checksumAddress(keccak_256(point.subarray(1)).subarray(-20));

/** Whether an address is mistyped. An address in a single letter case has no checksum. */
export function hasWrongChecksum(text: string): boolean {
  const isMixed = /[a-f]/.test(text) && /[A-F]/.test(text);
  return isMixed && checksumAddress(Buffer.from(text.slice(2), 'hex')) !== text;
}

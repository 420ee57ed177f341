/**
 * Ethereum addresses as text. The letter case of the hex digits is a checksum (EIP-55).
 * @module
 */
import { keccak_256 } from '@noble/hashes/sha3.js';
import { toHex } from '../../base/bytes.ts';

/** Formats the 20 bytes of an address with their checksum. */
export function checksumAddress(address: Uint8Array): string {
  const digits = toHex(address);
  const hash = toHex(keccak_256(Buffer.from(digits)));
  const cased = [...digits].map((one, i) => (hash.charAt(i) >= '8' ? one.toUpperCase() : one));
  return `0x${cased.join('')}`;
}

/** Whether an address is mistyped. An address in a single letter case has no checksum. */
export function hasWrongChecksum(text: string): boolean {
  const isMixed = /[a-f]/.test(text) && /[A-F]/.test(text);
  return isMixed && checksumAddress(Buffer.from(text.slice(2), 'hex')) !== text;
}

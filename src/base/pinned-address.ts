/**
 * Requests a file's content by its hash, without the address grammar that clients do not load.
 * @module
 */
import { LIMITS } from './limits.ts';

/**
 * Replaces the version selector and query of an address with a content hash. A user who may read
 * only some paths cannot request the bare hash, which is returned only if the address has no room.
 */
export function pinnedAddress(address: string, pin: string): string {
  const pinned = address
    .replace(/[?#].*/, '')
    .replace(/^(ucxl:\/\/[^/]*)(?:\/[*~^][^/]*)?/i, `$1/*=${pin}`);
  return pinned.length > LIMITS.addressBytes ? pin : pinned;
}

/**
 * Requests a file's content by its hash, without the address grammar that clients do not load.
 * @module
 */
import { BzzzError } from './errors.ts';
import { LIMITS } from './limits.ts';

/**
 * Returns the version selector for a content hash from a response. It must contain no address
 * syntax, because `CID/secrets/db#` would select another file. The daemon decodes the hash itself.
 * @throws BAD_MESSAGE.
 */
export function pinSelector(pin: string): string {
  if (/^[a-z0-9]+$/.test(pin)) return `*=${pin}`;
  throw new BzzzError('BAD_MESSAGE', 'the host sent an invalid content hash');
}

/**
 * Replaces the version selector and query of an address with a content hash. A user who may read
 * only some paths cannot request the bare hash, which is returned only if the address has no room.
 */
export function pinnedAddress(address: string, pin: string): string {
  const pinned = address
    .replace(/[?#].*/, '')
    .replace(/^(ucxl:\/\/[^/]*)(?:\/[*~^][^/]*)?/i, `$1/${pinSelector(pin)}`);
  return pinned.length > LIMITS.addressBytes ? pin : pinned;
}

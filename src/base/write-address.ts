/**
 * The check that the daemon, the command line and the client library apply to the address of every
 * write.
 *
 * The grammar ignores a fragment. That is harmless for a read, but a write to `notes/meeting#1.md`
 * would replace `notes/meeting`. The check works on the typed text, because a parsed address no
 * longer shows an empty fragment. A trailing slash is only another spelling of the same address.
 * @module
 */
import { BzzzError } from './errors.ts';

/**
 * Refuses an address of which parsing would drop a part. Other faults are left to the parser.
 * @throws INVALID_ADDRESS.
 */
export function requireExactAddress(text: string): void {
  const position = text.indexOf('#');
  if (position === -1) return;
  // Kept short, because the size of the library for browsers is limited.
  throw new BzzzError('INVALID_ADDRESS', 'cannot write to an address with "#"', {
    why: `it would go to ${JSON.stringify(text.slice(0, position))}`,
  });
}

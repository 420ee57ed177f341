/**
 * The check that the daemon, the command line and the client library apply to the address of every
 * write.
 *
 * The grammar ignores a fragment and a trailing slash. That is harmless for a read, but a write to
 * `notes/meeting#1.md` or `notes/meeting/` would replace `notes/meeting`. The check works on the
 * typed text, because a parsed address no longer shows an empty fragment or the slash.
 * @module
 */
import { BzzzError } from './errors.ts';

/**
 * Refuses an address of which parsing would drop a part. Other faults are left to the parser.
 * @throws INVALID_ADDRESS.
 */
export function requireExactAddress(text: string): void {
  const position = text.search(/#|\/$/);
  if (position === -1) return;
  const found = text[position];
  const allowed = 'no "#", and no "/" at the end';
  throw new BzzzError('INVALID_ADDRESS', `the address of a write must have ${allowed}`, {
    why: `it would go to ${JSON.stringify(text.slice(0, position))} instead`,
    details: { part: found === '#' ? 'fragment' : 'path', position, found, allowed },
  });
}

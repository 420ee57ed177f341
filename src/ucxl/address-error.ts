/**
 * Builds the error for a malformed UCXL address. It reports which part is wrong, its position, and
 * what is allowed there.
 * @module
 */
import { BzzzError } from '../base/errors.ts';

export type AddressPart =
  | 'address'
  | 'scheme'
  | 'agent'
  | 'role'
  | 'project'
  | 'task'
  | 'temporal'
  | 'path'
  | 'query'
  | 'fragment';

/**
 * Errors quote at most this much of the input, escaped, because it may come from an untrusted peer.
 */
const MAX_QUOTED_CHARACTERS = 64;

/**
 * Returns INVALID_ADDRESS with `details: {part, position, found, allowed}`. `position` is a
 * zero-based character offset.
 */
export function invalidAddress(
  part: AddressPart,
  position: number,
  found: string,
  allowed: string,
): BzzzError {
  const excerpt =
    found.length > MAX_QUOTED_CHARACTERS ? `${found.slice(0, MAX_QUOTED_CHARACTERS)}...` : found;
  const quoted = found === '' ? 'nothing' : JSON.stringify(excerpt);
  const message =
    part === 'address'
      ? `${quoted} is no address`
      : `the address has ${quoted} where its ${part} belongs`;
  return new BzzzError('INVALID_ADDRESS', message, {
    why: `expected after ${position} characters: ${allowed}`,
    details: { part, position, found: excerpt, allowed },
  });
}

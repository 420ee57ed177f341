/**
 * Checks the `meta` of a request: a note from the requester, such as a ticket or a device name,
 * which bzzz stores and shows but does not interpret.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';

/**
 * @returns undefined for an empty text, which scripts pass for an unset variable.
 * @throws BAD_REQUEST if it is too long, or not one line of visible text.
 */
export function checkMeta(meta: string | undefined): string | undefined {
  if (meta === undefined || meta === '') return undefined;
  const size = Buffer.byteLength(meta);
  if (size > LIMITS.metaBytes) {
    throw new BzzzError('BAD_REQUEST', `meta has ${size} bytes, at most ${LIMITS.metaBytes}`, {
      hint: 'shorten it',
    });
  }
  if (/\p{C}/u.test(meta)) {
    throw new BzzzError('BAD_REQUEST', 'meta has control or invisible characters', {
      hint: 'give one line of visible text',
    });
  }
  return meta;
}

/**
 * Reads the owners' copy of the recovery list.
 * @module
 */

import { BzzzError } from '../../base/errors.ts';
import { fileText } from '../../base/file-text.ts';
import { limitText } from '../../base/size-text.ts';
import {
  commentedKeyLines,
  MAX_RECOVERY_LIST_BYTES,
  parseRecoveryList,
  type RecoveryLine,
} from '../../mpc/protection/recovery-list.ts';
import type { Context } from './context.ts';
import { readFileOrStdin } from './input.ts';

/**
 * @param path `-` for standard input.
 * @throws BAD_USAGE if the list is empty; BAD_REQUEST, TOO_LARGE, NOT_FOUND, DISK_FAILED.
 */
export async function readRecoveryListFile(
  path: string,
  context: Context,
): Promise<RecoveryLine[]> {
  const hint = 'specify a file with the line that `bzzz recovery keygen` printed for each host';
  const tooLarge = (what: string): BzzzError =>
    new BzzzError('TOO_LARGE', `${what} is larger than ${limitText(MAX_RECOVERY_LIST_BYTES)}`, {
      hint,
    });
  const bytes = await readFileOrStdin(path, context.io.stdin, MAX_RECOVERY_LIST_BYTES, tooLarge);
  const source = path === '-' ? 'standard input' : path;
  const text = fileText(bytes, source, 'BAD_REQUEST');
  const lines = parseRecoveryList(text, source);
  const [commented] = commentedKeyLines(text, lines);
  if (commented !== undefined) {
    const message = `${source}, line ${commented}: a host's line is inside a comment`;
    throw new BzzzError('BAD_REQUEST', message, {
      hint: 'move it to a line of its own, or delete it',
    });
  }
  if (lines.length === 0) throw new BzzzError('BAD_USAGE', `${source} lists no hosts`, { hint });
  return lines;
}

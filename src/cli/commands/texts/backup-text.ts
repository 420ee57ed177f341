/**
 * Formats the daemon's report on a new backup.
 * @module
 */
import { compareText } from '../../../base/bytes.ts';
import { counted, truncatedList } from '../../../base/counted.ts';
import { BzzzError } from '../../../base/errors.ts';
import type { BackupReport } from '../../../schemas/schemas.ts';

const MAX_LISTED = 10;

/** Lists the first keys with the epochs of their shares, or all keys with `--full`. */
export function keyRows(
  keys: BackupReport['keys'],
  isFull: boolean,
): readonly (readonly [string, string])[] {
  const rows = keys
    .toSorted((a, b) => compareText(a.name, b.name))
    .slice(0, isFull ? undefined : MAX_LISTED)
    .map(
      ({ name, epochs }) =>
        [
          'key',
          `${name} (${epochs.length === 1 ? 'epoch' : 'epochs'} ${epochs.join(', ')})`,
        ] as const,
    );
  const more = keys.length - rows.length;
  return more === 0 ? rows : [...rows, ['', `and ${counted(more, 'more key')}`]];
}

/** @param damaged the names of the keys whose share was left out. */
export function incompleteBackup(file: string, damaged: readonly string[]): BzzzError {
  const names = truncatedList(damaged, MAX_LISTED);
  return new BzzzError('SHARE_CORRUPT', `the backup lacks the corrupt share of key ${names}`, {
    why: `everything else was saved to ${file}`,
    hint: `keep the previous backup file, apply the remedy from \`bzzz key show ${damaged[0]}\`, and back up again`,
  });
}

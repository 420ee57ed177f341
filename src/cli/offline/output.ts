/**
 * The output of an offline command. It is a secret, and never replaces a file that holds shares.
 * @module
 */
import { backupVersion } from '../../backup/legacy/file.ts';
import type { Context } from '../terminal/context.ts';
import { failure } from '../terminal/output-file.ts';
import { type Output, prepareOutput, refuseOverwrite, tryStat } from '../terminal/stream-files.ts';
import { isSnapshotFile } from './sources.ts';

/**
 * Checks the destination before any work is done.
 * @throws CONFLICT for a backup or snapshot; the errors of `prepareOutput`.
 */
export async function prepareOfflineOutput(
  context: Context,
  path: string | undefined,
): Promise<Output> {
  const output = await prepareOutput(context, path, { secret: true });
  if (path === undefined || !output.isAtomic || (await tryStat(path)) === undefined) return output;
  const version = await backupVersion(path).catch(failure(path, {}));
  if (typeof version === 'number') throw refuseOverwrite(path, 'the file is a backup');
  if (await isSnapshotFile(path)) throw refuseOverwrite(path, 'the file is a snapshot');
  return output;
}

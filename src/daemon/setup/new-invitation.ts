/**
 * Detects that `bzzz join` has stored a new invitation while the daemon is running. This is how a
 * refused or removed host joins again without a restart.
 * @module
 */
import { stat } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { equalBytes } from '../../base/bytes.ts';
import type { RosterService } from '../../roster/service.ts';
import { loadInvitation, type NodeFiles } from '../../storage/cluster.ts';

const POLL_MS = 1_000;

/**
 * Polls until a non-member's invitation differs from the one that the node started with.
 * @returns false if `signal` aborts first.
 */
export async function hasNewInvitation(
  { paths, invitation: old }: NodeFiles,
  roster: Pick<RosterService, 'status'>,
  signal: AbortSignal,
): Promise<boolean> {
  let seen = '';
  while (!signal.aborted) {
    await sleep(POLL_MS, undefined, { signal }).catch(() => undefined);
    if (signal.aborted || roster.status === 'member') continue;
    // Check the metadata first, because parsing a multi-host invitation takes 60 ms of CPU.
    const now = await versionOf(paths.invitation);
    if (now === seen) continue;
    seen = now;
    // Ignore a corrupt file here. The next start reports it.
    const found = await loadInvitation(paths).catch(() => undefined);
    if (found === undefined) continue;
    if (old === undefined || !equalBytes(found.secret, old.secret)) return true;
  }
  return false;
}

/** A string that changes when the file is replaced; `''` if the file does not exist. */
const versionOf = (path: string): Promise<string> =>
  stat(path).then(
    ({ ino, mtimeMs }) => `${ino} ${mtimeMs}`,
    () => '',
  );

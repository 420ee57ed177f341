/**
 * Notices that `bzzz join` brought another invitation while the daemon runs: to a host that was
 * refused, or removed from the roster.
 * @module
 */
import { stat } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { equalBytes } from '../../base/bytes.ts';
import type { RosterService } from '../../roster/service.ts';
import { loadInvitation, type NodeFiles } from '../../storage/cluster.ts';

const LOOK_MS = 1_000;

/**
 * @param files as the node was started with them.
 * @returns false if `signal` aborted first.
 */
export async function hasNewInvitation(
  { paths, invitation: old }: NodeFiles,
  roster: Pick<RosterService, 'standing'>,
  signal: AbortSignal,
): Promise<boolean> {
  let seen = '';
  while (!signal.aborted) {
    await sleep(LOOK_MS, undefined, { signal }).catch(() => undefined);
    if (signal.aborted || roster.standing === 'member') continue;
    // Reading one for many hosts takes 60 ms of a core.
    const now = await versionOf(paths.invitation);
    if (now === seen) continue;
    seen = now;
    // A damaged file is what the next start complains about.
    const found = await loadInvitation(paths).catch(() => undefined);
    if (found === undefined) continue;
    if (old === undefined || !equalBytes(found.secret, old.secret)) return true;
  }
  return false;
}

/** Differs after the file was replaced; `''` while there is none. */
const versionOf = (path: string): Promise<string> =>
  stat(path).then(
    ({ ino, mtimeMs }) => `${ino} ${mtimeMs}`,
    () => '',
  );

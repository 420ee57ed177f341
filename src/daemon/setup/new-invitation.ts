/**
 * Detects that `bzzz join` has stored a new invitation (the token that admits a host to a cluster)
 * while the daemon is running. This lets a host that was refused or removed join again without a
 * restart.
 * @module
 */
import { stat } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { equalBytes } from '../../base/bytes.ts';
import type { Node } from '../../node/node.ts';
import { loadInvitation, type NodeFiles } from '../../storage/cluster.ts';

const POLL_MS = 1_000;

/**
 * Polls until the invitation or the options of `join` have changed and this host is not a member.
 * @returns false if `signal` aborts first.
 */
export async function hasNewInvitation(
  { paths, invitation: old }: NodeFiles,
  node: Pick<Node, 'roster' | 'isJoinSuperseded'>,
  signal: AbortSignal,
): Promise<boolean> {
  let seen = '';
  while (!signal.aborted) {
    await sleep(POLL_MS, undefined, { signal }).catch(() => undefined);
    if (signal.aborted || node.roster.status === 'member') continue;
    if (node.isJoinSuperseded) return true;
    // Parse the file only if it has changed. Parsing an invitation that names several hosts takes
    // 60 ms of CPU time.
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

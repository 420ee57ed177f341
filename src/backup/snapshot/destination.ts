/**
 * Checks that the directory for automatic snapshots is on its usual disk. Snapshots below an empty
 * mount point would fill the system disk, and be hidden once the backup disk is mounted again.
 * @module
 */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { shellQuote } from '../../base/shell-quote.ts';
import type { Advice } from '../../net/diagnostics/types.ts';
import { ignoreMissing } from '../../system/atomic-write.ts';
import { isWithin, type Location } from '../../system/mounts.ts';

/** An operator creates this file to accept another disk. The next complete snapshot deletes it. */
export const ACCEPT_FILE = 'use-this-disk';

/**
 * Call it only if the last snapshot is not in `dir`.
 * @param usual the location at the last snapshot.
 * @returns undefined if snapshots may be saved there.
 */
export async function wrongDestination(
  dir: string,
  usual: Location,
  now: Location,
): Promise<Advice | undefined> {
  const files = await readdir(dir).catch(ignoreMissing);
  const text = files?.includes(ACCEPT_FILE) ? undefined : difference(dir, files, usual, now);
  if (text === undefined) return undefined;
  const create = files === undefined ? `create ${dir} for the daemon's user and ` : '';
  return {
    text,
    remedy: `mount the backup disk, and snapshots resume automatically; to use the present disk instead, ${create}run \`touch ${shellQuote(join(dir, ACCEPT_FILE))}\``,
  };
}

function difference(
  dir: string,
  files: readonly string[] | undefined,
  usual: Location,
  now: Location,
): string | undefined {
  if (usual.mountPoint !== now.mountPoint) {
    return isWithin(now.mountPoint, usual.mountPoint)
      ? `the disk for ${dir} is not mounted at ${usual.mountPoint}`
      : undefined;
  }
  // A container's volume stays a mount point, but shows the empty directory below the host's mount
  // point. That lies deeper in the system disk than the usual directory does in the backup disk.
  if (depthOf(now) <= depthOf(usual)) return undefined;
  if (files === undefined) return `${dir} no longer exists, so its disk may not be mounted`;
  // Disks that are used in rotation have older snapshots.
  if (files.some((name) => name.endsWith('.snap'))) return undefined;
  return `${dir} was replaced by a directory without snapshots, so its disk may not be mounted`;
}

const depthOf = ({ root }: Location): number => root.split('/').filter(Boolean).length;

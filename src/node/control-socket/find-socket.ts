/**
 * Finds the daemon's control socket for the command line. A daemon has one socket for the Unix user
 * that owns it, and may have a second for a Unix group. The owner's socket is preferred, and the
 * group's is used if this user may not open the owner's.
 * @module
 */

import { constants, readFileSync, statSync } from 'node:fs';
import { access, lstat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { BzzzError, systemCode } from '../../base/errors.ts';
import { temporaryCluster } from '../../base/home-shell.ts';
import { type EffectiveConfig, isGiven } from '../../config/config.ts';
import { dataDirPaths } from '../../storage/datadir-paths.ts';
import type { SocketAddress } from './socket.ts';

/** The paths of the packaged system service. */
export const SYSTEM = {
  dataDir: '/var/lib/bzzz',
  config: '/etc/bzzz/config.yaml',
  groupSocket: '/run/bzzz/control.sock',
  unit: '/usr/lib/systemd/system/bzzz.service',
} as const;

/**
 * Lists the sockets to try, in order. If the settings or the user's data directory identify a node,
 * only that node's sockets are listed. Otherwise a command such as `bzzz leave` could reach the
 * wrong daemon. Pure.
 * @param isOwnNode whether the data directory contains a node.
 */
export function candidateSockets(
  effective: EffectiveConfig,
  isOwnNode: boolean,
): readonly [SocketAddress, ...SocketAddress[]] {
  const { config, origins } = effective;
  const own: SocketAddress = { path: config.controlSocket, access: 'owner' };
  if (origins.get('controlSocket')?.layer === 'flag') return [own];
  const isSystem = config.dataDir === SYSTEM.dataDir || !(isNodeNamed(effective) || isOwnNode);
  const usual = isSystem ? SYSTEM.groupSocket : 'off';
  const group = isGiven(effective, 'groupSocket') ? config.groupSocket : usual;
  if (group === 'off') return [own];
  const owner: SocketAddress = { path: dataDirPaths(SYSTEM.dataDir).socket, access: 'owner' };
  return [own, ...(isSystem ? [owner] : []), { path: group, access: 'group' }];
}

/**
 * Returns the first socket that this user may open. If there is none, it returns the one that gives
 * the most helpful error: a group socket that denies access, the installed service's socket, or the
 * first candidate.
 */
export async function findSocket(effective: EffectiveConfig): Promise<SocketAddress> {
  const isOwnNode = isServiceHidden() || (await hasIdentity(effective.config.dataDir));
  const candidates = candidateSockets(effective, isOwnNode);
  let closed: SocketAddress | undefined;
  for (const socketAddress of candidates) {
    const error = await access(socketAddress.path, constants.W_OK).then(
      () => undefined,
      systemCode,
    );
    if (error === undefined) return socketAddress;
    if (error === 'EACCES' && socketAddress.access === 'group') closed = socketAddress;
  }
  const isInstalled =
    candidates.length > 2 && ((await hasService()) || (await pathExists(SYSTEM.dataDir)));
  return closed ?? (isInstalled ? candidates.at(-1) : undefined) ?? candidates[0];
}

/**
 * The data directory of the target daemon. It is unknown if only `--socket` identifies the daemon.
 */
export const dataDirOfSocket = (effective: EffectiveConfig): string | undefined =>
  effective.origins.get('controlSocket')?.layer === 'flag' && !isGiven(effective, 'dataDir')
    ? undefined
    : effective.config.dataDir;

/** Whether the settings explicitly select a node. */
export const isNodeNamed = (effective: EffectiveConfig): boolean =>
  isGiven(effective, 'dataDir') || isGiven(effective, 'controlSocket');

/** Commands for a temporary cluster never fall back to the system service. */
const isServiceHidden = (): boolean => temporaryCluster(process.env) !== undefined;

/** Whether the systemd service is installed on this host. */
export const hasService = async (): Promise<boolean> =>
  !isServiceHidden() && (await pathExists(SYSTEM.unit));

/** Whether a data directory contains a node. Returns false if this user cannot read it. */
export const hasIdentity = (dataDir: string): Promise<boolean> =>
  pathExists(dataDirPaths(dataDir).identityKey);

const pathExists = (path: string): Promise<boolean> => lstat(path).then(Boolean, () => false);

/** The error for a socket that this user may not open. */
export function noAccess({ path, access: by }: SocketAddress, cause: unknown): BzzzError {
  if (by === 'owner')
    return new BzzzError('UNAUTHORISED', `cannot access ${path}: permission denied`, { cause });
  const group = groupOf(dirname(path));
  return new BzzzError('UNAUTHORISED', `cannot access ${path}: permission denied`, {
    why: `you are not in the group ${group}, or you were added after you logged in`,
    hint: `run \`sudo adduser $USER ${group}\`, then log in again`,
    details: { group },
    cause,
  });
}

/** Returns the name of a directory's group. */
function groupOf(dir: string): string {
  try {
    const { gid } = statSync(dir);
    const rows = readFileSync('/etc/group', 'utf8').split('\n');
    const row = rows.map((text) => text.split(':')).find(([, , id]) => id === String(gid));
    return row?.[0] ?? 'bzzz';
  } catch {
    // The group is unknown, so assume the one that the package creates.
    return 'bzzz';
  }
}

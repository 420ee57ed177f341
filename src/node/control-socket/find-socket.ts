/**
 * Finds the daemon's socket for the command line: the owner's if this user may open it, else that
 * of the group.
 * @module
 */
import { constants, readFileSync, statSync } from 'node:fs';
import { access } from 'node:fs/promises';
import { dirname } from 'node:path';
import { BzzzError, systemCode } from '../../base/errors.ts';
import { type EffectiveConfig, isGiven } from '../../config/config.ts';
import { dataDirPaths, exists } from '../../storage/datadir.ts';
import type { SocketPlace } from './socket.ts';

/** Where the service of the package has what belongs to it. */
export const SYSTEM = {
  dataDir: '/var/lib/bzzz',
  config: '/etc/bzzz/config.yaml',
  groupSocket: '/run/bzzz/control.sock',
  unit: '/usr/lib/systemd/system/bzzz.service',
} as const;

/**
 * Lists the sockets of the node that the settings are about, in the order in which to try them.
 * Settings that name a node never lead to another one, and neither does a node in the user's own
 * data directory: a command such as `leave` must not reach the wrong daemon. Pure.
 * @param isOwnNode whether the data directory has a node.
 */
export function socketPlaces(
  effective: EffectiveConfig,
  isOwnNode: boolean,
): readonly [SocketPlace, ...SocketPlace[]] {
  const { config, origins } = effective;
  const own: SocketPlace = { path: config.controlSocket, access: 'owner' };
  if (origins.get('controlSocket')?.layer === 'flag') return [own];
  const isSystem = config.dataDir === SYSTEM.dataDir || !(isNodeNamed(effective) || isOwnNode);
  const usual = isSystem ? SYSTEM.groupSocket : 'off';
  const group = isGiven(effective, 'groupSocket') ? config.groupSocket : usual;
  if (group === 'off') return [own];
  const owner: SocketPlace = { path: dataDirPaths(SYSTEM.dataDir).socket, access: 'owner' };
  return [own, ...(isSystem ? [owner] : []), { path: group, access: 'group' }];
}

/**
 * @returns the first socket that this user may open; else one that is there and closed to the user;
 * else the place where an installed node would have one, or the first place.
 */
export async function findSocket(effective: EffectiveConfig): Promise<SocketPlace> {
  const places = socketPlaces(effective, await hasIdentity(effective.config.dataDir));
  let closed: SocketPlace | undefined;
  for (const place of places) {
    const error = await access(place.path, constants.W_OK).then(() => undefined, systemCode);
    if (error === undefined) return place;
    if (error === 'EACCES' && place.access === 'group') closed = place;
  }
  const isInstalled =
    places.length > 2 && ((await hasService()) || (await isThere(SYSTEM.dataDir)));
  return closed ?? (isInstalled ? places.at(-1) : undefined) ?? places[0];
}

/** The data directory of the daemon to be reached; unknown if `--socket` alone names it. */
export const dataDirOfSocket = (effective: EffectiveConfig): string | undefined =>
  effective.origins.get('controlSocket')?.layer === 'flag' && !isGiven(effective, 'dataDir')
    ? undefined
    : effective.config.dataDir;

/** Whether the settings say which node they are about. */
export const isNodeNamed = (effective: EffectiveConfig): boolean =>
  isGiven(effective, 'dataDir') || isGiven(effective, 'controlSocket');

/** Whether the package with its service is installed on this host. */
export const hasService = (): Promise<boolean> => isThere(SYSTEM.unit);

/** Whether a data directory has a node, as far as this user can tell. */
export const hasIdentity = (dataDir: string): Promise<boolean> =>
  isThere(dataDirPaths(dataDir).identityKey);

const isThere = (path: string): Promise<boolean> => exists(path).catch(() => false);

/** The error for a socket that this user may not open. */
export function noAccess({ path, access: by }: SocketPlace, cause: unknown): BzzzError {
  if (by === 'owner') return new BzzzError('UNAUTHORISED', `no access to ${path}`, { cause });
  const group = groupOf(dirname(path));
  return new BzzzError('UNAUTHORISED', `no access to ${path}`, {
    why: `you are not in the group ${group}, or were not when you logged in`,
    hint: `\`sudo adduser $USER ${group}\`, then log in again`,
    details: { group },
    cause,
  });
}

/** The name of the group that a directory belongs to. */
function groupOf(dir: string): string {
  try {
    const { gid } = statSync(dir);
    const rows = readFileSync('/etc/group', 'utf8').split('\n');
    const row = rows.map((text) => text.split(':')).find(([, , id]) => id === String(gid));
    return row?.[0] ?? 'bzzz';
  } catch {
    // Groups may come from elsewhere; the packaged installation has this one.
    return 'bzzz';
  }
}

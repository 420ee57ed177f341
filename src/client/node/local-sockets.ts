/**
 * Finds this host's daemon for the client library.
 * @module
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { dataFolder, temporaryCluster } from '../../base/home-shell.ts';

const SYSTEM_DIR = '/var/lib/bzzz';

/** Only its owner and root can look into a data directory. */
const hasNode = (dir: string): boolean => existsSync(join(dir, 'identity.key'));

function ownSocket(): string | undefined {
  const { BZZZ_CONTROL_SOCKET: socket = '', BZZZ_DATA_DIR: dir = '' } = process.env;
  if (socket !== '' || dir !== '') return socket === '' ? join(dir, 'control.sock') : socket;
  const own = dataFolder(process.env);
  return own !== undefined && hasNode(own) ? join(own, 'control.sock') : undefined;
}

/** Whether this user has named a daemon, or is the owner of one. */
export const ownsDaemon = (): boolean =>
  ownSocket() !== undefined || (!temporaryCluster(process.env) && hasNode(SYSTEM_DIR));

/**
 * Returns the socket paths to try. As in the CLI, a user who has configured a socket or has their
 * own node never falls back to the system's daemon. Neither does a client of a temporary cluster.
 */
export function localSockets(): readonly string[] {
  const own = ownSocket();
  if (own !== undefined) return [own];
  const cluster = temporaryCluster(process.env);
  if (cluster !== undefined) return [join(dataFolder(process.env) ?? cluster, 'control.sock')];
  return [join(SYSTEM_DIR, 'control.sock'), '/run/bzzz/control.sock'];
}

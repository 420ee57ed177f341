/**
 * Finds this host's daemon for the client library.
 * @module
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { xdgFolder } from './home.ts';

const SYSTEM_DIR = '/var/lib/bzzz';

/** Only its owner and root can look into a data directory. */
const hasNode = (dir: string): boolean => existsSync(join(dir, 'identity.key'));

function ownSocket(): string | undefined {
  const { BZZZ_CONTROL_SOCKET: socket = '', BZZZ_DATA_DIR: dir = '' } = process.env;
  if (socket !== '' || dir !== '') return socket === '' ? join(dir, 'control.sock') : socket;
  const own = xdgFolder(process.env, 'XDG_DATA_HOME', '.local/share');
  return own !== undefined && hasNode(own) ? join(own, 'control.sock') : undefined;
}

/** Whether this user has named a daemon, or is the owner of one. */
export const ownsDaemon = (): boolean => ownSocket() !== undefined || hasNode(SYSTEM_DIR);

/**
 * Returns the socket paths to try. As in the CLI, a user who has configured a socket or has their
 * own node never falls back to the system's daemon.
 */
export function localSockets(): readonly string[] {
  const own = ownSocket();
  return own === undefined ? [join(SYSTEM_DIR, 'control.sock'), '/run/bzzz/control.sock'] : [own];
}

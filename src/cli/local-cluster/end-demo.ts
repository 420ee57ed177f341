/**
 * Implements `bzzz demo --end FOLDER`, which stops the daemons that `bzzz demo --keep` left running
 * and deletes their folder.
 * @module
 */
import type { Dirent } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { isBusyOrStarting } from '../../client/node/busy-daemon.ts';
import { type DataDirPaths, dataDirPaths, exists } from '../../storage/datadir.ts';
import { openStore } from '../../storage/store.ts';
import { ControlClient } from '../terminal/client.ts';
import { folderPrefix } from './folder.ts';

/** The prefix of a demo folder's name. */
export const DEMO_FOLDER = folderPrefix('demo');

const CALL_MS = 10_000;
/** The timeout for a daemon to stop. It lets running protocol sessions finish before it exits. */
const STOP_MS = 60_000;
const POLL_MS = 100;

/**
 * @throws BAD_USAGE if `given` is not a demo folder, in which case nothing is deleted; or TIMEOUT.
 */
export async function endDemo(given: string): Promise<{ folder: string; daemons: number }> {
  const folder = resolve(given);
  const hosts = basename(folder).startsWith(DEMO_FOLDER) ? await hostsIn(folder) : [];
  if (hosts.length === 0) {
    throw new BzzzError('BAD_USAGE', `${folder} is not a demo directory`, {
      why: `\`bzzz demo --keep\` creates directories whose names start with ${DEMO_FOLDER}`,
      hint: 'specify the directory that the demo printed; nothing was deleted',
    });
  }
  const stopped = await Promise.all(hosts.map(stop));
  await rm(folder, { recursive: true, force: true });
  return { folder, daemons: stopped.filter((ran) => ran).length };
}

async function hostsIn(folder: string): Promise<DataDirPaths[]> {
  const entries = await readdir(folder, { withFileTypes: true }).catch((): Dirent[] => []);
  const found: DataDirPaths[] = [];
  for (const entry of entries.filter((one) => one.isDirectory())) {
    const paths = dataDirPaths(join(folder, entry.name));
    if (await exists(paths.identityKey)) found.push(paths);
  }
  return found;
}

/** Stops the daemon of a data directory. Returns false if none was running. */
async function stop({ dir, socket, db }: DataDirPaths): Promise<boolean> {
  const client = new ControlClient({ socketPath: socket, dataDir: dir, timeoutMs: CALL_MS });
  const ran = await client.invoke('POST /v1/shutdown').then(
    () => true,
    (thrown: unknown) => {
      const error = toBzzzError(thrown);
      if (error.code === 'DAEMON_UNREACHABLE' && !isBusyOrStarting(error)) return false;
      throw thrown;
    },
  );
  // Wait until the daemon releases the lock on its database. The socket is no indicator, because
  // the daemon closes it first and the database last.
  const end = performance.now() + STOP_MS;
  while (ran && (await isOpenElsewhere(db))) {
    if (performance.now() > end) {
      throw new BzzzError('TIMEOUT', `the daemon that uses ${db} did not stop`, {
        why: `the daemon is still running ${STOP_MS / 1_000} s after the shutdown request`,
        hint: 'stop the process manually, then run the command again',
      });
    }
    await sleep(POLL_MS);
  }
  return ran;
}

async function isOpenElsewhere(db: string): Promise<boolean> {
  try {
    await (await openStore(db, 'existing')).close();
    return false;
  } catch (thrown) {
    return toBzzzError(thrown).code === 'STORE_LOCKED';
  }
}

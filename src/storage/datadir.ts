/**
 * The data directory: its paths, its permissions, and the reading and writing of its small files.
 * Used by the daemon and by every command that works without one. A crash during a write leaves
 * either the old or the new content, and no other user may read any of it.
 * @module
 */
import { constants } from 'node:fs';
import { chmod, lstat, open, rename, stat, unlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { BzzzError, systemCode } from '../base/errors.ts';
import { shellQuote } from '../base/shell-quote.ts';
import { makeDirs } from '../client/node/make-dirs.ts';
import { closedOnWay, type Lack, lackInDir } from '../system/permission.ts';
import { renameWithoutReplacing } from '../system/rename-without-replacing.ts';
import { syncDir, writeWhole } from '../system/whole-file.ts';

const NAME_ANOTHER = 'name another path, or move away what is there';

/** The files of a data directory; docs/data.md describes them. */
export interface DataDirPaths {
  readonly dir: string;
  /** libp2p protobuf of this node's Ed25519 key. */
  readonly identityKey: string;
  readonly genesis: string;
  /** The invitation of a node that is not admitted yet; removed once it is. */
  readonly invitation: string;
  readonly config: string;
  readonly socket: string;
  readonly db: string;
  readonly shareKey: string;
  /** PEM of the key by which programs know this host over HTTP. */
  readonly httpKey: string;
  /** The name that files of messages have for a moment; see spool-file.ts. */
  readonly spool: string;
}

export const dataDirPaths = (dir: string): DataDirPaths => ({
  dir,
  identityKey: join(dir, 'identity.key'),
  genesis: join(dir, 'genesis.cbor'),
  invitation: join(dir, 'invitation'),
  config: join(dir, 'config.yaml'),
  socket: join(dir, 'control.sock'),
  db: join(dir, 'db'),
  shareKey: join(dir, 'share.key'),
  httpKey: join(dir, 'http.key'),
  spool: join(dir, 'spool'),
});

/**
 * Creates the directory with mode 0700, whatever the umask is, or checks the one that exists.
 * @throws LOOSE_PERMISSIONS when others may enter it or own it; DISK_FAILED.
 */
export async function prepareDataDir(dir: string): Promise<DataDirPaths> {
  try {
    const made = await makeDirs(dir, 0o700);
    if (made !== undefined) await chmod(dir, 0o700);
  } catch (thrown) {
    throw diskError(thrown, dir);
  }
  await checkPrivateDir(dir);
  return dataDirPaths(dir);
}

/**
 * Checks that only this user may enter `dir`. It may be a symbolic link of this user or of root, as
 * systemd creates one for `DynamicUser=`. Any other owner could point the link elsewhere.
 * @param mode with `750`, members of the directory's group must be able to enter it too.
 * @throws LOOSE_PERMISSIONS, or DISK_FAILED when it is missing, no directory, or closed to this
 *   user.
 */
export async function checkPrivateDir(dir: string, mode: '700' | '750' = '700'): Promise<void> {
  const failed = (thrown: unknown): never => {
    throw diskError(thrown, dir);
  };
  const link = await lstat(dir).catch(failed);
  const instead = `a new directory, such as ${shellQuote(join(dir, 'bzzz'))}`;
  if (link.isSymbolicLink() && link.uid !== 0) refuseForeign(dir, link, 'a directory of your own');
  const info = await stat(dir).catch(failed);
  if (!info.isDirectory()) {
    throw new BzzzError('DISK_FAILED', `${dir} is not a directory`, { hint: NAME_ANOTHER });
  }
  refuseLoose(dir, info, { mode, instead });
  const lack = lackInDir(dir);
  if (lack !== undefined) throw noPermission(lack);
  if (mode === '750' && (info.mode & 0o010) === 0) {
    throw new BzzzError('LOOSE_PERMISSIONS', `members of the group cannot enter ${dir}`, {
      why: `its mode is ${(info.mode & 0o777).toString(8)}`,
      hint: `name ${instead}`,
    });
  }
}

interface Ownership {
  readonly mode: number;
  readonly uid: number;
}

interface Remedy {
  /** The most that the path may allow. */
  readonly mode: '600' | '700' | '750';
  /** What to name in place of this path. */
  readonly instead: string;
}

/**
 * The path may be a mistake, such as /tmp or /etc/passwd. So the hints contain no command to copy:
 * it would lock all other users out of that path.
 */
function refuseForeign(path: string, info: Pick<Ownership, 'uid'>, instead: string): void {
  const uid = process.getuid?.();
  if (uid !== undefined && info.uid !== uid) {
    throw new BzzzError('LOOSE_PERMISSIONS', `${path} belongs to another user`, {
      why: `its owner is uid ${info.uid}, this is uid ${uid}`,
      // Nobody should run bzzz as root because of a wrong path.
      hint: info.uid === 0 ? `name ${instead}` : `run bzzz as its owner, or name ${instead}`,
    });
  }
}

function refuseLoose(path: string, info: Ownership, { mode, instead }: Remedy): void {
  refuseForeign(path, info, instead);
  if ((info.mode & 0o077 & ~Number.parseInt(mode, 8)) !== 0) {
    throw new BzzzError('LOOSE_PERMISSIONS', `other users have access to ${path}`, {
      why: `its mode is ${(info.mode & 0o777).toString(8)}`,
      hint: `if it is for bzzz alone, set its mode to ${mode}; else name ${instead}`,
    });
  }
}

/**
 * Reads a file that only this user may read. Symbolic links are not followed.
 * @returns undefined when there is none.
 * @throws LOOSE_PERMISSIONS, TOO_LARGE, DISK_FAILED.
 */
export async function readPrivateFile(
  path: string,
  maxBytes: number,
): Promise<Uint8Array | undefined> {
  try {
    await using file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW);
    const info = await file.stat();
    if (!info.isFile()) {
      throw new BzzzError('DISK_FAILED', `${path} is not a regular file`, { hint: NAME_ANOTHER });
    }
    refuseLoose(path, info, { mode: '600', instead: 'another file' });
    if (info.size > maxBytes) {
      throw new BzzzError('TOO_LARGE', `${path} has ${info.size} bytes, at most ${maxBytes}`, {
        hint: 'see whether it is the right file',
      });
    }
    return new Uint8Array(await file.readFile());
  } catch (thrown) {
    if (systemCode(thrown) === 'ENOENT') return undefined;
    throw diskError(thrown, path);
  }
}

/**
 * Writes a file with mode 0600 so that after a crash all of it exists, or none: it syncs a
 * temporary file, renames it, and syncs the directory.
 * @param mode `create` refuses to replace a file. @throws CONFLICT then; DISK_FAILED.
 */
export const writePrivateFile = (
  path: string,
  bytes: Uint8Array,
  mode: 'create' | 'replace',
): Promise<void> => writeDurably(path, bytes, mode, 0o600);

/** Like {@link writePrivateFile}, for a new file that others may read if the umask allows it. */
export const createPublicFile = (path: string, bytes: Uint8Array): Promise<void> =>
  writeDurably(path, bytes, 'create', 'public');

async function writeDurably(
  path: string,
  bytes: Uint8Array,
  mode: 'create' | 'replace',
  permissions: number | 'public',
): Promise<void> {
  try {
    await writeWhole(path, bytes, permissions, mode === 'create' ? renameWithoutReplacing : rename);
    await syncDir(dirname(path));
  } catch (thrown) {
    if (mode === 'create' && systemCode(thrown) === 'EEXIST') {
      throw new BzzzError('CONFLICT', `${path} exists`, {
        why: 'bzzz does not write over it',
        hint: 'name a file that does not exist',
      });
    }
    throw diskError(thrown, path);
  }
}

/** Whether the name is taken, also by a dangling link. @throws DISK_FAILED. */
export async function exists(path: string): Promise<boolean> {
  try {
    await lstat(path);
    return true;
  } catch (thrown) {
    if (systemCode(thrown) === 'ENOENT') return false;
    throw diskError(thrown, path);
  }
}

/** Removes a file, and does nothing if there is none. @throws DISK_FAILED. */
export async function removePrivateFile(path: string): Promise<void> {
  await unlink(path).catch((thrown: unknown) => {
    if (systemCode(thrown) !== 'ENOENT') throw diskError(thrown, path);
  });
  await syncDir(dirname(path));
}

/** With O_NOFOLLOW, opening a symbolic link fails with ELOOP. */
function diskError(thrown: unknown, path: string): BzzzError {
  if (thrown instanceof BzzzError) return thrown;
  if (systemCode(thrown) === 'ELOOP') {
    return new BzzzError('LOOSE_PERMISSIONS', `${path} is a symbolic link`, {
      hint: 'put the file itself there',
    });
  }
  const lack = systemCode(thrown) === 'EACCES' ? closedOnWay(path) : undefined;
  if (lack !== undefined) return noPermission(lack);
  return new BzzzError('DISK_FAILED', `the file system refuses ${path}`, { cause: thrown });
}

const noPermission = ({ path, why, hint }: Lack): BzzzError =>
  new BzzzError('DISK_FAILED', `no permission for ${path}`, { why, hint });

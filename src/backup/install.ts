/**
 * Replaces the contents of a data directory, for `bzzz restore` and `bzzz snapshot restore`. The new
 * contents are built in a subfolder and then renamed into place, so a bad file or a full disk leaves
 * the old ones untouched. The identity key leaves first and arrives last, so no daemon can start on
 * a mixture.
 *
 * | folder left by a kill        | step               | the next restore                       |
 * | ---------------------------- | ------------------ | -------------------------------------- |
 * | `restore.new`                | building           | deletes it                             |
 * | `restore.old`                | moving data aside  | adds the rest; it becomes `replaced-N` |
 * | `restore.ID`, with identity  | moving data in     | deletes it, and what has left it       |
 * | `restore.ID`, empty          | finished           | succeeds, if it has the same ID        |
 * @module
 */
import { mkdir, readdir, rename, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { taggedHashHex } from '../base/bytes.ts';
import { BzzzError, errorText, toBzzzError } from '../base/errors.ts';
import { type DataDirPaths, dataDirPaths, exists } from '../storage/datadir.ts';
import { formatFile, migrateDataDir } from '../storage/format.ts';
import { requireUnlocked } from '../storage/integrity.ts';
import { clearFailure } from '../storage/last-failure.ts';
import { openStore, type Store } from '../storage/store.ts';
import { syncDir } from '../system/atomic-write.ts';

export interface InstallOptions {
  /** Identifies the file and the arguments, so that a repeated command is recognized. */
  readonly id: string;
  /** Whether to move existing data aside. */
  readonly force: boolean;
}

const BUILT = /^restore\.[0-9a-f]{16}$/;

const remove = (path: string): Promise<void> => rm(path, { recursive: true, force: true });

/** The files that make a directory a host, in the order in which they are moved aside. */
const hostFiles = (paths: DataDirPaths): string[] => [
  paths.identityKey,
  paths.invitation,
  paths.setup,
  paths.shareKey,
  paths.db,
  formatFile(paths.db),
  paths.genesis,
];

async function existing(paths: readonly string[]): Promise<string[]> {
  const found = await Promise.all(paths.map(exists));
  return paths.filter((_, i) => found[i]);
}

/**
 * @param build fills a new data directory and its store, durably. It returns the paths of any other
 * files to move aside, besides the host's data and the files that the new directory replaces.
 * @returns the folder to which existing files were moved, if there were any.
 * @throws ALREADY_INITIALISED if the directory holds a node and `force` is not set; STORE_LOCKED if
 * a daemon or another restore is using it; DISK_FAILED; the errors of `build`.
 */
export async function installDataDir(
  paths: DataDirPaths,
  { id, force }: InstallOptions,
  build: (staged: DataDirPaths, store: Store) => Promise<readonly string[]>,
): Promise<string | undefined> {
  const built = join(paths.dir, `restore.${taggedHashHex('bzzz/restore/1', id).slice(0, 16)}`);
  const aside = await whileLocked(paths.dir, async () => {
    if (!force && (await exists(built)) && (await readdir(built)).length === 0) {
      if (await exists(paths.identityKey)) return undefined;
    }
    const staged = dataDirPaths(join(paths.dir, 'restore.new'));
    await remove(staged.dir);
    await discardInterrupted(paths);
    await checkReplaceable(paths, force, await exists(paths.socket));
    try {
      await mkdir(staged.dir, { mode: 0o700 });
      const store = await openStore(staged.db, 'create', { isBulkLoad: true });
      const obsolete = await build(staged, store)
        .then(async (paths) => {
          await migrateDataDir(store.root, staged.db);
          return paths;
        })
        .finally(() => store.close());
      await checkReplaceable(paths, force, true);
      return await swap(paths, staged, built, obsolete);
    } finally {
      await remove(staged.dir);
    }
  }).catch((thrown: unknown) => {
    throw explain(toBzzzError(thrown, 'DISK_FAILED'), paths.dir);
  });
  await clearFailure(paths.dir);
  await remove(built);
  return aside;
}

/** LevelDB reports a full disk only as text. */
const explain = (error: BzzzError, dir: string): BzzzError =>
  /no space left|quota exceeded/i.test(errorText(error))
    ? new BzzzError('DISK_FAILED', `not enough disk space to restore into ${dir}`, {
        why: 'nothing was changed; the restored data must fit beside any existing data',
        hint: 'free up disk space, and run the command again',
      })
    : error;

/** Node has no file locks, so an empty database serves as one. The system frees it after a kill. */
async function whileLocked<T>(dir: string, work: () => Promise<T>): Promise<T> {
  const folder = join(dir, 'restore.lock');
  const acquire = (): Promise<Store> =>
    openStore(join(folder, 'db'), 'create').catch(async (thrown: unknown) => {
      if (toBzzzError(thrown).code !== 'STORE_LOCKED') await remove(folder);
      throw thrown;
    });
  // The first attempt fails if a killed process left a partial database.
  const lock = await acquire().catch(acquire);
  try {
    return await work();
  } finally {
    await lock.close();
    await remove(folder);
  }
}

async function discardInterrupted(paths: DataDirPaths): Promise<void> {
  for (const name of (await readdir(paths.dir)).filter((one) => BUILT.test(one))) {
    const built = dataDirPaths(join(paths.dir, name));
    if ((await exists(built.identityKey)) && !(await exists(paths.identityKey))) {
      for (const path of hostFiles(paths)) {
        if (!(await exists(join(built.dir, basename(path))))) await remove(path);
      }
    }
    await remove(built.dir);
  }
}

/** @param checkForDaemon whether to test the lock of the store, which rotates LevelDB's file `LOG`. */
async function checkReplaceable(
  paths: DataDirPaths,
  force: boolean,
  checkForDaemon: boolean,
): Promise<void> {
  const found = await existing(hostFiles(paths));
  if (found.length > 0 && !force) {
    throw new BzzzError('ALREADY_INITIALISED', `${paths.dir} already contains host data`, {
      why: `found ${found.map((path) => basename(path)).join(', ')}`,
      hint: 'restore into an empty directory, or use --force to move the existing files aside',
    });
  }
  if (checkForDaemon && found.includes(paths.db)) await requireUnlocked(paths.db);
}

/** Moves the old files aside and the staged ones in. If a rename fails, undoes the earlier ones. */
async function swap(
  paths: DataDirPaths,
  staged: DataDirPaths,
  built: string,
  obsolete: readonly string[],
): Promise<string | undefined> {
  const { dir } = paths;
  const moved: (readonly [from: string, to: string])[] = [];
  const move = async (from: string, to: string): Promise<void> => {
    await rename(from, to);
    moved.push([from, to]);
    await syncDir(dir);
  };
  const old = join(dir, 'restore.old');
  const archive = async (): Promise<string> => {
    let n = 1;
    while (await exists(join(dir, `replaced-${n}`))) n++;
    await move(old, join(dir, `replaced-${n}`));
    return join(dir, `replaced-${n}`);
  };
  const identity = basename(paths.identityKey);
  const arriving = [...(await readdir(staged.dir)).filter((name) => name !== identity), identity];
  const leaving = await existing([
    ...new Set([...hostFiles(paths), ...obsolete, ...arriving.map((name) => join(dir, name))]),
  ]);
  const inOld = (path: string): string => join(old, basename(path));
  // If the directory was set up again after a kill, `old` has the files of a different host.
  if ((await existing(leaving.map(inOld))).length > 0) await archive();
  moved.length = 0;
  try {
    if (leaving.length > 0) await mkdir(old, { mode: 0o700, recursive: true });
    for (const path of leaving) await move(path, inOld(path));
    const aside = (await exists(old)) ? await archive() : undefined;
    await move(staged.dir, built);
    for (const name of arriving) await move(join(built, name), join(dir, name));
    return aside;
  } catch (thrown) {
    for (const [from, to] of moved.toReversed()) await rename(to, from);
    throw thrown;
  }
}

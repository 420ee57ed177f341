/**
 * `get` into a local directory. Any host can choose the stored names, so they are confined to that
 * directory: they contain no `..`, and no symbolic link inside it is followed. Local files that the
 * store lacks are kept. Local changes are never overwritten without `--force`.
 * @module
 */

import { createReadStream, type Stats } from 'node:fs';
import { lstat, mkdir, stat } from 'node:fs/promises';
import { ChunkReader } from '../../../base/chunk-reader.ts';
import { BzzzError, type ErrorCode, systemCode, toBzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { forEachConcurrently } from '../../../base/worker-pool.ts';
import { ignoreMissing } from '../../../system/atomic-write.ts';
import { peekPreamble } from '../../../ucxl/encrypted/preamble.ts';
import { ENCRYPTED_TYPE } from '../../../ucxl/encrypted/type.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { displayName } from '../../terminal/file-arguments.ts';
import { failure, writeOutput } from '../../terminal/output-file.ts';
import { protectInputs } from '../../terminal/own-input.ts';
import { tryStat } from '../../terminal/stream-files.ts';
import { listingWarnings, type Problem, requireNoProblems, runBatch, WORKERS } from './batch.ts';
import {
  filesBelow,
  missingDirectory,
  parentsOf,
  pathBelow,
  type StoredFile,
} from './directories.ts';
import { findVersion, timeOption } from './find-version.ts';
import { contentHashOf, localPath, unreadable } from './local-files.ts';
import {
  conflictError,
  isSameStream,
  openContent,
  type ReadFlags,
  streamContent,
  withPin,
} from './read.ts';

interface TreeOptions extends ReadFlags {
  readonly out: string;
  readonly at?: string;
  readonly sealed?: boolean;
  readonly force?: boolean;
}

interface Source {
  readonly address: string;
  /** Null for a deletion that has conflicts, and with `error`. */
  readonly pin: string | null;
  /** Set if the latest version was requested, and is ambiguous. */
  readonly conflicts?: number | undefined;
  /** Set if the requested version was dropped. */
  readonly error?: BzzzError;
}

interface Item extends Source {
  readonly relative: string;
}

const MOVE_AWAY = 'move it away, or specify another directory with --out';
const RENAME = 'rename the stored file with `bzzz put NEW --copy OLD` and `bzzz rm OLD`';
/** How many of the latest versions a local file is compared with. */
const COMPARED_VERSIONS = { byHash: 1_000, decrypted: 32 };
const UNREADABLE: readonly ErrorCode[] = [
  'NOT_FOUND',
  'GONE',
  'NOT_A_READER',
  'UNAUTHORISED',
  'BAD_MESSAGE',
];

export async function getTree(
  context: Context,
  client: ControlClient,
  directory: string,
  options: TreeOptions,
): Promise<void> {
  const { out } = options;
  const time = options.at === undefined ? undefined : timeOption('--at', options.at);
  const listing = await filesBelow(client, directory, { removed: true });
  const sources =
    time === undefined
      ? latestSources(listing.files, options)
      : await sourcesAt(client, listing.files, time);
  if ((time === undefined ? sources : listing.files).length === 0)
    throw await missingDirectory(client, directory);
  // The listing has chosen each content by its hash, so reading it needs no quorum.
  const reader = client.withConsistency(false);
  const items: Item[] = [];
  const skipped: Problem[] = [];
  for (const source of sources) {
    const relative = pathBelow(directory, source.address);
    if (relative !== undefined) items.push({ ...source, relative });
    else skipped.push({ file: source.address, reason: 'has no valid file name' });
  }
  const directories = new Set(items.flatMap(({ relative }) => parentsOf(relative)));
  const files = items.map(({ relative }) => relative).filter((one) => !directories.has(one));
  await prepareTarget(context, out, [...directories], files);
  const twins = Map.groupBy(
    files.map((one) => localPath(out, one)),
    (file) => file.toUpperCase(),
  );
  await runBatch(context, {
    directory,
    verb: 'copied',
    items,
    skipped,
    incomplete:
      skipped.length === 0
        ? undefined
        : new BzzzError('CONFLICT', 'some stored files have no valid file name', {
            hint:
              time === undefined ? RENAME : 'copy each with `bzzz get PATH --at TIME --out FILE`',
          }),
    warnings: listingWarnings(listing),
    continuesAfter: [...UNREADABLE, 'CONFLICT', 'DISK_FAILED'],
    async work(item) {
      const { address, pin, conflicts = 0, error } = item;
      if (error !== undefined) throw error;
      if (pin === null || conflicts > 0) throw conflictError(address, conflicts, '--at');
      if (directories.has(item.relative)) throw bothError(address);
      const file = localPath(out, item.relative);
      await requireOwnFile(file, twins.get(file.toUpperCase()) ?? []);
      const isWritten = await download(context, reader, { address, pin }, file, options);
      return isWritten ? { pin, file } : undefined;
    },
  });
}

/** Returns the local path for a single file that keeps its name. */
export async function fileInDirectory(
  context: Context,
  out: string,
  name: string,
): Promise<string> {
  await prepareTarget(context, out, [], [name]);
  return localPath(out, name);
}

const bothError = (address: string): BzzzError =>
  new BzzzError('CONFLICT', `${displayName(address)} is both a file and a directory`, {
    why: 'a local file system cannot hold both, so only the directory is copied',
    hint: RENAME,
  });

const latestSources = (files: readonly StoredFile[], { stale }: ReadFlags): readonly Source[] =>
  files
    .map(({ address, pin, conflicts }) => ({ address, pin, ...(!stale && { conflicts }) }))
    .filter(({ pin, conflicts }) => pin !== null || conflicts !== undefined);

/** Returns the content that each file had at `time`. */
async function sourcesAt(
  client: ControlClient,
  files: readonly StoredFile[],
  time: string,
): Promise<Source[]> {
  const sources: Source[] = [];
  await forEachConcurrently(files, WORKERS, async (latest) => {
    const { address } = latest;
    try {
      const isCurrent = latest.time <= time;
      const { pin } = isCurrent
        ? latest
        : (await findVersion(client, address, '--at', time)).version;
      if (pin !== null) sources.push({ address, pin });
    } catch (thrown) {
      const error = toBzzzError(thrown);
      if (error.details.dropped === true) sources.push({ address, pin: null, error });
      // Out of range means that the file did not exist yet.
      else if (error.code !== 'TEMPORAL_OUT_OF_RANGE') throw thrown;
    }
  });
  return sources;
}

/**
 * Checks that nothing is in the way, and then creates the directories. `out` itself may be a
 * symbolic link, because the user named it.
 * @param directories lists each parent before its children.
 */
async function prepareTarget(
  context: Context,
  out: string,
  directories: readonly string[],
  files: readonly string[],
): Promise<void> {
  const problems: Problem[] = [];
  const check = async (
    file: string,
    kind: Kind,
    inspect: (path: string) => Promise<Stats> = lstat,
  ): Promise<void> => {
    const reason = await inspect(file).then(
      (info) => obstacle(info, kind),
      // A parent that is not a directory has been reported already.
      (thrown) =>
        /^ENO(?:ENT|TDIR)$/.test(systemCode(thrown)) ? undefined : unreadable(file, thrown).reason,
    );
    if (reason !== undefined) problems.push({ file, reason });
  };
  await check(out, 'directory', stat);
  for (const one of directories) await check(localPath(out, one), 'directory');
  for (const one of files) await check(localPath(out, one), 'regular file');
  requireNoProblems(context, 'CONFLICT', problems, MOVE_AWAY);
  for (const path of [out, ...directories.map((one) => localPath(out, one))]) {
    await mkdir(path, { recursive: true }).catch(failure(path, {}));
  }
}

type Kind = 'directory' | 'regular file';

function obstacle(info: Stats, wanted: Kind): string | undefined {
  if (info.isSymbolicLink()) return 'is a symbolic link, which could lead out of the directory';
  const isWanted = wanted === 'directory' ? info.isDirectory() : info.isFile();
  return isWanted ? undefined : `exists and is not a ${wanted}`;
}

/**
 * @returns false if the file already has the content.
 * @throws CONFLICT if the file has content that is not stored, unless `force` is set.
 */
async function download(
  context: Context,
  client: ControlClient,
  { address, pin }: { readonly address: string; readonly pin: string },
  file: string,
  { sealed = false, force = false }: TreeOptions,
): Promise<boolean> {
  const found = await lstat(file).catch(ignoreMissing).catch(failure(file, {}));
  // A file that cannot be read counts as different.
  const hash =
    found === undefined || found.size > LIMITS.chunkedBytes
      ? undefined
      : await contentHashOf(file, context.signal).catch(() => undefined);
  if (hash === pin && (sealed || !(await looksEncrypted(file)))) return false;
  const open = () => openContent(client, { address: withPin(address, pin) }, sealed);
  let content = await open();
  const secret = content.isEncrypted && !sealed;
  try {
    if (hash !== undefined && (secret || hash === pin)) {
      if (await isSameStream(content.parts, () => createReadStream(file))) return false;
      content = await open();
    }
    if (found && !force && !(hash && (await isStoredVersion(client, address, file, hash)))) {
      throw new BzzzError('CONFLICT', `${file} has content that is not stored`, {
        why: 'it matches no recent version that is still readable, so replacing it would lose data',
        hint: 'store it with `bzzz put`, move it away, or add --force to replace it',
      });
    }
    if (found) await protectInputs(context, file);
    await writeOutput(context, file, content.parts, {
      secret,
      umask: true,
      inTree: true,
      create: found === undefined,
      hint: 'check the permissions and the free space',
    });
    return true;
  } finally {
    await content.close();
  }
}

/** Whether a local file with this content hash is an unmodified copy of a recent version. */
async function isStoredVersion(
  client: ControlClient,
  address: string,
  file: string,
  hash: string,
): Promise<boolean> {
  const query = { address, limit: COMPARED_VERSIONS.byHash };
  const history = await client.invoke('GET /v1/records/history', { query });
  const versions = history.flatMap((one) => [one, ...one.siblings]).reverse();
  if (versions.some(({ pin, dropped, purged }) => pin === hash && !dropped && !purged)) return true;
  const encrypted = versions.flatMap(({ pin, type }) =>
    pin && type === ENCRYPTED_TYPE ? pin : [],
  );
  for (const pin of encrypted.slice(0, COMPARED_VERSIONS.decrypted)) {
    const plaintext = streamContent(client, { address: withPin(address, pin) });
    try {
      if (await isSameStream(plaintext, () => createReadStream(file))) return true;
    } catch (thrown) {
      // A version that this client cannot read cannot be compared.
      if (!UNREADABLE.includes(toBzzzError(thrown).code)) throw thrown;
    }
  }
  return false;
}

/**
 * Checks that names that differ only in case are separate local files. If the file does not exist
 * yet, only one of the downloads can create it.
 * @throws CONFLICT.
 */
async function requireOwnFile(file: string, twins: readonly string[]): Promise<void> {
  const inode = async (path: string) => (await tryStat(path))?.ino;
  const own = twins.length < 2 ? undefined : await inode(file);
  for (const twin of own === undefined ? [] : twins) {
    if (twin === file || (await inode(twin)) !== own) continue;
    throw new BzzzError('CONFLICT', `${file} and ${twin} are the same local file`, {
      why: 'the file system ignores the case of names',
      hint: RENAME,
    });
  }
}

/** An earlier `get --sealed` leaves files that have the stored hash, but are not the plaintext. */
async function looksEncrypted(file: string): Promise<boolean> {
  const reader = new ChunkReader(createReadStream(file));
  try {
    return (await peekPreamble(reader)) !== undefined;
  } finally {
    await reader.close();
  }
}

/**
 * `put` for a local directory. It checks every file and compares it with the stored version before
 * it writes the first one. Stored files that the directory lacks are kept.
 * @module
 */

import { createReadStream } from 'node:fs';
import { Readable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { scopeLabel } from '../../../auth/scope-label.ts';
import type { PeerId } from '../../../base/brands.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { sizeText } from '../../../base/size-text.ts';
import { forEachConcurrently } from '../../../base/worker-pool.ts';
import { describeRefusals } from '../../../dht/refusal.ts';
import type { PutResponse } from '../../../schemas/schemas.ts';
import { checkDecision } from '../../../ucxl/decisions/decision.ts';
import { DECISION_TYPE } from '../../../ucxl/decisions/names.ts';
import { ENCRYPTED_TYPE } from '../../../ucxl/encrypted/type.ts';
import { addressBelow, patternBelow } from '../../../ucxl/file-paths.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { namesOrIds } from '../../terminal/host-names.ts';
import { listingWarnings, type Problem, requireNoProblems, runBatch, WORKERS } from './batch.ts';
import {
  directoryName,
  filesAbove,
  filesBelow,
  isMissing,
  parentsOf,
  pathBelow,
  type StoredFile,
} from './directories.ts';
import { checkExcludes } from './exclude.ts';
import { contentHashOf, IS_LINK, type LocalFile, scanTree } from './local-files.ts';
import { isSameStream, readersOf, streamContent, withPin } from './read.ts';
import type { Lifetime } from './versions.ts';

interface TreeUpload extends Lifetime {
  /** The local directory. */
  readonly source: string;
  /** The address of the stored directory. */
  readonly directory: string;
  readonly exclude: readonly string[];
  readonly type: string | undefined;
  /** The value of `--for`. */
  readonly readers: readonly PeerId[] | 'all' | undefined;
  /** The size limit of a file, which is lower if it is encrypted. */
  readonly maxBytes: number;
  store(address: string, file: string): Promise<PutResponse>;
}

interface Item extends LocalFile {
  readonly address: string;
  /** The path below the stored directory, in NFC. */
  readonly key: string;
}

export async function putTree(
  context: Context,
  client: ControlClient,
  upload: TreeUpload,
): Promise<void> {
  const { source, directory } = upload;
  const { files, skipped, problems } = await scanTree(source, upload.exclude, context.signal);
  checkExcludes(
    source,
    upload.exclude,
    files.map(({ relative }) => relative),
  );
  const all = await checkFiles(upload, files, problems);
  requireNoProblems(context, 'BAD_USAGE', problems, 'fix the files, or skip them with --exclude');

  const { stored, warnings } = await storedFiles(context, client, directory, all);
  const unchanged = new Set<Item>();
  const encrypted: Problem[] = [];
  await forEachConcurrently(all, WORKERS, async (item) => {
    const before = stored.get(item.key);
    const state = before && (await compare(context, client, upload, item, before, warnings));
    if (state === 'same') unchanged.add(item);
    if (state !== 'encrypted' || upload.readers !== undefined) return;
    encrypted.push({ file: item.file, reason: 'would replace an encrypted file with plain text' });
  });
  const hint = 'store these files with --for first, or skip them with --exclude';
  requireNoProblems(context, 'REFUSED_BY_POLICY', encrypted, hint);

  const nameOf = await namesOrIds(context, client);
  await runBatch(context, {
    directory,
    verb: 'copied',
    items: all.filter((item) => !unchanged.has(item)),
    unchanged: [...unchanged],
    skipped,
    // Empty directories, sockets and pipes have no content to lose.
    incomplete: skipped.some(({ reason }) => reason === IS_LINK)
      ? new BzzzError('CONFLICT', 'symbolic links cannot be stored', {
          hint: 'skip them with --exclude, or replace them with copies',
        })
      : undefined,
    warnings,
    continuesAfter: ['NOT_FOUND', 'DISK_FAILED', 'TOO_LARGE', 'BAD_USAGE'],
    async work({ address, file }) {
      const done = await upload.store(address, file);
      if (done.holders.length < 2) warnings.add('some files are stored only on this host');
      if (done.refusals?.length) warnings.add(describeRefusals(done.refusals, nameOf).why);
      return { ...done, file };
    },
  });
}

/** Gives each file its address, and adds those that cannot be stored to `problems`. */
async function checkFiles(
  { directory, maxBytes, type }: TreeUpload,
  files: readonly LocalFile[],
  problems: Problem[],
): Promise<readonly Item[]> {
  const items = new Map<string, Item>();
  for (const one of files) {
    const { file, relative, size } = one;
    const key = relative.normalize('NFC');
    if (size > maxBytes) {
      problems.push({ file, reason: `exceeds the limit of ${sizeText(maxBytes)}` });
    } else if (items.has(key)) {
      problems.push({ file, reason: 'differs from another name only in Unicode normalization' });
    }
    try {
      items.set(key, { ...one, key, address: addressBelow(directory, relative) });
      if (type === DECISION_TYPE) await checkDecision(createReadStream(file));
    } catch (thrown) {
      const { message, details } = toBzzzError(thrown);
      problems.push({ file, reason: `cannot be stored: ${details.allowed ?? message}` });
    }
  }
  return [...items.values()];
}

function cannotCompare({ login }: ControlClient, scope: string, permission: string): string {
  const cause = login
    ? `you lack the permission ${permission}`
    : `the token lacks the scope ${scope}`;
  return `${cause}, so unchanged files get new versions too`;
}

/**
 * Returns the stored files by their path below the directory.
 * @throws CONFLICT if the copy would make a path both a file and a directory.
 */
async function storedFiles(
  context: Context,
  client: ControlClient,
  directory: string,
  items: readonly Item[],
) {
  const stored = new Map<string, StoredFile>();
  const listing = await filesBelow(client, directory).catch((thrown: unknown) => {
    if (toBzzzError(thrown).code !== 'UNAUTHORISED') throw thrown;
  });
  if (listing === undefined) {
    const permission = scopeLabel(`read:${patternBelow(directory)}`);
    return { stored, warnings: new Set([cannotCompare(client, 'read', permission)]) };
  }
  for (const one of listing.files) {
    const path = pathBelow(directory, one.address);
    if (path !== undefined) stored.set(path, one);
  }
  const directories = new Set([...stored.keys()].flatMap(parentsOf));
  const above = stored.size > 0 ? [] : await filesAbove(client, directory);
  const newDirectories = new Set(items.flatMap(({ key }) => parentsOf(key)));
  const storedPath = (key: string): string => `${directoryName(directory)}${key}`;
  const inside = [...newDirectories].filter((one) => stored.has(one) && !directories.has(one));
  const problems = [
    ...[...above, ...inside.map(storedPath)].map((file) => ({
      file,
      reason: 'is a file in the store, not a directory',
    })),
    ...items
      .filter(({ key }) => directories.has(key) && !stored.has(key))
      .map(({ key }) => ({
        file: storedPath(key),
        reason: 'is a directory in the store, not a file',
      })),
  ];
  const hint = 'delete it from the store with `bzzz rm -r`, or specify another path';
  requireNoProblems(context, 'CONFLICT', problems, hint);
  return { stored, warnings: listingWarnings(listing) };
}

/** Reads all of a content, because any block of it can be lost although its version remains. */
async function isAvailable(client: ControlClient, address: string): Promise<boolean> {
  try {
    await finished(Readable.from(streamContent(client, { address }, true)).resume());
    return true;
  } catch (thrown) {
    // The daemon ends a response at a missing block. If the daemon is really down, the following
    // write fails.
    if (isMissing(thrown) || toBzzzError(thrown).code === 'DAEMON_UNREACHABLE') return false;
    throw thrown;
  }
}

/** Compares content, type, readers and lifetime. `encrypted` means that an encrypted file differs. */
async function compare(
  { signal }: Context,
  client: ControlClient,
  { type, readers, keep, ttlMs }: TreeUpload,
  { file, size }: Item,
  { address, pin, conflicts }: StoredFile,
  warnings: Set<string>,
): Promise<'same' | 'different' | 'encrypted'> {
  if (conflicts !== undefined) return 'different';
  const encrypts = Array.isArray(readers);
  const isSameHash = !encrypts && (await contentHashOf(file, signal)) === pin;
  // This also fails if small content is lost.
  const found = await client
    .invoke('GET /v1/records/resolve', { query: { address } })
    .catch((thrown: unknown) => {
      if (!isMissing(thrown)) throw thrown;
    });
  if (found === undefined) return 'different';
  // Only a write renews a TTL, ends it, or changes `keep`.
  if ((ttlMs ?? found.ttlMs) !== undefined || (keep ?? found.keep) !== found.keep)
    return found.type === ENCRYPTED_TYPE ? 'encrypted' : 'different';
  if (isSameHash && (type ?? found.type) === found.type) {
    // Large content is local only if the host has every block.
    const isComplete = size <= LIMITS.contentBytes || found.source === 'local';
    return isComplete || (await isAvailable(client, address)) ? 'same' : 'different';
  }
  if (found.type !== ENCRYPTED_TYPE || readers === 'all') return 'different';
  if (
    encrypts &&
    (await readersOf(client, withPin(address, found.pin)))?.join() !== readers.join()
  ) {
    return 'encrypted';
  }
  // Encryption is randomized, so only the plaintexts can be compared.
  const plaintext = streamContent(client, { address: withPin(address, found.pin) });
  try {
    return (await isSameStream(plaintext, () => createReadStream(file))) ? 'same' : 'encrypted';
  } catch (thrown) {
    const { code } = toBzzzError(thrown);
    if (code === 'UNAUTHORISED') {
      warnings.add(cannotCompare(client, 'operate', 'unseal:PATH'));
    } else if (code !== 'NOT_A_READER' && code !== 'BAD_MESSAGE' && !isMissing(thrown)) {
      throw thrown;
    }
    return 'encrypted';
  }
}

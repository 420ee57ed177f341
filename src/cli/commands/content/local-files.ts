/**
 * The local side of a tree copy: walks a directory, and compares a file with stored content.
 * @module
 */
import { isUtf8 } from 'node:buffer';
import { constants, createReadStream } from 'node:fs';
import { access, lstat, readdir } from 'node:fs/promises';
import { contentPin } from '../../../base/codec.ts';
import { errorText } from '../../../base/errors.ts';
import { systemReason } from '../../../base/system-reason.ts';
import { encodeBlockList, rootOf, splitIntoBlocks } from '../../../dht/blocks/list.ts';
import { splitBySize } from '../../../ucxl/content.ts';
import type { Problem } from './batch.ts';
import { excludeFilter } from './exclude.ts';

export interface LocalFile {
  /** The path to open. */
  readonly file: string;
  /** The path below the directory. */
  readonly relative: string;
  readonly size: number;
}

export const IS_LINK = 'is a symbolic link';

interface LocalTree {
  readonly files: LocalFile[];
  readonly skipped: Problem[];
  readonly problems: Problem[];
}

/** Unlike `path.join`, keeps a `..`, whose meaning depends on symbolic links. */
export const localPath = (directory: string, relative: string): string =>
  `${directory.replace(/\/+$/, '')}/${relative}`;

export const unreadable = (file: string, thrown: unknown): Problem => ({
  file,
  reason: `cannot be read: ${systemReason(thrown, file) ?? errorText(thrown)}`,
});

/**
 * Finds the regular files below a directory. It follows no symbolic links, because one could lead
 * to a private file elsewhere, and every host can read what is stored.
 * @param excluded patterns as in `.gitignore`.
 */
export async function scanTree(
  root: string,
  excluded: readonly string[],
  signal: AbortSignal,
): Promise<LocalTree> {
  const tree: LocalTree = { files: [], skipped: [], problems: [] };
  const isExcluded = excludeFilter(excluded);
  const visit = async (file: string, relative: string): Promise<void> => {
    const info = relative === '' ? undefined : await lstat(file);
    if (info?.isFile()) {
      await access(file, constants.R_OK);
      tree.files.push({ file, relative, size: info.size });
    } else if (info === undefined || info.isDirectory()) {
      await visitChildren(file, relative === '' ? '' : `${relative}/`);
    } else {
      const reason = info.isSymbolicLink() ? IS_LINK : 'is not a regular file';
      tree.skipped.push({ file, reason });
    }
  };
  const visitChildren = async (directory: string, prefix: string): Promise<void> => {
    const entries = await readdir(directory, { encoding: 'buffer', withFileTypes: true });
    if (entries.length === 0)
      tree.skipped.push({ file: directory, reason: 'is an empty directory' });
    for (const entry of entries.sort((a, b) => Buffer.compare(a.name, b.name))) {
      signal.throwIfAborted();
      const { name } = entry;
      const [file, relative] = [localPath(directory, `${name}`), `${prefix}${name}`];
      if (isExcluded(entry.isDirectory() ? `${relative}/` : relative)) continue;
      if (isUtf8(name)) await tryVisit(file, relative);
      else tree.problems.push({ file, reason: 'has a name that is not valid UTF-8' });
    }
  };
  const tryVisit = (file: string, relative: string): Promise<void> =>
    visit(file, relative).catch((thrown: unknown) => {
      signal.throwIfAborted();
      tree.problems.push(unreadable(file, thrown));
    });
  await tryVisit(root, '');
  return tree;
}

/** Computes the content hash that a file would get if it were stored unencrypted. */
export async function contentHashOf(file: string, signal: AbortSignal): Promise<string> {
  const content = await splitBySize(createReadStream(file, { signal }));
  if (content.form === 'small') return contentPin(content.bytes);
  const chunks: string[] = [];
  let size = 0;
  for await (const block of splitIntoBlocks(content.parts)) {
    chunks.push(contentPin(block));
    size += block.length;
  }
  return rootOf(encodeBlockList({ size, chunks }));
}

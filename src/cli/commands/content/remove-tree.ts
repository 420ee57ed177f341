/**
 * `rm -r`, which deletes every file below a directory. Earlier versions remain readable.
 * @module
 */
import { counted } from '../../../base/counted.ts';
import { BzzzError } from '../../../base/errors.ts';
import { FILE_ROOT } from '../../../ucxl/file-paths.ts';
import type { ControlClient } from '../../terminal/client.ts';
import { confirm } from '../../terminal/confirm.ts';
import type { Context } from '../../terminal/context.ts';
import { displayName } from '../../terminal/file-arguments.ts';
import { listingWarnings, runBatch } from './batch.ts';
import {
  directoryArgument,
  directoryName,
  fileAt,
  filesBelow,
  isMissing,
  type Listing,
  missingDirectory,
  namesDirectory,
} from './directories.ts';
import { requireTreeFlags, type WriteFlags, writeQuery } from './versions.ts';

interface TreeFlags extends WriteFlags {
  readonly yes?: string;
}

interface Tree extends Listing {
  readonly directory: string;
}

/**
 * Lists the files that `rm -r` applies to. They include a file at the directory's own path, unless
 * the argument ends with a slash.
 * @param removed whether to include deleted files.
 * @returns undefined if the argument can only mean a single file.
 * @throws BAD_USAGE for the root without `--yes`, and for a path that ends with `..`; NOT_FOUND.
 */
export async function treeToRemove(
  client: ControlClient,
  text: string,
  flags: TreeFlags,
  removed = false,
): Promise<Tree | undefined> {
  const directory = await directoryArgument(client, text);
  // As in rm(1), these guard against a mistake such as "$UNSET/".
  if (directory === FILE_ROOT && flags.yes === undefined) {
    throw new BzzzError('BAD_USAGE', `refusing to delete "${text}"`, {
      why: 'it is the root of the file store',
      hint: 'to delete every file that has a path, add `--yes /`',
    });
  }
  if (/(?:^|\/)\.\.\/*$/.test(text)) {
    throw new BzzzError('BAD_USAGE', `refusing to delete "${text}"`, {
      why: 'it ends with ".."',
      hint: `specify the directory as ${directoryName(directory)}`,
    });
  }
  const { files, partial } = await filesBelow(client, directory, { removed });
  const isOnlyDirectory = namesDirectory(text);
  if (files.length === 0 && !isOnlyDirectory) return undefined;
  if (files.length === 0) throw await missingDirectory(client, directory);
  requireTreeFlags(flags);
  const own = isOnlyDirectory ? undefined : await fileAt(client, directory, { removed });
  return { directory, partial, files: own === undefined ? files : [own, ...files] };
}

export async function removeTree(
  context: Context,
  client: ControlClient,
  tree: Tree,
  flags: TreeFlags,
): Promise<void> {
  const { directory, files } = tree;
  const name = directoryName(directory);
  await confirm(context, flags.yes, async () => ({
    text: `${counted(files.length, 'file')} in ${name} will be deleted. Earlier versions remain readable, unless --keep or a retention policy drops them.\n`,
    subject: 'directory',
    names: [name, displayName(directory)],
  }));
  await runBatch(context, {
    directory,
    verb: 'deleted',
    items: files,
    warnings: listingWarnings(tree),
    continuesAfter: [],
    work: ({ address }) =>
      client
        .invoke('DELETE /v1/records', { query: { address, ...writeQuery(flags) } })
        .catch((thrown: unknown) => {
          // Another client has just deleted the file.
          if (isMissing(thrown)) return undefined;
          throw thrown;
        }),
  });
}

/**
 * The `get` command, which streams content to stdout, a file or a directory.
 * @module
 */

import { BzzzError } from '../../../base/errors.ts';
import { isPlainPath } from '../../../ucxl/file-paths.ts';
import { withByteProgress } from '../../terminal/byte-progress.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Context } from '../../terminal/context.ts';
import { addressArgument, fileNameOf, withPath } from '../../terminal/file-arguments.ts';
import { refuseOptions } from '../../terminal/option-rules.ts';
import { writeStdout } from '../../terminal/standard-streams.ts';
import { isPlainText, visibleContent } from '../../terminal/text.ts';
import { SLOW_MS, whileSlow } from '../../terminal/while-waiting.ts';
import {
  directoryArgument,
  isDirectory,
  mayBeDirectory,
  namesDirectory,
  onlyDirectory,
  withFileArgument,
} from './directories.ts';
import { addressAt } from './find-version.ts';
import { openContent, type ReadFlags, readingClient, readRecord, reportConflicts } from './read.ts';
import { isLocalDirectory } from './upload.ts';

export interface GetOptions extends ReadFlags {
  readonly at?: string;
  readonly fast?: boolean;
  readonly sealed?: boolean;
  readonly out?: string;
  readonly force?: boolean;
}

export async function get(context: Context, path: string, options: GetOptions): Promise<void> {
  const out = options.out === '-' ? undefined : options.out;
  if (context.json && options.out === '-') {
    throw new BzzzError('BAD_USAGE', '--out - cannot be used with --json', {
      hint: 'remove --json, and use `bzzz resolve --json` for the metadata',
    });
  }
  if (out === undefined) refuseOptions({ force: options.force }, 'without an output file');
  const client = await readingClient(context, options);
  if (out === undefined) {
    const hint = (quoted: string): string => `copy it with \`bzzz get ${quoted} --out DIR\``;
    return withFileArgument(
      client,
      path,
      (address) => getFile(context, client, address, options, out),
      hint,
    );
  }
  const directory = namesDirectory(path)
    ? await directoryArgument(client, path)
    : await saveFile(context, client, path, options, out);
  if (directory === undefined) return;
  const { getTree } = await import('./get-tree.ts');
  await getTree(context, client, directory, { ...options, out });
}

/**
 * Writes a file to `out`, or into it if it is a directory.
 * @returns the address of the stored directory instead, if `path` turns out to be one.
 */
async function saveFile(
  context: Context,
  client: ControlClient,
  path: string,
  options: GetOptions,
  out: string,
): Promise<string | undefined> {
  const address = await addressArgument(client, path);
  const removed = options.at !== undefined;
  if (options.force) {
    const directory = await onlyDirectory(client, address, { removed });
    if (directory !== undefined) return directory;
    throw new BzzzError('BAD_USAGE', '--force can only be used with a directory', {
      why: `${path} is a single file, or was not found`,
      hint: 'remove --force, or end the path of a directory with a slash',
    });
  }
  const keepsName = out.endsWith('/') || (await isLocalDirectory(out));
  try {
    await getFile(context, client, address, options, out, keepsName);
  } catch (thrown) {
    const directory = mayBeDirectory(thrown)
      ? await onlyDirectory(client, address, { removed })
      : undefined;
    if (directory === undefined) throw thrown;
    return directory;
  }
  if (keepsName && isPlainPath(path) && (await isDirectory(client, address))) {
    context.warn([`${path} is also a directory; to copy the files in it, specify ${path}/`]);
  }
  return undefined;
}

async function localFileFor(context: Context, address: string, directory: string): Promise<string> {
  const name = fileNameOf(address);
  if (name !== undefined)
    return (await import('./get-tree.ts')).fileInDirectory(context, directory, name);
  throw new BzzzError('BAD_USAGE', `${directory} is a directory`, {
    why: 'the content has no file name',
    hint: 'specify a file with --out',
  });
}

async function getFile(
  context: Context,
  client: ControlClient,
  file: string,
  options: GetOptions,
  out: string | undefined,
  keepsName = false,
): Promise<void> {
  const address = await addressAt(client, file, options.at);
  const query = { address, fast: options.fast === true ? 'true' : undefined };
  if (context.json && out === undefined) {
    const record = await readRecord(client, query, options.sealed);
    const reported = reportConflicts(context, file, record.conflicts);
    context.result(withPath({ ...record, ...reported }), () => '');
    return;
  }
  // On a terminal, the content itself shows the progress.
  const showsProgress = context.showsProgress && (out !== undefined || !context.io.out.isTTY);
  await withByteProgress(
    { showsProgress, io: context.io },
    'downloading',
    async (show) => {
      const opening = openContent(client, query, options.sealed, (bytes, total) =>
        show(bytes, { total }),
      );
      const { parts, isEncrypted, conflicts, close } = await whileSlow(
        context,
        opening,
        () => 'searching other hosts for the content...',
      );
      try {
        const reported = reportConflicts(context, file, conflicts);
        if (out === undefined)
          return await writeStdout(context, context.io.out.isTTY ? asText(context, parts) : parts);
        const { writeOutput } = await import('../../terminal/output-file.ts');
        const target = keepsName ? await localFileFor(context, file, out) : out;
        if (keepsName)
          await (await import('../../terminal/own-input.ts')).protectInputs(context, target);
        await writeOutput(context, target, parts, { secret: isEncrypted && !options.sealed });
        context.result(withPath({ address, file: target, ...reported }), () => '');
      } finally {
        await close();
      }
    },
    SLOW_MS,
  );
}

/** Escapes control characters. With those, any member could make the terminal type into the shell. */
async function* asText(
  context: Context,
  parts: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const decoder = new TextDecoder();
  let isExact = true;
  const escaped = (text: string): Uint8Array => {
    isExact &&= isPlainText(text);
    return Buffer.from(visibleContent(text));
  };
  for await (const part of parts) yield escaped(decoder.decode(part, { stream: true }));
  yield escaped(decoder.decode());
  if (!isExact)
    context.warn(['the content is not plain text; for the exact bytes, use --out FILE or a pipe']);
}

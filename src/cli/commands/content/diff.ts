/**
 * The `diff` command, which compares two versions of a file and prints a unified diff. It runs the
 * system's `diff`.
 * @module
 */

import { rmSync } from 'node:fs';
import { mkdtemp, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { counted } from '../../../base/counted.ts';
import { BzzzError, errorText } from '../../../base/errors.ts';
import { captureProgram, failureOf } from '../../../system/program.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Act } from '../../terminal/command.ts';
import type { Context } from '../../terminal/context.ts';
import type { Command } from '../../terminal/examples.ts';
import { beforeFatalSignal } from '../../terminal/fatal-signals.ts';
import { displayName, FILE_ARGUMENT, withPath } from '../../terminal/file-arguments.ts';
import { namesOrIds, userVia } from '../../terminal/host-names.ts';
import type { Side } from '../../terminal/merge.ts';
import { mebibytes, visible } from '../../terminal/text.ts';
import { fileAt, withFileArgument } from './directories.ts';
import { findVersion, VERSION_FORMS, type Version } from './find-version.ts';
import { conflictError, type ReadFlags, readingClient, readVersion, STALE } from './read.ts';

/** Larger versions are not downloaded. */
const MAX_COMPARED_BYTES = 8 * 1_048_576;

interface Comparison {
  readonly result: 'same' | 'text' | 'binary' | 'too-large';
  /** The unified diff. Present if the result is `text`. */
  readonly patch?: Buffer;
}

interface DiffFlags extends ReadFlags {
  readonly from?: string;
  readonly to?: string;
}

async function diff(
  context: Context,
  client: ControlClient,
  address: string,
  flags: DiffFlags,
): Promise<void> {
  const { version: to } = await findVersion(client, address, '--to', flags.to ?? 'latest');
  if ((flags.to ?? 'latest') === 'latest') {
    const { conflicts } = (await fileAt(client, address, { removed: true })) ?? {};
    if (conflicts !== undefined) throw conflictError(address, conflicts, '--to');
  }
  const from =
    flags.from === undefined
      ? await parentOf(client, address, to)
      : (await findVersion(client, address, '--from', flags.from)).version;
  const nameOf = await namesOrIds(context, client);
  const name = displayName(address);
  // `patch` takes the text before the tab as the file name.
  const labelOf = (one: Version | undefined): string => {
    if (one === undefined) return '/dev/null';
    const file = one.deleted ? '/dev/null' : name;
    return `${file}\tversion ${one.version} by ${userVia(one.by, nameOf(one.author))}, ${one.time}`;
  };
  const sideOf = async (one: Version | undefined): Promise<Side> => ({
    label: labelOf(one),
    text: one === undefined ? Buffer.alloc(0) : await readVersion(client, address, one),
  });
  const { result, patch } = await compare(context, [from, to], sideOf);
  if (context.json) {
    const versions = { from: from === undefined ? null : metadataOf(from), to: metadataOf(to) };
    const document = { address, ...versions, result, diff: patch?.toString() ?? null };
    return context.result(withPath(document), () => '');
  }
  const both = `${versionText(from)} and ${versionText(to)}`;
  if (patch !== undefined) context.data(context.io.out.isTTY === true ? forTerminal(patch) : patch);
  else if (result === 'binary') context.data(`binary files differ: ${both}\n`);
  else if (result === 'same') context.inform('no differences');
  else context.data(`files over ${mebibytes(MAX_COMPARED_BYTES)} are not compared: ${both}\n`);
}

/** Drops the conflicting versions from a version that is also a history entry. */
const metadataOf = (one: Version): object => ({ ...one, siblings: undefined });

function versionText(one: Version | undefined): string {
  if (one === undefined) return 'no file';
  return `version ${one.version} (${one.deleted ? 'deleted' : counted(one.size, 'byte')})`;
}

/** Escapes control characters other than tabs and newlines, because any host can write a file. */
const forTerminal = (patch: Buffer): string => patch.toString().replaceAll(/[^\t\n]+/g, visible);

/** Returns the version that `child` replaced, or undefined for a first version. */
async function parentOf(
  client: ControlClient,
  address: string,
  child: Version,
): Promise<Version | undefined> {
  if (child.version === 1) return undefined;
  const { entry } = await findVersion(client, address, '--to', `${child.version - 1}`);
  const [parent] = child.parents;
  if (parent === undefined) return entry;
  // If the parent was a retried write, the history may list it under another number.
  const found = [entry, ...entry.siblings].find(({ id }) => id === parent);
  return found ?? (await findVersion(client, address, '--from', parent)).version;
}

async function compare(
  context: Context,
  [from, to]: readonly [Version | undefined, Version],
  sideOf: (version: Version | undefined) => Promise<Side>,
): Promise<Comparison> {
  if (from?.pin === to.pin) return { result: 'same' };
  if (Math.max(from?.size ?? 0, to.size) > MAX_COMPARED_BYTES) return { result: 'too-large' };
  const [before, after] = [await sideOf(from), await sideOf(to)];
  if (before.text.equals(after.text)) return { result: 'same' };
  if (before.text.includes(0) || after.text.includes(0)) return { result: 'binary' };
  return { result: 'text', patch: await unifiedDiff(before, after, context.callTimeoutMs(0)) };
}

/** The texts may have been decrypted, so their temporary files are private and always deleted. */
async function unifiedDiff(before: Side, after: Side, timeoutMs: number): Promise<Buffer> {
  const folder = await mkdtemp(join(tmpdir(), 'bzzz-diff-'));
  const cleanUp = (): void => rmSync(folder, { recursive: true, force: true });
  const stopListening = beforeFatalSignal(cleanUp, () => false);
  try {
    const [older, newer] = [join(folder, 'before'), join(folder, 'after')];
    await Promise.all([writeFile(older, before.text), writeFile(newer, after.text)]);
    const args = ['-a', '-u', '-L', before.label, '-L', after.label, older, newer];
    // In the worst case, each byte of both texts is a line and gets a prefix.
    const limits = { maxBytes: 5 * MAX_COMPARED_BYTES, timeoutMs };
    const { exit, stdout, stderr } = await captureProgram('diff', args, limits).catch((cause) => {
      throw diffError(errorText(cause));
    });
    if (exit.code === 1) return stdout;
    throw diffError(stderr.toString().trim() || `diff: ${failureOf(exit)}`);
  } finally {
    stopListening();
    cleanUp();
  }
}

const diffError = (why: string): BzzzError =>
  new BzzzError('BAD_USAGE', 'cannot compare the versions', {
    why,
    hint: 'check that `diff` is installed (package diffutils), or allow more time with --timeout',
  });

export function addDiff(program: Command, act: Act): void {
  program
    .command('diff')
    .description('Show the changes between two versions of a file')
    .examples('bzzz diff handbook/page.md', 'bzzz diff handbook/page.md --from 2 --to 5')
    .argument('<path>', FILE_ARGUMENT)
    .option('--from <version>', `Older version: ${VERSION_FORMS} (default: the one before --to)`)
    .option('--to <version>', 'Newer version (default: latest)')
    .option(...STALE)
    .addHelpText(
      'after',
      `
The command needs GNU diffutils, and exits with 0 even if the versions differ. For binary files
and files over 8 MiB, it prints only the sizes.`,
    )
    .action(
      act<DiffFlags>(async (context, options, [path = '']) => {
        const client = await readingClient(context, options);
        await withFileArgument(client, path, (address) => diff(context, client, address, options));
      }),
    );
}

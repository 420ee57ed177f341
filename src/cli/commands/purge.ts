/**
 * `bzzz rm --purge`, which erases the content of all versions of files on every host.
 * @module
 */

import { counted } from '../../base/counted.ts';
import { shellQuote } from '../../base/shell-quote.ts';
import { forEachConcurrently } from '../../base/worker-pool.ts';
import type { PurgeResponse } from '../../schemas/purge-schemas.ts';
import type { ControlClient } from '../terminal/client.ts';
import { confirm, type Prompt } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import { addressRows, displayName, withPath } from '../terminal/file-arguments.ts';
import { type NameLookup, namesOrIds } from '../terminal/host-names.ts';
import { parseInteger } from '../terminal/input.ts';
import { refuseOptions } from '../terminal/option-rules.ts';
import { fields } from '../terminal/text.ts';
import { listingWarnings, waitingForRateLimit } from './content/batch.ts';
import {
  directoryError,
  directoryName,
  fileAt,
  onlyDirectory,
  withFileArgument,
} from './content/directories.ts';
import { treeToRemove } from './content/remove-tree.ts';
import type { WriteFlags } from './content/versions.ts';

interface PurgeFlags extends WriteFlags {
  readonly recursive?: boolean;
  readonly yes?: string;
}

interface Selection {
  readonly addresses: readonly string[];
  /** The names that confirm the purge. The first is shown. */
  readonly names: Prompt['names'];
  readonly isDirectory: boolean;
}

interface PurgeRequest {
  readonly address: string;
  readonly ack: string | undefined;
  readonly ifVersion?: number | undefined;
}

/** Hosts erase concurrent purges together, which saves most of the work. */
const PARALLEL = 64;
const MAX_LISTED_FILES = 10;

/** Purges the file, or with `--recursive` the directory, that an argument names. */
export async function purgeArgument(
  context: Context,
  client: ControlClient,
  text: string,
  flags: PurgeFlags,
): Promise<void> {
  const { request, recursive } = flags;
  refuseOptions({ request }, 'with --purge');
  const tree = recursive === true ? await treeToRemove(client, text, flags, true) : undefined;
  if (tree !== undefined) {
    context.warn([...listingWarnings(tree)]);
    const addresses = tree.files.map(({ address }) => address);
    const names = [directoryName(tree.directory), displayName(tree.directory), text] as const;
    return purge(context, client, { addresses, names, isDirectory: true }, flags);
  }
  const hint = (quoted: string) => `purge all its files with \`bzzz rm -r --purge ${quoted}\``;
  // A directory whose files were all deleted still has their content.
  const directory = await onlyDirectory(client, text, { removed: true });
  if (directory !== undefined && !(await fileAt(client, directory, { removed: true })))
    throw directoryError('INVALID_ADDRESS', directory, hint);
  const purgeFile = (address: string) =>
    purge(context, client, { addresses: [address], names: [text], isDirectory: false }, flags);
  await withFileArgument(client, text, purgeFile, hint);
}

async function purge(
  context: Context,
  client: ControlClient,
  selection: Selection,
  { yes, ack, ifVersion }: PurgeFlags,
): Promise<void> {
  const { addresses, isDirectory } = selection;
  const how = {
    ack,
    ifVersion: ifVersion === undefined ? undefined : parseInteger('--if-version', ifVersion),
  };
  await confirm(context, yes, async () => promptFor(selection));
  const first = await purgeEach(
    context,
    client,
    addresses.map((address) => ({ address, ...how })),
  );
  // A content may have been kept only for a file that was purged a moment later.
  const all = new Set(first.map(({ address }) => address));
  const outdated = first.filter(({ address, kept }) =>
    kept.some((one) => one.addresses.some((other) => other !== address && all.has(other))),
  );
  const again = await purgeEach(
    context,
    client,
    outdated.map(({ address }) => ({ address, ack })),
  );
  const files = [...new Map([...first, ...again].map((one) => [one.address, one])).values()];
  const nameOf = await namesOrIds(context, client);
  const results = files.map(withPath);
  context.result(
    isDirectory ? { files: results } : results[0],
    () => resultText(files, nameOf, isDirectory),
    () => files.map(({ address }) => displayName(address)),
  );
  context.warn(warningsOf(files));
}

function promptFor({ addresses, names, isDirectory }: Selection): Prompt {
  const [name] = names;
  const what = isDirectory ? `${counted(addresses.length, 'file')} in ${name}` : name;
  const listed = addresses.slice(0, MAX_LISTED_FILES).map((one) => `  ${displayName(one)}\n`);
  const more = addresses.length > MAX_LISTED_FILES ? '  ...\n' : '';
  const text =
    `This will erase the content of all versions of ${what} on every host. It cannot be undone.\n` +
    (isDirectory ? listed.join('') + more : '');
  return { text, subject: isDirectory ? 'directory' : 'file', names };
}

/** Stops at the first error, and says how many files were purged until then. */
async function purgeEach(
  context: Context,
  client: ControlClient,
  requests: readonly PurgeRequest[],
): Promise<readonly PurgeResponse[]> {
  const done = new Map<string, PurgeResponse>();
  const purgeOne = async (body: PurgeRequest): Promise<void> => {
    const request = () => client.invoke('POST /v1/records/purge', { body });
    done.set(body.address, await waitingForRateLimit(context, request));
  };
  try {
    await forEachConcurrently(requests, PARALLEL, purgeOne);
  } catch (thrown) {
    if (done.size > 0) context.warn([`only ${done.size} of ${requests.length} files were purged`]);
    throw thrown;
  }
  return requests.flatMap(({ address }) => done.get(address) ?? []);
}

const hostsIn = (files: readonly PurgeResponse[], group: 'erased' | 'pending') => [
  ...new Set(files.flatMap((one) => one[group])),
];

/** Without `--if-version`, the check would erase versions that were written in the meantime. */
function pendingNote(files: readonly PurgeResponse[]): string {
  const [last, ...others] = files.filter(({ pending }) => pending.length > 0).reverse();
  if (last === undefined) return '';
  const which = others.length === 0 ? '' : ' the last file';
  const check = `bzzz rm --purge ${shellQuote(displayName(last.address))} --if-version ${last.version}`;
  return ` (offline or still erasing; check${which} with \`${check}\`, and run \`bzzz doctor\` on a host that stays pending)`;
}

function resultText(
  files: readonly PurgeResponse[],
  nameOf: NameLookup,
  isDirectory: boolean,
): string {
  const pending = hostsIn(files, 'pending');
  const erased = hostsIn(files, 'erased').filter((peer) => !pending.includes(peer));
  const row = (name: string, peers: readonly string[], note = ''): [string, string][] =>
    peers.length === 0 ? [] : [[name, `${peers.map(nameOf).join(', ')}${note}`]];
  const count = files.reduce((sum, one) => sum + one.versions, 0);
  const versions = `${files.some(({ truncated }) => truncated) ? 'at least ' : ''}${counted(count, 'version')}`;
  const erasesAny = files.some(({ contents }) => contents > 0);
  return fields([
    ...(isDirectory ? [] : files.flatMap(({ address }) => addressRows(address))),
    ['purged', isDirectory ? `${versions} of ${counted(files.length, 'file')}` : versions],
    ...row(erasesAny ? 'erased on' : 'recorded on', erased),
    ...row('pending', pending, pendingNote(files)),
    ['snapshots', 'existing snapshots still have the content'],
  ]);
}

function warningsOf(files: readonly PurgeResponse[]): readonly string[] {
  const kept = new Map(
    files.flatMap((one) => one.kept.map(({ pin, addresses }) => [pin, addresses])),
  );
  return [...kept].map(([pin, addresses]) => {
    const names = addresses.map(displayName);
    const command = `bzzz rm --purge ${shellQuote(names[0] ?? 'PATH')}`;
    return `content ${pin} was not erased, because it is also in a version of ${names.join(', ')}; to erase it, purge each of those files, as in \`${command}\``;
  });
}

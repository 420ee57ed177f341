/**
 * The `get`, `rm` and `resolve` commands, which read, delete and inspect the content at a path or a
 * `ucxl://` address.
 * @module
 */

import { BzzzError } from '../../base/errors.ts';
import { pinnedAddress } from '../../base/pinned-address.ts';
import type { RemoveContentResponse, ResolveResponse } from '../../schemas/schemas.ts';
import { ENCRYPTED_TYPE } from '../../ucxl/encrypted/type.ts';
import { isPlainPath } from '../../ucxl/file-paths.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Act } from '../terminal/command.ts';
import { confirm, YES } from '../terminal/confirm.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import {
  addressArgument,
  addressRows,
  FILE_ARGUMENT,
  withPath,
} from '../terminal/file-arguments.ts';
import { type NameLookup, namesOrIds, userVia } from '../terminal/host-names.ts';
import { refuseOptions } from '../terminal/option-rules.ts';
import { fields, table, visible } from '../terminal/text.ts';
import { withFileArgument } from './content/directories.ts';
import { VERSION_FORMS } from './content/find-version.ts';
import { type GetOptions, get } from './content/get.ts';
import {
  CONSISTENT,
  type ReadFlags,
  readersOf,
  readingClient,
  reportConflicts,
  STALE,
} from './content/read.ts';
import {
  ACK,
  IF_VERSION,
  lifetimeRows,
  REQUEST,
  removeVersion,
  versionRows,
  type WriteFlags,
  writingClient,
} from './content/versions.ts';
import { unpinPrompt } from './prompts.ts';
import { idsAndNames, memberNames, type Names } from './texts/member-names.ts';

type Resolved = ResolveResponse & { readonly readers?: readonly string[] };

/** Formats the fields of a built-in record. `bzzz get` prints the record itself. */
const decodedText = ({
  address: _address,
  record: _record,
  ...decoded
}: NonNullable<Resolved['fields']>): string =>
  fields(
    Object.entries(decoded).map(([name, value]) => [
      visible(name),
      typeof value === 'string' ? value : JSON.stringify(value),
    ]),
  );

const resolvedText = (r: Resolved, nameOf: NameLookup): string =>
  fields([
    ...addressRows(r.address),
    ['version', r.version ?? 'none'],
    ['content hash', r.pin],
    ['type', r.type],
    ...(r.readers === undefined ? [] : [['readers', r.readers.map(nameOf).join(', ')] as const]),
    ['size', r.size],
    ...lifetimeRows(r),
    ['author', r.writer === null ? 'unknown' : userVia(r.by, nameOf(r.writer))],
    ['time', r.time ?? 'unknown'],
    ['source', r.source],
    ['stale', r.stale ? 'yes' : 'no'],
    ['found on', r.holders.map(nameOf).join(', ')],
    ...versionRows(nameOf, 'conflicts', r.siblings),
  ]) + (r.fields === undefined ? '' : `\n${decodedText(r.fields)}`);

/**
 * Matches a bare pin (a content hash) or an address that selects one, but not a file name that
 * resembles one.
 */
const HAS_PIN = /(?:^|\/\*=)bafkrei/;

interface RemoveOptions extends WriteFlags {
  readonly list?: boolean;
  readonly purge?: boolean;
  readonly recursive?: boolean;
  readonly yes?: string;
}

async function remove(
  context: Context,
  what: string | undefined,
  options: RemoveOptions,
): Promise<void> {
  if ((what === undefined) === (options.list !== true)) {
    throw new BzzzError('BAD_USAGE', 'specify either a path or --list', {
      hint: 'pass a path, an address, or a content hash from `bzzz rm --list`',
    });
  }
  const isFile = what !== undefined && (isPlainPath(what) || !HAS_PIN.test(what));
  if (options.purge === true && !isFile) {
    throw new BzzzError('BAD_USAGE', '--purge needs the path or address of a file', {
      why: 'a purge erases all versions of a file, so it does not accept a content hash or --list',
      hint: 'find the path with `bzzz ls --removed`',
    });
  }
  const client = await writingClient(context, options);
  const { ack, ifVersion, request } = options;
  if (what === undefined) {
    refuseOptions({ ack, ifVersion, request }, 'with --list');
    const all = await client.invoke('GET /v1/records/contents');
    const nameOf = await namesOrIds(context, client);
    context.result(
      all,
      (rows) =>
        table(
          ['CONTENT HASH', 'SIZE', 'STORED', 'REPLICAS', 'STORED BY'],
          rows.map((c) => [
            c.pin,
            `${c.size}`,
            c.storedAt ?? 'unknown',
            `${c.holders.length}`,
            c.storedBy.length === 0 ? 'unknown' : c.storedBy.map(nameOf).join(' '),
          ]),
          // Pins are never shortened, so that they can be copied.
          Number.POSITIVE_INFINITY,
        ),
      (rows) => rows.map(({ pin }) => pin),
    );
    return;
  }
  if (options.purge === true) {
    const { purgeArgument } = await import('./purge.ts');
    return purgeArgument(context, client, what, options);
  }
  if (isFile) return removeFiles(context, client, what, options);
  const address = await addressArgument(client, what);
  refuseOptions({ ack, ifVersion, request }, 'for a content hash');
  await confirm(context, options.yes, () => unpinPrompt(client, address));
  const body = { content: address };
  const done = await client.invoke('POST /v1/records/rm', { body });
  const names = await memberNames(context, client);
  context.result(done, (r) => removedText(context, r, names));
}

async function removeFiles(
  context: Context,
  client: ControlClient,
  what: string,
  options: RemoveOptions,
): Promise<void> {
  if (options.recursive === true) {
    const { removeTree, treeToRemove } = await import('./content/remove-tree.ts');
    const tree = await treeToRemove(client, what, options);
    if (tree !== undefined) return removeTree(context, client, tree, options);
  }
  await withFileArgument(
    client,
    what,
    (address) => removeVersion(context, address, options),
    (quoted) => `delete it and all its files with \`bzzz rm -r ${quoted}\``,
  );
}

const removedText = (context: Context, r: RemoveContentResponse, names: Names): string => {
  const row = (name: string, peers: readonly string[], what = ''): [string, string][] =>
    peers.length === 0 ? [] : [[name, `${idsAndNames(context, peers, names)}${what}`]];
  return fields([
    ['content hash', r.pin],
    ...row('deleted from', r.gone),
    ...row('kept by', r.kept, ' (other hosts also stored this content)'),
    ...row('offline', r.away, ' (the content will be deleted when these hosts are back online)'),
    ...row('held by', r.held, ` (also run \`bzzz rm ${r.pin}\` on these hosts)`),
  ]);
};

export function addRecords(program: Command, act: Act): void {
  program
    .command('get')
    .description('Write a file or record to stdout, or copy a directory tree')
    .examples(
      'bzzz get handbook/page.md',
      'bzzz get handbook/page.md --at 7',
      'bzzz get images/disk.img --out disk.img',
      'bzzz get handbook --out ./handbook',
      'bzzz get ucxl://attic:config@lab:web/site.conf',
    )
    .argument('<path>', FILE_ARGUMENT)
    .option('--at <version>', `Version to read: ${VERSION_FORMS} (default: latest)`)
    .option(
      '--out <file>',
      'Write to a file or into a directory; a file is replaced only when it is complete',
    )
    .option(...STALE)
    .option(...CONSISTENT)
    .option('--fast', 'Return the first valid replica of a built-in record')
    .option('--sealed', 'Print the stored bytes without decrypting them')
    .option('--force', 'In a directory copy, also replace local files whose content is not stored')
    .addHelpText(
      'after',
      `
For a directory, --at TIME copies the files as they were at that time, even after \`bzzz rm -r\`.
It replaces a local file only if that is a copy of another version, and follows no symbolic link
inside the target directory.`,
    )
    .action(act<GetOptions>((context, options, [path = '']) => get(context, path, options)));
  program
    .command('rm')
    .description('Delete a file or directory, or erase its content permanently')
    .examples(
      'bzzz rm handbook/page.md',
      'bzzz rm -r handbook/drafts',
      'bzzz rm --purge deploy/prod.env',
      'bzzz rm --list',
    )
    .argument('[path]', 'Path, ucxl:// address or content hash')
    .option('-r, --recursive', 'Delete a directory and all files below it')
    .option('--purge', 'Erase the content of all versions on every host, even of a deleted file')
    .option('--list', 'List the large content that this host can delete')
    .option(...ACK)
    .option(...IF_VERSION)
    .option(...REQUEST)
    .option(...YES)
    .action(act<RemoveOptions>((context, options, [what]) => remove(context, what, options)));
  program
    .command('resolve')
    .description('Show the metadata of a file, or a record such as a signature')
    .examples(
      'bzzz resolve handbook/page.md',
      'bzzz resolve ucxl://leader:slurp@lab:election/current',
    )
    .argument('<path>', FILE_ARGUMENT)
    .option(...STALE)
    .option(...CONSISTENT)
    .action(
      act<ReadFlags>(async (context, options, [path = '']) => {
        const client = await readingClient(context, options);
        const found = await withFileArgument(client, path, (address) =>
          client.invoke('GET /v1/records/resolve', { query: { address } }),
        );
        const readers =
          found.type === ENCRYPTED_TYPE
            ? await readersOf(client, pinnedAddress(found.address, found.pin))
            : undefined;
        const nameOf = await namesOrIds(context, client);
        context.result<Resolved>(
          withPath({
            ...found,
            ...(readers && { readers }),
            ...reportConflicts(context, found.address, found.conflicts),
          }),
          (r) => resolvedText(r, nameOf),
          ({ pin }) => [pin],
        );
      }),
    );
}

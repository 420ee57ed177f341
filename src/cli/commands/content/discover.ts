/**
 * The commands that search the file store. `ls` lists files by path, `discover` lists the addresses
 * that match a pattern, and `watch` streams their new versions.
 * @module
 */

import { counted } from '../../../base/counted.ts';
import { BzzzError } from '../../../base/errors.ts';
import type { DiscoverResponse } from '../../../schemas/schemas.ts';
import { ENCRYPTED_TYPE } from '../../../ucxl/encrypted/type.ts';
import { hasLiteralStar, isPlainPath, patternBelow } from '../../../ucxl/file-paths.ts';
import type { WatchedVersion } from '../../../ucxl/versions/queries/watch.ts';
import { BEGINNING } from '../../../ucxl/versions/queries/watch-cursor.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Act } from '../../terminal/command.ts';
import type { Context } from '../../terminal/context.ts';
import { durationMs } from '../../terminal/duration.ts';
import type { Command } from '../../terminal/examples.ts';
import { checkProgram } from '../../terminal/exec-program.ts';
import {
  displayName,
  patternArgument,
  unknownHostIn,
  withPath,
} from '../../terminal/file-arguments.ts';
import { type NameLookup, namesOrIds, userVia } from '../../terminal/host-names.ts';
import { commaList, parseOptionalTime } from '../../terminal/input.ts';
import { refuseOptions } from '../../terminal/option-rules.ts';
import { printPages } from '../../terminal/pagination.ts';
import { isPlainText, table, visible } from '../../terminal/text.ts';
import { onlyDirectory } from './directories.ts';
import { loadEncryption, type ReadFlags, readingClient, STALE } from './read.ts';
import { listUnderReplicated } from './under-replicated.ts';
import { listUnreadable } from './unreadable.ts';
import { ExecQueue } from './watch-program.ts';

const HEAD = ['TIME', 'VERSION', 'AUTHOR', 'ADDRESS'];

/** Formats one page of results. Only the first page has a heading. */
function foundText({ found }: DiscoverResponse, nameOf: NameLookup, isFirst: boolean): string {
  const rows = found.map(({ address, version, pin, time, writer, by, conflicts }) => [
    time,
    `${version ?? ''}`.padEnd('VERSION'.length),
    userVia(by, nameOf(writer)),
    address,
    conflicts ? 'conflict' : pin === null ? 'removed' : '',
  ]);
  // Addresses are never shortened, so that they can be copied.
  return table(isFirst ? HEAD : [], rows, Number.POSITIVE_INFINITY);
}

const PARTIAL = `warning: the results may be incomplete or out of date
why: this host cannot reach a majority of the cluster, or is still catching up
try: run \`bzzz peers\` to see which hosts are offline
`;

interface DiscoverFlags extends ReadFlags {
  readonly removed?: boolean;
  readonly since?: string;
  readonly values?: boolean;
}

/** Like `patternArgument`, but refuses a pattern such as `*.md`, which would match nothing. */
async function searchArgument(client: ControlClient, text: string): Promise<string> {
  if (isPlainPath(text) && hasLiteralStar(text)) {
    throw new BzzzError('BAD_USAGE', `invalid pattern ${text}`, {
      why: '"*" is a wildcard only as a whole name, as in handbook/*/index.md',
      hint: 'specify the directory; a file with "*" in its name also has a ucxl:// address',
    });
  }
  return patternArgument(client, text);
}

/** Returns a function that fetches the page of results after a cursor. */
async function pageReader(
  context: Context,
  client: ControlClient,
  pattern: string,
  options: DiscoverFlags,
): Promise<(after: string | undefined) => Promise<DiscoverResponse>> {
  const removed = options.removed === true ? 'true' : undefined;
  const since = parseOptionalTime('--since', options.since) ?? '';
  const address = await searchArgument(client, pattern);
  return async (after) => {
    const query = { address, removed, after, values: options.values && 'true' };
    const all = await client.invoke('GET /v1/records/discover', { query });
    context.warn(all.warnings ?? []);
    return { ...all, found: all.found.filter(({ time }) => time >= since) };
  };
}

async function discover(context: Context, pattern: string, options: DiscoverFlags): Promise<void> {
  const client = await readingClient(context, options);
  const read = await pageReader(context, client, pattern, options);
  const nameOf = await namesOrIds(context, client);
  await printPages(context, read, (page, isFirst) => foundText(page, nameOf, isFirst), PARTIAL);
}

interface ListFlags extends DiscoverFlags {
  readonly underReplicated?: boolean;
  readonly unreadable?: boolean;
  readonly onlyFor?: readonly string[];
}

/** The daemon sorts by address, so this fetches all pages and then sorts them by path. */
async function list(context: Context, prefix: string, options: ListFlags): Promise<void> {
  const { underReplicated, unreadable, onlyFor } = options;
  const [report, other] = Object.entries({
    '--under-replicated': underReplicated,
    '--unreadable': unreadable,
    '--only-for': onlyFor,
  }).flatMap(([flag, value]) => (value === undefined ? [] : flag));
  if (report !== undefined) {
    refuseOptions({ values: options.values }, `with ${report}`);
    const hasFilter = prefix !== '' || options.removed || options.since !== undefined;
    if (!hasFilter && !options.stale && other === undefined)
      return underReplicated
        ? listUnderReplicated(context)
        : listUnreadable(context, onlyFor ?? []);
    throw new BzzzError('BAD_USAGE', `${report} cannot be combined with a filter`, {
      hint: `omit ${other ?? 'the directory, --removed, --since and --stale'}`,
    });
  }
  if (context.quiet) refuseOptions({ values: options.values }, 'with --quiet');
  const client = await readingClient(context, options);
  const address = isPlainPath(prefix) ? undefined : await patternArgument(client, prefix);
  const directory = address && (await onlyDirectory(client, address));
  const read = await pageReader(
    context,
    client,
    directory ? patternBelow(directory) : prefix,
    options,
  );
  let page = await read(undefined);
  const pages = [page];
  while (page.next !== null) {
    page = await read(page.next);
    pages.push(page);
  }
  const found = pages
    .flatMap((one) => one.found.map(withPath))
    .sort((a, b) => ((a.path ?? a.address) < (b.path ?? b.address) ? -1 : 1));
  const partial = pages.some((one) => one.partial);
  const { cursor, warnings } = pages[0] ?? page;
  if (context.json)
    return context.result({ found, partial, unasked: page.unasked, cursor, warnings }, () => '');
  if (context.quiet) context.data(found.map((one) => `${printable(one)}\n`).join(''));
  else if (found.length === 0 && prefix === '') context.inform(NO_FILES);
  else if (found.length === 0) context.io.err.write(`no files found in ${visible(prefix)}\n`);
  else context.data(listText(found, await namesOrIds(context, client)));
  if (partial) context.io.err.write(PARTIAL);
}

const NO_FILES = 'no files found; `bzzz discover` lists files that are stored by ucxl:// address';

type Listed = DiscoverResponse['found'][number] & { readonly path?: string };

/** A path is safe to print. `visible` would escape the joiners that some scripts need. */
const printable = ({ path, address }: Listed): string => path ?? visible(address);

function listText(found: readonly Listed[], nameOf: NameLookup): string {
  const authors = new Set(found.map(({ writer, by }) => userVia(by, nameOf(writer))));
  const width = Math.max('AUTHOR'.length, ...[...authors].map(({ length }) => length));
  const line = (time: string, version: string, author: string, path: string): string =>
    `${time.padEnd(TIME_WIDTH)}  ${version.padEnd('VERSION'.length)}  ${author.padEnd(width)}  ${path}\n`;
  const rows = found.map((one) => {
    const path = `${printable(one)}${one.pin === null ? '  (removed)' : ''}${one.conflicts ? '  (conflict)' : ''}`;
    return line(
      one.time,
      `${one.version ?? ''}`,
      userVia(one.by, nameOf(one.writer)),
      path + valueText(one),
    );
  });
  return line('TIME', 'VERSION', 'AUTHOR', 'PATH') + rows.join('');
}

/** Formats the content of a listed or watched version, if it was requested, for the end of a line. */
function valueText({
  pin,
  bytes,
  size,
  type,
}: Pick<Listed, 'pin' | 'bytes' | 'size' | 'type'>): string {
  if (pin === null || size === undefined) return '';
  if (type === ENCRYPTED_TYPE) return '  (encrypted)';
  const text = bytes === undefined ? undefined : Buffer.from(bytes, 'hex').toString();
  if (text === undefined || !isPlainText(text)) return `  (${counted(size, 'byte')})`;
  return `  = ${visible(text.replace(/\n$/, ''))}`;
}

const TIME_WIDTH = '2026-01-31T08:00:00.000Z'.length;

interface WatchFlags extends ReadFlags {
  readonly from?: string;
  readonly exec?: string;
  readonly retry?: string;
  readonly values?: boolean;
}

async function watch(
  context: Context,
  pattern: string,
  args: readonly string[],
  { from, exec, retry, stale, values }: WatchFlags,
): Promise<void> {
  if (exec !== undefined) refuseOptions({ values }, 'with --exec');
  if (context.quiet) refuseOptions({ values }, 'with --quiet');
  if (exec === undefined && (args.length > 0 || retry !== undefined || stale)) {
    throw new BzzzError(
      'BAD_USAGE',
      `${args[0] ?? (stale ? '--stale' : '--retry')} requires --exec`,
      {
        hint: 'specify the program to run with --exec',
      },
    );
  }
  const client = await readingClient(context, { stale: stale === true });
  const address = await searchArgument(client, pattern);
  const unknown = unknownHostIn(address);
  if (unknown !== undefined) {
    throw new BzzzError('NOT_FOUND', `no host is named ${unknown}`, {
      hint: 'run `bzzz roster` to list the hosts',
    });
  }
  if (!isPlainPath(pattern)) {
    const { watchWarnings } = await import('../../../ucxl/unlisted.ts');
    context.warnAlways(watchWarnings(address));
  }
  if (exec === undefined) {
    for await (const one of client.watch(address, from, values)) {
      context.result(withPath(one), watchedText, () => [displayName(one.address)]);
    }
    return;
  }
  const retryMs = retry === undefined ? {} : { retryMs: durationMs('--retry', retry) };
  const program = { name: exec, args, ...retryMs };
  await checkProgram(program, context.io.env.PATH);
  // Load the decryption code now rather than on first use. `watch` runs for a long time, and an
  // upgrade of bzzz could delete the module in the meantime.
  await Promise.all([loadEncryption(), import('../../../ucxl/pattern.ts')]);
  const follower = new ExecQueue(context, client, program, address);
  // Start from the beginning, so that changes made while nobody was watching are processed too.
  for await (const one of client.watch(address, from ?? BEGINNING)) {
    follower.add(one.address, one.kind);
  }
}

function watchedText(event: WatchedVersion): string {
  const { kind, version, address, pin, by, expired, lagged } = event;
  const cells = [
    kind.padEnd('conflict'.length),
    `${version}`,
    displayName(address),
    pin ?? (expired ? 'expired' : ''),
    by ? `by ${by}` : '',
    lagged ? '(earlier versions skipped)' : '',
  ];
  return `${table([], [cells], Infinity).trimEnd()}${valueText(event)}\n`;
}

const VALUES = ['--values', 'Include the content of files of up to 32 KiB'] as const;

const SINCE = [
  '--since <time>',
  'Show only versions written since this time, such as 2h, 7d or 2026-01-31T08:00:00Z',
] as const;

export function addFinding(program: Command, act: Act): void {
  program
    .command('ls')
    .alias('list')
    .description('List files')
    .examples(
      'bzzz ls',
      'bzzz ls handbook --since 24h',
      'bzzz ls workers --values',
      'bzzz ls --under-replicated',
    )
    .argument('[prefix]', 'Directory to list, including its subdirectories (default: all files)')
    .option(...VALUES)
    .option('--removed', 'Include deleted files')
    .option(...SINCE)
    .option(...STALE)
    .option('--under-replicated', 'List the large files on this host that have too few replicas')
    .option('--unreadable', 'List the encrypted files that no member can read')
    .option(
      '--only-for <hosts>',
      'List the encrypted files that only these hosts can read',
      commaList,
    )
    .action(act<ListFlags>((context, options, [prefix = '']) => list(context, prefix, options)));
  program
    .command('discover')
    .description('List the addresses that match a pattern, with their latest versions')
    .examples("bzzz discover 'ucxl://any:notes@lab:any/**' --since 24h")
    .argument(
      '<pattern>',
      'Address pattern, which can contain `any` (any name), * (one path segment) or ** (any path)',
    )
    .option('--removed', 'Include addresses whose content was deleted')
    .option(...SINCE)
    .option(...STALE)
    .action(
      act<DiscoverFlags>((context, options, [pattern = '']) => discover(context, pattern, options)),
    );
  program
    .command('watch')
    .description('Watch files for new versions')
    .examples(
      'bzzz watch handbook',
      "bzzz watch 'ucxl://any:notes@lab:any/**' --json",
      'bzzz watch ucxl://shared:config@lab:web/site.conf --exec ./take-config',
    )
    .argument('<path>', 'File, directory, ucxl:// address, or pattern as for `discover`')
    .argument('[args...]', 'Arguments for the --exec program')
    .option(
      '--from <cursor>',
      'Resume after this `cursor` from `watch --json` or `ls --json`; 0.0 starts with the current versions',
    )
    .option(...VALUES)
    .option('--exec <program>', 'Program to run for each new version, with the content on stdin')
    .option('--retry <duration>', 'Delay before the program is retried after a failure')
    .option('--stale', "Run the --exec program with this host's copy, even without a quorum")
    .addHelpText(
      'after',
      `
The --exec program runs for the current version, unless you specify --from, and then for each
new one. Versions that are superseded during a run are skipped. It runs without a shell, once
the content is complete. Put -- before arguments that start with a hyphen.
If the program fails, it runs again only for the next version, unless you specify --retry.

BZZZ_ADDRESS, BZZZ_PATH, BZZZ_VERSION, BZZZ_KIND and BZZZ_PIN describe the version. BZZZ_PIN is
the content hash, and is empty for a deletion.`,
    )
    .action(
      act<WatchFlags>((context, options, [pattern = '', ...args]) =>
        watch(
          context,
          pattern,
          args.flat().filter((word) => word !== undefined),
          options,
        ),
      ),
    );
}

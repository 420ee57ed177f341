/**
 * The `history` command, and the options and output that are shared by all commands that write
 * versions.
 * @module
 */

import { counted } from '../../../base/counted.ts';
import { durationText } from '../../../base/duration-text.ts';
import { BzzzError, toBzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { shellQuote } from '../../../base/shell-quote.ts';
import { asConflict, isOutcomeUnknown } from '../../../client/retry-policy.ts';
import { requestIdOf } from '../../../schemas/idempotency-key.ts';
import type { VersionResponse } from '../../../schemas/schemas.ts';
import { ENCRYPTED_TYPE } from '../../../ucxl/encrypted/type.ts';
import type { ControlClient } from '../../terminal/client.ts';
import type { Act } from '../../terminal/command.ts';
import type { Context } from '../../terminal/context.ts';
import type { Command } from '../../terminal/examples.ts';
import { addressRows, FILE_ARGUMENT, withPath } from '../../terminal/file-arguments.ts';
import { type NameLookup, namesOrIds, userVia } from '../../terminal/host-names.ts';
import { parseInteger } from '../../terminal/input.ts';
import { fields, table } from '../../terminal/text.ts';
import { withFileArgument } from './directories.ts';
import { HISTORY_PAGE } from './find-version.ts';
import { CONSISTENT, type ReadFlags, readingClient, STALE } from './read.ts';

/** The default media type, which is not worth displaying. */
const ANY_BYTES = 'application/octet-stream';

/** The options of every command that writes a version. */
export interface WriteFlags {
  readonly ack?: string;
  readonly ifVersion?: string;
  readonly optimistic?: boolean;
  readonly request?: string;
}

export const ACK = [
  '--ack <level>',
  'Required acknowledgment level: local, one or quorum (default: quorum)',
] as const;
export const IF_VERSION = [
  '--if-version <n>',
  'Write only if n is the latest version (0: only if it has never been written)',
] as const;

export const REQUEST = [
  '--request <text>',
  'Idempotency key; a write that is repeated with the same key, on any host, is applied once',
] as const;

/** The number of versions that a file keeps. */
export type Keep = number | 'all';

/** @throws BAD_USAGE. */
export function keepOption(text: string): Keep {
  if (text === 'all') return text;
  if (/^[1-9]\d*$/.test(text) && Number(text) <= LIMITS.keptVersions) return Number(text);
  throw new BzzzError('BAD_USAGE', `invalid value "${text}" for --keep`, {
    hint: `specify a number from 1 to ${LIMITS.keptVersions}, or all`,
  });
}

export const keepText = (keep: Keep): string =>
  keep === 'all' ? 'all versions' : counted(keep, 'version');

/** How long a file keeps its versions and its value. */
export interface Lifetime {
  readonly keep?: Keep | undefined;
  readonly ttlMs?: number | undefined;
}

/** Formats a lifetime as rows for `fields`. */
export function lifetimeRows({ keep, ttlMs }: Lifetime): [string, string][] {
  if (ttlMs !== undefined) return [['ttl', durationText(ttlMs)]];
  return keep === undefined ? [] : [['keeps', keepText(keep)]];
}

/** A command whose writes work offline also reads this host's copy before them. */
export const writingClient = (
  context: Context,
  { ack, optimistic }: WriteFlags,
): Promise<ControlClient> =>
  readingClient(context, { stale: ack === undefined ? optimistic === true : ack === 'local' });

/** @throws BAD_USAGE for the options that identify a single write. */
export function requireTreeFlags({ ifVersion, request }: WriteFlags): void {
  if (ifVersion === undefined && request === undefined) return;
  const option = ifVersion === undefined ? '--request' : '--if-version';
  throw new BzzzError('BAD_USAGE', `${option} cannot be used with a directory`, {
    why: 'each file is written separately',
    hint: `remove ${option}; a repeated command skips the finished files`,
  });
}

/** Converts the {@link WriteFlags} to query parameters. */
export function writeQuery({ ack, ifVersion, optimistic, request }: WriteFlags) {
  return {
    ack,
    ifVersion: ifVersion === undefined ? undefined : `${parseInteger('--if-version', ifVersion)}`,
    optimistic: optimistic === true ? 'true' : undefined,
    // Always send an idempotency key, because the call is retried while the daemon is starting.
    request:
      request === undefined
        ? Buffer.from(crypto.getRandomValues(new Uint8Array(16))).toString('hex')
        : requestIdOf(request, '--request'),
  };
}

/**
 * If a write's outcome is unknown, adds a hint on how to check it and to retry safely.
 * @param flags with `request`, an earlier run of the command may have sent the same write.
 */
export function withRetryHint(
  thrown: unknown,
  { address, request }: { readonly address: string; readonly request: string },
  flags: WriteFlags,
): unknown {
  const error = toBzzzError(thrown);
  // The history no longer shows whether an earlier attempt was applied, so a retry cannot help.
  if (error.details.dropped === true)
    return flags.request === undefined ? asConflict(error) : error;
  if (!isOutcomeUnknown(error)) return thrown;
  const { code, message, reason: why, details } = error;
  const again = `to retry safely, repeat the command with --request ${request}`;
  const check = `the write may have been applied, or may appear later in \`bzzz history ${shellQuote(address)}\`; ${again}`;
  const advice = details.version === undefined && details.stored !== false ? check : again;
  const hint = code === 'TIMEOUT' ? advice : `${error.hint}; ${advice}`;
  return new BzzzError(code, message, { why, hint, details });
}

/** Formats concurrent or merged versions as rows for `fields`. */
export function versionRows(
  nameOf: NameLookup,
  name: string,
  versions: readonly VersionResponse[] = [],
): [string, string][] {
  return versions.map((one, i) => [i === 0 ? name : '', lineOf(nameOf, one)]);
}

const lineOf = (nameOf: NameLookup, { version, pin, author, by, time }: VersionResponse): string =>
  `version ${version} by ${userVia(by, nameOf(author))}, ${time}, ${pin ?? 'removed'}`;

/** Deletes the content at an address by writing a tombstone version. */
export async function removeVersion(
  context: Context,
  address: string,
  flags: WriteFlags,
): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const query = { address, ...writeQuery(flags) };
  const removed = client.invoke('DELETE /v1/records', { query });
  const done = await removed.catch((thrown: unknown) => {
    throw withRetryHint(thrown, query, flags);
  });
  const nameOf = await namesOrIds(context, client);
  context.result(withPath(done), (r) =>
    fields([
      ...addressRows(r.address),
      ['removed in', `version ${r.version} (earlier versions remain readable until dropped)`],
      ['acknowledged', r.ack],
      ['replicas', r.holders.map(nameOf).join(', ')],
    ]),
  );
}

async function history(context: Context, path: string, options: HistoryFlags): Promise<void> {
  const client = await readingClient(context, options);
  const limit =
    options.limit === undefined ? undefined : `${parseInteger('--limit', options.limit)}`;
  const before =
    options.before === undefined ? undefined : `${parseInteger('--before', options.before)}`;
  const found = await withFileArgument(client, path, (address) =>
    client.invoke('GET /v1/records/history', {
      query: { address, limit, before },
    }),
  );
  const nameOf = await namesOrIds(context, client);
  context.result(
    found,
    (all) =>
      table(
        ['VERSION', 'TIME', 'SIZE', 'AUTHOR', 'TYPE', 'CONTENT HASH'],
        all.flatMap((one) => [
          rowOf(nameOf, one, `${one.version}`),
          ...one.siblings.map((other) => rowOf(nameOf, other, `${other.version} conflict`)),
        ]),
        // Pins (content hashes) are never shortened, so that they can be copied.
        Number.POSITIVE_INFINITY,
      ),
    (all) => all.map(({ pin }) => pin ?? 'removed'),
  );
  const first = found[0]?.version ?? Number(before);
  if (first > 1 && found.length < Number(limit ?? HISTORY_PAGE) && !context.json && !context.quiet)
    context.io.err.write(`the versions before ${first} were dropped\n`);
}

const rowOf = (nameOf: NameLookup, one: VersionResponse, number: string): string[] => [
  number,
  one.time,
  sizeOf(one),
  userVia(one.by, nameOf(one.author)),
  typeText(one.type),
  one.pin ?? (one.purged === true ? 'purge' : 'removed'),
];

const typeText = (type: string): string =>
  type === ENCRYPTED_TYPE ? 'encrypted' : type === ANY_BYTES ? '' : type;

function sizeOf({ deleted, dropped, purged, size }: VersionResponse): string {
  if (deleted) return '';
  if (purged === true) return 'purged';
  return dropped === true ? 'dropped' : `${size}`;
}

interface HistoryFlags extends ReadFlags {
  readonly limit?: string;
  readonly before?: string;
}

export function addVersions(program: Command, act: Act): void {
  program
    .command('history')
    .description('List the versions of a file, oldest first')
    .examples('bzzz history handbook/page.md')
    .argument('<path>', FILE_ARGUMENT)
    .option('--limit <n>', 'Maximum number of versions to show (up to 1000)')
    .option('--before <n>', 'Show only versions before version n')
    .option(...STALE)
    .option(...CONSISTENT)
    .addHelpText(
      'after',
      `
The list omits the versions that \`bzzz compact\`, --keep, --ttl or a retention policy has dropped.
A size of "dropped" means that this host has deleted only the content.`,
    )
    .action(act<HistoryFlags>((context, options, [path = '']) => history(context, path, options)));
}

/**
 * The commands that query, verify, archive and score the audit log: `audit`, `audit verify`, `audit
 * archive` and `audit score`.
 * @module
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { loginNameOf } from '../../access/types.ts';
import { mergeRows } from '../../audit/cluster/rows.ts';
import {
  actionMeaning,
  callerBehind,
  changedUsersText,
  evidenceOf,
  explainedDetails,
} from '../../audit/labels.ts';
import type { AuditRow } from '../../audit/row.ts';
import type { AuditPage, AuditVerified } from '../../audit/schemas.ts';
import { callerNameText, callerText } from '../../base/caller-text.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Named } from '../../roster/reference.ts';
import { allHosts, type HostResponse, warnSkipped } from '../terminal/all-hosts.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import type { Command } from '../terminal/examples.ts';
import {
  idWithName,
  membersToShow,
  type NameLookup,
  nameLookup,
  namesOrIds,
  streamNames,
  userVia,
} from '../terminal/host-names.ts';
import { parseOptionalTime, parseTime } from '../terminal/input.ts';
import { refuseOptions } from '../terminal/option-rules.ts';
import { fields, table, visible } from '../terminal/text.ts';
import { askHosts, exitCodeFor, type HostRow, hostOf } from './audit-hosts.ts';
import {
  type AuditOptions,
  auditNotices,
  DEFAULT_LIMIT,
  deletedEntries,
  noUserEntries,
} from './audit-notices.ts';

const FOLLOW_MS = 1_000;
/** The default timeout. It is long because the log may be large, and `--timeout` overrides it. */
const VERIFY_MS = 600_000;
const PAGE = 1_000;

async function list(context: Context, options: AuditOptions): Promise<number> {
  const { follow = false, cluster, since, until, ...query } = options;
  if (cluster) return (await import('./audit-cluster.ts')).listCluster(context, options);
  const times = {
    since: parseOptionalTime('--since', since),
    until: parseOptionalTime('--until', until),
  };
  const clients = await allHosts(context);
  const isMerged = clients.length > 1;
  if (isMerged && query.after !== undefined) {
    throw new BzzzError('BAD_USAGE', '--after needs a single host', {
      why: 'each host numbers the lines of its own log',
      hint: 'add --endpoint HOST, or use --since',
    });
  }
  const page = (client: ControlClient, after?: number): Promise<AuditPage> =>
    client.invoke('GET /v1/audit', {
      query: { ...query, ...times, ...(after === undefined ? {} : { after }) },
      timeoutMs: context.timeoutMs ?? VERIFY_MS,
    });
  const gapsOf = (pages: readonly HostResponse<AuditPage>[]): readonly string[] =>
    pages.flatMap(({ client, value: { deletedBefore: time } }) =>
      time === undefined ? [] : visible(deletedEntries(time, isMerged ? client.name : undefined)),
    );
  const rowsIn = (pages: readonly HostResponse<AuditPage>[]): readonly HostRow[] =>
    isMerged
      ? mergeRows(pages.map(({ client, value }) => ({ ...value, host: client.name })))
      : pages.flatMap(({ value }) => value.rows);
  const { responses, missing } = await askHosts(context, clients, (one) => page(one));
  const [{ client, value: first }] = responses;
  const limit = Number(query.limit ?? DEFAULT_LIMIT);
  // The limit applies to each host. Otherwise one with a fast clock could displace all the others.
  const rows = rowsIn(responses);
  const headOf = (head: readonly string[]) => (isMerged ? ['HOST', ...head] : head);
  if (!follow) {
    const nameOf = await namesOrIds(context, client);
    const hosts = responses.map(({ client: one, value: { deletedBefore } }) => ({
      ...hostOf(one),
      deletedBefore,
    }));
    context.result(isMerged ? { rows, hosts, missing } : first, () =>
      table(headOf(HEAD), cellsOf(context, rows, nameOf), widthOf(context)),
    );
    context.warn(gapsOf(responses));
    if (isMerged && responses.some(({ value }) => value.rows.length >= limit))
      context.inform(
        `showing the newest ${limit} matching entries of each host; use --limit N to show more`,
      );
    if (isMerged || !context.showsProgress) {
      if (query.user && rows.length === 0) context.warn([noUserEntries(query.user)]);
      return exitCodeFor(missing.length);
    }
    const notices = await auditNotices(client, { ...query, ...times }, first);
    for (const notice of notices) context.inform(visible(notice));
    return 0;
  }
  const widths = isMerged ? [HOST_WIDTH, ...WIDTHS] : WIDTHS;
  const padded = (cell: string, column: number): string => cell.padEnd(widths[column] ?? 0);
  const head = headOf(context.quiet ? QUIET_HEAD : HEAD);
  if (!context.json) context.data(table([], [head.map(padded)]));
  const namesIn = streamNames(context, client);
  const print = async (more: readonly HostRow[]): Promise<void> => {
    if (context.json) for (const row of more) context.data(`${JSON.stringify(row)}\n`);
    else {
      const cells = cellsOf(context, more, await namesIn(more)).map((line) => line.map(padded));
      context.data(table([], cells, widthOf(context)));
    }
  };
  // The lines of JSON are entries, and have no place for this warning.
  context.warnAlways(gapsOf(responses));
  await print(rows);
  // Each host has its own loop, so that one that is down does not hold up the others.
  const followHost = async (one: ControlClient): Promise<never> => {
    let next = responses.find((response) => response.client === one)?.value.next;
    for (let isDown = next === undefined; ;) {
      await sleep(FOLLOW_MS, undefined, { signal: context.signal });
      const value = await page(one, next).catch((thrown: unknown) => {
        if (!isMerged || context.signal.aborted) throw thrown;
        if (!isDown) warnSkipped(context, one.name, thrown);
      });
      isDown = value === undefined;
      if (value === undefined) continue;
      context.warnAlways(gapsOf([{ client: one, value }]));
      await print(rowsIn([{ client: one, value }]));
      next = value.next;
    }
  };
  return Promise.race(clients.map(followHost));
}

const HEAD = ['LINE', 'TIME', 'ACTOR', 'ACTION', 'OUTCOME', 'SUBJECT'];
/** Do not rename these columns. Scripts read them from `--follow --quiet`. */
const QUIET_HEAD = ['LINE', 'TIME', 'ACTOR', 'ACTION', 'OUTCOME', 'ABOUT'];
/** Fixed column widths for `--follow`, where rows are printed as they arrive. */
const WIDTHS = [6, 24, 16, 18, 7];
const HOST_WIDTH = 12;

/** With `--full`, rows are never truncated. */
const widthOf = ({ full, tableWidth }: Context): number =>
  full ? Number.POSITIVE_INFINITY : tableWidth;

/** With `--full`, the details are appended as `name=value` pairs, without a column heading. */
export const cellsOf = (
  context: Context,
  rows: readonly HostRow[],
  nameOf: NameLookup,
): readonly (readonly string[])[] =>
  rows.map((row) => [
    ...(row.host === undefined ? [] : [row.host]),
    String(row.seq),
    row.time,
    actorText(context, row, nameOf),
    actionText(context, row),
    row.outcome,
    delimited(subjectText(context, row, nameOf)),
    ...(context.full ? [detailsText(context, row)] : []),
  ]);

/**
 * Adds the caller behind the actor: a user as in `top`, `ada (verified) via cellar`, and any other
 * client as in `cellar (token ci)`. Scripts get the bare actor.
 */
function actorText({ quiet }: Context, row: AuditRow, nameOf: NameLookup): string {
  if (quiet) return nameOf(row.actor);
  const isUser = loginNameOf(row.actor) !== undefined;
  if (isUser) return callerText(row.actor, evidenceOf(row));
  const actor = nameOf(row.actor);
  const caller = callerBehind(row);
  if (caller === undefined) return actor;
  return caller.evidence ? userVia(callerNameText(caller), actor) : `${actor} (${caller.name})`;
}

/** Explains an obscure action, as in `token.make (create token)`. Scripts get the bare action. */
function actionText({ quiet }: Context, { action }: AuditRow): string {
  const meaning = quiet ? undefined : actionMeaning(action);
  return meaning === undefined ? action : `${action} (${meaning})`;
}

function subjectText({ quiet }: Context, row: AuditRow, nameOf: NameLookup): string {
  const { action, key, peer, address = '', details } = row;
  if (action.startsWith('token.')) return String(details?.name ?? details?.id ?? '');
  const users = changedUsersText(row);
  if (users !== undefined) return users;
  // A script may compare the subject with the key's name.
  if (action === 'key.contributed' && !quiet) {
    const ids = ['serial', 'number', 'jti', 'nonce', 'part'].flatMap((name) =>
      details?.[name] === undefined ? [] : `${name} ${details[name]}`,
    );
    return [key, ...ids].join(', ');
  }
  return key ?? (peer === undefined ? address : nameOf(peer));
}

const detailsText = ({ quiet }: Context, { details = {} }: AuditRow): string =>
  (quiet ? Object.entries(details) : explainedDetails(details, ','))
    .map(([name, value]) => `${name}=${delimited(String(value))}`)
    .join(' ');

/**
 * Quotes a value that could be mistaken for further `name=value` pairs. Clients control some
 * values, such as `meta`.
 */
const delimited = (text: string): string => (/^"|\s.*=/s.test(text) ? JSON.stringify(text) : text);

/** Verifies an archive file offline or, without a file, the log of each host. */
async function verify(
  context: Context,
  file: string | undefined,
  since: string | undefined,
): Promise<number> {
  if (file === undefined) {
    const query = { since: parseOptionalTime('--since', since) };
    const timeoutMs = context.timeoutMs ?? VERIFY_MS;
    const clients = await allHosts(context);
    const { responses, missing } = await askHosts(context, clients, (client) =>
      client.invoke('GET /v1/audit/verify', { query, timeoutMs }),
    );
    const members = await membersToShow(context, responses[0].client);
    const hosts = responses.map(({ value }) => value);
    const worst = hosts.find(({ valid }) => !valid) ?? responses[0].value;
    // A log that could not be read has not been verified.
    const valid = worst.valid && missing.length === 0;
    context.result(clients.length > 1 ? { ...worst, valid, hosts, missing } : worst, () =>
      hosts.map((one) => verifiedText(context, one, members, true)).join('\n'),
    );
    return valid ? 0 : 1;
  }
  refuseOptions({ since }, 'for an archive');
  const { checkReadable, fileSource } = await import('../../backup/file-io.ts');
  const { verifyArchive } = await import('../../audit/archive.ts');
  await checkReadable(file);
  const found = await verifyArchive(fileSource(file)());
  context.result(found, () => verifiedText(context, found, [], false));
  return found.valid ? 0 : 1;
}

function verifiedText(
  context: Context,
  found: AuditVerified,
  members: readonly Named[],
  isLive: boolean,
): string {
  const { valid, peerId, rows, first, last, faults, witnesses } = found;
  const names = witnesses.map(nameLookup(context.full ? [] : members, context.full)).join(', ');
  return fields([
    ['valid', valid ? 'yes' : 'no'],
    ['host', idWithName(members, peerId)],
    ['lines', rows === 0 ? 'none' : `${rows} (${first} to ${last})`],
    ...(isLive ? [['checkpoints from', names || 'no other host'] as const] : []),
    ...faults.map((fault) => ['fault', faultText(fault, members)] as const),
  ]);
}

function faultText(
  { line, to = line, what, sealedAt, witness }: AuditVerified['faults'][number],
  members: readonly Named[],
) {
  const lines = to === line ? `line ${line}` : `lines ${line} to ${to}`;
  const by =
    witness === undefined ? '' : `; the checkpoint is stored on ${idWithName(members, witness)}`;
  if (what !== 'rewritten') return `${lines}: ${what}${by}`;
  return `${lines}: mismatch with the checkpoint signed at ${sealedAt}${by}`;
}

/**
 * Writes the archive file and verifies it, and only then tells the daemon to delete the archived
 * rows.
 */
async function archive(context: Context, file: string, before: string): Promise<void> {
  const client = await context.client({ waitForStart: true, uninterruptible: true });
  const query = { before: parseTime('--before', before) };
  const part = await client.invoke('GET /v1/audit/part', {
    query,
    timeoutMs: context.timeoutMs ?? VERIFY_MS,
  });
  const { begin, end, keptTo } = part;
  if (end.seq === begin.seq && keptTo === undefined) {
    throw new BzzzError('NOT_FOUND', `the audit log has no entries older than ${query.before}`, {
      hint: 'run `bzzz audit` to list the entries',
    });
  }
  const { writeVerified } = await import('../../backup/file-io.ts');
  const { writeArchive: archiveOf, verifyArchive } = await import('../../audit/archive.ts');
  async function* allRows(): AsyncGenerator<AuditRow> {
    yield* rowsOf(client, 0, keptTo ?? 0);
    yield* rowsOf(client, begin.seq, end.seq);
  }
  const range = { first: 0, last: 0 };
  await writeVerified({
    path: file,
    parts: archiveOf(part, allRows()),
    check: async (written) => {
      const { valid, first, last } = await verifyArchive(written());
      Object.assign(range, { first, last });
      if (valid) return;
      throw new BzzzError('DISK_FAILED', `the archive ${file} failed verification`, {
        why: 'the audit log has missing or modified entries, or the file was not written correctly',
        hint: 'run `bzzz audit verify` to check whether the audit log has been modified',
      });
    },
  });
  const { rows } = await client.invoke('POST /v1/audit/archived', { body: { ...end, keptTo } });
  context.result({ file, rows, ...range }, (done) =>
    fields([
      ['file', done.file],
      ['lines', `${done.rows} (${done.first} to ${done.last})`],
    ]),
  );
}

async function* rowsOf(
  client: ControlClient,
  after: number,
  last: number,
): AsyncGenerator<AuditRow> {
  for (let next = after; next < last;) {
    const query = { after: next, limit: Math.min(PAGE, last - next) };
    const page = await client.invoke('GET /v1/audit', { query });
    if (page.next === next) return;
    // Kept rows have gaps, so a page can reach beyond the range.
    yield* page.rows.filter(({ seq }) => seq <= last);
    next = page.next;
  }
}

/** With several hosts, the lowest score is the cluster's. */
async function score(context: Context): Promise<number> {
  const clients = await allHosts(context);
  const { responses, missing } = await askHosts(context, clients, (one) =>
    one.invoke('GET /v1/audit/score'),
  );
  const { client, value } = responses.reduce((a, b) => (b.value.score < a.value.score ? b : a));
  const host = clients.length > 1 ? client.name : undefined;
  // Scripts expect the points that a fix would add.
  const sign = context.io.out.isTTY === true ? '-' : '+';
  context.result({ ...value, host }, (s) =>
    fields([
      ['score', `${s.score} of 100`],
      ...(host === undefined ? [] : [['lowest on', host] as const]),
      ...s.findings.map(
        ({ points, text, remedy }) =>
          [`${sign}${points}`, `${text}: ${context.advice(remedy)}`] as const,
      ),
    ]),
  );
  return exitCodeFor(missing.length);
}

export function addAudit(program: Command, act: Act): void {
  const command = program
    .command('audit')
    .description('Show the audit log of this host, or with a login those of all hosts')
    .examples(
      'bzzz audit --since 2h',
      'bzzz audit --cluster --user ada',
      'bzzz audit --key release --follow',
      'bzzz audit --key tls --action key.contributed --actor attic --full',
    )
    .option('--cluster', 'Merge the logs of all hosts into one row per signature or decryption')
    .option(
      '--since <time>',
      'Show entries since this time, such as 2h, 7d or 2026-01-31T08:00:00Z',
    )
    .option('--until <time>', 'Show entries up to this time (same format as --since)')
    .option(
      '--actor <actor>',
      'Filter by actor: owner, group, mcp, self, a host, or the name of a token or user',
    )
    .option('--user <name>', 'Filter by user, whichever host served the request')
    .option('--action <name>', 'Filter by action or action prefix, such as key.sign or key.')
    .option('--key <name>', 'Filter by key name, ID or ID prefix')
    .option('--peer <host>', 'Filter by host name or peer ID')
    .option('--address <address>', 'Filter by record address or address prefix')
    .option('--outcome <outcome>', 'Filter by outcome: ok, refused or failed')
    .option('--contains <text>', 'Filter by text in the details, such as a serial number or name')
    .option('--limit <n>', `Maximum number of entries to show (default: ${DEFAULT_LIMIT})`)
    .option('--after <line>', 'Show entries after this line number')
    .option('-f, --follow', 'Keep printing new entries')
    .action(act<AuditOptions>((context, options) => list(context, options)));
  /**
   * The parser accepts the options of `audit` on its subcommands too. This rejects those that do
   * not apply.
   */
  const allowOnly = (...allowed: readonly (keyof AuditOptions)[]): AuditOptions => {
    const options = command.opts<AuditOptions>();
    const other = (Object.keys(options) as (keyof AuditOptions)[]).find(
      (name) => !allowed.includes(name),
    );
    if (other === undefined) return options;
    throw new BzzzError(
      'BAD_USAGE',
      `--${other} cannot be used with this subcommand of \`bzzz audit\``,
    );
  };
  command
    .command('verify')
    .description(
      'Check the audit log for modified or missing entries (exit code 1 if any are found)',
    )
    .examples('bzzz audit verify')
    .argument(
      '[file]',
      'Archive to verify (default: the audit log of this host, or with a login of all hosts)',
    )
    .action(act((context, _options, [file]) => verify(context, file, allowOnly('since').since)));
  command
    .command('archive')
    .description('Move old audit log entries to an archive file')
    .examples('bzzz audit archive old.audit --before 90d')
    .argument('<file>', 'Archive file to create')
    .requiredOption('--before <time>', 'Archive entries older than this, such as 90d or 2026-01-31')
    .action(
      act<{ before: string }>((context, { before }, [file = '']) => {
        allowOnly();
        return archive(context, file, before);
      }),
    );
  command
    .command('score')
    .description('Show a security score from 0 to 100 and how to improve it')
    .examples('bzzz audit score')
    .addHelpText(
      'after',
      `
With --json, a finding's \`what\` is expiredKeys, expiringKeys, brokenKeys, deniedCalls,
falseSignatures, offenders, keyFile, keysWithoutBackup, oldMembers, missingVoters or lostActs.
deniedCalls does not count the requests that an operator denied.`,
    )
    .action(
      act((context) => {
        allowOnly();
        return score(context);
      }),
    );
}

/**
 * The commands that report on the local node: `status`, `peers`, `health` and `events`.
 * @module
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { backendAlias, componentName } from '../../base/backend-names.ts';
import { counted } from '../../base/counted.ts';
import { durationText } from '../../base/duration-text.ts';
import { sizeText } from '../../base/size-text.ts';
import { type Step, stepText } from '../../base/step-text.ts';
import { sentenceOf } from '../../base/warning.ts';
import type { WarningId } from '../../base/warning-ids.ts';
import type { Named } from '../../roster/reference.ts';
import type { PendingCounts, SetupStatusResponse, StatusResponse } from '../../schemas/schemas.ts';
import type { Act } from '../terminal/command.ts';
import type { Context } from '../terminal/context.ts';
import { eventLine } from '../terminal/event-text.ts';
import type { Command } from '../terminal/examples.ts';
import { idWithName, membersToShow, streamNames } from '../terminal/host-names.ts';
import { warnIgnored } from '../terminal/ignored-options.ts';
import { fields, table, visible } from '../terminal/text.ts';
import { addEventFilter, type EventFilterOptions } from './event-filter.ts';

type Health = StatusResponse['components'][number];

const WATCH_MS = 1_000;
const CLEAR = '\u001b[H\u001b[2J';

function leaderText({ leader, peerId }: StatusResponse, members: readonly Named[]): string {
  if (leader === null) return 'none';
  return idWithName(members, leader.peerId, ...(leader.peerId === peerId ? ['this host'] : []));
}

/** The name has a row of its own, so that the row `peer id` contains only the id. */
function nameRow(
  { peerId }: StatusResponse,
  members: readonly Named[],
): readonly (readonly [string, string])[] {
  const name = members.find((member) => member.peerId === peerId)?.name;
  return name === undefined ? [] : [['name', name]];
}

export const statusText = (
  s: StatusResponse | SetupStatusResponse,
  members: readonly Named[],
): string =>
  s.peerId === null
    ? fields([
        ['cluster', 'none'],
        ['ready', 'no'],
        ['up', durationText(s.uptimeMs)],
        ['version', s.version],
        ...s.warnings.map((text) => ['warning', text] as const),
      ])
    : nodeText(s, members);

/** The answer to `--lost`. The other fields would scroll it off the screen. */
function lostText(s: StatusResponse | SetupStatusResponse, members: readonly Named[]): string {
  if (s.peerId === null || s.warningDetails === undefined || !s.steps?.length)
    return statusText(s, members);
  const warnings = fields(warningSentences(s).map((text) => ['warning', text] as const));
  return `${stepsText(s.steps).trimStart()}\n${warnings}Add --full for the status of this host.\n`;
}

const nodeText = (s: StatusResponse, members: readonly Named[]): string =>
  fields([
    ['peer id', s.peerId],
    ...nameRow(s, members),
    ['cluster', `${s.cluster} (${s.clusterId})`],
    ['role', s.role ?? 'not admitted yet'],
    ['ready', s.draining ? 'draining' : s.ready ? 'yes' : 'no'],
    ['leader', leaderText(s, members)],
    ['term', s.leader?.term ?? s.term],
    ['epoch', s.epoch],
    ['voters', s.voters],
    ['peers', s.peers],
    ['keys', s.keys],
    ...backupRow(s),
    ...(s.backup?.snapshotAt === undefined
      ? []
      : [['snapshot', s.backup.snapshotAt ?? 'none'] as const]),
    ...(s.recordStoreUsed === undefined
      ? []
      : [['record store', `${Math.floor(100 * s.recordStoreUsed)} % full`] as const]),
    ...storageRow(s.storage),
    ['up', durationText(s.uptimeMs)],
    ['version', s.version],
    ...versionsRow(s.versions ?? {}),
    ...restRow(s.restBlockedBy ?? []),
    ...approvalsRow(s.pendingApprovals),
    ...warningSentences(s).map((text) => ['warning', text] as const),
  ]) +
  (s.components.length === 0 ? '' : `\n${healthText(withoutRemedies(s))}`) +
  // An older daemon's steps are already among its sentences.
  (s.warningDetails === undefined ? '' : stepsText(s.steps ?? []));

function backupRow({ backup, components }: StatusResponse): readonly (readonly [string, string])[] {
  // An older daemon reports no backup. A user without `read` gets neither it nor the components.
  if (backup === undefined || (backup.createdAt === null && components.length === 0)) return [];
  const isInSnapshot = Boolean(backup.snapshotAt) && backup.missing.length === 0;
  return [['backup', backup.createdAt ?? (isInSnapshot ? 'covered by snapshots' : 'none')]];
}

function approvalsRow(counts: PendingCounts | undefined): readonly (readonly [string, string])[] {
  if (counts === undefined) return [];
  const kinds = [
    [counts.users, 'request', ' for users'],
    [counts.operator, 'request', " for this host's operator"],
    [counts.keys, 'key change', ''],
    [counts.replacements, 'host replacement', ''],
    [counts.members, 'membership change', ''],
  ] as const;
  const parts = kinds.flatMap(([n, noun, whom]) => (n === 0 ? [] : counted(n, noun) + whom));
  return [['to approve', parts.join(', ')]];
}

/** Each command has a line of its own, so that it can be copied. */
function stepsText(steps: readonly Step[]): string {
  const items = steps.map((step, i) => {
    const command = step.command === null ? '' : `      ${visible(step.command)}\n`;
    return `${String(i + 1).padStart(2)}. ${visible(stepText(step))}\n${command}`;
  });
  return items.length === 0 ? '' : `\nRemaining steps:\n${items.join('')}`;
}

/** An older daemon reports no storage. */
const storageRow = (storage: StatusResponse['storage'] | undefined) =>
  storage === undefined
    ? []
    : [['files', `${sizeText(storage.used)} of ${sizeText(storage.capacity)}`] as const];

/** Prints a shared remedy once, and omits the steps. Release 0.5 sends only sentences. */
function warningSentences({ warnings, warningDetails }: StatusResponse): readonly string[] {
  if (warningDetails === undefined) return warnings;
  const shown = warningDetails.filter(({ id }) => id !== 'steps-remain');
  return [...Map.groupBy(shown, ({ remedy }) => remedy).values()].map((group) =>
    group.map((one, i) => (i === group.length - 1 ? sentenceOf(one) : one.text)).join('; '),
  );
}

/** The warnings that explain why this host is not a member. */
const NOT_A_MEMBER: ReadonlySet<string> = new Set<WarningId>([
  'invitation',
  'cluster-mismatch',
  'awaiting-approval',
  'removed',
]);

/** The roster's reason includes the remedy of such a warning, which is already above the table. */
function withoutRemedies({ components, warningDetails }: StatusResponse): readonly Health[] {
  const cause = warningDetails?.find(({ id }) => NOT_A_MEMBER.has(id));
  if (cause === undefined) return components;
  return components.map((one) =>
    one.component === 'roster' && one.status !== 'healthy' ? { ...one, reason: cause.text } : one,
  );
}

/** Shown only if hosts run different versions, as during a rolling upgrade. */
function versionsRow(versions: StatusResponse['versions']): readonly (readonly [string, string])[] {
  const all = Object.entries(versions);
  if (all.length < 2) return [];
  return [['versions', all.map(([version, hosts]) => `${version} on ${hosts}`).join(', ')]];
}

function restRow(blockers: readonly string[]): readonly (readonly [string, string])[] {
  if (blockers.length === 0) return [];
  const subject = counted(blockers.length, 'host keeps', 'hosts keep');
  const text = `${subject} heartbeats from slowing down while the cluster is idle, which costs CPU time`;
  return [['note', `${text}; run \`bzzz doctor\` for details`]];
}

/** The components whose backend is selectable. */
const SWITCHED: ReadonlySet<string> = new Set(['dht', 'discovery']);

const healthText = (list: readonly Health[]): string =>
  table(
    ['COMPONENT', 'STATUS', 'BACKEND', 'ERRORS', 'LATENCY', 'REASON'],
    list.map((h) => [
      componentName(h.component),
      h.status,
      SWITCHED.has(h.component) ? backendAlias(h.backend) : '',
      String(h.error_count),
      `${Math.round(h.latency_ms)}ms`,
      h.reason ?? '',
    ]),
    // Never truncate the reasons.
    Number.POSITIVE_INFINITY,
  );

interface StatusOptions {
  readonly watch?: boolean;
  readonly ready?: boolean;
  readonly lost?: string;
}

async function status(context: Context, { watch, ready, lost }: StatusOptions): Promise<number> {
  if (watch === true) warnIgnored(context, { ready }, 'with --watch');
  // Do not wait for a daemon that is starting, because scripts poll with this command.
  const client = await context.client({ waitForStart: false });
  const fetch = () => client.invoke('GET /v1/status', { query: { lost } });
  for (let now = await fetch(); ; now = await client.refresh(fetch)) {
    const members = now.peerId === null ? [] : await membersToShow(context, client);
    const terminal = watch === true && !context.json && context.io.out.isTTY === true;
    if (terminal && !context.quiet) context.data(CLEAR);
    const text = lost !== undefined && context.isBrief ? lostText : statusText;
    context.result(now, (s) => context.advice(text(s, members)));
    if (watch !== true) return ready === true && !now.ready ? 1 : 0;
    await sleep(WATCH_MS, undefined, { signal: context.signal });
  }
}

async function peers(context: Context, { can }: { readonly can?: string }): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const list = await client.invoke('GET /v1/peers', { query: { can } });
  const number = (n: number | null): string => (n === null ? '' : String(n));
  // The sources of addresses are shown only with `--full`.
  const last = (sources: string): string[] => (context.full ? [sources] : []);
  context.result(
    list,
    (all) =>
      table(
        [
          'PEER',
          'NAME',
          'ROLE',
          'VOTER',
          'STATE',
          'RTT',
          'TERM',
          'LAG',
          'ADDRESS',
          ...last('SOURCES'),
        ],
        all.map((p) => [
          context.id(p.peerId),
          p.name ?? '',
          p.role,
          p.voter ? 'yes' : '',
          p.connected ? (p.ready ? 'ready' : 'connected') : 'offline',
          p.rttMs === null ? '' : `${p.rttMs.toFixed(1)}ms`,
          number(p.term),
          number(p.lag),
          p.addrs[0] ?? '',
          ...last(p.sources.join(',')),
        ]),
        context.tableWidth,
      ),
    (all) => all.map(({ peerId }) => peerId),
  );
}

interface EventsOptions extends EventFilterOptions {
  readonly follow?: boolean;
}

async function events(
  context: Context,
  { follow = false, kind, session, state, role }: EventsOptions,
): Promise<void> {
  const client = await context.client({ waitForStart: true });
  const only = { kind, session, state, role };
  const namesIn = streamNames(context, client);
  for await (const event of client.events({ after: '0.0', follow, only })) {
    context.data(eventLine(event, context, await namesIn(event)));
  }
}

export function addNode(program: Command, act: Act): void {
  program
    .command('status')
    .description('Show the status of this host')
    .examples('bzzz status', 'bzzz status --watch', 'bzzz status --lost office')
    .option('--watch', 'Refresh the output every second')
    .option('--ready', 'Exit with code 1 if this host is not ready')
    .option('--lost <hosts>', 'Also list the steps that replace these hosts (comma-separated)')
    .action(act<StatusOptions>((context, options) => status(context, options)));
  program
    .command('peers')
    .description('List the other hosts and their connection state')
    .examples('bzzz peers', 'bzzz peers --full')
    .option(
      '--can <features>',
      'Show only hosts that have all of these suites, roles or protocols (comma-separated)',
    )
    .action(act<{ can?: string }>((context, options) => peers(context, options)));

  program
    .command('health')
    .description('Show the health of each component')
    .examples('bzzz health')
    .action(
      act(async (context) => {
        const client = await context.client({ waitForStart: false });
        const list = await client.invoke('GET /v1/health');
        context.result(list, healthText);
        return list.some((h) => h.status === 'failed') ? 1 : 0;
      }),
    );
  addEventFilter(
    program
      .command('events')
      .description('Show recent events on this host')
      .examples('bzzz events --follow'),
  )
    .option('--kind <kind>', 'Filter by event name prefix, such as `session.`')
    .option('-f, --follow', 'Keep printing new events')
    .action(act<EventsOptions>((context, options) => events(context, options)));
}

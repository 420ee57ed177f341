/**
 * Formats the cluster overview for `bzzz top`, either in full or fitted to the size of the
 * terminal.
 * @module
 */

import { loginCaller } from '../../../access/types.ts';
import { callerText, requesterText } from '../../../base/caller-text.ts';
import { counted, joinNames } from '../../../base/counted.ts';
import { durationText } from '../../../base/duration-text.ts';
import { learnerPercent } from '../../../base/learner-text.ts';
import {
  availabilityText,
  holderProblem,
  OWN_SHARE_PROBLEMS,
  rulesSummary,
} from '../../../mpc/keys/key-labels.ts';
import type { Detail } from '../../../mpc/review/detail.ts';
import type { OverviewResponse } from '../../../schemas/overview-schemas.ts';
import type { ShownSession } from '../../approver/session-view.ts';
import { type NameLookup, nameLookup, userVia } from '../../terminal/host-names.ts';
import type { Size } from '../../terminal/screen.ts';
import { appendColumn, clip, fold, table, visible, widthOf } from '../../terminal/text.ts';
import { listedDetailsText } from './details-text.ts';
import { metaLine } from './sessions-text.ts';

/** The decoded messages of signing requests, by session id. */
export type Decoded = ReadonlyMap<string, readonly Detail[]>;

export type TopView = OverviewResponse & {
  /** For a logged-in user: the requests that wait for that user, and the hosts that failed to respond. */
  readonly userApprovals?: {
    readonly sessions: readonly ShownSession[];
    readonly skipped: readonly string[];
  };
};

type Question = OverviewResponse['questions'][number];

interface Request extends Pick<Question, 'key' | 'asker'> {
  readonly id: string;
  readonly details: readonly Detail[] | undefined;
  /** Only a key change has a purpose, and only a user's request has the other fields. */
  readonly purpose?: string;
  readonly what?: { readonly text: string };
  readonly requestedBy?: string | undefined;
  readonly meta?: string | undefined;
}

interface Approval {
  /** The ID that `session approve` takes. It is abbreviated only for a host's approval. */
  readonly id: string;
  readonly summary: string;
  readonly details: readonly string[];
}

/** The sections of the overview, as lines of text. */
interface Sections {
  readonly header: string;
  readonly warnings: readonly string[];
  readonly approvals: readonly Approval[];
  readonly keys: readonly string[];
  readonly hosts: readonly string[];
  readonly signatures: readonly string[];
}

const SIGNATURES = 5;
const SHORT_ID = 16;
/** The other columns of the key table leave at least this much room for the rules. */
const RULES_COLUMNS = 12;
/** On a narrow screen, the summary of an approval keeps at least this many columns. */
const SUMMARY_COLUMNS = 16;

const linesOf = (text: string): string[] => text.split('\n').slice(0, -1);
const stateText = (state: string): string => (state === 'away' ? 'offline' : state);
const approveCommand = (id: string): string => `: bzzz session approve ${id}`;

/**
 * Formats the complete overview.
 * @param width the width of tables.
 * @param columns the width at which details are wrapped.
 */
export function overviewText(
  overview: TopView,
  decoded: Decoded,
  width: number,
  columns: number,
): string {
  const sections = sectionsOf(overview, decoded, width, columns);
  const { header, warnings, approvals, keys, hosts, signatures } = sections;
  const lines = [
    header,
    ...warnings,
    ...approvals.flatMap(({ id, summary, details }) => [summary + approveCommand(id), ...details]),
    '',
    ...keys,
    '',
    ...hosts,
    ...(signatures.length === 0 ? [] : ['', ...signatures]),
  ];
  return `${lines.join('\n')}\n`;
}

/**
 * Fits the overview into `rows` lines. The header and one line per pending approval come first.
 * Warnings get up to half of the remaining rows, and approval details up to two thirds of what is
 * left after that. The tables get the rest.
 */
export function overviewScreen(
  overview: TopView,
  decoded: Decoded,
  { columns, rows }: Size,
): readonly string[] {
  const sections = sectionsOf(overview, decoded, columns, columns);
  const header = withSuffix(sections.header, '  (q: quit)', columns);
  const { approvals } = sections;
  const summaries = approvals.map(({ id, summary }) => {
    // On a terminal, `session approve` shows the request again, and therefore accepts a prefix.
    return withSuffix(summary, approveCommand(id.slice(0, SHORT_ID)), columns);
  });
  let free = rows - 1;
  if (summaries.length > free) return [header, ...shortened(summaries, free, 'session ls')];
  free -= summaries.length;

  const warningLines = sections.warnings.flatMap((line) => fold(line, columns, '  '));
  const warnings = shortened(warningLines, Math.ceil(free / 2), 'top --once');
  free -= warnings.length;

  // Show details completely or not at all, because a partial view could mislead the operator.
  let detailRows = Math.floor((free * 2) / 3);
  const pending = approvals.flatMap(({ id, details }, i) => {
    const all = details.flatMap((line) => fold(line, columns, '  + '));
    const pointer = [`  details: bzzz session show ${id}`];
    const shown = [all, pointer].find(({ length }) => length <= detailRows) ?? [];
    detailRows -= shown.length;
    free -= shown.length;
    return [summaries[i] ?? '', ...shown];
  });

  const { keys, hosts, signatures } = sections;
  // Each table is preceded by an empty line. Up to half of the rows are reserved for the hosts.
  const limits = [free - Math.min(hosts.length + 1, Math.floor(free / 2)), free, free];
  const tables = [keys, hosts, signatures].flatMap((lines, i) => {
    const available = Math.min(free, limits[i] ?? 0) - 1;
    if (lines.length === 0 || available < Math.min(2, lines.length)) return [];
    const shown = [
      '',
      ...shortened(
        lines.map((line) => clip(line, columns)),
        available,
        'top --once',
      ),
    ];
    free -= shown.length;
    return shown;
  });
  return [header, ...pending, ...warnings, ...tables];
}

/** Clips `text` so that the suffix fits. On a very narrow screen, drops the suffix instead. */
function withSuffix(text: string, suffix: string, columns: number): string {
  const available = columns - widthOf(suffix);
  return available < SUMMARY_COLUMNS ? clip(text, columns) : clip(text, available) + suffix;
}

/**
 * Truncates to `rows` lines. If any are dropped, the last line names the command that shows them
 * all.
 */
function shortened(lines: readonly string[], rows: number, command: string): readonly string[] {
  if (lines.length <= rows) return lines;
  if (rows < 1) return [];
  const more = counted(lines.length - rows + 1, 'more line');
  return [...lines.slice(0, rows - 1), `... ${more}: bzzz ${command}`];
}

function sectionsOf(overview: TopView, decoded: Decoded, width: number, columns: number): Sections {
  const { cluster, keys, hosts, leader, warnings, signatures } = overview;
  const removed = overview.removedHosts.map((host) => ({ ...host, isRemoved: true }));
  const nameOf = nameLookup([...hosts, ...removed]);
  const since = (time: string): string =>
    durationText(Math.max(0, Date.parse(overview.at) - Date.parse(time)));
  const requests = approvable(overview, decoded);
  const notes = otherApprovals(overview, nameOf(overview.self)).map((text) => ({
    text,
    command: null,
  }));
  const more = keys.found - keys.rows.length;
  const leads = leader === null ? 'no leader' : `leader ${nameOf(leader.peerId)}`;
  const hostRows = hosts.map((host) => [
    `${nameOf(host.peerId)}${host.self ? ' (this host)' : ''}`,
    stateText(host.state),
    host.learner ? `${host.role}, learner ${learnerPercent(host.learner)}%` : host.role,
    host.version ?? '',
    host.rttMs === null ? '' : `${host.rttMs.toFixed(1)}ms`,
    host.lastSeen === null ? 'not yet' : `${since(host.lastSeen)} ago`,
    neededText(host.neededFor),
  ]);
  const signatureRows = signatures
    .slice(0, SIGNATURES)
    .map(({ time, key, asker, user, attribution = 'reported', purpose, what, outcome, reason }) => [
      `${since(time)} ago`,
      key,
      `by ${userVia(user && callerText(loginCaller(user), attribution), nameOf(asker))}`,
      purpose,
      outcome === 'ok' ? 'signed' : (reason ?? outcome),
      what ?? '',
    ]);
  const memberChanges = overview.memberChanges.filter(({ details }) => !details.isStep);
  return {
    header: `${cluster}: ${counted(hosts.length, 'host')}, ${leads}, ${counted(keys.total, 'key')}`,
    warnings: [...notes, ...warnings, ...memberChanges].map(({ text, command }) => {
      const advice = command === null || text.includes(command) ? '' : `: ${command}`;
      return `! ${visible(text + advice)}`;
    }),
    approvals: requests.map(({ id, key, purpose, asker, requestedBy, what, meta, details }) => {
      const reason = purpose === undefined ? '' : `, for "${visible(purpose)}"`;
      const requester = requesterText(requestedBy && visible(requestedBy), nameOf(asker));
      return {
        id,
        summary: `? ${visible(key)}${reason}, requested by ${requester}`,
        details: [
          ...(what === undefined ? [] : [`  ${visible(what.text)}`]),
          ...linesOf(metaLine(meta)),
          ...linesOf(listedDetailsText(details ?? [], columns, id)),
        ],
      };
    }),
    keys: [
      ...keyTable(keys.rows, nameOf, width),
      ...(more > 0
        ? [`and ${more} more with at least as many spare holders; use --find NAME to search`]
        : []),
    ],
    hosts: linesOf(
      table(['HOST', 'STATE', 'ROLE', 'VERSION', 'RTT', 'SEEN', 'NEEDED FOR'], hostRows, width),
    ),
    signatures: linesOf(table([], signatureRows, width)),
  };
}

/**
 * Returns the requests that the caller can approve. A user cannot approve for a host, whose
 * unverified texts could imitate a request that this client has decoded.
 */
function approvable({ questions, userApprovals }: TopView, decoded: Decoded): readonly Request[] {
  if (userApprovals === undefined) {
    return questions.map((one) => ({
      ...one,
      id: one.sessionId.slice(0, SHORT_ID),
    }));
  }
  return userApprovals.sessions.flatMap(({ sessionId: id, approval }) =>
    approval === undefined
      ? []
      : {
          ...approval,
          id,
          asker: approval.requester,
          details: decoded.get(id),
        },
  );
}

/** Counts the pending approvals that the caller cannot give, and names hosts that did not respond. */
function otherApprovals(view: TopView, host: string): readonly string[] {
  const { questions, userRequests, userApprovals } = view;
  const waiting = (count: number, whom: string): readonly string[] =>
    count === 0 ? [] : [`${counted(count, 'request is', 'requests are')} waiting for ${whom}`];
  if (userApprovals === undefined) return waiting(userRequests, 'approval by users');
  const { skipped } = userApprovals;
  return [
    ...waiting(questions.length, `the operator of ${host}`),
    ...(skipped.length === 0 ? [] : [`cannot list the pending approvals of ${joinNames(skipped)}`]),
  ];
}

/** The rules come last and may exceed `width`, because a part of them could mislead. */
function keyTable(
  keys: OverviewResponse['keys']['rows'],
  nameOf: NameLookup,
  width: number,
): readonly string[] {
  const rows = keys.map((key) => [
    key.name,
    availabilityText(key) + (key.own === null ? '' : `; ${OWN_SHARE_PROBLEMS[key.own]}`),
    key.holders.map((holder) => nameOf(holder.peerId) + holderProblem(holder)).join(', '),
  ]);
  const head = ['KEY', 'STATUS', 'HOLDERS'];
  const rules = ['RULES', ...keys.map(rulesSummary)];
  return linesOf(appendColumn(table(head, rows, width - RULES_COLUMNS), rules));
}

const neededText = ({ count, names }: OverviewResponse['hosts'][number]['neededFor']): string =>
  names.join(', ') + (count > names.length ? ` and ${count - names.length} more` : '');

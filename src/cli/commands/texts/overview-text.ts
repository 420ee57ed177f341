/**
 * Formats the cluster overview for `bzzz top`, either in full or fitted to the size of the
 * terminal.
 * @module
 */

import { counted } from '../../../base/counted.ts';
import { durationText } from '../../../base/duration-text.ts';
import { unidentifiedWarning } from '../../../base/named-token.ts';
import {
  availabilityText,
  holderProblem,
  OWN_SHARE_PROBLEMS,
  rulesSummary,
} from '../../../mpc/keys/key-labels.ts';
import type { Detail } from '../../../mpc/review/detail.ts';
import type { OverviewResponse } from '../../../schemas/overview-schemas.ts';
import { type NameLookup, nameLookup, userVia } from '../../terminal/host-names.ts';
import type { Size } from '../../terminal/screen.ts';
import { clip, fold, table, visible, widthOf } from '../../terminal/text.ts';
import { listedDetailsText } from './details-text.ts';
import { metaLine } from './sessions-text.ts';

/** The decoded messages of signing requests, by session id. */
export type Decoded = ReadonlyMap<string, readonly Detail[]>;

interface Approval {
  /** The abbreviated session id. */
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
  overview: OverviewResponse,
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
  overview: OverviewResponse,
  decoded: Decoded,
  { columns, rows }: Size,
): readonly string[] {
  const sections = sectionsOf(overview, decoded, columns, columns);
  const header = withSuffix(sections.header, '  (q: quit)', columns);
  const { approvals } = sections;
  const summaries = approvals.map(({ id, summary }) => {
    return withSuffix(summary, approveCommand(id), columns);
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
    const shown = ['', ...shortened(lines, available, 'top --once')];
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

function sectionsOf(
  overview: OverviewResponse,
  decoded: Decoded,
  width: number,
  columns: number,
): Sections {
  const { cluster, keys, questions, hosts, leader, warnings, signatures } = overview;
  const removed = (overview.removedHosts ?? []).map((host) => ({ ...host, isRemoved: true }));
  const nameOf = nameLookup([...hosts, ...removed]);
  const since = (time: string): string =>
    durationText(Math.max(0, Date.parse(overview.at) - Date.parse(time)));
  const more = keys.found - keys.rows.length;
  const leads = leader === null ? 'no leader' : `leader ${nameOf(leader.peerId)}`;
  const hostRows = hosts.map((host) => [
    `${nameOf(host.peerId)}${host.self ? ' (this host)' : ''}`,
    stateText(host.state),
    host.role,
    host.version ?? '',
    host.rttMs === null ? '' : `${host.rttMs.toFixed(1)}ms`,
    host.lastSeen === null ? 'not yet' : `${since(host.lastSeen)} ago`,
    neededText(host.neededFor),
  ]);
  const signatureRows = signatures
    .slice(0, SIGNATURES)
    .map(({ time, key, asker, user, purpose, what, outcome, reason }) => [
      `${since(time)} ago`,
      key,
      `by ${userVia(user, nameOf(asker))}`,
      purpose,
      outcome === 'ok' ? 'signed' : (reason ?? outcome),
      what ?? '',
    ]);
  return {
    header: `${cluster}: ${counted(hosts.length, 'host')}, ${leads}, ${counted(keys.total, 'key')}`,
    warnings: [...warnings, ...(overview.memberChanges ?? [])].map(({ text, command }) => {
      const advice = command === null || text.includes(command) ? '' : `: ${command}`;
      return `! ${visible(text + advice)}`;
    }),
    approvals: questions.map(
      ({ key, purpose, asker, sessionId, message, meta, details, requestedBy }) => {
        const warning = message === null ? undefined : unidentifiedWarning(requestedBy, key);
        const id = sessionId.slice(0, 16);
        const reason = purpose === '' ? '' : `, for "${visible(purpose)}"`;
        return {
          id,
          summary: `? ${visible(key)}${reason}, requested by ${nameOf(asker)}`,
          details: [
            ...(message?.text === undefined ? [] : [`  ${visible(message.text)}`]),
            ...(warning === undefined ? [] : [`  warning: ${warning}`]),
            ...linesOf(metaLine(meta)),
            ...linesOf(listedDetailsText(details ?? decoded.get(sessionId) ?? [], columns, id)),
          ],
        };
      },
    ),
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

/** The column of rules is shown only if the table fits into `width` with it. */
function keyTable(
  keys: OverviewResponse['keys']['rows'],
  nameOf: NameLookup,
  width: number,
): readonly string[] {
  const head = ['KEY', 'STATUS', 'HOLDERS'];
  const rows = keys.map((key) => [
    key.name,
    availabilityText(key) + (key.own === null ? '' : `; ${OWN_SHARE_PROBLEMS[key.own]}`),
    key.holders.map((holder) => nameOf(holder.peerId) + holderProblem(holder)).join(', '),
  ]);
  // An older daemon reports no rules.
  if (keys.some(({ policy }) => policy !== undefined)) {
    const withRules = keys.map((key, i) => [...(rows[i] ?? []), rulesSummary(key)]);
    const lines = linesOf(table([...head, 'RULES'], withRules, Number.POSITIVE_INFINITY));
    if (lines.every((line) => widthOf(line) <= width)) return lines;
  }
  return linesOf(table(head, rows, width));
}

const neededText = ({ count, names }: OverviewResponse['hosts'][number]['neededFor']): string =>
  names.join(', ') + (count > names.length ? ` and ${count - names.length} more` : '');

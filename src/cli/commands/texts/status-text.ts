/**
 * Formats the output of `status` and `health`.
 * @module
 */
import { backendAlias, componentName } from '../../../base/backend-names.ts';
import { counted } from '../../../base/counted.ts';
import { durationText } from '../../../base/duration-text.ts';
import { sizeText } from '../../../base/size-text.ts';
import { type Step, stepText } from '../../../base/step-text.ts';
import { sentenceOf } from '../../../base/warning.ts';
import type { WarningId } from '../../../base/warning-ids.ts';
import type { Named } from '../../../roster/reference.ts';
import type {
  PendingCounts,
  SetupStatusResponse,
  StatusResponse,
} from '../../../schemas/schemas.ts';
import { idWithName } from '../../terminal/host-names.ts';
import { fields, table, visible } from '../../terminal/text.ts';

type Health = StatusResponse['components'][number];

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

/** The status on a terminal: a verdict, the problems, and the fields that the guides refer to. */
export function summaryText(
  s: StatusResponse | SetupStatusResponse,
  members: readonly Named[],
): string {
  if (s.peerId === null) return statusText(s, members);
  const problems =
    fields([
      ...warningSentences(s).map((text) => ['warning', text] as const),
      ...withoutRemedies(s).flatMap(componentRow),
      ...approvalsRow(s.pendingApprovals),
    ]) + stepsText(s.steps);
  const facts = fields([
    ...nameRow(s, members),
    ['peer id', s.peerId],
    ['leader', leaderText(s, members)],
    ['peers', `${s.peers} connected`],
    ['keys', s.keys],
    ['version', s.version],
    ...versionsRow(s.versions),
  ]);
  return `${verdict(s, problems !== '')}\n${problems}\n${facts}Add --full for details.\n`;
}

function verdict(s: StatusResponse, hasProblems: boolean): string {
  const cluster = visible(s.cluster);
  if (s.draining) return `This host of cluster ${cluster} is shutting down.`;
  if (s.role === null) return `This host is not a member of cluster ${cluster}.`;
  if (!s.ready) return `This host of cluster ${cluster} is not ready.`;
  if (hasProblems) return `Cluster ${cluster} needs attention. This host is ready.`;
  // A user without `read` gets neither components nor warnings, so their absence proves nothing.
  if (s.components.length === 0)
    return `This host is ready. You need the permission \`read\` to see the health of cluster ${cluster}.`;
  return `Cluster ${cluster} is healthy.`;
}

/** Shown only if the component is not healthy. */
function componentRow({
  component,
  status,
  reason,
}: Health): readonly (readonly [string, string])[] {
  if (status === 'healthy') return [];
  return [[status, componentName(component) + (reason ? `: ${reason}` : '')]];
}

/** The answer to `--lost`. The other fields would scroll it off the screen. */
export function lostText(
  s: StatusResponse | SetupStatusResponse,
  members: readonly Named[],
): string {
  if (s.peerId === null || !s.steps?.length) return summaryText(s, members);
  const warnings = fields(warningSentences(s).map((text) => ['warning', text] as const));
  return `${stepsText(s.steps).trimStart()}\n${warnings}Add --full for the status of this host.\n`;
}

const nodeText = (s: StatusResponse, members: readonly Named[]): string =>
  fields([
    ['peer id', s.peerId],
    ...nameRow(s, members),
    ['cluster', `${s.cluster} (${s.clusterId})`],
    ['role', s.role ?? 'not a member'],
    ['ready', s.draining ? 'draining' : s.ready ? 'yes' : 'no'],
    ['leader', leaderText(s, members)],
    ['term', s.leader?.term ?? s.term],
    ['epoch', s.epoch],
    ['voters', s.voters],
    ['peers', s.peers],
    ['keys', s.keys],
    ...snapshotRow(s),
    ['record store', `${Math.floor(100 * s.recordStoreUsed)} % full`],
    ['files', `${sizeText(s.storage.used)} of ${sizeText(s.storage.capacity)}`],
    ['up', durationText(s.uptimeMs)],
    ['version', s.version],
    ...versionsRow(s.versions),
    ...restRow(s.restBlockedBy),
    ...approvalsRow(s.pendingApprovals),
    ...warningSentences(s).map((text) => ['warning', text] as const),
  ]) +
  (s.components.length === 0 ? '' : `\n${healthText(withoutRemedies(s))}`) +
  stepsText(s.steps);

function snapshotRow({ backup }: StatusResponse): readonly (readonly [string, string])[] {
  const { snapshotAt, missing } = backup;
  return snapshotAt === undefined && missing.length === 0
    ? []
    : [['snapshot', snapshotAt ?? 'none']];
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
function stepsText(steps: readonly Step[] = []): string {
  const items = steps.map((step, i) => {
    const command = step.command === null ? '' : `      ${visible(step.command)}\n`;
    return `${String(i + 1).padStart(2)}. ${visible(stepText(step))}\n${command}`;
  });
  return items.length === 0 ? '' : `\nRemaining steps:\n${items.join('')}`;
}

/** Prints a shared remedy once, and omits the steps. */
function warningSentences({ warningDetails }: StatusResponse): readonly string[] {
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
  const cause = warningDetails.find(({ id }) => NOT_A_MEMBER.has(id));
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

export const healthText = (list: readonly Health[]): string =>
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

/**
 * Formats sessions for `session ls` and `session show`: their subject, requester and state, and any
 * pending approvals. A session is one run of a threshold protocol, or a proposed change to a key.
 * @module
 */
import { callerText, requesterText } from '../../../base/caller-text.ts';
import { counted } from '../../../base/counted.ts';
import { durationText } from '../../../base/duration-text.ts';
import { escapeText } from '../../../base/escape.ts';
import { changeDetails } from '../../../mpc/review/change.ts';
import type { Detail } from '../../../mpc/review/detail.ts';
import type { ApprovalView, ShownSession } from '../../approver/session-view.ts';
import type { Context } from '../../terminal/context.ts';
import { type NameLookup, replaceIds } from '../../terminal/host-names.ts';
import { fields, table, visible } from '../../terminal/text.ts';
import { approversText, approverText, isWaiting, refusalTexts, shortId } from './approval-text.ts';
import { detailsText, listedDetailsText } from './details-text.ts';
import { changeText } from './key-changes.ts';

type Row = readonly [string, string];

/** Labels for kinds of session. Any other kind is shown by its name. */
const KINDS: Readonly<Record<string, string>> = { keygen: 'key generation', decrypt: 'decryption' };

/** Describes the kind of session. For signing, adds a prefix of the message hash, or the count. */
function kindText({ kind, refresh, change, messageHash, items }: ShownSession): string {
  if (refresh === true) return 'refresh';
  if (change !== undefined) return change.after === null ? 'retirement' : 'key change';
  const label = KINDS[kind] ?? kind;
  if (items !== undefined) return `${label} ${counted(items.length, 'message')}`;
  return messageHash === undefined ? label : `${label} ${messageHash.slice(0, 8)}`;
}

/**
 * Describes a change that enough operators have approved. Retiring a key takes effect at once, but
 * a change of the hosts that hold its shares is complete only after resharing.
 */
const agreedText = ({ state, after }: NonNullable<ShownSession['change']>): string =>
  after === null ? 'retired' : state === 'done' ? 'completed' : 'approved';

function stateText(session: ShownSession): string {
  const { state, error, reported, change } = session;
  if (state === 'failed' && change?.answer === 'denied') return 'denied';
  if (isWaiting(session)) return 'waiting';
  if (change?.state === 'agreed' || change?.state === 'done') return agreedText(change);
  if (reported === true) return `${state} (reported by other hosts)`;
  return state === 'failed' && error !== undefined ? `${state}: ${error.code}` : state;
}

/** Whether the session waits for the user, or for this host's operator. */
export const waitsForYou = ({ approval, change }: ShownSession): boolean =>
  approval?.state === 'waiting' || (change?.state === 'open' && change.answer === 'waiting');

/** A session, with the time at which its request was first made. */
interface Listed {
  readonly session: ShownSession;
  readonly sinceMs: number;
}

/**
 * Groups sessions by request. A signing request can be retried in many sessions, and only
 * its latest session is listed.
 * @param sessions newest first.
 */
export function requestsOf(sessions: readonly ShownSession[]): readonly Listed[] {
  const requests = new Map<string, Listed>();
  for (const session of sessions) {
    const { sessionId, initiator, askId } = session;
    const request = askId === undefined ? sessionId : `${askId} ${initiator}`;
    const last = requests.get(request)?.session ?? session;
    requests.set(request, { session: last, sinceMs: Date.parse(session.createdAt) });
  }
  return [...requests.values()];
}

/**
 * Formats the table of `session ls`, followed by the pending approvals.
 * @param details the details of pending signing requests, by session ID.
 * @param prompted the sessions that may be shown as pending approvals.
 */
export const sessionsText = (
  context: Context,
  sessions: readonly ShownSession[],
  nameOf: NameLookup,
  nowMs: number,
  details: ReadonlyMap<string, readonly Detail[]> = new Map(),
  prompted = sessions,
): string =>
  [
    table(
      ['SESSION', 'KEY', 'TYPE', 'REQUESTER', 'STATE', 'AGE'],
      requestsOf(sessions).map(({ session, sinceMs }) => [
        shortId(context, session.sessionId),
        session.key ?? '',
        kindText(session),
        nameOf(session.initiator),
        stateText(session),
        durationText(Math.max(0, nowMs - sinceMs)),
      ]),
      context.tableWidth,
    ),
    ...prompted.filter(waitsForYou).map((session) => {
      const { sessionId, approval } = session;
      const id = shortId(context, sessionId);
      const request =
        approval === undefined
          ? changeText(context, session, nameOf)
          : signingText(approval, nameOf) +
            listedDetailsText(details.get(sessionId) ?? [], context.columns, id);
      return `\npending approval: bzzz session approve ${id}\n${request}`;
    }),
  ].join('');

const CAUSES = {
  rule: 'no rule allows it with fewer approvals',
  total: 'it would exceed a total with fewer approvals',
} as const;

const causeText = ({ cause, requester }: ApprovalView, nameOf: NameLookup): string | undefined =>
  cause && `${CAUSES[cause]} (reported by ${nameOf(requester)})`;

/** Shows who requests a signature or a decryption, and a summary of the request. */
export function signingText(approval: ApprovalView, nameOf: NameLookup): string {
  const { key, requester, messageSize, messageHash, what, meta, requestedBy } = approval;
  const cause = causeText(approval, nameOf);
  return (
    `  key ${visible(key)}, requested by ${requesterText(requestedBy && visible(requestedBy), nameOf(requester))}\n` +
    `  ${visible(what.text)}\n` +
    // The description of a raw message already includes its size and hash, and a decryption has
    // no message.
    (what.form === 'raw' || what.form === 'decrypt'
      ? ''
      : `  message of ${counted(messageSize, 'byte')}, SHA-256 ${messageHash}\n`) +
    (cause === undefined ? '' : `  waits because ${cause}\n`) +
    metaLine(meta)
  );
}

const metaText = (meta: string): string => `"${escapeText(meta).replaceAll('"', '\\"')}"`;

/**
 * Formats the requester's note. It is marked as unverified, so that nobody mistakes it for this
 * host's own analysis.
 */
export const metaLine = (meta: string | undefined): string =>
  meta === undefined ? '' : `  requester's note, unverified: ${metaText(meta)}\n`;

/** Labels for session events. Other events are printed by their kind. */
const NOTES: Readonly<Record<string, string>> = {
  'note.published': 'found the published signature',
  'note.retrying': 'retrying',
  'note.refused': 'received a refusal',
  'note.culprit': 'detected a faulty host',
  'note.superseded': 'superseded by another session',
};

/**
 * Formats everything that is known about one session.
 * @param details the decoded message, if it is a signing request.
 */
export const sessionText = (
  context: Context,
  s: ShownSession,
  nameOf: NameLookup,
  details: readonly Detail[] = [],
): string =>
  fields([
    ['session', s.sessionId],
    ['type', kindText(s)],
    ['state', stateText(s)],
    ...(s.items === undefined ? [] : outcomeRows(s)),
    ...row('key', s.key),
    ...row('key id', s.keyId),
    ...row('purpose', s.purpose === '' ? undefined : s.purpose),
    ...row('content', s.approval && visible(s.approval.what.text)),
    ...row('message', messageText(s)),
    ...(s.items ?? []).map((item, i) => [i === 0 ? 'messages' : '', itemText(item)] as const),
    ['requester', `${nameOf(s.initiator)} ${s.initiator}`],
    ...row('requested by', s.requestedBy && visible(callerText(s.requestedBy, 'reported'))),
    ...row('meta', s.meta && `requester's note, unverified: ${metaText(s.meta)}`),
    ...row('waiting for', isWaiting(s) ? waitedFor(s, nameOf) : undefined),
    ...row('because', s.approval && causeText(s.approval, nameOf)),
    ...(s.decisions ?? []).map((one) => [`${one.state} by`, approverText(one, nameOf)] as const),
    ...refusalTexts(s, nameOf).map((text) => ['refused', text] as const),
    ...row('approval', s.approval?.state),
    ...row('reason', s.change?.reason),
    ['attempt', String(s.attempt)],
    ['created', s.createdAt],
    ['expires', s.deadline ?? s.expiresAt],
    ...row('ended', s.endedAt),
    ...row('error', errorText(s, nameOf)),
    ...row('proposal', s.addresses?.proposal),
    ...(s.addresses?.events ?? []).map((at, i) => [i === 0 ? 'reports' : '', at] as const),
    ...row('culprits', s.culprits?.map((peer) => `${nameOf(peer)} ${peer}`).join(' ')),
  ]) +
  paragraph(
    detailsText(
      s.change === undefined ? details : changeDetails(s.change, nameOf),
      context.columns,
      '',
    ),
  ) +
  paragraph(partiesText(s, nameOf)) +
  (s.events.length === 0 ? '' : '\n') +
  table(
    [],
    s.events.map((e) => [e.time, nameOf(e.author), NOTES[e.kind] ?? e.kind, reasonText(e, nameOf)]),
    Number.POSITIVE_INFINITY,
  );

const partiesText = ({ parties }: ShownSession, nameOf: NameLookup): string =>
  parties.length === 0
    ? ''
    : table(
        ['INDEX', 'HOST', 'ROLE', 'STATE'],
        parties.map((p) => [String(p.index), nameOf(p.peerId), p.role, p.state]),
      );

/** Formats the reason in an event, such as `round1 did not end in time; no response from: cellar`. */
function reasonText(
  { message, silent }: ShownSession['events'][number],
  nameOf: NameLookup,
): string {
  const names = silent === undefined ? [] : [`no response from: ${silent.map(nameOf).join(' ')}`];
  return [...(message === undefined ? [] : [visible(replaceIds(message, nameOf))]), ...names].join(
    '; ',
  );
}

const errorText = (session: ShownSession, nameOf: NameLookup): string | undefined =>
  session.error === undefined
    ? undefined
    : `${replaceIds(session.error.message, nameOf)} (${session.error.code})`;

const waitedFor = ({ waitingFor, needs, change }: ShownSession, nameOf: NameLookup): string =>
  approversText({ waitingFor, needs: needs ?? change?.needs }, nameOf);

const paragraph = (text: string): string => (text === '' ? '' : `\n${text}`);

const row = (name: string, text: string | undefined): readonly Row[] =>
  text === undefined ? [] : [[name, text]];

const sizeText = ({ approval }: ShownSession): string =>
  approval?.messageSize ? `, ${counted(approval.messageSize, 'byte')}` : '';

/** A session does not store the outcomes of its items. The default limit would omit some of them. */
const outcomeRows = ({ sessionId }: ShownSession): readonly Row[] => [
  [
    'outcomes',
    'a session is completed if any of its messages was signed; to see each outcome, run',
  ],
  ['', `bzzz audit --action key.signed --contains ${sessionId} --limit 1000 --full`],
];

const itemText = ({
  messageHash,
  path,
  meta,
}: NonNullable<ShownSession['items']>[number]): string =>
  [
    `SHA-256 ${messageHash}`,
    ...(path === undefined ? [] : [`path ${path}`]),
    ...(meta === undefined ? [] : [`requester's note, unverified: ${metaText(meta)}`]),
  ].join(', ');

const messageText = (session: ShownSession): string | undefined =>
  session.messageHash && `SHA-256 ${session.messageHash}${sizeText(session)}`;

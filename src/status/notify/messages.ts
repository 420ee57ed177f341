/**
 * Builds the JSON bodies of notifications. `text` is for chat services such as Slack, which
 * interpret markup, so names and notes are escaped there. The other fields have the exact values.
 * Fields are copied by name, so that a message to sign cannot reach the receiver. Pure.
 * @module
 */

import type { User } from '../../access/types.ts';
import type { TokenInfo } from '../../auth/token-store.ts';
import type { PeerId } from '../../base/brands.ts';
import { requesterText } from '../../base/caller-text.ts';
import { counted, truncatedList } from '../../base/counted.ts';
import { escapeText } from '../../base/escape.ts';
import { publicFields, sentenceOf, type Warning } from '../../base/warning.ts';
import { SEVERITIES } from '../../base/warning-ids.ts';
import type { CaProblem } from '../../ca/health.ts';
import type { RefusalCount } from '../../mpc/policy/refusals.ts';
import { type Naming, remedyText } from '../../mpc/redundancy/remedy-text.ts';
import type { PendingApproval } from '../../mpc/runtime/decisions.ts';
import type { KeyAvailability } from '../../node/key-availability.ts';
import type { PendingChangeView } from '../../schemas/schemas.ts';
import { redactText } from '../../system/log/redact.ts';
import { type ExpiryState, userExpiryText } from '../access-risks.ts';
import { badShareText, retainedText } from '../key-risks.ts';
import type { RiskHost } from '../risk-facts.ts';
import { keysPhrase, listNames } from '../risk-text.ts';
import { expiryText, nameOrPlaceholder } from '../token-warnings.ts';

const KEY_PROBLEMS = {
  'key.bad-share': badShareText,
  'key.no-spare': (keys) => `${keysPhrase(keys, 'has', 'have')} no spare holder`,
  'key.cannot-sign': (keys) =>
    `${keysPhrase(keys, 'has', 'have')} too few holders available and cannot be used`,
  'key.old-shares': (keys, naming) =>
    retainedText(keys, naming.nameOf(naming.self as PeerId), naming),
} satisfies Record<string, (keys: readonly KeyAvailability[], naming: Naming) => string>;
export type KeyEvent = keyof typeof KEY_PROBLEMS;

/** The risks and notes that are sent with the text that `bzzz status` shows. */
export const RISK_EVENTS = {
  'identity.copied': 'identity-copied',
  'key.no-backup': 'no-backup',
  'snapshot.missing': 'no-snapshot',
  'snapshot.old': 'snapshot-old',
  'snapshot.failed': 'snapshot-failed',
  'recovery.mismatch': 'recovery-mismatch',
  'recovery.unprotected': 'key-unprotected',
  'access.fork': 'access-fork',
  'access.missing': 'access-missing',
  'access.suspended': 'access-suspended',
  'access.no-listener': 'access-no-listener',
  'access.stale-key': 'access-stale-key',
} as const satisfies Record<string, Warning['id']>;
export type RiskEvent = keyof typeof RISK_EVENTS;

type CaEvent = `ca.${CaProblem['kind']}`;

export interface Notification {
  readonly event:
    | 'approval.pending'
    | 'roster.pending'
    | 'request.refused'
    | 'host.down'
    | 'host.back'
    | 'test'
    | 'token.expiring'
    | 'token.expired'
    | `user.${ExpiryState}`
    | `warning.${'raised' | 'cleared'}`
    | CaEvent
    | KeyEvent
    | RiskEvent;
  readonly text: string;
  /** The number of items, such as requests or keys. At most {@link MAX_LISTED} are listed. */
  readonly count: number;
  readonly requests?: readonly object[];
  readonly hosts?: readonly object[];
  readonly keys?: readonly object[];
  readonly tokens?: readonly object[];
  readonly users?: readonly object[];
  readonly warnings?: readonly Warning[];
  readonly refusals?: readonly RefusalCount[];
}

export const MAX_LISTED = 20;
/** The number of requests or warnings that `text` describes. */
const MAX_DESCRIBED = 3;

const ENTITIES: Readonly<Record<string, string>> = { '&': '&amp;', '<': '&lt;', '>': '&gt;' };

/**
 * Makes text inert in a chat message. Entities disable Slack's `<!channel>` and `<url|label>`. A
 * zero-width space breaks up what services detect by themselves: `@here`, URLs, domain names and
 * Markdown links.
 */
export const inert = (text: string): string =>
  escapeText(text)
    .replaceAll(/[&<>]/g, (character) => ENTITIES[character] ?? '')
    .replaceAll('`', "'")
    .replaceAll(/@|:(?=\S)|\.(?=\p{L})|\](?=\()/gu, '$&\u200b');

/** Undoes the entities of {@link inert}, for services that would display them literally. */
export const withoutEntities = (text: string): string =>
  text.replaceAll('&lt;', '<').replaceAll('&gt;', '>').replaceAll('&amp;', '&');

const WHAT: Readonly<Record<string, string>> = {
  sign: 'a signature with',
  change: 'a change to',
  decrypt: 'a decryption with',
};

type NameLookup = (peerId: string) => string;

function requestText(request: PendingApproval, nameOf: NameLookup): string {
  const { sessionId, kind, key, requester, requestedBy, approvers, needs, deadline, meta } =
    request;
  const who = requesterText(requestedBy, nameOf(requester));
  const hosts = inert(listNames(request.users ?? approvers.map(nameOf).sort()));
  const [olds, news] = (['old', 'new'] as const).map((side) =>
    request.hosts?.map((pair) => nameOf(pair[side])).join(),
  );
  const [what, command] =
    request.hosts === undefined
      ? [
          `${WHAT[kind] ?? 'the use of'} key ${inert(key)}`,
          `session approve ${request.users ? sessionId : sessionId.slice(0, 16)}`,
        ]
      : [inert(`moving ${key} from ${olds} to ${news}`), `roster replace ${olds} ${news}`];
  return [
    `${inert(who)} requests ${what}.`,
    `It needs ${counted(needs, 'approval')} (${hosts}) by ${deadline.replace(/\.\d+Z/, 'Z')}.`,
    ...(meta === undefined ? [] : [`Unverified note: \`${inert(redactText(meta))}\`.`]),
    `To review and approve it, run \`bzzz ${command}\``,
  ].join(' ');
}

/** @param requests the first of `count` requests. */
export function approvalNotification(
  requests: readonly PendingApproval[],
  count: number,
  nameOf: NameLookup,
): Notification {
  const lines = requests.slice(0, MAX_DESCRIBED).map((request) => requestText(request, nameOf));
  const heading = `${count} requests are waiting for approval. To list them, run \`bzzz session ls\``;
  const host = (peerId: string) => ({ peerId, name: nameOf(peerId) });
  return {
    event: 'approval.pending',
    text: (count === 1 ? lines : [heading, ...lines]).join('\n'),
    count,
    requests: requests.map((one) => ({
      sessionId: one.sessionId,
      kind: one.kind,
      key: one.key,
      requester: host(one.requester),
      requestedBy: one.requestedBy,
      approvers: one.approvers.map(host),
      users: one.users,
      needs: one.needs,
      deadline: one.deadline,
      hosts: one.hosts?.map((pair) => ({ old: host(pair.old), new: host(pair.new) })),
      meta: one.meta && redactText(one.meta),
    })),
  };
}

/**
 * The reason of a refusal can quote the message, so only the name of its rule is sent.
 * @param refusals the first of `count` requests, grouped.
 */
export function refusalNotification(
  refusals: readonly RefusalCount[],
  count: number,
  host: string,
): Notification {
  const causes = [...new Set(refusals.map(({ key, rule }) => `key ${key} (rule ${rule})`))];
  const problem = `${host} reports ${counted(count, 'refused request')} for ${truncatedList(causes, MAX_DESCRIBED)}`;
  const text = `${inert(problem)}. For details, run \`bzzz audit --outcome refused\``;
  return { event: 'request.refused', text, count, refusals };
}

/** The command is the only markup, and its peer ID has been validated. */
export function rosterNotification(changes: readonly PendingChangeView[]): Notification {
  const lines = changes.slice(0, MAX_DESCRIBED).map(({ text, remedy }) =>
    `${text}: ${remedy}`
      .split('`')
      .map((part, i) => (i % 2 === 0 ? inert(part) : part))
      .join('`'),
  );
  return {
    event: 'roster.pending',
    text: lines.join('\n'),
    count: changes.length,
    requests: changes.slice(0, MAX_LISTED).map(({ change, host, approvedBy, waitingFor }) => ({
      change,
      host,
      approvedBy,
      waitingFor,
    })),
  };
}

/** @param observer the name of this host. During a partition, each side reports the other. */
export function hostNotification(
  event: 'host.down' | 'host.back',
  hosts: readonly RiskHost[],
  observer: string,
): Notification {
  const subject = `${listNames(hosts)} ${hosts.length === 1 ? 'is' : 'are'}`;
  const state = event === 'host.down' ? `down or unreachable from ${observer}` : 'back online';
  return {
    event,
    text: inert(`${subject} ${state}`),
    count: hosts.length,
    hosts: hosts.slice(0, MAX_LISTED).map(({ peerId, name }) => ({ peerId, name })),
  };
}

/** @param host the name of this host, which issued the tokens. */
export function tokenNotification(
  status: 'expiring' | 'expired',
  tokens: readonly TokenInfo[],
  wallMs: number,
  host: string,
): Notification {
  const command = `bzzz token rotate ${nameOrPlaceholder(tokens)}`;
  return {
    event: `token.${status}`,
    text: `${inert(expiryText(tokens, wallMs))}. Run \`${command}\` on ${inert(host)}`,
    count: tokens.length,
    tokens: tokens.slice(0, MAX_LISTED).map(({ id, name, expiresMs }) => ({
      id,
      name,
      expiresAt: new Date(expiresMs).toISOString(),
    })),
  };
}

export const userNotification = (state: ExpiryState, users: readonly User[]): Notification => ({
  event: `user.${state}`,
  text: `${userExpiryText(state, users.length)} (${inert(listNames(users))}). To renew a user, run \`bzzz user edit NAME --ttl DURATION\``,
  count: users.length,
  users: users
    .slice(0, MAX_LISTED)
    .map(({ name, expires = 0 }) => ({ name, expiresAt: new Date(expires).toISOString() })),
});

export const testNotification = (sender: string): Notification => ({
  event: 'test',
  text: inert(`This is a test notification from ${sender}`),
  count: 1,
});

export function keyNotification(
  event: KeyEvent,
  keys: readonly KeyAvailability[],
  naming: Naming,
): Notification {
  const problem = KEY_PROBLEMS[event](keys, naming);
  // The reader is not on this host, so a remedy must always say where to run its command.
  const remote = { self: '', nameOf: naming.nameOf };
  return {
    event,
    text: `${inert(problem)}. For details, run \`bzzz doctor\``,
    count: keys.length,
    keys: keys.slice(0, MAX_LISTED).map(({ name, keyId, threshold, spare, health }) => ({
      name,
      keyId,
      threshold,
      spare,
      verified: health?.verified,
      remedy: health?.remedy && remedyText(health.remedy, health.reference, remote).text,
    })),
  };
}

export function riskNotification(
  event: RiskEvent | CaEvent,
  risks: readonly Warning[],
  observer: string,
): Notification {
  const texts = risks.slice(0, MAX_LISTED).map(({ text }) => text);
  if (risks.length > texts.length) texts.push(`and ${risks.length - texts.length} more`);
  // The cause of a failure can contain the names of stored files.
  const problem = event === 'snapshot.failed' ? 'the automatic snapshot failed' : texts.join('; ');
  const text = `${inert(problem)}. For details, run \`bzzz doctor\` on ${inert(observer)}`;
  return { event, text, count: 1 };
}

/** @param host the name of this host, which the warnings call "this host". */
export function warningNotification(
  change: 'raised' | 'cleared',
  all: readonly Warning[],
  host: string,
): Notification {
  // A text can quote an error message.
  const warnings = all
    .toSorted((a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity))
    .slice(0, MAX_LISTED)
    .map((one) => ({ ...publicFields(one), text: redactText(one.text) }));
  const lines = warnings
    .slice(0, MAX_DESCRIBED)
    .map((one) =>
      inert(
        change === 'raised'
          ? `${host} reports: ${sentenceOf(one)}`
          : `${host} no longer reports: ${one.text}`,
      ),
    );
  if (all.length > lines.length) lines.push(`and ${all.length - lines.length} more`);
  return { event: `warning.${change}`, text: lines.join('\n'), count: all.length, warnings };
}

/**
 * Collects what people want to see at a glance: whether keys can sign, what waits for a word, who
 * is there, and what to do about warnings. Pure.
 * @module
 */

import type { AuditRow } from '../../audit/row.ts';
import type { BackendMetrics } from '../../base/backend-meter.ts';
import { quoteIfOdd } from '../../base/escape.ts';
import type { HealthStatus } from '../../dht/health.ts';
import type { SessionDocument } from '../../mpc/api/documents.ts';
import { changeDetails } from '../../mpc/review/change.ts';
import type { KeyGlance } from '../../mpc/service/all-keys.ts';
import { shortNameOf } from '../../net/members/reference.ts';
import {
  type Availability,
  memoizedAvailability,
  type OnlineMembers,
} from '../../node/key-availability.ts';
import type { OverviewDocument } from '../../node/schemas/overview-schemas.ts';
import type { LeaderDocument, PeerDocument, RosterDocument } from '../../node/schemas/schemas.ts';

export interface OverviewInput {
  readonly self: string;
  readonly version: string;
  readonly wallMs: number;
  /** Since the start of the daemon. */
  readonly uptimeMs: number;
  readonly unready: readonly string[];
  /** Members that take part in signatures. One with a wrong clock does, though it is not ready. */
  readonly working: ReadonlySet<string>;
  readonly roster: RosterDocument;
  readonly peers: readonly PeerDocument[];
  /** Time since a member was heard last, in ms; null for one that was not heard in this run. */
  readonly silentMs: (peerId: string) => number | null;
  readonly leader: LeaderDocument | undefined;
  /** Those in use; nobody looks here for others. */
  readonly keys: readonly KeyGlance[];
  /** Ids of the keys that have reached `sessions.key_max_age` on this host. */
  readonly overdue?: ReadonlySet<string>;
  readonly sessions: readonly SessionDocument[];
  readonly warnings: readonly string[];
  readonly acts: readonly AuditRow[];
  readonly health: readonly HealthStatus[];
  readonly metrics: readonly BackendMetrics[];
  /** Only keys whose name or id contains it. */
  readonly find?: string | undefined;
}

/** Keys in one answer: the ones that need somebody come first. */
const KEYS = 50;

/** What a host that died has announced stays true for a while, so the connection counts. */
function presentIn({ peers, self, working }: OverviewInput): OnlineMembers {
  const others = peers.filter(({ connected }) => connected).map(({ peerId }) => peerId);
  return new Map([self, ...others].map((id) => [id, working.has(id) ? 'signs' : 'not ready']));
}

const iso = (ms: number): string => new Date(ms).toISOString();

/** The whole document. @param weigh the same for each call, so that it can keep what it found. */
export function overviewOf(input: OverviewInput, weigh = memoizedAvailability()): OverviewDocument {
  const { self, version, wallMs, unready, roster, leader, find = '' } = input;
  const isReady = unready.length === 0;
  const { keys, neededFor } = weigh(input.keys, self, presentIn(input));
  const wanted = find.toLowerCase();
  const found = keys.filter(
    ({ name, keyId }) => name.toLowerCase().includes(wanted) || keyId.startsWith(wanted),
  );
  return {
    at: iso(wallMs),
    cluster: roster.cluster,
    self,
    version,
    ready: isReady,
    startedAt: iso(wallMs - input.uptimeMs),
    keys: {
      total: keys.length,
      cannot: keys.filter(({ spare }) => spare < 0).length,
      found: found.length,
      rows: found
        .slice(0, KEYS)
        .map((row) => (input.overdue?.has(row.keyId) ? { ...row, overdue: true } : row)),
    },
    questions: input.sessions.flatMap((session) => questionOf(session, roster) ?? []),
    hosts: hostsOf(input, neededFor),
    leader: leader === undefined ? null : pick(leader),
    warnings: input.warnings.map(splitWarning),
    signatures: input.acts
      .filter(({ action }) => action === 'key.signed')
      .map((row) => signatureOf(row, self)),
    components: input.health.map((health) => ({
      health,
      metrics: input.metrics.find(({ component }) => component === health.component) ?? null,
    })),
    changes: input.acts.filter(({ action }) => action === 'backend.switched').map(changeOf),
  };
}

const pick = ({ peerId, term, since }: LeaderDocument): OverviewDocument['leader'] => ({
  peerId,
  term,
  since,
});

function hostsOf(
  { self, version, roster, peers, wallMs, silentMs, unready }: OverviewInput,
  needed: Availability['neededFor'],
): OverviewDocument['hosts'] {
  const byId = new Map(peers.map((peer) => [peer.peerId, peer]));
  return roster.members.map(({ peerId, name = '', role, voter }) => {
    const isSelf = peerId === self;
    const peer = byId.get(peerId);
    const isReady = isSelf ? unready.length === 0 : peer?.ready === true;
    const isThere = isSelf || peer?.connected === true;
    const silent = isSelf ? 0 : silentMs(peerId);
    return {
      peerId,
      name,
      self: isSelf,
      role,
      voter,
      state: isReady && isThere ? 'ready' : isThere ? 'not ready' : 'away',
      address: isSelf ? null : addressIn(peer?.addrs ?? []),
      version: isSelf ? version : (peer?.version ?? null),
      rttMs: isSelf ? null : (peer?.rttMs ?? null),
      lastSeen: silent === null ? null : iso(wallMs - silent),
      neededFor: needed.get(peerId) ?? { count: 0, names: [] },
    };
  });
}

/** The first that does not lead through another host. */
function addressIn(addrs: readonly string[]): string | null {
  const direct = addrs.find((addr) => !addr.includes('/p2p-circuit'));
  return /^\/(?:ip[46]|dns[46]?)\/([^/]+)/.exec(direct ?? '')?.[1] ?? null;
}

/** What waits for this host's operator. */
function questionOf(
  session: SessionDocument,
  { members }: RosterDocument,
): OverviewDocument['questions'][number] | undefined {
  const { sessionId, approval, change, initiator, createdAt, expiresAt, needs = null } = session;
  const times = { since: createdAt, until: expiresAt };
  if (approval?.state === 'waiting') {
    const { key, purpose, requester, messageHash: hash, messageSize: size, what } = approval;
    const message = { hash, size, text: what?.text, form: what?.form };
    const { meta } = approval;
    const asked = {
      key,
      purpose,
      asker: requester,
      message,
      ...(meta === undefined ? {} : { meta }),
    };
    return { sessionId, ...asked, ...times, command: null, needs };
  }
  if (change?.state !== 'open' || change.answer !== 'waiting') return undefined;
  const purpose =
    change.after === null ? 'the end, for good, of the key' : 'new holders or rules of the key';
  const called = (peerId: string): string => quoteIfOdd(shortNameOf(members, peerId));
  return {
    details: changeDetails(change, called),
    sessionId,
    key: change.key,
    purpose,
    asker: initiator,
    ...times,
    message: null,
    command: `bzzz session approve ${sessionId.slice(0, 16)}`,
    needs: change.needs,
  };
}

/** Also one for the owner, which begins with another word. */
const COMMAND = /`((?:[a-z]+ )?bzzz [^`]+)`/;

/** A command at the end is not said twice: the page has it as something to copy. */
function splitWarning(warning: string): OverviewDocument['warnings'][number] {
  const [whole, inTicks] = COMMAND.exec(warning) ?? [];
  const [tail, atEnd] = whole === undefined ? (/: (bzzz .+)$/.exec(warning) ?? []) : [];
  const command = inTicks ?? atEnd ?? null;
  const said = tail ?? `: ${whole}`;
  const text = warning.endsWith(said) ? warning.slice(0, -said.length) : warning;
  return { text, command };
}

const wordsOr = <T>(value: unknown, none: T): string | T =>
  typeof value === 'string' ? value : none;
const words = (value: unknown): string => wordsOr(value, '');

const signatureOf = (row: AuditRow, self: string): OverviewDocument['signatures'][number] => ({
  time: row.time,
  key: row.key ?? '',
  outcome: row.outcome,
  asker: row.actor === 'self' ? self : row.actor,
  purpose: words(row.details?.purpose),
  what: wordsOr(row.details?.what, null),
  reason: wordsOr(row.details?.message, null),
});

const changeOf = (row: AuditRow): OverviewDocument['changes'][number] => ({
  time: row.time,
  component: words(row.details?.component),
  from: words(row.details?.from),
  to: words(row.details?.to),
});

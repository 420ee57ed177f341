/**
 * The state machine of a proposed change to a key's configuration, as one host sees it. The
 * operators of the key's holders (the hosts with a share) vote on the change with signed consents
 * and denials. An agreed change takes effect when it enters the key's certificate, its signed
 * public record. These functions are pure, and manager.ts acts on their results.
 *
 * | state  | event                                                   | next   |
 * | ------ | ------------------------------------------------------- | ------ |
 * | open   | a threshold and a majority of holders have consented    | agreed |
 * | open   | 24 h have passed, or denials make a quorum impossible   | over   |
 * | agreed | the key's certificate has the new configuration         | done   |
 * | agreed | the consents expire or are withdrawn before the reshare | open   |
 * | any    | another change takes effect                             | over   |
 *
 * Only `done` and `over` are final. The state is never stored. It is derived from the votes, this
 * host's state of the key, the roster (the member list) and the clock.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import {
  appliesTo,
  CLOCK_TOLERANCE_MS,
  CONSENT_TTL_MS,
  type Consent,
  type DecodedChange,
  type Denial,
  persistentHolders,
} from '../certificate/consents.ts';
import { sameHolders, sameKeyConfig, samePeers } from '../key-config.ts';
import type { KeyEntry } from '../keys/keyring.ts';
import type { KeyConfig } from '../types.ts';

/** A proposed change with the votes received so far. */
export interface PendingChange {
  readonly change: DecodedChange;
  /** The configuration that the change replaces. */
  readonly before: KeyConfig;
  /** When this host learned of the change, by its wall clock. */
  readonly sinceMs: number;
  /**
   * The host that first consented, or else the host that sent the change. The change counts against
   * that host's limit of open changes.
   */
  readonly initiator: PeerId;
  /**
   * The times of denials from before the change was proposed again. Those denials no longer count.
   */
  readonly pastDenials: ReadonlyMap<PeerId, number>;
  readonly consents: ReadonlyMap<PeerId, Consent>;
  /**
   * The consents as of the last time that they formed a quorum. Some may have been withdrawn since.
   */
  readonly lastQuorum: ReadonlyMap<PeerId, Consent>;
  readonly denials: ReadonlyMap<PeerId, Denial>;
  /** The number of votes accepted from each host since this host started. */
  readonly voteCounts: ReadonlyMap<PeerId, number>;
}

type Votes = Omit<PendingChange, 'change' | 'before' | 'sinceMs' | 'initiator'>;

/** The vote fields of a new change. */
export const noVotes = (): Votes => ({
  pastDenials: new Map(),
  consents: new Map(),
  lastQuorum: new Map(),
  denials: new Map(),
  voteCounts: new Map(),
});

export type Progress =
  /** @property needs the number of consents still needed. */
  | { readonly state: 'open'; readonly waitingFor: readonly PeerId[]; readonly needs: number }
  /** @property consents exactly a threshold of consents, chosen the same way on every host. */
  | { readonly state: 'agreed'; readonly consents: readonly Consent[] }
  | { readonly state: 'done' }
  | { readonly state: 'over'; readonly reason: string };

/** Returns the quorum of consents, or undefined if the change is not in the state `agreed`. */
export const agreedBy = (progress: Progress): readonly Consent[] | undefined =>
  progress.state === 'agreed' ? progress.consents : undefined;

/** The roster and clock that a change is evaluated against. */
export interface ChangeContext {
  readonly isMember: (peer: PeerId) => boolean;
  /** Wall-clock time. */
  readonly nowMs: number;
  /** Tolerated clock skew between hosts. @default 0 */
  readonly toleranceMs?: number;
}

type CurrentKey = Pick<KeyEntry, 'key' | 'changeCount' | 'retirement'>;

const isInEffect = ({ terms: config, number }: DecodedChange, now: CurrentKey): boolean =>
  config === null
    ? now.retirement !== undefined
    : now.changeCount >= number && sameKeyConfig(config, now.key);

/** Returns the unexpired consents of current members, in the order of the key's holders. */
function validConsents(
  { change, consents }: Pick<PendingChange, 'change' | 'consents'>,
  { key }: CurrentKey,
  { isMember, nowMs, toleranceMs = 0 }: ChangeContext,
): readonly Consent[] {
  return persistentHolders(key).flatMap((peer) => {
    const consent = consents.get(peer);
    const counts =
      consent?.change === change.id && isMember(peer) && consent.untilMs + toleranceMs > nowMs;
    return counts ? [consent] : [];
  });
}

/**
 * Returns the number of consents that a change needs. With a majority, any two agreed changes have a
 * holder in common (withdrawal.ts). Removed holders do not count, so that a key can outlive them.
 */
export function consentsNeeded(
  config: Pick<KeyConfig, 'threshold' | 'parties'>,
  isMember: (peer: PeerId) => boolean,
): number {
  const voters = persistentHolders(config).filter(isMember).length;
  return Math.max(config.threshold, Math.floor(voters / 2) + 1);
}

/**
 * Derives the state of a change.
 * @param now this host's current state of the key.
 */
export function progressOf(
  pending: PendingChange,
  now: CurrentKey,
  context: ChangeContext,
): Progress {
  const { change, denials, sinceMs } = pending;
  const { key, changeCount, retirement } = now;
  if (isInEffect(change, now)) return { state: 'done' };
  if (retirement !== undefined) return { state: 'over', reason: 'the key was retired' };
  if (!appliesTo(change, key.keyId, changeCount, key)) {
    return {
      state: 'over',
      reason: 'the key configuration has changed since this request; submit the change again',
    };
  }
  const consents = validConsents(pending, now, context);
  const needed = consentsNeeded(key, context.isMember);
  if (consents.length >= needed) {
    return { state: 'agreed', consents: consents.slice(0, key.threshold) };
  }
  const open = persistentHolders(key).filter((peer) => !denials.has(peer));
  const possible = needed > key.threshold ? open.filter(context.isMember) : open;
  if (possible.length < needed) return { state: 'over', reason: denialsText(pending) };
  if (context.nowMs - sinceMs >= CONSENT_TTL_MS) {
    return { state: 'over', reason: 'the change did not receive enough approvals within 24 hours' };
  }
  const consenting = new Set(consents.map(({ by }) => by));
  return {
    state: 'open',
    needs: needed - consents.length,
    waitingFor: open.filter((peer) => !consenting.has(peer) && context.isMember(peer)),
  };
}

function denialsText({ denials }: PendingChange): string {
  const reasons = [...denials.values()].map(
    ({ by, reason }) => `${by}${reason === '' ? '' : `: ${reason}`}`,
  );
  return `denied by ${reasons.join('; ')}`;
}

/** Minimum interval between one host's votes on one change, because each vote is broadcast. */
const MIN_VOTE_INTERVAL_MS = 10_000;
/**
 * Maximum number of votes per host. The minimum interval alone limits nothing, because a host
 * chooses the timestamps of its own votes.
 */
const MAX_VOTES_PER_HOST = 64;

/** Returns the time of a host's latest vote, or undefined if it has not voted. */
const lastVoteTime = ({ consents, denials, pastDenials }: Votes, by: PeerId): number | undefined =>
  consents.get(by)?.timeMs ?? denials.get(by)?.timeMs ?? pastDenials.get(by);

/**
 * Returns the timestamp for a host's next vote, which is later than its last vote whatever its
 * clock says.
 * @throws BUSY if the other hosts would ignore the vote.
 */
export function nextVoteTime(pending: Votes, by: PeerId, nowMs: number): number {
  if ((pending.voteCounts.get(by) ?? 0) >= MAX_VOTES_PER_HOST) {
    throw new BzzzError(
      'BUSY',
      `this host has already approved or denied this change ${MAX_VOTES_PER_HOST} times`,
      {
        why: 'the other hosts ignore any further decisions from this host',
        hint: 'wait for the change to expire, 24 hours after it was requested',
      },
    );
  }
  return Math.max(
    nowMs,
    (lastVoteTime(pending, by) ?? -MIN_VOTE_INTERVAL_MS) + MIN_VOTE_INTERVAL_MS,
  );
}

/** Whether a host consented so recently that another consent would be pointless. */
export const consentedRecently = (
  { consents }: PendingChange,
  by: PeerId,
  nowMs: number,
): boolean => (consents.get(by)?.timeMs ?? -Infinity) > nowMs - CLOCK_TOLERANCE_MS;

/** Merges votes into a change. Each host's latest vote wins. */
export function withVotes(
  pending: PendingChange,
  { consents = [], denials = [] }: { consents?: readonly Consent[]; denials?: readonly Denial[] },
): PendingChange {
  let now = pending;
  for (const vote of [...consents, ...denials]) {
    const last = lastVoteTime(now, vote.by);
    if (last !== undefined && vote.timeMs < last + MIN_VOTE_INTERVAL_MS) continue;
    const counted = (now.voteCounts.get(vote.by) ?? 0) + 1;
    if (counted > MAX_VOTES_PER_HOST) continue;
    const nextConsents = new Map(now.consents);
    const nextDenials = new Map(now.denials);
    nextConsents.delete(vote.by);
    nextDenials.delete(vote.by);
    if ('reason' in vote) nextDenials.set(vote.by, vote);
    else nextConsents.set(vote.by, vote);
    const lastQuorum = nextConsents.size < now.before.threshold ? now.lastQuorum : nextConsents;
    const counts = new Map(now.voteCounts).set(vote.by, counted);
    now = { ...now, consents: nextConsents, lastQuorum, denials: nextDenials, voteCounts: counts };
  }
  return now;
}

/** Returns the consents that are newer than their authors' known votes. */
export const newConsents = (
  ended: PendingChange,
  consents: readonly Consent[],
): readonly Consent[] =>
  consents.filter((consent) => withVotes(ended, { consents: [consent] }) !== ended);

/** Reopens an ended change. Earlier denials are cleared, so those operators are asked again. */
export const reopen = (ended: PendingChange, initiator: PeerId, sinceMs: number): PendingChange => {
  const denied = [...ended.denials.values()].map(({ by, timeMs }) => [by, timeMs] as const);
  return {
    ...ended,
    initiator,
    sinceMs,
    lastQuorum: ended.consents,
    denials: new Map(),
    pastDenials: new Map([...ended.pastDenials, ...denied]),
  };
};

/**
 * Whether a change hands the key over to these holders. False for a change of rules alone, which
 * takes effect without a reshare.
 */
export function handsOverTo(
  { change }: Pick<PendingChange, 'change'>,
  { key, changeCount }: CurrentKey,
  next: Pick<KeyConfig, 'threshold' | 'parties' | 'requesters'>,
): boolean {
  const { terms: config } = change;
  if (config === null || sameHolders(config, key)) return false;
  if (!appliesTo(change, key.keyId, changeCount, key)) return false;
  return sameHolders(config, next) && samePeers(config.requesters, next.requesters);
}

/**
 * Returns the last quorum of consents, which may already have authorized a reshare. Every
 * participant checked these consents before the reshare. They can therefore go into the certificate
 * even if they have since expired or been withdrawn, or their authors have left.
 * @returns undefined if the consents never formed a quorum.
 */
export function lastQuorumOf({
  before,
  lastQuorum,
}: PendingChange): readonly Consent[] | undefined {
  const consenting = persistentHolders(before).flatMap((peer) => lastQuorum.get(peer) ?? []);
  return consenting.length < before.threshold ? undefined : consenting.slice(0, before.threshold);
}

/**
 * The state machine that decides whom to challenge for receipts, and when a host has *settled*:
 * every holder of the current link has confirmed it within the last minute, so that older shares
 * may be erased. It has no clock and does no I/O. This host is challenged like any other.
 *
 * Each host has its own queue and one request in flight, so a slow host delays no other. Urgent
 * keys go out at once, and the rest in paced batches. An offline host needs no timer, and neither
 * does one that keeps failing: its queue waits for the next input about that host.
 * @module
 */

import { backoff } from '../../base/backoff.ts';
import type { KeyId, PeerId, SessionId } from '../../base/brands.ts';
import { KEYS_PER_REQUEST } from './receipt.ts';
import type { HolderSeal } from './seal-set.ts';
import type { HolderReport } from './types.ts';

/** A confirmation counts for this long after its challenge was sent. */
export const FRESH_MS = 60_000;
/** The pause before each background batch. */
const PACE_MS = 250;
/** Hosts store a new link at different moments. For this long, lagging behind is not reported. */
const GRACE_MS = 2_000;
/** The number of consecutive failures that are retried, over about four minutes. */
const RETRIES = 9;
/** Limits the extra challenges that peers' hints and slow responses can cause for one key. */
const RENEWALS = 64;

/** The state of a key that hosts are asked to confirm. */
export interface Target {
  readonly keyId: KeyId;
  readonly link: SessionId;
  readonly config: string;
  /** The holders and former holders. */
  readonly hosts: readonly PeerId[];
  /** The holders that must confirm. */
  readonly required: readonly PeerId[];
  /** Whether this host has older shares to erase, which makes the key urgent. */
  readonly retains: boolean;
  /** For a protected key, identifies the rules and recipients that its seal set must have. */
  readonly coverage?: string;
  /** For a restored, protected key: the number of holders that must prove this state. */
  readonly quorum?: number;
}

export interface Answer {
  readonly report: HolderReport;
  /** Whether the host has the target's link. */
  readonly hasLink: boolean;
  /** Whether it also has the target's configuration, its share, and any required seal. */
  readonly confirms: boolean;
  /** Whether a share proof covers that link and configuration, with or without a seal. */
  readonly provesState?: boolean;
  readonly seal?: HolderSeal;
  /** Whether the answer may change without a hint from the host. */
  readonly isProvisional: boolean;
}

export type Input =
  /** Keys were loaded at startup, or have changed. */
  | { readonly type: 'loaded' | 'changed'; readonly targets: readonly Target[] }
  | { readonly type: 'removed'; readonly keyId: KeyId }
  | { readonly type: 'check'; readonly keyIds: readonly KeyId[] }
  | { readonly type: 'daily' | 'timer' }
  /** A host has connected, disconnected or sent a hint. Null stands for all keys. */
  | { readonly type: 'outdated'; readonly peer: PeerId; readonly keyIds: readonly KeyId[] | null }
  /** A request has ended. The keys without an answer have failed. */
  | {
      readonly type: 'answered';
      readonly peer: PeerId;
      readonly answers: ReadonlyMap<KeyId, Answer>;
    }
  | {
      readonly type: 'erased';
      readonly done: readonly Target[];
      readonly failed: readonly Target[];
    };

export type Effect =
  | { readonly type: 'ask'; readonly peer: PeerId; readonly targets: readonly Target[] }
  /** Enough holders have confirmed a restored key. */
  | { readonly type: 'resume'; readonly target: Target }
  | { readonly type: 'erase'; readonly targets: readonly Target[] };

interface TrackedKey {
  readonly target: Target;
  readonly graceUntil: number;
  readonly reports: Map<PeerId, HolderReport>;
  /** When each confirming host was challenged. */
  readonly confirmedAt: Map<PeerId, number>;
  /** The same for the holders that count towards the target's `quorum`. */
  readonly provedAt: Map<PeerId, number>;
  /**
   * The remaining budget for extra challenges, which follow a peer's hint, an expired confirmation or
   * a failed erasure. Without it, a host that always responds too late would be challenged in an
   * endless loop. It is reset when all hosts are challenged, and when one of them disconnects.
   */
  renewals: number;
  isErasing: boolean;
  isSettled: boolean;
}

interface HostQueue {
  readonly due: Set<KeyId>;
  /** A subset of `due`. */
  readonly urgent: Set<KeyId>;
  request: { readonly sentAt: number; readonly targets: readonly Target[] } | undefined;
  notBefore: number;
  failures: number;
}

export interface State {
  readonly keys: Map<KeyId, TrackedKey>;
  readonly queues: Map<PeerId, HostQueue>;
  /** When the next `timer` input is due. Infinite while there is nothing to do. */
  wakeAt: number;
}

export const createState = (): State => ({ keys: new Map(), queues: new Map(), wakeAt: Infinity });

/**
 * Applies an input. The state is updated in place, because it can hold thousands of keys.
 * @param now monotonic time in ms.
 * @param online the connected hosts, and this host.
 */
export function step(
  state: State,
  input: Input,
  now: number,
  online: ReadonlySet<PeerId>,
): readonly Effect[] {
  const effects: Effect[] = [];
  const tracked = (keyIds: readonly KeyId[] | null): readonly TrackedKey[] =>
    keyIds === null ? [...state.keys.values()] : keyIds.flatMap((id) => state.keys.get(id) ?? []);
  switch (input.type) {
    case 'loaded':
    case 'changed':
      for (const target of input.targets) track(state, target, input.type === 'changed', now);
      break;
    case 'removed':
      state.keys.delete(input.keyId);
      break;
    case 'check':
      for (const key of tracked(input.keyIds)) challengeAll(state, key, true, now);
      break;
    case 'daily':
      for (const key of tracked(null)) challengeAll(state, key, false, now);
      break;
    case 'outdated':
      for (const key of tracked(input.keyIds)) {
        if (!key.target.hosts.includes(input.peer)) continue;
        key.confirmedAt.delete(input.peer);
        key.provedAt.delete(input.peer);
        if (!online.has(input.peer)) key.renewals = RENEWALS;
        const isAwaited = input.keyIds !== null && isPressing(key.target) && !key.isSettled;
        enqueue(state, input.peer, key, isAwaited && takeRenewal(key), now);
      }
      break;
    case 'answered': {
      const confirmed = record(state, input.peer, input.answers, now).filter((key) =>
        beginErasure(state, key, now, online),
      );
      if (confirmed.length > 0)
        effects.push({ type: 'erase', targets: confirmed.map(({ target }) => target) });
      for (const key of tracked([...input.answers.keys()]))
        if (hasQuorum(state, key, now)) effects.push({ type: 'resume', target: key.target });
      break;
    }
    case 'erased':
      for (const target of [...input.done, ...input.failed]) {
        const key = state.keys.get(target.keyId);
        if (key?.target !== target) continue;
        key.isErasing = false;
        key.isSettled = input.done.includes(target);
        if (key.isSettled || !takeRenewal(key)) continue;
        for (const peer of target.required) enqueue(state, peer, key, false, now);
      }
      break;
    case 'timer':
      break;
  }
  return [...effects, ...dispatch(state, now, online)];
}

/** Whether a `check` of these keys still waits for a response or an erasure. */
export const isChecking = ({ keys, queues }: State, keyIds: ReadonlySet<KeyId>): boolean =>
  [...queues.values()].some(
    ({ urgent, request }) =>
      request?.targets.some(({ keyId }) => keyIds.has(keyId)) ||
      [...urgent].some((keyId) => keyIds.has(keyId)),
  ) || [...keyIds].some((keyId) => keys.get(keyId)?.isErasing);

/** The keys that an online holder has yet to confirm, or whose seal set is still being stored. */
export function unconfirmedKeys({ keys, queues }: State, online: ReadonlySet<PeerId>): KeyId[] {
  return [...keys].flatMap(([keyId, { target, confirmedAt, isErasing }]) => {
    const isAwaited = (peer: PeerId): boolean =>
      online.has(peer) && (!confirmedAt.has(peer) || queues.get(peer)?.due.has(keyId) === true);
    return isErasing || target.required.some(isAwaited) ? keyId : [];
  });
}

/** Whether settling would erase shares or store a seal set. */
const isPressing = ({ retains, coverage }: Target): boolean => retains || coverage !== undefined;

function track(state: State, target: Target, isChange: boolean, now: number): void {
  const before = state.keys.get(target.keyId);
  const sameLink = before?.target.link === target.link ? before : undefined;
  const key: TrackedKey = {
    target,
    graceUntil: isChange && sameLink === undefined ? now + GRACE_MS : now,
    reports: sameLink?.reports ?? new Map(),
    confirmedAt: new Map(),
    provedAt: new Map(),
    renewals: RENEWALS,
    isErasing: false,
    isSettled: sameLink?.isSettled === true && sameLink.target.coverage === target.coverage,
  };
  state.keys.set(target.keyId, key);
  challengeAll(state, key, isChange && isPressing(target), now);
}

function challengeAll(state: State, key: TrackedKey, isUrgent: boolean, now: number): void {
  key.renewals = RENEWALS;
  for (const peer of key.target.hosts) enqueue(state, peer, key, isUrgent, now);
}

/** Spends one of the key's renewals. Returns false if none is left. */
function takeRenewal(key: TrackedKey): boolean {
  if (key.renewals === 0) return false;
  key.renewals--;
  return true;
}

function enqueue(
  { queues }: State,
  peer: PeerId,
  { target: { keyId } }: TrackedKey,
  isUrgent: boolean,
  now: number,
): void {
  const queue: HostQueue = queues.get(peer) ?? {
    due: new Set(),
    urgent: new Set(),
    request: undefined,
    notBefore: 0,
    failures: 0,
  };
  queues.set(peer, queue);
  if (queue.due.size === 0 || queue.failures > 0) queue.notBefore = now + PACE_MS;
  queue.failures = 0;
  queue.due.add(keyId);
  if (isUrgent) queue.urgent.add(keyId);
}

/** @returns the keys that the host has confirmed. */
function record(
  { keys, queues }: State,
  peer: PeerId,
  answers: ReadonlyMap<KeyId, Answer>,
  now: number,
): readonly TrackedKey[] {
  const queue = queues.get(peer);
  if (queue?.request === undefined) return [];
  const { sentAt, targets } = queue.request;
  const confirmed: TrackedKey[] = [];
  let unresolved = 0;
  for (const target of targets) {
    const key = keys.get(target.keyId);
    // An answer about a state that this host has left proves nothing about the new state.
    if (key?.target !== target) continue;
    const answer = answers.get(target.keyId);
    const isUsable = answer !== undefined && (answer.hasLink || sentAt >= key.graceUntil);
    if (!isUsable || answer.isProvisional) {
      queue.due.add(target.keyId);
      unresolved++;
    }
    key.confirmedAt.delete(peer);
    key.provedAt.delete(peer);
    if (!isUsable) continue;
    if (answer.provesState && target.quorum && target.required.includes(peer))
      key.provedAt.set(peer, sentAt);
    key.reports.set(peer, answer.report);
    if (!answer.confirms) continue;
    key.confirmedAt.set(peer, sentAt);
    confirmed.push(key);
  }
  if (answers.size === 0) queue.urgent.clear();
  queue.request = undefined;
  queue.failures = unresolved === targets.length ? queue.failures + 1 : 0;
  queue.notBefore = now + backoff(queue.failures, PACE_MS, Infinity);
  return confirmed;
}

/** Whether all confirmations are present and fresh. Renews those that have expired. */
function beginErasure(
  state: State,
  key: TrackedKey,
  now: number,
  online: ReadonlySet<PeerId>,
): boolean {
  const { target, confirmedAt } = key;
  const isConfirmed = target.required.every((peer) => confirmedAt.has(peer) && online.has(peer));
  if (key.isErasing || !isConfirmed) return false;
  const expired = target.required.filter((peer) => now - (confirmedAt.get(peer) ?? 0) > FRESH_MS);
  if (expired.length > 0 && !key.isSettled && takeRenewal(key)) {
    for (const peer of expired) {
      confirmedAt.delete(peer);
      enqueue(state, peer, key, true, now);
    }
  }
  key.isErasing = expired.length === 0;
  return key.isErasing;
}

/** Whether enough holders have just proved the state of a restored key. Renews expired proofs. */
function hasQuorum(state: State, key: TrackedKey, now: number): boolean {
  const { quorum = Infinity } = key.target;
  if (key.provedAt.size < quorum) return false;
  for (const [peer, at] of key.provedAt) {
    if (now - at <= FRESH_MS) continue;
    key.provedAt.delete(peer);
    enqueue(state, peer, key, takeRenewal(key), now);
  }
  return key.provedAt.size >= quorum;
}

/** Starts the requests that are due, and sets the time of the next ones. */
function dispatch(state: State, now: number, online: ReadonlySet<PeerId>): readonly Effect[] {
  const effects: Effect[] = [];
  state.wakeAt = Infinity;
  for (const [peer, queue] of state.queues) {
    const { due, urgent } = queue;
    if (!online.has(peer) || queue.failures > RETRIES) {
      urgent.clear();
      continue;
    }
    if (queue.request !== undefined) continue;
    const targets: Target[] = [];
    for (const keyId of urgent.size > 0 || now < queue.notBefore ? urgent : due) {
      if (targets.length === KEYS_PER_REQUEST) break;
      due.delete(keyId);
      urgent.delete(keyId);
      const key = state.keys.get(keyId);
      if (key !== undefined) targets.push(key.target);
    }
    if (targets.length > 0) {
      queue.request = { sentAt: now, targets };
      effects.push({ type: 'ask', peer, targets });
    } else if (due.size > 0) state.wakeAt = Math.min(state.wakeAt, queue.notBefore);
  }
  return effects;
}

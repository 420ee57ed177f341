/**
 * A voter's state machine for compare-and-swap reservations. It does no I/O. The *voters* are the
 * members that also elect the leader.
 *
 * A conditional write replaces an old version only if that version is still the latest. The writer
 * first asks the voters to *reserve* the old version (a "claim" on the wire). When a majority
 * agrees, it has the voters choose the new version (ballots.ts), and publishes it. The write
 * succeeds when a majority *confirms* the new version by replying `held`. Ballots exclude other
 * conditional writes. Confirmations also detect unconditional writes.
 *
 * For each old version, a voter remembers the last reservation that it granted. In the table, a
 * *head* is a version of the address that has no children.
 *
 * | input                                   | reservation           | reply   | next state |
 * | --------------------------------------- | --------------------- | ------- | ---------- |
 * | reserve; the new version arrived first  | any                   | yes     | granted    |
 * | reserve; a head is not the old version  | any                   | other   | unchanged  |
 * | reserve; the old version, or no version | another host's, valid | claimed | unchanged  |
 * |                                         | any other             | yes     | granted    |
 * | the new version arrived first           | for this version      | held    | unchanged  |
 * |                                         | any other             | no      | unchanged  |
 * | the new version arrived after a rival   | any                   | no      | unchanged  |
 * | release, or the writer disconnected     | for this write        | no      | expired    |
 *
 * "First" refers to the order in which versions with the same address and sequence number reached
 * this voter's disk. Duplicates, which two hosts created for one request id, count as one version.
 *
 * Safety: at most one write succeeds on version N. Two such writes would both create version N+1.
 * Their majorities share a voter, which would have to confirm both versions. But a voter confirms
 * only the version that arrived first, and its disk records that order.
 *
 * Reservations play no part in this. They only keep writers from colliding, so they
 * need neither persistence nor accurate clocks. A voter that restarts confirms nothing until it
 * grants a new reservation. The voter set changes by one member at a time, so majorities before and
 * after a change also intersect, and a voter refuses writers whose voter set differs from its own.
 *
 * The guarantee does not cover a lost or rolled-back disk, or the addition of several voters that
 * have not yet received the winning version.
 * @module
 */
import type { PeerId, VersionId } from '../../../base/brands.ts';

/** The last reservation that a voter granted for an old version. */
export interface Reservation {
  readonly by: PeerId;
  /** The new version. */
  readonly id: VersionId;
  /** Other hosts are refused until this time, in ms on the voter's monotonic clock. */
  readonly expiresAt: number;
}

/**
 * What the voter has stored. `new`: the new version is here and arrived first. `old`: there is no
 * head other than the old version. `other`: there is a different head.
 */
export type LocalStatus = 'new' | 'old' | 'other';

export type ReservationInput =
  | ({ readonly type: 'claim'; readonly status: LocalStatus; readonly now: number } & Requester)
  | { readonly type: 'arrived'; readonly id: VersionId; readonly isFirst: boolean }
  /**
   * Releases the reservation of host `by`. With an `id`, only if the reservation is for that
   * version.
   */
  | { readonly type: 'end'; readonly by: PeerId; readonly id?: VersionId };

type Requester = Pick<Reservation, 'by' | 'id'>;

export type Reply = 'yes' | 'other' | 'claimed' | 'held' | 'no';

export interface ReservationStep {
  readonly state: Reservation | undefined;
  readonly reply: Reply;
}

/** How long an unresponsive writer can block other writers. */
export const RESERVATION_TTL_MS = 3_000;
/** The same for a writer that is known to be slow. One that is only far away still finishes. */
export const SLOW_RESERVATION_MS = 1_000;

/** Returns the voter's reply to an input, and its next state. */
export function stepReservation(
  state: Reservation | undefined,
  input: ReservationInput,
): ReservationStep {
  switch (input.type) {
    case 'claim':
      return onReserve(state, input);
    case 'arrived':
      return { state, reply: input.isFirst && state?.id === input.id ? 'held' : 'no' };
    case 'end': {
      const matches = state?.by === input.by && (input.id ?? state.id) === state.id;
      return { state: matches ? { ...state, expiresAt: 0 } : state, reply: 'no' };
    }
  }
}

function onReserve(
  state: Reservation | undefined,
  { by, id, status, now }: Extract<ReservationInput, { type: 'claim' }>,
): ReservationStep {
  if (status === 'other') return { state, reply: 'other' };
  const isTaken = state !== undefined && state.by !== by && now < state.expiresAt;
  if (status === 'old' && isTaken) return { state, reply: 'claimed' };
  return { state: { by, id, expiresAt: now + RESERVATION_TTL_MS }, reply: 'yes' };
}

/**
 * Classifies a voter's local versions for a write that replaces `old` with `id`.
 * @param first the first version that arrived with the same sequence number as `id`.
 */
export function localStatusOf(
  { id, old }: { readonly id: VersionId; readonly old: VersionId | null },
  first: VersionId | undefined,
  heads: readonly VersionId[],
): LocalStatus {
  if (first === id) return 'new';
  return heads.every((head) => head === old) ? 'old' : 'other';
}

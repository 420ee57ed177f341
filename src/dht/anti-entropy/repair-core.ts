/**
 * Decides when this node repairs the copies of records because members left or returned, and which
 * records it repairs. Pure: repair.ts runs it.
 *
 * A member has *changed* once it was away, or back, for `patienceMs`. If there is a leader, it
 * orders one repair for all changed members, and the others wait for the order. Without a leader,
 * or if no order comes within `orderMs`, each node begins by itself.
 *
 * A repair consists of passes. Only one holder repairs each record in a pass: the remaining holders
 * are ranked by rendezvous hashing of the record's key, and the passes of successive ranks are
 * `rankMs` apart. Later ranks find work only if an earlier holder failed.
 *
 * | event   | condition                            | effect                                 |
 * | ------- | ------------------------------------ | -------------------------------------- |
 * | tick    | changed, this node leads, no order   | order                                  |
 * |         | yet                                  |                                        |
 * | tick    | changed, there is no leader          | pass of rank 0, later ranks scheduled  |
 * | tick    | changed, no order within `orderMs`   | the same                               |
 * | tick    | a later rank is due                  | pass of that rank                      |
 * | ordered | the members have changed here too    | pass of rank 0, later ranks scheduled  |
 *
 * Any other pair changes nothing. A member that returns within `patienceMs` has not changed. One
 * that came and left again within that time has, because it was given copies.
 *
 * A pass leaves out records that arrived after the repair began, because they were copied to the
 * present members. While a cluster signs, there are thousands of them between two ranks.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { byRank, nearest } from '../replica-set.ts';

/** Times in ms. */
export interface RepairPace {
  /** How long a member must be away, or back. Longer than a restart, which must move no copies. */
  readonly patienceMs: number;
  /** How long to wait for the leader's order. */
  readonly orderMs: number;
  /** Time between the passes of two ranks. */
  readonly rankMs: number;
  /** Number of ranks. */
  readonly ranks: number;
}

/** The repair of all records for which this node has the given rank. */
export interface RepairPass {
  readonly rank: number;
  /** When the repair began. Records that arrived later are left out. */
  readonly since: number;
  readonly changed: ReadonlySet<PeerId>;
  /** The other members to which records were copied before the change. */
  readonly before: ReadonlySet<PeerId>;
}

interface Later {
  readonly at: number;
  readonly pass: RepairPass;
}

export interface RepairState {
  /** The other members that were present at the last repair. */
  readonly settled: ReadonlySet<PeerId>;
  /** Members that left or returned after it, each with the time. */
  readonly since: ReadonlyMap<PeerId, number>;
  /** Members that came after it and have left again, each with the time when they left. */
  readonly leftAgain: ReadonlyMap<PeerId, number>;
  /** Members for which this node, as the leader, has ordered a repair. */
  readonly ordered: ReadonlySet<PeerId>;
  readonly later: readonly Later[];
}

export type RepairEvent =
  | {
      readonly type: 'tick';
      readonly now: number;
      /** Members that can be reached. */
      readonly present: ReadonlySet<PeerId>;
      readonly leader: 'self' | 'other' | 'none';
    }
  /** The leader orders a repair because of these members. */
  | { readonly type: 'ordered'; readonly now: number; readonly changed: readonly PeerId[] };

export type RepairEffect =
  | { readonly type: 'order'; readonly changed: readonly PeerId[] }
  | { readonly type: 'pass'; readonly pass: RepairPass };

export interface RepairStep {
  readonly state: RepairState;
  readonly effects: readonly RepairEffect[];
}

/** Most scheduled passes of later ranks. Further ones are dropped. */
const MAX_LATER = 64;

/** @param members the other members, who count as present at first. */
export const repairStart = (members: readonly PeerId[]): RepairState => ({
  settled: new Set(members),
  since: new Map(),
  leftAgain: new Map(),
  ordered: new Set(),
  later: [],
});

/** Computes the next state and its effects, as in the table above. */
export function repairStep(pace: RepairPace, state: RepairState, event: RepairEvent): RepairStep {
  if (event.type === 'ordered') {
    const { since, leftAgain } = state;
    const changed = event.changed.filter((peer) => since.has(peer) || leftAgain.has(peer));
    return begin(pace, state, changed, event.now);
  }
  const { now, present, leader } = event;
  const since = new Map<PeerId, number>();
  for (const peer of [...state.settled, ...present]) {
    if (state.settled.has(peer) !== present.has(peer))
      since.set(peer, state.since.get(peer) ?? now);
  }
  const leftAgain = leftAgainOf(state, present, now);
  const waiting = new Map([...leftAgain, ...since]);
  const ordered = new Set([...state.ordered].filter((peer) => waiting.has(peer)));
  const lasting = (ms: number): PeerId[] =>
    [...waiting].filter(([, from]) => now - from >= ms).map(([peer]) => peer);
  const { patienceMs, orderMs } = pace;
  const order = leader === 'self' ? lasting(patienceMs).filter((peer) => !ordered.has(peer)) : [];
  for (const peer of order) ordered.add(peer);
  const due = state.later.filter(({ at }) => at <= now);
  const later = state.later.filter(({ at }) => at > now);
  const alone = lasting(leader === 'none' ? patienceMs : patienceMs + orderMs);
  const begun = begin(pace, { ...state, since, leftAgain, ordered, later }, alone, now);
  return {
    state: begun.state,
    effects: [
      ...(order.length === 0 ? [] : [{ type: 'order' as const, changed: order }]),
      ...begun.effects,
      ...due.map(({ pass }) => ({ type: 'pass' as const, pass })),
    ],
  };
}

function leftAgainOf(
  { settled, since, leftAgain }: RepairState,
  present: ReadonlySet<PeerId>,
  now: number,
): ReadonlyMap<PeerId, number> {
  const went = [...since.keys()].filter((peer) => !settled.has(peer));
  return new Map(
    [...leftAgain, ...went.map((peer) => [peer, now] as const)].filter(
      ([peer]) => !present.has(peer),
    ),
  );
}

/** Begins a repair because of `changed`. */
function begin(
  pace: RepairPace,
  state: RepairState,
  changed: readonly PeerId[],
  now: number,
): RepairStep {
  if (changed.length === 0) return { state, effects: [] };
  const settled = new Set(state.settled);
  for (const peer of changed) {
    if (!settled.delete(peer) && !state.leftAgain.has(peer)) settled.add(peer);
  }
  const left = <V>(entries: Iterable<readonly [PeerId, V]>): (readonly [PeerId, V])[] =>
    [...entries].filter(([peer]) => !changed.includes(peer));
  const first = { rank: 0, since: now, changed: new Set(changed), before: state.settled };
  const next = Array.from({ length: pace.ranks - 1 }, (_, i) => {
    return { at: now + (i + 1) * pace.rankMs, pass: { ...first, rank: i + 1 } };
  });
  return {
    state: {
      settled,
      since: new Map(left(state.since)),
      leftAgain: new Map(left(state.leftAgain)),
      ordered: new Set([...state.ordered].filter((peer) => !changed.includes(peer))),
      later: [...state.later, ...next].slice(0, MAX_LATER),
    },
    effects: [{ type: 'pass', pass: first }],
  };
}

export interface Surroundings {
  readonly self: PeerId;
  /** Other members that can be reached. */
  readonly present: ReadonlySet<PeerId>;
  /** Wanted copies of a record. */
  readonly copies: number;
}

/**
 * This node's rank for the repair of a record that it has. The members of the record's previous
 * replica set that are present have the ranks from 0 on. Any of them may lack a copy, so there are
 * several ranks. If none is present, every other node that has a copy gets rank 0.
 * @returns undefined if the change does not affect the record's replica set, or this node has no
 *   rank.
 */
export function turnAt(
  key: Uint8Array,
  { changed, before }: RepairPass,
  { self, present, copies }: Surroundings,
): number | undefined {
  const after = nearest(key, [...new Set([self, ...before, ...changed])], copies);
  if (!after.some((peer) => changed.has(peer))) return undefined;
  const holders = nearest(key, [self, ...before], copies).filter(
    (peer) => peer === self || (present.has(peer) && !changed.has(peer)),
  );
  if (holders.length === 0) return 0;
  const rank = byRank(key, holders).indexOf(self);
  return rank >= 0 ? rank : undefined;
}

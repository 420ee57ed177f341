/**
 * Measures failover time in a simulation. The leader dies, and the other voters' state machines
 * elect a successor over a virtual network with a given round-trip time.
 */
import type { Millis, PeerId, Term } from '../../src/base/brands.ts';
import { beginElection, stepElection, wakeAt } from '../../src/election/machine/machine.ts';
import type {
  ElectionContext,
  ElectionEffect,
  ElectionInput,
  ElectionState,
} from '../../src/election/machine/types.ts';
import { createRng } from '../sim/random.ts';
import { VirtualTime } from '../sim/time.ts';
import { type Link, Toy } from '../sim/toy.ts';

export interface FailoverSetup {
  readonly voters: number;
  readonly roundTripMs: number;
  /**
   * If true, each host ranks itself first, as after a brief outage. Otherwise all agree on the
   * ranks.
   */
  readonly ownRanks: boolean;
  /** Whether the hosts have measured the round trip. */
  readonly measured: boolean;
  /** `BZZZ_ELECTION_TIMEOUT`. @default 1,000 */
  readonly timeoutMs?: number;
  /** If set, only this voter can reach the others. */
  readonly hub?: number;
}

const LIMIT_MS = 120_000;
const DIES_AT = 50;
const WRITE_MS = 2;

/** Returns the ms until a new leader is elected, or Infinity if that takes over two minutes. */
export function failoverMs(setup: FailoverSetup, seed: number): number {
  const { voters, roundTripMs, ownRanks, measured, timeoutMs = 1_000, hub } = setup;
  const rng = createRng(seed);
  const peers = Array.from({ length: voters }, (_, i) => `v${i}` as PeerId);
  const [leader, ...others] = peers as [PeerId, ...PeerId[]];
  const toy = new Toy(leader);
  const roster = rosterOf(toy, others).facts;
  const timing = { heartbeatMs: 100, timeoutMs, staggerMs: 20, retryMs: 20, minTermMs: 30_000 };
  const time = new VirtualTime();
  const nodes = new Map<PeerId, { state: ElectionState; wake: number }>();
  let electedAt = Number.POSITIVE_INFINITY;

  const context = (self: PeerId): ElectionContext => ({
    self,
    now: time.now as Millis,
    wallMs: time.now,
    random: rng.next,
    roster,
    crypto: toy.cryptoOf(self),
    timing: timing as ElectionContext['timing'],
    ranking: ownRanks ? [self, ...peers.filter((peer) => peer !== self)] : peers,
    roundTripMs: measured ? roundTripMs : 0,
    graceMs: 0,
  });
  const feed = (self: PeerId, input: ElectionInput): void => {
    const node = nodes.get(self);
    if (node === undefined) return;
    const { state, effects } = stepElection(node.state, input, context(self));
    node.state = state;
    carryOut(self, effects);
    const wake = wakeAt(state);
    node.wake = wake;
    if (!Number.isFinite(wake)) return;
    time.at(Math.max(wake - time.now, 0.01), () => {
      if (node.wake === wake) feed(self, { type: 'tick' });
    });
  };
  const carryOut = (self: PeerId, effects: readonly ElectionEffect[]): void => {
    let after = rng.between(0.5, 1.5); // processing time
    for (const effect of effects) {
      if (effect.type === 'persist') after += WRITE_MS;
      if (effect.type === 'elected') electedAt = Math.min(electedAt, time.now);
      if (effect.type !== 'send') continue;
      const { to, message } = effect;
      if (hub !== undefined && self !== peers[hub] && to !== peers[hub]) continue;
      time.at(after + roundTripMs / 2, () => feed(to, { type: 'message', from: self, message }));
    }
  };

  const hard = { term: 1 as Term, votedFor: leader, accepted: null };
  const beat = { type: 'beat', term: 1 as Term, round: 1, rosterTerm: roster.term } as const;
  for (const peer of others) {
    nodes.set(peer, { state: beginElection(hard, context(peer)).state, wake: 0 });
    const message = { ...beat, epoch: roster.epoch };
    feed(peer, { type: 'message', from: leader, message });
    const notices = DIES_AT + roundTripMs / 2 + rng.between(0, 5);
    time.at(notices, () => feed(peer, { type: 'link', peer: leader, live: false }));
  }
  time.run(LIMIT_MS, () => Number.isFinite(electedAt));
  return electedAt - DIES_AT;
}

/** Returns the sorted durations of several failovers. */
export function failoverTimes(setup: FailoverSetup, count: number): readonly number[] {
  const times = Array.from({ length: count }, (_, seed) => failoverMs(setup, seed + 1));
  return times.sort((a, b) => a - b);
}

/** Returns the `part` quantile of the sorted durations. */
export const quantile = (times: readonly number[], part: number): number =>
  times[Math.min(times.length - 1, Math.floor(part * times.length))] ?? Number.POSITIVE_INFINITY;

function rosterOf(toy: Toy, others: readonly PeerId[]): Link {
  let chain = toy.genesis;
  for (const peer of others) {
    chain = toy.grow(chain, { kind: 'admit', peer, role: 'persistent', noVoter: false });
    chain = toy.grow(chain, { kind: 'promote', peer });
  }
  return chain;
}

/**
 * Ranks the voters by their suitability as leader, from this node's observations. The best-ranked
 * voter campaigns first, and the leader may transfer leadership to it. This file also estimates the
 * round-trip time to a quorum. A wrong ranking can slow an election but cannot make it unsafe.
 * @module
 */
import type { PeerId, Term } from '../../base/brands.ts';
import type { Clock } from '../../base/ports.ts';
import type { TermRecord } from '../../election/history.ts';
import {
  type Capabilities,
  type Observation,
  rank,
  scoreOf,
} from '../../election/machine/score.ts';
import type { Weights } from '../../election/machine/weights.ts';
import type { Network } from '../../net/network.ts';
import { ownResources } from '../../net/own-host.ts';
import type { PeerStatus } from '../../net/peer-status.ts';
import { majority } from '../../roster/entry.ts';
import type { RosterView } from '../../roster/types.ts';

export interface VoterRankingDeps {
  readonly self: PeerId;
  readonly network: Pick<Network, 'peers' | 'presence' | 'announcer'>;
  readonly roster: () => RosterView;
  readonly clock: Clock;
  readonly weights: Weights;
  /** The ciphersuites and protocols that this host supports. */
  readonly known: Capabilities;
  readonly term: () => Term;
  readonly history: () => readonly TermRecord[];
}

/** How long a ranking is cached. Every Raft heartbeat reads the ranking, but it changes slowly. */
const CACHE_MS = 2_000;

/** Computes scores on demand, and caches the resulting order for {@link CACHE_MS}. */
export class VoterRanking {
  readonly #deps: VoterRankingDeps;
  #roundTripMs = 0;
  #order: readonly PeerId[] = [];
  #rankedAt = Number.NEGATIVE_INFINITY;
  #rankedVoters: readonly PeerId[] | undefined;

  constructor(deps: VoterRankingDeps) {
    this.#deps = deps;
  }

  /** Returns the voters, best first. */
  order(): readonly PeerId[] {
    this.#refresh();
    return this.#order;
  }

  /**
   * Returns the round-trip time to a quorum in ms, assuming that the nearest voter has failed.
   * Returns 0 if the time is unknown.
   */
  roundTripMs(): number {
    this.#refresh();
    return this.#roundTripMs;
  }

  #refresh(): void {
    const { clock, roster, term, network } = this.#deps;
    const { voters } = roster();
    const now = clock.now();
    if (voters === this.#rankedVoters && now - this.#rankedAt <= CACHE_MS) return;
    this.#order = rank(voters, this.scores(), term());
    this.#roundTripMs = quorumRoundTrip(voters, network.peers());
    this.#rankedVoters = voters;
    this.#rankedAt = now;
  }

  /**
   * Returns the scores of all connected voters, including this node if it is a voter. A voter that
   * is not ready for work scores 0. It therefore campaigns last, and transfers leadership if it
   * leads.
   */
  scores(): ReadonlyMap<PeerId, number> {
    const { self, network, roster, known, weights } = this.#deps;
    const peers = network.peers();
    const led = cleanTerms(this.#deps.history());
    const scores = new Map<PeerId, number>();
    for (const voter of roster().voters) {
      const peer = peers.find(({ peerId }) => peerId === voter);
      if (voter !== self && peer?.connected !== true) continue;
      const seen = peer === undefined ? this.#self(peers) : this.#peer(peer);
      const score = scoreOf({ ...seen, termsLed: led.get(voter) ?? 0 }, known, weights);
      scores.set(voter, network.announcer.isReady(voter) ? score : 0);
    }
    return scores;
  }

  #peer(peer: PeerStatus): Omit<Observation, 'termsLed'> {
    return {
      connectedMs: this.#connectedMs(peer),
      capabilities: peer.announcement?.capabilities ?? null,
      resources: peer.announcement?.resources ?? null,
      rttMs: peer.rttMs,
    };
  }

  #self(peers: readonly PeerStatus[]): Omit<Observation, 'termsLed'> {
    const { roster, known } = this.#deps;
    const rtts = peers.flatMap(({ rttMs }) => rttMs ?? []).sort(ascending);
    // Peers use connection age as this node's uptime, so do the same here. With process age, two
    // hosts would each rank itself first after a brief disconnect.
    const { voters } = roster();
    const others = peers.filter(({ peerId, connected }) => connected && voters.includes(peerId));
    const connectedMs = others.map((peer) => this.#connectedMs(peer)).sort(ascending);
    return {
      connectedMs: connectedMs[(connectedMs.length - 1) >> 1] ?? 0,
      capabilities: known,
      resources: ownResources(),
      rttMs: rtts[Math.floor(rtts.length / 2)] ?? null,
    };
  }

  #connectedMs({ peerId, fresh }: PeerStatus): number {
    return fresh ? this.#deps.network.presence.connectedMs(peerId) : 0;
  }
}

const ascending = (a: number, b: number): number => a - b;

function quorumRoundTrip(voters: readonly PeerId[], peers: readonly PeerStatus[]): number {
  const rtts = peers
    .filter(({ peerId, connected }) => connected && voters.includes(peerId))
    .flatMap(({ rttMs }) => rttMs ?? [])
    .sort(ascending);
  // A quorum is this node plus `majority - 1` peers. Count one more peer, because the failed leader
  // may be among the nearest.
  return rtts[Math.min(majority(voters.length), rtts.length) - 1] ?? 0;
}

/** Counts, per leader, the terms that ended in a transfer or step-down rather than a failure. */
function cleanTerms(history: readonly TermRecord[]): ReadonlyMap<PeerId, number> {
  const led = new Map<PeerId, number>();
  for (const [i, { leader }] of history.entries()) {
    const next = history[i - 1]; // the history is newest first
    if (next?.trigger !== 'transfer' && next?.trigger !== 'manual') continue;
    led.set(leader, (led.get(leader) ?? 0) + 1);
  }
  return led;
}

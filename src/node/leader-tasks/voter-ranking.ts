/**
 * Ranks the voters by what this node observes: the best one stands for election first. Also
 * measures how long a majority takes to answer. The election and the leader's duty `voters` use it.
 * A wrong ranking may cost time, never safety (election/machine/score.ts).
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
  /** Capabilities that this version knows. */
  readonly known: Capabilities;
  readonly term: () => Term;
  readonly history: () => readonly TermRecord[];
}

/**
 * Time for which a ranking is reused: heartbeats ask many times a second, and it changes slowly.
 */
const FRESH_MS = 2_000;

/** Computes scores when asked, and keeps the resulting order for {@link FRESH_MS}. */
export class VoterRanking {
  readonly #deps: VoterRankingDeps;
  #roundTripMs = 0;
  #order: readonly PeerId[] = [];
  #orderAt = Number.NEGATIVE_INFINITY;
  #orderOf: readonly PeerId[] | undefined;

  constructor(deps: VoterRankingDeps) {
    this.#deps = deps;
  }

  /** The voters, best first. */
  order(): readonly PeerId[] {
    this.#look();
    return this.#order;
  }

  /**
   * Time in ms until a majority has answered if one near voter is gone; 0 while it is not known.
   */
  roundTripMs(): number {
    this.#look();
    return this.#roundTripMs;
  }

  #look(): void {
    const { clock, roster, term, network } = this.#deps;
    const { voters } = roster();
    const now = clock.now();
    if (voters === this.#orderOf && now - this.#orderAt <= FRESH_MS) return;
    this.#order = rank(voters, this.scores(), term());
    this.#roundTripMs = answerOf(voters, network.peers());
    this.#orderOf = voters;
    this.#orderAt = now;
  }

  /**
   * Scores of this node, if it votes, and of all connected voters. One that cannot do its part has
   * 0: it stands for election last, and hands over if it leads.
   */
  scores(): ReadonlyMap<PeerId, number> {
    const { self, network, roster, known, weights } = this.#deps;
    const peers = network.peers();
    const led = wellLed(this.#deps.history());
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
    // Count from the connections, as the others do, not from this node's start. Otherwise two hosts
    // that were apart for a moment would each consider itself the longest connected.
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

function answerOf(voters: readonly PeerId[], peers: readonly PeerStatus[]): number {
  const rtts = peers
    .filter(({ peerId, connected }) => connected && voters.includes(peerId))
    .flatMap(({ rttMs }) => rttMs ?? [])
    .sort(ascending);
  // A majority less this node itself, and one more because the leader is gone.
  return rtts[Math.min(majority(voters.length), rtts.length) - 1] ?? 0;
}

/**
 * Number of terms that each leader ended by handing over, so that nobody had to notice a failure.
 */
function wellLed(history: readonly TermRecord[]): ReadonlyMap<PeerId, number> {
  const led = new Map<PeerId, number>();
  for (const [i, { leader }] of history.entries()) {
    const next = history[i - 1]; // the history is newest first
    if (next?.trigger !== 'transfer' && next?.trigger !== 'manual') continue;
    led.set(leader, (led.get(leader) ?? 0) + 1);
  }
  return led;
}

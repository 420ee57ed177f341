/**
 * Checks invariant E7 in the election simulator: a leader is not deposed once it has long had a
 * connected, fault-free majority. Tracks the time of the last fault of each node and each link.
 */
import type { PeerId, Term } from '../../src/base/brands.ts';
import { LIMITS } from '../../src/base/limits.ts';
import type { HardState, Message, Trigger } from '../../src/election/machine/types.ts';
import type { SimNode } from './node.ts';
import { majorityOf } from './toy.ts';
import type { World } from './world.ts';

/** Number of fault-free election timeouts after which a leader must be stable. */
const STABLE_TIMEOUTS = 3;

/**
 * Whether a voter's disk returned a term far above the leader's. Such a voter follows nobody until
 * it is demoted, keeps campaigning, and does not count toward a majority.
 */
export const hasRunawayTerm = (node: SimNode, leader: SimNode | undefined): boolean =>
  leader !== undefined && node.hard.term > leader.hard.term + LIMITS.termStep;

export class Churn {
  readonly #world: World;
  readonly #count: number;
  /** Simulation time of each link's last fault, indexed by `a * count + b`. */
  readonly #pairs: Float64Array;
  /** Simulation time at which each node's last fault ends. */
  readonly #nodes: Float64Array;
  readonly #electedAt: Float64Array;
  /** Simulation time of the first candidacy in each term, or NaN if it was a transfer. */
  readonly #campaignedAt = new Map<number, number>();
  #lateVoteAt = Number.NEGATIVE_INFINITY;

  constructor(world: World) {
    this.#world = world;
    this.#count = world.plan.peers.length;
    this.#pairs = new Float64Array(this.#count * this.#count);
    this.#nodes = new Float64Array(this.#count);
    this.#electedAt = new Float64Array(this.#count);
  }

  disturbNode(node: SimNode, forMs: number): void {
    const until = this.#world.now + forMs;
    this.#nodes[node.index] = Math.max(this.#nodes[node.index] as number, until);
  }

  disturbPair(a: number, b: number): void {
    this.#pairs[a * this.#count + b] = this.#world.now;
    this.#pairs[b * this.#count + a] = this.#world.now;
  }

  /** A late vote or pre-vote may legitimately trigger an election long after it was sent. */
  late(a: number, b: number, message: Message): void {
    this.disturbPair(a, b);
    const harmless = ['beat', 'beat-reply', 'wake'].includes(message.type);
    if (!harmless) this.#lateVoteAt = this.#world.now;
  }

  elected(node: SimNode): void {
    this.#electedAt[node.index] = this.#world.now;
  }

  persisted(node: SimNode, { term, votedFor }: HardState): void {
    if (votedFor === node.id && !this.#campaignedAt.has(term))
      this.#campaignedAt.set(term, this.#world.now);
  }

  /** Records that the election of `term` is a leadership transfer. */
  transferred(term: Term): void {
    this.#campaignedAt.set(term, Number.NaN);
  }

  /** Returns a description of the violation, if this leader should not have been deposed. */
  deposed(node: SimNode, term: Term, trigger: Trigger): string | undefined {
    const { plan, now } = this.#world;
    const { voters } = node.head.facts;
    if (plan.wild || trigger === 'manual' || trigger === 'transfer') return undefined;
    if (!voters.includes(node.id)) return undefined;
    const next = node.state?.hard.term ?? term;
    const at = next > term ? (this.#campaignedAt.get(next) ?? Number.NaN) : now;
    // A node that campaigned before the majority became stable legitimately has a higher term.
    const held = at - Math.max(this.#stableSince(node, voters), this.#lateVoteAt);
    if (!(held > STABLE_TIMEOUTS * plan.timing.timeoutMs)) return undefined;
    return `${node.id} is deposed (${trigger}) with a majority for ${Math.round(held)} ms`;
  }

  /** Returns the time since which the leader and a majority have been connected without a fault. */
  #stableSince(leader: SimNode, voters: readonly PeerId[]): number {
    const { nodes, net } = this.#world;
    const since: number[] = [];
    for (const voter of voters) {
      const other = nodes.get(voter);
      if (other === undefined || other === leader || hasRunawayTerm(other, leader)) continue;
      if (!other.runs || !net.connects(leader.index, other.index)) continue;
      const pair = this.#pairs[leader.index * this.#count + other.index] as number;
      since.push(Math.max(pair, this.#nodes[other.index] as number));
    }
    const need = majorityOf(voters.length) - 1;
    if (since.length < need) return Number.POSITIVE_INFINITY;
    since.sort((a, b) => a - b);
    const own = Math.max(
      this.#nodes[leader.index] as number,
      this.#electedAt[leader.index] as number,
    );
    return need === 0 ? own : Math.max(own, since[need - 1] as number);
  }
}

/**
 * Writes and reads the replicas of a record on the members nearest to its key. Every write is read
 * back: a member counts as a holder only if it returns a valid value that contains the written one.
 * An acknowledgement alone proves nothing.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import type { Clock } from '../../base/ports.ts';
import type { TagSupport } from '../../base/tags.ts';
import type { Counters } from '../counters.ts';
import { type Need, needOf } from '../quorum.ts';
import { nearest } from '../replica-set.ts';
import type { Rule, Rules } from '../rules.ts';
import type { RecordGuard } from '../storage/guard.ts';
import { askPeers } from './ask-peers.ts';
import type { PeerRequests, Sent } from './peer-requests.ts';

export interface CopiesOptions {
  readonly replication: number;
  /** How long to wait for more members after a quorum has responded, in ms. */
  readonly graceMs: number;
}

export interface CopiesDeps {
  readonly self: PeerId;
  /** The roster's members, including this node once it is admitted. */
  readonly members: () => readonly PeerId[];
  /** Whether a member supports a feature tag. Records go only to members that can read them. */
  readonly understands: TagSupport['supports'];
  readonly rules: Rules;
  readonly guard: RecordGuard;
  readonly requests: PeerRequests;
  readonly clock: Clock;
  readonly counters: Counters;
}

/** A peer's replica of a record. A `valid` one has passed all checks of its namespace. */
export type PeerCopy =
  | { readonly kind: 'none' | 'rubbish' }
  | { readonly kind: 'valid'; readonly value: Uint8Array };

export interface CopiesMade {
  readonly holders: readonly PeerId[];
  readonly need: Need;
  /**
   * Whether no other member can store the record. Missing replicas then do not indicate a fault.
   */
  readonly isAlone: boolean;
}

export const isWhole = ({ holders, need }: CopiesMade): boolean => holders.length >= need.copies;

export const isShort = ({ holders, need }: CopiesMade): boolean => holders.length < need.quorum;

export interface MakeOptions {
  /**
   * `write` sends the value right away. `ask` reads first, for when most holders probably have it.
   */
  readonly first: 'write' | 'ask';
  /**
   * The age of this node's value. Replicas inherit it, so that all holders evict the record
   * together.
   */
  readonly ageMs: number;
}

/** Maximum number of candidates for a record: Kademlia's bucket size k. */
const REACH = 20;

export class Copies {
  readonly #options: CopiesOptions;
  readonly #deps: CopiesDeps;

  constructor(options: CopiesOptions, deps: CopiesDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  need(): Need {
    return needOf(this.#options.replication, this.#deps.members().length);
  }

  /** Like `sizes`, but ignores hosts of earlier versions that cannot store this record. */
  needFor(key: Uint8Array, value: Uint8Array): Need {
    const able = this.#deps.members().filter(this.#canHold(key, value));
    return needOf(this.#options.replication, able.length);
  }

  #canHold(key: Uint8Array, value: Uint8Array): (peer: PeerId) => boolean {
    const { rules, understands } = this.#deps;
    const tag = rules.of(key).namespace.needs?.(value);
    return (peer) => tag === undefined || understands(peer, tag);
  }

  /** Returns the other members in the routing table, nearest to `key` first. */
  candidates(key: Uint8Array): readonly PeerId[] {
    const { members, self, requests } = this.#deps;
    const inside = new Set(members());
    return requests.closest(key, REACH).filter((peer) => peer !== self && inside.has(peer));
  }

  /** Returns the members that should hold `key`, whether or not they are reachable. */
  replicaSet(key: Uint8Array): readonly PeerId[] {
    const { members, self } = this.#deps;
    const roster = members();
    return nearest(key, roster.length === 0 ? [self] : roster, this.need().copies);
  }

  /**
   * Writes replicas to the nearest members that accept the record. This node is among them if it is
   * near enough to the key, or if too few others are reachable.
   */
  async make(
    key: Uint8Array,
    value: Uint8Array,
    { first, ageMs }: MakeOptions,
    timeoutMs: number,
    signal: AbortSignal,
  ): Promise<CopiesMade> {
    const { rules, clock, self } = this.#deps;
    const rule = rules.of(key);
    const canHold = this.#canHold(key, value);
    const need = this.needFor(key, value);
    const sent = { key, value, ageMs };
    const held = await askPeers<boolean>({
      peers: nearest(key, [self, ...this.candidates(key).filter(canHold)]),
      width: need.copies,
      timeoutMs,
      // `ask` runs in the background, where no caller is waiting, so wait for all replicas.
      graceMs: first === 'ask' ? timeoutMs : this.#options.graceMs,
      clock,
      signal,
      rest: 'finish',
      ask: (peer, limit) =>
        peer === self ? this.storeOwn(key, value) : this.#makeAt(peer, sent, rule, first, limit),
      counts: (covered) => covered,
      judge(answers) {
        const confirmed = [...answers.values()].filter((covered) => covered).length;
        if (confirmed >= need.copies) return 'done';
        return confirmed >= need.quorum ? 'enough' : 'more';
      },
      failed: () => this.#deps.counters.add('peerError'),
    });
    const holders = [...held].filter(([, covered]) => covered).map(([peer]) => peer);
    const isAlone = !this.#deps.members().some((peer) => peer !== self && canHold(peer));
    return { holders, need, isAlone };
  }

  /**
   * Reads and validates a peer's replica.
   * @throws PEER_UNREACHABLE, TIMEOUT.
   */
  async fetch(peer: PeerId, key: Uint8Array, signal: AbortSignal): Promise<PeerCopy> {
    const { requests, rules, counters } = this.#deps;
    const answer = await requests.fetch(peer, key, signal);
    if (answer.kind === 'none') return answer;
    try {
      if (answer.kind === 'value') {
        rules.check(key, answer.value);
        return { kind: 'valid', value: answer.value };
      }
    } catch {
      // Fall through: an invalid value is counted like a record with the wrong key.
    }
    counters.add('rubbish');
    return { kind: 'rubbish' };
  }

  /**
   * Writes the replica that this node serves to peers.
   * @returns false if the datastore rejects it.
   */
  async storeOwn(key: Uint8Array, value: Uint8Array): Promise<boolean> {
    const { guard, rules } = this.#deps;
    try {
      const rule = rules.of(key);
      await guard.store(key, value);
      const back = await guard.load(key);
      return back !== undefined && rules.covers(rule, back, value);
    } catch {
      // The datastore has counted the rejection, and the value is still in the journal.
      return false;
    }
  }

  /**
   * Merges in a peer's value that has data this node lacks. The next attempt replicates the union.
   */
  async #storeReceived(key: Uint8Array, value: Uint8Array): Promise<void> {
    try {
      await this.#deps.guard.store(key, value);
    } catch {
      // The datastore has counted the rejection. This node's value is still sent to the peer.
    }
  }

  async #makeAt(
    peer: PeerId,
    sent: Sent,
    rule: Rule,
    first: 'write' | 'ask',
    signal: AbortSignal,
  ): Promise<boolean> {
    const { requests, rules, counters } = this.#deps;
    const { key, value } = sent;
    if (first === 'ask') {
      const seen = await this.fetch(peer, key, signal);
      if (seen.kind === 'valid') {
        if (rules.covers(rule, seen.value, value)) return true;
        if (!rules.covers(rule, value, seen.value)) await this.#storeReceived(key, seen.value);
      }
    }
    await requests.store(peer, sent, signal);
    const back = await this.fetch(peer, key, signal);
    const covered = back.kind === 'valid' && rules.covers(rule, back.value, value);
    if (!covered) counters.add('falseAck');
    return covered;
  }
}

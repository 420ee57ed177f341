/**
 * Makes copies of a record at other members, and reads them back. A member counts as a holder only
 * if it returned a valid value that contains this node's value. An acknowledgement is no proof.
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
  /** How long to wait for further members after a quorum has answered, ms. */
  readonly graceMs: number;
}

export interface CopiesDeps {
  readonly self: PeerId;
  /** The roster's members, this node included once it is admitted. */
  readonly members: () => readonly PeerId[];
  /** Whether a member supports a tag. Records are sent only to members that can read them. */
  readonly understands: TagSupport['supports'];
  readonly rules: Rules;
  readonly guard: RecordGuard;
  readonly requests: PeerRequests;
  readonly clock: Clock;
  readonly counters: Counters;
}

/** A peer's copy of a record. A `valid` one passed every check of its namespace. */
export type PeerCopy =
  | { readonly kind: 'none' | 'rubbish' }
  | { readonly kind: 'valid'; readonly value: Uint8Array };

/** The result of making copies. */
export interface CopiesMade {
  readonly holders: readonly PeerId[];
  readonly need: Need;
  /** Whether no other member can store the record. Missing copies are then no sign of a fault. */
  readonly isAlone: boolean;
}

/** Whether all hosts that should have a copy do. */
export const isWhole = ({ holders, need }: CopiesMade): boolean => holders.length >= need.copies;

/** Whether the holders are fewer than a quorum. */
export const isShort = ({ holders, need }: CopiesMade): boolean => holders.length < need.quorum;

export interface MakeOptions {
  /** `write` for a new value; `ask` if most holders probably have it already. */
  readonly first: 'write' | 'ask';
  /** Age of this node's value. Copies get the same age, so that all holders drop it together. */
  readonly ageMs: number;
}

/** Most peers that are considered for a record: the bucket size of Kademlia. */
const REACH = 20;

/** Makes and reads copies. */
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

  /** Does not count hosts of earlier versions that cannot store this record. */
  needFor(key: Uint8Array, value: Uint8Array): Need {
    const able = this.#deps.members().filter(this.#canHold(key, value));
    return needOf(this.#options.replication, able.length);
  }

  #canHold(key: Uint8Array, value: Uint8Array): (peer: PeerId) => boolean {
    const { rules, understands } = this.#deps;
    const tag = rules.of(key).namespace.needs?.(value);
    return (peer) => tag === undefined || understands(peer, tag);
  }

  /** The other members in the routing table, those nearest to `key` first. */
  candidates(key: Uint8Array): readonly PeerId[] {
    const { members, self, requests } = this.#deps;
    const inside = new Set(members());
    return requests.closest(key, REACH).filter((peer) => peer !== self && inside.has(peer));
  }

  /** The members that should hold `key`, whether they can be reached or not. */
  replicaSet(key: Uint8Array): readonly PeerId[] {
    const { members, self } = this.#deps;
    const roster = members();
    return nearest(key, roster.length === 0 ? [self] : roster, this.need().copies);
  }

  /**
   * Makes copies at the nearest members that accept the record. This node is one of them if it is
   * near enough to the key, or too few others can be reached.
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
      // `ask` runs in the background, where no caller waits, and all copies are wanted.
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

  /** Reads and checks a peer's copy. @throws PEER_UNREACHABLE, TIMEOUT. */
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
      // An invalid value is counted below, as a record of another key is.
    }
    counters.add('rubbish');
    return { kind: 'rubbish' };
  }

  /** Makes the copy that peers read from this node. @returns false if the guard refuses it. */
  async storeOwn(key: Uint8Array, value: Uint8Array): Promise<boolean> {
    const { guard, rules } = this.#deps;
    try {
      const rule = rules.of(key);
      await guard.store(key, value);
      const back = await guard.load(key);
      return back !== undefined && rules.covers(rule, back, value);
    } catch {
      // The guard has counted the refusal. The value is in the journal all the same.
      return false;
    }
  }

  /**
   * Stores a peer's value that contains more than this node's. The next attempt copies the union.
   */
  async #storeReceived(key: Uint8Array, value: Uint8Array): Promise<void> {
    try {
      await this.#deps.guard.store(key, value);
    } catch {
      // The guard has counted the refusal. This node's value is copied to the peer all the same.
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

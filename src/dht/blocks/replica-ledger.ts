/**
 * Remembers which members held each of this node's large contents at the last check, and reports
 * the contents with too few replicas. It sends no messages, and is empty after a restart until the
 * first repair pass.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { quorumSizes } from '../quorum.ts';
import type { Refusal } from '../refusal.ts';
import type { BlockStore } from './store.ts';

/** The result of checking one content. */
export interface ReplicaCheck {
  /** The members with a complete replica, which may include this node. */
  readonly holders: readonly PeerId[];
  readonly refusals: readonly Refusal[];
  /** The number of members that deleted the content on purpose, and need no replica. */
  readonly excused: number;
}

/** Content with too few replicas. Offline holders do not count. */
export interface UnderReplicated extends Omit<ReplicaCheck, 'excused'> {
  readonly root: string;
  readonly size: number;
  /** The target number of replicas. */
  readonly replicas: number;
  readonly isBelowQuorum: boolean;
}

/** Numbers of contents on this node. */
export interface ReplicaCounts {
  /** Includes those below quorum. */
  readonly underReplicated: number;
  readonly belowQuorum: number;
  /** Contents whose replicas this node has not checked since it started or received them. */
  readonly unchecked: number;
}

export interface ReplicaLedgerDeps {
  readonly members: () => readonly PeerId[];
  /** The members that are online, including this node. */
  readonly online: () => readonly PeerId[];
  readonly store: Pick<BlockStore, 'pinned'>;
}

export class ReplicaLedger {
  readonly #replication: number;
  readonly #deps: ReplicaLedgerDeps;
  readonly #checks = new Map<string, ReplicaCheck>();
  /** The last result of `underReplicated`, and the membership for which it holds. */
  #cached: { readonly key: string; readonly found: readonly UnderReplicated[] } | undefined;

  constructor(replication: number, deps: ReplicaLedgerDeps) {
    this.#replication = replication;
    this.#deps = deps;
  }

  get(root: string): ReplicaCheck | undefined {
    return this.#checks.get(root);
  }

  set(root: string, check: ReplicaCheck): void {
    if (this.#deps.store.pinned(root) === undefined) return;
    this.#checks.set(root, check);
    this.#cached = undefined;
  }

  /** Call after the content was deleted from this node. */
  forget(root: string): void {
    this.#checks.delete(root);
    this.#cached = undefined;
  }

  /** Lists the contents with too few replicas, those with the fewest first. */
  underReplicated(): readonly UnderReplicated[] {
    const members = this.#deps.members().length;
    const online = new Set(this.#deps.online());
    const key = `${members} ${[...online].join()}`;
    if (this.#cached?.key === key) return this.#cached.found;
    const found: UnderReplicated[] = [];
    for (const [root, check] of this.#checks) {
      const { replicas, quorum } = quorumSizes(this.#replication, members - check.excused);
      const holders = check.holders.filter((peer) => online.has(peer));
      const size = this.#deps.store.pinned(root)?.size;
      if (holders.length >= replicas || size === undefined) continue;
      const refusals = check.refusals.filter(({ peerId }) => online.has(peerId));
      found.push({
        root,
        size,
        holders,
        refusals,
        replicas,
        isBelowQuorum: holders.length < quorum,
      });
    }
    this.#cached = { key, found: found.sort((a, b) => a.holders.length - b.holders.length) };
    return found;
  }

  /** @param contents the number of contents on this node. */
  counts(contents: number): ReplicaCounts {
    const found = this.underReplicated();
    return {
      underReplicated: found.length,
      belowQuorum: found.filter(({ isBelowQuorum }) => isBelowQuorum).length,
      unchecked: Math.max(0, contents - this.#checks.size),
    };
  }
}

/**
 * In-memory history of recent changes to key configurations that took effect or failed. It is used
 * to show these changes to clients, and to keep the operators' votes in case the same change is
 * proposed again.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import type { ChangeId } from '../../base/brands.ts';
import type { Denial } from '../certificate/consents.ts';
import { sameHolders } from '../key-config.ts';
import type { KeyConfig, KeyInfo } from '../types.ts';
import { type PendingChange, withVotes } from './pending-change.ts';
import type { ChangeSession } from './view.ts';

const MAX_ENDED_CHANGES = 64;

/** An ended change. `pending` has its votes. */
export interface EndedChange {
  readonly session: ChangeSession;
  readonly pending: PendingChange;
  /** By the monotonic clock. */
  readonly endedAtMs: number;
}

/** A bounded cache that evicts the oldest change first. */
export class EndedChanges {
  readonly #ended = new BoundedMap<ChangeId, EndedChange>(MAX_ENDED_CHANGES);
  /** Changes whose client timed out before they completed. */
  readonly #abandoned = new Set<ChangeId>();

  get(id: ChangeId): EndedChange | undefined {
    return this.#ended.get(id);
  }

  /** Returns the changes, oldest first. */
  list(): readonly EndedChange[] {
    return [...this.#ended.values()];
  }

  add(id: ChangeId, ended: EndedChange): void {
    this.#ended.set(id, ended);
  }

  /** Records late denials, so that a withdrawn consent does not count if the change is reopened. */
  addDenials(id: ChangeId, denials: readonly Denial[]): void {
    const ended = this.#ended.get(id);
    if (ended === undefined || denials.length === 0) return;
    this.#ended.set(id, { ...ended, pending: withVotes(ended.pending, { denials }) });
  }

  delete(id: ChangeId): void {
    this.#ended.delete(id);
  }

  /** Records that the client timed out, so that {@link takeAbandoned} can recognize its retry. */
  markAbandoned(id: ChangeId): void {
    this.#abandoned.add(id);
  }

  /**
   * Recognizes a client's retry. Returns true if the client timed out on a change that has since
   * been applied, and the key now has the same holders and threshold as `target`. Returns true only
   * once per change.
   */
  takeAbandoned(key: KeyInfo, target: Pick<KeyConfig, 'threshold' | 'parties'>): boolean {
    for (const id of this.#abandoned) {
      const change = this.#ended.get(id)?.pending.change;
      if (change?.keyId !== key.keyId || change.terms === null) continue;
      if (!sameHolders(change.terms, target) || !sameHolders(key, target)) continue;
      this.#abandoned.delete(id);
      return true;
    }
    return false;
  }
}

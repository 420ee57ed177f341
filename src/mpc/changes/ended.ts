/**
 * Changes that are over or in force. The desk keeps them in memory for a while: to show them, and
 * because a change may be asked for again.
 * @module
 */
import type { ChangeId } from '../../base/brands.ts';
import { sameHolders } from '../key-config.ts';
import type { KeyConfig, KeyInfo } from '../types.ts';
import type { ChangeSession } from './document.ts';
import type { PendingChange } from './pending-change.ts';

const KEPT = 64;

/** An ended change. `pending` has its consents and denials. */
export interface EndedChange {
  readonly session: ChangeSession;
  readonly pending: PendingChange;
}

/** Bounded; the oldest are forgotten first. */
export class EndedChanges {
  readonly #ended = new Map<ChangeId, EndedChange>();
  /** Changes whose client left before the answer. */
  readonly #unanswered = new Set<ChangeId>();

  get(id: ChangeId): EndedChange | undefined {
    return this.#ended.get(id);
  }

  /** Oldest first. */
  list(): readonly EndedChange[] {
    return [...this.#ended.values()];
  }

  add(id: ChangeId, ended: EndedChange): void {
    this.#ended.set(id, ended);
    const [oldest] = this.#ended.keys();
    if (this.#ended.size > KEPT && oldest !== undefined) this.#ended.delete(oldest);
  }

  delete(id: ChangeId): void {
    this.#ended.delete(id);
  }

  /** The client that asked has left; {@link answered} finds the change when it asks again. */
  leave(id: ChangeId): void {
    this.#unanswered.add(id);
  }

  /** Whether the key has these holders through a change whose client left before the answer. */
  answered(key: KeyInfo, wish: Pick<KeyConfig, 'threshold' | 'parties'>): boolean {
    for (const id of this.#unanswered) {
      const change = this.#ended.get(id)?.pending.change;
      if (change?.keyId !== key.keyId || change.terms === null) continue;
      if (!sameHolders(change.terms, wish) || !sameHolders(key, wish)) continue;
      this.#unanswered.delete(id);
      return true;
    }
    return false;
  }
}

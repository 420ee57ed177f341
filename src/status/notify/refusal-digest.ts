/**
 * Throttles the notifications about refused requests. The first refusal is reported at once, and
 * later ones in one digest per interval, whatever their number. Every host reports its own, because a
 * compromised requester would stay silent. Pure.
 * @module
 */
import { addRefusal, type RefusalCount, seriesOf } from '../../mpc/policy/refusals.ts';
import { MAX_LISTED, type Notification, refusalNotification } from './messages.ts';

const INTERVAL_MS = 600_000;

export class RefusalDigest {
  readonly #listed = new Map<string, RefusalCount>();
  #count = 0;
  #dueMs = -Infinity;

  add(refusal: RefusalCount): void {
    this.#count += refusal.count;
    if (this.#listed.size < MAX_LISTED || this.#listed.has(seriesOf(refusal)))
      addRefusal(this.#listed, refusal);
  }

  /** Returns the notification that is due, if any. */
  take(nowMs: number, host: string): readonly Notification[] {
    if (this.#count === 0 || nowMs < this.#dueMs) return [];
    const notification = refusalNotification([...this.#listed.values()], this.#count, host);
    this.#listed.clear();
    this.#count = 0;
    this.#dueMs = nowMs + INTERVAL_MS;
    return [notification];
  }
}

/**
 * Hysteresis with flap damping, for conditions such as "host X is down". A condition is *raised*
 * once it has held for a delay, and *cleared* once it has been absent for that delay. Each time it
 * is raised again within an hour of clearing, the time to clear doubles. Pure.
 * @module
 */
import { backoff } from '../../base/backoff.ts';

/** A condition that stays clear for this long is forgotten. It also caps the time to clear. */
const FLAP_WINDOW_MS = 3_600_000;

interface Condition {
  isRaised: boolean;
  /** The last observation, and when it began. */
  holds: boolean;
  sinceMs: number;
  /** How often the condition has been cleared. */
  flaps: number;
}

export interface Transitions {
  readonly raised: ReadonlySet<string>;
  readonly cleared: ReadonlySet<string>;
}

export class Debouncer {
  readonly #conditions = new Map<string, Condition>();
  #observed: ReadonlySet<string> | undefined;
  #delayMs = 0;
  /** Until this time, the same observation cannot cause a transition. */
  #dueMs = 0;

  isRaised(id: string): boolean {
    return this.#conditions.get(id)?.isRaised === true;
  }

  /** @param holding the conditions that hold now. Pass the same set while they are unchanged. */
  observe(holding: ReadonlySet<string>, nowMs: number, delayMs: number): Transitions {
    const [raised, cleared] = [new Set<string>(), new Set<string>()];
    if (holding === this.#observed && delayMs === this.#delayMs && nowMs < this.#dueMs)
      return { raised, cleared };
    this.#observed = holding;
    this.#delayMs = delayMs;
    for (const id of holding) {
      if (this.#conditions.has(id)) continue;
      this.#conditions.set(id, { isRaised: false, holds: true, sinceMs: nowMs, flaps: 0 });
    }
    for (const [id, condition] of this.#conditions) {
      const holds = holding.has(id);
      if (holds !== condition.holds) Object.assign(condition, { holds, sinceMs: nowMs });
      if (nowMs < dueMsOf(condition, delayMs)) continue;
      if (holds) {
        condition.isRaised = true;
        raised.add(id);
      } else if (condition.isRaised) {
        Object.assign(condition, { isRaised: false, sinceMs: nowMs, flaps: condition.flaps + 1 });
        cleared.add(id);
      } else this.#conditions.delete(id);
    }
    this.#dueMs = [...this.#conditions.values()].reduce(
      (first, condition) => Math.min(first, dueMsOf(condition, delayMs)),
      Infinity,
    );
    return { raised, cleared };
  }
}

/** When a condition is raised, cleared or forgotten, unless the observation changes first. */
function dueMsOf({ holds, isRaised, sinceMs, flaps }: Condition, delayMs: number): number {
  if (holds) return isRaised ? Infinity : sinceMs + delayMs;
  return sinceMs + (isRaised ? backoff(flaps, delayMs, FLAP_WINDOW_MS) : FLAP_WINDOW_MS);
}

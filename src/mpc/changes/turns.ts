/**
 * Decides which host deals the new shares of an agreed change, and when. The host of every operator
 * who consented may deal, so the change does not depend on the host that asked. The first of them
 * in the order of the key's parties begins; each of the others waits one turn longer, in case those
 * before it cannot.
 *
 * | this host               | event                        | next                              |
 * | ----------------------- | ---------------------------- | --------------------------------- |
 * | waits                   | its turn begins              | deals                             |
 * | deals                   | a new certificate            | done                              |
 * | deals                   | a failure                    | waits, twice as long as before    |
 *
 * A dealer may die, and the others are bound until its session ends. So the first session lives for
 * one turn, and each later one twice as long as the one before.
 * @module
 */
import type { ChangeId, PeerId } from '../../base/brands.ts';
import type { ErrorShape } from '../../base/errors.ts';

/** Head start of a host before the next one deals too, in ms. */
const TURN_MS = 15_000;
const FIRST_PAUSE_MS = 1_000;
const LONGEST_PAUSE_MS = 60_000;
const LONGEST_SESSION_MS = 8 * TURN_MS;

interface Turn {
  /** When this host saw the change agreed, by the monotonic clock. */
  readonly sinceMs: number;
  readonly nextMs: number;
  readonly pauseMs: number;
  readonly isDealing: boolean;
  /** Why the last dealing failed. */
  readonly trouble: ErrorShape | undefined;
}

/** The turns of this host. */
export class Turns {
  readonly #turns = new Map<ChangeId, Turn>();

  /**
   * Whether this host deals now; if so, it counts as dealing until {@link failed} or {@link drop}.
   * @param present consenters that can deal, in the order of the key's parties.
   * @returns how long the session may live, in ms; undefined when it is not this host's turn.
   */
  take(id: ChangeId, self: PeerId, present: readonly PeerId[], nowMs: number): number | undefined {
    const turn = this.#turns.get(id) ?? {
      sinceMs: nowMs,
      nextMs: nowMs,
      pauseMs: FIRST_PAUSE_MS,
      isDealing: false,
      trouble: undefined,
    };
    const place = present.indexOf(self);
    const isDue = nowMs >= Math.max(turn.nextMs, turn.sinceMs + place * TURN_MS);
    const isTaken = !turn.isDealing && place >= 0 && isDue;
    this.#turns.set(id, isTaken ? { ...turn, isDealing: true } : turn);
    const sessionMs = TURN_MS * (turn.pauseMs / FIRST_PAUSE_MS);
    return isTaken ? Math.min(sessionMs, LONGEST_SESSION_MS) : undefined;
  }

  failed(id: ChangeId, trouble: ErrorShape, nowMs: number): void {
    const turn = this.#turns.get(id);
    if (turn === undefined) return;
    const pauseMs = Math.min(2 * turn.pauseMs, LONGEST_PAUSE_MS);
    this.#turns.set(id, {
      ...turn,
      pauseMs,
      trouble,
      nextMs: nowMs + turn.pauseMs,
      isDealing: false,
    });
  }

  trouble(id: ChangeId): ErrorShape | undefined {
    return this.#turns.get(id)?.trouble;
  }

  drop(id: ChangeId): void {
    this.#turns.delete(id);
  }
}

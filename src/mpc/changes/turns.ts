/**
 * Dealer rotation: decides which host starts the reshare for an agreed change of holders, and when.
 *
 * Every host whose operator consented may start it, so the change does not depend on the host that
 * proposed it. They are staggered in the order of the key's parties: the first starts immediately,
 * and each further host waits one more turn (15 s) in case those before it fail. A host whose
 * attempt fails retries with exponential backoff.
 *
 * If a dealer crashes, the other participants stay locked until its session expires. The first
 * session therefore lasts only one turn, and each retry doubles the timeout.
 * @module
 */
import type { ChangeId, PeerId } from '../../base/brands.ts';
import type { ErrorShape } from '../../base/errors.ts';

/** How long each host waits after the previous one before it also tries. */
const TURN_MS = 15_000;
const FIRST_PAUSE_MS = 1_000;
const LONGEST_PAUSE_MS = 60_000;
const LONGEST_SESSION_MS = 8 * TURN_MS;

interface Turn {
  /** When this host saw that the change was agreed, by the monotonic clock. */
  readonly sinceMs: number;
  readonly nextMs: number;
  readonly pauseMs: number;
  readonly isDealing: boolean;
  /** Why the last attempt failed. */
  readonly trouble: ErrorShape | undefined;
}

/** This host's retry state for each agreed change. */
export class Turns {
  readonly #turns = new Map<ChangeId, Turn>();

  /**
   * Starts an attempt if it is this host's turn. The attempt counts as running until {@link failed}
   * or {@link drop} is called.
   * @param present the reachable hosts that consented, in the order of the key's parties.
   * @returns the session's timeout in ms, or undefined if it is not this host's turn.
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

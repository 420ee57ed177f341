/**
 * Dealer rotation: decides which host starts a reshare, and when, after operators have agreed to
 * change the set of hosts that hold a key.
 *
 * Every host whose operator consented may start the reshare, so the change does not depend on the
 * host that proposed it. These hosts are staggered in the order in which the key lists them. The
 * first starts immediately, and each further host waits one more turn (15 s) in case the earlier
 * hosts fail. A host whose attempt fails retries with exponential backoff.
 *
 * Each host counts only the consents that it has seen, so two hosts can start at once if operators
 * consent at the same moment. Their sessions may refuse each other. A departing holder that refuses
 * is left out of the retry (reshare-key.ts), and learns of the reshare from its certificate.
 *
 * A key has one reshare at a time, so if a dealer crashes, the other participants cannot join a new
 * attempt until the dealer's session expires. The first session therefore lasts only one turn, and
 * each retry doubles the timeout.
 * @module
 */
import type { ChangeId, PeerId } from '../../base/brands.ts';
import type { ErrorShape } from '../../base/errors.ts';

/** How long each host waits after the previous one before it also tries. */
const TURN_MS = 15_000;
const FIRST_DELAY_MS = 1_000;
const MAX_DELAY_MS = 60_000;
const MAX_SESSION_MS = 8 * TURN_MS;

interface RetryState {
  /** When this host saw that the change was agreed, by the monotonic clock. */
  readonly sinceMs: number;
  readonly nextMs: number;
  readonly delayMs: number;
  readonly isDealing: boolean;
  /** Why the last attempt failed. */
  readonly lastError: ErrorShape | undefined;
}

/** This host's retry state for each agreed change. */
export class DealerRotation {
  readonly #states = new Map<ChangeId, RetryState>();

  /**
   * Starts an attempt if it is this host's turn. The attempt counts as running until {@link failed}
   * or {@link drop} is called.
   * @param present the reachable hosts that consented, in the order in which the key lists them.
   * @returns the session's timeout in ms, or undefined if it is not this host's turn.
   */
  take(id: ChangeId, self: PeerId, present: readonly PeerId[], nowMs: number): number | undefined {
    const state = this.#states.get(id) ?? {
      sinceMs: nowMs,
      nextMs: nowMs,
      delayMs: FIRST_DELAY_MS,
      isDealing: false,
      lastError: undefined,
    };
    const position = present.indexOf(self);
    const isDue = nowMs >= Math.max(state.nextMs, state.sinceMs + position * TURN_MS);
    const isTaken = !state.isDealing && position >= 0 && isDue;
    this.#states.set(id, isTaken ? { ...state, isDealing: true } : state);
    const sessionMs = TURN_MS * (state.delayMs / FIRST_DELAY_MS);
    return isTaken ? Math.min(sessionMs, MAX_SESSION_MS) : undefined;
  }

  failed(id: ChangeId, lastError: ErrorShape, nowMs: number): void {
    const state = this.#states.get(id);
    if (state === undefined) return;
    const delayMs = Math.min(2 * state.delayMs, MAX_DELAY_MS);
    this.#states.set(id, {
      ...state,
      delayMs,
      lastError,
      nextMs: nowMs + state.delayMs,
      isDealing: false,
    });
  }

  lastError(id: ChangeId): ErrorShape | undefined {
    return this.#states.get(id)?.lastError;
  }

  drop(id: ChangeId): void {
    this.#states.delete(id);
  }
}

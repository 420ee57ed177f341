/**
 * Runs the arbiter of sessions for one request (signing/arbiter.ts) on a real clock.
 * @module
 */
import type { PeerId, RequestId, SessionId } from '../../../base/brands.ts';
import type { Cancel, Clock } from '../../../base/ports.ts';
import type { SignedProposal, SignProposal } from '../../types.ts';
import {
  type ArbiterDecision,
  type ArbiterEvent,
  NO_SESSIONS,
  stepArbiter,
} from './machine/arbiter.ts';

/** Decides for all requests of this node which of their sessions works. */
export class Arbitration {
  readonly #clock: Clock;
  readonly #rule: (ruling: ArbiterDecision) => void;
  readonly #rechecks = new Map<RequestId, Cancel>();
  #state = NO_SESSIONS;

  /** @param rule makes a session stand back, or go on. */
  constructor(clock: Clock, rule: (ruling: ArbiterDecision) => void) {
    this.#clock = clock;
    this.#rule = rule;
  }

  get timers(): number {
    return this.#rechecks.size;
  }

  /** An event of a session. Sessions that asked for a fresh signature are left out. */
  step(event: ArbiterEvent, { sid, proposal }: SignedProposal<SignProposal>): void {
    const { fresh, requestId, keyEpoch } = proposal;
    if (!fresh) this.#step(event, requestId, sid, keyEpoch);
  }

  /** A peer cannot be reached: shares that it has as a driver no longer bind this node. */
  onDisconnected(coordinator: PeerId): void {
    for (const [requestId, [first]] of this.#state) {
      if (first !== undefined) this.#step({ type: 'gone', coordinator }, requestId, first.sid);
    }
  }

  close(): void {
    for (const cancel of this.#rechecks.values()) cancel();
    this.#rechecks.clear();
  }

  #step(event: ArbiterEvent, requestId: RequestId, sid: SessionId, epoch = 0): void {
    const now = this.#clock.now();
    const {
      state,
      recheckMs,
      decisions: rulings,
    } = stepArbiter(this.#state, {
      ...event,
      requestId,
      sid,
      epoch,
      now,
    });
    this.#state = state;
    this.#rechecks.get(requestId)?.();
    this.#rechecks.delete(requestId);
    if (recheckMs !== undefined) {
      const tick = (): void => this.#step({ type: 'tick' }, requestId, sid);
      this.#rechecks.set(requestId, this.#clock.after(recheckMs, tick));
    }
    for (const ruling of rulings) this.#rule(ruling);
  }
}

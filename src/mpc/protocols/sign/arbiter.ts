/**
 * Runs the arbiter (a pure state machine in `machine/arbiter.ts`) with real timers. When several
 * sessions serve the same signing request, the arbiter lets one session proceed and makes the
 * others yield, so that the request gets only one signature.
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

export class Arbitration {
  readonly #clock: Clock;
  readonly #rule: (ruling: ArbiterDecision) => void;
  readonly #rechecks = new Map<RequestId, Cancel>();
  #state = NO_SESSIONS;

  /** @param rule applies a decision: it makes a session yield or resume. */
  constructor(clock: Clock, rule: (ruling: ArbiterDecision) => void) {
    this.#clock = clock;
    this.#rule = rule;
  }

  get timers(): number {
    return this.#rechecks.size;
  }

  /**
   * Reports an event of a session. A session with `fresh` set must produce a new signature of its
   * own, so it never competes and is ignored.
   */
  step(event: ArbiterEvent, { sid, proposal }: SignedProposal<SignProposal>): void {
    const { fresh, requestId, keyEpoch } = proposal;
    if (!fresh) this.#step(event, requestId, sid, keyEpoch);
  }

  /**
   * Ends the leases of a coordinator that has disconnected. A coordinator gets a lease, which gives
   * its session priority for a short time, when this host sends it a signature share.
   */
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

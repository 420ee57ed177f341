/**
 * Session metrics: counts outcomes and measures the time spent in each phase, by kind of session
 * (invariant S4 in src/INVARIANTS.md). Each protocol names its own phases through
 * `Session.phaseOf`. The time before the first phase is counted as `opening`.
 * @module
 */
import type { Millis, SessionId } from '../../base/brands.ts';
import type { Clock } from '../../base/ports.ts';
import type { Proposal } from '../types.ts';
import type { Ended } from './active-session.ts';

type Protocol = Proposal['kind'];

/** A counter and a total duration for one pair of labels. */
export interface MeteredTime {
  readonly kind: Protocol;
  /** The name of an outcome or of a phase. */
  readonly name: string;
  readonly count: number;
  readonly ms: number;
}

/** Totals since the process started. */
export interface SessionStats {
  readonly ended: readonly MeteredTime[];
  readonly phases: readonly MeteredTime[];
}

interface Running {
  readonly begun: Millis;
  phase: string;
  since: Millis;
}

/**
 * Memory use is bounded by the number of running sessions, because there are few kinds and phases.
 */
export class SessionMeter {
  readonly #clock: Clock;
  readonly #running = new Map<SessionId, Running>();
  readonly #ended = new Map<string, MeteredTime>();
  readonly #phases = new Map<string, MeteredTime>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  begin(sid: SessionId): void {
    const now = this.#clock.now();
    this.#running.set(sid, { begun: now, phase: 'opening', since: now });
  }

  enterPhase(sid: SessionId, kind: Protocol, phase: string): void {
    const running = this.#running.get(sid);
    if (running === undefined || phase === running.phase) return;
    const now = this.#clock.now();
    add(this.#phases, kind, running.phase, now - running.since);
    running.phase = phase;
    running.since = now;
  }

  /**
   * Counts only a session's first outcome. Its state machine can report a second outcome later, for
   * example when a valid signature arrives after a timeout.
   * @param outcomes one for each request that the session served.
   */
  end(sid: SessionId, kind: Protocol, ...outcomes: readonly Ended<object>[]): void {
    const running = this.#running.get(sid);
    if (running === undefined) return;
    this.#running.delete(sid);
    const now = this.#clock.now();
    add(this.#phases, kind, running.phase, now - running.since);
    for (const { state } of outcomes) add(this.#ended, kind, state, now - running.begun);
  }

  /** Discards a session that failed to open. */
  forget(sid: SessionId): void {
    this.#running.delete(sid);
  }

  stats(): SessionStats {
    return { ended: [...this.#ended.values()], phases: [...this.#phases.values()] };
  }
}

function add(to: Map<string, MeteredTime>, kind: Protocol, name: string, ms: number): void {
  const id = `${kind}/${name}`;
  const known = to.get(id) ?? { kind, name, count: 0, ms: 0 };
  to.set(id, { ...known, count: known.count + 1, ms: known.ms + ms });
}

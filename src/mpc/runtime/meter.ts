/**
 * Counts how sessions ended, and how long each of their phases took (S4). The machine's events mark
 * the phases; the time before the first one counts as `opening`.
 *
 * | machine                    | event                            | phase                        |
 * | -------------------------- | -------------------------------- | ---------------------------- |
 * | keygen, reshare and repair | `phase`                          | as the event says            |
 * | sign                       | `driving`, `resumed`             | driving: signers are chosen  |
 * | sign                       | `package`                        | signing: the share is made   |
 * | sign                       | `share`                          | gathering the others' shares |
 * | sign                       | `superseded`                     | standing-back                |
 * @module
 */
import type { Millis, SessionId } from '../../base/brands.ts';
import type { Clock } from '../../base/ports.ts';
import type { Proposal } from '../types.ts';
import type { Ended } from './active-session.ts';

type Protocol = Proposal['kind'];

/** What was counted under one pair of names. */
export interface MeteredTime {
  readonly kind: Protocol;
  /** For a session, its end; for a phase, its name. */
  readonly name: string;
  readonly count: number;
  readonly ms: number;
}

/** Since the start of the process. */
export interface SessionStats {
  readonly ended: readonly MeteredTime[];
  readonly phases: readonly MeteredTime[];
}

interface Running {
  readonly begun: Millis;
  phase: string;
  since: Millis;
}

/** Bounded by the running sessions: there are few kinds and phases. */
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

  /** Later ends of the same session, which are evidence for the record, are not counted. */
  end(sid: SessionId, kind: Protocol, { state }: Ended<object>): void {
    const running = this.#running.get(sid);
    if (running === undefined) return;
    this.#running.delete(sid);
    const now = this.#clock.now();
    add(this.#phases, kind, running.phase, now - running.since);
    add(this.#ended, kind, state, now - running.begun);
  }

  /** The session did not begin after all. */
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

/**
 * Measures from the events of signing sessions how long attempts take on this node's keys.
 *
 * | event      | of                              | measured                                      |
 * | ---------- | ------------------------------- | --------------------------------------------- |
 * | `package`  | any attempt                     | it begins                                     |
 * | `gathered` | an attempt whose shares are here | its time, also when another was begun since  |
 * | `result`   | the one attempt of another node | its time, when its own driver gave the result |
 *
 * If another node made several attempts, nothing shows which of them gave the result.
 * @module
 */
import { BoundedMap } from '../../../base/bounded-map.ts';
import type { KeyId, Millis } from '../../../base/brands.ts';
import type { Clock } from '../../../base/ports.ts';
import { type AttemptTimes, addAttempt, sessionMs, withLatency } from './machine/latency.ts';
import { SIGNING_TIMING, type SigningTiming, withRoundTrip } from './machine/timing.ts';

/** Keys with known durations; the least recently used one makes room. */
const MAX_KEYS = 256;

/** Takes the events of one session. */
export type LatencyReader = (kind: string, data: Readonly<Record<string, unknown>>) => void;

/** The durations of attempts, by key. */
export class AttemptLatency {
  readonly #clock: Clock;
  readonly #times = new BoundedMap<KeyId, AttemptTimes>(MAX_KEYS);

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * The waits of a session of this key that begins now.
   * @param roundTripMs round trip to the hosts that it waits for.
   */
  timing(keyId: KeyId, roundTripMs = 0): SigningTiming {
    return withLatency(
      withRoundTrip(SIGNING_TIMING, roundTripMs),
      this.#times.get(keyId),
      roundTripMs,
    );
  }

  /** When a session of this key takes longer than others, in ms; at least `leastMs`. */
  slowAfterMs(keyId: KeyId, leastMs: number): number {
    const times = this.#times.get(keyId);
    return times === undefined ? leastMs : Math.max(leastMs, sessionMs(times));
  }

  /** A reader for the events of one session. */
  reader(keyId: KeyId): LatencyReader {
    const begun = new Map<unknown, { readonly driver: unknown; readonly at: Millis }>();
    const record = (since: Millis): void =>
      this.#times.set(keyId, addAttempt(this.#times.get(keyId), this.#clock.now() - since));
    return (kind, { attempt, driver: coordinator, author }) => {
      if (kind === 'package') begun.set(attempt, { driver: coordinator, at: this.#clock.now() });
      const gathered = kind === 'gathered' ? begun.get(attempt) : undefined;
      const [only, more] = kind === 'result' ? [...begun.values()] : [];
      const reported = more === undefined && only?.driver === author ? only : undefined;
      const done = gathered ?? reported;
      if (done === undefined) return;
      record(done.at);
      begun.clear();
    };
  }
}

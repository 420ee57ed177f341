/**
 * Measures how long signing attempts take for each key, so that timeouts adapt to the network and
 * the load. An attempt is one coordinator's try at collecting signature shares.
 *
 * A measurement starts with the state machine's `package` event. If this host collects the shares,
 * the measurement ends with `gathered`, even if a later attempt has started. If another host
 * coordinates, it ends with `result`. That event does not say which attempt succeeded, so it is
 * used only if the session had a single attempt whose coordinator made the result.
 *
 * For ECDSA, an attempt that is replaced by another also counts, because an overloaded host may
 * finish none in time. Its duration is a lower bound, so it is used only if it exceeds the median.
 * @module
 */
import { BoundedMap } from '../../../base/bounded-map.ts';
import type { KeyId, Millis } from '../../../base/brands.ts';
import type { Clock } from '../../../base/ports.ts';
import {
  type AttemptTimes,
  addAttempt,
  medianOf,
  NO_LOAD,
  sessionMs,
  withLatency,
} from './machine/latency.ts';
import { SIGNING_TIMING, type SigningTiming, withRoundTrip } from './machine/timing.ts';

/** The size of the LRU cache of measurements. */
const MAX_KEYS = 256;
/** After this long without a measurement, the median says nothing about the current load. */
const LOAD_EXPIRY_MS = 30_000;

/** Receives the machine events of one session. */
export type LatencyReader = (kind: string, data: Readonly<Record<string, unknown>>) => void;

export class AttemptLatency {
  readonly #clock: Clock;
  /** Sets the FROST timeouts. It applies from the first measurement, and never expires. */
  readonly #times = new BoundedMap<KeyId, AttemptTimes>(MAX_KEYS);
  /**
   * Estimates the current load for the ECDSA timeouts. It starts again from {@link NO_LOAD} after
   * the key was idle, so only sustained load raises its median.
   */
  readonly #recent = new BoundedMap<KeyId, { at: Millis; times: AttemptTimes }>(MAX_KEYS);

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Returns the timeouts for a new session of this key.
   * @param roundTripMs the round-trip time to the hosts that the session waits for.
   */
  timing(keyId: KeyId, roundTripMs = 0): SigningTiming {
    return withLatency(
      withRoundTrip(SIGNING_TIMING, roundTripMs),
      this.#times.get(keyId),
      roundTripMs,
    );
  }

  /** The duration above which a session of this key is unusually slow, but at least `minMs`. */
  slowAfterMs(keyId: KeyId, minMs: number): number {
    const times = this.#times.get(keyId);
    return times === undefined ? minMs : Math.max(minMs, sessionMs(times));
  }

  /** Returns the median duration of the key's recent attempts, or 0 if there are only a few. */
  recentMedianMs(keyId: KeyId): number {
    return medianOf(this.#recentTimes(keyId));
  }

  #recentTimes(keyId: KeyId): AttemptTimes {
    const recent = this.#recent.get(keyId);
    const isRecent = recent !== undefined && this.#clock.now() - recent.at < LOAD_EXPIRY_MS;
    return isRecent ? recent.times : NO_LOAD;
  }

  /**
   * Returns a function that measures the attempts of one session.
   * @param countsReplaced whether attempts that were replaced by another are measured too.
   */
  reader(keyId: KeyId, countsReplaced = false): LatencyReader {
    const begun = new Map<unknown, { readonly coordinator: unknown; readonly at: Millis }>();
    const record = (since: Millis): void => {
      const now = this.#clock.now();
      this.#times.set(keyId, addAttempt(this.#times.get(keyId), now - since));
      this.#recent.set(keyId, {
        at: now,
        times: addAttempt(this.#recentTimes(keyId), now - since),
      });
    };
    return (kind, { attempt, driver: coordinator, author }) => {
      if (countsReplaced && (kind === 'driving' || kind === 'package')) {
        for (const { at } of begun.values()) {
          if (this.#clock.now() - at > this.recentMedianMs(keyId)) record(at);
        }
        begun.clear();
      }
      if (kind === 'package') begun.set(attempt, { coordinator, at: this.#clock.now() });
      const gathered = kind === 'gathered' ? begun.get(attempt) : undefined;
      const [only, more] = kind === 'result' ? [...begun.values()] : [];
      const reported = more === undefined && only?.coordinator === author ? only : undefined;
      const done = gathered ?? reported;
      if (done === undefined) return;
      record(done.at);
      begun.clear();
    };
  }
}

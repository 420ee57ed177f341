/**
 * Limits the content that is being pushed to one member. A push saves round trips, but it is not
 * paced, and heartbeats wait behind it. Content is therefore pushed only if recent requests show that
 * the link delivers it quickly. Otherwise the member pulls it.
 * @module
 */
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../base/ports.ts';

const MIN_BYTES = 65_536;
/** The window is what the member has received and stored within this time. */
const TARGET_MS = 500;
/** Restart after idle, as in TCP: the link may have slowed, so an older window allows one block. */
const IDLE_MS = 1_000;

export class PushWindow {
  readonly #clock: Clock;
  #window = MIN_BYTES;
  #measuredAt = Number.NEGATIVE_INFINITY;
  #inFlight = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Runs and times a request that delivers `size` bytes, by a push or a pull. */
  async run<T>(size: number, deliver: (mayPush: boolean) => Promise<T>): Promise<T> {
    const startedAt = this.#clock.now();
    if (startedAt - this.#measuredAt > IDLE_MS)
      this.#window = Math.min(this.#window, LIMITS.chunkBytes);
    this.#inFlight += size;
    const bytes = this.#inFlight;
    try {
      const result = await deliver(bytes <= this.#window);
      this.#measuredAt = this.#clock.now();
      const ms = Math.max(1, this.#measuredAt - startedAt);
      this.#window = Math.max(MIN_BYTES, (bytes * TARGET_MS) / ms);
      return result;
    } catch (thrown) {
      this.#window = MIN_BYTES;
      throw thrown;
    } finally {
      this.#inFlight -= size;
    }
  }
}

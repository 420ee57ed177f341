/**
 * A watchdog for the writes to the data directory: database commits, block files and spool files. A
 * stalled disk reports no error, so only the age of the pending writes reveals it.
 *
 * Time is counted in the caller's ticks, so that a suspended process or a blocked event loop does
 * not look like a stalled disk. node/readiness/disk-stall.ts decides what to do about a stall.
 * @module
 */
import { durationText } from '../base/duration-text.ts';
import { BzzzError } from '../base/errors.ts';
import { Listeners } from '../base/listeners.ts';
import type { Cancel } from '../base/ports.ts';

/** The interval at which {@link WriteWatchdog.tick} is called. */
const TICK_MS = 1_000;
/** One write can hang while others complete, such as on a bad sector. */
const MAX_PENDING_MS = 60_000;

/** Lower bounds, both 0 if no write is pending. */
export interface WriteDelays {
  /** How long the oldest pending write has waited. */
  readonly oldestMs: number;
  /** How much of that time has passed since any write completed. A busy disk keeps this low. */
  readonly silentMs: number;
}

export const stallError = (waitedMs: number): BzzzError =>
  new BzzzError('DISK_FAILED', 'the disk of this host is stalled', {
    why:
      waitedMs > 0
        ? `a write to the data directory has been pending for ${durationText(waitedMs)}`
        : 'the last write to the data directory took several seconds',
    hint: 'use another host, and check `dmesg` on this one; it resumes automatically once the disk works',
  });

export class WriteWatchdog {
  /** The first tick after the start of each pending write, oldest first. */
  readonly #pending = new Set<{ readonly tick: number }>();
  readonly #recovered = new Listeners();
  #ticks = 0;
  /** The first tick after the last completion. */
  #progressTick = 0;
  #limitMs = Number.POSITIVE_INFINITY;

  /** Watches a write until it succeeds or fails. */
  async track<T>(write: Promise<T>): Promise<T> {
    const entry = { tick: this.#ticks + 1 };
    this.#pending.add(entry);
    try {
      return await write;
    } finally {
      this.#pending.delete(entry);
      this.#progressTick = this.#ticks + 1;
    }
  }

  /** @param limitMs the silence after which new writes are refused. */
  tick(limitMs: number): void {
    this.#ticks++;
    this.#limitMs = limitMs;
  }

  get delays(): WriteDelays {
    const [oldest] = this.#pending;
    const since = (tick = this.#ticks): number => Math.max(0, this.#ticks - tick) * TICK_MS;
    const oldestMs = since(oldest?.tick);
    return { oldestMs, silentMs: Math.min(oldestMs, since(this.#progressTick)) };
  }

  /** Whether new writes are refused. Otherwise they would queue without bound. */
  get isHung(): boolean {
    const { silentMs, oldestMs } = this.delays;
    return silentMs >= this.#limitMs || oldestMs >= MAX_PENDING_MS;
  }

  /** The error for a new write, while the disk is hung. */
  refusal(): BzzzError | undefined {
    return this.isHung ? stallError(this.delays.oldestMs) : undefined;
  }

  /** Tells the listeners that a stall is over, during which this host may have refused data. */
  recovered(): void {
    this.#recovered.emit();
  }

  onRecovered(listener: () => void): Cancel {
    return this.#recovered.add(listener);
  }
}

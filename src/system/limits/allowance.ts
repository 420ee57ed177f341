/**
 * A fixed-window limit on the entries (log lines or audit events) that one sender can cause.
 * Entries above the limit are suppressed and counted by kind. When the window ends, the last
 * suppressed entry of each kind is written with that count.
 * @module
 */
import type { Cancel, Clock } from '../../base/ports.ts';

export interface AllowanceOptions {
  readonly windowMs: number;
  /** The number of entries that one sender may cause per window. */
  readonly entries: number;
  /**
   * This many entries of each kind are written even after the limit is reached, so that a flood of
   * one kind cannot hide the others.
   */
  readonly reserved: number;
  /**
   * The number of senders that get their own window. Any further senders share one window, because
   * a non-member can use any number of peer ids.
   */
  readonly senders: number;
}

/**
 * Writes a suppressed entry.
 * @param count how many entries of its kind were suppressed, including this one.
 */
type Report = (count: number, isShared: boolean) => void;

interface Kind {
  written: number;
  suppressed: number;
  report?: Report;
}

interface Window {
  written: number;
  readonly kinds: Map<string, Kind>;
  readonly cancel: Cancel;
}

const SHARED = '';

export class Allowance {
  readonly #options: AllowanceOptions;
  readonly #clock: Pick<Clock, 'after'>;
  readonly #windows = new Map<string, Window>();

  constructor(options: AllowanceOptions, clock: Pick<Clock, 'after'>) {
    this.#options = options;
    this.#clock = clock;
  }

  /**
   * @param name the kind of the entry. It must come from a fixed set, not from the sender.
   * @returns whether to write the entry now. If not, `report` may be called later.
   */
  take(sender: string, name: string, report: Report): boolean {
    const window = this.#windowOf(sender);
    const kind = window.kinds.get(name) ?? { written: 0, suppressed: 0 };
    window.kinds.set(name, kind);
    if (window.written >= this.#options.entries && kind.written >= this.#options.reserved) {
      kind.suppressed++;
      kind.report = report;
      return false;
    }
    window.written++;
    kind.written++;
    return true;
  }

  /** Ends all windows, and reports what they suppressed. */
  flush(): void {
    for (const sender of [...this.#windows.keys()]) this.#end(sender);
  }

  #windowOf(sender: string): Window {
    const hasCapacity = this.#windows.has(sender) || this.#windows.size < this.#options.senders;
    const key = hasCapacity ? sender : SHARED;
    return this.#windows.getOrInsertComputed(key, () => ({
      written: 0,
      kinds: new Map(),
      cancel: this.#clock.after(this.#options.windowMs, () => this.#end(key)),
    }));
  }

  #end(key: string): void {
    const window = this.#windows.get(key);
    if (window === undefined) return;
    this.#windows.delete(key);
    window.cancel();
    for (const { suppressed, report } of window.kinds.values())
      report?.(suppressed, key === SHARED);
  }
}

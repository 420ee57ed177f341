/**
 * Suppresses repeated events, like syslog's "last message repeated N times". A heartbeat or a counter
 * writes the same file all day, and a row for each write would be most of the audit log.
 *
 * Events repeat each other if their caller, action, address and result are equal. The first few are
 * written. After that, only the last one of each window is, for as long as every window has one.
 * @module
 */
import { LIMITS } from '../base/limits.ts';
import type { Clock } from '../base/ports.ts';
import { Timer } from '../base/task.ts';
import type { AuditEvent } from './row.ts';
import { REPORT_INTERVAL_MS } from './violations.ts';

/** How many equal events in one window are written before the rest is suppressed. */
export const WRITTEN_REPEATS = 10;
/** Events that do not fit are written. */
const MAX_SERIES = 4_096;

interface Series {
  written: number;
  suppressed: number;
  /** Writes the last suppressed event, given the number of all. */
  report?: ((count: number) => void) | undefined;
}

export class Repeats {
  readonly #series = new Map<string, Series>();
  readonly #timer: Timer;

  constructor(clock: Clock) {
    this.#timer = new Timer(clock);
  }

  /** @returns whether to write the event now. If not, `report` may be called later. */
  take(
    { actor, action, address, outcome, details }: AuditEvent,
    report: Series['report'],
  ): boolean {
    if (address === undefined || address.length > LIMITS.addressBytes) return true;
    // These options change what a request drops or reveals.
    const { user, code, keep, ttlMs, values } = details ?? {};
    const key = JSON.stringify([actor, user, action, address, outcome, code, keep, ttlMs, values]);
    if (!this.#series.has(key) && this.#series.size >= MAX_SERIES) return true;
    const series = this.#series.getOrInsert(key, { written: 0, suppressed: 0 });
    this.#schedule();
    if (series.written++ < WRITTEN_REPEATS) return true;
    series.suppressed++;
    series.report = report;
    return false;
  }

  /** Reports the suppressed events, and forgets all series. */
  flush(): void {
    this.#endWindow();
    this.#series.clear();
    this.#timer.clear();
  }

  #schedule(): void {
    if (!this.#timer.isPending) this.#timer.set(REPORT_INTERVAL_MS, () => this.#endWindow());
  }

  #endWindow(): void {
    for (const [key, series] of this.#series) {
      if (series.suppressed === 0) this.#series.delete(key);
      series.report?.(series.suppressed);
      series.suppressed = 0;
      series.report = undefined;
    }
    if (this.#series.size > 0) this.#schedule();
  }
}

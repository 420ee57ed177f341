/**
 * A bounded, non-blocking buffer between the logger and its output. The logger must never block or
 * fail because its output is full, closed or stalled. Dropped lines are counted, and a notice
 * reports their number once the output accepts lines again.
 *
 * | state of the output | effect on new lines |
 * | --- | --- |
 * | ready | written before `write` returns |
 * | stalled | buffered and retried |
 * | stalled, and the buffer is full | dropped until the buffer has drained |
 * | failing (disk full, reader gone) | dropped; each new line tries the output again |
 * @module
 */

/** A non-blocking output for log lines. */
export interface LinePort {
  /**
   * Writes as much as possible without blocking.
   * @returns the number of bytes written, which is 0 if the reader is not ready.
   * @throws if the output has failed.
   */
  write(bytes: Uint8Array): number;
  /** Calls `next` once, after a short delay. */
  later(next: () => void): void;
}

/** The lines dropped since the process started. */
export interface LogLosses {
  readonly lines: number;
  /** Why the last line was dropped. */
  readonly reason?: string;
}

interface Waiting {
  readonly bytes: Uint8Array;
  /** For a loss notice, the number of dropped lines that it reports. Otherwise 0. */
  readonly reports: number;
}

const SLOW = 'its reader is too slow';

const reasonOf = (thrown: unknown): string =>
  thrown instanceof Error ? thrown.message : String(thrown);

/** All I/O and timers go through the port. */
export class LogLines {
  readonly #port: LinePort;
  readonly #notice: (losses: Required<LogLosses>) => string;
  readonly #limitBytes: number;
  #waiting: Waiting[] = [];
  #waitingBytes = 0;
  /** How many bytes of the first buffered line have been written. */
  #written = 0;
  /** Whether the output ends in the middle of a line. */
  #torn = false;
  /** Whether a retry is scheduled. */
  #isTimed = false;
  #lost = 0;
  /** Dropped lines that no notice has reported yet. */
  #unreported = 0;
  #reason: string | undefined;

  /** @param notice formats the line that reports dropped lines. */
  constructor(port: LinePort, notice: (losses: Required<LogLosses>) => string, limitBytes: number) {
    this.#port = port;
    this.#notice = notice;
    this.#limitBytes = limitBytes;
  }

  get losses(): LogLosses {
    const reason = this.#reason;
    return reason === undefined ? { lines: this.#lost } : { lines: this.#lost, reason };
  }

  /** @param line must end with a newline. */
  write(line: string): void {
    const bytes = Buffer.from(line);
    const isEmpty = this.#waiting.length === 0;
    // After a loss, drop new lines until the buffer has drained, so that the notice comes first.
    const isGap = this.#unreported > 0 && !isEmpty;
    if (isGap || this.#waitingBytes + bytes.length > this.#limitBytes) {
      this.#lose(1, SLOW);
      return;
    }
    if (isEmpty) this.#report();
    this.#add({ bytes, reports: 0 });
    if (!this.#isTimed) this.#drain();
  }

  /**
   * Writes as many buffered lines as possible.
   * @returns whether the buffer is empty.
   */
  flush(): boolean {
    this.#drain();
    return this.#waiting.length === 0;
  }

  #drain(): void {
    try {
      for (let next = this.#next(); next !== undefined; next = this.#next()) {
        const taken = this.#port.write(next.bytes.subarray(this.#written));
        if (taken === 0) {
          this.#retry();
          return;
        }
        this.#written += taken;
        if (this.#written >= next.bytes.length) this.#shift(next);
      }
    } catch (thrown) {
      this.#giveUp(reasonOf(thrown));
    }
  }

  #next(): Waiting | undefined {
    if (this.#waiting.length === 0) this.#report();
    return this.#waiting[0];
  }

  #shift({ bytes }: Waiting): void {
    this.#waiting.shift();
    this.#waitingBytes -= bytes.length;
    this.#written = 0;
    this.#torn = false;
  }

  #add(next: Waiting): void {
    this.#waiting.push(next);
    this.#waitingBytes += next.bytes.length;
  }

  #report(): void {
    const lines = this.#unreported;
    if (lines === 0) return;
    const text = this.#notice({ lines, reason: this.#reason ?? SLOW });
    this.#unreported = 0;
    this.#add({ bytes: Buffer.from(this.#torn ? `\n${text}` : text), reports: lines });
  }

  #retry(): void {
    if (this.#isTimed) return;
    this.#isTimed = true;
    this.#port.later(() => {
      this.#isTimed = false;
      this.#drain();
    });
  }

  #giveUp(reason: string): void {
    if (this.#written > 0) this.#torn = true;
    const left = this.#waiting;
    this.#waiting = [];
    this.#waitingBytes = 0;
    this.#written = 0;
    this.#unreported += left.reduce((sum, { reports }) => sum + reports, 0);
    this.#lose(left.filter(({ reports }) => reports === 0).length, reason);
  }

  #lose(lines: number, reason: string): void {
    this.#lost += lines;
    this.#unreported += lines;
    this.#reason = reason;
  }
}

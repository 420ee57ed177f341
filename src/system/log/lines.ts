/**
 * The queue between the logger and its output, which may be full, gone or stuck. The logger must
 * never wait or fail because of it: lost lines are counted, and a line in the log says how many
 * were lost as soon as the output accepts lines again.
 *
 * | output | lines |
 * | --- | --- |
 * | accepts them | are written before `write` returns |
 * | is not ready (its reader is stuck) | are kept up to a limit, and retried |
 * | is not ready, and the limit is reached | are lost until all kept lines are written |
 * | fails (disk full, reader gone) | are lost; each new line is one more attempt |
 * @module
 */

/** The output of a log. */
export interface LinePort {
  /**
   * Writes as much as possible without waiting.
   * @returns the number of bytes written; 0 when the reader is not ready.
   * @throws when the output failed.
   */
  write(bytes: Uint8Array): number;
  /** Calls `next` once, a little later. */
  later(next: () => void): void;
}

/** Lines lost since the start. */
export interface LogLosses {
  readonly lines: number;
  /** Why the last line was lost. */
  readonly reason?: string;
}

interface Waiting {
  readonly bytes: Uint8Array;
  /** For a notice: how many lost lines it reports. 0 for any other line. */
  readonly reports: number;
}

const SLOW = 'its reader is too slow';

const reasonOf = (thrown: unknown): string =>
  thrown instanceof Error ? thrown.message : String(thrown);

/** Pure but for its port, which also provides the retries. */
export class LogLines {
  readonly #port: LinePort;
  readonly #notice: (losses: Required<LogLosses>) => string;
  readonly #limitBytes: number;
  #waiting: Waiting[] = [];
  #waitingBytes = 0;
  /** Bytes of the first waiting line that are written already. */
  #written = 0;
  /** Whether the output ends in the middle of a line. */
  #torn = false;
  /** Whether a retry is scheduled. */
  #isTimed = false;
  #lost = 0;
  /** Lost lines that no notice reports yet. */
  #unreported = 0;
  #reason: string | undefined;

  /** @param notice formats the line that reports losses. */
  constructor(port: LinePort, notice: (losses: Required<LogLosses>) => string, limitBytes: number) {
    this.#port = port;
    this.#notice = notice;
    this.#limitBytes = limitBytes;
  }

  get losses(): LogLosses {
    const reason = this.#reason;
    return reason === undefined ? { lines: this.#lost } : { lines: this.#lost, reason };
  }

  /** Takes a line that ends with a newline. */
  write(line: string): void {
    const bytes = Buffer.from(line);
    const isEmpty = this.#waiting.length === 0;
    // After a loss, drop new lines until all kept ones are written: the notice has to come first.
    const isGap = this.#unreported > 0 && !isEmpty;
    if (isGap || this.#waitingBytes + bytes.length > this.#limitBytes) {
      this.#lose(1, SLOW);
      return;
    }
    if (isEmpty) this.#report();
    this.#add({ bytes, reports: 0 });
    if (!this.#isTimed) this.#drain();
  }

  /** Writes as many waiting lines as possible. @returns whether none is left. */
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

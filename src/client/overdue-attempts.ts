/**
 * Hedging, as in gRPC. An attempt that has used up its share of the call's timeout stays open while
 * the call tries the next host, and the first final response counts. Otherwise a call would fail on a
 * cluster that is merely busy, although each host would have responded within the timeout.
 * @module
 */
import type { BzzzError } from '../base/errors.ts';
import type { Clock } from '../base/ports.ts';

/** What an attempt needs in order to stay open. */
export interface Overtime {
  /** Aborts when the call has its result, or gives up. */
  readonly signal: AbortSignal;
  /** Lets the call move on, as if the attempt had failed with this error. */
  begin(timeout: BzzzError): void;
}

/** The attempts of one call. */
export class OverdueAttempts<Result> {
  /** The first final result of an overdue attempt. */
  result: Result | undefined;
  readonly isFinal: (result: Result) => boolean;
  readonly #abort = new AbortController();
  readonly #overdue: Promise<unknown>[] = [];

  constructor(isFinal: (result: Result) => boolean) {
    this.isFinal = isFinal;
  }

  /** The call must stop waiting for anything else when this aborts. */
  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /** Resolves when the attempt ends, or becomes overdue. */
  run(attempt: (overtime: Overtime) => Promise<Result>): Promise<Result | { error: BzzzError }> {
    return new Promise((resolve, reject) => {
      let isOverdue = false;
      const begin = (error: BzzzError): void => {
        isOverdue = true;
        this.#overdue.push(ended);
        resolve({ error });
      };
      const ended = attempt({ signal: this.signal, begin }).then((result) => {
        if (!isOverdue) return resolve(result);
        if (!this.isFinal(result)) return;
        this.result ??= result;
        this.end();
      }, reject);
    });
  }

  /** Waits for a final result, while any overdue attempt is open and `endMs` has not passed. */
  async settle(clock: Clock, endMs: number): Promise<void> {
    const leftMs = endMs - clock.now();
    if (this.#overdue.length === 0 || leftMs <= 0) return;
    const cancel = clock.after(leftMs, () => this.end());
    await Promise.all(this.#overdue);
    cancel();
  }

  end(): void {
    // Aborting creates an exception, which most calls need not pay for.
    if (this.#overdue.length > 0) this.#abort.abort();
  }
}

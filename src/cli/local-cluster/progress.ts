/**
 * Prints the progress of a demo or a rehearsal. A step may take a minute on a busy machine, so after a few
 * seconds without output it prints the current step, to show that the program is still working.
 * @module
 */

/** The longest time without output. */
const SILENT_MS = 3_000;
const CHECK_MS = 250;

/** Call `end` to stop its timer. */
export class Progress {
  readonly #print: (line: string) => void;
  readonly #started = performance.now();
  readonly #timer: NodeJS.Timeout;
  #lastOutputAt = this.#started;
  #step = 'starting';

  constructor(print: (line: string) => void) {
    this.#print = print;
    this.#timer = setInterval(() => this.#check(), CHECK_MS);
  }

  print(line: string): void {
    this.#lastOutputAt = performance.now();
    this.#print(line);
  }

  /** Sets the current step, which is printed if it takes long. */
  setStep(what: string): void {
    this.#step = what;
  }

  end(): void {
    clearInterval(this.#timer);
  }

  #check(): void {
    const now = performance.now();
    if (now - this.#lastOutputAt < SILENT_MS) return;
    this.print(`  ... ${this.#step}, ${Math.round((now - this.#started) / 1_000)} s elapsed`);
  }
}

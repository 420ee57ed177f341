/**
 * Keeps the result of one API query up to date: it runs one request at a time, retries after a
 * failure, and remembers when the result was received.
 * @module
 */
import { BzzzError, type ErrorCode } from '../base/errors.ts';

/** The state of a query. All fields are undefined while it loads for the first time. */
export interface QueryState<T> {
  /** The latest result. It is old if `error` is set too. */
  readonly value?: T | undefined;
  /** When `value` was received, in the time of `Date.now()`. */
  readonly at?: number | undefined;
  /** Why the latest request failed. */
  readonly error?: unknown;
}

const RETRY_MS = { first: 2_000, longest: 30_000 } as const;
const MIN_PAUSE_MS = 1_000;
/** After a slow request, the pause is this many times as long, so that the daemon stays responsive. */
export const PAUSE_FACTOR = 3;

/** Whether the caller's permissions are the cause of an error. */
export const isHidden = (error: unknown): boolean =>
  error instanceof BzzzError && error.code === 'UNAUTHORISED';

/** Returns the scope that the API token lacks, if that is the cause of an error. */
export const missingScope = (error: unknown): string | undefined =>
  error instanceof BzzzError && error.code === 'UNAUTHORISED' && 'scope' in error.details
    ? String(error.details.scope)
    : undefined;

/** The browser's errors have no HTTP status (client/browser/plain-errors.ts). */
const ANSWERS: readonly ErrorCode[] = [
  'BAD_REQUEST',
  'BAD_USAGE',
  'GONE',
  'INVALID_ADDRESS',
  'NOT_FOUND',
  'NOT_SUPPORTED',
  'TEMPORAL_OUT_OF_RANGE',
  'UNAUTHORISED',
];

/** Whether an error is the daemon's answer, such as "not found", and not the lack of an answer. */
export const isAnswer = (error: unknown): boolean =>
  error instanceof BzzzError && ANSWERS.includes(error.code);

export class QueryRunner<T> {
  state: QueryState<T> = {};
  readonly #load: () => Promise<T>;
  readonly #onChange: () => void;
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** When the pause after the last request ends, in the time of `performance.now()`. */
  #pauseEndsAt = 0;
  #retryMs: number = RETRY_MS.first;
  #isRunning = false;
  /** What was asked for during the running request, whose result may be too old for it. */
  #next: 'reload' | 'refresh' | undefined;
  #isStopped = false;

  constructor(load: () => Promise<T>, onChange: () => void) {
    this.#load = load;
    this.#onChange = onChange;
  }

  /** Loads now, or as soon as the running request ends. */
  readonly reload = (): void => {
    if (this.#isRunning) this.#next = 'reload';
    else this.#schedule(0);
  };

  /** Loads after a pause. A refused request is not repeated, because the daemon audits each one. */
  refresh(): void {
    if (this.#isRunning) this.#next ??= 'refresh';
    else if (!isHidden(this.state.error)) this.#schedule(this.#pauseEndsAt - performance.now());
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  #schedule(ms: number): void {
    clearTimeout(this.#timer);
    if (this.#isStopped) return;
    if (ms <= 0) void this.#run();
    else this.#timer = setTimeout(() => void this.#run(), ms);
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    const start = performance.now();
    try {
      this.state = { value: await this.#load(), at: Date.now() };
      this.#retryMs = RETRY_MS.first;
    } catch (error) {
      this.state = isAnswer(error) ? { error } : { ...this.state, error };
    }
    const [end, next, { error }] = [performance.now(), this.#next, this.state];
    this.#isRunning = false;
    this.#next = undefined;
    const pauseMs = error === undefined ? PAUSE_FACTOR * (end - start) : 0;
    this.#pauseEndsAt = end + Math.max(MIN_PAUSE_MS, pauseMs);
    if (this.#isStopped) return;
    this.#onChange();
    if (next !== undefined) this[next]();
    else if (error !== undefined && !isAnswer(error)) {
      this.#schedule(this.#retryMs);
      this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS.longest);
    }
  }
}

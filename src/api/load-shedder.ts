/**
 * Load shedding. While the event loop lags, only a limited number of expensive requests run. Without
 * this, an overloaded host would work on all requests at once and finish none before its client
 * times out.
 *
 * | event loop | running requests | a new request                      |
 * | ---------- | ---------------- | ---------------------------------- |
 * | fast       | any number       | starts                             |
 * | lagging    | below the limit  | starts                             |
 * | lagging    | at the limit     | is queued, and fails after 20 s    |
 *
 * The limit is adaptive. Requests that run together share sessions, commits and messages, so it is
 * high as long as heartbeats are on time. Lag that endangers them lowers it to one batch, and halves
 * it for as long as it lasts, down to one request.
 *
 * The queue is LIFO, because the client of the oldest request is the next to time out. A request
 * whose client has disconnected never starts.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import { pause } from '../base/pause.ts';
import type { Clock } from '../base/ports.ts';

export interface LoadShedderDeps {
  readonly clock: Clock;
  /** Resolves in the next iteration of the event loop. */
  readonly nextTurn: () => Promise<void>;
}

/** The highest concurrency limit while the event loop lags. */
export const LAG_CONCURRENCY = 256;
/** The limit after the first severe lag, which may have another cause than the requests. */
const BATCH = 64;
/** The event loop lags if `PROBE_TURNS` iterations take longer than this. */
const LAG_MS = 100;
/** Above this lag, one iteration takes a quarter of the default election timeout. */
const SEVERE_LAG_MS = 750;
/** The factor by which each probe without severe lag raises the limit. */
const GROWTH = 1.25;
/** If a client disconnected right after its request, this many iterations suffice to notice it. */
const PROBE_TURNS = 3;
/**
 * A request that runs longer than this no longer counts as running, because it is probably waiting
 * for approval or for peers.
 */
const MAX_COUNTED_MS = 5_000;
export const QUEUE_TIMEOUT_MS = 20_000;
const POLL_MS = 20;

interface RunningRequest {
  readonly startedAt: number;
}

interface QueuedRequest {
  start(): void;
  reject(reason: Error): void;
}

export class LoadShedder {
  readonly #deps: LoadShedderDeps;
  /** Oldest first. */
  readonly #queue = new Set<QueuedRequest>();
  /** The running requests, oldest first. Their ages are checked only while the event loop lags. */
  readonly #running = new Set<RunningRequest>();
  #limit = LAG_CONCURRENCY;
  /** Probes overlap, and one stall must lower the limit only once. */
  #loweredAt = Number.NEGATIVE_INFINITY;
  /** The probe that began in this iteration of the event loop. */
  #probe: Promise<boolean> | undefined;
  #isStartingQueued = false;
  #closedBy: Error | undefined;

  constructor(deps: LoadShedderDeps) {
    this.#deps = deps;
  }

  /**
   * Runs `work` once it is admitted.
   * @throws the signal's reason if it aborts first; BUSY; the reason given to `close`.
   */
  async run<T>(signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    const isLagging = await this.#isLagging();
    signal.throwIfAborted();
    if (this.#closedBy !== undefined) throw this.#closedBy;
    const isFull = isLagging && this.#free() <= 0;
    const request = isFull ? await this.#wait(signal) : this.#start();
    try {
      return await work();
    } finally {
      this.#running.delete(request);
    }
  }

  /** Rejects all queued and future requests. */
  close(reason: Error): void {
    this.#closedBy = reason;
    for (const queued of this.#queue) queued.reject(reason);
    this.#queue.clear();
  }

  #start(): RunningRequest {
    const request = { startedAt: this.#deps.clock.now() };
    this.#running.add(request);
    return request;
  }

  /** The number of requests that may still start while the event loop lags. */
  #free(): number {
    const oldest = this.#deps.clock.now() - MAX_COUNTED_MS;
    for (const request of this.#running) {
      if (request.startedAt > oldest) break;
      this.#running.delete(request);
    }
    return this.#limit - this.#running.size;
  }

  /** Requests that arrive together share a probe, so that they also start together. */
  #isLagging(): Promise<boolean> {
    this.#probe ??= this.#measureLag();
    return this.#probe;
  }

  async #measureLag(): Promise<boolean> {
    const { clock, nextTurn } = this.#deps;
    const startedAt = clock.now();
    await nextTurn();
    this.#probe = undefined;
    for (let turn = 1; turn < PROBE_TURNS; turn++) await nextTurn();
    const lagMs = clock.now() - startedAt;
    if (lagMs <= SEVERE_LAG_MS) {
      this.#limit = Math.min(LAG_CONCURRENCY, Math.ceil(this.#limit * GROWTH));
    } else if (startedAt >= this.#loweredAt) {
      this.#limit = Math.max(1, Math.min(BATCH, this.#limit >> 1));
      this.#loweredAt = clock.now();
    }
    return lagMs > LAG_MS;
  }

  /** Resolves when the request has been admitted and counted as running. */
  async #wait(signal: AbortSignal): Promise<RunningRequest> {
    const { promise, resolve, reject } = Promise.withResolvers<RunningRequest>();
    const queued: QueuedRequest = { start: () => resolve(this.#start()), reject };
    const onAbort = (): void => reject(signal.reason);
    const cancelTimeout = this.#deps.clock.after(QUEUE_TIMEOUT_MS, () =>
      reject(busy(this.#queue.size)),
    );
    signal.addEventListener('abort', onAbort, { once: true });
    this.#queue.add(queued);
    if (!this.#isStartingQueued) void this.#startQueued();
    try {
      return await promise;
    } finally {
      this.#queue.delete(queued);
      cancelTimeout();
      signal.removeEventListener('abort', onAbort);
    }
  }

  /** Starts queued requests until the queue is empty. */
  async #startQueued(): Promise<void> {
    this.#isStartingQueued = true;
    while (this.#queue.size > 0) {
      // Even a fast event loop gets only a batch at a time, because the whole queue could stall it.
      const count = (await this.#isLagging()) ? this.#free() : this.#limit;
      if (count <= 0) {
        await pause(this.#deps.clock, POLL_MS);
        continue;
      }
      for (const queued of [...this.#queue].slice(-count).reverse()) {
        this.#queue.delete(queued);
        queued.start();
      }
    }
    this.#isStartingQueued = false;
  }
}

const busy = (waiting: number): BzzzError =>
  new BzzzError('BUSY', 'this host is overloaded', {
    hint: 'use another host, or try again later',
    details: { waiting },
  });

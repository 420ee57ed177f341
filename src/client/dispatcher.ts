/**
 * Dispatches the client's calls to daemons, with load balancing, failover and retries. A call tries
 * each eligible host once per *round*, backs off between rounds, and ends at the caller's timeout.
 * @module
 */
import { backoff } from '../base/backoff.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { pause } from '../base/pause.ts';
import type { Clock } from '../base/ports.ts';
import type { Host, HostRequest, HostResponse } from './host.ts';
import {
  callFinished,
  callStarted,
  type HostLoad,
  isCoolingDown,
  pickHost,
  UNKNOWN_LOAD,
} from './load-balancer.ts';
import type { ReachabilityEvent } from './reachability.ts';
import {
  type CallKind,
  isHostError,
  isLagging,
  isUnavailable,
  shouldFailOver,
} from './retry-policy.ts';
import { interrupted, onAbort } from './signals.ts';

export interface Call<T>
  extends Pick<HostRequest, 'method' | 'path' | 'body' | 'isLong' | 'onSent'> {
  readonly kind: CallKind;
  readonly headers?: (host: Host) => Readonly<Record<string, string>>;
  /** Timeout of the whole call, including retries. */
  readonly timeoutMs: number;
  /** The timeout that the daemon was given. After it, asking another host would hide the cause. */
  readonly daemonMs?: number | undefined;
  /** Replaces the timeout of an attempt that has made progress, and restarts with each report. */
  readonly idleMs?: number;
  readonly signal?: AbortSignal | undefined;
  /** Selects the hosts that may serve the call. @default all hosts */
  readonly isEligible?: (host: Host) => boolean;
  /** The id of a host to try first, unless it is cooling down after failures. */
  readonly preferred?: string | undefined;
  /**
   * Converts a response to the call's result, or throws its error.
   * @param close closes a response that is still being read after this function has returned.
   * @param progress restarts `idleMs`.
   */
  readonly read: (
    response: HostResponse,
    host: Host,
    close: () => void,
    progress?: () => void,
  ) => Promise<T>;
}

export interface DispatcherOptions {
  /** Number of additional rounds over all hosts if no host responds in the first. */
  readonly retryAttempts: number;
}

/** A race to connect to one of several hosts, which are identified by index. */
export interface HostRace {
  readonly candidates: ReadonlySet<number>;
  /** Returns the host that the call prefers among the given ones. */
  readonly pickBest: (among: ReadonlySet<number>) => number | undefined;
  readonly limitMs: number;
  readonly signals: readonly (AbortSignal | undefined)[];
  /** Counts a connection attempt as a call in flight on its host, for load balancing. */
  readonly track: (index: number, connecting: Promise<unknown>) => Promise<void>;
}

/** The additional rules of retry-policy.ts for hosts that are interchangeable, as with a login. */
export interface AnyHostPolicy {
  /** @throws if a request is meant for a particular host. */
  check(method: string, path: string, body?: unknown): void;
  kindOf(method: string, path: string, body: unknown): CallKind;
  isRefusal(method: string, path: string, error: BzzzError): boolean;
}

export interface DispatcherDeps {
  /** A login appends the hosts that join its cluster. */
  readonly hosts: readonly Host[];
  readonly anyHost?: AnyHostPolicy | undefined;
  /** Returns the first host to connect. Required if any host can have `isConnected: false`. */
  readonly race?: ((race: HostRace) => Promise<number>) | undefined;
  readonly clock: Clock;
  /** Aborts all calls. */
  readonly closed: AbortSignal;
  /** Returns a random number from 0 to 1, so that clients do not retry in lockstep. */
  readonly jitter: () => number;
  /**
   * Reports whether a call reached any host.
   * @returns false if further rounds are pointless.
   */
  readonly report: (event: ReachabilityEvent) => boolean;
}

/**
 * A call's remaining time is divided among the hosts not yet tried, but each gets at least this.
 */
const MIN_ATTEMPT_MS = 250;
const FIRST_BACKOFF_MS = 50;
const MAX_BACKOFF_MS = 1_000;
/** Interval and timeout of the liveness check during a long call. */
const LIVENESS_MS = 5_000;

type Attempt<T> = { readonly value: T } | { readonly error: BzzzError };

export class Dispatcher {
  readonly #options: DispatcherOptions;
  readonly #deps: DispatcherDeps;
  readonly #loads: HostLoad[];
  /** Each host's error from its latest call, if that call failed. */
  readonly #errors: (BzzzError | undefined)[] = [];

  constructor(options: DispatcherOptions, deps: DispatcherDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#loads = deps.hosts.map(() => UNKNOWN_LOAD);
  }

  get hosts(): readonly Host[] {
    return this.#deps.hosts;
  }

  get closed(): AbortSignal {
    return this.#deps.closed;
  }

  /** The error of a host that was running but busy at its latest call. */
  get busy(): BzzzError | undefined {
    return this.#errors.find((error) => error?.code === 'BUSY');
  }

  get loads(): readonly HostLoad[] {
    return this.#loads.filter((_, index) => !this.hosts[index]?.isRemoved);
  }

  /**
   * Runs a call, with failover and retries.
   * @throws the error that a host responded with, or the last error if no host could serve the
   * call; INTERRUPTED if the caller's signal aborts.
   */
  async run<T>(call: Call<T>): Promise<T> {
    const { clock, report, anyHost } = this.#deps;
    anyHost?.check(call.method, call.path);
    const end = clock.now() + call.timeoutMs;
    const expiry = clock.now() + ((anyHost && call.daemonMs) ?? Number.POSITIVE_INFINITY);
    let error: BzzzError;
    for (let round = 0, retries = 0; ; round++) {
      const attempt = await this.#round(call, end, expiry);
      if ('value' in attempt) {
        report('responded');
        return attempt.value;
      }
      error = attempt.error;
      if (!shouldFailOver(call.kind, error)) {
        if (!isUnavailable(error) && error.code !== 'INTERRUPTED') report('responded');
        throw error;
      }
      if (attempt.allRefused && !report('refused')) break;
      // Keep asking a lagging host, but leave each host enough time to respond. Otherwise the last
      // round would time out, and hide the cause.
      const isWaiting = isLagging(error);
      if (!isWaiting && retries++ >= this.#options.retryAttempts) break;
      const lastStart = Math.min(expiry, isWaiting ? end - MIN_ATTEMPT_MS : end);
      if (!(await this.#backOff(round + 1, lastStart, call.signal))) break;
    }
    if (isUnavailable(error)) report('failed');
    throw error;
  }

  /**
   * Sends a call to one host, without retries.
   * @throws that host's error.
   */
  async runOn<T>(index: number, call: Call<T>): Promise<T> {
    const attempt = await this.#attempt(call, index, call.timeoutMs);
    if ('value' in attempt) return attempt.value;
    throw attempt.error;
  }

  /**
   * Waits before the next round.
   * @returns false if no time is left.
   */
  async #backOff(round: number, end: number, signal?: AbortSignal): Promise<boolean> {
    const { clock, jitter } = this.#deps;
    const ms = backoff(round, FIRST_BACKOFF_MS, MAX_BACKOFF_MS) * (0.5 + jitter() / 2);
    if (clock.now() + ms >= end) return false;
    await pause(clock, ms, signal);
    return true;
  }

  /** Tries one host after another until one responds. */
  async #round<T>(
    call: Call<T>,
    end: number,
    expiry: number,
  ): Promise<Attempt<T> & { readonly allRefused: boolean }> {
    const { hosts, clock, anyHost } = this.#deps;
    for (const index of hosts.keys()) this.#loads[index] ??= UNKNOWN_LOAD;
    const { isEligible = () => true, kind } = call;
    const left = new Set(
      hosts.flatMap((host, index) => (isEligible(host) && !host.isRemoved ? [index] : [])),
    );
    let error = noHostError(hosts);
    let allRefused = left.size === this.loads.length;
    while (left.size > 0) {
      const best = this.#pick(call, left);
      if (best === undefined || clock.now() >= end) break;
      const isRaced = left.size > 1 && hosts[best]?.isConnected === false;
      const winner = (isRaced && (await this.#race(call, left, end))) || { value: best };
      let attempt: Attempt<T>;
      if ('value' in winner) {
        const leftMs = end - clock.now();
        // Signing can take hours, so one host gets all the time. Other calls leave time for the
        // next hosts.
        const share = kind === 'sign' ? leftMs : Math.max(MIN_ATTEMPT_MS, leftMs / left.size);
        left.delete(winner.value);
        attempt = await this.#attempt(call, winner.value, Math.min(leftMs, share));
      } else {
        left.clear();
        attempt = winner;
      }
      if ('value' in attempt) return { ...attempt, allRefused: false };
      const { error: last } = attempt;
      // A host error only means that one host could not serve the call. Do not let it replace an
      // error about the request itself.
      if (!isHostError(last) || isHostError(error)) error = last;
      allRefused &&= last.code === 'DAEMON_UNREACHABLE' && last.details.sent === false;
      if (!shouldFailOver(kind, last) && !anyHost?.isRefusal(call.method, call.path, last))
        return { error: last, allRefused };
      if (!isUnavailable(last) && clock.now() >= expiry) return { error: last, allRefused };
    }
    if (error.code === 'DAEMON_UNREACHABLE') error = this.busy ?? error;
    return { error, allRefused };
  }

  #pick(
    { preferred }: Pick<Call<unknown>, 'preferred'>,
    among: ReadonlySet<number>,
  ): number | undefined {
    const { hosts, clock } = this.#deps;
    const now = clock.now();
    const isPreferred = (one: number): boolean =>
      hosts[one]?.id === preferred && !isCoolingDown(this.#loads[one] ?? UNKNOWN_LOAD, now);
    return (
      pickHost(this.#loads, now, (one) => among.has(one) && isPreferred(one)) ??
      pickHost(this.#loads, now, (one) => among.has(one))
    );
  }

  async #race<T>(
    call: Call<T>,
    candidates: ReadonlySet<number>,
    end: number,
  ): Promise<Attempt<number> | undefined> {
    const { race, clock, closed } = this.#deps;
    const track = async (index: number, connecting: Promise<unknown>): Promise<void> => {
      let outcome: 'failed' | 'cancelled' = 'failed';
      this.#set(index, callStarted);
      try {
        await connecting;
        outcome = 'cancelled';
      } catch (thrown) {
        this.#errors[index] = toBzzzError(thrown);
        throw thrown;
      } finally {
        this.#set(index, (load) => callFinished(load, outcome, 0, clock.now()));
      }
    };
    return race?.({
      candidates,
      pickBest: (among) => this.#pick(call, among),
      limitMs: end - clock.now(),
      signals: [call.signal, closed],
      track,
    }).then(
      (value) => ({ value }),
      (thrown) => ({ error: toBzzzError(thrown) }),
    );
  }

  async #attempt<T>(call: Call<T>, index: number, limitMs: number): Promise<Attempt<T>> {
    const { hosts, clock, closed } = this.#deps;
    const host = hosts[index];
    if (host === undefined || host.isRemoved) return { error: noHostError(hosts) };
    if (closed.aborted || call.signal?.aborted) return { error: interrupted() };
    const abort = new AbortController();
    let abortError: BzzzError | undefined;
    const end = (error: BzzzError): void => {
      abortError ??= error;
      abort.abort(abortError);
    };
    const stopListening = onAbort(() => end(interrupted()), call.signal, closed);
    const wait = (ms: number) => clock.after(ms, () => end(timeoutError(host.name, ms)));
    let timer = wait(limitMs);
    let isOver = false;
    const progress = (): void => {
      if (isOver || call.idleMs === undefined) return;
      timer();
      timer = wait(call.idleMs);
    };
    const stopWatching = call.isLong ? this.#watchLiveness(host, end) : undefined;
    const since = clock.now();
    this.#set(index, callStarted);
    let outcome: 'responded' | 'failed' | 'cancelled' = 'responded';
    const left = new Promise<never>((_, fail) => {
      abort.signal.addEventListener('abort', () => fail(abort.signal.reason), { once: true });
    });
    // A streamed response can be closed after this method has returned, so avoid an unhandled
    // rejection.
    left.catch(() => undefined);
    try {
      const pendingRead = this.#send(call, host, abort, progress);
      const value = await Promise.race([pendingRead, left]);
      this.#errors[index] = undefined;
      return { value };
    } catch (thrown) {
      const error = abortError ?? toBzzzError(thrown);
      this.#errors[index] = error;
      outcome =
        error.code === 'INTERRUPTED'
          ? 'cancelled'
          : isHostError(error) || isUnavailable(error)
            ? 'failed'
            : outcome;
      return { error };
    } finally {
      isOver = true;
      timer();
      stopWatching?.();
      stopListening();
      const now = clock.now();
      this.#set(index, (load) => callFinished(load, outcome, now - since, now));
    }
  }

  async #send<T>(
    call: Call<T>,
    host: Host,
    abort: AbortController,
    progress: () => void,
  ): Promise<T> {
    const { method, path, body, headers, kind, isLong, read } = call;
    const response = await host.send({
      method,
      path,
      call,
      signal: abort.signal,
      isRepeatable: kind !== 'other',
      onSent: (bytes) => {
        progress();
        call.onSent?.(bytes);
      },
      ...(isLong === undefined ? {} : { isLong }),
      ...(headers === undefined ? {} : { headers: headers(host) }),
      ...(body === undefined ? {} : { body }),
    });
    return read(response, host, () => abort.abort(), progress);
  }

  /**
   * Polls `/livez` during a call that may take hours, and aborts the call if the host stops
   * responding. A host that hangs or loses power does not close its connections.
   * @returns a function that stops the polling.
   */
  #watchLiveness(host: Host, end: (error: BzzzError) => void): () => void {
    const { clock } = this.#deps;
    const stopped = new AbortController();
    const check = async (): Promise<void> => {
      const timeout = new AbortController();
      const timer = clock.after(LIVENESS_MS, () => timeout.abort());
      const stopListening = onAbort(() => timeout.abort(), stopped.signal);
      try {
        const request = { method: 'GET', path: '/livez', signal: timeout.signal } as const;
        const { chunks } = await host.send({ ...request, isRepeatable: true });
        for await (const _ of chunks);
        timer();
        schedule();
      } catch {
        // Treat any failed poll as a timeout. If the connection broke, the call fails by itself
        // anyway.
        if (!stopped.signal.aborted) end(timeoutError(host.name, 2 * LIVENESS_MS));
      } finally {
        timer();
        stopListening();
      }
    };
    let cancel = (): void => undefined;
    const schedule = (): void => {
      if (!stopped.signal.aborted) cancel = clock.after(LIVENESS_MS, () => void check());
    };
    schedule();
    return () => {
      stopped.abort();
      cancel();
    };
  }

  #set(index: number, change: (load: HostLoad) => HostLoad): void {
    this.#loads[index] = change(this.#loads[index] ?? UNKNOWN_LOAD);
  }
}

/** `details.silent` marks an error that the client raised itself because no host responded. */
const timeoutError = (who: string, ms: number): BzzzError =>
  new BzzzError('TIMEOUT', `${who} did not respond within ${Math.round(ms)} ms`, {
    why: 'the request may still complete',
    hint: 'try again, or increase the `timeoutMs` option',
    details: { silent: true, sent: true },
  });

const noHostError = (hosts: readonly Host[]): BzzzError =>
  new BzzzError('DAEMON_UNREACHABLE', 'no daemon is available for this request', {
    why: `no endpoint can serve the request (${hosts.map(({ name }) => name).join(', ') || 'none'})`,
    hint: 'add a suitable host to the `endpoints` option',
    details: { sent: false },
  });

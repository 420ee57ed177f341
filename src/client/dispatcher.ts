/**
 * Dispatches calls to daemons, with load balancing, failover and retries, for the client library and
 * the command line. A call tries each eligible host once per *round*, backs off between rounds, and
 * ends at the caller's timeout.
 * @module
 */
import { backoff } from '../base/backoff.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { pause } from '../base/pause.ts';
import type { Clock } from '../base/ports.ts';
import { type AttemptTimeout, attemptTimeout } from './attempt-timeout.ts';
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
  chooseWriteError,
  isHostError,
  isLagging,
  isUnavailable,
  lastResponse,
  needsOtherHost,
  shouldFailOver,
} from './retry-policy.ts';
import { interrupted, onAbort } from './signals.ts';

/** Restricts or orders the hosts of a call. */
export interface HostChoice {
  /** Selects the hosts that may serve the call. @default all hosts */
  readonly isEligible?: ((host: Host) => boolean) | undefined;
  /** The id of a host to try first, unless it is cooling down after failures. */
  readonly preferred?: string | undefined;
}

/** What failover needs to know about a call. */
interface Dispatched extends HostChoice, Pick<HostRequest, 'method' | 'path' | 'isLong'> {
  readonly kind: CallKind;
  /** Timeout of the whole call, including retries. */
  readonly timeoutMs: number;
  /** The timeout that the daemon was given. After it, asking another host would hide the cause. */
  readonly daemonMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** A call that sends its own request, and enforces its own timeout on each host. */
interface CustomCall<T> extends Dispatched {
  /** @param signal aborts if the host stops responding. */
  readonly attempt: (host: Host, signal: AbortSignal) => Promise<T>;
}

type AnyCall<T> = Call<T> | CustomCall<T>;

export interface Call<T> extends Dispatched, Pick<HostRequest, 'body' | 'onSent'> {
  readonly headers?: (host: Host) => Readonly<Record<string, string>>;
  /** Replaces the timeout of an attempt that has made progress, and restarts with each report. */
  readonly idleMs?: number | undefined;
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
  /**
   * Stays with one host for as long as it works, and otherwise tries the hosts in order. A command
   * does so, in order to read its own writes and to find its own sessions.
   */
  readonly isSticky?: boolean;
}

/** A race to connect to one of several hosts, which are identified by index. */
export interface HostRace {
  readonly candidates: ReadonlySet<number>;
  /** Returns the host that the call prefers among the given ones. */
  readonly pickBest: (among: ReadonlySet<number>) => number | undefined;
  /** The host that a sticky dispatcher has used. A slow handshake must not move it elsewhere. */
  readonly current: number | undefined;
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
  /** Chooses the error to report after all hosts have failed. */
  choose(errors: readonly BzzzError[]): BzzzError;
}

export interface DispatcherDeps {
  /** A login appends the hosts that join its cluster. */
  readonly hosts: readonly Host[];
  readonly anyHost?: AnyHostPolicy | undefined;
  /** Updates `hosts` before a call. It returns undefined if they are current. */
  readonly updateHosts?: (() => Promise<unknown> | undefined) | undefined;
  /** Called when a sticky dispatcher moves to another host. */
  readonly onMove?: (host: Host) => void;
  /**
   * Returns the first host to connect. Without it, connections are not raced.
   * @throws AggregateError if all fail.
   */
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
export const MIN_ATTEMPT_MS = 250;
/** Hosts without a connection are raced, so time is reserved for at most this many of them. */
const MAX_RACED_SHARES = 4;
const FIRST_BACKOFF_MS = 50;
const MAX_BACKOFF_MS = 1_000;
/** The liveness check during a long call. */
const LIVENESS = { intervalMs: 2_000, timeoutMs: 5_000 } as const;

type Attempt<T> = { readonly value: T } | { readonly error: BzzzError };

export class Dispatcher {
  readonly #options: DispatcherOptions;
  readonly #deps: DispatcherDeps;
  readonly #loads: HostLoad[];
  /** Each host's error from its latest call, if that call failed. */
  readonly #errors: (BzzzError | undefined)[] = [];
  /** The host that has served a sticky dispatcher. */
  #current: number | undefined;

  constructor(options: DispatcherOptions, deps: DispatcherDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#loads = deps.hosts.map(() => UNKNOWN_LOAD);
  }

  get hosts(): readonly Host[] {
    return this.#deps.hosts;
  }

  /** The hosts in the order in which a sticky dispatcher tries them. */
  get ordered(): readonly Host[] {
    const current = this.hosts[this.#current ?? 0];
    return this.hosts
      .filter(({ isRemoved }) => !isRemoved)
      .sort((a, b) => Number(b === current) - Number(a === current));
  }

  get closed(): AbortSignal {
    return this.#deps.closed;
  }

  /** The error of a host that was running but busy at its latest call. */
  get busy(): BzzzError | undefined {
    return this.#errors.find((error, i) => error?.code === 'BUSY' && !this.hosts[i]?.isRemoved);
  }

  get loads(): readonly HostLoad[] {
    return this.#loads.filter((_, index) => !this.hosts[index]?.isRemoved);
  }

  /**
   * Runs a call, with failover and retries.
   * @throws the error that a host responded with, or the most telling one if no host could serve the
   * call; INTERRUPTED if the caller's signal aborts.
   */
  async run<T>(call: AnyCall<T>): Promise<T> {
    const { clock, report, anyHost, updateHosts } = this.#deps;
    anyHost?.check(call.method, call.path);
    const end = clock.now() + call.timeoutMs;
    const expiry = clock.now() + ((anyHost && call.daemonMs) ?? Number.POSITIVE_INFINITY);
    const updating = updateHosts?.();
    if (updating) await this.#waitFor(updating, call);
    let error: BzzzError;
    const failures: BzzzError[] = [];
    const reported = (last: BzzzError): BzzzError =>
      call.kind === 'write' ? chooseWriteError(last, failures) : last;
    for (let round = 0, retries = 0; ; round++) {
      const errors: BzzzError[] = [];
      const attempt = await this.#round(call, end, expiry, errors);
      failures.push(...errors);
      if ('value' in attempt) {
        report('responded');
        return attempt.value;
      }
      error = attempt.error;
      if (!shouldFailOver(call.kind, error)) {
        if (!isUnavailable(error) && error.code !== 'INTERRUPTED') report('responded');
        throw reported(error);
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
    throw reported(error);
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

  /** Waits for at most half of the call's time. */
  async #waitFor(work: Promise<unknown>, { timeoutMs, signal }: Dispatched): Promise<void> {
    const { clock, closed } = this.#deps;
    const over = new AbortController();
    const stopListening = onAbort(() => over.abort(), signal, closed);
    await Promise.race([work, pause(clock, timeoutMs / 2, over.signal)]);
    over.abort();
    stopListening();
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

  /**
   * Tries one host after another until one responds.
   * @param errors receives the error of each attempt.
   */
  async #round<T>(
    call: AnyCall<T>,
    end: number,
    expiry: number,
    errors: BzzzError[],
  ): Promise<Attempt<T> & { readonly allRefused: boolean }> {
    const { hosts, clock, anyHost } = this.#deps;
    const { isSticky = false } = this.#options;
    for (const index of hosts.keys()) this.#loads[index] ??= UNKNOWN_LOAD;
    const { isEligible = () => true, kind } = call;
    const left = new Set(
      hosts.flatMap((host, index) => (isEligible(host) && !host.isRemoved ? [index] : [])),
    );
    const isEveryHost = left.size === this.loads.length;
    const first = this.#pick(call, left);
    const allRefused = (): boolean =>
      isEveryHost &&
      errors.every(({ code, details }) => code === 'DAEMON_UNREACHABLE' && details.sent === false);
    for (let best = first; best !== undefined; best = this.#pick(call, left)) {
      const last = errors.at(-1);
      const lastStart = last && isSticky ? end - MIN_ATTEMPT_MS : end;
      if (clock.now() >= (last && !isUnavailable(last) ? Math.min(lastStart, expiry) : lastStart)) {
        // The previous host has used up the time, so the next call starts with another.
        this.#stayWith(best, first);
        break;
      }
      const isRaced = left.size > 1 && hosts[best]?.isConnected === false;
      const winner = (isRaced && (await this.#race(call, left, end))) || { value: best };
      if ('errors' in winner) {
        errors.push(...winner.errors);
        break;
      }
      const index = winner.value;
      const leftMs = end - clock.now();
      const raced = [...left].filter((one) => hosts[one]?.isConnected === false).length;
      const shares = left.size - Math.max(0, raced - MAX_RACED_SHARES);
      // Signing can take hours, so one host gets all the time. Other calls leave time for the
      // next hosts.
      const share = kind === 'sign' ? leftMs : Math.max(MIN_ATTEMPT_MS, leftMs / shares);
      left.delete(index);
      // Progress reports must come from the host that has the session.
      if (isSticky && kind === 'sign') this.#current = index;
      const isWatched = call.isLong && (!isSticky || left.size > 0);
      const attempt = await this.#attempt(call, index, Math.min(leftMs, share), isWatched);
      if ('value' in attempt) {
        this.#stayWith(index, first);
        return { ...attempt, allRefused: false };
      }
      const { error } = attempt;
      errors.push(error);
      if (
        !shouldFailOver(kind, error) &&
        !needsOtherHost(kind, call.path, error) &&
        !anyHost?.isRefusal(call.method, call.path, error)
      ) {
        this.#stayWith(index, first);
        return { error, allRefused: allRefused() };
      }
    }
    return { error: this.#errorOf(errors), allRefused: allRefused() };
  }

  #errorOf(errors: readonly BzzzError[]): BzzzError {
    const { hosts, anyHost } = this.#deps;
    const last = lastResponse(errors);
    const isChosen = anyHost !== undefined && last !== undefined && last.code !== 'INTERRUPTED';
    const error = isChosen ? anyHost.choose(errors) : (last ?? noHostError(hosts));
    return error.code === 'DAEMON_UNREACHABLE' ? (this.busy ?? error) : error;
  }

  /** A call that ends where it began must not undo the move of a concurrent call. */
  #stayWith(index: number, first: number | undefined): void {
    const host = this.hosts[index];
    if (!this.#options.isSticky || host === undefined) return;
    this.#current = index === first ? (this.#current ?? index) : index;
    if (index !== first) this.#deps.onMove?.(host);
  }

  #pick({ preferred }: HostChoice, among: ReadonlySet<number>): number | undefined {
    const { hosts, clock } = this.#deps;
    if (this.#options.isSticky)
      return [this.#current, ...among].find((one) => among.has(one ?? -1));
    const now = clock.now();
    const isPreferred = (one: number): boolean =>
      hosts[one]?.id === preferred && !isCoolingDown(this.#loads[one] ?? UNKNOWN_LOAD, now);
    return (
      pickHost(this.#loads, now, (one) => among.has(one) && isPreferred(one)) ??
      pickHost(this.#loads, now, (one) => among.has(one))
    );
  }

  async #race(
    call: Dispatched,
    candidates: ReadonlySet<number>,
    end: number,
  ): Promise<{ readonly value: number } | { readonly errors: readonly BzzzError[] } | undefined> {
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
      current: this.#current,
      limitMs: end - clock.now(),
      signals: [call.signal, closed],
      track,
    }).then(
      (value) => ({ value }),
      (thrown) => ({
        errors: (thrown instanceof AggregateError ? thrown.errors : [thrown]).map((one) =>
          toBzzzError(one),
        ),
      }),
    );
  }

  async #attempt<T>(
    call: AnyCall<T>,
    index: number,
    limitMs: number,
    isWatched = call.isLong,
  ): Promise<Attempt<T>> {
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
    const since = clock.now();
    const timeout = attemptTimeout(
      clock,
      host.name,
      call,
      'attempt' in call ? undefined : limitMs,
      end,
    );
    const stopWatching = isWatched ? this.#watchLiveness(host, end, timeout) : undefined;
    this.#set(index, callStarted);
    let outcome: 'responded' | 'failed' | 'cancelled' = 'responded';
    const left = new Promise<never>((_, fail) => {
      abort.signal.addEventListener('abort', () => fail(abort.signal.reason), { once: true });
    });
    // A streamed response can be closed after this method has returned, so avoid an unhandled
    // rejection.
    left.catch(() => undefined);
    try {
      const pendingRead =
        'attempt' in call
          ? call.attempt(host, abort.signal)
          : this.#send(call, host, abort, timeout);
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
      timeout.end();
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
    timeout: AttemptTimeout,
  ): Promise<T> {
    const { method, path, body, headers, kind, isLong, read } = call;
    const response = await host.send({
      method,
      path,
      call,
      signal: abort.signal,
      isRepeatable: kind !== 'other',
      onSent: (bytes) => {
        timeout.onSent(bytes);
        call.onSent?.(bytes);
      },
      ...(isLong === undefined ? {} : { isLong }),
      ...(headers === undefined ? {} : { headers: headers(host) }),
      ...(body === undefined ? {} : { body }),
    });
    const chunks = 'idleMs' in call ? timeout.watch(response.chunks) : response.chunks;
    return read({ ...response, chunks }, host, () => abort.abort(), timeout.extend);
  }

  /**
   * Polls `/livez` during a call that may take hours, and aborts the call if the host stops
   * responding. A host that hangs or loses power does not close its connections.
   * @returns a function that stops the polling.
   */
  #watchLiveness(host: Host, end: (error: BzzzError) => void, attempt: AttemptTimeout): () => void {
    const { clock } = this.#deps;
    const stopped = new AbortController();
    const check = async (): Promise<void> => {
      const timeout = new AbortController();
      const timer = clock.after(LIVENESS.timeoutMs, () => timeout.abort());
      const stopListening = onAbort(() => timeout.abort(), stopped.signal);
      try {
        const request = { method: 'GET', path: '/livez', signal: timeout.signal } as const;
        const { chunks } = await host.send({ ...request, isRepeatable: true });
        for await (const _ of chunks);
        timer();
        attempt.onAlive();
        schedule(LIVENESS.intervalMs);
      } catch {
        // Treat any failed poll as a timeout. If the connection broke, the call fails by itself
        // anyway.
        if (!stopped.signal.aborted) end(silentHostError(host.name));
      } finally {
        timer();
        stopListening();
      }
    };
    let cancel = (): void => undefined;
    const schedule = (ms: number): void => {
      if (!stopped.signal.aborted) cancel = clock.after(ms, () => void check());
    };
    schedule(Math.min(LIVENESS.intervalMs, attempt.firstCheckMs));
    return () => {
      stopped.abort();
      cancel();
    };
  }

  #set(index: number, change: (load: HostLoad) => HostLoad): void {
    this.#loads[index] = change(this.#loads[index] ?? UNKNOWN_LOAD);
  }
}

const silentHostError = (name: string): BzzzError =>
  new BzzzError('TIMEOUT', `${name} has stopped responding`, {
    why: 'the host is overloaded, suspended or cut off, and may still complete the request',
    hint: 'check `bzzz status` on that host',
    details: { silent: true, sent: true },
  });

const noHostError = (hosts: readonly Host[]): BzzzError =>
  new BzzzError('DAEMON_UNREACHABLE', 'no daemon is available for this request', {
    why: `no endpoint can serve the request (${hosts.map(({ name }) => name).join(', ') || 'none'})`,
    hint: 'add a suitable host to the `endpoints` option',
    details: { sent: false },
  });

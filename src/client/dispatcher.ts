/**
 * Dispatches calls to daemons, with load balancing, failover and retries, for the client library and
 * the command line. A call tries each eligible host once per *round*, backs off between rounds, and
 * ends at the caller's timeout. host-pool.ts chooses the host, and queues the calls of a burst.
 * batcher.ts sends those that start together as one request.
 * @module
 */
import { backoff } from '../base/backoff.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { pause } from '../base/pause.ts';
import type { Clock } from '../base/ports.ts';
import { MAX_SHARED_WAIT_MS, RETRY_AFTER_STEP_MS, retryAfterMs } from '../base/retry-after.ts';
import { type AttemptTimeout, attemptTimeout } from './attempt-timeout.ts';
import { ALONE, Batcher, incompleteError } from './batcher.ts';
import type { Host, HostRequest, HostResponse } from './host.ts';
import { HostPool, type Slot } from './host-pool.ts';
import {
  APPROVAL_FLOW,
  type Flow,
  isUniform,
  LANE_LIMITS,
  type Lane,
  type LaneCall,
  laneOf,
  MAX_CALLS,
} from './lanes.ts';
import { Liveness, type PollListener } from './liveness.ts';
import type { HostLoad, Outcome } from './load-balancer.ts';
import { OverdueAttempts, type Overtime } from './overdue-attempts.ts';
import type { ReachabilityEvent } from './reachability.ts';
import {
  type CallKind,
  chooseWriteError,
  isApprovalBacklog,
  isHostError,
  isLagging,
  isOutcomeUnknown,
  isOutdated,
  isOverloaded,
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
  /** The id of a host to try first, unless it is failing or slow. */
  readonly preferred?: string | undefined;
}

/** What failover needs to know about a call. */
interface Dispatched extends HostChoice, LaneCall {
  /** The key that signs or decrypts. */
  readonly key?: string | undefined;
  /** Whether the call may run for hours, and so needs liveness checks. */
  readonly isLong?: boolean;
  /** Timeout of the whole call, including retries. */
  readonly timeoutMs: number;
  /** Whether the caller has set no deadline. Time in a queue then counts only while it stands still. */
  readonly isPatient?: boolean;
  /** Overrides the dispatcher's option. */
  readonly retryAttempts?: number;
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

/** Runs a call. If no daemon responds, `fallback` may supply the result instead. */
export type RunCall = <T>(call: Call<T>, fallback?: () => Promise<T | undefined>) => Promise<T>;

export interface Call<T> extends Dispatched, Pick<HostRequest, 'onSent'> {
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
  /** Runs its argument once the calls that are ready now have been made. Without it, nothing is batched. */
  readonly defer?: ((work: () => void) => void) | undefined;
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
  /** Reports a queue that stands still. */
  readonly warn?: ((text: string) => void) | undefined;
}

/**
 * A call's remaining time is divided among the hosts not yet tried, but each gets at least this.
 * See overdue-attempts.ts for what happens afterwards.
 */
export const MIN_ATTEMPT_MS = 250;
/** Hosts without a connection are raced, so time is reserved for at most this many of them. */
const MAX_RACED_SHARES = 4;
/** Further calls queue at their host without a race. Each race takes memory and CPU time. */
const MAX_RACES = 1_024;
const FIRST_BACKOFF_MS = 50;
const MAX_BACKOFF_MS = 1_000;
/**
 * Retry throttling, as in gRPC. Another round after `BUSY` costs a token, and a completed call earns
 * a tenth of one, so retries add little to the load of an overloaded cluster. A round that is repeated
 * because a working host was slow to accept a connection is free.
 */
const RETRY_TOKENS = { max: 32, perCall: 0.1 } as const;
/** A connection that takes this long to fail has timed out. */
const SLOW_DIAL_MS = 1_000;

type Attempt<T> =
  | { readonly value: T }
  | {
      readonly error: BzzzError;
      readonly isResent?: boolean;
      /** The time before which the host has asked not to be tried again. */
      readonly retryAt?: number | undefined;
    };

/** What the transport reports during an attempt. */
interface Exchange {
  isResent: boolean;
  retryAfter?: unknown;
}

/** The deadlines of a call, on the monotonic clock. */
interface Deadlines {
  /** Time in a queue postpones it for a patient call. */
  end: number;
  /** When the timeout that the daemon was given ends. */
  readonly daemonEnd: number;
  /** Aborts when the call has ended, as through an overdue attempt. */
  readonly signal?: AbortSignal | undefined;
}

export class Dispatcher {
  readonly #options: DispatcherOptions;
  readonly #deps: DispatcherDeps;
  readonly #pool: HostPool;
  readonly #liveness: Liveness[] = [];
  readonly #batchers: Batcher[] = [];
  /** The calls that must stay out of batches. A copy with a flag would get a new operation ID. */
  readonly #alone = new WeakSet<Dispatched>();
  /** The calls that may wait for approvers. A host refuses other key operations that would. */
  readonly #waiting = new WeakSet<Dispatched>();
  /** Each host's error from its latest call, if that call failed. */
  readonly #errors: (BzzzError | undefined)[] = [];
  /** The number of calls that have not ended. */
  readonly #calls = new Map<Lane, number>();
  /** Shared, because capturing a stack for each call of a large burst would stall the running ones. */
  #queueFull: BzzzError | undefined;
  #races = 0;
  #retryTokens: number = RETRY_TOKENS.max;
  /** The host that has served a sticky dispatcher. */
  #current: number | undefined;

  constructor(options: DispatcherOptions, deps: DispatcherDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#pool = new HostPool(
      deps.hosts,
      deps.clock,
      (text) => deps.warn?.(text),
      (flow, index) => this.#batchers[index]?.accepts(flow) === true,
    );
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
    return this.#pool.loads;
  }

  /**
   * Runs a call, with failover and retries.
   * @throws the error that a host responded with, or the most telling one if no host could serve the
   * call; BUSY if too many calls are queued; INTERRUPTED if the caller's signal aborts.
   */
  run<T>(call: AnyCall<T>): Promise<T> {
    return this.#admit(call, (flow) => {
      // A sticky dispatcher must know which host has served it.
      const mayHedge = isUniform(flow.lane) && flow.lane !== 'key' && !this.#options.isSticky;
      if (!mayHedge || 'attempt' in call) return this.#rounds(call, flow);
      const overdue = new OverdueAttempts<Attempt<T>>(
        (one) =>
          'value' in one ||
          (one.error !== ALONE && this.#outcomeOf(call, one.error) === 'responded'),
      );
      return this.#rounds(call, flow, overdue).finally(() => overdue.end());
    });
  }

  /**
   * Sends a call to one host, without retries.
   * @throws that host's error.
   */
  runOn<T>(index: number, call: Call<T>): Promise<T> {
    return this.#admit(call, async (flow) => {
      const since = this.#deps.clock.now();
      const deadlines = this.#deadlinesOf(call);
      const slot = await this.#enter(call, flow, index, deadlines);
      if (typeof slot === 'string') throw this.#queueError(call, flow, index, since);
      const limitMs = call.timeoutMs - (call.isPatient ? 0 : slot.waitedMs);
      this.#alone.add(call);
      this.#waiting.add(call);
      const attempt = await this.#attempt(call, index, slot, limitMs);
      if ('error' in attempt) throw attempt.error;
      return attempt.value;
    });
  }

  async #admit<T>(call: Dispatched, work: (flow: Flow) => Promise<T>): Promise<T> {
    const lane = laneOf(call);
    const count = (change: number) => this.#calls.set(lane, (this.#calls.get(lane) ?? 0) + change);
    if (this.#calls.get(lane) === MAX_CALLS) {
      this.#queueFull ??= queueFullError();
      throw this.#queueFull;
    }
    count(1);
    try {
      return await work({ lane, key: lane === 'key' ? call.key : undefined });
    } finally {
      count(-1);
    }
  }

  #deadlinesOf({ timeoutMs, daemonMs = Number.POSITIVE_INFINITY }: Dispatched): Deadlines {
    const now = this.#deps.clock.now();
    return { end: now + timeoutMs, daemonEnd: now + daemonMs };
  }

  /** Returns the time after which a host's response is final. With tokens, each host gets the full time. */
  #expiryOf({ daemonEnd }: Deadlines): number {
    return this.#deps.anyHost ? daemonEnd : Number.POSITIVE_INFINITY;
  }

  async #rounds<T>(
    call: AnyCall<T>,
    flow: Flow,
    overdue?: OverdueAttempts<Attempt<T>>,
  ): Promise<T> {
    const { clock, closed, report, anyHost, updateHosts } = this.#deps;
    anyHost?.check(call.method, call.path);
    const { retryAttempts = this.#options.retryAttempts } = call;
    const since = clock.now();
    const deadlines = { ...this.#deadlinesOf(call), signal: overdue?.signal };
    const updating = updateHosts?.();
    // The update can wait for a hung host, and a lock would expire meanwhile.
    if (updating && flow.lane !== 'lease') await this.#waitFor(updating, call);
    let attempt: Attempt<T>;
    const failures: BzzzError[] = [];
    const reported = (last: BzzzError): BzzzError => {
      if (call.kind === 'write') return chooseWriteError(last, failures);
      const wasSent = call.kind === 'sign' && failures.some(isOutcomeUnknown);
      return wasSent && last.details.sent === false ? last.withDetails({ sent: true }) : last;
    };
    for (let round = 0, retries = 0; ; round++) {
      const errors: BzzzError[] = [];
      const retryTimes: number[] = [];
      const last = await this.#round(call, flow, deadlines, errors, retryTimes, overdue);
      failures.push(...errors);
      attempt = overdue?.result ?? last;
      if ('value' in attempt || !shouldFailOver(call.kind, attempt.error)) break;
      const { error } = attempt;
      if (last.allRefused && !report('refused')) break;
      // Keep asking a lagging host, but leave each host enough time to respond. Otherwise the last
      // round would time out, and hide the cause.
      const isWaiting = isLagging(error);
      // A call that got no connection to a working host has not had its turn there, so it queues
      // again without using up a retry. This ends when the host stops completing other calls.
      const isRequeued = isOverloaded(error) && errors.some(isSlowDialError);
      if (!isWaiting && !isRequeued && retries++ >= retryAttempts) break;
      if (error.details.queued === true || isApprovalBacklog(error)) break;
      const end = deadlines.end - (isWaiting ? MIN_ATTEMPT_MS : 0);
      const lastStart = Math.min(this.#expiryOf(deadlines), end);
      const inTime = retryTimes.filter((at) => at - RETRY_AFTER_STEP_MS < lastStart);
      const haveAllAsked = retryTimes.length > 0 && retryTimes.length === errors.length;
      // Every host has asked for more time than the call has.
      if (haveAllAsked && inTime.length === 0) break;
      // `#errorOf` may have chosen another call's BUSY. A failed connection puts no load on a host.
      const wasRefused = isOverloaded(error) && errors.some(isOverloaded);
      if (wasRefused && !isRequeued && !this.#takeRetryToken()) break;
      const latest = haveAllAsked ? Number.POSITIVE_INFINITY : clock.now() + MAX_SHARED_WAIT_MS;
      const retryAt = inTime.length > 0 ? Math.min(...inTime, latest) : undefined;
      const signals = [call.signal, deadlines.signal];
      if (!(await this.#backOff(round + 1, retryAt, lastStart, signals))) break;
    }
    if (overdue && !overdue.isFinal(attempt)) {
      await overdue.settle(clock, deadlines.end);
      const isAborted = closed.aborted || call.signal?.aborted;
      attempt = overdue.result ?? (isAborted ? { error: interrupted() } : attempt);
    }
    if ('value' in attempt) {
      this.#retryTokens = Math.min(RETRY_TOKENS.max, this.#retryTokens + RETRY_TOKENS.perCall);
      report('responded');
      return attempt.value;
    }
    const { error } = attempt;
    if (shouldFailOver(call.kind, error)) {
      // A cluster that is merely overloaded must not trip the circuit breaker.
      const isServing = isOverloaded(error) || this.#hasCompleted(since);
      if (isUnavailable(error) && !isServing) report('failed');
    } else if (!isUnavailable(error) && error.code !== 'INTERRUPTED') report('responded');
    throw reported(error);
  }

  #takeRetryToken(): boolean {
    const hasToken = this.#retryTokens >= 1;
    if (hasToken) this.#retryTokens--;
    return hasToken;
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
   * @param retryAt the time that a host has asked for. The backoff starts then, so that clients which
   * were refused together do not return together.
   * @returns false if no time is left.
   */
  async #backOff(
    round: number,
    retryAt: number | undefined,
    end: number,
    signals: readonly (AbortSignal | undefined)[],
  ): Promise<boolean> {
    const { clock, jitter, closed } = this.#deps;
    const now = clock.now();
    const ms = backoff(round, FIRST_BACKOFF_MS, MAX_BACKOFF_MS) * (0.5 + jitter() / 2);
    if (now + ms >= end) return false;
    // A round without enough time would time out, and hide the refusal.
    const until = Math.min((retryAt ?? now) + ms, end - MIN_ATTEMPT_MS);
    const over = new AbortController();
    const stopListening = onAbort(() => over.abort(), ...signals, closed);
    await pause(clock, Math.max(ms, until - now), over.signal);
    stopListening();
    return true;
  }

  /**
   * Tries one host after another until one responds.
   * @param errors receives the error of each attempt.
   * @param retryTimes receives the time that each host has asked for, if it did.
   */
  async #round<T>(
    call: AnyCall<T>,
    firstFlow: Flow,
    deadlines: Deadlines,
    errors: BzzzError[],
    retryTimes: number[],
    overdue: OverdueAttempts<Attempt<T>> | undefined,
  ): Promise<Attempt<T> & { readonly allRefused: boolean }> {
    const { hosts, clock } = this.#deps;
    const { isSticky = false } = this.#options;
    const { isEligible = () => true, kind } = call;
    const left = new Set(
      hosts.flatMap((host, index) => (isEligible(host) && !host.isRemoved ? [index] : [])),
    );
    const isEveryHost = hosts.every(({ isRemoved }, index) => isRemoved || left.has(index));
    let flow = this.#waiting.has(call) ? APPROVAL_FLOW : firstFlow;
    let { preferred } = call;
    const pick = (): number | undefined => this.#pick({ preferred }, flow, left);
    const first = pick();
    /** Set while the call has left a queue without starting. */
    let queueError: BzzzError | undefined;
    const allRefused = (): boolean => isEveryHost && errors.every(isDialFailure);
    for (let best = first; best !== undefined && !overdue?.result; best = pick()) {
      const { end } = deadlines;
      const expiry = this.#expiryOf(deadlines);
      const last = errors.at(-1);
      const lastStart = last && isSticky ? end - MIN_ATTEMPT_MS : end;
      if (clock.now() >= (last && !isUnavailable(last) ? Math.min(lastStart, expiry) : lastStart)) {
        // The previous host has used up the time, so the next call starts with another.
        this.#stayWith(best, first);
        break;
      }
      const isRaced =
        left.size > 1 && hosts[best]?.isConnected === false && this.#races < MAX_RACES;
      const winner = (isRaced && (await this.#race(call, flow, left, deadlines))) || {
        value: best,
      };
      if ('errors' in winner) {
        errors.push(...winner.errors);
        break;
      }
      const index = winner.value;
      const since = clock.now();
      const shouldMove = (isStuck: boolean): boolean => {
        const to = pick() ?? index;
        return to !== index && (isSticky || this.#pool.shouldMove(flow, index, to, isStuck));
      };
      const slot = await this.#enter(call, flow, index, deadlines, () => shouldMove(true));
      const hasWaited = typeof slot === 'string' || slot.waitedMs > 0;
      const isLate = slot === 'expired' || (hasWaited && clock.now() >= deadlines.end);
      if (typeof slot === 'string' || isLate || (hasWaited && shouldMove(false))) {
        if (typeof slot !== 'string') slot.release();
        queueError = this.#queueError(call, flow, index, since);
        if (isLate) break;
        continue;
      }
      queueError = undefined;
      const leftMs = deadlines.end - clock.now();
      const raced = [...left].filter((one) => hosts[one]?.isConnected === false).length;
      const shares = left.size - Math.max(0, raced - MAX_RACED_SHARES);
      // Signing can take hours, so one host gets all the time. Other calls leave time for the
      // next hosts.
      const share = kind === 'sign' ? leftMs : Math.max(MIN_ATTEMPT_MS, leftMs / shares);
      left.delete(index);
      // Progress reports must come from the host that has the session.
      if (isSticky && kind === 'sign') this.#current = index;
      const isWatched = call.isLong && (!isSticky || left.size > 0);
      const startedAt = clock.now();
      const isHeldUp = (pollMs: number): boolean =>
        kind === 'sign' && left.size > 0 && this.#pool.isHeldUp(flow, index, startedAt, pollMs);
      const start = (overtime?: Overtime): Promise<Attempt<T>> =>
        this.#attempt(call, index, slot, Math.min(leftMs, share), isWatched, isHeldUp, overtime);
      const attempt: Attempt<T> = await (overdue?.run(start) ?? start());
      if ('value' in attempt) {
        this.#stayWith(index, first);
        return { ...attempt, allRefused: false };
      }
      const { error } = attempt;
      const mustWait = this.#mustWait(call, error);
      if (mustWait) {
        this.#waiting.add(call);
        [flow, preferred] = [APPROVAL_FLOW, hosts[index]?.id];
      }
      if (mustWait || error === ALONE) {
        this.#alone.add(call);
        // The batch may have run, so the call must not count as unsent if its next attempt fails.
        if (attempt.isResent) errors.push(incompleteError(`${hosts[index]?.name}`));
        left.add(index);
        queueError = this.#queueError(call, flow, index, since);
        continue;
      }
      errors.push(error);
      if (attempt.retryAt !== undefined) retryTimes.push(attempt.retryAt);
      if (!this.#leavesToOthers(call, error)) {
        this.#stayWith(index, first);
        return { error, allRefused: allRefused() };
      }
    }
    if (queueError) errors.push(queueError);
    return { error: this.#errorOf(errors), allRefused: allRefused() };
  }

  /** A call that sends its own request also decides for itself whether to wait. */
  #mustWait(call: AnyCall<unknown>, { details }: BzzzError): boolean {
    return details.needsApproval === true && !('attempt' in call) && !this.#waiting.has(call);
  }

  #leavesToOthers({ kind, method, path }: Dispatched, error: BzzzError): boolean {
    return (
      shouldFailOver(kind, error) ||
      needsOtherHost(kind, path, error) ||
      this.#deps.anyHost?.isRefusal(method, path, error) === true
    );
  }

  /** Waits for the call's turn on a host. Commands limit their own concurrency, and never wait. */
  async #enter(
    call: AnyCall<unknown>,
    flow: Flow,
    index: number,
    deadlines: Deadlines,
    shouldMove?: () => boolean,
  ): ReturnType<HostPool['enter']> {
    const { clock, closed } = this.#deps;
    const { isPatient = false, signal } = call;
    const since = clock.now();
    const { end, daemonEnd } = deadlines;
    const ms = (daemonEnd > since ? Math.min(daemonEnd, end) : end) - since;
    const signals = [signal, closed, deadlines.signal];
    const patience = { ms, isExtensible: isPatient, signals, shouldMove };
    const slot = await this.#pool.enter(flow, index, 'attempt' in call ? undefined : patience);
    if (isPatient && slot !== 'expired')
      deadlines.end += slot === 'moved' ? clock.now() - since : slot.waitedMs;
    return slot;
  }

  /** Explains why a call that was queued at `since` got no turn. */
  #queueError({ signal }: Dispatched, { lane }: Flow, index: number, since: number): BzzzError {
    const { hosts, clock, closed } = this.#deps;
    if (closed.aborted || signal?.aborted) return interrupted();
    const last = this.#errors[index];
    if (last && isUnavailable(last) && !isOverloaded(last) && !this.#hasCompleted(since))
      return last.withDetails({ sent: false });
    return queueTimeoutError(hosts[index]?.name, lane, clock.now() - since);
  }

  /** Whether any host has completed a call after that time. */
  #hasCompleted(since: number): boolean {
    return this.#liveness.some(({ completedAt }) => completedAt > since);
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

  #pick({ preferred }: HostChoice, flow: Flow, among: ReadonlySet<number>): number | undefined {
    if (this.#options.isSticky)
      return [this.#current, ...among].find((one) => among.has(one ?? -1));
    return this.#pool.pick(flow, among, preferred);
  }

  async #race(
    call: Dispatched,
    flow: Flow,
    candidates: ReadonlySet<number>,
    { end, signal }: Deadlines,
  ): Promise<{ readonly value: number } | { readonly errors: readonly BzzzError[] } | undefined> {
    const { race, clock, closed } = this.#deps;
    const track = (index: number, connecting: Promise<unknown>): Promise<void> => {
      const since = clock.now();
      return this.#pool.track(flow, index, connecting).catch((thrown: unknown) => {
        this.#errors[index] = this.#diagnose(index, toBzzzError(thrown), since);
        throw this.#errors[index];
      });
    };
    this.#races++;
    const winner = await race?.({
      candidates,
      pickBest: (among) => this.#pick(call, flow, among),
      current: this.#current,
      limitMs: end - clock.now(),
      signals: [call.signal, closed, signal],
      track,
    }).then(
      (value) => ({ value }),
      (thrown) => ({
        errors: (thrown instanceof AggregateError ? thrown.errors : [thrown]).map((one) =>
          toBzzzError(one),
        ),
      }),
    );
    this.#races--;
    return winner;
  }

  /** A host that completes other calls while a connection to it times out is busy, not unreachable. */
  #diagnose(index: number, error: BzzzError, since: number): BzzzError {
    const { hosts, clock } = this.#deps;
    const isSlowDial = isDialFailure(error) && clock.now() - since >= SLOW_DIAL_MS;
    const isWorking = (this.#liveness[index]?.completedAt ?? since) > since;
    return isSlowDial && isWorking ? slowDialError(`${hosts[index]?.name}`, error) : error;
  }

  /** Runs a call on one host, and releases its slot. */
  async #attempt<T>(
    call: AnyCall<T>,
    index: number,
    slot: Slot,
    limitMs: number,
    isWatched = call.isLong,
    isHeldUp?: (pollMs: number) => boolean,
    overtime?: Overtime,
  ): Promise<Attempt<T>> {
    const { hosts, clock, closed, defer } = this.#deps;
    const host = hosts[index];
    const signals = [call.signal, closed, overtime?.signal];
    if (host === undefined || host.isRemoved || signals.some((one) => one?.aborted)) {
      slot.release();
      return { error: host?.isRemoved === true || !host ? noHostError(hosts) : interrupted() };
    }
    this.#liveness[index] ??= new Liveness(host, clock);
    const liveness = this.#liveness[index];
    if (defer) this.#batchers[index] ??= new Batcher(host, clock, defer);
    const batcher = this.#alone.has(call) ? undefined : this.#batchers[index];
    const abort = new AbortController();
    let abortError: BzzzError | undefined;
    const end = (error: BzzzError): void => {
      abortError ??= error;
      abort.abort(abortError);
    };
    let timedOut: BzzzError | undefined;
    const onTimeout = (error: BzzzError): void => {
      timedOut = error;
      if (overtime) overtime.begin(error);
      else end(error);
    };
    const stopListening = onAbort(() => end(timedOut ?? interrupted()), ...signals);
    const since = clock.now();
    const timeout = attemptTimeout(
      clock,
      host.name,
      call,
      'attempt' in call ? undefined : limitMs,
      onTimeout,
    );
    let pollMs = 0;
    const onPoll: PollListener = (isAlive, tookMs) => {
      pollMs = Math.max(pollMs, tookMs);
      if (isAlive && !isHeldUp?.(pollMs)) timeout.onAlive();
      else end(silentHostError(host.name));
    };
    const stopWatching = isWatched ? liveness.watch(onPoll, timeout.firstCheckMs) : undefined;
    // A streamed response keeps its connection, and so its slot, after this method has returned.
    const isStreamed = call.isStream === true || laneOf(call) === 'download';
    const body = isStreamed ? new AbortController() : undefined;
    const exchange: Exchange = { isResent: false };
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
          : this.#send(call, host, batcher, abort, timeout, slot, body, exchange);
      const value = await Promise.race([pendingRead, left]);
      this.#errors[index] = undefined;
      liveness.completedAt = clock.now();
      if (body === undefined || 'attempt' in call) slot.release('responded');
      else void whenAborted(abort.signal, body.signal).then(() => slot.release('responded'));
      return { value };
    } catch (thrown) {
      const { isResent, retryAfter } = exchange;
      let error = abortError ?? toBzzzError(thrown);
      if (error === ALONE || this.#mustWait(call, error)) {
        slot.release();
        return { error, isResent };
      }
      error = this.#diagnose(index, error, since);
      // The host has refused only the second copy of the request.
      if (isResent && call.kind !== 'read' && (isHostError(error) || isOutdated(error)))
        error = error.withDetails({ sent: true });
      this.#errors[index] = error;
      const outcome = this.#outcomeOf(call, error);
      if (outcome === 'responded' || outcome === 'refused') liveness.completedAt = clock.now();
      slot.release(outcome, error);
      const waitMs = Math.max(
        retryAfterMs(retryAfter, clock.wallMs()),
        Number(error.details.waitMs) || 0,
      );
      return { error, retryAt: waitMs > 0 ? clock.now() + waitMs : undefined };
    } finally {
      timeout.end();
      stopWatching?.();
      stopListening();
    }
  }

  #outcomeOf(call: Dispatched, error: BzzzError): Outcome {
    if (error.code === 'INTERRUPTED') return 'cancelled';
    if (isApprovalBacklog(error)) return 'refused';
    if (isHostError(error) || isUnavailable(error)) return 'failed';
    return this.#leavesToOthers(call, error) ? 'refused' : 'responded';
  }

  /** @param body is aborted when the response has been read. */
  async #send<T>(
    call: Call<T>,
    host: Host,
    batcher: Batcher | undefined,
    abort: AbortController,
    timeout: AttemptTimeout,
    slot: Slot,
    body: AbortController | undefined,
    exchange: Exchange,
  ): Promise<T> {
    const { method, path, headers, kind, read } = call;
    const request: HostRequest = {
      method,
      path,
      call,
      signal: abort.signal,
      isRepeatable: kind !== 'other',
      noWait: slot.flow.lane === 'key' && !this.#waiting.has(call),
      onResend: () => {
        exchange.isResent = true;
      },
      onSent: (bytes) => {
        timeout.onSent(bytes);
        slot.progress();
        call.onSent?.(bytes);
      },
      ...(headers === undefined ? {} : { headers: headers(host) }),
      ...(call.body === undefined ? {} : { body: call.body }),
    };
    const response = await (batcher?.send(request, slot) ?? host.send(request));
    exchange.retryAfter = response.headers?.['retry-after'];
    const watched = 'idleMs' in call ? timeout.watch(response.chunks) : response.chunks;
    const chunks = body ? tracked(watched, call.isStream ? undefined : slot, body) : watched;
    const progress = (): void => {
      timeout.extend();
      slot.progress();
    };
    return read({ ...response, chunks }, host, () => abort.abort(), progress);
  }
}

/** Reports each chunk as progress, and aborts `end` after the last. */
async function* tracked<T>(
  chunks: AsyncIterable<T>,
  slot: Slot | undefined,
  end: AbortController,
): AsyncGenerator<T> {
  try {
    for await (const chunk of chunks) {
      slot?.progress();
      yield chunk;
    }
  } finally {
    end.abort();
  }
}

const whenAborted = (...signals: readonly AbortSignal[]): Promise<void> =>
  new Promise((done) => void onAbort(done, ...signals));

const isDialFailure = ({ code, details }: BzzzError): boolean =>
  code === 'DAEMON_UNREACHABLE' && details.sent === false;

const slowDialError = (name: string, cause: BzzzError): BzzzError =>
  new BzzzError('BUSY', `${name} is too busy to accept another connection`, {
    why: 'the connection timed out, while the host was completing other calls',
    details: { sent: false, endpoint: name },
    cause,
  });

const isSlowDialError = ({ code, cause }: BzzzError): boolean =>
  code === 'BUSY' && cause instanceof BzzzError && isDialFailure(cause);

const queueFullError = (): BzzzError =>
  new BzzzError('BUSY', `this client already has ${MAX_CALLS} such calls in progress`, {
    hint: 'wait for some to finish',
    details: { sent: false, queued: true },
  });

const queueTimeoutError = (name: string | undefined, lane: Lane, ms: number): BzzzError =>
  new BzzzError('BUSY', `the call got no turn on ${name} within ${Math.round(ms)} ms`, {
    why:
      lane === 'stream'
        ? `a client opens at most ${LANE_LIMITS.stream} streams to each host`
        : 'the calls before it in the queue have not finished',
    hint: 'make fewer calls at once, or increase the `timeoutMs` option',
    details: { sent: false, queued: true },
  });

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

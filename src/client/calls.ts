/**
 * Dispatches the client's calls to daemons, with load balancing, failover and retries. A call tries
 * each eligible host once per *round*, backs off between rounds, and ends at the caller's timeout.
 * @module
 */
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { pause } from '../base/pause.ts';
import type { Clock } from '../base/ports.ts';
import type { Host, HostAnswer, HostRequest } from './host.ts';
import { begun, finished, type HostLoad, isResting, pickHost, UNKNOWN_LOAD } from './picking.ts';
import type { PresenceEvent } from './presence.ts';
import { type CallKind, goesOn, isAway, isUnfit } from './repeating.ts';
import { onAbort } from './signals.ts';

export interface Call<T> extends Pick<HostRequest, 'method' | 'path' | 'body' | 'isLong'> {
  readonly kind: CallKind;
  readonly headers?: (host: Host) => Readonly<Record<string, string>>;
  /** Timeout of the whole call, including retries. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Selects the hosts that may serve the call. @default all hosts */
  readonly mayAsk?: (host: Host) => boolean;
  /** The id of a host to try first, unless it is cooling down after failures. */
  readonly first?: string | undefined;
  /**
   * Converts a response to the call's result, or throws its error.
   * @param close closes a response that is still being read after this function has returned.
   */
  readonly read: (answer: HostAnswer, host: Host, close: () => void) => Promise<T>;
}

export interface CallsOptions {
  /** Number of additional rounds over all hosts if no host responds in the first. */
  readonly retryAttempts: number;
}

/** A race to connect to one of several hosts, which are identified by index. */
export interface HostRace {
  readonly candidates: ReadonlySet<number>;
  /** Returns the host that the call prefers among the given ones. */
  readonly takeBest: (among: ReadonlySet<number>) => number | undefined;
  readonly limitMs: number;
  readonly signals: readonly (AbortSignal | undefined)[];
  /** Counts a connection attempt in its host's load. */
  readonly track: (place: number, connecting: Promise<unknown>) => Promise<void>;
}

export interface CallsDeps {
  readonly hosts: readonly Host[];
  /** Returns the first host to connect. Required if any host can have `isConnected: false`. */
  readonly race?: ((race: HostRace) => Promise<number>) | undefined;
  readonly clock: Clock;
  /** Aborts all calls. */
  readonly ended: AbortSignal;
  /** Returns a random number from 0 to 1, so that clients do not retry in lockstep. */
  readonly chance: () => number;
  /**
   * Reports whether a call reached any host.
   * @returns false if further rounds are pointless.
   */
  readonly notice: (event: PresenceEvent) => boolean;
}

/** The minimum time that each of several hosts gets, in ms. */
const SHARE_MS = 250;
const FIRST_PAUSE_MS = 50;
const LONGEST_PAUSE_MS = 1_000;
/** Interval and timeout of the liveness check during a long call. */
const LOOK_MS = 5_000;

type Attempt<T> = { readonly value: T } | { readonly error: BzzzError };

export class Calls {
  readonly #options: CallsOptions;
  readonly #deps: CallsDeps;
  readonly #loads: HostLoad[];
  /** Each host's error from its latest call, if that call failed. */
  readonly #errors: (BzzzError | undefined)[] = [];

  constructor(options: CallsOptions, deps: CallsDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#loads = deps.hosts.map(() => UNKNOWN_LOAD);
  }

  get hosts(): readonly Host[] {
    return this.#deps.hosts;
  }

  get ended(): AbortSignal {
    return this.#deps.ended;
  }

  /** The error of a host that was running but busy at its latest call. */
  get busy(): BzzzError | undefined {
    return this.#errors.find((error) => error?.code === 'BUSY');
  }

  get loads(): readonly HostLoad[] {
    return this.#loads;
  }

  /**
   * Runs a call, with failover and retries.
   * @throws the error that a host responded with, or the last error if no host could serve the
   * call; INTERRUPTED if the caller's signal aborts.
   */
  async run<T>(call: Call<T>): Promise<T> {
    const { clock, notice } = this.#deps;
    const end = clock.now() + call.timeoutMs;
    let error: BzzzError | undefined;
    for (let round = 0; round <= this.#options.retryAttempts; round++) {
      if (round > 0 && !(await this.#waitFor(round, end, call.signal))) break;
      const tried = await this.#round(call, end);
      if ('value' in tried) {
        notice('answered');
        return tried.value;
      }
      error = tried.error;
      if (!goesOn(call.kind, error)) {
        if (!isAway(error) && error.code !== 'INTERRUPTED') notice('answered');
        throw error;
      }
      if (tried.areAllShut && !notice('refused')) break;
    }
    if (error === undefined || isAway(error)) notice('failed');
    throw error ?? tooLate('the hosts', call.timeoutMs);
  }

  /**
   * Sends a call to one host, without retries.
   * @throws that host's error.
   */
  async ask<T>(place: number, call: Call<T>): Promise<T> {
    const tried = await this.#attempt(call, place, call.timeoutMs);
    if ('value' in tried) return tried.value;
    throw tried.error;
  }

  /**
   * Waits before the next round.
   * @returns false if no time is left.
   */
  async #waitFor(round: number, end: number, signal?: AbortSignal): Promise<boolean> {
    const { clock, chance } = this.#deps;
    const most = Math.min(LONGEST_PAUSE_MS, FIRST_PAUSE_MS * 2 ** round);
    const ms = most * (0.5 + chance() / 2);
    if (clock.now() + ms >= end) return false;
    await pause(clock, ms, signal);
    return true;
  }

  /** Tries one host after another until one responds. */
  async #round<T>(
    call: Call<T>,
    end: number,
  ): Promise<Attempt<T> & { readonly areAllShut: boolean }> {
    const { hosts, clock } = this.#deps;
    const { mayAsk = () => true, kind } = call;
    const left = new Set(hosts.flatMap((host, place) => (mayAsk(host) ? [place] : [])));
    let error = nobody(hosts);
    let areAllShut = left.size === hosts.length;
    while (left.size > 0) {
      const best = this.#pick(call, left);
      if (best === undefined || clock.now() >= end) break;
      const isRaced = left.size > 1 && hosts[best]?.isConnected === false;
      const won = (isRaced && (await this.#race(call, left, end))) || { value: best };
      let tried: Attempt<T>;
      if ('value' in won) {
        const leftMs = end - clock.now();
        // Signing can take hours. All other calls leave time for the next host.
        const share = kind === 'sign' ? leftMs : Math.max(SHARE_MS, leftMs / left.size);
        left.delete(won.value);
        tried = await this.#attempt(call, won.value, Math.min(leftMs, share));
      } else {
        left.clear();
        tried = won;
      }
      if ('value' in tried) return { ...tried, areAllShut: false };
      const { error: last } = tried;
      // An error that a host responded with is more informative than another host's unavailability.
      if (!isUnfit(last) || isUnfit(error)) error = last;
      areAllShut &&= last.code === 'DAEMON_UNREACHABLE' && last.details.sent === false;
      if (!goesOn(kind, last)) return { error: last, areAllShut };
    }
    if (error.code === 'DAEMON_UNREACHABLE') error = this.busy ?? error;
    return { error, areAllShut };
  }

  #pick({ first }: Pick<Call<unknown>, 'first'>, among: ReadonlySet<number>): number | undefined {
    const { hosts, clock } = this.#deps;
    const now = clock.now();
    const isFirst = (one: number): boolean =>
      hosts[one]?.id === first && !isResting(this.#loads[one] ?? UNKNOWN_LOAD, now);
    return (
      pickHost(this.#loads, now, (one) => among.has(one) && isFirst(one)) ??
      pickHost(this.#loads, now, (one) => among.has(one))
    );
  }

  async #race<T>(
    call: Call<T>,
    candidates: ReadonlySet<number>,
    end: number,
  ): Promise<Attempt<number> | undefined> {
    const { race, clock, ended } = this.#deps;
    const track = async (place: number, connecting: Promise<unknown>): Promise<void> => {
      let how: 'failed' | 'left' = 'failed';
      this.#set(place, begun);
      try {
        await connecting;
        how = 'left';
      } catch (thrown) {
        this.#errors[place] = toBzzzError(thrown);
        throw thrown;
      } finally {
        this.#set(place, (load) => finished(load, how, 0, clock.now()));
      }
    };
    return race?.({
      candidates,
      takeBest: (among) => this.#pick(call, among),
      limitMs: end - clock.now(),
      signals: [call.signal, ended],
      track,
    }).then(
      (value) => ({ value }),
      (thrown) => ({ error: toBzzzError(thrown) }),
    );
  }

  async #attempt<T>(call: Call<T>, place: number, limitMs: number): Promise<Attempt<T>> {
    const { hosts, clock, ended } = this.#deps;
    const host = hosts[place];
    if (host === undefined) return { error: nobody(hosts) };
    if (ended.aborted || call.signal?.aborted === true) return { error: interrupted() };
    const abort = new AbortController();
    let ending: BzzzError | undefined;
    const end = (error: BzzzError): void => {
      ending ??= error;
      abort.abort(ending);
    };
    const endListening = onAbort(() => end(interrupted()), call.signal, ended);
    const timer = clock.after(limitMs, () => end(tooLate(host.name, limitMs)));
    const endLooking = call.isLong === true ? this.#lookAfter(host, end) : undefined;
    const since = clock.now();
    this.#set(place, begun);
    let how: 'answered' | 'failed' | 'left' = 'answered';
    const left = new Promise<never>((_, fail) => {
      abort.signal.addEventListener('abort', () => fail(abort.signal.reason), { once: true });
    });
    // A streamed response can be closed after this method has returned, so avoid an unhandled
    // rejection.
    left.catch(() => undefined);
    try {
      const reading = this.#send(call, host, abort);
      const value = await Promise.race([reading, left]);
      this.#errors[place] = undefined;
      return { value };
    } catch (thrown) {
      const error = ending ?? toBzzzError(thrown);
      this.#errors[place] = error;
      how =
        error.code === 'INTERRUPTED' ? 'left' : isUnfit(error) || isAway(error) ? 'failed' : how;
      return { error };
    } finally {
      timer();
      endLooking?.();
      endListening();
      const now = clock.now();
      this.#set(place, (load) => finished(load, how, now - since, now));
    }
  }

  async #send<T>(call: Call<T>, host: Host, abort: AbortController): Promise<T> {
    const { method, path, body, headers, kind, isLong, read } = call;
    const answer = await host.send({
      method,
      path,
      signal: abort.signal,
      isRepeatable: kind !== 'other',
      ...(isLong === undefined ? {} : { isLong }),
      ...(headers === undefined ? {} : { headers: headers(host) }),
      ...(body === undefined ? {} : { body }),
    });
    return read(answer, host, () => abort.abort());
  }

  /**
   * Polls `/livez` during a call that may take hours, and aborts the call if the host stops
   * responding. A host that hangs or loses power does not close its connections.
   * @returns a function that stops the polling.
   */
  #lookAfter(host: Host, end: (error: BzzzError) => void): () => void {
    const { clock } = this.#deps;
    const over = new AbortController();
    const look = async (): Promise<void> => {
      const late = new AbortController();
      const timer = clock.after(LOOK_MS, () => late.abort());
      const endListening = onAbort(() => late.abort(), over.signal);
      try {
        const request = { method: 'GET', path: '/livez', signal: late.signal } as const;
        const { parts } = await host.send({ ...request, isRepeatable: true });
        for await (const _ of parts);
        timer();
        plan();
      } catch {
        // Any other failure also reaches the call itself, so this only matters if the call hangs.
        if (!over.signal.aborted) end(tooLate(host.name, 2 * LOOK_MS));
      } finally {
        timer();
        endListening();
      }
    };
    let cancel = (): void => undefined;
    const plan = (): void => {
      if (!over.signal.aborted) cancel = clock.after(LOOK_MS, () => void look());
    };
    plan();
    return () => {
      over.abort();
      cancel();
    };
  }

  #set(place: number, change: (load: HostLoad) => HostLoad): void {
    this.#loads[place] = change(this.#loads[place] ?? UNKNOWN_LOAD);
  }
}

const interrupted = (): BzzzError => new BzzzError('INTERRUPTED', 'interrupted');

/** `silent` marks an error that the client raised itself because no host responded. */
const tooLate = (who: string, ms: number): BzzzError =>
  new BzzzError('TIMEOUT', `${who} gave no answer within ${Math.round(ms)} ms`, {
    why: 'it may still do what was asked',
    hint: 'try again, or raise the option `timeoutMs`',
    details: { silent: true, sent: true },
  });

const nobody = (hosts: readonly Host[]): BzzzError =>
  new BzzzError('DAEMON_UNREACHABLE', 'no daemon can be asked', {
    why: `of ${hosts.map(({ name }) => name).join(', ') || 'no endpoints'} none can serve this`,
    hint: 'add a host that can to the option `endpoints`',
    details: { sent: false },
  });

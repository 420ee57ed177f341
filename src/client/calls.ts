/**
 * Carries calls out: picks a host for each, repeats what may be repeated, and keeps to the time
 * that the caller gave.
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
  /** For the call with all its repeats. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** @default all hosts */
  readonly mayAsk?: (host: Host) => boolean;
  /** The id of a host that is asked before all others, unless it rests after failures. */
  readonly first?: string | undefined;
  /**
   * Makes the result of an answer, or throws its error.
   * @param close ends an answer that is read on after this function has returned.
   */
  readonly read: (answer: HostAnswer, host: Host, close: () => void) => Promise<T>;
}

export interface CallsOptions {
  /** Further rounds over all hosts, after one in which none answered. */
  readonly retryAttempts: number;
}

/** A race to connect to one of several hosts, which are named by their index. */
export interface HostRace {
  readonly candidates: ReadonlySet<number>;
  /** The host that the call prefers among these. */
  readonly takeBest: (among: ReadonlySet<number>) => number | undefined;
  readonly limitMs: number;
  readonly signals: readonly (AbortSignal | undefined)[];
  /** Counts a connection attempt in the load of its host. */
  readonly track: (place: number, connecting: Promise<unknown>) => Promise<void>;
}

export interface CallsDeps {
  readonly hosts: readonly Host[];
  /** Returns the first host to connect. Needed if any host can be `isConnected: false`. */
  readonly race?: ((race: HostRace) => Promise<number>) | undefined;
  readonly clock: Clock;
  /** Ends all calls. */
  readonly ended: AbortSignal;
  /** From 0 up to 1, so that programs do not repeat in step. */
  readonly chance: () => number;
  /** Gets what each call showed of the hosts. @returns false if further rounds are pointless. */
  readonly notice: (event: PresenceEvent) => boolean;
}

/** The least time for one host of several, ms. */
const SHARE_MS = 250;
const FIRST_PAUSE_MS = 50;
const LONGEST_PAUSE_MS = 1_000;
/** How often a host is looked at that has a long call, and how long that may take. */
const LOOK_MS = 5_000;

type Attempt<T> = { readonly value: T } | { readonly error: BzzzError };

/** The calls of one connector. */
export class Calls {
  readonly #options: CallsOptions;
  readonly #deps: CallsDeps;
  readonly #loads: HostLoad[];
  /** For each host, the error of its latest call, if that failed. */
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

  /** The error of a host that was running but busy when it was last asked. */
  get busy(): BzzzError | undefined {
    return this.#errors.find((error) => error?.code === 'BUSY');
  }

  get loads(): readonly HostLoad[] {
    return this.#loads;
  }

  /**
   * @throws the error of the host that answered; of the last one if none could serve; INTERRUPTED
   * by the caller's signal.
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

  /** Asks one host, once. @throws what it answered. */
  async ask<T>(place: number, call: Call<T>): Promise<T> {
    const tried = await this.#attempt(call, place, call.timeoutMs);
    if ('value' in tried) return tried.value;
    throw tried.error;
  }

  /** @returns false if no time is left. */
  async #waitFor(round: number, end: number, signal?: AbortSignal): Promise<boolean> {
    const { clock, chance } = this.#deps;
    const most = Math.min(LONGEST_PAUSE_MS, FIRST_PAUSE_MS * 2 ** round);
    const ms = most * (0.5 + chance() / 2);
    if (clock.now() + ms >= end) return false;
    await pause(clock, ms, signal);
    return true;
  }

  /** Asks one host after the other, until one has an answer. */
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
        // A signature may take hours; all others leave time for the next host.
        const share = kind === 'sign' ? leftMs : Math.max(SHARE_MS, leftMs / left.size);
        left.delete(won.value);
        tried = await this.#attempt(call, won.value, Math.min(leftMs, share));
      } else {
        left.clear();
        tried = won;
      }
      if ('value' in tried) return { ...tried, areAllShut: false };
      const { error: last } = tried;
      // What a host answered says more than that another one did not.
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
    // An answer that is read on later may be closed when nobody waits here any more.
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
   * Ends a call that may take hours if its host stands still or lost its power, which closes no
   * connection. @returns what ends the looking.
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
        // The call itself knows why, unless it waits in vain.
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

/** `silent`: the client gave up, so nobody answered with this error. */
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

/**
 * Consumes a stream of server-sent events, and reconnects, possibly to another host, when it
 * breaks. Each host numbers its events independently, so the `Last-Event-ID` is tracked per host.
 * @module
 */
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { pause } from '../base/pause.ts';
import type { Clock } from '../base/ports.ts';
import { SseParser } from '../base/sse.ts';
import { checkStatus } from './answers.ts';
import type { Call, Calls } from './calls.ts';
import type { Host, HostAnswer } from './host.ts';
import { isPassing } from './repeating.ts';
import { onAbort } from './signals.ts';

export interface StreamOptions {
  /** Includes the query string. */
  readonly path: string;
  /** The id of the event to resume after. */
  readonly after?: string | undefined;
  /** Whether `after` is also valid on hosts other than the one that issued it. */
  readonly isPortable: boolean;
  /** Whether to reconnect when the daemon ends the stream. */
  readonly isEndless: boolean;
  readonly signal?: AbortSignal | undefined;
  /** How long to keep reconnecting while no host responds, in ms. */
  readonly patienceMs: number;
}

export interface StreamEvent {
  readonly event: string;
  readonly data: unknown;
  readonly id: string | undefined;
}

interface Opened {
  readonly host: Host;
  readonly answer: HostAnswer;
  readonly close: () => void;
}

const OPEN_MS = 5_000;
/** Idle timeout. The daemon sends a heartbeat every 15 s. */
const SILENCE_MS = 40_000;
const PAUSE_MS = 250;

/** Supports a single consumer. */
export class Stream {
  readonly #options: StreamOptions;
  readonly #calls: Calls;
  readonly #clock: Clock;
  /** The last event id from each host. */
  readonly #ids = new Map<string, string>();
  /** False until the first connection, which starts at `after`. */
  #isBegun = false;

  constructor(options: StreamOptions, calls: Calls, clock: Clock) {
    this.#options = options;
    this.#calls = calls;
    this.#clock = clock;
  }

  /**
   * Yields events until the client is closed.
   * @throws a host's permanent error, or the last transient error after `reconnectMs`.
   */
  async *events(): AsyncGenerator<StreamEvent, void, undefined> {
    const { after, isEndless, isPortable, patienceMs, signal } = this.#options;
    let lostAt: number | undefined;
    for (;;) {
      try {
        const opened = await this.#calls.run(this.#call());
        this.#isBegun = true;
        lostAt = undefined;
        if (isPortable && after === undefined) this.#markOthers(opened.host);
        yield* this.#read(opened);
        if (!isEndless) return;
      } catch (thrown) {
        if (this.#calls.ended.aborted) return;
        const error = toBzzzError(thrown);
        const lost = this.#clock.now() - (lostAt ?? this.#clock.now());
        if (!isPassing(error) || lost >= patienceMs || patienceMs === 0) throw error;
      }
      lostAt ??= this.#clock.now();
      await pause(this.#clock, PAUSE_MS, signal);
      if (signal?.aborted === true) throw new BzzzError('INTERRUPTED', 'interrupted');
    }
  }

  /**
   * Records the current position of the other hosts' streams. After a failover the stream resumes
   * from there, so it does not miss the events in between.
   */
  #markOthers(current: Host): void {
    for (const [place, { id }] of this.#calls.hosts.entries()) {
      if (id === current.id || this.#ids.has(id)) continue;
      // If the host does not respond now, its stream will start at the time of the failover.
      void this.#mark(place).catch(() => undefined);
    }
  }

  async #mark(place: number): Promise<void> {
    const opened = await this.#calls.ask(place, this.#call());
    for await (const _ of this.#read(opened, true));
  }

  #call(): Call<Opened> {
    const { path, signal } = this.#options;
    return {
      kind: 'read',
      method: 'GET',
      path,
      timeoutMs: OPEN_MS,
      isLong: true,
      signal,
      headers: (host) => {
        const id = this.#idFor(host);
        return id === undefined ? {} : { 'last-event-id': id };
      },
      read: async (answer, host, close) => {
        await checkStatus(answer);
        return { host, answer, close };
      },
    };
  }

  #idFor(host: Host): string | undefined {
    const { after, isPortable } = this.#options;
    return this.#ids.get(host.id) ?? (isPortable || !this.#isBegun ? after : undefined);
  }

  /** @param positionOnly stop at the first id, without yielding events. */
  async *#read({ host, answer, close }: Opened, isMark = false): AsyncGenerator<StreamEvent> {
    const { signal } = this.#options;
    const parser = new SseParser();
    const text = new TextDecoder();
    let timer = this.#clock.after(SILENCE_MS, close);
    const endListening = onAbort(close, signal, this.#calls.ended);
    try {
      for await (const part of answer.parts) {
        timer();
        timer = this.#clock.after(SILENCE_MS, close);
        for (const { id, event, data } of parser.push(text.decode(part, { stream: true }))) {
          if (id !== undefined) this.#ids.set(host.id, id);
          if (!isMark) yield { id, event, data: JSON.parse(data) };
        }
        if (parser.id !== undefined) this.#ids.set(host.id, parser.id);
        if (isMark && parser.id !== undefined) return;
      }
    } catch (thrown) {
      // A broken connection leads to a reconnect, but malformed data from the daemon is an error.
      if (thrown instanceof SyntaxError || thrown instanceof RangeError) throw thrown;
    } finally {
      timer();
      endListening();
      close();
    }
  }
}

/**
 * Follows a stream of server-sent events, at another host when one ends. Each host numbers its
 * events by itself, so the place in the stream is kept for each of them.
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
  /** With its query. */
  readonly path: string;
  /** Where to begin: the id of an event. */
  readonly after?: string | undefined;
  /** Whether `after` means something to other hosts than the one it came from. */
  readonly isPortable: boolean;
  /** Whether the stream goes on after its end. */
  readonly isEndless: boolean;
  readonly signal?: AbortSignal | undefined;
  /** How long no host may answer before the stream ends with an error, ms. */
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
/** Heartbeats come every 15 s. */
const SILENCE_MS = 40_000;
const PAUSE_MS = 250;

/** One stream, read once. */
export class Stream {
  readonly #options: StreamOptions;
  readonly #calls: Calls;
  readonly #clock: Clock;
  /** The last id of each host. */
  readonly #ids = new Map<string, string>();
  /** Before the first event it is where the caller wants to begin. */
  #isBegun = false;

  constructor(options: StreamOptions, calls: Calls, clock: Clock) {
    this.#options = options;
    this.#calls = calls;
    this.#clock = clock;
  }

  /**
   * Ends with the connector.
   * @throws the error of a host that refuses; that of the last one after `patienceMs`.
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
   * Learns where the streams of the other hosts end now. If one of them takes over, it goes on from
   * there, and does not begin with the newest of everything.
   */
  #markOthers(current: Host): void {
    for (const [place, { id }] of this.#calls.hosts.entries()) {
      if (id === current.id || this.#ids.has(id)) continue;
      // A host that does not answer now begins with the newest later.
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

  /** @param isMark whether to stop at the first id. */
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
      // A stream that breaks off goes on elsewhere. What the daemon sent must be readable, though.
      if (thrown instanceof SyntaxError || thrown instanceof RangeError) throw thrown;
    } finally {
      timer();
      endListening();
      close();
    }
  }
}

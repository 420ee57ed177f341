/**
 * The reader of server-sent events, for the client library and the command line. It reconnects,
 * possibly to another host, when the stream breaks or its heartbeats stop. Each host numbers its
 * events independently, so the `Last-Event-ID` is tracked per host. A stream of node events that
 * reconnects without one yields `lagged`.
 * @module
 */
import { BzzzError, toBzzzError } from '../base/errors.ts';
import { pause } from '../base/pause.ts';
import type { Clock } from '../base/ports.ts';
import { SseParser } from '../base/sse.ts';
import type { Call, Dispatcher } from './dispatcher.ts';
import type { Host, HostResponse } from './host.ts';
import { checkStatus } from './responses.ts';
import { isOverloaded, isTransient } from './retry-policy.ts';
import { interrupted, onAbort } from './signals.ts';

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
  readonly reconnectMs: number;
}

export interface StreamEvent {
  readonly event: string;
  readonly data: unknown;
  readonly id: string | undefined;
}

/** Opens the connections. The command line wraps its own transport. */
export interface StreamHosts extends Pick<Dispatcher, 'runOn' | 'hosts' | 'closed'> {
  run<T>(call: Call<T>): Promise<T>;
}

interface Opened {
  readonly host: Host;
  readonly response: HostResponse;
  readonly close: () => void;
}

const OPEN_MS = 5_000;
/** Idle timeout. The daemon sends a heartbeat every 15 s. */
const IDLE_TIMEOUT_MS = 40_000;
const PAUSE_MS = 250;
/** Streams rarely end, so one that the hosts refuse for this long would wait in silence forever. */
const BUSY_MS = 5_000;

const noRoomError = (cause: BzzzError): BzzzError =>
  new BzzzError('BUSY', `cannot open another stream: ${cause.message}`, {
    ...(cause.why !== undefined && { why: cause.why }),
    hint: 'close other streams, or replace many watches by one with a pattern, such as .../tenants/**',
    details: cause.details,
    cause,
  });

/** Supports a single consumer. */
export class EventStream {
  readonly #options: StreamOptions;
  readonly #dispatcher: StreamHosts;
  readonly #clock: Clock;
  /** The last event id from each host. */
  readonly #ids = new Map<string, string>();
  /** The last event id from any host. */
  #lastId: string | undefined;
  /** False until the first connection, which starts at `after`. */
  #hasConnected = false;

  constructor(options: StreamOptions, dispatcher: StreamHosts, clock: Clock) {
    this.#options = options;
    this.#dispatcher = dispatcher;
    this.#clock = clock;
  }

  /**
   * Yields events until the client is closed.
   * @throws a host's permanent error, or the last transient error after `reconnectMs`; BUSY if no
   * host has room for another stream.
   */
  async *events(): AsyncGenerator<StreamEvent, void, undefined> {
    const { after, isEndless, isPortable, reconnectMs, signal } = this.#options;
    let lostAt: number | undefined;
    let busySince: number | undefined;
    for (;;) {
      try {
        const opened = await this.#dispatcher.run(this.#call());
        lostAt = undefined;
        busySince = undefined;
        if (isPortable && after === undefined) this.#recordOtherPositions(opened.host);
        yield* this.#read(opened);
        if (!isEndless) return;
      } catch (thrown) {
        if (this.#dispatcher.closed.aborted) return;
        const error = toBzzzError(thrown);
        const now = this.#clock.now();
        busySince = isOverloaded(error) ? (busySince ?? now) : undefined;
        if (now - (busySince ?? now) >= BUSY_MS) throw noRoomError(error);
        if (!isTransient(error) || now - (lostAt ?? now) >= reconnectMs) throw error;
      }
      lostAt ??= this.#clock.now();
      await pause(this.#clock, PAUSE_MS, signal);
      if (signal?.aborted) throw interrupted();
    }
  }

  /**
   * Records the current position of the other hosts' streams. After a failover the stream resumes
   * from there, so it does not miss the events in between.
   */
  #recordOtherPositions(current: Host): void {
    for (const [index, { id }] of this.#dispatcher.hosts.entries()) {
      if (id === current.id || this.#ids.has(id)) continue;
      // If the host does not respond now, its stream will start at the time of the failover.
      void this.#dispatcher
        .runOn(index, this.#call(true))
        .then((opened) => this.#read(opened, true).next())
        .catch(() => undefined);
    }
  }

  #call(isFromNow = false): Call<Opened> {
    const { after, isPortable, path, signal } = this.#options;
    return {
      kind: 'read',
      method: 'GET',
      path,
      timeoutMs: OPEN_MS,
      isLong: true,
      isStream: true,
      signal,
      headers: (host) => {
        // `after` may mean "start with the current state", which would omit the deletions since.
        const portable = isPortable && !isFromNow ? (this.#lastId ?? after) : undefined;
        const id = this.#ids.get(host.id) ?? portable ?? (this.#hasConnected ? undefined : after);
        return id === undefined ? {} : { 'last-event-id': id };
      },
      read: async (response, host, close) => {
        await checkStatus(response);
        return { host, response, close };
      },
    };
  }

  /** @param positionOnly stop at the first id, without yielding events. */
  async *#read(
    { host, response, close }: Opened,
    positionOnly = false,
  ): AsyncGenerator<StreamEvent> {
    const { signal, isEndless, isPortable } = this.#options;
    const parser = new SseParser();
    const text = new TextDecoder();
    let timer = this.#clock.after(IDLE_TIMEOUT_MS, close);
    const stopListening = onAbort(close, signal, this.#dispatcher.closed);
    try {
      if (this.#hasConnected && !isPortable && !this.#ids.has(host.id)) {
        yield { id: undefined, event: 'lagged', data: {} };
      }
      this.#hasConnected = true;
      for await (const chunk of response.chunks) {
        // A slow consumer is not a silent daemon.
        timer();
        for (const { id, event, data } of parser.push(text.decode(chunk, { stream: true }))) {
          if (!positionOnly) yield { id, event, data: JSON.parse(data) };
        }
        timer = this.#clock.after(IDLE_TIMEOUT_MS, close);
        if (parser.id !== undefined) {
          this.#ids.set(host.id, parser.id);
          if (positionOnly) return;
          this.#lastId = parser.id;
        }
      }
    } catch (thrown) {
      // The transport reports a broken connection as a BzzzError. An endless stream then reconnects
      // as if it had ended, but a finite one must not look complete.
      if (!isEndless || !(thrown instanceof BzzzError)) throw thrown;
    } finally {
      timer();
      stopListening();
      close();
    }
  }
}

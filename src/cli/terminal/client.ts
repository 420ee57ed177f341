/**
 * HTTP client of the control socket. The command line reaches the daemon through it only.
 * @module
 */
import { type IncomingMessage, request } from 'node:http';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { durationText } from '../../base/duration-text.ts';
import { BzzzError, systemCode } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { type SseEvent, SseParser } from '../../base/sse.ts';
import { documentOf, errorOf, type QueryValues, queryText } from '../../client/answers.ts';
import { busyError, isConnectError } from '../../client/node/busy-daemon.ts';
import type { Line } from '../../client/node/dialling.ts';
import type { Endpoint } from '../../client/node/endpoints.ts';
import { checkRecipient } from '../../client/secrets.ts';
import { noAccess } from '../../node/control-socket/find-socket.ts';
import type { SocketPlace } from '../../node/control-socket/socket.ts';
import type { WatchedVersion } from '../../ucxl/versions/watching.ts';

export interface ClientOptions {
  /** The socket, or what finds it at each attempt to connect. */
  readonly socketPath: string | (() => Promise<SocketPlace>);
  /** The daemon's data directory, by which a daemon that is still starting is recognised. */
  readonly dataDir?: string | undefined;
  /** A daemon elsewhere, in place of the socket. */
  readonly endpoint?: Endpoint | undefined;
  /** Time limit of one call, ms. */
  readonly timeoutMs: number;
  /** How long to retry connecting, because a daemon may be starting or busy, ms. @default 0 */
  readonly patienceMs?: number;
  /** What to do where no daemon answers, in place of the general advice. */
  readonly startHint?: string;
  /** Called at the first retry. */
  readonly onWait?: () => void;
  /** Ends every call with INTERRUPTED. */
  readonly signal?: AbortSignal;
}

/** One call. `json` and `octets` exclude each other. */
export interface ClientCall {
  readonly query?: QueryValues;
  readonly json?: unknown;
  readonly octets?: Uint8Array | readonly Uint8Array[];
  readonly timeoutMs?: number;
  /** Gets the headers of an answer in octets, before its first byte. */
  readonly heard?: (headers: IncomingMessage['headers']) => void;
}

/** An event of the node. The event `lagged` reports that some were lost. */
export interface ControlEvent {
  readonly event: string;
  readonly data: unknown;
}

type Method = 'GET' | 'POST' | 'DELETE';

const OCTETS = 'application/octet-stream';

/** Pause between attempts to connect while no daemon listens. */
const RETRY_MS = 50;
/** Pause before an event stream that ended is opened again. */
const RECONNECT_MS = 500;
/** An event stream gives up after this time without a daemon. A restart takes a few seconds. */
const RECONNECT_FOR_MS = 30_000;

/** For whoever looks for an installed node, which may also have no socket for its group. */
const GROUP_HINT = '`sudo systemctl status bzzz` shows whether it runs; `sudo bzzz` needs no group';

/** Each call opens its own connection. */
export class ControlClient {
  readonly #options: ClientOptions;
  #hasWaited = false;
  /** The socket of the last attempt. */
  #place: SocketPlace;

  constructor(options: ClientOptions) {
    this.#options = options;
    const { socketPath, endpoint } = options;
    const path = endpoint?.name ?? (typeof socketPath === 'string' ? socketPath : '');
    this.#place = { path, access: 'owner' };
  }

  /** The same daemon, for calls that end with the signal too. */
  until(signal: AbortSignal): ControlClient {
    return new ControlClient({
      ...this.#options,
      signal: AbortSignal.any([signal, ...this.#own()]),
    });
  }

  /**
   * Calls a route.
   * @returns the JSON document, without the UCXI envelope if there is one.
   * @throws the error that the daemon answered with; DAEMON_UNREACHABLE, BUSY, UNAUTHORISED,
   *   TIMEOUT, INTERRUPTED.
   */
  async call<T>(method: Method, path: string, call: ClientCall = {}): Promise<T> {
    return documentOf(await this.text(method, path, call)) as T;
  }

  /** Calls a route whose answer is text. @throws as `call`. */
  async text(method: Method, path: string, call: ClientCall = {}): Promise<string> {
    const limitMs = this.#limitMs(call);
    const timeout = AbortSignal.timeout(limitMs);
    const signal = AbortSignal.any([timeout, ...this.#own()]);
    try {
      const response = await this.#open(method, path, call, {}, signal);
      const text = await readText(response);
      if ((response.statusCode ?? 0) >= 400) throw errorOf(response.statusCode ?? 0, text);
      return text;
    } catch (thrown) {
      throw this.#explain(thrown, timeout, `${method} ${path}`, limitMs);
    }
  }

  /**
   * Calls a route and streams the bytes of its answer. The time limit applies to each part, and a
   * slow reader slows the daemon down.
   * @throws as `call`; DAEMON_UNREACHABLE also if the answer is incomplete; UNSUPPORTED_MEDIA if an
   *   earlier version of the daemon answers with JSON only.
   */
  async *octets(method: Method, path: string, call: ClientCall = {}): AsyncGenerator<Uint8Array> {
    const limitMs = this.#limitMs(call);
    const silence = new AbortController();
    const wait = (): NodeJS.Timeout => setTimeout(() => silence.abort(), limitMs);
    const signal = AbortSignal.any([silence.signal, ...this.#own()]);
    let timer = wait();
    try {
      const response = await this.#open(method, path, call, { accept: OCTETS }, signal);
      const status = response.statusCode ?? 0;
      if (status >= 400) throw errorOf(status, await readText(response));
      if (response.headers['content-type'] !== OCTETS) {
        response.destroy();
        throw new BzzzError('UNSUPPORTED_MEDIA', 'the daemon cannot send this in pieces', {
          why: 'the daemon is of an earlier version',
          hint: 'restart the daemon',
        });
      }
      call.heard?.(response.headers);
      for await (const part of response) {
        clearTimeout(timer);
        yield part;
        timer = wait();
      }
      if (!response.complete) throw new Error('the answer broke off');
    } catch (thrown) {
      throw this.#explain(thrown, silence.signal, `${method} ${path}`, limitMs);
    } finally {
      clearTimeout(timer);
    }
  }

  /**
   * Streams the node's events. If the connection ends, it reconnects and resumes after the last
   * event that it received.
   * @param options.after id of the event to begin after: `0.0` gives the whole history, `undefined`
   *   new events only.
   * @param options.follow whether to wait for further events at the end of the history.
   * @param options.only which events; see event-filter.ts.
   * @throws DAEMON_UNREACHABLE or BUSY if the first connection fails, or after 30 s without one;
   *   INTERRUPTED.
   */
  events(options: {
    readonly after?: string;
    readonly follow: boolean;
    readonly only?: Readonly<Record<string, string | undefined>>;
  }): AsyncGenerator<ControlEvent, void, undefined> {
    const { after, follow, only = {} } = options;
    return this.#resuming('/v1/events', { ...only, follow: follow ? 1 : 0 }, after, follow);
  }

  /**
   * Streams new versions of the addresses that match, and resumes as `events` does.
   * @param from a cursor to begin at. @throws as `events`; INVALID_ADDRESS, BAD_REQUEST.
   */
  async *watch(address: string, from?: string): AsyncGenerator<WatchedVersion, void, undefined> {
    const events = this.#resuming('/v1/records/watch', { address }, from, true);
    for await (const { data } of events) yield data as WatchedVersion;
  }

  async *#resuming(
    path: string,
    query: QueryValues,
    after: string | undefined,
    follow: boolean,
  ): AsyncGenerator<ControlEvent, void, undefined> {
    const seen = { id: after };
    let lostAt: number | undefined;
    for (;;) {
      try {
        for await (const { id, event, data } of this.#eventsOnce(path, query, seen)) {
          lostAt = undefined;
          seen.id = id ?? seen.id;
          yield { event, data: JSON.parse(data) };
        }
        if (!follow) return;
      } catch (thrown) {
        const error = this.#explain(thrown, undefined, path, 0);
        const first = lostAt === undefined && seen.id === after;
        const over = lostAt !== undefined && performance.now() - lostAt > RECONNECT_FOR_MS;
        const mayReturn = error.code === 'DAEMON_UNREACHABLE' || error.code === 'BUSY';
        if (first || over || !follow || !mayReturn) throw error;
      }
      lostAt ??= performance.now();
      await sleep(RECONNECT_MS, undefined, { signal: AbortSignal.any(this.#own()) }).catch(() => {
        throw interrupted();
      });
    }
  }

  /** @param seen the id of the newest event that the stream has passed; kept up to date. */
  async *#eventsOnce(
    path: string,
    query: QueryValues,
    seen: { id: string | undefined },
  ): AsyncGenerator<SseEvent> {
    const signal = AbortSignal.any(this.#own());
    const headers = seen.id === undefined ? {} : { 'last-event-id': seen.id };
    const response = await this.#open('GET', path, { query }, headers, signal);
    if (response.statusCode !== 200) {
      throw errorOf(response.statusCode ?? 0, await readText(response));
    }
    const parser = new SseParser();
    response.setEncoding('utf8');
    try {
      for await (const chunk of response) {
        yield* parser.push(String(chunk));
        seen.id = parser.id ?? seen.id;
      }
    } catch (thrown) {
      // If the daemon disconnected, `events` resumes. If this client aborted, the error counts.
      if (signal.aborted) throw thrown;
    } finally {
      response.destroy();
    }
  }

  /** The time limit of a call. Timers cannot run for longer than `LIMITS.timerMs`. */
  #limitMs(call: ClientCall): number {
    return Math.min(LIMITS.timerMs, call.timeoutMs ?? this.#options.timeoutMs);
  }

  #own(): AbortSignal[] {
    return this.#options.signal === undefined ? [] : [this.#options.signal];
  }

  /** Sends a request. While it cannot connect, it tries again for `patienceMs`. */
  async #open(
    method: Method,
    path: string,
    call: ClientCall,
    headers: Readonly<Record<string, string>>,
    signal: AbortSignal,
  ): Promise<IncomingMessage> {
    const { socketPath, endpoint, dataDir, patienceMs = 0 } = this.#options;
    if (endpoint !== undefined) {
      checkRecipient(call.json, endpoint.bearers.size);
      // TLS takes its time to load, and most commands are for this host.
      const { dial } = await import('../../client/node/dialling.ts');
      return send(await dial(endpoint, { signal }), method, path, call, headers, signal);
    }
    const end = performance.now() + patienceMs;
    let failure: unknown;
    for (;;) {
      if (typeof socketPath === 'function') this.#place = await socketPath();
      const { path: socket } = this.#place;
      if (Buffer.byteLength(socket) > LIMITS.socketPathBytes) {
        throw new BzzzError('PATH_TOO_LONG', `the socket path ${socket} is too long`);
      }
      const line = lineTo(socket);
      let sent = false;
      line.socket.once('connect', () => {
        sent = true;
      });
      try {
        return await send(line, method, path, call, headers, signal);
      } catch (thrown) {
        if (sent && signal.aborted) throw thrown;
        // If the time runs out between attempts, the error to report is still that of the last one.
        if (sent || !signal.aborted || failure === undefined) failure = thrown;
        const isBacklogFull = systemCode(thrown) === 'EAGAIN';
        if ((isNobody(thrown) || isBacklogFull) && performance.now() < end) {
          if (!this.#hasWaited && !isBacklogFull) this.#options.onWait?.();
          this.#hasWaited = true;
          if (await sleep(RETRY_MS, true, { signal }).catch(() => false)) continue;
        }
        throw (await busyError({ socket, sent, dataDir, cause: failure })) ?? failure;
      }
    }
  }

  #explain(
    thrown: unknown,
    timeout: AbortSignal | undefined,
    what: string,
    limitMs: number,
  ): BzzzError {
    if (this.#options.signal?.aborted === true) return interrupted();
    if (thrown instanceof BzzzError) return thrown;
    if (timeout?.aborted === true && !isNobody(thrown)) {
      return new BzzzError('TIMEOUT', `the daemon gave no answer within ${durationText(limitMs)}`, {
        why: 'it is busy, stalled or suspended, and may still do what was asked',
        hint: 'see `bzzz session ls` and `bzzz health`, or allow more time with --timeout',
        details: { request: what },
      });
    }
    const { path: socket } = this.#place;
    const code = systemCode(thrown);
    if (code === 'EACCES' || code === 'EPERM') return noAccess(this.#place, thrown);
    const why =
      code === 'ENOENT'
        ? 'there is no such socket'
        : code === 'ECONNREFUSED'
          ? 'nobody listens there; an earlier daemon left it behind'
          : thrown instanceof Error
            ? thrown.message
            : String(thrown);
    if (!isConnectError(thrown)) {
      return new BzzzError('DAEMON_UNREACHABLE', `lost the connection to the daemon on ${socket}`, {
        why,
        hint: '`bzzz status` shows whether it is still running; its log has the reason',
        details: { socket },
        cause: thrown,
      });
    }
    const hint = this.#place.access === 'group' ? GROUP_HINT : this.#options.startHint;
    return new BzzzError('DAEMON_UNREACHABLE', `no daemon answers on ${socket}`, {
      why,
      ...(hint === undefined ? {} : { hint }),
      details: { socket },
      cause: thrown,
    });
  }
}

/** Whether no daemon listens on the socket. Then nothing was sent, and a retry is safe. */
const isNobody = (thrown: unknown): boolean =>
  ['ENOENT', 'ECONNREFUSED'].includes(systemCode(thrown));

const interrupted = (): BzzzError => new BzzzError('INTERRUPTED', 'interrupted');

const lineTo = (path: string): Line => ({
  socket: connect(path),
  called: 'bzzz',
  bearer: undefined,
});

function send(
  { socket, called, bearer }: Line,
  method: Method,
  path: string,
  call: ClientCall,
  headers: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  const body = partsOf(call);
  const type = call.octets === undefined ? 'application/json' : OCTETS;
  const content =
    body === undefined ? {} : { 'content-type': type, 'content-length': lengthOf(body) };
  return new Promise((done, fail) => {
    // An agent would keep the connection open, and an open connection keeps the command running.
    const outgoing = request({
      createConnection: () => socket,
      method,
      path: path + queryText(call.query ?? {}),
      headers: {
        host: called,
        ...(bearer === undefined ? {} : { authorization: `Bearer ${bearer}` }),
        ...content,
        ...headers,
      },
      signal,
    });
    outgoing.once('response', done);
    outgoing.on('error', fail);
    for (const part of body ?? []) outgoing.write(part);
    outgoing.end();
  });
}

function partsOf({ octets, json }: ClientCall): readonly Uint8Array[] | undefined {
  if (octets !== undefined) return octets instanceof Uint8Array ? [octets] : octets;
  return json === undefined ? undefined : [Buffer.from(JSON.stringify(json))];
}

const lengthOf = (parts: readonly Uint8Array[]): number =>
  parts.reduce((sum, part) => sum + part.length, 0);

async function readText(response: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of response) {
    length += chunk.length;
    if (length > LIMITS.controlResponseBytes) {
      const most = LIMITS.controlResponseBytes;
      throw new BzzzError('TOO_LARGE', `the answer of the daemon is larger than ${most} bytes`, {
        hint: 'ask for less; `bzzz help` has the options of each command',
      });
    }
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString('utf8');
}

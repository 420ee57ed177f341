/**
 * The command line's HTTP client for the control API. It connects through the daemon's Unix socket
 * or to a remote endpoint, retries while the daemon is starting, opens the connections of event
 * streams, and explains connection errors.
 * @module
 */
import { type IncomingMessage, request } from 'node:http';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ChannelEvent } from '../../base/channel-message.ts';
import { durationText } from '../../base/duration-text.ts';
import { BzzzError, systemCode } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../base/ports.ts';
import { PROGRESS_TYPE } from '../../base/progress-lines.ts';
import { subscription } from '../../client/channels.ts';
import type { Call } from '../../client/dispatcher.ts';
import type { Host, HostRequest, HostResponse } from '../../client/host.ts';
import { hostClock } from '../../client/host-clock.ts';
import { busyError, isConnectError } from '../../client/node/busy-daemon.ts';
import type { Connection } from '../../client/node/dial.ts';
import type { Endpoint } from '../../client/node/endpoints.ts';
import { sendBody } from '../../client/node/send-body.ts';
import type { HeaderObserver } from '../../client/node/token-warnings.ts';
import {
  decodeError,
  parseBody,
  type QueryValues,
  queryText,
  readAfterProgress,
} from '../../client/responses.ts';
import { checkRecipient, checkRemoteBody } from '../../client/secrets.ts';
import { interrupted } from '../../client/signals.ts';
import type { StreamEvent } from '../../client/streams.ts';
import { noAccess } from '../../node/control-socket/find-socket.ts';
import type { SocketAddress } from '../../node/control-socket/socket.ts';
import type { WatchedVersion } from '../../ucxl/versions/watch.ts';
import { isNetworkFailure, reconnect } from './reconnect.ts';
import type { OnProgress, RouteArgs, RouteName, RouteResult, Upload } from './routes.ts';

export interface ClientOptions {
  /** The socket path, or a function that locates the socket before each connection attempt. */
  readonly socketPath: string | (() => Promise<SocketAddress>);
  /** The daemon's data directory. It is used to detect a daemon that is still starting. */
  readonly dataDir?: string | undefined;
  /** A remote daemon to use instead of the socket. */
  readonly endpoint?: Endpoint | undefined;
  /** Sent with every request. */
  readonly headers?: Readonly<Record<string, string>>;
  /** The timeout of one call. */
  readonly timeoutMs: number;
  /** How long to retry connecting, because the daemon may be starting or busy. @default 0 */
  readonly connectRetryMs?: number;
  /** Replaces the default hint when no daemon is running. */
  readonly startHint?: string;
  /** Called on the first retry. */
  readonly onWait?: () => void;
  /** Reports an outage that a call waits out, or a gap in a stream. */
  readonly onWarning?: (text: string) => void;
  /** Receives the headers of each response from a remote daemon. */
  readonly onRemoteHeaders?: HeaderObserver;
  /** Times streams and reconnection. */
  readonly clock?: Clock;
  /** Aborts every call with INTERRUPTED. */
  readonly signal?: AbortSignal;
}

/** The parameters of one call. `json` and `octets` are mutually exclusive. */
export interface ClientCall {
  readonly query?: QueryValues;
  readonly json?: unknown;
  readonly octets?: Uint8Array | Upload;
  readonly timeoutMs?: number;
  /** Receives the progress of a write. Each report restarts the timeout. */
  readonly onProgress?: OnProgress;
  /** Receives the headers of a streamed response, before its first byte. */
  readonly onHeaders?: (headers: IncomingMessage['headers']) => void;
}

/** An event from the daemon. The event `lagged` reports that some were lost. */
export interface ControlEvent {
  readonly event: string;
  readonly data: unknown;
}

type Method = 'GET' | 'POST' | 'DELETE';

const OCTETS = 'application/octet-stream';

/** The delay between connection attempts. */
const RETRY_MS = 50;
/** The delay before a request is sent again after a network failure. */
const RESEND_MS = 1_000;
/** The least time that a daemon gets to start its response to a request for a stream. */
const STREAM_OPEN_MS = 30_000;

/**
 * The hint for a failed connection to the system service's group socket. The service may be running
 * without that socket.
 */
const GROUP_HINT =
  'check the service with `sudo systemctl status bzzz`, or use `sudo bzzz` to bypass the group socket';

/** Each call opens its own connection. */
export class ControlClient {
  readonly #options: ClientOptions;
  #hasWaited = false;
  /** The socket of the last connection attempt. */
  #socket: SocketAddress;

  constructor(options: ClientOptions) {
    this.#options = options;
    const { socketPath, endpoint } = options;
    const path = endpoint?.name ?? (typeof socketPath === 'string' ? socketPath : '');
    this.#socket = { path, access: 'owner' };
  }

  /** The daemon's address, for messages. */
  get name(): string {
    return this.#socket.path;
  }

  /** Returns a client for the same daemon whose calls are also aborted by `signal`. */
  until(signal: AbortSignal): ControlClient {
    return new ControlClient({
      ...this.#options,
      signal: AbortSignal.any([signal, ...this.#signals()]),
    });
  }

  /**
   * Calls an operation by its route. The compiler checks the input and infers the result.
   * @returns the JSON response. Record routes wrap their result in an envelope, which is removed.
   * @throws the daemon's error; DAEMON_UNREACHABLE, BUSY, UNAUTHORISED, TIMEOUT, INTERRUPTED.
   */
  invoke<Name extends RouteName>(
    route: Name,
    ...[input]: RouteArgs<Name>
  ): Promise<RouteResult<Name>> {
    const { params = {}, ...call } = (input ?? {}) as ClientCall & {
      params?: Readonly<Record<string, string>>;
    };
    const [method, template = ''] = route.split(' ');
    const path = template.replaceAll(/:(\w+)/g, (_, name) =>
      encodeURIComponent(params[name] ?? ''),
    );
    return this.call(method as Method, path, call);
  }

  /**
   * Like `invoke`, but takes a method and a path, and checks no types.
   * @throws the daemon's error, DAEMON_UNREACHABLE, BUSY, UNAUTHORISED, TIMEOUT or INTERRUPTED.
   */
  async call<T>(method: Method, path: string, call: ClientCall = {}): Promise<T> {
    return parseBody(await this.text(method, path, call)) as T;
  }

  /**
   * Calls a route that returns text. Throws the same errors as `call`. If the connection to a remote
   * host goes dead, a read or a signing request is sent again until the timeout. Identical signing
   * requests join one session.
   */
  async text(method: Method, path: string, call: ClientCall = {}): Promise<string> {
    const limitMs = this.#limitMs(call);
    const late = new AbortController();
    const timeout = late.signal;
    const timer = setTimeout(
      () => late.abort(new DOMException('timed out', 'TimeoutError')),
      limitMs,
    ).unref();
    const onProgress: OnProgress = (phase, bytes) => {
      timer.refresh();
      call.onProgress?.(phase, bytes);
    };
    const headers = call.onProgress ? { accept: `application/json, ${PROGRESS_TYPE}` } : {};
    const signal = AbortSignal.any([timeout, ...this.#signals()]);
    const explain = (thrown: unknown): BzzzError =>
      this.#explain(thrown, timeout, `${method} ${path}`, limitMs);
    const attempt = async (): Promise<string> => {
      const response = await this.#open(method, path, { ...call, onProgress }, headers, signal);
      if (response.headers['content-type'] === PROGRESS_TYPE) {
        return readAfterProgress(response, (bytes) => onProgress('replicating', bytes));
      }
      const text = await readText(response);
      if ((response.statusCode ?? 0) >= 400) throw decodeError(response.statusCode ?? 0, text);
      return text;
    };
    for (let wasLost = false; ; wasLost = true) {
      try {
        return await attempt();
      } catch (thrown) {
        const error = explain(thrown);
        // A host that was never reached fails at once.
        const isOutage = isNetworkFailure(error) && (wasLost || error.details.sent !== false);
        if (this.#options.endpoint === undefined || !isRepeatable(method, path) || !isOutage)
          throw error;
        if (!wasLost) this.#reportOutage(error);
        await sleep(RESEND_MS, undefined, { signal }).catch((aborted: unknown) => {
          throw explain(aborted);
        });
      }
    }
  }

  /**
   * Runs one refresh of a live view that has already been shown. It waits out a network outage. Any
   * failure of a local daemon ends the view.
   */
  async refresh<T>(attempt: () => Promise<T>): Promise<T> {
    if (this.#options.endpoint === undefined) return attempt();
    return this.#reconnect(attempt);
  }

  /**
   * Calls a route and streams its response, with backpressure. The timeout applies to each chunk.
   * @throws the same errors as `call`; DAEMON_UNREACHABLE if the response is truncated;
   * UNSUPPORTED_MEDIA if an older daemon can only respond with JSON.
   */
  async *octets(method: Method, path: string, call: ClientCall = {}): AsyncGenerator<Uint8Array> {
    const limitMs = this.#limitMs(call);
    const silence = new AbortController();
    const wait = (): NodeJS.Timeout => setTimeout(() => silence.abort(), limitMs);
    const signal = AbortSignal.any([silence.signal, ...this.#signals()]);
    let timer = wait();
    try {
      const response = await this.#open(method, path, call, { accept: OCTETS }, signal);
      const status = response.statusCode ?? 0;
      if (status >= 400) throw decodeError(status, await readText(response));
      if (response.headers['content-type'] !== OCTETS) {
        response.destroy();
        throw new BzzzError(
          'UNSUPPORTED_MEDIA',
          'the daemon does not support streaming this response',
          {
            why: 'the running daemon is an older version',
            hint: 'restart the daemon',
          },
        );
      }
      call.onHeaders?.(response.headers);
      for await (const part of response) {
        clearTimeout(timer);
        yield part;
        timer = wait();
      }
      if (!response.complete) throw new Error('the response was truncated');
    } catch (thrown) {
      throw this.#explain(thrown, silence.signal, `${method} ${path}`, limitMs);
    } finally {
      clearTimeout(timer);
    }
  }

  /**
   * Streams the daemon's events. If the connection is lost, it reconnects and resumes after the
   * last event received.
   * @param options.after the id of the event to start after. `0.0` replays the whole history, and
   * `undefined` gives only new events.
   * @param options.follow whether to wait for further events at the end of the history.
   * @param options.only filters the events.
   * @throws DAEMON_UNREACHABLE or BUSY if the first connection fails, or if the daemon stays
   * stopped (see reconnect.ts); TIMEOUT; INTERRUPTED.
   */
  async *events(options: {
    readonly after?: string;
    readonly follow: boolean;
    readonly only?: Readonly<Record<string, string | undefined>>;
  }): AsyncGenerator<ControlEvent, void, undefined> {
    const { after, follow, only = {} } = options;
    const path = `/v1/events${queryText({ ...only, follow: follow ? 1 : 0 })}`;
    let run: string | undefined;
    for await (const { id, event, data } of this.#stream(path, after, follow, false)) {
      const next = /^(\w+)\./.exec(id ?? '')?.[1] ?? run;
      if (run !== undefined && next !== run) {
        this.#options.onWarning?.('the daemon has restarted, so earlier events may have been lost');
      }
      run = next;
      yield { event, data };
    }
  }

  /**
   * Streams new versions of the matching addresses, and resumes like `events`.
   * @param from the cursor to start at.
   * @throws the same errors as `events`, INVALID_ADDRESS or BAD_REQUEST.
   */
  async *watch(address: string, from?: string): AsyncGenerator<WatchedVersion, void, undefined> {
    const path = `/v1/records/watch${queryText({ address })}`;
    // The initial listing does not advance the cursor, so it starts over after a reconnection.
    const listed = new Set<string>();
    for await (const { data } of this.#stream(path, from, true, true)) {
      const one = data as WatchedVersion;
      const key = `${one.address} ${one.version} ${one.pin} ${one.kind}`;
      if (!listed.has(key)) yield one;
      if (one.cursor === from) listed.add(key);
      else listed.clear();
    }
  }

  /**
   * Streams a channel's events, and reconnects like `events`.
   * @throws the same errors as `events`, or BAD_REQUEST.
   */
  subscribe(channel: string): AsyncGenerator<ChannelEvent, void, undefined> {
    return subscription(channel, (path) => this.#stream(path, undefined, true, false));
  }

  async *#stream(
    path: string,
    after: string | undefined,
    isEndless: boolean,
    isPortable: boolean,
  ): AsyncGenerator<StreamEvent, void, undefined> {
    // Import lazily, so that commands without a stream do not load the parser.
    const { EventStream } = await import('../../client/streams.ts');
    const { signal, clock = hostClock } = this.#options;
    const host: Host = { id: '', name: this.name, send: (one) => this.#send(one), close() {} };
    const open = async <T>({ method, headers, read }: Call<T>): Promise<T> => {
      const limitMs = Math.max(STREAM_OPEN_MS, this.#limitMs({}));
      const closed = new AbortController();
      const close = (): void => closed.abort();
      const cancel = clock.after(limitMs, close);
      try {
        const request = { method, path, headers: headers?.(host) ?? {}, isRepeatable: true };
        return await read(await host.send({ ...request, signal: closed.signal }), host, close);
      } catch (thrown) {
        throw this.#explain(thrown, closed.signal, `GET ${path}`, limitMs);
      } finally {
        cancel();
      }
    };
    let connections = 0;
    yield* new EventStream(
      // `run` does the retrying, so any error that reaches the stream is final.
      { path, after, isEndless, isPortable, signal, reconnectMs: 0 },
      {
        run: (call) => (connections++ === 0 ? open(call) : this.#reconnect(() => open(call))),
        runOn: (_, call) => open(call),
        hosts: [host],
        closed: new AbortController().signal,
      },
      clock,
    ).events();
  }

  async #send({ method, path, headers = {}, signal }: HostRequest): Promise<HostResponse> {
    const either = AbortSignal.any([signal, ...this.#signals()]);
    const response = await this.#open(method, path, {}, headers, either);
    const explain = (thrown: unknown): BzzzError => this.#explain(thrown, undefined, path, 0);
    async function* chunks(): AsyncGenerator<Uint8Array> {
      try {
        yield* response;
      } catch (thrown) {
        throw explain(thrown);
      }
    }
    const type = response.headers['content-type'] ?? '';
    return { status: response.statusCode ?? 0, type, chunks: chunks() };
  }

  #reconnect<T>(attempt: () => Promise<T>): Promise<T> {
    const { endpoint, signal, clock = hostClock } = this.#options;
    const onOutage = (error: BzzzError): void => this.#reportOutage(error);
    return reconnect(attempt, { isRemote: endpoint !== undefined, clock, signal, onOutage });
  }

  #reportOutage({ message }: BzzzError): void {
    this.#options.onWarning?.(`${message}; reconnecting`);
  }

  /** Returns the timeout of a call, capped at the longest that a timer supports. */
  #limitMs(call: ClientCall): number {
    return Math.min(LIMITS.timerMs, call.timeoutMs ?? this.#options.timeoutMs);
  }

  #signals(): AbortSignal[] {
    return this.#options.signal === undefined ? [] : [this.#options.signal];
  }

  /** Sends a request, retrying the connection for up to `connectRetryMs`. */
  async #open(
    method: Method,
    path: string,
    call: ClientCall,
    ownHeaders: Readonly<Record<string, string>>,
    signal: AbortSignal,
  ): Promise<IncomingMessage> {
    const headers = { ...this.#options.headers, ...ownHeaders };
    const { socketPath, endpoint, dataDir, connectRetryMs = 0 } = this.#options;
    if (endpoint !== undefined) {
      // A forgotten BZZZ_TOKEN also redirects the commands that are meant for the local daemon.
      if (endpoint.targets.some(({ kind }) => kind === 'tcp'))
        checkRemoteBody(`${method} ${path}`, call.json);
      checkRecipient(call.json, endpoint.bearers.size);
      // Import lazily: TLS is slow to load, and most commands use the local socket.
      const { dial } = await import('../../client/node/dial.ts');
      const connection = await dial(endpoint, { signal });
      // Keepalive also ends a connection that would recover, which is harmless only with a retry.
      if (!isRepeatable(method, path)) connection.socket.setKeepAlive(false);
      const response = await send(connection, method, path, call, headers, signal);
      this.#options.onRemoteHeaders?.(this.name, response.headers);
      return response;
    }
    const end = performance.now() + connectRetryMs;
    let failure: unknown;
    for (;;) {
      if (typeof socketPath === 'function') this.#socket = await socketPath();
      const { path: socket } = this.#socket;
      if (Buffer.byteLength(socket) > LIMITS.socketPathBytes) {
        throw new BzzzError('PATH_TOO_LONG', `the socket path ${socket} is too long`);
      }
      const connection = connectTo(socket);
      let sent = false;
      connection.socket.once('connect', () => {
        sent = true;
      });
      try {
        return await send(connection, method, path, call, headers, signal);
      } catch (thrown) {
        if ((sent && signal.aborted) || thrown instanceof BzzzError) throw thrown;
        // If the timeout expires between attempts, report the error of the last attempt.
        if (sent || !signal.aborted || failure === undefined) failure = thrown;
        const isBacklogFull = systemCode(thrown) === 'EAGAIN';
        if ((isNotListening(thrown) || isBacklogFull) && performance.now() < end) {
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
    if (timeout?.aborted === true && !isNotListening(thrown)) {
      return new BzzzError(
        'TIMEOUT',
        `the daemon did not respond within ${durationText(limitMs)}`,
        {
          why: 'the daemon is busy, stalled or suspended, and may still complete the request',
          hint: 'check `bzzz session ls` and `bzzz health`, or increase --timeout',
          details: { request: what },
        },
      );
    }
    const { path: socket } = this.#socket;
    const code = systemCode(thrown);
    if (code === 'EACCES' || code === 'EPERM') return noAccess(this.#socket, thrown);
    const why =
      code === 'ENOENT'
        ? 'the socket does not exist'
        : code === 'ECONNREFUSED'
          ? 'the socket is stale: no daemon is listening on it'
          : thrown instanceof Error
            ? thrown.message
            : String(thrown);
    if (!isConnectError(thrown)) {
      return new BzzzError('DAEMON_UNREACHABLE', `lost the connection to the daemon at ${socket}`, {
        why,
        hint: 'run `bzzz status` to see whether the daemon is still running, and check its log',
        details: { socket },
        cause: thrown,
      });
    }
    const hint = this.#socket.access === 'group' ? GROUP_HINT : this.#options.startHint;
    return new BzzzError('DAEMON_UNREACHABLE', `cannot connect to the daemon at ${socket}`, {
      why,
      ...(hint === undefined ? {} : { hint }),
      details: { socket },
      cause: thrown,
    });
  }
}

/**
 * Whether no daemon is listening on the socket. Nothing was sent in that case, so a retry is safe.
 */
const isNotListening = (thrown: unknown): boolean =>
  ['ENOENT', 'ECONNREFUSED'].includes(systemCode(thrown));

const isRepeatable = (method: Method, path: string): boolean =>
  method === 'GET' || path === '/v1/sign';

const connectTo = (path: string): Connection => ({
  socket: connect(path),
  hostHeader: 'bzzz',
  bearer: undefined,
});

function send(
  { socket, hostHeader, bearer }: Connection,
  method: Method,
  path: string,
  call: ClientCall,
  headers: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  const body =
    call.octets ?? (call.json === undefined ? undefined : Buffer.from(JSON.stringify(call.json)));
  const isStreamed = body !== undefined && 'read' in body;
  const type = call.octets === undefined ? 'application/json' : OCTETS;
  const content =
    body === undefined
      ? {}
      : { 'content-type': type, 'content-length': isStreamed ? body.size : body.length };
  return new Promise((done, fail) => {
    // Use no HTTP agent: a kept-alive connection would keep the process running.
    const outgoing = request({
      createConnection: () => socket,
      method,
      path: path + queryText(call.query ?? {}),
      headers: {
        host: hostHeader,
        ...(bearer === undefined ? {} : { authorization: `Bearer ${bearer}` }),
        ...content,
        ...headers,
      },
      signal,
    });
    outgoing.once('response', done);
    outgoing.on('error', fail);
    if (!isStreamed) outgoing.end(body);
    // Connection attempts are not progress.
    else
      void sendBody(
        outgoing,
        body.read(),
        (bytes) => bytes > 0 && call.onProgress?.('uploading', bytes),
      );
  });
}

async function readText(response: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of response) {
    length += chunk.length;
    if (length > LIMITS.controlResponseBytes) {
      const maxBytes = LIMITS.controlResponseBytes;
      throw new BzzzError(
        'TOO_LARGE',
        `the daemon's response exceeds the limit of ${maxBytes} bytes`,
        {
          hint: "request less data; see the command's --help for its options",
        },
      );
    }
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString('utf8');
}

/**
 * The commands' view of the client library. The library's transport sends each request, its
 * dispatcher fails over, and its checks verify the response. This class adds what a terminal needs:
 * Ctrl-C, `--timeout`, progress, notes about outages, and errors that name commands.
 *
 * It loads the dispatcher, TLS and the checks only when a call needs them. The library's `Client`
 * loads everything, which would slow down a command on the local socket.
 * @module
 */

import type { IncomingMessage } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import type { PeerId } from '../../base/brands.ts';
import type { ChannelEvent } from '../../base/channel-message.ts';
import { durationText } from '../../base/duration-text.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../base/ports.ts';
import {
  chosenConsistency,
  explicitConsistency,
  noConsistentListing,
  rejectsConsistent,
} from '../../base/previous-release.ts';
import { progressDeadline } from '../../base/progress-deadline.ts';
import { PROGRESS_TYPE } from '../../base/progress-lines.ts';
import { isChecked, keyFieldOf, retryOf, routeOf } from '../../client/declarations.ts';
import type { Call } from '../../client/dispatcher.ts';
import type { HostRequest } from '../../client/host.ts';
import type { HostClient } from '../../client/host-client.ts';
import { hostClock } from '../../client/host-clock.ts';
import { PUBLIC_KEY_HEADER } from '../../client/key-selection.ts';
import type { PinnedKey } from '../../client/known-names.ts';
import type { Endpoint } from '../../client/node/endpoints.ts';
import { HttpHost, type HttpResponse, isBrokenConnection } from '../../client/node/http-host.ts';
import type { HeaderObserver } from '../../client/node/token-warnings.ts';
import {
  checkStatus,
  parseBody,
  queryText,
  readAfterProgress,
  readText,
  requestLine,
} from '../../client/responses.ts';
import { sendKeyRequest } from '../../client/send-key-request.ts';
import { interrupted, withoutInterruption } from '../../client/signals.ts';
import type { StreamEvent } from '../../client/streams.ts';
import type { RouteInput, Routes } from '../../client/types.ts';
import type { WatchedVersion } from '../../ucxl/versions/queries/watch.ts';
import { INTERRUPTED } from '../../ucxl/versions/queries/watch-cursor.ts';
import type { Attempt, Failover } from './failover.ts';
import { LocalDaemon, type LocalOptions } from './local-daemon.ts';
import { isNetworkFailure, reconnect } from './reconnect.ts';
import type { ClientCall, OnProgress, RouteArgs, RouteName } from './routes.ts';

export interface ClientOptions extends LocalOptions {
  /** A remote daemon to use instead of the socket. */
  readonly endpoint?: Endpoint | undefined;
  /** Chooses among several remote daemons, in place of `endpoint`. */
  readonly failover?: Failover | undefined;
  /** Sent with every request. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Whether reads of files need a quorum. By default, the daemon or the login decides. */
  readonly consistent?: boolean;
  /** The timeout of one call. */
  readonly timeoutMs: number;
  /** Whether a transfer extends the timeout of any call, and not only of one with `onProgress`. */
  readonly isIdleTimeout?: boolean;
  /** Reports an outage that a call waits out, or a gap in a stream. */
  readonly onWarning?: (text: string) => void;
  /** Receives the headers of each response from a remote daemon. */
  readonly onRemoteHeaders?: HeaderObserver;
  /** Times calls, streams and reconnection. */
  readonly clock?: Clock;
  /** Aborts every call with INTERRUPTED. */
  readonly signal?: AbortSignal;
}

/** An event from the daemon. The event `lagged` reports that some were lost. */
export interface ControlEvent {
  readonly event: string;
  readonly data: unknown;
}

/** Controls a request whose response has begun. */
interface Exchange {
  /** Extends the timeout for bytes that have arrived. */
  advance(bytes: number): void;
  readonly onProgress: OnProgress;
  /** Ends a response that is read later. */
  close(reason?: BzzzError): void;
  explain(thrown: unknown): BzzzError;
}

/** Shared by the clients that derive from one another. */
interface Shared {
  clockAheadMs?: number;
  /** The checks of one request can have the same warning. */
  readonly warned: Set<string>;
}

type Method = HostRequest['method'];

const OCTETS = 'application/octet-stream';

/** The delay before a request is sent again after a network failure. */
const RESEND_MS = 1_000;
/** How long a request that needs only one host waits for witnesses to confirm its key. */
const WITNESS_MS = 5_000;
/** The least time that a daemon gets to start its response to a request for a stream. */
const STREAM_OPEN_MS = 30_000;

const hostOf = (options: ClientOptions): Attempt['host'] =>
  options.endpoint === undefined
    ? new LocalDaemon(options)
    : new HttpHost(options.endpoint, {
        dial: async (...given) => (await import('../../client/node/dial.ts')).dial(...given),
        isUnpooled: true,
      });

/** Each call opens its own connection. */
export class ControlClient implements HostClient {
  readonly #options: ClientOptions;
  /** Serves the calls unless there is a failover. */
  readonly #host: Attempt['host'];
  readonly #shared: Shared;

  constructor(
    options: ClientOptions,
    host = hostOf(options),
    shared: Shared = { warned: new Set() },
  ) {
    this.#options = options;
    this.#host = host;
    this.#shared = shared;
  }

  get #hosts(): readonly Attempt['host'][] {
    return this.#options.failover?.hosts ?? [this.#host];
  }

  get #endpoint(): Endpoint | undefined {
    return this.#hosts[0]?.endpoint;
  }

  /** The daemon's address, for messages. */
  get name(): string {
    return (this.#hosts[0] ?? this.#host).name;
  }

  /** The peer ID of the current host. Only a login knows it. */
  get peerId(): PeerId | undefined {
    return this.#endpoint?.peerId;
  }

  get login(): Endpoint['login'] {
    return this.#endpoint?.login;
  }

  /** How far this machine's clock is ahead of the `Date` header of the latest response. */
  get clockAheadMs(): number | undefined {
    return this.#shared.clockAheadMs;
  }

  #with(changes: Partial<ClientOptions>, host = this.#host): ControlClient {
    return new ControlClient({ ...this.#options, ...changes }, host, this.#shared);
  }

  /** Returns a client for each witness of a login, unless the user has chosen the host. */
  async witnesses(): Promise<readonly ControlClient[] | undefined> {
    const { failover, signal } = this.#options;
    const witnesses = await failover?.witnesses?.({ limitMs: this.#limitMs({}), signal });
    return witnesses?.map((host) => this.#with({ failover: undefined }, host));
  }

  allHosts(): readonly ControlClient[] {
    const hosts = this.#options.failover?.hosts;
    return hosts?.map((host) => this.#with({ failover: undefined }, host)) ?? [this];
  }

  warn(text: string): void {
    if (!this.#shared.warned.has(text)) this.#options.onWarning?.(text);
    this.#shared.warned.add(text);
  }

  /** Returns a client for the same daemon whose calls are also aborted by `signal`. */
  until(signal: AbortSignal): ControlClient {
    return this.#with({ signal: anyOf(signal, this.#options.signal) });
  }

  /** Returns a client for the same daemon whose reads of files need a quorum, or need none. */
  withConsistency(consistent: boolean): ControlClient {
    return this.#with({ consistent });
  }

  /** A login names the defaults, because it can fail over to any host. */
  #queryOf(route: string, { query, json }: ClientCall): NonNullable<ClientCall['query']> {
    const { consistent } = this.#options;
    const chosen = consistent === undefined ? {} : chosenConsistency(route, consistent);
    if ('consistent' in chosen) return { ...chosen, ...query };
    return { ...query, ...(this.login && explicitConsistency(route, query, Object(json))) };
  }

  /**
   * Like the library's `call`. A signature is verified. A login sends a key's pinned ID, and verifies
   * or confirms the response if the route declares so.
   * @returns the JSON response. Record routes wrap their result in an envelope, which is removed.
   * @throws the daemon's error; DAEMON_UNREACHABLE, BUSY, UNAUTHORISED, TIMEOUT, INTERRUPTED.
   */
  async invoke<R extends RouteName>(
    route: R,
    ...[input]: RouteArgs<R>
  ): Promise<Routes[R]['result']> {
    const isSign = route === 'POST /v1/sign';
    const send = async (request: object, key?: PinnedKey): Promise<unknown> => {
      if (isSign) return this.#sign(request, key);
      if (this.login === undefined || !isChecked(route))
        return this.unchecked(route, request as never);
      const { runCheck } = await import('../../client/checks/checks.ts');
      return runCheck(this, route, request as never);
    };
    return sendKeyRequest(this, route, input ?? {}, async (request) => {
      if (this.login === undefined || keyFieldOf(route) === undefined) return send(request);
      const { withPinnedKey } = await import('../../client/checks/pinned-request.ts');
      const timeoutMs = Math.min(WITNESS_MS, this.#limitMs({}));
      const lookup = isChecked(route) ? {} : { mayFallBack: true, isIdEnough: true, timeoutMs };
      return withPinnedKey(this, route, request, send, lookup);
    }) as Promise<Routes[R]['result']>;
  }

  async #sign(
    input: ClientCall & { readonly body?: unknown },
    pinned?: PinnedKey,
  ): Promise<unknown> {
    const send = (host: HostClient) => host.unchecked('POST /v1/sign', input as never);
    const first = await send(this);
    const { checkedSignature } = await import('../../client/checks/signature.ts');
    const { signRequestOf } = await import('../../client/signed-response.ts');
    const { query, octets, headers } = input;
    const request = {
      ...signRequestOf(query, Object(input.body), octets as Uint8Array | undefined),
      publicKey: headers?.[PUBLIC_KEY_HEADER],
    };
    return checkedSignature(this, pinned ?? request.key, request, async (_, host) =>
      host === this ? first : send(host),
    );
  }

  /** Returns the serving host's view of a key. Of several keys with the name, it is the pinned one. */
  async viewOfKey(name: string): Promise<Routes['GET /v1/keys/{name}']['result']> {
    const input = { path: { name } };
    if (this.login === undefined) return this.unchecked('GET /v1/keys/{name}', input);
    return (await import('../../client/known-names.ts')).viewOfKey(this, input);
  }

  /** Like `invoke`, but believes the serving host. Use it if a false response can do no harm. */
  unchecked<R extends keyof Routes>(route: R, input?: RouteInput<R>): Promise<Routes[R]['result']> {
    const { path, body: json, ...call } = Object(input);
    return this.call(...requestLine(route, path), { ...call, json });
  }

  /**
   * Like `invoke`, but takes a method and a path, and checks no types.
   * @throws the daemon's error, DAEMON_UNREACHABLE, BUSY, UNAUTHORISED, TIMEOUT or INTERRUPTED.
   */
  async call<T>(method: Method, path: string, call: ClientCall = {}): Promise<T> {
    const text = await this.text(method, path, call).catch((thrown: unknown) => {
      if (!(thrown instanceof BzzzError && rejectsConsistent(thrown))) throw thrown;
      if (this.#options.consistent !== false) throw noConsistentListing();
      return this.text(method, path, { ...call, query: { ...call.query, consistent: undefined } });
    });
    return parseBody(text) as T;
  }

  /**
   * Calls a route that returns text. Throws the same errors as `call`. If the connection to a remote
   * host goes dead, a request that is safe to repeat is sent again until the timeout.
   */
  text(method: Method, path: string, call: ClientCall = {}): Promise<string> {
    const { isIdleTimeout } = this.#options;
    const wantsProgress = call.onProgress || (isIdleTimeout && path === '/v1/records/put');
    const headers = wantsProgress ? { accept: `application/json, ${PROGRESS_TYPE}` } : {};
    // A host must not be able to extend a timeout that the command has chosen for this call.
    const isExtensible = isIdleTimeout && call.timeoutMs === undefined;
    const read = (response: HttpResponse, { advance, onProgress }: Exchange): Promise<string> => {
      if (response.type === PROGRESS_TYPE)
        return readAfterProgress(response.chunks, (bytes) => onProgress('replicating', bytes));
      const chunks = isExtensible ? counted(response.chunks, advance) : response.chunks;
      return readText({ ...response, chunks }, LIMITS.controlResponseBytes);
    };
    // A login goes to its other hosts instead.
    const mayResend = this.#endpoint !== undefined && !(this.#options.failover && this.login);
    return this.#onAnyHost(method, path, call, (attempt) =>
      this.#exchange(attempt, { method, path, headers, mayResend }, read),
    );
  }

  /**
   * Runs one refresh of a live view that has already been shown. It waits out a network outage. Any
   * failure of a local daemon ends the view.
   */
  async refresh<T>(attempt: () => Promise<T>): Promise<T> {
    if (this.#endpoint === undefined) return attempt();
    return this.#reconnect(attempt);
  }

  /**
   * Returns a successful response without reading it, for a proxy. The timeout applies only until
   * the response begins.
   * @throws the same errors as `call`.
   */
  open(
    method: Method,
    path: string,
    call: ClientCall = {},
    headers: Readonly<Record<string, string>> = {},
  ): Promise<IncomingMessage> {
    return this.#onAnyHost(method, path, call, (attempt) =>
      this.#exchange(attempt, { method, path, headers }, async (response) => {
        await checkStatus(response);
        return response.message;
      }),
    );
  }

  /**
   * Calls a route and streams its response, with backpressure. The timeout applies to each chunk.
   * A chunk is valid only until the next one is requested.
   * @throws the same errors as `call`; DAEMON_UNREACHABLE if the response is truncated;
   * UNSUPPORTED_MEDIA if it is not binary.
   */
  async *octets(method: Method, path: string, call: ClientCall = {}): AsyncGenerator<Uint8Array> {
    const { failover } = this.#options;
    if (failover === undefined)
      return yield* this.#download({ host: this.#host, call }, method, path);
    const { resumed } = await import('./resume-download.ts');
    const start = () =>
      this.#onAnyHost(method, path, call, async (attempt) => {
        const rest = this.#download(attempt, method, path);
        return { first: await rest.next(), rest };
      });
    yield* resumed(start, method === 'GET' ? failover.hosts.length - 1 : 0);
  }

  async *#download(attempt: Attempt, method: Method, path: string): AsyncGenerator<Uint8Array> {
    const { receiveBody } = await import('./receive-body.ts');
    const { timedChunks } = await import('../../client/download.ts');
    const request = { method, path, headers: { accept: OCTETS } };
    const { message, type, close, explain } = await this.#exchange(
      attempt,
      request,
      async (response, exchange) => {
        await checkStatus(response);
        return { ...response, ...exchange };
      },
    );
    if (type !== OCTETS) {
      message.destroy();
      throw new BzzzError('UNSUPPORTED_MEDIA', `the response to ${method} ${path} is not binary`, {
        hint: 'check the endpoint, and any proxy in front of the daemon',
      });
    }
    attempt.call.onHeaders?.(message.headers);
    const { isIdleTimeout = false } = this.#options;
    const limit = [hostClock, this.#limitMs(attempt.call), isIdleTimeout] as const;
    try {
      yield* timedChunks(receiveBody(message), close, limit);
      if (!message.complete) throw new Error('the response was truncated');
    } catch (thrown) {
      throw explain(thrown);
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
    let host = this.name;
    for await (const { id, event, data } of this.#stream(path, after, follow, false)) {
      const next = /^(\w+)\./.exec(id ?? '')?.[1] ?? run;
      if (run !== undefined && next !== run) {
        const cause = host === this.name ? 'the daemon has restarted' : `switched to ${this.name}`;
        this.#options.onWarning?.(`${cause}, so earlier events may have been lost`);
      }
      [run, host] = [next, this.name];
      yield { event, data };
    }
  }

  /**
   * Streams new versions of the matching addresses, and resumes like `events`.
   * @param from the cursor to start at.
   * @param values whether the events include small contents.
   * @throws the same errors as `events`, INVALID_ADDRESS or BAD_REQUEST.
   */
  async *watch(
    address: string,
    from?: string,
    values?: boolean,
  ): AsyncGenerator<WatchedVersion, void, undefined> {
    const path = `/v1/records/watch${queryText({ address, values: values ? 'true' : undefined })}`;
    // The initial listing does not advance the cursor, so it starts over after a reconnection.
    const listed = new Set<string>();
    // After a failover, the next host repeats the versions since the watch began.
    const { VersionDeduplicator } = await import('../../client/seen-versions.ts');
    const versions = new VersionDeduplicator();
    const hosts = new Set<unknown>();
    for await (const { data } of this.#stream(path, from, true, true)) {
      const one = data as WatchedVersion;
      const key = `${one.address} ${one.version} ${one.pin} ${one.kind}`;
      hosts.add(this.peerId);
      const isNew = this.peerId === undefined || versions.isNew(one) || hosts.size === 1;
      if (isNew && !listed.has(key)) yield one;
      if (one.cursor === from || one.cursor === INTERRUPTED) listed.add(key);
      else listed.clear();
    }
  }

  /**
   * Streams a channel's events, and reconnects like `events`.
   * @throws the same errors as `events`, or BAD_REQUEST.
   */
  async *subscribe(channel: string): AsyncGenerator<ChannelEvent, void, undefined> {
    const { subscription } = await import('../../client/channels.ts');
    yield* subscription(channel, (path) => this.#stream(path, undefined, true, false));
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
    const call = { timeoutMs: Math.max(STREAM_OPEN_MS, this.#limitMs({})) };
    const hosts = this.#hosts;
    const openOn = <T>(attempt: Attempt, { headers, read }: Call<T>): Promise<T> =>
      this.#exchange(
        attempt,
        { method: 'GET', path, headers: headers?.(attempt.host) ?? {} },
        (response, { close }) => read(response, attempt.host, () => close()),
      );
    const open = <T>(opening: Call<T>): Promise<T> =>
      this.#onAnyHost('GET', path, call, (attempt) => openOn(attempt, opening));
    let connections = 0;
    const stream = new EventStream(
      // `run` does the retrying, so any error that reaches the stream is final.
      { path, after, isEndless, isPortable, signal, reconnectMs: 0 },
      {
        run: (one) => (connections++ === 0 ? open(one) : this.#reconnect(() => open(one))),
        runOn: (index, one) => openOn({ host: hosts[index] ?? this.#host, call }, one),
        hosts,
        closed: new AbortController().signal,
      },
      clock,
    );
    try {
      yield* stream.events();
    } catch (thrown) {
      throw signal?.aborted ? interrupted() : withLostConnection(thrown, this.name);
    }
  }

  #reconnect<T>(attempt: () => Promise<T>): Promise<T> {
    const { signal, clock = hostClock } = this.#options;
    const onOutage = (error: BzzzError): void => this.#reportOutage(error);
    return reconnect(attempt, { isRemote: this.#endpoint !== undefined, clock, signal, onOutage });
  }

  #reportOutage({ message }: BzzzError): void {
    this.#options.onWarning?.(`${message}; reconnecting`);
  }

  /** Returns the timeout of a call, capped at the longest that a timer supports. */
  #limitMs(call: ClientCall): number {
    return Math.min(LIMITS.timerMs, call.timeoutMs ?? this.#options.timeoutMs);
  }

  /** Runs `work` for one host, and again for each failover. */
  #onAnyHost<T>(
    method: Method,
    path: string,
    call: ClientCall,
    work: (attempt: Attempt) => Promise<T>,
  ): Promise<T> {
    const { failover, signal } = this.#options;
    if (failover === undefined) return work({ host: this.#host, call });
    return failover.run({ method, path, call, limitMs: this.#limitMs(call), signal }, work);
  }

  /** Sends a request to one host. The timeout runs until `read` returns. */
  async #exchange<T>(
    attempt: Attempt,
    request: Pick<HostRequest, 'method' | 'path' | 'headers'> & { readonly mayResend?: boolean },
    read: (response: HttpResponse, exchange: Exchange) => Promise<T>,
  ): Promise<T> {
    const { host, call } = attempt;
    const { method, path, mayResend } = request;
    const { clock = hostClock, isIdleTimeout } = this.#options;
    const limitMs = this.#limitMs(call);
    const deadline = progressDeadline(clock, { idleMs: limitMs });
    const closed = new AbortController();
    const timeout = anyOf(deadline.signal, closed.signal);
    const signal = anyOf(timeout, attempt.signal, this.#options.signal);
    const explain = (thrown: unknown): BzzzError => {
      if (attempt.signal?.aborted || this.#options.signal?.aborted) return interrupted();
      // A transfer that was too slow has a better explanation.
      if (timeout.reason?.details?.bytesPerSecond > 0) return timeout.reason;
      const isOwn = thrown instanceof BzzzError && !isBrokenConnection(thrown);
      if (timeout.aborted && (!isOwn || thrown === timeout.reason))
        return timeoutError(`${method} ${path}`, limitMs);
      return withLostConnection(this.login ? withoutInterruption(thrown) : thrown, host.name);
    };
    const onProgress: OnProgress = (phase, bytes) => {
      // The daemon enforces the minimum rate of uploads and replication.
      if (isIdleTimeout || call.onProgress) deadline.advance(Number.POSITIVE_INFINITY);
      call.onProgress?.(phase, bytes);
    };
    const close = (reason?: BzzzError): void => closed.abort(reason);
    const isRepeatable =
      method === 'GET' || ['always', 'joined'].includes(retryOf(routeOf(method, path)));
    try {
      for (let wasLost = false; ; wasLost = true) {
        try {
          // Connection attempts are not progress.
          const onSent = (bytes: number) => void (bytes > 0 && onProgress('uploading', bytes));
          const response = await this.#send(attempt, { ...request, signal, isRepeatable, onSent });
          return await read(response, { advance: deadline.advance, onProgress, close, explain });
        } catch (thrown) {
          const error = explain(thrown);
          // A host that was never reached fails at once.
          const isOutage = isNetworkFailure(error) && (wasLost || error.details.sent !== false);
          if (!(mayResend && isRepeatable && isOutage)) throw error;
          if (!wasLost) this.#reportOutage(error);
          await sleep(RESEND_MS, undefined, { signal }).catch((aborted: unknown) => {
            throw explain(aborted);
          });
        }
      }
    } finally {
      deadline.end();
    }
  }

  async #send({ host, call, id }: Attempt, request: HostRequest): Promise<HttpResponse> {
    const { json, octets } = call;
    const route = `${request.method} ${request.path}`;
    if (host.endpoint !== undefined) {
      const { checkRecipient, checkRemoteBody } = await import('../../client/secrets.ts');
      // A forgotten BZZZ_TOKEN also redirects the commands that are meant for the local daemon.
      if (host.endpoint.targets.some(({ kind }) => kind === 'tcp')) checkRemoteBody(route, json);
      checkRecipient(json, host.endpoint.bearers.size);
    }
    const body = octets ?? (json === undefined ? undefined : Buffer.from(JSON.stringify(json)));
    const type = body && { 'content-type': octets === undefined ? 'application/json' : OCTETS };
    const response = await host.send({
      ...request,
      path: request.path + queryText(this.#queryOf(route, call)),
      headers: { ...type, ...this.#options.headers, ...call.headers, ...request.headers },
      body,
      ...(id && { call: id }),
    });
    const { headers } = response.message;
    if (host.endpoint !== undefined) this.#options.onRemoteHeaders?.(host.name, headers);
    const hostMs = Date.parse(headers.date ?? '');
    if (Number.isFinite(hostMs)) this.#shared.clockAheadMs = Date.now() - hostMs;
    return response;
  }
}

const anyOf = (...signals: readonly (AbortSignal | undefined)[]): AbortSignal =>
  AbortSignal.any(signals.filter((one) => one !== undefined));

async function* counted(
  chunks: AsyncIterable<Uint8Array>,
  onBytes: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    onBytes(chunk.length);
    yield chunk;
  }
}

const timeoutError = (request: string, limitMs: number): BzzzError =>
  new BzzzError('TIMEOUT', `the daemon did not respond within ${durationText(limitMs)}`, {
    why: 'the daemon is busy, stalled or suspended, and may still complete the request',
    hint: 'check `bzzz session ls` and `bzzz health`, or increase --timeout',
    details: { request },
  });

/** Words an error of the connection for a terminal, and passes other errors through. */
function withLostConnection(thrown: unknown, socket: string): BzzzError {
  const cause = isBrokenConnection(thrown) ? thrown.cause : thrown;
  if (cause instanceof BzzzError) return cause;
  return new BzzzError('DAEMON_UNREACHABLE', `lost the connection to the daemon at ${socket}`, {
    why: errorText(cause),
    hint: 'run `bzzz status` to see whether the daemon is still running, and check its log',
    details: { socket },
    cause,
  });
}

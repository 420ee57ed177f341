/**
 * The command line's HTTP client for the control API. It connects through the daemon's Unix socket
 * or to a remote endpoint, retries while the daemon is starting, opens the connections of event
 * streams, and explains connection errors.
 * @module
 */

import { type IncomingMessage, request } from 'node:http';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { PeerId } from '../../base/brands.ts';
import type { ChannelEvent } from '../../base/channel-message.ts';
import { durationText } from '../../base/duration-text.ts';
import { BzzzError, systemCode } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../base/ports.ts';
import { type ProgressDeadline, progressDeadline } from '../../base/progress-deadline.ts';
import { PROGRESS_TYPE } from '../../base/progress-lines.ts';
import { explicitDefaults, isFileRead, rejectsConsistent } from '../../client/consistent-reads.ts';
import { isChecked, keyFieldOf, retryOf, routeOf } from '../../client/declarations.ts';
import type { Call } from '../../client/dispatcher.ts';
import type { Host, HostRequest, HostResponse } from '../../client/host.ts';
import type { HostClient } from '../../client/host-client.ts';
import { hostClock, idleClock } from '../../client/host-clock.ts';
import { PUBLIC_KEY_HEADER } from '../../client/key-selection.ts';
import type { PinnedKey } from '../../client/known-names.ts';
import { busyError, isConnectError } from '../../client/node/busy-daemon.ts';
import type { Connection } from '../../client/node/dial.ts';
import { type Endpoint, onlyPin } from '../../client/node/endpoints.ts';
import { STEP_BYTES, sendBody } from '../../client/node/send-body.ts';
import type { HeaderObserver } from '../../client/node/token-warnings.ts';
import { forEitherRelease } from '../../client/previous-release.ts';
import {
  decodeError,
  isErrorStatus,
  parseBody,
  queryText,
  readAfterProgress,
} from '../../client/responses.ts';
import { interrupted, withoutInterruption } from '../../client/signals.ts';
import type { StreamEvent } from '../../client/streams.ts';
import type { RouteInput, Routes } from '../../client/types.ts';
import { noAccess } from '../../node/control-socket/find-socket.ts';
import type { SocketAddress } from '../../node/control-socket/socket.ts';
import { maxSocketPathBytes } from '../../system/platform.ts';
import type { WatchedVersion } from '../../ucxl/versions/queries/watch.ts';
import type { Failover } from './failover.ts';
import { isNetworkFailure, reconnect } from './reconnect.ts';
import type {
  ClientCall,
  OnProgress,
  RouteArgs,
  RouteName,
  RouteResult,
  Upload,
} from './routes.ts';

export interface ClientOptions {
  /** The socket path, or a function that locates the socket before each connection attempt. */
  readonly socketPath: string | (() => Promise<SocketAddress>);
  /** The daemon's data directory. It is used to detect a daemon that is still starting. */
  readonly dataDir?: string | undefined;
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
  /** How long to retry connecting, because the daemon may be starting or busy. @default 0 */
  readonly connectRetryMs?: number;
  /** Replaces the default hint when no daemon is running. */
  readonly startHint?: string;
  /** Whether a failure to connect means that the user has not logged in. */
  readonly isLoginMissing?: boolean;
  /** Called on the first retry. */
  readonly onWait?: () => void;
  /** Reports an outage that a call waits out, or a gap in a stream. */
  readonly onWarning?: (text: string) => void;
  /** Receives the headers of each response from a remote daemon. */
  readonly onRemoteHeaders?: HeaderObserver;
  /** Shared by the clients that derive from one another. See {@link ControlClient.clockAheadMs}. */
  readonly measured?: { clockAheadMs?: number };
  /** Shared in the same way. The checks of one request can have the same warning. */
  readonly warned?: Set<string>;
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

type Method = 'GET' | 'POST' | 'DELETE';

const OCTETS = 'application/octet-stream';

/** The delay between connection attempts. */
const RETRY_MS = 50;
/** The delay before a request is sent again after a network failure. */
const RESEND_MS = 1_000;
/** How long a request that needs only one host waits for witnesses to confirm its key. */
const WITNESS_MS = 5_000;
/** The least time that a daemon gets to start its response to a request for a stream. */
const STREAM_OPEN_MS = 30_000;

/**
 * The hint for a failed connection to the system service's group socket. The service may be running
 * without that socket.
 */
const GROUP_HINT =
  'check the service with `sudo systemctl status bzzz`, or use `sudo bzzz` to bypass the group socket';

const noConsistentListing = (): BzzzError =>
  new BzzzError('BAD_REQUEST', 'cannot list files consistently', {
    why: 'the host runs release 0.7, which lists only its own copy',
    hint: 'upgrade the hosts, or accept that copy with --stale (--ack local for a write)',
  });

/** Each call opens its own connection. */
export class ControlClient implements HostClient {
  readonly #options: ClientOptions;
  #hasWaited = false;
  /** The socket of the last connection attempt. */
  #socket: SocketAddress;
  /** For one attempt of a failover: the connection that won the race, and the original call. */
  #attempt: { readonly connection: Connection | undefined; readonly call: object } | undefined;

  constructor(options: ClientOptions) {
    this.#options = { measured: {}, warned: new Set(), ...options };
    const { socketPath, endpoint } = options;
    const path = endpoint?.name ?? (typeof socketPath === 'string' ? socketPath : '');
    this.#socket = { path, access: 'owner' };
  }

  /** The daemon's address, for messages. */
  get name(): string {
    return this.#endpoint?.name ?? this.#socket.path;
  }

  /** The peer ID of the current host. Only a login knows it. */
  get peerId(): PeerId | undefined {
    return this.#endpoint?.peerId;
  }

  /** How far this machine's clock is ahead of the `Date` header of the latest response. */
  get clockAheadMs(): number | undefined {
    return this.#options.measured?.clockAheadMs;
  }

  #measureClock(response: IncomingMessage): IncomingMessage {
    const [{ measured }, hostMs] = [this.#options, Date.parse(response.headers.date ?? '')];
    if (measured && Number.isFinite(hostMs)) measured.clockAheadMs = Date.now() - hostMs;
    return response;
  }

  get login(): Endpoint['login'] {
    return this.#endpoint?.login;
  }

  get #endpoint(): Endpoint | undefined {
    return this.#options.failover?.endpoints[0] ?? this.#options.endpoint;
  }

  /** Runs `work` with a client for one daemon, and again for each failover. */
  #onAnyHost<T>(
    method: Method,
    path: string,
    call: ClientCall,
    work: (client: ControlClient, call: ClientCall) => Promise<T>,
  ): Promise<T> {
    const { failover, signal } = this.#options;
    if (failover === undefined) return work(this, call);
    const request = { method, path, call, limitMs: this.#limitMs(call), signal };
    return failover.run(request, (attempt) => {
      const client = this.#on(attempt);
      client.#attempt = { connection: attempt.connection, call: request };
      return work(client, attempt.call);
    });
  }

  #on({
    endpoint,
    signal,
  }: {
    readonly endpoint: Endpoint;
    readonly signal?: AbortSignal;
  }): ControlClient {
    const client = new ControlClient({ ...this.#options, endpoint, failover: undefined });
    return signal === undefined ? client : client.until(signal);
  }

  /** Returns a client for each witness of a login, unless the user has chosen the host. */
  async witnesses(): Promise<readonly ControlClient[] | undefined> {
    const { failover, signal } = this.#options;
    const witnesses = await failover?.witnesses?.({ limitMs: this.#limitMs({}), signal });
    return witnesses?.map((endpoint) => this.#on({ endpoint }));
  }

  allHosts(): readonly ControlClient[] {
    return this.#options.failover?.endpoints.map((endpoint) => this.#on({ endpoint })) ?? [this];
  }

  warn(text: string): void {
    const { warned, onWarning } = this.#options;
    if (!warned?.has(text)) onWarning?.(text);
    warned?.add(text);
  }

  /** Returns a client for the same daemon whose calls are also aborted by `signal`. */
  until(signal: AbortSignal): ControlClient {
    return new ControlClient({
      ...this.#options,
      signal: AbortSignal.any([signal, ...this.#signals()]),
    });
  }

  /** Returns a client for the same daemon whose reads of files need a quorum, or need none. */
  withConsistency(consistent: boolean): ControlClient {
    return new ControlClient({ ...this.#options, consistent });
  }

  /** A login names the defaults, because it could otherwise fail over to a host of 0.7. */
  #queryOf(route: string, { query, json }: ClientCall): NonNullable<ClientCall['query']> {
    const { consistent } = this.#options;
    if (consistent !== undefined && isFileRead(route))
      return { consistent: `${consistent}`, ...query };
    return { ...query, ...(this.login && explicitDefaults(route, query, Object(json))) };
  }

  /**
   * Calls an operation by its route. The compiler checks the input and infers the result. A
   * signature is verified. A login sends a key's pinned ID, and verifies or confirms the response if the route declares so.
   * @returns the JSON response. Record routes wrap their result in an envelope, which is removed.
   * @throws the daemon's error; DAEMON_UNREACHABLE, BUSY, UNAUTHORISED, TIMEOUT, INTERRUPTED.
   */
  async invoke<Name extends RouteName>(
    name: Name,
    ...[given]: RouteArgs<Name>
  ): Promise<RouteResult<Name>> {
    // The client library has other names for the same things.
    const { params: path, json: body, ...rest } = given ?? {};
    const route = name.replaceAll(/:(\w+)/g, '{$1}') as keyof Routes;
    const input = { ...rest, path, body };
    const isSign = route === 'POST /v1/sign';
    const send = async (request: object, key?: PinnedKey): Promise<RouteResult<Name>> => {
      if (isSign) return (await this.#sign(request, key)) as RouteResult<Name>;
      if (this.login === undefined || !isChecked(route))
        return (await this.unchecked(route, request as never)) as RouteResult<Name>;
      const { runCheck } = await import('../../client/checks/checks.ts');
      return (await runCheck(this, route, request as never)) as RouteResult<Name>;
    };
    return forEitherRelease(this, route, input, async (request) => {
      if (this.login === undefined || keyFieldOf(route) === undefined) return send(request);
      const { withPinnedKey } = await import('../../client/checks/pinned-request.ts');
      const timeoutMs = Math.min(WITNESS_MS, this.#limitMs({}));
      const lookup = isChecked(route) ? {} : { mayFallBack: true, isIdEnough: true, timeoutMs };
      return withPinnedKey(this, route, request, send, lookup);
    });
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
    const {
      path: params = {},
      body: json,
      ...call
    } = (input ?? {}) as ClientCall & {
      readonly path?: Readonly<Record<string, string>>;
      readonly body?: unknown;
    };
    const [method, template = ''] = route.split(' ');
    const path = template.replaceAll(/\{(\w+)\}/g, (_, name) =>
      encodeURIComponent(params[name] ?? ''),
    );
    return this.call(method as Method, path, { ...call, json });
  }

  /**
   * Like `invoke`, but takes a method and a path, and checks no types.
   * @throws the daemon's error, DAEMON_UNREACHABLE, BUSY, UNAUTHORISED, TIMEOUT or INTERRUPTED.
   */
  async call<T>(method: Method, path: string, call: ClientCall = {}): Promise<T> {
    const text = await this.text(method, path, call).catch((thrown: unknown) => {
      if (!(thrown instanceof BzzzError && rejectsConsistent(thrown))) throw thrown;
      if (this.#options.consistent !== false) throw noConsistentListing();
      // All listings of 0.7 are stale.
      return this.text(method, path, { ...call, query: { ...call.query, consistent: undefined } });
    });
    return parseBody(text) as T;
  }

  /**
   * Calls a route that returns text. Throws the same errors as `call`. If the connection to a remote
   * host goes dead, a request that is safe to repeat is sent again until the timeout.
   */
  text(method: Method, path: string, call: ClientCall = {}): Promise<string> {
    return this.#onAnyHost(method, path, call, (client, one) => {
      const limit = progressDeadline(this.#options.clock ?? idleClock, {
        idleMs: this.#limitMs(one),
      });
      // A host must not be able to extend a timeout that the command has chosen for this call.
      const isDefault = this.#options.isIdleTimeout && call.timeoutMs === undefined;
      return client
        .#text(method, path, one, limit, isDefault ? limit.advance : undefined)
        .finally(limit.end);
    });
  }

  async #text(
    method: Method,
    path: string,
    call: ClientCall,
    limit: ProgressDeadline,
    onReceived?: (bytes: number) => void,
  ): Promise<string> {
    const limitMs = this.#limitMs(call);
    const timeout = limit.signal;
    const isIdle = this.#options.isIdleTimeout === true || call.onProgress !== undefined;
    const onProgress: OnProgress = (phase, bytes) => {
      // The daemon enforces the minimum rate of uploads and replication.
      if (isIdle) limit.advance(Number.POSITIVE_INFINITY);
      call.onProgress?.(phase, bytes);
    };
    const wantsProgress = call.onProgress || (isIdle && path === '/v1/records/put');
    const headers = wantsProgress ? { accept: `application/json, ${PROGRESS_TYPE}` } : {};
    const signal = AbortSignal.any([timeout, ...this.#signals()]);
    const explain = (thrown: unknown): BzzzError =>
      this.#explain(thrown, timeout, `${method} ${path}`, limitMs);
    const attempt = async (): Promise<string> => {
      const response = await this.#open(method, path, { ...call, onProgress }, headers, signal);
      try {
        if (response.headers['content-type'] === PROGRESS_TYPE)
          return await readAfterProgress(response, (bytes) => onProgress('replicating', bytes));
        const text = await readText(response, onReceived);
        const status = response.statusCode ?? 0;
        if (isErrorStatus(status)) throw decodeError(status, text);
        return text;
      } catch (thrown) {
        throw this.login && !signal.aborted ? withoutInterruption(thrown) : thrown;
      }
    };
    for (let wasLost = false; ; wasLost = true) {
      try {
        return await attempt();
      } catch (thrown) {
        const error = explain(thrown);
        // A host that was never reached fails at once.
        const isOutage = isNetworkFailure(error) && (wasLost || error.details.sent !== false);
        const hasOtherHosts = this.#attempt !== undefined && this.login !== undefined;
        if (
          this.#endpoint === undefined ||
          hasOtherHosts ||
          !isRepeatable(method, path) ||
          !isOutage
        )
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
    return this.#onAnyHost(method, path, call, async (client, one) => {
      const late = new AbortController();
      const timer = setTimeout(() => late.abort(), this.#limitMs(one));
      try {
        const signal = AbortSignal.any([late.signal, ...client.#signals()]);
        const response = await client.#open(method, path, one, headers, signal);
        const status = response.statusCode ?? 0;
        if (isErrorStatus(status)) throw decodeError(status, await readText(response));
        return response;
      } catch (thrown) {
        throw client.#explain(thrown, late.signal, `${method} ${path}`, this.#limitMs(one));
      } finally {
        clearTimeout(timer);
      }
    });
  }

  /**
   * Calls a route and streams its response, with backpressure. The timeout applies to each chunk.
   * A chunk is valid only until the next one is requested.
   * @throws the same errors as `call`; DAEMON_UNREACHABLE if the response is truncated;
   * UNSUPPORTED_MEDIA if an older daemon can only respond with JSON.
   */
  async *octets(method: Method, path: string, call: ClientCall = {}): AsyncGenerator<Uint8Array> {
    const { failover } = this.#options;
    if (failover === undefined) return yield* this.#octets(method, path, call);
    const { resumed } = await import('./resume-download.ts');
    const start = () =>
      this.#onAnyHost(method, path, call, async (client, one) => {
        const rest = client.#octets(method, path, one);
        return { first: await rest.next(), rest };
      });
    yield* resumed(start, method === 'GET' ? failover.endpoints.length - 1 : 0);
  }

  async *#octets(method: Method, path: string, call: ClientCall): AsyncGenerator<Uint8Array> {
    const { receiveBody } = await import('./receive-body.ts');
    const { downloadTimeout } = await import('../../client/download-timeout.ts');
    const limitMs = this.#limitMs(call);
    const silence = new AbortController();
    const { isIdleTimeout = false } = this.#options;
    const wait = downloadTimeout(hostClock, limitMs, isIdleTimeout, (error) =>
      silence.abort(error),
    );
    const signal = AbortSignal.any([silence.signal, ...this.#signals()]);
    let cancel = wait(0);
    try {
      const response = await this.#open(method, path, call, { accept: OCTETS }, signal);
      const status = response.statusCode ?? 0;
      if (isErrorStatus(status)) throw decodeError(status, await readText(response));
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
      for await (const part of receiveBody(response)) {
        cancel();
        yield part;
        cancel = wait(part.length);
      }
      if (!response.complete) throw new Error('the response was truncated');
    } catch (thrown) {
      throw this.#explain(thrown, silence.signal, `${method} ${path}`, limitMs);
    } finally {
      cancel();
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
   * @throws the same errors as `events`, INVALID_ADDRESS or BAD_REQUEST.
   */
  async *watch(address: string, from?: string): AsyncGenerator<WatchedVersion, void, undefined> {
    const path = `/v1/records/watch${queryText({ address })}`;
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
      if (one.cursor === from) listed.add(key);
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
    const timeoutMs = Math.max(STREAM_OPEN_MS, this.#limitMs({}));
    const hostOf = (client: ControlClient): Host => ({
      id: client.#endpoint?.id ?? '',
      name: client.name,
      send: (one) => client.#send(one),
      close() {},
    });
    const openOn = async <T>(client: ControlClient, call: Call<T>): Promise<T> => {
      const { method, headers, read } = call;
      const host = hostOf(client);
      const closed = new AbortController();
      const close = (): void => closed.abort();
      const cancel = clock.after(timeoutMs, close);
      try {
        const request = { method, path, headers: headers?.(host) ?? {}, isRepeatable: true };
        return await read(await host.send({ ...request, signal: closed.signal }), host, close);
      } catch (thrown) {
        throw client.#explain(thrown, closed.signal, `GET ${path}`, timeoutMs);
      } finally {
        cancel();
      }
    };
    const open = <T>(call: Call<T>): Promise<T> =>
      this.#onAnyHost('GET', path, { timeoutMs }, (client) => openOn(client, call));
    const clients = this.allHosts();
    let connections = 0;
    yield* new EventStream(
      // `run` does the retrying, so any error that reaches the stream is final.
      { path, after, isEndless, isPortable, signal, reconnectMs: 0 },
      {
        run: (call) => (connections++ === 0 ? open(call) : this.#reconnect(() => open(call))),
        runOn: (index, call) => openOn(clients[index] ?? this, call),
        hosts: clients.map(hostOf),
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
    const headers = { ...this.#options.headers, ...call.headers, ...ownHeaders };
    const query = this.#queryOf(`${method} ${path}`, call);
    const outgoing = encodeRequest(method, path, { ...call, query }, headers, signal);
    const { socketPath, endpoint, dataDir, connectRetryMs = 0 } = this.#options;
    if (endpoint !== undefined) {
      const { checkRecipient, checkRemoteBody } = await import('../../client/secrets.ts');
      // A forgotten BZZZ_TOKEN also redirects the commands that are meant for the local daemon.
      if (endpoint.targets.some(({ kind }) => kind === 'tcp'))
        checkRemoteBody(`${method} ${path}`, call.json);
      checkRecipient(call.json, endpoint.bearers.size);
      const response = await this.#openRemote(endpoint, outgoing, isRepeatable(method, path));
      this.#options.onRemoteHeaders?.(this.name, response.headers);
      return this.#measureClock(response);
    }
    const end = performance.now() + connectRetryMs;
    let failure: unknown;
    for (;;) {
      if (typeof socketPath === 'function') this.#socket = await socketPath();
      const { path: socket } = this.#socket;
      if (Buffer.byteLength(socket) > maxSocketPathBytes()) {
        throw new BzzzError('PATH_TOO_LONG', `the socket path ${socket} is too long`);
      }
      const connection = connectTo(socket);
      let sent = false;
      connection.socket.once('connect', () => {
        sent = true;
      });
      try {
        return this.#measureClock(await send(connection, outgoing));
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

  async #openRemote(endpoint: Endpoint, outgoing: Outgoing, mayRepeat: boolean) {
    // Import lazily: TLS is slow to load, and most commands use the local socket.
    const { dial } = await import('../../client/node/dial.ts');
    const first = this.#attempt?.connection ?? (await dial(endpoint, outgoing));
    let isUsed = false;
    const transmit = async (one: Outgoing): Promise<IncomingMessage> => {
      const isOpen = !isUsed && first.socket.readyState === 'open';
      isUsed = true;
      const connection = isOpen ? first : await dial(onlyPin(endpoint, first.pin), outgoing);
      // Keepalive also ends a connection that would recover, which is harmless only with a retry.
      if (!mayRepeat) connection.socket.setKeepAlive(false);
      return send(connection, one);
    };
    try {
      const attempt = { ...outgoing, call: this.#attempt?.call };
      return await (endpoint.login?.send(endpoint, first.pin, attempt, transmit) ??
        transmit(outgoing));
    } finally {
      if (!isUsed) first.socket.destroy();
    }
  }

  #explain(
    thrown: unknown,
    timeout: AbortSignal | undefined,
    what: string,
    limitMs: number,
  ): BzzzError {
    if (this.#options.signal?.aborted === true) return interrupted();
    if (timeout?.reason?.details?.bytesPerSecond > 0) return timeout?.reason;
    if (thrown instanceof BzzzError && thrown !== timeout?.reason) return thrown;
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
    const isGroup = this.#socket.access === 'group';
    const hint = isGroup ? GROUP_HINT : this.#options.startHint;
    return new BzzzError('DAEMON_UNREACHABLE', `cannot connect to the daemon at ${socket}`, {
      why,
      ...(hint === undefined ? {} : { hint }),
      details: {
        socket,
        sent: false,
        ...(this.#options.isLoginMissing && !isGroup && { loginMissing: true }),
      },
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
  method === 'GET' || ['always', 'joined'].includes(retryOf(routeOf(method, path)));

const connectTo = (path: string): Connection => ({
  socket: connect(path),
  hostHeader: 'bzzz',
  bearer: undefined,
});

interface Outgoing {
  readonly method: Method;
  /** Includes the query string. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array | Upload | undefined;
  readonly onProgress: OnProgress | undefined;
  readonly signal: AbortSignal;
}

function encodeRequest(
  method: Method,
  path: string,
  { query = {}, json, octets, onProgress }: ClientCall,
  given: Outgoing['headers'],
  signal: AbortSignal,
): Outgoing {
  const body = octets ?? (json === undefined ? undefined : Buffer.from(JSON.stringify(json)));
  const type = octets === undefined ? 'application/json' : OCTETS;
  const headers = { ...(body && { 'content-type': type }), ...given };
  return { method, path: path + queryText(query), headers, body, onProgress, signal };
}

function send(
  { socket, hostHeader, bearer }: Connection,
  { method, path, headers, body, onProgress, signal }: Outgoing,
): Promise<IncomingMessage> {
  const isStreamed = body !== undefined && 'read' in body;
  const content = body && { 'content-length': isStreamed ? body.size : body.length };
  return new Promise((done, fail) => {
    // Use no HTTP agent: a kept-alive connection would keep the process running.
    const outgoing = request({
      createConnection: () => socket,
      method,
      path,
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
    if (body === undefined || (!isStreamed && body.length <= STEP_BYTES)) outgoing.end(body);
    // Connection attempts are not progress.
    else
      void sendBody(
        outgoing,
        'read' in body ? body.read() : [body],
        (bytes) => bytes > 0 && onProgress?.('uploading', bytes),
      );
  });
}

async function readText(
  response: IncomingMessage,
  onReceived?: (bytes: number) => void,
): Promise<string> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of response) {
    onReceived?.(chunk.length);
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

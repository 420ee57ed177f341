/**
 * The Node transport of the library and the command line: HTTP/1.1 to one daemon, with or without
 * keep-alive connection pools.
 * @module
 */
import { Agent, type ClientRequest, type IncomingMessage, request } from 'node:http';
import type { Socket } from 'node:net';
import { dirname } from 'node:path';
import { BzzzError, errorText } from '../../base/errors.ts';
import { idOfBearer } from '../../base/token-text.ts';
import type { Host, HostRequest, HostResponse } from '../host.ts';
import { busyError } from './busy-daemon.ts';
import type { Connection, DialOptions } from './dial.ts';
import type { Endpoint } from './endpoints.ts';
import { STEP_BYTES, sendBody } from './send-body.ts';
import type { HeaderObserver } from './token-warnings.ts';

/** A request body that is streamed. */
export interface Upload {
  readonly size: number;
  /** Each call starts from the beginning. A part may be overwritten by the next. */
  read(): AsyncIterable<Uint8Array>;
}

export interface HttpRequest extends Omit<HostRequest, 'body'> {
  readonly body?: HostRequest['body'] | Upload | undefined;
}

export interface HttpResponse extends HostResponse {
  /** The source of `chunks`. Read only one of them. */
  readonly message: IncomingMessage;
}

export interface HttpHostOptions {
  /** Injected, because dial.ts loads TLS, which would slow down a command on a local socket. */
  readonly dial: (endpoint: Endpoint, options: DialOptions) => Promise<Connection>;
  readonly observe?: HeaderObserver | undefined;
  /**
   * Gives each request its own connection, and abandons a connection attempt together with its
   * request. Nothing then delays the exit of a short-lived process.
   */
  readonly isUnpooled?: boolean;
}

/** The dispatcher limits the connections that are in use. */
const MAX_IDLE = 64;
/** Idle connections are closed after this time, because a network path can fail without notice. */
const IDLE_MS = 4_000;
/**
 * TCP keepalive starts after this much silence, and Node's probes give up ten seconds later. It ends
 * a long request on a dead connection, even if the host answers on new ones.
 */
const KEEP_ALIVE_MS = 30_000;
const PART_BYTES = 262_144;

/** An HTTP agent that pools the connections that `dial` opens. */
class DialAgent extends Agent {
  readonly #open: () => Promise<Socket>;

  constructor(open: () => Promise<Socket>, keepAlive: boolean) {
    // The agent applies `keepAliveMsecs` to each connection that it takes back.
    super({ keepAlive, keepAliveMsecs: KEEP_ALIVE_MS, maxFreeSockets: MAX_IDLE, timeout: IDLE_MS });
    this.#open = open;
  }

  override createConnection(
    _options: unknown,
    done?: (error: Error | null, socket: Socket) => void,
  ): undefined {
    this.#open().then(
      (socket) => done?.(null, socket.setKeepAlive(true, KEEP_ALIVE_MS)),
      // Node checks the error first and ignores the socket.
      (error: Error) => done?.(error, undefined as unknown as Socket),
    );
  }
}

/**
 * The connections to the host that issued one API token. Another host may take over a network
 * address, so each token has its own pool and is never sent to a host that did not issue it.
 */
class Pool {
  readonly pin: string | undefined;
  readonly headers: Readonly<Record<string, string>>;
  readonly #keepAlive: DialAgent;
  readonly #single: DialAgent;
  /** A connection that was opened to identify the host and has not been used yet. */
  #spare: Socket | undefined;
  #spareTimer: NodeJS.Timeout | undefined;

  /** @param open opens another connection to the same host. */
  constructor({ hostHeader, bearer, pin }: Connection, open: () => Promise<Socket>) {
    this.pin = pin;
    this.headers = {
      host: hostHeader,
      ...(bearer === undefined ? {} : { authorization: `Bearer ${bearer}` }),
    };
    const take = async (): Promise<Socket> => {
      const spare = this.#spare;
      this.#spare = undefined;
      clearTimeout(this.#spareTimer);
      return spare?.readyState === 'open' ? spare.ref() : open();
    };
    this.#keepAlive = new DialAgent(take, true);
    this.#single = new DialAgent(take, false);
  }

  add(socket: Socket): void {
    this.#spare?.destroy();
    clearTimeout(this.#spareTimer);
    // This socket must not keep the process alive. It may never be used, because the call goes to
    // whichever of several hosts connects first.
    this.#spare = socket.unref();
    this.#spareTimer = setTimeout(() => socket.destroy(), IDLE_MS).unref();
  }

  agentFor(mayReuse: boolean): Agent {
    return mayReuse ? this.#keepAlive : this.#single;
  }

  close(): void {
    for (const one of [this.#spare, this.#keepAlive, this.#single]) one?.destroy();
  }
}

export class HttpHost implements Host {
  readonly id: string;
  readonly name: string;
  readonly peerId: string | undefined;
  readonly tokens: readonly string[];
  isRemoved = false;
  #endpoint: Endpoint;
  readonly #options: HttpHostOptions;
  /** By pin. */
  readonly #pools = new Map<string | undefined, Pool>();
  /** The pool of the host that most recently answered at this endpoint. */
  #current: Pool | undefined;
  #opening: Promise<Pool> | undefined;
  /** Without pools: the connections that have won a race, and wait for their request. */
  readonly #raced: Pool[] = [];
  /**
   * When the first connection attempt since the last success started, or -Infinity after a failure.
   */
  #pendingSince: number | undefined;
  readonly #closed = new AbortController();

  constructor(endpoint: Endpoint, options: HttpHostOptions) {
    this.#options = options;
    this.id = endpoint.id;
    this.name = endpoint.name;
    this.peerId = endpoint.peerId;
    const isRemote = endpoint.targets.some(({ kind }) => kind === 'tcp');
    const bearers = [...endpoint.bearers.values()].filter((bearer) => bearer !== undefined);
    this.tokens = isRemote ? bearers.map(idOfBearer) : [];
    this.#endpoint = endpoint;
  }

  get endpoint(): Endpoint {
    return this.#endpoint;
  }

  get isConnected(): boolean {
    return this.#current !== undefined;
  }

  /** How long a connection attempt has been pending. Infinite after a failure. */
  get pendingMs(): number {
    const since = this.#options.isUnpooled ? undefined : this.#pendingSince;
    return since === undefined ? 0 : performance.now() - since;
  }

  /**
   * Resolves when the host is known to accept connections. With pools it continues after losing a
   * race, so that later calls know whether the host is reachable.
   * @throws DAEMON_UNREACHABLE.
   */
  async connect(lost?: AbortSignal): Promise<void> {
    if (this.#options.isUnpooled) this.#raced.push(this.#poolOf(await this.#dial(lost)));
    else if (this.#current === undefined) await this.#identify();
  }

  async send(outgoingRequest: HttpRequest): Promise<HttpResponse> {
    const pool = this.#options.isUnpooled
      ? (this.#raced.pop() ?? this.#poolOf(await this.#dial(outgoingRequest.signal)))
      : (this.#current ?? (await this.#identify()));
    const transmit = (one: HttpRequest) => this.#exchange(one, pool);
    const { login, bearers } = this.#endpoint;
    // The host was repinned while the connection was being opened.
    if (login !== undefined && !bearers.has(pool.pin ?? '')) throw this.#identityChanged();
    const response = await (login?.send(this.#endpoint, pool.pin, outgoingRequest, transmit) ??
      transmit(outgoingRequest));
    this.#options.observe?.(this.name, response.headers);
    const [type = ''] = (response.headers['content-type'] ?? '').split(';');
    const { statusCode: status = 0, headers } = response;
    return { status, type, headers, message: response, chunks: this.#read(response) };
  }

  /** Applies a new address or pin to later requests. Undefined means that the host was removed. */
  update(endpoint: Endpoint | undefined): void {
    this.isRemoved = endpoint === undefined;
    this.#endpoint = endpoint ?? this.#endpoint;
    this.#current = undefined;
  }

  close(): void {
    this.#closed.abort(new BzzzError('INTERRUPTED', 'interrupted'));
    for (const pool of this.#pools.values()) pool.close();
  }

  /** Connects to find out which host is at the endpoint. Concurrent calls share one attempt. */
  #identify(): Promise<Pool> {
    this.#pendingSince ??= performance.now();
    this.#opening ??= this.#dial()
      .then((connection) => {
        const pool = this.#poolOf(connection, this.#pools.get(connection.pin));
        this.#pools.set(pool.pin, pool);
        this.#current = pool;
        this.#pendingSince = undefined;
        return pool;
      })
      .finally(() => {
        this.#opening = undefined;
      });
    return this.#opening;
  }

  #poolOf(
    connection: Connection,
    pool = new Pool(connection, () => this.#open(connection.pin)),
  ): Pool {
    pool.add(connection.socket);
    return pool;
  }

  async #dial(signal = this.#closed.signal): Promise<Connection> {
    try {
      return await this.#options.dial(this.#endpoint, { signal });
    } catch (thrown) {
      this.#noteFailure();
      throw await this.#explain(thrown);
    }
  }

  #noteFailure(): void {
    this.#current = undefined;
    this.#pendingSince = Number.NEGATIVE_INFINITY;
  }

  async #open(pin: string | undefined): Promise<Socket> {
    const connection = await this.#dial();
    if (connection.pin === pin) return connection.socket;
    connection.socket.destroy();
    throw this.#identityChanged();
  }

  /** Another host has taken over the address. The next call will select that host's token. */
  #identityChanged(): BzzzError {
    this.#current = undefined;
    const message = `the identity of the host at ${this.name} has changed`;
    return new BzzzError('DAEMON_UNREACHABLE', message, {
      details: { sent: false, endpoint: this.name },
    });
  }

  #exchange(outgoingRequest: HttpRequest, pool: Pool, isRetry = false): Promise<IncomingMessage> {
    const { method, path, headers, body, signal, onSent, isRepeatable } = outgoingRequest;
    const { isUnpooled = false } = this.#options;
    return new Promise((done, fail) => {
      const outgoing: ClientRequest = request({
        method,
        path,
        signal,
        agent: pool.agentFor(isRepeatable && !isUnpooled && !isRetry),
        headers: {
          ...pool.headers,
          ...headers,
          ...(body === undefined
            ? {}
            : { 'content-length': 'size' in body ? body.size : body.length }),
        },
      });
      // TCP keepalive also ends a connection that would recover, which is harmless only with a retry.
      if (isUnpooled && !isRepeatable) outgoing.setSocketKeepAlive(false);
      let hasResponse = false;
      outgoing.once('response', (response) => {
        hasResponse = true;
        done(response);
      });
      outgoing.on('error', (error) => {
        if (signal.reason instanceof BzzzError && signal.reason.code === 'TIMEOUT') {
          this.#noteFailure();
        }
        // The reader of the response gets the error.
        if (hasResponse) return;
        // The daemon closed a kept-alive connection. Only a new connection shows whether it is
        // still running, because the other idle ones may be dead too.
        if (outgoing.reusedSocket && !signal.aborted) {
          outgoingRequest.onResend?.();
          this.#exchange(outgoingRequest, pool, true).then(done, fail);
        } else if (error instanceof BzzzError) fail(error);
        else if (signal.aborted) fail(brokenConnectionError(this.name, error));
        else void this.#explain(brokenConnectionError(this.name, error)).then(fail);
      });
      if (body !== undefined && 'size' in body) void sendBody(outgoing, partsOf(body), onSent);
      else if (body && body.length > STEP_BYTES) void sendBody(outgoing, [body], onSent);
      else outgoing.end(body);
    });
  }

  /** Replaces the error if the daemon behind one of the sockets is busy or starting. */
  async #explain(thrown: unknown): Promise<unknown> {
    if (!(thrown instanceof BzzzError) || thrown.code !== 'DAEMON_UNREACHABLE') return thrown;
    const sent = thrown.details.sent === true;
    for (const target of this.#endpoint.targets) {
      if (target.kind !== 'socket') continue;
      // By default the socket is in the data directory.
      const dataDir = dirname(target.path);
      const busy = await busyError({ socket: target.path, sent, dataDir, cause: thrown.cause });
      if (busy !== undefined) return busy;
    }
    return thrown;
  }

  async *#read(response: IncomingMessage): AsyncGenerator<Uint8Array> {
    try {
      for await (const chunk of response) yield chunk as Buffer;
    } catch (thrown) {
      throw brokenConnectionError(this.name, thrown);
    }
    if (!response.complete)
      throw brokenConnectionError(this.name, new Error('the response was truncated'));
  }
}

async function* partsOf(blob: Blob | Upload): AsyncGenerator<Uint8Array> {
  if ('read' in blob) return yield* blob.read();
  for (let at = 0; at < blob.size; at += PART_BYTES) {
    yield new Uint8Array(await blob.slice(at, at + PART_BYTES).arrayBuffer());
  }
}

/** Whether the transport threw this because a connection broke. Its `cause` is the system's error. */
export const isBrokenConnection = (
  thrown: unknown,
): thrown is BzzzError & { readonly cause: object } =>
  thrown instanceof BzzzError &&
  thrown.code === 'DAEMON_UNREACHABLE' &&
  thrown.details.sent === true &&
  thrown.details.endpoint !== undefined &&
  thrown.cause !== undefined;

/** The error for a connection that broke after the daemon may have received the request. */
const brokenConnectionError = (name: string, cause: unknown): BzzzError =>
  new BzzzError('DAEMON_UNREACHABLE', `incomplete response from ${name}`, {
    why: errorText(cause),
    hint: 'try again; run `bzzz status` on that host to check that the daemon is still running',
    cause,
    details: { sent: true, endpoint: name },
  });

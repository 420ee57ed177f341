/**
 * Accepts network connections for the HTTP API, terminates TLS, and passes them to the HTTP server.
 * It either listens on its own port or shares the libp2p port. Authentication happens later, for
 * each request.
 * @module
 */
import { createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type Server as TlsServer } from 'node:tls';
import { errorText, systemCode } from '../../base/errors.ts';
import type { Cancel, Clock, Logger } from '../../base/ports.ts';
import { type HttpListenAddress, isLoopback } from '../../config/http-listen.ts';
import { connectionPoolSize, LISTEN_BACKLOG } from '../../system/open-files.ts';
import { Connections } from './connections.ts';
import { FirstBytes, type Speech } from './first-byte.ts';
import type { HostNames } from './host-names.ts';
import { linger } from './lingering-close.ts';
import type { Strangers } from './strangers.ts';
import type { TlsIdentity } from './tls-identity.ts';

export interface ListenerOptions {
  readonly place: HttpListenAddress;
  /** Whether libp2p owns the port, and hands API connections to `acceptShared`. */
  readonly isShared: boolean;
  /** Time limit for the first byte, and for the TLS handshake. @default 15,000 */
  readonly setupMs?: number | undefined;
}

export interface ListenerDeps {
  readonly identity: () => TlsIdentity;
  readonly names: HostNames;
  readonly strangers: Strangers;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * The timeout for each step before the first request. It is generous, because a single-threaded
 * client that opens hundreds of connections takes seconds to serve each.
 */
export const SETUP_MS = 15_000;
/** Listening is retried, because the address may appear or the port become free. */
const LISTEN_AGAIN_MS = 5_000;
/** The minimum interval between checks of whether the certificate must be reissued. */
const RENEW_MS = 60_000;
/** A self-generated certificate is reissued at this age, long before it expires. */
const OLD_MS = 365 * 86_400_000;
const NO_TLS =
  'HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: text/plain\r\n\r\n' +
  'this port speaks https to other hosts\n';

/** The inputs from which the current certificate was issued. */
interface Made {
  readonly identity: TlsIdentity;
  readonly names: string;
  readonly wallMs: number;
}

export class HttpListener {
  readonly connections: Connections;
  readonly #options: ListenerOptions;
  readonly #deps: ListenerDeps;
  readonly #firstBytes: FirstBytes;
  readonly #server: Server;
  readonly #tls: TlsServer;
  #accept: ((connection: Socket) => void) | undefined;
  #trouble: string | undefined;
  #listenAgain: Cancel | undefined;
  #made: Made | undefined;
  #renewedMs = 0;

  constructor(options: ListenerOptions, deps: ListenerDeps) {
    this.#options = options;
    this.#deps = deps;
    const { setupMs = SETUP_MS } = options;
    this.#firstBytes = new FirstBytes(setupMs);
    this.connections = new Connections(connectionPoolSize(), deps);
    this.#server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) =>
      this.#firstBytes.sort(socket, (speech) => this.#take(socket, speech)),
    );
    this.#tls = createTlsServer({ handshakeTimeout: setupMs }, (socket) => this.#give(socket));
    this.#tls.on('tlsClientError', (error: Error, socket) => {
      deps.log.debug({ error: error.message }, 'a program gave up the TLS handshake');
      // Node leaves the socket open after a handshake timeout.
      socket.destroy();
    });
    this.#renew();
  }

  /** Why listening has failed, if it has. */
  get trouble(): string | undefined {
    return this.#trouble;
  }

  /** The `host:port` addresses at which clients can connect. */
  get endpoints(): readonly string[] {
    const { place } = this.#options;
    const address = this.#server.address();
    const port = typeof address === 'object' && address !== null ? address.port : place.port;
    const hosts = place.host === '' ? this.#deps.names.list.filter(isReachable) : [place.host];
    return hosts.map((host) => `${host.includes(':') ? `[${host}]` : host}:${port}`);
  }

  /**
   * Starts listening. If the port is taken or the address is missing, it logs a warning and
   * retries.
   * @param accept receives each connection, after TLS termination.
   */
  async start(accept: (connection: Socket) => void): Promise<void> {
    this.#accept = accept;
    if (!this.#options.isShared) await this.#listen();
  }

  async #listen(): Promise<void> {
    const { place } = this.#options;
    const { log, clock } = this.#deps;
    const listening = Promise.withResolvers<void>();
    this.#server.once('error', listening.reject);
    const host = place.host === '' ? {} : { host: place.host };
    this.#server.listen({ ...host, port: place.port, backlog: LISTEN_BACKLOG }, listening.resolve);
    try {
      await listening.promise;
      this.#server.off('error', listening.reject);
      this.#server.on('error', (err) => log.warn({ err }, 'the HTTP listener failed'));
      this.#trouble = undefined;
      log.info({ at: this.endpoints }, 'listening for programs');
    } catch (thrown) {
      const trouble = `nobody can connect over HTTP: ${reasonOf(thrown, place)}`;
      if (trouble !== this.#trouble) log.warn({}, trouble);
      this.#trouble = trouble;
      if (this.#accept === undefined) return;
      this.#listenAgain = clock.after(LISTEN_AGAIN_MS, () => void this.#listen());
    }
  }

  /** Stops accepting connections, and closes those that are still open after `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    this.#accept = undefined;
    this.#listenAgain?.();
    this.#server.close();
    this.#firstBytes.close();
    this.connections.stop();
    const open = this.connections.sockets;
    const closed = open.map((socket) => new Promise<void>((done) => socket.once('close', done)));
    const late = setTimeout(() => {
      for (const socket of open) socket.destroy();
    }, graceMs);
    await Promise.all(closed);
    clearTimeout(late);
  }

  /** Takes over a TLS or HTTP connection that arrived on the libp2p port. */
  bring(socket: Socket, speech: Exclude<Speech, 'peer'>): void {
    const { host } = this.#options.place;
    const isMeant = host === '' || isSameAddress(socket.localAddress ?? '', host);
    if (isMeant) this.#take(socket, speech);
    else socket.destroy();
  }

  #give(socket: Socket): void {
    if (this.#accept === undefined) socket.destroy();
    else this.#accept(socket);
  }

  #take(socket: Socket, speech: Speech): void {
    // Without an error listener, a connection reset would crash the process.
    socket.on('error', () => socket.destroy());
    if (speech === 'peer') socket.destroy();
    else this.connections.add(socket, speech === 'tls', () => this.#serve(socket, speech));
  }

  #serve(socket: Socket, speech: Exclude<Speech, 'peer'>): void {
    if (speech === 'tls') {
      this.#renew();
      this.#tls.emit('connection', socket);
    } else if (this.#mayBePlain(socket)) this.#give(socket);
    else {
      socket.write(NO_TLS);
      linger(socket.resume());
    }
  }

  #mayBePlain(socket: Socket): boolean {
    return this.#options.place.isPlain || isLoopback(socket.remoteAddress ?? '');
  }

  /** Reissues the certificate for the host's current names, or installs the operator's latest. */
  #renew(): void {
    const { clock } = this.#deps;
    const now = clock.now();
    if (this.#made !== undefined && now - this.#renewedMs < RENEW_MS) return;
    this.#renewedMs = now;
    const identity = this.#deps.identity();
    const { list } = this.#deps.names;
    const wanted: Made = { identity, names: list.join(), wallMs: clock.wallMs() };
    if (this.#made !== undefined && isGood(this.#made, wanted)) return;
    this.#made = wanted;
    const cert = identity.certificate(list, wanted.wallMs);
    this.#tls.setSecureContext({ cert, key: identity.key, minVersion: 'TLSv1.2' });
  }
}

/** The wall clock may have been wrong at the time of issue, as on a host without an RTC battery. */
const isGood = (made: Made, wanted: Made): boolean =>
  made.identity === wanted.identity &&
  made.names === wanted.names &&
  made.wallMs <= wanted.wallMs &&
  wanted.wallMs - made.wallMs < OLD_MS;

function reasonOf(thrown: unknown, { host, port }: HttpListenAddress): string {
  const code = systemCode(thrown);
  if (code === 'EADDRINUSE') return `another program has port ${port} (BZZZ_HTTP_LISTEN)`;
  if (code === 'EADDRNOTAVAIL') return `this host does not have the address ${host} yet`;
  return `${errorText(thrown)} (BZZZ_HTTP_LISTEN)`;
}

const isSameAddress = (local: string, wanted: string): boolean =>
  shortest(local.replace(/^::ffff:/i, '')) === shortest(wanted) ||
  (wanted === 'localhost' && isLoopback(local));

/** Normalizes an address. IPv6 addresses have several spellings. */
const shortest = (address: string): string | undefined =>
  address.includes(':') ? URL.parse(`http://[${address}]`)?.hostname : address;

/** Whether a name is an IP address that other hosts could use: not loopback or link-local. */
const isReachable = (name: string): boolean =>
  /^[0-9.]+$|:/.test(name) && !isLoopback(name) && !/^fe80:/i.test(name);

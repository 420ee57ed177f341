/**
 * Accepts network connections for the HTTP API, terminates TLS, and passes them to the HTTP server.
 * It either listens on its own port or shares the libp2p port. Authentication happens later, for
 * each request.
 * @module
 */
import { createServer, type Server, type Socket } from 'node:net';
import {
  createServer as createTlsServer,
  type SecureContext,
  TLSSocket,
  type TlsOptions,
  type Server as TlsServer,
} from 'node:tls';
import { errorText, systemCode } from '../../base/errors.ts';
import type { Cancel, Clock, Logger } from '../../base/ports.ts';
import { type Warning, warning } from '../../base/warning.ts';
import { type HttpListenAddress, isLoopback } from '../../config/http-listen.ts';
import { connectionPoolSize, LISTEN_BACKLOG } from '../../system/open-files.ts';
import type { ConnectionRateLimiter } from './connection-rate.ts';
import { Connections } from './connections.ts';
import type { HostNames } from './host-names.ts';
import { type Protocol, ProtocolSniffer } from './protocol-sniffer.ts';
import type { TlsIdentity } from './tls-identity.ts';

export interface ListenerOptions {
  readonly listen: HttpListenAddress;
  /** Whether libp2p owns the port, and hands API connections to `acceptShared`. */
  readonly isShared: boolean;
  /** Returns the `host:port` addresses for clients, if they do not follow from `listen`. */
  readonly endpoints?: (() => readonly string[]) | undefined;
  /** Time limit for the first byte, and for the TLS handshake. @default 15,000 */
  readonly setupMs?: number | undefined;
}

/** The host names in the URLs of managed CAs. Any member can add one, so they never open the API. */
export interface CaSites {
  readonly names: readonly string[];
  /** Returns the certificate that a CA issued to this host for a name. Never rejects. */
  contextFor(name: string): Promise<SecureContext | undefined>;
}

export interface ListenerDeps {
  readonly caSites?: (() => CaSites | undefined) | undefined;
  readonly identity: () => TlsIdentity;
  readonly names: HostNames;
  readonly rateLimiter: ConnectionRateLimiter;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * The timeout for each step before the first request. It is generous, because a single-threaded
 * client that opens hundreds of connections takes seconds to serve each.
 */
export const SETUP_MS = 15_000;
/** Listening is retried, because the address may appear or the port become free. */
const LISTEN_RETRY_MS = 5_000;
/** The minimum interval between checks of whether the certificate must be reissued. */
const RENEW_MS = 60_000;
/** A self-generated certificate is reissued at this age, long before it expires. */
const REISSUE_AGE_MS = 365 * 86_400_000;

/** The inputs from which the current certificate was issued. */
interface IssuedCertificate {
  readonly identity: TlsIdentity;
  readonly names: string;
  readonly wallMs: number;
}

export class HttpListener {
  readonly connections: Connections;
  readonly #options: ListenerOptions;
  readonly #deps: ListenerDeps;
  readonly #sniffer: ProtocolSniffer;
  readonly #server: Server;
  readonly #tls: TlsServer;
  #accept: ((connection: Socket) => void) | undefined;
  #failure: string | undefined;
  #listenRetry: Cancel | undefined;
  #issued: IssuedCertificate | undefined;
  #renewedMs = 0;

  constructor(options: ListenerOptions, deps: ListenerDeps) {
    this.#options = options;
    this.#deps = deps;
    const { setupMs = SETUP_MS } = options;
    this.#sniffer = new ProtocolSniffer(setupMs);
    this.connections = new Connections(connectionPoolSize(), deps);
    this.#server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) =>
      this.#sniffer.sniff(socket, (protocol) => this.#admit(socket, protocol)),
    );
    const { connections } = this;
    const tls: TlsOptions = {
      handshakeTimeout: setupMs,
      SNICallback(this: TLSSocket, name, done) {
        const sites = deps.caSites?.();
        if (sites === undefined) return done(null);
        const stopWatching = connections.watchHandshake(this);
        void sites.contextFor(name.toLowerCase()).then((context) => {
          stopWatching();
          done(null, context);
        });
      },
    };
    this.#tls = createTlsServer(tls, (socket) => this.#handOver(socket));
    this.#tls.on('tlsClientError', (error: Error, socket) => {
      deps.log.debug({ error: error.message }, 'TLS handshake with client failed');
      // Node leaves the socket open after a handshake timeout.
      socket.destroy();
    });
    this.#renew();
  }

  /** Why listening has failed, if it has. */
  get failure(): string | undefined {
    return this.#failure;
  }

  /** Warnings for `bzzz status`. */
  get warnings(): readonly Warning[] {
    if (this.#failure === undefined) return [];
    const remedy = 'make the address available, or change BZZZ_HTTP_LISTEN';
    return [warning('http-listener', this.#failure, remedy)];
  }

  /** The `host:port` addresses at which clients can connect. */
  get endpoints(): readonly string[] {
    const { listen, endpoints } = this.#options;
    if (endpoints !== undefined) return endpoints();
    const address = this.#server.address();
    const port = typeof address === 'object' && address !== null ? address.port : listen.port;
    const hosts = listen.host === '' ? this.#deps.names.list.filter(isReachable) : [listen.host];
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
    const { listen } = this.#options;
    const { log, clock } = this.#deps;
    const listening = Promise.withResolvers<void>();
    this.#server.once('error', listening.reject);
    const host = listen.host === '' ? {} : { host: listen.host };
    this.#server.listen({ ...host, port: listen.port, backlog: LISTEN_BACKLOG }, listening.resolve);
    try {
      await listening.promise;
      this.#server.off('error', listening.reject);
      this.#server.on('error', (err) => log.warn({ err }, 'HTTP listener failed'));
      this.#failure = undefined;
      log.info({ at: this.endpoints }, 'listening for API clients');
    } catch (thrown) {
      const failure = `cannot listen for HTTP connections: ${reasonOf(thrown, listen)}`;
      if (failure !== this.#failure) log.warn({}, failure);
      this.#failure = failure;
      if (this.#accept === undefined) return;
      this.#listenRetry = clock.after(LISTEN_RETRY_MS, () => void this.#listen());
    }
  }

  /** Stops accepting connections, and closes those that are still open after `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    this.#accept = undefined;
    this.#listenRetry?.();
    this.#server.close();
    this.#sniffer.close();
    this.connections.stop();
    const open = this.connections.sockets;
    const closed = open.map((socket) => new Promise<void>((done) => socket.once('close', done)));
    const timeout = setTimeout(() => {
      for (const socket of open) socket.destroy();
    }, graceMs);
    await Promise.all(closed);
    clearTimeout(timeout);
  }

  /** Takes over a TLS or HTTP connection that arrived on the libp2p port. */
  acceptShared(socket: Socket, protocol: Exclude<Protocol, 'peer'>): void {
    const { host } = this.#options.listen;
    const isOurAddress = host === '' || isSameAddress(socket.localAddress ?? '', host);
    if (isOurAddress) this.#admit(socket, protocol);
    else socket.destroy();
  }

  /** Whether a connection may use the API. Others can only download the public files of CAs. */
  isSecure(socket: Socket): boolean {
    if (socket instanceof TLSSocket) return true;
    return this.#options.listen.isPlain || isLoopback(socket.remoteAddress ?? '');
  }

  #handOver(socket: Socket): void {
    if (this.#accept === undefined) socket.destroy();
    else this.#accept(socket);
  }

  #admit(socket: Socket, protocol: Protocol): void {
    // Without an error listener, a connection reset would crash the process.
    socket.on('error', () => socket.destroy());
    if (protocol === 'peer') socket.destroy();
    else this.connections.add(socket, protocol === 'tls', () => this.#serve(socket, protocol));
  }

  #serve(socket: Socket, protocol: Exclude<Protocol, 'peer'>): void {
    if (protocol === 'tls') {
      this.#renew();
      this.#tls.emit('connection', socket);
    } else this.#handOver(socket);
  }

  /**
   * Reissues the certificate for the host's current names. If the operator supplies the
   * certificate, installs the latest one instead.
   */
  #renew(): void {
    const { clock } = this.#deps;
    const now = clock.now();
    const identity = this.#deps.identity();
    if (this.#issued?.identity === identity && now - this.#renewedMs < RENEW_MS) return;
    this.#renewedMs = now;
    const { list } = this.#deps.names;
    const wanted: IssuedCertificate = { identity, names: list.join(), wallMs: clock.wallMs() };
    if (this.#issued !== undefined && isCurrent(this.#issued, wanted)) return;
    this.#issued = wanted;
    const cert = identity.certificate(list, wanted.wallMs);
    this.#tls.setSecureContext({ cert, key: identity.key, minVersion: 'TLSv1.2' });
  }
}

/**
 * Whether the issued certificate can stay in use. An issue time in the future rules that out. It
 * means that the wall clock was wrong, as on a host without an RTC battery.
 */
const isCurrent = (issued: IssuedCertificate, wanted: IssuedCertificate): boolean =>
  issued.identity === wanted.identity &&
  issued.names === wanted.names &&
  issued.wallMs <= wanted.wallMs &&
  wanted.wallMs - issued.wallMs < REISSUE_AGE_MS;

function reasonOf(thrown: unknown, { host, port }: HttpListenAddress): string {
  const code = systemCode(thrown);
  if (code === 'EADDRINUSE') return `port ${port} is already in use (BZZZ_HTTP_LISTEN)`;
  if (code === 'EADDRNOTAVAIL') return `address ${host} is not available on this host yet`;
  return `${errorText(thrown)} (BZZZ_HTTP_LISTEN)`;
}

const isSameAddress = (local: string, wanted: string): boolean =>
  normalizeAddress(local.replace(/^::ffff:/i, '')) === normalizeAddress(wanted) ||
  (wanted === 'localhost' && isLoopback(local));

/** Normalizes an address. IPv6 addresses have several spellings. */
const normalizeAddress = (address: string): string | undefined =>
  address.includes(':') ? URL.parse(`http://[${address}]`)?.hostname : address;

/** Whether a name is an IP address that other hosts could use: not loopback or link-local. */
const isReachable = (name: string): boolean =>
  /^[0-9.]+$|:/.test(name) && !isLoopback(name) && !/^fe80:/i.test(name);

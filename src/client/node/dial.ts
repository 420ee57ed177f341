/**
 * Opens connections to daemons, for the client library and the CLI. It races a host's addresses
 * (Happy Eyeballs), starting with the one that worked last. Each API token contains a *pin*, the
 * hash of its host's TLS public key. The key that a host presents is compared with the pins before
 * anything is sent, so the wrong host never receives a token or a request.
 * @module
 */

import { createHash } from 'node:crypto';
import { lookup } from 'node:dns/promises';
import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { BzzzError, errorText, systemCode } from '../../base/errors.ts';
import { LOGIN_COMMAND } from '../../base/hints.ts';
import { hostClock } from '../host-clock.ts';
import { onAbort } from '../signals.ts';
import type { Endpoint, Target } from './endpoints.ts';
import { attemptDelayMs, raceAttempts } from './happy-eyeballs.ts';

/** An open connection, and the headers that its requests must carry. */
export interface Connection {
  readonly socket: Socket;
  /** The value of the `Host` header. */
  readonly hostHeader: string;
  readonly bearer: string | undefined;
  /** The pin that the host's key matched. */
  readonly pin?: string;
}

export interface DialOptions {
  readonly signal?: AbortSignal | undefined;
  /** Returns the IP addresses of a host name. @default the system's resolver */
  readonly resolve?: (name: string) => Promise<readonly string[]>;
}

type TcpTarget = Extract<Target, { readonly kind: 'tcp' }>;

/** The last successful connection to an endpoint. */
interface Success {
  readonly target: TcpTarget;
  readonly address: string;
  readonly tookMs: number;
}

/** Timeout of a name lookup, and of one connection attempt including its handshake. */
const DIAL_MS = 2_000;
/** On a slow network the last good address gets a longer head start, up to this. */
const MAX_HEAD_START_MS = 750;

const lastSuccess = new WeakMap<Endpoint, Success>();

/** A hint on how to configure other addresses, in a program and in the CLI. */
export const SET_ENDPOINTS = 'set the `endpoints` option, BZZZ_ENDPOINT or the --endpoint flag';

/** @throws DAEMON_UNREACHABLE, in which case nothing was sent; the reason of the signal. */
export async function dial(endpoint: Endpoint, options: DialOptions = {}): Promise<Connection> {
  const paths = endpoint.targets.flatMap((target) =>
    target.kind === 'socket' ? [target.path] : [],
  );
  if (paths.length > 0) return dialSockets(paths, endpoint.name, options.signal);

  const { signal, resolve = systemResolve } = options;
  const last = lastSuccess.get(endpoint);
  const headStartMs = Math.min(MAX_HEAD_START_MS, 2 * (last?.tookMs ?? 0));
  const targets = endpoint.targets.filter((target) => target.kind === 'tcp');
  const dialTarget = async (
    target: TcpTarget,
    lost: AbortSignal,
  ): Promise<Connection & Success> => {
    const { host } = target;
    const addresses = isIP(host) === 0 ? await withTimeout(resolve(host), lost) : [host];
    return race(addresses, last?.address, headStartMs, lost, (address, stop) =>
      dialAddress(target, address, endpoint, stop),
    );
  };
  try {
    const { target, address, tookMs, ...connection } = await race(
      targets,
      last?.target,
      headStartMs,
      signal,
      dialTarget,
    );
    lastSuccess.set(endpoint, { target, address, tookMs });
    return connection;
  } catch (thrown) {
    signal?.throwIfAborted();
    throw unreachable(endpoint.name, causesOf(thrown));
  }
}

/**
 * Races connections to the targets. `preferred` goes first, with a head start of at least
 * `headStartMs`.
 */
function race<T, L extends Connection>(
  targets: readonly T[],
  preferred: T | undefined,
  headStartMs: number,
  signal: AbortSignal | undefined,
  open: (destination: T, lost: AbortSignal) => Promise<L>,
): Promise<L> {
  const delayMs = attemptDelayMs(targets.length);
  const attempts = targets
    .toSorted((a, b) => Number(b === preferred) - Number(a === preferred))
    .map((destination) => ({
      start: (lost: AbortSignal) => open(destination, lost),
      headStartMs: destination === preferred ? Math.max(delayMs, headStartMs) : delayMs,
    }));
  return raceAttempts(attempts, {
    clock: hostClock,
    signal,
    discard: ({ socket }) => socket.destroy(),
  });
}

const systemResolve = async (name: string): Promise<readonly string[]> =>
  (await lookup(name, { all: true })).map(({ address }) => address);

const causesOf = (thrown: unknown): readonly unknown[] =>
  thrown instanceof AggregateError ? thrown.errors.flatMap(causesOf) : [thrown];

function unreachable(name: string, causes: readonly unknown[]): BzzzError {
  const [first] = causes;
  if (first instanceof BzzzError && causes.every((one) => one instanceof BzzzError)) return first;
  const isRefused = causes.some((cause) => systemCode(cause) === 'ECONNREFUSED');
  // Only a connection without a pin verifies the certificate, which is self-signed by default.
  const isUntrusted = causes.some((cause) => /SELF_SIGNED|^UNABLE_TO_/.test(systemCode(cause)));
  return new BzzzError('DAEMON_UNREACHABLE', `cannot connect to ${name}`, {
    why: causes.map(errorText).join('; '),
    hint: isUntrusted
      ? "set the `tokens` option or BZZZ_TOKEN_FILE to a login file or token, which pins the host's TLS key"
      : `check \`bzzz status\` on that host, or try again; to use a different address, ${SET_ENDPOINTS}`,
    cause: causes.at(-1),
    details: { sent: false, endpoint: name, ...(isRefused && { connectionRefused: true }) },
  });
}

/**
 * Unix sockets are tried in order instead of being raced, because they respond immediately and the
 * earlier ones in the list grant more rights.
 */
async function dialSockets(
  paths: readonly string[],
  name: string,
  signal: AbortSignal | undefined,
): Promise<Connection> {
  const causes: unknown[] = [];
  for (const path of paths) {
    try {
      const socket = await opened(connect(path), 'connect', path, signal);
      return { socket, hostHeader: 'bzzz', bearer: undefined };
    } catch (thrown) {
      signal?.throwIfAborted();
      causes.push(thrown);
    }
  }
  const isDenied = causes.some((cause) => systemCode(cause) === 'EACCES');
  throw new BzzzError('DAEMON_UNREACHABLE', `cannot connect to ${name}`, {
    why: causes.map(errorText).join('; '),
    hint: isDenied
      ? "add this user to the socket's group, or set the `tokens` option or BZZZ_TOKEN_FILE"
      : 'start the daemon, or specify its socket with the `endpoints` option or BZZZ_CONTROL_SOCKET',
    cause: causes.at(-1),
    details: { sent: false, endpoint: name },
  });
}

const withPort = (host: string, port: number): string =>
  `${host.includes(':') ? `[${host}]` : host}:${port}`;

async function dialAddress(
  target: TcpTarget,
  address: string,
  { bearers }: Endpoint,
  signal: AbortSignal,
): Promise<Connection & Success> {
  const { host, port, tls } = target;
  const isPinned = bearers.size > 0;
  const destination = withPort(address, port);
  const since = hostClock.now();
  const success = (socket: Socket, hostHeader: string, bearer?: string): Connection & Success => {
    socket.setNoDelay(true);
    return { socket, hostHeader, bearer, target, address, tookMs: hostClock.now() - since };
  };
  const hostHeader = withPort(host, port);
  if (!isPinned && !tls) {
    const socket = await opened(connect({ host: address, port }), 'connect', destination, signal);
    return success(socket, hostHeader);
  }
  // With tokens, the key pin authenticates the host. Without them, the certificate must be valid.
  const servername = isIP(host) === 0 ? { servername: host } : {};
  const options = { host: address, port, ...servername, rejectUnauthorized: !isPinned };
  const socket = await opened(connectTls(options), 'secureConnect', destination, signal);
  tolerateSessionTickets(socket);
  if (!isPinned) return success(socket, hostHeader);
  const pin = pinOf(socket);
  // The pin has identified the host, so send `Host: localhost`, which every daemon accepts. It
  // might reject the name that was dialed.
  if (bearers.has(pin)) return { ...success(socket, 'localhost', bearers.get(pin)), pin };
  socket.destroy();
  if ([...bearers.values()].includes(undefined)) {
    throw new BzzzError('DAEMON_UNREACHABLE', `${hostHeader} is not the host in the link`, {
      why: 'the host presented a different TLS key, so the request was not sent',
      hint: `if the host was replaced, ask an administrator for a new link, and run ${LOGIN_COMMAND}`,
      details: { sent: false, endpoint: hostHeader },
    });
  }
  throw new BzzzError('DAEMON_UNREACHABLE', `${hostHeader} is not the host that issued the token`, {
    why: 'the host presented a different TLS key, so the request was not sent',
    hint: `if the host was reinstalled, create a new token; if it has moved, ${SET_ENDPOINTS}`,
    details: { sent: false, endpoint: hostHeader },
  });
}

/**
 * Node.js fails a request with "socket hang up" if its socket has unread bytes, because they
 * could be a stray response to an earlier request. It looks below TLS, so it also counts the session
 * tickets that a TLS 1.3 server sends after the handshake. They can arrive at any time, and no public
 * API turns the check off. This skips it until the connection has carried a response.
 */
function tolerateSessionTickets(socket: TLSSocket): void {
  const handle: { hasPendingRead?: () => boolean } | null = Reflect.get(socket, '_handle');
  const check = handle?.hasPendingRead?.bind(handle);
  if (handle && check) handle.hasPendingRead = () => socket.bytesRead > 0 && check();
}

/** Returns the SHA-256 hash of the peer's public key, in the format of `curl --pinnedpubkey`. */
function pinOf(socket: TLSSocket): string {
  const key = socket.getPeerX509Certificate()?.publicKey.export({ type: 'spki', format: 'der' });
  return createHash('sha256')
    .update(key ?? '')
    .digest('base64');
}

/** Waits for `event`, and destroys the socket on an error, timeout or abort. */
async function opened<S extends Socket>(
  socket: S,
  event: string,
  destination: string,
  signal: AbortSignal | undefined,
): Promise<S> {
  // The error listener is never removed. An idle socket has no other listener, and an unhandled
  // error would crash the program.
  const ready = new Promise((done, fail) => socket.once(event, done).on('error', fail));
  try {
    await withTimeout(ready, signal, destination);
    return socket;
  } catch (thrown) {
    socket.destroy();
    throw thrown;
  }
}

/** Rejects after `DIAL_MS`, or when the signal aborts. */
function withTimeout<T>(
  work: Promise<T>,
  signal: AbortSignal | undefined,
  destination = 'DNS server',
): Promise<T> {
  return new Promise((done, fail) => {
    const late = (): void =>
      fail(new Error(`${destination}: no response within ${DIAL_MS / 1_000} s`));
    const cancelTimer = hostClock.after(DIAL_MS, late);
    const stopListening = onAbort(() => {
      cancelTimer();
      fail(signal?.reason);
    }, signal);
    work.then(done, fail).finally(() => {
      cancelTimer();
      stopListening();
    });
  });
}

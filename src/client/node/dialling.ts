/**
 * Opens connections to daemons, for the client library and the CLI. It races a host's addresses
 * (Happy Eyeballs), starting with the one that worked last. Over TLS, it compares the host's public
 * key with the key pins in the tokens before sending anything, so the wrong host never receives a
 * token or a request.
 * @module
 */
import { createHash } from 'node:crypto';
import { lookup } from 'node:dns/promises';
import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { BzzzError, errorText, systemCode } from '../../base/errors.ts';
import { hostClock } from '../host-clock.ts';
import { onAbort } from '../signals.ts';
import type { Endpoint, Way } from './endpoints.ts';
import { attemptDelayMs, raceAttempts } from './happy-eyeballs.ts';

/** An open connection, and the headers that its requests must carry. */
export interface Line {
  readonly socket: Socket;
  /** The value of the `Host` header. */
  readonly called: string;
  readonly bearer: string | undefined;
}

export interface DialOptions {
  readonly signal?: AbortSignal | undefined;
  /** Returns the IP addresses of a host name. @default the system's resolver */
  readonly resolve?: (name: string) => Promise<readonly string[]>;
}

type TcpWay = Extract<Way, { readonly kind: 'tcp' }>;

/** The last successful connection to an endpoint. */
interface Success {
  readonly way: TcpWay;
  readonly address: string;
  readonly tookMs: number;
}

/** Timeout of a name lookup, and of one connection attempt including its handshake. */
const DIAL_MS = 2_000;
/** On a slow network the last good address gets a longer head start, up to this. */
const MAX_HEAD_START_MS = 750;

const lastSuccess = new WeakMap<Endpoint, Success>();

/** A hint on how to configure other addresses, in a program and in the CLI. */
export const SET_ENDPOINTS =
  'set the option `endpoints`, RUSTLE_BZZZ_ENDPOINTS, or --endpoint on the command line';

/** @throws DAEMON_UNREACHABLE, in which case nothing was sent; the reason of the signal. */
export async function dial(endpoint: Endpoint, options: DialOptions = {}): Promise<Line> {
  const paths = endpoint.ways.flatMap((way) => (way.kind === 'socket' ? [way.path] : []));
  if (paths.length > 0) return dialSockets(paths, endpoint.name, options.signal);

  const { signal, resolve = systemResolve } = options;
  const last = lastSuccess.get(endpoint);
  const headStartMs = Math.min(MAX_HEAD_START_MS, 2 * (last?.tookMs ?? 0));
  const ways = endpoint.ways.filter((way) => way.kind === 'tcp');
  const dialWay = async (way: TcpWay, lost: AbortSignal): Promise<Line & Success> => {
    const { host } = way;
    const addresses = isIP(host) === 0 ? await limited(resolve(host), lost) : [host];
    return race(addresses, last?.address, headStartMs, lost, (address, stop) =>
      dialAddress(way, address, endpoint, stop),
    );
  };
  try {
    const { way, address, tookMs, ...line } = await race(
      ways,
      last?.way,
      headStartMs,
      signal,
      dialWay,
    );
    lastSuccess.set(endpoint, { way, address, tookMs });
    return line;
  } catch (thrown) {
    signal?.throwIfAborted();
    throw unreachable(endpoint.name, causesOf(thrown));
  }
}

/**
 * Races connections to the targets. `preferred` goes first, with a head start of at least
 * `headStartMs`.
 */
function race<T, L extends Line>(
  targets: readonly T[],
  preferred: T | undefined,
  headStartMs: number,
  signal: AbortSignal | undefined,
  open: (target: T, lost: AbortSignal) => Promise<L>,
): Promise<L> {
  const delayMs = attemptDelayMs(targets.length);
  const attempts = targets
    .toSorted((a, b) => Number(b === preferred) - Number(a === preferred))
    .map((target) => ({
      start: (lost: AbortSignal) => open(target, lost),
      headStartMs: target === preferred ? Math.max(delayMs, headStartMs) : delayMs,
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
  return new BzzzError('DAEMON_UNREACHABLE', `no daemon answers at ${name}`, {
    why: causes.map(errorText).join('; '),
    hint: `check \`bzzz status\` on that host, or try again; for another address, ${SET_ENDPOINTS}`,
    cause: causes.at(-1),
    details: { sent: false, endpoint: name },
  });
}

/**
 * Unix sockets are tried in order, because they respond immediately and earlier ones grant more
 * rights.
 */
async function dialSockets(
  paths: readonly string[],
  name: string,
  signal: AbortSignal | undefined,
): Promise<Line> {
  const causes: unknown[] = [];
  for (const path of paths) {
    try {
      const socket = await opened(connect(path), 'connect', path, signal);
      return { socket, called: 'bzzz', bearer: undefined };
    } catch (thrown) {
      signal?.throwIfAborted();
      causes.push(thrown);
    }
  }
  const isDenied = causes.some((cause) => systemCode(cause) === 'EACCES');
  throw new BzzzError('DAEMON_UNREACHABLE', `no daemon answers at ${name}`, {
    why: causes.map(errorText).join('; '),
    hint: isDenied
      ? 'add this user to the group of the socket, or set the option `tokens` or RUSTLE_TOKEN_FILE'
      : 'start the daemon, or name its socket in the option `endpoints` or BZZZ_CONTROL_SOCKET',
    cause: causes.at(-1),
    details: { sent: false, endpoint: name },
  });
}

const withPort = (host: string, port: number): string =>
  `${host.includes(':') ? `[${host}]` : host}:${port}`;

async function dialAddress(
  way: TcpWay,
  address: string,
  { bearers }: Endpoint,
  signal: AbortSignal,
): Promise<Line & Success> {
  const { host, port, tls } = way;
  const isPinned = bearers.size > 0;
  const target = withPort(address, port);
  const since = hostClock.now();
  const success = (socket: Socket, called: string, bearer?: string): Line & Success => {
    socket.setNoDelay(true);
    return { socket, called, bearer, way, address, tookMs: hostClock.now() - since };
  };
  const called = withPort(host, port);
  if (!isPinned && !tls) {
    const socket = await opened(connect({ host: address, port }), 'connect', target, signal);
    return success(socket, called);
  }
  // With tokens, the key pin authenticates the host. Without them, the certificate must be valid.
  const servername = isIP(host) === 0 ? { servername: host } : {};
  const options = { host: address, port, ...servername, rejectUnauthorized: !isPinned };
  const socket = await opened(connectTls(options), 'secureConnect', target, signal);
  if (!isPinned) return success(socket, called);
  const bearer = bearers.get(pinOf(socket));
  // The key identifies the host, whichever name or tunnel led to it.
  if (bearer !== undefined) return success(socket, 'localhost', bearer);
  socket.destroy();
  throw new BzzzError('DAEMON_UNREACHABLE', `${called} is not the host that the token is from`, {
    why: 'it showed another key, so nothing was sent to it',
    hint: `a reinstalled host needs new tokens; if the host has moved, ${SET_ENDPOINTS}`,
    details: { sent: false, endpoint: called },
  });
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
  target: string,
  signal: AbortSignal | undefined,
): Promise<S> {
  // The error listener is never removed. An idle socket has no other, and an unhandled error would
  // crash the program.
  const ready = new Promise((done, fail) => socket.once(event, done).on('error', fail));
  try {
    await limited(ready, signal, target);
    return socket;
  } catch (thrown) {
    socket.destroy();
    throw thrown;
  }
}

/** Rejects after `DIAL_MS`, or when the signal aborts. */
function limited<T>(
  work: Promise<T>,
  signal: AbortSignal | undefined,
  target = 'the name server',
): Promise<T> {
  return new Promise((done, fail) => {
    const late = (): void => fail(new Error(`${target}: no answer within ${DIAL_MS / 1_000} s`));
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

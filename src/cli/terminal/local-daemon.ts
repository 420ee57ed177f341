/**
 * The daemon of this machine, as a host of the client library's transport. It finds the socket, waits
 * for a daemon that is starting, and tells the user what to do if there is none.
 * @module
 */
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { BzzzError, errorText, systemCode } from '../../base/errors.ts';
import { busyError } from '../../client/node/busy-daemon.ts';
import type { Connection } from '../../client/node/dial.ts';
import {
  HttpHost,
  type HttpRequest,
  type HttpResponse,
  isBrokenConnection,
} from '../../client/node/http-host.ts';
import { noAccess } from '../../node/control-socket/find-socket.ts';
import type { SocketAddress } from '../../node/control-socket/socket.ts';
import { maxSocketPathBytes } from '../../system/platform.ts';

export interface LocalOptions {
  /** The socket path, or a function that locates the socket before each connection attempt. */
  readonly socketPath: string | (() => Promise<SocketAddress>);
  /** The daemon's data directory. It is used to detect a daemon that is still starting. */
  readonly dataDir?: string | undefined;
  /** How long to retry connecting, because the daemon may be starting or busy. @default 0 */
  readonly connectRetryMs?: number;
  /** Replaces the default hint when no daemon is running. */
  readonly startHint?: string;
  /** Whether a failure to connect means that the user has not logged in. */
  readonly isLoginMissing?: boolean;
  /** Called on the first retry. */
  readonly onWait?: () => void;
}

/** The delay between connection attempts. */
const RETRY_MS = 50;

const NOT_LISTENING: Readonly<Record<string, string>> = {
  ENOENT: 'the socket does not exist',
  ECONNREFUSED: 'the socket is stale: no daemon is listening on it',
};

/** The system service may be running without its group socket. */
const GROUP_HINT =
  'check the service with `sudo systemctl status bzzz`, or use `sudo bzzz` to bypass the group socket';

export class LocalDaemon {
  readonly id = '';
  readonly endpoint = undefined;
  readonly #options: LocalOptions;
  readonly #http = new HttpHost(
    { id: '', name: '', targets: [], bearers: new Map() },
    { dial: (_, { signal }) => this.#dial(signal), isUnpooled: true },
  );
  /** The socket of the last connection attempt. */
  #socket: SocketAddress;
  #hasWaited = false;

  constructor(options: LocalOptions) {
    const { socketPath } = options;
    this.#options = options;
    this.#socket = { path: typeof socketPath === 'string' ? socketPath : '', access: 'owner' };
  }

  get name(): string {
    return this.#socket.path;
  }

  send(request: HttpRequest): Promise<HttpResponse> {
    return this.#http.send(request).catch(async (thrown: unknown) => {
      if (!isBrokenConnection(thrown) || request.signal.aborted) throw thrown;
      throw (await this.#busyError(true, thrown.cause)) ?? thrown;
    });
  }

  close(): void {
    this.#http.close();
  }

  /** If the signal aborts between attempts, it reports the error of the last one. */
  async #dial(signal: AbortSignal | undefined): Promise<Connection> {
    const { socketPath, connectRetryMs = 0, onWait } = this.#options;
    const end = performance.now() + connectRetryMs;
    for (;;) {
      if (typeof socketPath === 'function') this.#socket = await socketPath();
      if (Buffer.byteLength(this.name) > maxSocketPathBytes())
        throw new BzzzError('PATH_TOO_LONG', `the socket path ${this.name} is too long`);
      // Without a listener, an error before the request starts would crash the program.
      const socket = connect(this.name).on('error', () => undefined);
      try {
        await once(socket, 'connect');
        return { socket, hostHeader: 'bzzz', bearer: undefined };
      } catch (thrown) {
        const isAbsent = systemCode(thrown) in NOT_LISTENING;
        if ((isAbsent || systemCode(thrown) === 'EAGAIN') && performance.now() < end) {
          if (isAbsent && !this.#hasWaited) onWait?.();
          this.#hasWaited = true;
          if (await sleep(RETRY_MS, true, { signal }).catch(() => false)) continue;
        }
        throw (await this.#busyError(false, thrown)) ?? this.#connectError(thrown);
      }
    }
  }

  #busyError(sent: boolean, cause: unknown): Promise<BzzzError | undefined> {
    return busyError({ socket: this.name, sent, dataDir: this.#options.dataDir, cause });
  }

  #connectError(cause: unknown): BzzzError {
    const code = systemCode(cause);
    if (code === 'EACCES' || code === 'EPERM') return noAccess(this.#socket, cause);
    const isGroup = this.#socket.access === 'group';
    const hint = isGroup ? GROUP_HINT : this.#options.startHint;
    return new BzzzError('DAEMON_UNREACHABLE', `cannot connect to the daemon at ${this.name}`, {
      why: NOT_LISTENING[code] ?? errorText(cause),
      ...(hint === undefined ? {} : { hint }),
      details: {
        socket: this.name,
        sent: false,
        ...(this.#options.isLoginMissing && !isGroup && { loginMissing: true }),
      },
      cause,
    });
  }
}

/**
 * How the connector reaches one daemon. `node/` and `browser/` have the ways that there are,
 * mock.ts stands for a daemon in memory.
 * @module
 */

/** One HTTP request. */
export interface HostRequest {
  readonly method: 'GET' | 'POST' | 'DELETE';
  /** With its query. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  /** Ends the request, and the answer while it is read. */
  readonly signal: AbortSignal;
  /**
   * Whether it may be sent twice. If not, it gets a connection of its own: on one that was kept
   * open, nobody can tell whether the daemon got the request before it closed it.
   */
  readonly isRepeatable: boolean;
  /** Whether it may run for hours. So many of them must not keep short ones out. */
  readonly isLong?: boolean;
}

export interface HostAnswer {
  readonly status: number;
  /** The media type, without parameters. */
  readonly type: string;
  /** Can be read once. Who stops reading closes the connection. */
  readonly parts: AsyncIterable<Uint8Array>;
}

/** One daemon. */
export interface Host {
  /**
   * The same for everybody who reaches that daemon in this way: a socket's path, a URL, or the pin
   * of its key. Has no secrets.
   */
  readonly id: string;
  /** As people call it. */
  readonly name: string;
  /**
   * Ids of the tokens that requests may carry. If there are several, the host that answers at this
   * endpoint may be that of any of them.
   */
  readonly tokens?: readonly string[];
  /** False until a connection has succeeded, and again after one failed or timed out. */
  readonly isConnected?: boolean;
  /**
   * Resolves when status and headers are there.
   * @throws DAEMON_UNREACHABLE; `details.sent` is false if the daemon cannot have got anything.
   */
  send(request: HostRequest): Promise<HostAnswer>;
  /** Closes connections that were kept. */
  close(): void;
}

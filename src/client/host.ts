/**
 * The client's transport interface: how it sends an HTTP request to one daemon. It is implemented
 * for Node in `node/`, for browsers in `browser/`, and in memory by mock.ts.
 * @module
 */

export interface HostRequest {
  readonly method: 'GET' | 'POST' | 'DELETE';
  /** Includes the query string. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | Blob;
  /** Receives the number of bytes of a large body that have been sent. Browsers cannot report it. */
  readonly onSent?: ((bytes: number) => void) | undefined;
  /** Aborts the request, or the response while it is being read. */
  readonly signal: AbortSignal;
  /**
   * Whether the request is safe to send twice. If not, it gets a new connection, because when a
   * kept-alive connection closes there is no way to tell whether the daemon received the request.
   */
  readonly isRepeatable: boolean;
  /** Asks the host to refuse the request if it would wait for approvers. Only a login's requests can. */
  readonly noWait?: boolean;
  /** Called if the transport sends the request again, after the host may have received it. */
  readonly onResend?: () => void;
  /** The same object for all attempts of one call. */
  readonly call?: object;
  /** For a batch, the requests that `body` encodes. */
  readonly parts?: readonly BatchPart[];
}

/** One request of a batch. */
export interface BatchPart extends Pick<HostRequest, 'method' | 'path' | 'headers' | 'call'> {
  readonly body?: Uint8Array;
  /** The position of the signed request that covers it, among those of the batch. */
  readonly evidence?: number;
}

export interface HostResponse {
  readonly status: number;
  /** The media type, without parameters. */
  readonly type: string;
  /** With lowercase names. The browser's transport provides only `Retry-After` and those of batches. */
  readonly headers?: Readonly<Record<string, string | string[] | undefined>>;
  /** The body, which can be read once. Stopping early closes the connection. */
  readonly chunks: AsyncIterable<Uint8Array>;
}

/** One daemon. */
export interface Host {
  /**
   * Identifies the daemon across programs: a socket path, a URL, or the hash of its TLS public key.
   * It contains no secrets.
   */
  readonly id: string;
  /** The name to use in messages. */
  readonly name: string;
  /** Known for a host of a login. */
  readonly peerId?: string | undefined;
  /**
   * The ids of the API tokens that requests may carry. If there are several, the client learns
   * which one applies only when it connects.
   */
  readonly tokens?: readonly string[];
  /** False until a connection has succeeded, and again after one has failed or timed out. */
  readonly isConnected?: boolean;
  /** Set once the host has left the cluster of a login. */
  readonly isRemoved?: boolean;
  /**
   * Resolves when the status and headers have arrived.
   * @throws DAEMON_UNREACHABLE. `details.sent` is false if the daemon cannot have received the
   * request.
   */
  send(request: HostRequest): Promise<HostResponse>;
  /** Closes kept-alive connections. */
  close(): void;
}

/** A keep-alive HTTP client for benchmarks, over Unix sockets and loopback ports. */
import { Agent, request } from 'node:http';

/** A server's address. */
export type ServerAddress =
  | { readonly socketPath: string }
  | { readonly host: string; readonly port: number };

export interface HttpResponse {
  /** The HTTP status code. */
  readonly status: number;
  readonly body: unknown;
  /** The `performance.now()` at which the response was complete. */
  readonly at: number;
}

const agent = new Agent({ keepAlive: true });

/**
 * Sends one request and resolves for any status code. Rejects if the connection closes without a
 * response, or after `timeoutMs`.
 */
export function call(
  server: ServerAddress,
  method: 'GET' | 'POST',
  path: string,
  json?: unknown,
  timeoutMs = 15_000,
): Promise<HttpResponse> {
  return new Promise((done, fail) => {
    const body = json === undefined ? undefined : JSON.stringify(json);
    const outgoing = request(
      {
        // Copy only the address fields, because the object may have others.
        ...('socketPath' in server
          ? { socketPath: server.socketPath }
          : { host: server.host, port: server.port }),
        agent,
        path,
        method,
        signal: AbortSignal.timeout(timeoutMs),
        headers: body === undefined ? {} : { 'content-type': 'application/json' },
      },
      (response) => {
        let text = '';
        response.on('data', (chunk) => (text += chunk));
        response.once('error', fail);
        response.once('end', () => {
          const at = performance.now();
          const parsed: unknown = text === '' ? undefined : JSON.parse(text);
          done({ status: response.statusCode ?? 0, body: parsed, at });
        });
      },
    );
    outgoing.once('error', (error: NodeJS.ErrnoException) => {
      // The server closed an idle connection just as this request was sent. Retry.
      const isOld = outgoing.reusedSocket && error.code === 'ECONNRESET';
      if (isOld) done(call(server, method, path, json, timeoutMs));
      else fail(error);
    });
    outgoing.end(body);
  });
}

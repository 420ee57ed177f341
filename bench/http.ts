/** A keep-alive HTTP client for benchmarks, over Unix sockets and loopback ports. */
import { Agent, request } from 'node:http';

/** A server's address, and the bearer token for it. */
export type ServerAddress =
  | { readonly socketPath: string }
  | { readonly host: string; readonly port: number; readonly token?: string };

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
        headers: {
          ...(body !== undefined && { 'content-type': 'application/json' }),
          ...('token' in server && { authorization: `Bearer ${server.token}` }),
        },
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

/**
 * Like `call`, but returns only the body. Sends a POST if there is `json`, and otherwise a GET.
 * @throws for an error status.
 */
export async function bodyOf<T>(server: ServerAddress, path: string, json?: unknown): Promise<T> {
  const method = json === undefined ? 'GET' : 'POST';
  const { status, body } = await call(server, method, path, json, 60_000);
  if (status >= 300) throw new Error(`${path}: ${status}: ${JSON.stringify(body)}`);
  return body as T;
}

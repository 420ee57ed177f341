/** A client of the HTTP API that never retries, so that the history shows every attempt. */
import { type IncomingMessage, request } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { createParser, type EventSourceMessage } from 'eventsource-parser';
import { type Outcome, ok } from '../history.ts';

const TIMEOUT_MS = 45_000;

export type Query = Readonly<Record<string, string | number | boolean | undefined>>;

export interface Request {
  readonly method?: string;
  readonly query?: Query;
  /** A buffer is sent as it is, and anything else as JSON. */
  readonly body?: object;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal;
}

function send(socketPath: string, route: string, options: Request): Promise<IncomingMessage> {
  const { query = {}, body, headers, signal = AbortSignal.timeout(TIMEOUT_MS) } = options;
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    if (value !== undefined) search.set(name, String(value));
  }
  const isRaw = body instanceof Buffer;
  const type = isRaw ? 'application/octet-stream' : 'application/json';
  return new Promise((resolve, reject) => {
    request({
      socketPath,
      path: search.size === 0 ? route : `${route}?${search}`,
      method: options.method ?? (body ? 'POST' : 'GET'),
      headers: { ...headers, ...(body && { 'content-type': type }) },
      signal,
    })
      .on('response', resolve)
      .on('error', reject)
      .end(isRaw ? body : body && JSON.stringify(body));
  });
}

/** The output is the response's JSON without its envelope, or else its bytes. */
export async function call<T>(
  socket: string,
  route: string,
  options: Request,
): Promise<Outcome<T>> {
  let response: IncomingMessage;
  let body: Buffer;
  try {
    response = await send(socket, route, options);
    body = await buffer(response);
  } catch (thrown) {
    const { syscall, message: error } = thrown as NodeJS.ErrnoException;
    return syscall === 'connect'
      ? { result: 'failed', code: 'NOT_SENT', error }
      : { result: 'unknown', code: 'NO_RESPONSE', error };
  }
  const status = response.statusCode!;
  const json = response.headers['content-type']?.includes('json')
    ? JSON.parse(`${body}`)
    : undefined;
  if (status < 300) return ok(json?.response?.data ?? json ?? body);
  const { code = `HTTP_${status}`, message = body, why = '', details } = json?.error ?? {};
  // An error with `details.version` belongs to a write that was stored.
  const isRefusal = details?.stored === false || (status < 499 && details?.version === undefined);
  return {
    result: isRefusal ? 'failed' : 'unknown',
    code: code.replace(/^UCXL-\d+-/, ''),
    error: `${message}; ${why}`,
    details,
  };
}

export interface Listener {
  onEvent(event: EventSourceMessage): void;
  /** Also called for heartbeats, which have an ID but no data. */
  onId?(id: string): void;
}

/** Reads server-sent events until the connection fails, ends or is aborted. */
export async function listen(
  socket: string,
  route: string,
  options: Request,
  listener: Listener,
): Promise<void> {
  const parser = createParser(listener);
  try {
    const response = await send(socket, route, options);
    for await (const chunk of response.setEncoding('utf8')) parser.feed(chunk);
  } catch (thrown) {
    const isConnectionError = (thrown as NodeJS.ErrnoException).code !== undefined;
    if (!isConnectionError) throw thrown;
  }
}

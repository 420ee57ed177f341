/**
 * A small JSON request to one host of a cluster, on its own connection and after the pin check.
 * Logins use it, and so do the routes that need no login.
 * @module
 */
import { type IncomingMessage, request } from 'node:http';
import type { HostAddress } from '../../access/types.ts';
import { durationText } from '../../base/duration-text.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { decodeError, isErrorStatus, parseBody, readBytes } from '../responses.ts';
import { interrupted, onAbort, withoutInterruption } from '../signals.ts';
import { dial } from './dial.ts';
import { type Endpoint, endpointOfHost } from './endpoints.ts';

interface PinnedCall {
  readonly json?: unknown;
  readonly bearer?: string;
  readonly signal?: AbortSignal | undefined;
  /** @default 10 s */
  readonly timeoutMs?: number | undefined;
}

const RESPONSE_BYTES = 1_048_576;

/**
 * @param route such as `POST /v1/access`.
 * @returns the response, which is not validated.
 * @throws the host's error; DAEMON_UNREACHABLE, TIMEOUT, INTERRUPTED.
 */
export async function callHost(
  host: HostAddress | Endpoint,
  route: string,
  { json, bearer, signal, timeoutMs = 10_000 }: PinnedCall = {},
): Promise<unknown> {
  const [method, path] = route.split(' ');
  const abort = new AbortController();
  const timer = setTimeout(() => abort.abort(silentHost(host.name, timeoutMs)), timeoutMs);
  const stopListening = onAbort(() => abort.abort(interrupted()), signal);
  try {
    const endpoint = 'targets' in host ? host : endpointOfHost(host);
    const { socket, hostHeader } = await dial(endpoint, { signal: abort.signal });
    const headers = {
      host: hostHeader,
      ...(json !== undefined && { 'content-type': 'application/json' }),
      ...(bearer !== undefined && { authorization: `Bearer ${bearer}` }),
    };
    const response = await new Promise<IncomingMessage>((done, fail) => {
      request({ createConnection: () => socket, method, path, headers, signal: abort.signal }, done)
        .on('error', fail)
        .end(JSON.stringify(json));
    });
    const text = new TextDecoder().decode(await readBytes({ chunks: response }, RESPONSE_BYTES));
    const { statusCode = 0 } = response;
    if (isErrorStatus(statusCode)) throw decodeError(statusCode, text);
    return parseBody(text);
  } catch (cause) {
    abort.signal.throwIfAborted();
    if (cause instanceof BzzzError) throw withoutInterruption(cause);
    throw new BzzzError('DAEMON_UNREACHABLE', `incomplete response from ${host.name}`, {
      why: errorText(cause),
      hint: 'try again',
      cause,
    });
  } finally {
    clearTimeout(timer);
    stopListening();
  }
}

const silentHost = (name: string, ms: number): BzzzError =>
  new BzzzError('TIMEOUT', `${name} did not respond within ${durationText(ms)}`, {
    why: 'the host is overloaded, suspended or cut off',
    hint: 'check `bzzz status` on that host',
    details: { silent: true },
  });

/**
 * A small JSON request to one host of a cluster, on its own connection and after the pin check.
 * Logins use it, and so do the routes that need no login.
 * @module
 */
import type { HostAddress } from '../../access/types.ts';
import { durationText } from '../../base/duration-text.ts';
import { BzzzError } from '../../base/errors.ts';
import type { HostRequest } from '../host.ts';
import { parseBody, readText } from '../responses.ts';
import { interrupted, onAbort, withoutInterruption } from '../signals.ts';
import { dial } from './dial.ts';
import { type Endpoint, endpointOfHost } from './endpoints.ts';
import { HttpHost } from './http-host.ts';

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
  const [method, path] = route.split(' ') as [HostRequest['method'], string];
  const abort = new AbortController();
  const timer = setTimeout(() => abort.abort(silentHost(host.name, timeoutMs)), timeoutMs);
  const stopListening = onAbort(() => abort.abort(interrupted()), signal);
  try {
    const { login: _, ...endpoint } = 'targets' in host ? host : endpointOfHost(host);
    const response = await new HttpHost(endpoint, { dial, isUnpooled: true }).send({
      method,
      path,
      headers: {
        ...(json !== undefined && { 'content-type': 'application/json' }),
        ...(bearer !== undefined && { authorization: `Bearer ${bearer}` }),
      },
      body: json === undefined ? undefined : Buffer.from(JSON.stringify(json)),
      signal: abort.signal,
      isRepeatable: true,
    });
    return parseBody(await readText(response, RESPONSE_BYTES));
  } catch (thrown) {
    abort.signal.throwIfAborted();
    throw withoutInterruption(thrown);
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

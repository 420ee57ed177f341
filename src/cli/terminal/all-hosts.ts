/**
 * Sends one request to all hosts of a login or token file.
 * @module
 */
import { type BzzzError, errorText, toBzzzError } from '../../base/errors.ts';
import type { ControlClient } from './client.ts';
import type { Context } from './context.ts';

/** How long a host that does not respond can delay a command. */
export const PROBE_MS = 10_000;

export interface HostResponse<T> {
  readonly client: ControlClient;
  readonly value: T;
}

/** Sends a request to all hosts at once. Both lists are in the order of `clients`. */
export async function askEach<T>(
  clients: readonly ControlClient[],
  request: (client: ControlClient) => Promise<T>,
): Promise<{ responses: HostResponse<T>[]; failures: HostResponse<BzzzError>[] }> {
  const results = await Promise.allSettled(clients.map(request));
  const responses: HostResponse<T>[] = [];
  const failures: HostResponse<BzzzError>[] = [];
  for (const [i, client] of clients.entries()) {
    const result = results[i];
    if (result?.status === 'fulfilled') responses.push({ client, value: result.value });
    else failures.push({ client, value: toBzzzError(result?.reason) });
  }
  return { responses, failures };
}

export function warnSkipped(context: Context, host: string, error: unknown): void {
  context.warnAlways([`skipped ${host}: ${errorText(error)}`]);
}

/**
 * Sends a request to all hosts at once, and warns about those that fail.
 * @returns the responses, in the order of the token file.
 * @throws the error of the first host, if all fail.
 */
export async function askAll<T>(
  context: Context,
  clients: readonly ControlClient[],
  request: (client: ControlClient) => Promise<T>,
): Promise<readonly [HostResponse<T>, ...HostResponse<T>[]]> {
  const { responses, failures } = await askEach(clients, request);
  const [first, ...rest] = responses;
  if (first === undefined) throw failures[0]?.value;
  for (const { client, value } of failures) {
    // A host that has no part in a request may not know it.
    if (value.code !== 'NOT_FOUND') warnSkipped(context, client.name, value);
  }
  return [first, ...rest];
}

/** Whether the client has a hardened link, and the user has not chosen a host to trust. */
export const distrustsHosts = async (client: ControlClient): Promise<boolean> =>
  client.login?.link.hardened === true && (await client.witnesses()) !== undefined;

/** Returns a client for each host in the token file, or for the local daemon. */
export async function allHosts(context: Context): Promise<readonly ControlClient[]> {
  const clients = await context.clients({ waitForStart: true });
  if (clients.length === 1) return clients;
  return context.clients({ waitForStart: true, timeoutMs: context.timeoutMs ?? PROBE_MS });
}

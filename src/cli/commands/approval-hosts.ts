/**
 * Chooses the hosts that a `session` command talks to when the token file has tokens for several.
 * Approvals are given per host, so the choice matters:
 *
 * | Command | Hosts |
 * | --- | --- |
 * | `ls` | All |
 * | `show`, `approve` | The first one in the file on which the request is pending |
 * | `deny` | All. The command fails unless every host has recorded the denial. |
 * | `cancel` | The one that started the session, or else the first one that knows it |
 *
 * An approval goes to only one host, because each approval counts toward the key's threshold.
 * @module
 */
import { BzzzError, errorText, toBzzzError } from '../../base/errors.ts';
import type { SessionResponse } from '../../mpc/api/responses.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Context } from '../terminal/context.ts';
import { visible } from '../terminal/text.ts';
import { currentSession } from './approval.ts';
import { waitsForYou } from './texts/sessions-text.ts';

/** How long a host that does not respond can delay a command. */
const PROBE_MS = 10_000;

interface Response<T> {
  readonly client: ControlClient;
  readonly value: T;
}

/** Sends a request to all hosts at once. Both lists are in the order of `clients`. */
async function askEach<T>(
  clients: readonly ControlClient[],
  request: (client: ControlClient) => Promise<T>,
): Promise<{ responses: Response<T>[]; failures: Response<BzzzError>[] }> {
  const results = await Promise.allSettled(clients.map(request));
  const responses: Response<T>[] = [];
  const failures: Response<BzzzError>[] = [];
  for (const [i, client] of clients.entries()) {
    const result = results[i];
    if (result?.status === 'fulfilled') responses.push({ client, value: result.value });
    else failures.push({ client, value: toBzzzError(result?.reason) });
  }
  return { responses, failures };
}

export function warnSkipped(context: Context, host: string, error: unknown): void {
  context.io.err.write(`warning: skipped ${visible(`${host}: ${errorText(error)}`)}\n`);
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
): Promise<readonly [Response<T>, ...Response<T>[]]> {
  const { responses, failures } = await askEach(clients, request);
  const [first, ...rest] = responses;
  if (first === undefined) throw failures[0]?.value;
  for (const { client, value } of failures) {
    // A host that has no part in a request may not know it.
    if (value.code !== 'NOT_FOUND') warnSkipped(context, client.name, value);
  }
  return [first, ...rest];
}

/** Returns a client for each host in the token file, or for the local daemon. */
export async function allHosts(context: Context): Promise<readonly ControlClient[]> {
  const clients = await context.clients({ waitForStart: true });
  if (clients.length === 1) return clients;
  return context.clients({ waitForStart: true, timeoutMs: context.timeoutMs ?? PROBE_MS });
}

/**
 * Returns the first host that is wanted. If there is none, it returns the first host that knows the
 * session, whose response will explain the situation.
 */
async function firstHost(
  context: Context,
  isWanted: (client: ControlClient) => Promise<boolean>,
): Promise<ControlClient> {
  const clients = await allHosts(context);
  const fallback = await context.client({ waitForStart: true });
  if (clients.length === 1) return fallback;
  try {
    const all = await askAll(context, clients, isWanted);
    return (all.find(({ value }) => value) ?? all[0]).client;
  } catch (thrown) {
    // Tokens without the scope `read` can decide, but cannot look the request up.
    if (toBzzzError(thrown).code === 'UNAUTHORISED') return fallback;
    throw thrown;
  }
}

export const hostToApprove = (context: Context, id: string): Promise<ControlClient> =>
  firstHost(context, async (client) => waitsForYou(await currentSession(client, id)));

export const hostToCancel = (context: Context, id: string): Promise<ControlClient> =>
  firstHost(context, async (client) => {
    const { initiator } = await client.invoke('GET /v1/sessions/:id', { params: { id } });
    return initiator === (await client.invoke('GET /v1/status')).peerId;
  });

/** Whether a host has responded that it has nothing to deny, rather than that it failed. */
const hasNothingPending = ({ value: { code, details } }: Response<BzzzError>): boolean =>
  (code === 'NOT_FOUND' || code === 'CONFLICT') && details.tooLate !== true;

/**
 * @returns the responses to a denial, if it succeeded on every host.
 * @throws the error of the only host; otherwise an error that names the hosts that failed.
 */
function requireAll<T>(
  responses: readonly Response<T>[],
  failures: readonly Response<BzzzError>[],
): readonly [Response<T>, ...Response<T>[]] {
  const [first, ...rest] = responses;
  if (first !== undefined && failures.length === 0) return [first, ...rest];
  const faults = failures.filter((one) => !hasNothingPending(one));
  const cause = (
    faults[0] ??
    failures.find(({ value }) => value.code === 'CONFLICT') ??
    failures[0]
  )?.value;
  if (cause === undefined || first === undefined) throw cause;
  const names = (all: readonly Response<unknown>[]) => all.map(({ client }) => client.name);
  const reasons = failures.map(({ client, value }) => `${client.name}: ${errorText(value)}`);
  throw new BzzzError(cause.code, `the request was not denied on ${names(failures).join(', ')}`, {
    why: `${reasons.join('; ')}; it was denied on ${names(responses).join(', ')}`,
    hint:
      cause.details.tooLate === true
        ? cause.hint
        : 'the request can still be approved there; repeat the command, or ask their operators to deny it',
    details: { denied: names(responses), notDenied: names(failures) },
  });
}

/**
 * Sends a denial to every host.
 * @throws unless it succeeded on all of them.
 */
export async function denyOnAll<T>(
  context: Context,
  deny: (client: ControlClient) => Promise<T>,
): Promise<readonly [Response<T>, ...Response<T>[]]> {
  const { responses, failures } = await askEach(await allHosts(context), deny);
  return requireAll(responses, failures);
}

/**
 * Like {@link denyOnAll}, for a session. A host on which it is not pending may receive the request
 * later, under another session ID. It is therefore told which request the other hosts have denied.
 */
export async function denySession(
  context: Context,
  id: string,
  reason: string,
): Promise<readonly [Response<SessionResponse>, ...Response<SessionResponse>[]]> {
  const send = (client: ControlClient, id: string, more: object = {}): Promise<SessionResponse> =>
    client.invoke('POST /v1/sessions/:id/deny', { params: { id }, json: { reason, ...more } });
  const { responses, failures } = await askEach(await allHosts(context), (one) => send(one, id));
  const [first] = responses;
  if (first === undefined) return requireAll(responses, failures);
  const { sessionId, keyId, requestId, requester, askId } = first.value;
  const idle = failures.filter(hasNothingPending);
  const again = await askEach(
    idle.map(({ client }) => client),
    (client) => send(client, sessionId, { request: { keyId, requestId, requester, askId } }),
  );
  const faults = again.failures.filter(({ client, value }) => {
    if (value.code !== 'BAD_REQUEST') return value.details.recorded !== true;
    // Version 0.3 rejects the field. It also responds with NOT_FOUND if it is no holder of the key.
    if (idle.some((one) => one.client === client && one.value.code === 'NOT_FOUND')) {
      context.io.err.write(
        `warning: ${visible(client.name)} has not seen the request, and its bzzz version cannot record a denial in advance\n`,
      );
    }
    return false;
  });
  return requireAll(
    [...responses, ...again.responses],
    [...failures.filter((one) => !idle.includes(one)), ...faults],
  );
}

/** Merges the hosts' lists, newest first. A session is taken from a host on which it is pending. */
export function mergeSessions(
  lists: readonly Response<readonly SessionResponse[]>[],
): readonly Response<SessionResponse>[] {
  const merged = new Map<string, Response<SessionResponse>>();
  for (const { client, value: sessions } of lists) {
    for (const session of sessions) {
      const known = merged.get(session.sessionId)?.value;
      if (known === undefined || (waitsForYou(session) && !waitsForYou(known)))
        merged.set(session.sessionId, { client, value: session });
    }
  }
  const all = [...merged.values()];
  if (lists.length === 1) return all;
  return all.sort((a, b) => Date.parse(b.value.createdAt) - Date.parse(a.value.createdAt));
}

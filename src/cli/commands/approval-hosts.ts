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
import { allHosts, askAll, askEach, type HostResponse } from '../terminal/all-hosts.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Context } from '../terminal/context.ts';
import { visible } from '../terminal/text.ts';
import { currentSession } from './approval.ts';
import { waitsForYou } from './texts/sessions-text.ts';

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
const hasNothingPending = ({ value: { code, details } }: HostResponse<BzzzError>): boolean =>
  (code === 'NOT_FOUND' || code === 'CONFLICT') && details.tooLate !== true;

/**
 * @returns the responses to a denial, if it succeeded on every host.
 * @throws the error of the only host; otherwise an error that names the hosts that failed.
 */
function requireAll<T>(
  responses: readonly HostResponse<T>[],
  failures: readonly HostResponse<BzzzError>[],
): readonly [HostResponse<T>, ...HostResponse<T>[]] {
  const [first, ...rest] = responses;
  if (first !== undefined && failures.length === 0) return [first, ...rest];
  const faults = failures.filter((one) => !hasNothingPending(one));
  const cause = (
    faults[0] ??
    failures.find(({ value }) => value.code === 'CONFLICT') ??
    failures[0]
  )?.value;
  if (cause === undefined || first === undefined) throw cause;
  const names = (all: readonly HostResponse<unknown>[]) => all.map(({ client }) => client.name);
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
): Promise<readonly [HostResponse<T>, ...HostResponse<T>[]]> {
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
): Promise<readonly [HostResponse<SessionResponse>, ...HostResponse<SessionResponse>[]]> {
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
  lists: readonly HostResponse<readonly SessionResponse[]>[],
): readonly HostResponse<SessionResponse>[] {
  const merged = new Map<string, HostResponse<SessionResponse>>();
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

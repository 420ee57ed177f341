/**
 * The requests with which an administrator changes the hosts of a cluster. Any one host may
 * fail, stall or lie, so each request goes to several hosts, and each response is validated before it
 * is used. Load this module lazily, because schemas are slow to load.
 * @module
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { z } from 'zod';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { confirmedPeerId } from '../../client/confirmed-roster.ts';
import { bestEffortRead, sharedRefusal } from '../../client/quorum-read.ts';
import { mostTelling } from '../../client/retry-policy.ts';
import { parseInvitation } from '../../roster/invitation.ts';
import * as s from '../../schemas/schemas.ts';
import { allHosts, askEach, type HostResponse, warnSkipped } from '../terminal/all-hosts.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Context } from '../terminal/context.ts';
import { refreshHosts } from '../terminal/failover.ts';

type Request<T> = (host: ControlClient) => Promise<T>;

import { PROBE_MS } from '../terminal/all-hosts.ts';
import type { OnProgress } from '../terminal/routes.ts';
import { withHandover } from './departure.ts';

/** The other hosts learn of a new leader within a heartbeat. */
const LEADER_POLLS = { forMs: 2_000, everyMs: 200 } as const;

/** Accepts the additional fields of a later release. @throws BAD_MESSAGE. */
function validated<T>(schema: z.ZodType, response: T): T {
  const issues = schema.safeParse(response).error?.issues ?? [];
  if (issues.every(({ code }) => code === 'unrecognized_keys')) return response;
  throw new BzzzError('BAD_MESSAGE', 'the host sent an invalid response');
}

function errorOf(failures: readonly HostResponse<BzzzError>[]): BzzzError {
  const errors = failures.map(({ value }) => value);
  return sharedRefusal(errors) ?? mostTelling(errors);
}

function warnAbout(context: Context, failures: readonly HostResponse<BzzzError>[]): void {
  for (const { client, value } of failures) warnSkipped(context, client.name, value);
}

/** Sends a request to all hosts at once. The same refusal from two outweighs one host's success. */
async function onAllHosts<T>(
  context: Context,
  hosts: readonly ControlClient[],
  request: Request<T>,
): Promise<readonly HostResponse<T>[]> {
  const { responses, failures } = await askEach(hosts, request);
  const isRefused = sharedRefusal(failures.map(({ value }) => value)) !== undefined;
  if (responses.length < (isRefused ? 2 : 1)) throw errorOf(failures);
  warnAbout(context, failures);
  return responses;
}

/** Tries the hosts in turn, after any error. The request must throw only if it is safe to repeat. */
async function onAnyHost<T>(context: Context, request: Request<T>): Promise<HostResponse<T>> {
  const failures: HostResponse<BzzzError>[] = [];
  for (const client of await allHosts(context)) {
    try {
      const value = await request(client);
      warnAbout(
        context,
        failures.filter((one) => one.value.code !== 'NOT_A_VOTER'),
      );
      return { client, value };
    } catch (thrown) {
      if (context.signal.aborted) throw thrown;
      failures.push({ client, value: toBzzzError(thrown) });
    }
  }
  throw errorOf(failures);
}

type Approve = (
  host: ControlClient,
  call: { readonly onProgress?: OnProgress },
) => Promise<s.RosterApprovalResponse>;

/**
 * Each host waits for the handover, and reports progress meanwhile. A compromised one could do so
 * forever, so the others get a limited time once a remaining host has finished.
 */
async function approveRemoval(
  context: Context,
  hosts: readonly ControlClient[],
  peer: string,
  approve: Approve,
): Promise<readonly HostResponse<s.RosterApprovalResponse>[]> {
  const late = Promise.withResolvers<never>();
  const ended = new AbortController();
  let unsettled = hosts.filter(({ peerId }) => peerId !== peer).length;
  let timer: NodeJS.Timeout | undefined;
  const limitOthers = (): void => {
    timer ??= setTimeout(
      () => late.reject(new BzzzError('TIMEOUT', 'the host is still waiting for the handover')),
      PROBE_MS,
    );
  };
  return withHandover(context, (call) =>
    onAllHosts(context, hosts, (host) => {
      const approval = approve(host.until(ended.signal), call);
      if (host.peerId !== peer)
        approval.then(limitOthers, () => --unsettled === 0 && limitOthers());
      return Promise.race([approval, late.promise]);
    }),
  ).finally(() => {
    clearTimeout(timer);
    ended.abort();
  });
}

/**
 * Approves a change on all hosts, and believes that it is done only if two of them say so.
 * @param peer each host resolves a name for itself, and endorses only that host.
 */
export async function approveOnAll(
  context: Context,
  change: Exclude<s.PendingChangeView['change'], 'harden'>,
  peer: string,
  { force, role }: { readonly force?: boolean | undefined; readonly role?: string } = {},
): Promise<s.RosterApprovalResponse> {
  const hosts = await allHosts(context);
  const approve: Approve = async (host, call) =>
    validated(
      s.rosterApproval,
      await host.invoke('POST /v1/roster/approve', {
        ...call,
        body: { change, peer, ...(force && { force }), ...(role !== undefined && { role }) },
      }),
    );
  const responses = await (change === 'remove' && !force
    ? approveRemoval(context, hosts, peer, approve)
    : onAllHosts(context, hosts, (host) => approve(host, {})));
  const results = responses.map(({ value }) => value);
  const epochs = results.flatMap(({ state, epoch }) => (state === 'done' ? (epoch ?? []) : []));
  // Of two hosts, the one that was removed may no longer respond.
  const isGone = (host: ControlClient): boolean =>
    change === 'remove' && host.peerId === peer && !responses.some(({ client }) => client === host);
  const need = Math.min(2, hosts.filter((host) => !isGone(host)).length);
  const epoch = epochs.find((one) => epochs.filter((other) => other === one).length >= need);
  if (epoch !== undefined) {
    // The next command must not go to a removed host.
    if (change === 'remove') await refreshHosts(await context.login(), context.signal);
    // Any remaining host that reports a loss is believed, because that changes only a warning.
    const loss = responses.find(({ client, value }) => client.peerId !== peer && value.loss)?.value
      .loss;
    return { state: 'done', epoch, ...(loss && { loss }) };
  }
  // Return no host's response as it is, because a waiting one could have an epoch too.
  const pending = results.find((one) => one.pending)?.pending;
  // An inviter can withhold the request from a host, whose approval then binds nothing.
  const claims = new Set(results.map(({ applicant }) => `${applicant?.role} ${applicant?.name}`));
  const applicant = claims.size === 1 ? results[0]?.applicant : undefined;
  return { state: 'waiting', ...(pending && { pending }), ...(applicant && { applicant }) };
}

/** The inviter cannot approve its own invitation. Any other host's approval suffices. */
export async function approveInvitationOnAll(
  context: Context,
  client: ControlClient,
  inviter: string,
  approve: (host: ControlClient, from: string) => Promise<s.ApprovedInvitation>,
): Promise<s.ApprovedInvitation> {
  const from = await confirmedPeerId(client, inviter);
  const others = (await allHosts(context)).filter(({ peerId }) => peerId !== from);
  const [first] =
    others.length === 0
      ? []
      : await onAllHosts(context, others, async (host) =>
          validated(s.approvedInvitation, await approve(host, from)),
        );
  // Without another host, the inviter explains why it refuses.
  return first?.value ?? approve(client, from);
}

export async function withdrawOnAll(
  context: Context,
  json: { readonly peer?: string },
): Promise<{ readonly withdrawn: readonly string[] }> {
  const responses = await onAllHosts(context, await allHosts(context), async (host) =>
    validated(s.rosterDenial, await host.invoke('POST /v1/roster/deny', { body: json })),
  );
  return { withdrawn: [...new Set(responses.flatMap(({ value }) => value.withdrawn))] };
}

/** A failed attempt may leave an open invitation, but nobody has received its secret. */
export async function inviteOnAny<T extends { readonly invitation: string }>(
  context: Context,
  request: Request<T>,
): Promise<T> {
  const { client, value } = await onAnyHost(context, async (host) => {
    const invited = validated(s.inviteResponse, await request(host));
    parseInvitation(invited.invitation);
    return invited;
  });
  context.inform(`${client.name} issued the invitation; to choose the host, add --endpoint HOST`);
  return value;
}

/** @throws BAD_MESSAGE. */
export function checkInvitations(response: unknown): void {
  validated(z.array(s.invitation), response);
}

/** Only its issuer knows an invitation, but another host could claim to have revoked it. */
export async function revokeOnAll(
  context: Context,
  id: string,
): Promise<{
  readonly revoked: string;
  readonly isApprovalOnly?: true;
  readonly usedBy?: readonly string[];
  /** Set if a host that was skipped may be the issuer. */
  readonly isComplete?: false;
}> {
  const { responses, failures } = await askEach(await allHosts(context), async (host) =>
    validated(s.revoked, await host.invoke('DELETE /v1/invitations/{id}', { path: { id } })),
  );
  const faults = failures.filter(({ value }) => value.code !== 'NOT_FOUND');
  if (responses.length === 0) throw errorOf(faults.length > 0 ? faults : failures);
  warnAbout(context, faults);
  if (faults.length > 0) {
    const names = responses.map(({ client }) => client.name).join(', ');
    context.warnAlways([
      `only ${names} confirmed the revocation; if a skipped host issued the invitation, it may still be valid`,
    ]);
  }
  const usedBy = [...new Set(responses.flatMap(({ value }) => value.usedBy ?? []))];
  const isApprovalOnly = responses.every(({ value }) => value.isApprovalOnly);
  return {
    revoked: id,
    ...(isApprovalOnly && { isApprovalOnly }),
    ...(usedBy.length > 0 && { usedBy }),
    ...(faults.length > 0 && { isComplete: false }),
  };
}

interface Leader {
  readonly peerId: string;
  readonly term: number;
}

/** Returns undefined during an election, or if no two witnesses respond and agree. */
async function confirmedLeader(
  context: Context,
  client: ControlClient,
): Promise<Leader | undefined> {
  try {
    const { responses, isConfirmed } = await bestEffortRead(client, async (host) => {
      const { peerId, term } = await host.invoke('GET /v1/leader');
      return { peerId, term };
    });
    return isConfirmed ? responses[0] : undefined;
  } catch (thrown) {
    if (context.signal.aborted) throw thrown;
    return undefined;
  }
}

const leaderSchema = z.object({ peerId: z.string(), term: z.number() });

/**
 * A repeated transfer would move the leadership twice, and even a failed request may have taken effect.
 * The next host is therefore asked only if two witnesses still report the old leader and term.
 */
export async function transferOnAny(
  context: Context,
  client: ControlClient,
  reference: string | undefined,
): Promise<Leader> {
  const to = reference === undefined ? undefined : await confirmedPeerId(client, reference);
  const json = to === undefined ? {} : { to };
  const before = await confirmedLeader(context, client);
  const warnUnconfirmed = (): void =>
    context.warnAlways([
      'two hosts have not confirmed the new leader; compare `bzzz leader --endpoint HOST` for each host',
    ]);
  const transfer = async (host: ControlClient): Promise<Leader> =>
    validated(leaderSchema, await host.invoke('POST /v1/leader/transfer', { body: json }));
  if (before === undefined) {
    const claimed = await transfer(client);
    warnUnconfirmed();
    return claimed;
  }
  const { value } = await onAnyHost(context, async (host) => {
    const outcome = await transfer(host).catch((thrown: unknown) => toBzzzError(thrown));
    const untilMs = performance.now() + LEADER_POLLS.forMs;
    let now: Leader | undefined;
    do {
      now = await confirmedLeader(context, client);
      if (now && (to === undefined ? now.term !== before.term : now.peerId === to)) return now;
      await sleep(LEADER_POLLS.everyMs);
    } while (performance.now() < untilMs);
    if (now?.term !== before.term) {
      warnUnconfirmed();
      return outcome;
    }
    if (outcome instanceof BzzzError) throw outcome;
    throw new BzzzError('NO_QUORUM', 'two hosts still report the old leader', {
      hint: 'compare `bzzz leader --endpoint HOST` for each host',
    });
  });
  if (value instanceof BzzzError) throw value;
  return value;
}

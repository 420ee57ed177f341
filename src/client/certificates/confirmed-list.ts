/**
 * Has a managed CA revoke serial numbers, without trusting the host that serves the request. The
 * client verifies the signed list. That host could still withhold it from the others, so a login
 * also gives it to every host, and counts the holders' confirmations (ca/service/publisher.ts).
 * @module
 */

import { z } from 'zod';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { ENDPOINT_OPTION } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import {
  confirmationQuorum,
  isFromFuture,
  isLasting,
  readList,
  type SignedList,
} from '../../ca/state/revocations.ts';
import { CA_LIMITS, DAY_MS, type RoutineReason, type Serial } from '../../ca/types.ts';
import type { HostClient } from '../host-client.ts';
import type { ConfirmedCa } from './confirmed-ca.ts';

const CONFIRM_MS = 10_000;
/** The host times out first, because its error names the holders that did not sign. */
const GRACE_MS = 10_000;

const serialList = z.array(z.string()).max(CA_LIMITS.serialsPerRequest);
const revokedSchema = z.object({
  list: z.string(),
  added: serialList,
  unknown: serialList,
  lacking: z.array(z.string().max(128)).max(LIMITS.rosterMembers),
});
const storedSchema = z.object({
  floor: z
    .string()
    .regex(/^\d{1,32}$/)
    .nullable(),
});

export interface ListRequest {
  readonly serials: readonly Serial[];
  readonly reason?: RoutineReason | undefined;
  readonly certificates: readonly Uint8Array[];
  /** The client's own lists. The result must not fall behind any of them. */
  readonly earlier: readonly SignedList[];
  readonly isAdopted: boolean;
  readonly meta: string | undefined;
  readonly timeoutMs: number;
}

export interface ConfirmedList {
  readonly list: SignedList;
  readonly added: readonly Serial[];
  readonly unknown: readonly Serial[];
  /** The peer IDs of the hosts that may lack the list. */
  readonly lacking: readonly string[];
  /** The holders that may have signed a later list without the revocations. */
  readonly objecting?: readonly string[];
}

/** The client does not know the key's history, so it assumes the shortest retention. */
const retentionOf = (isAdopted: boolean) => ({ longestLifetimeMs: isAdopted ? undefined : 0 });

/**
 * Whether the serial's entry will outlast its certificate. A faulty host can revoke a serial long
 * before it is issued. Honest hosts renew such an entry half a day before it fails this check.
 */
export const staysRevoked = (list: SignedList, serial: Serial, isAdopted: boolean): boolean =>
  isLasting(list.entries.get(serial), retentionOf(isAdopted), Date.now() - DAY_MS / 2);

/** Returns undefined unless the CA signed the list, and it is current and complete. */
function verifiedList(
  ca: ConfirmedCa,
  request: ListRequest,
  base64: string,
): SignedList | undefined {
  const list = readList(ca.format, Buffer.from(base64, 'base64'));
  if (!list?.isManaged || list.until <= Date.now()) return undefined;
  if (!request.serials.every((serial) => staysRevoked(list, serial, request.isAdopted)))
    return undefined;
  const retention = retentionOf(request.isAdopted);
  for (const { isManaged, number, entries } of request.earlier) {
    if (isManaged && number > list.number && !isFromFuture(number, Date.now())) return undefined;
    for (const [serial, date] of entries)
      if (!list.entries.has(serial) && isLasting(date, retention, list.from)) return undefined;
  }
  return list;
}

async function requestList(
  host: HostClient,
  ca: ConfirmedCa,
  request: ListRequest,
): Promise<ConfirmedList | BzzzError> {
  const { serials, reason, certificates, earlier, meta, timeoutMs } = request;
  const path = { key: ca.key.keyId };
  for (const { encoded } of earlier)
    await host.unchecked('POST /v1/ca/{key}/lists', { path, body: { list: encoded.toBase64() } });
  const response = await host.unchecked('POST /v1/ca/{key}/revoke', {
    path,
    body: {
      serials: [...serials],
      ...(reason && { reason }),
      certificates: certificates.map((one) => one.toBase64()),
      ...(meta !== undefined && { meta }),
      timeoutMs,
    },
    timeoutMs: timeoutMs + GRACE_MS,
  });
  const { data } = revokedSchema.safeParse(response);
  const list = data && verifiedList(ca, request, data.list);
  if (data && list) return { ...data, list };
  return new BzzzError('BAD_MESSAGE', `${host.name} returned an invalid revocation list`, {
    why: `the list has expired, lacks a revocation, or was not signed by CA ${ca.key.name}`,
    hint: "check this machine's clock and run the command again; if it still fails, the host may be compromised",
  });
}

async function confirm(
  hosts: readonly HostClient[],
  ca: ConfirmedCa,
  request: ListRequest,
  result: ConfirmedList,
): Promise<ConfirmedList | BzzzError> {
  const { list } = result;
  const body = {
    list: list.encoded.toBase64(),
    serials: [...request.serials],
    ...(request.reason && { reason: request.reason }),
  };
  const floors = new Map<string | undefined, string | null>();
  const failures: string[] = [];
  const handTo = async (host: HostClient): Promise<void> => {
    try {
      const call = { path: { key: ca.key.keyId }, body, timeoutMs: CONFIRM_MS };
      const { data } = storedSchema.safeParse(
        await host.unchecked('POST /v1/ca/{key}/lists', call),
      );
      if (data === undefined) throw new BzzzError('BAD_MESSAGE', 'invalid response');
      floors.set(host.peerId, data.floor);
    } catch (thrown) {
      const { code, message } = toBzzzError(thrown);
      if (code === 'INTERRUPTED') throw thrown;
      failures.push(`${host.name}: ${message}`);
    }
  };
  await Promise.all(hosts.map(handTo));
  const { parties } = ca.view;
  const confirmed = parties.filter(({ peerId }) => {
    const floor = floors.get(peerId);
    return typeof floor === 'string' && BigInt(floor) <= list.number;
  }).length;
  const needed = confirmationQuorum(ca.view);
  if (confirmed < needed) {
    const message = `only ${confirmed} of ${needed} required holders confirmed the revocation to this client`;
    return new BzzzError('NO_QUORUM', message, {
      why: failures.join('; ') || 'the others are not in your login, or have signed another list',
      hint: `run the command again when more holders are reachable, or name a host that you trust with ${ENDPOINT_OPTION}`,
    });
  }
  const all = new Set([...result.lacking, ...hosts.flatMap(({ peerId }) => peerId ?? [])]);
  const objecting = parties
    .map(({ peerId }) => peerId)
    .filter((peerId) => BigInt(floors.get(peerId) ?? 0) > list.number);
  return { ...result, objecting, lacking: [...all].filter((peerId) => !floors.has(peerId)) };
}

/**
 * Makes one request, and repeats it on the other hosts if its result is invalid or unconfirmed.
 * @param hosts all hosts of the login, or none if the user has chosen a host to trust.
 * @throws BAD_MESSAGE, NO_QUORUM; the host's error.
 */
export async function confirmedList(
  ca: ConfirmedCa,
  hosts: readonly HostClient[],
  request: ListRequest,
): Promise<ConfirmedList> {
  const attempt = async (host: HostClient): Promise<ConfirmedList | BzzzError> => {
    const result = await requestList(host, ca, request);
    if (result instanceof BzzzError || hosts.length === 0) return result;
    return confirm(hosts, ca, request, result);
  };
  // The quorum may include a liar, so each holder that objects gets one chance to make a later list.
  const settle = async (confirmed: ConfirmedList): Promise<ConfirmedList> => {
    let best = confirmed;
    for (const host of hosts) {
      if (!best.objecting?.includes(host.peerId ?? '')) continue;
      const result = await attempt(host).catch((thrown: unknown) => toBzzzError(thrown));
      if (result instanceof BzzzError) {
        if (result.code === 'INTERRUPTED') throw result;
        const risk = `${host.name} may have signed a later list without this revocation`;
        ca.client.warn(`${risk}; repeat the command in ten minutes (${result.message})`);
      } else if (result.list.number > best.list.number) best = { ...result, added: best.added };
    }
    return best;
  };
  const first = await attempt(ca.client);
  if (!(first instanceof BzzzError)) return settle(first);
  for (const host of hosts.filter(({ peerId }) => peerId !== ca.client.peerId)) {
    const result = await attempt(host).catch((thrown: unknown) => toBzzzError(thrown));
    if (!(result instanceof BzzzError)) {
      ca.client.warn(`${first.message}; the request succeeded on ${host.name}`);
      return settle(result);
    }
    if (result.code === 'INTERRUPTED' || result.details.decisions !== undefined) throw result;
  }
  throw first;
}

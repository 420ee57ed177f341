/**
 * Reads the audit logs of all hosts of a login or token file. Each host records only what happened on
 * it, so the log of whichever host serves the client would be an arbitrary part of the answer.
 * @module
 */
import type { MissingLog } from '../../audit/cluster/rows.ts';
import type { AuditRow } from '../../audit/row.ts';
import { ERRORS } from '../../base/errors.ts';
import { askEach, type HostResponse, warnSkipped } from '../terminal/all-hosts.ts';
import type { ControlClient } from '../terminal/client.ts';
import type { Context } from '../terminal/context.ts';

export type HostRow = AuditRow & { readonly host?: string };

/** The hosts that responded, and those that did not. */
export interface HostAnswers<T> {
  readonly responses: readonly [HostResponse<T>, ...HostResponse<T>[]];
  readonly missing: readonly MissingLog[];
}

/** Warns about the hosts that fail. @throws the first error, if all do. */
export async function askHosts<T>(
  context: Context,
  clients: readonly ControlClient[],
  request: (client: ControlClient) => Promise<T>,
): Promise<HostAnswers<T>> {
  const { responses, failures } = await askEach(clients, request);
  const [first, ...rest] = responses;
  context.signal.throwIfAborted();
  if (first === undefined) throw failures[0]?.value;
  for (const { client, value } of failures) warnSkipped(context, client.name, value);
  const missing = failures.map(({ client, value }) => ({
    ...hostOf(client),
    reason: value.message,
  }));
  return { responses: [first, ...rest], missing };
}

/** A partial result is printed, but a script must not take it for the whole. */
export const exitCodeFor = (failedHosts: number): number =>
  failedHosts === 0 ? 0 : ERRORS.NO_QUORUM.exit;

export const hostOf = ({ peerId, name }: ControlClient) => ({ peerId: peerId ?? null, name });

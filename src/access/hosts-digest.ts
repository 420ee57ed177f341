/**
 * The response header from which a logged-in client notices that the cluster's hosts have changed.
 * It is only a hint: the client then asks all hosts, and follows their majority.
 * @module
 */
import { createHash } from 'node:crypto';
import type { HostAddress } from './types.ts';

export const HOSTS_HEADER = 'x-bzzz-hosts';

/** Does not depend on the order of hosts or addresses. */
export function hostsDigest(hosts: readonly HostAddress[]): string {
  const rows = hosts.map(({ peerId, name, pin, endpoints }) =>
    JSON.stringify([peerId, name, pin, endpoints.toSorted()]),
  );
  return createHash('sha256').update(rows.sort().join()).digest('hex').slice(0, 16);
}

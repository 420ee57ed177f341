/**
 * Finds the leader, even if one host is cut off or lies.
 * @module
 */
import { toBzzzError } from '../../base/errors.ts';
import type { HostClient } from '../host-client.ts';
import { quorumRead } from '../quorum-read.ts';
import type { CallOptions, Leader } from '../types.ts';

/** @throws NO_LEADER; the errors of {@link quorumRead}. */
export async function currentLeader(client: HostClient, options: CallOptions): Promise<Leader> {
  const read = (host: HostClient) => host.unchecked('GET /v1/leader', options);
  try {
    return await quorumRead(client, read, ({ peerId, term }) => [peerId, term]);
  } catch (thrown) {
    const hosts = client.allHosts();
    const mayAskOthers = hosts.length > 1 && (await client.witnesses()) === undefined;
    if (toBzzzError(thrown).code !== 'NO_LEADER' || !mayAskOthers) throw thrown;
    // If no other host knows a leader either, the first error stands.
    return Promise.any(hosts.map(read)).catch(() => Promise.reject(thrown));
  }
}

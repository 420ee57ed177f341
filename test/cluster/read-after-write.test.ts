/** Read-after-write consistency of signatures: a returned address resolves on every host. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { untilActive } from '../support/active-key.ts';
import { Cluster } from '../support/cluster.ts';
import { mapConcurrently } from '../support/records.ts';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start(3);
  await cluster.founder.json(['key', 'create', 'all', '--threshold', '2', '--parties', '3']);
  await untilActive(cluster.nodes, 'all');
});
afterAll(() => cluster?.stop());

/**
 * Signatures are replicated after the response, and only a few at a time while a host is signing.
 */
it('a signature resolves on every host as soon as the client has received it', async () => {
  await mapConcurrently(Array.from({ length: 40 }), 4, async (_none, i) => {
    const message = Buffer.from(`at once ${i}`).toString('hex');
    const target = cluster.node(i % 3);
    const { address } = await target.post<{ address: string }>('/v1/sign', { key: 'all', message });
    const query = new URLSearchParams({ address });
    for (const node of cluster.nodes) {
      const { pin } = await node.get<{ pin: string }>(`/v1/records/get?${query}`);
      expect(pin).toMatch(/^b/);
    }
  });
});

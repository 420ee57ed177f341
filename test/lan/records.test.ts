/**
 * Record replication on nine hosts in network namespaces, four of which are disconnected together.
 */
import { afterAll, describe, expect, it } from 'vitest';
import { Cluster } from '../support/cluster.ts';
import { haveVoters } from '../support/election.ts';
import { Lan, lanMissing } from '../support/netns.ts';
import { addObservers, LONG_TIMEOUTS, loseFour, p95 } from '../support/records.ts';

const missing = lanMissing();
if (missing !== undefined) console.warn(`skipped: records on a LAN: ${missing}`);

const RECORDS = Number(process.env.TEST_RECORDS ?? 50);

describe.skipIf(missing !== undefined)('nine hosts on a LAN', () => {
  let lan: Lan | undefined;
  let cluster: Cluster | undefined;
  afterAll(async () => {
    await cluster?.stop();
    lan?.remove();
  });

  it('R: after four hosts are unplugged, every record is readable and returns to five replicas', async () => {
    const net = new Lan(9);
    lan = net;
    cluster = await Cluster.start(5, LONG_TIMEOUTS, (i) => net.place(i));
    await haveVoters(cluster.nodes, 5);
    await addObservers(cluster, 4);
    const { nodes } = cluster;
    const { after, copies } = await loseFour(cluster, {
      name: 'records-unplugged',
      records: RECORDS,
      library: 'unplug',
      async lose(away) {
        for (const node of away) net.cut(nodes.indexOf(node));
      },
    });
    expect(after).toHaveLength(5 * RECORDS);
    expect(Math.min(...copies)).toBe(5);
    // Several times the target latency on a dedicated machine.
    expect(p95(after)).toBeLessThan(2_000);
  });
});

/**
 * Record replication on nine daemons, four of which are killed together. `TEST_RECORDS` sets the
 * number of records, for example 1000. The default is low because all daemons share one machine.
 */
import { afterEach, expect, it } from 'vitest';
import { Cluster } from '../support/cluster.ts';
import { haveVoters } from '../support/election.ts';
import { addObservers, LONG_TIMEOUTS, loseFour, p95 } from '../support/records.ts';

const RECORDS = Number(process.env.TEST_RECORDS ?? 50);

let cluster: Cluster;
afterEach(() => cluster?.stop());

it('R: after four of nine hosts are killed, every record is readable and returns to five replicas', async () => {
  cluster = await Cluster.start(5, LONG_TIMEOUTS);
  await haveVoters(cluster.nodes, 5);
  await addObservers(cluster, 4);
  const { after, copies } = await loseFour(cluster, {
    name: 'records-killed',
    records: RECORDS,
    library: 'die',
    lose: (nodes) => Promise.all(nodes.map((node) => node.kill('SIGKILL'))),
  });
  expect(after).toHaveLength(5 * RECORDS);
  expect(Math.min(...copies)).toBe(5);
  // Several times the target latency on a dedicated machine.
  expect(p95(after)).toBeLessThan(2_000);
});

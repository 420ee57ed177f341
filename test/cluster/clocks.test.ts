/** Clock skew: hosts that differ by the allowed maximum of ten minutes, and one far beyond it. */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import type { StatusResponse } from '../../src/schemas/schemas.ts';
import { untilActive } from '../support/active-key.ts';
import { Cluster, projectRoot, type TestNode, until } from '../support/cluster.ts';
import { agreedLeader, haveVoters } from '../support/election.ts';

const MINUTE_MS = 60_000;
/** Clock offsets of the second and third host. */
const AHEAD_MS = [10 * MINUTE_MS, 5 * MINUTE_MS];

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start(1);
  for (const aheadMs of AHEAD_MS) {
    const node = await prepare(aheadMs);
    await node.start();
    node.peerId = (await node.json<{ peerId: string }>(['status'])).peerId;
  }
  await cluster.meshed();
});
afterAll(() => cluster?.stop());

/** Prepares another host whose clock is ahead by `aheadMs`. */
async function prepare(aheadMs: number): Promise<TestNode> {
  const node = await cluster.prepare();
  node.setEnv({
    NODE_OPTIONS: `--import ${join(projectRoot, 'test/support/clock-shift.mjs')}`,
    TEST_CLOCK_SHIFT_MS: String(aheadMs),
  });
  return node;
}

const clockOf = async (node: TestNode): Promise<number> => {
  const [part] = await node.get<readonly { last_check: string }[]>('/v1/health');
  return Date.parse(part?.last_check ?? '');
};

it('hosts with skewed clocks elect a leader, create, use and refresh a key, and resolve records', async () => {
  const { nodes, founder } = cluster;
  const ahead = (await clockOf(cluster.node(1))) - (await clockOf(founder));
  expect(ahead).toBeGreaterThan(9 * MINUTE_MS);
  await haveVoters(nodes, 3);
  await agreedLeader(nodes);
  const make = ['key', 'create', 'main', '--suite', 'ed25519', '--threshold', '3'];
  await founder.json([...make, '--parties', '3']);
  await untilActive(nodes, 'main');
  const addresses = ['ucxl://leader:slurp@lab:election/current'];
  for (const [i, node] of nodes.entries()) {
    await node.json(['key', 'refresh', 'main']);
    const signed = node.json<{ address: string }>(['sign', 'main', '--message', `by ${i}`]);
    addresses.push((await signed).address);
  }
  for (const node of nodes) {
    for (const address of addresses) {
      const query = new URLSearchParams({ address });
      await until(`${address} is current at ${node.name}`, async () => {
        const { stale } = await node.get<{ stale: boolean }>(`/v1/records/resolve?${query}`);
        return !stale;
      });
    }
  }
});

it('a host two days ahead reports why it is not ready, and gets a share only if it is needed', async () => {
  const late = await prepare(2 * 24 * 60 * MINUTE_MS);
  late.spawn();
  const { peerId } = await until('it knows', async () => {
    const status = await late.get<StatusResponse>('/v1/status');
    const isTold = status.warnings.some((text) => /clock on this host is (2d|1d 23h)/.test(text));
    return isTold && !status.ready && status;
  });
  const others = cluster.nodes.slice(0, 3);
  for (const node of others) {
    await until(`${node.name} knows`, async () => {
      const { ready, warnings } = await node.get<StatusResponse>('/v1/status');
      return ready && warnings.some((text) => text.startsWith(`the clock on ${late.name} is`));
    });
  }
  const holders = async (name: string, parties: number): Promise<readonly string[]> => {
    const make = ['key', 'create', name, '--threshold', '2', '--parties', String(parties)];
    const key = await cluster.founder.json<KeyView>(make);
    return key.parties.map((party) => party.peerId);
  };
  expect(await holders('three', 3)).not.toContain(peerId);
  expect(await holders('four', 4)).toContain(peerId);
});

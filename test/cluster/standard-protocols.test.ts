/** A daemon of this version with a stock js-libp2p node, and with a daemon of the previous release. */
import { noise } from '@libp2p/noise';
import { ping } from '@libp2p/ping';
import { tcp } from '@libp2p/tcp';
import { yamux } from '@libp2p/yamux';
import { multiaddr } from '@multiformats/multiaddr';
import { createLibp2p } from 'libp2p';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { HealthStatus } from '../../src/dht/health.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { oldReleaseMissing, openOldRelease } from '../support/old-release.ts';

const missing = oldReleaseMissing();
if (missing !== undefined) console.warn(`skipped: gossip with the previous release: ${missing}`);

let cluster: Cluster;
beforeAll(async () => {
  cluster = await Cluster.start(1);
});
afterAll(() => cluster?.stop());

it('a stock js-libp2p node pings a daemon', async () => {
  const { port, peerId } = cluster.founder;
  const stock = await createLibp2p({
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    services: { ping: ping() },
  });
  onTestFinished(() => stock.stop());
  const address = multiaddr(`/ip4/127.0.0.1/tcp/${port}/p2p/${peerId}`);
  await expect(stock.services.ping.ping(address)).resolves.toBeGreaterThanOrEqual(0);
});

/** A host acknowledges only a probe that reached it by gossip. The latency is 0 until then. */
async function hasProbedByGossip(node: TestNode): Promise<boolean> {
  const { components } = await node.get<{ components: HealthStatus[] }>('/v1/status');
  return components.some(({ component, latency_ms }) => component === 'announce' && latency_ms > 0);
}

it.skipIf(missing !== undefined)(
  'a daemon exchanges gossip with the previous release in both directions',
  async () => {
    cluster.program = openOldRelease().program;
    expect(await hasProbedByGossip(cluster.founder)).toBe(false);
    const old = await cluster.add();
    await cluster.meshed();
    for (const node of [cluster.founder, old]) {
      await until(`the gossip of ${node.name} arrives`, () => hasProbedByGossip(node), 120_000);
    }
  },
  600_000,
);

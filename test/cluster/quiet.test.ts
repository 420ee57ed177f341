/** Counts the timers and frames of idle daemons, to catch new periodic work. */
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { StatusResponse } from '../../src/schemas/schemas.ts';
import { Cluster, projectRoot, type TestNode, until } from '../support/cluster.ts';
import { framesReceived } from '../support/metrics/frames.ts';

/** Longer than the 10 s at which hosts would repeat their announcements. */
const WINDOW_MS = 12_000;
/**
 * Per second. A host has one shared tick, three samples of the stall detector and a few rare timers,
 * and a leader also its heartbeat. It receives at most a heartbeat or reply from each of two hosts,
 * and a few pings.
 */
const MAX_TIMERS = 5.5;
const MAX_DIRECT_FRAMES = 3;

let cluster: Cluster;
/** A single host, which starts first so that its test has little left to wait for. */
let single: Cluster;
beforeAll(async () => {
  single = await Cluster.start(1);
  cluster = await Cluster.start(3);
  for (const suite of ['ed25519', 'ecdsa-p256']) {
    await cluster.founder.post('/v1/keys', { name: suite, suite, threshold: 2, parties: 3 });
  }
  const probe = join(projectRoot, 'test/support/timer-probe.mjs');
  await cluster.node(1).kill('SIGTERM');
  await cluster.node(1).start({ NODE_OPTIONS: `--import ${probe}` });
  await cluster.meshed();
});
afterAll(() => Promise.all([cluster?.stop(), single?.stop()]));

async function counters(node: TestNode) {
  const file = join(node.home, 'timers');
  await rm(file, { force: true });
  process.kill(node.pid, 'SIGUSR2');
  const timers = Number(await until('the count of timers', () => readFile(file, 'utf8')));
  return { timers, ...(await framesReceived(node)) };
}

it('an idle host gets no gossip, few frames and few timers, and stays healthy', async () => {
  const node = cluster.node(1);
  const windows: object[] = [];
  // Some windows contain the rare periodic work. Constant activity would show in all of them.
  await until(
    () => `a quiet window among ${JSON.stringify(windows)}`,
    async () => {
      const started = performance.now();
      const before = await counters(node);
      await sleep(WINDOW_MS);
      const after = await counters(node);
      const seconds = (performance.now() - started) / 1_000;
      const rate = (of: keyof typeof after): number => (after[of] - before[of]) / seconds;
      const [timers, direct, gossip] = [rate('timers'), rate('direct'), rate('gossip')];
      windows.push({ timers, direct, gossip });
      expect(Math.min(timers, direct)).toBeGreaterThan(0);
      return gossip === 0 && direct <= MAX_DIRECT_FRAMES && timers <= MAX_TIMERS;
    },
    180_000,
  );
  const health = await node.cli(['health']);
  expect(health.code, health.stdout).toBe(0);
});

it('a host that sees no connection checks its record store soon after it starts', async () => {
  const isHealthy = async (): Promise<boolean> => {
    const { components } = await single.founder.get<StatusResponse>('/v1/status');
    return components.find(({ component }) => component === 'dht')?.status === 'healthy';
  };
  await until('the first health check', isHealthy, 90_000);
});

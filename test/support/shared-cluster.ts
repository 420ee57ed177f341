/**
 * One cluster of five persistent members and an observer, shared by all files in `test/daemons`.
 * Those files run sequentially in one process, and the cluster ends with that process.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Cluster } from './cluster.ts';
import { FaultRig, faultEnv } from './faults/rig.ts';

interface Shared {
  readonly cluster: Cluster;
  /** The folder that controls fault injection in the daemons. */
  readonly faults: string;
}

let started: Promise<Shared> | undefined;

async function start(): Promise<Shared> {
  const faults = mkdtempSync(join(tmpdir(), 'bzzz-faults-'));
  const cluster = await Cluster.start(5, faultEnv(faults));
  // The test runner terminates its workers with SIGTERM.
  process.once('SIGTERM', () => {
    for (const node of cluster.nodes) if (node.running) process.kill(node.pid, 'SIGKILL');
    for (const folder of [cluster.home, faults]) {
      rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
    }
    process.kill(process.pid, 'SIGKILL');
  });
  await cluster.add('observer');
  return { cluster, faults };
}

/**
 * Ensures that all six daemons are running and connected after an earlier file. Settings are not
 * reset.
 */
async function ensureRunning(): Promise<Shared> {
  started ??= start();
  const shared = await started;
  const { cluster } = shared;
  for (const node of cluster.nodes) {
    if (node.running) await node.kill('SIGCONT');
    else node.spawn();
  }
  await Promise.all(cluster.nodes.map((node) => node.ready()));
  await cluster.meshed();
  return shared;
}

/** Returns the running cluster. The first node is the founder. */
export async function sharedCluster(): Promise<Cluster> {
  const { cluster } = await ensureRunning();
  return cluster;
}

/** Returns a rig that injects faults into the five persistent members, but not the observer. */
export async function sharedRig(): Promise<FaultRig> {
  const { cluster, faults } = await ensureRunning();
  return new FaultRig(cluster, 5, faults);
}

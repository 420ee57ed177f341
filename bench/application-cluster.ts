/** A hardened cluster of three hosts, and an application with a login. It ends with the process. */
import { mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { root } from '../scripts/root.ts';
import { Cluster } from '../test/blackbox/harness/cluster.ts';
import type { FileSystem } from '../test/blackbox/harness/disk.ts';
import { buildAt } from '../test/blackbox/harness/host.ts';

/** @param disks gives each host its own disk. Otherwise, the data is in $TMPDIR. */
export async function startCluster(checkout: string, disks?: FileSystem): Promise<Cluster> {
  // bzzz refuses group-writable files.
  process.umask(0o022);
  const logs = join(root, 'build/blackbox', `bench-${Date.now()}`);
  mkdirSync(logs, { recursive: true });
  console.error(`the hosts' logs are in ${logs}`);
  const cluster = new Cluster({
    size: 3,
    isHardened: true,
    build: buildAt(resolve(checkout)),
    logs,
    disks,
    // The default, which the checker changes on one host.
    env: { BZZZ_RESOLVER_BACKEND: 'hybrid' },
  });
  process.on('exit', () => cluster.destroy());
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(130));
  await cluster.setUp();
  return cluster;
}

/**
 * Measures what one host that is switched off costs the others. It starts `--hosts N` daemons
 * (default 12), and compares the idle CPU time of all but the last before and after the last one
 * stops. The target for `cpu_ratio` is 1.2. That host then returns on another port, and
 * `return_seconds` is the time from its start until the mesh is complete.
 *
 * Each measurement starts after `--settle S` (default 60) and lasts `--seconds S` (default 120, which
 * includes one round of announcements). `--program CHECKOUT` runs the daemons of another built
 * checkout. Exits non-zero if there is an election during a measurement.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { TestNode } from '../test/support/cluster.ts';
import { freePort } from '../test/support/free-port.ts';
import { watchUsage } from './cpu.ts';
import { grow, highestTerm, startFounder, waitForMesh } from './large-cluster.ts';
import { report, round, timed } from './stats.ts';

const WAVE = 4;
const MESH_TIMEOUT_SECONDS = 300;

const { values } = parseArgs({
  options: {
    hosts: { type: 'string', default: '12' },
    settle: { type: 'string', default: '60' },
    seconds: { type: 'string', default: '120' },
    program: { type: 'string' },
  },
});
const hosts = Number(values.hosts);
if (!Number.isInteger(hosts) || hosts < 3) throw new Error('--hosts takes a whole number from 3');
const [settle, seconds] = [Number(values.settle), Number(values.seconds)];
if (!(settle >= 0 && seconds > 0))
  throw new Error('--settle and --seconds take a number of seconds');

async function measureIdle(nodes: readonly TestNode[]) {
  await sleep(settle * 1_000);
  const termBefore = await highestTerm(nodes);
  const usage = watchUsage(nodes);
  await sleep(seconds * 1_000);
  const used = usage();
  const elections = (await highestTerm(nodes)) - termBefore;
  if (elections > 0) process.exitCode = 1;
  return { ...used, elections };
}

const cluster = await startFounder(values.program);
try {
  await grow(cluster, hosts, WAVE, MESH_TIMEOUT_SECONDS);
  const [others, last] = [cluster.nodes.slice(0, -1), cluster.node(hosts - 1)];
  const allOn = await measureIdle(others);
  await last.kill('SIGTERM');
  const oneOff = await measureIdle(others);
  last.setEnv({ BZZZ_LISTEN: `/ip4/127.0.0.1/tcp/${await freePort()}` });
  const returnMs = await timed(async () => {
    last.spawn();
    await waitForMesh(cluster.nodes, MESH_TIMEOUT_SECONDS);
  });
  report('offline-host', {
    hosts,
    seconds,
    all_on: allOn,
    one_off: oneOff,
    cpu_ratio: round(oneOff.cpu_ms_per_second / allOn.cpu_ms_per_second),
    return_seconds: round(returnMs / 1_000, 1),
  });
} finally {
  await cluster.stop();
}
process.exit();

/**
 * Checks that five idle daemons hold no election, and exits non-zero if they do. `--minutes M` sets
 * the duration (default 10). `--busy` keeps every core loaded.
 *
 * `--mixed` instead watches two clusters at once, each of two hosts of this version and one of
 * the previous release. The old host leads the first cluster, and a new host the second. Afterwards it
 * checks that each replaces that leader, once when it is frozen and once when it is killed.
 */
import { parseArgs } from 'node:util';
import { bzzzPath, Cluster, type TestNode } from '../test/support/cluster.ts';
import { haveVoters, makeLeader } from '../test/support/election.ts';
import { type Idle, watchIdle } from '../test/support/idle.ts';
import { openOldRelease } from '../test/support/old-release.ts';
import { failover, threeVoters } from './failover-rounds.ts';
import { report, round } from './stats.ts';

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '10' },
    busy: { type: 'boolean', default: false },
    mixed: { type: 'boolean', default: false },
  },
});
const minutes = Number(values.minutes);
if (!(minutes > 0)) throw new Error('--minutes takes a positive number');

async function watch(cluster: Cluster): Promise<Idle> {
  const seen = await watchIdle(cluster, minutes * 60_000, values.busy);
  if (seen.termAfter !== seen.termBefore || !seen.sameLeader) process.exitCode = 1;
  return seen;
}

async function watchCurrent(clusters: Cluster[]): Promise<void> {
  const cluster = await Cluster.start(5);
  clusters.push(cluster);
  await haveVoters(cluster.nodes, 5);
  report('idle', { ...(await watch(cluster)) });
}

async function watchMixed(clusters: Cluster[], oldProgram: string): Promise<void> {
  const cases: { cluster: Cluster; leader: TestNode; version: string }[] = [];
  for (const version of ['old', 'new']) {
    const cluster = await threeVoters(undefined, oldProgram, {});
    clusters.push(cluster);
    for (const node of cluster.nodes.slice(1)) {
      await node.kill('SIGTERM');
      node.program = bzzzPath;
      await node.start();
    }
    await cluster.meshed();
    cases.push({ cluster, leader: cluster.node(version === 'old' ? 0 : 1), version });
  }
  await Promise.all(
    cases.map(async ({ cluster, leader, version }) => {
      const { term } = await makeLeader(cluster.nodes, leader);
      const seen = await watch(cluster);
      if (seen.termBefore !== term) process.exitCode = 1;
      report('idle-mixed', { leader: version, termOfLeader: term, ...seen });
    }),
  );
  for (const { cluster, leader, version } of cases) {
    for (const fault of ['stop', 'kill'] as const) {
      await makeLeader(cluster.nodes, leader);
      const { acceptedMs } = await failover(cluster, fault);
      report('idle-mixed-failover', { leader: version, fault, ms: round(acceptedMs) });
    }
  }
}

const release = values.mixed ? openOldRelease() : undefined;
const clusters: Cluster[] = [];
try {
  await (release === undefined ? watchCurrent(clusters) : watchMixed(clusters, release.program));
} finally {
  await Promise.all(clusters.map((cluster) => cluster.stop()));
}
process.exit();

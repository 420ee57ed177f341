/**
 * Checks that five idle daemons hold no election, and exits non-zero if they do. `--minutes M` sets
 * the duration (default 10). `--busy` keeps every core loaded.
 */
import { parseArgs } from 'node:util';
import { Cluster } from '../test/support/cluster.ts';
import { haveVoters } from '../test/support/election.ts';
import { watchIdle } from '../test/support/idle.ts';
import { report } from './stats.ts';

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '10' },
    busy: { type: 'boolean', default: false },
  },
});
const minutes = Number(values.minutes);
if (!(minutes > 0)) throw new Error('--minutes takes a positive number');

const cluster = await Cluster.start(5);
try {
  await haveVoters(cluster.nodes, 5);
  const seen = await watchIdle(cluster, minutes * 60_000, values.busy);
  report('idle', { ...seen });
  if (seen.termAfter !== seen.termBefore || !seen.sameLeader) process.exitCode = 1;
} finally {
  await cluster.stop();
}
process.exit();

/** Command-line entry point for cluster.ts. See `runCommand` in ../seeds.ts for the options. */
import { runCommand } from '../seeds.ts';
import { NO_CLUSTER_STATS, runClusterSeed } from './cluster.ts';

// The timers of a test cluster do not keep the process alive.
const keepAlive = setInterval(() => {}, 1_000);
await runCommand({
  name: 'keys-cluster',
  none: NO_CLUSTER_STATS,
  runSeed: runClusterSeed,
  summarize: ({ stats: { offers, forks, signatures, refusals } }) =>
    `${offers} certificates offered, ${forks} forks resolved, ${signatures} signatures verified, ` +
    `${refusals} requests refused`,
});
clearInterval(keepAlive);

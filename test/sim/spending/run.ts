/** Command-line entry point of the spending simulator. `runCommand` defines the options. */
import '../sessions/hooks.ts';
import { runCommand } from '../seeds.ts';

const { NO_STATS, runSeed } = await import('./run-seed.ts');

await runCommand({
  name: 'spending',
  none: NO_STATS,
  runSeed,
  summarize: ({ stats }) =>
    `${stats.signatures} signatures, ${stats.crashes} crashes, ${stats.refreshes} refreshes, ` +
    `${stats.calmSeeds} seeds without faults used the whole total, ` +
    `${stats.faultySeeds} with faults lost ${((100 * stats.lost) / (stats.faultySeeds || 1)).toFixed(1)}% of it ` +
    `(${stats.halved} more than half), ` +
    `${stats.lyingSeeds} had a liar (${stats.exceeded} exceeded the total, ${stats.doubled} nearly doubled it)`,
});

/** The command-line entry point of the version simulator. `runCommand` defines its options. */
import './hooks.ts';
import { runCommand } from '../seeds.ts';

const { noStats } = await import('./checker.ts');
const { runSeed } = await import('./run-seed.ts');

/** The longest time to convergence, in minutes. */
let settled = 0;

await runCommand({
  name: 'versions',
  none: noStats(),
  async runSeed(seed, trace) {
    const result = await runSeed(seed, trace);
    settled = Math.max(settled, result.settled);
    return result;
  },
  summarize: ({ stats: { writes, conflicts, forks, disks, crashes, dropped, expired } }) =>
    `${writes} writes acknowledged, ${conflicts} refused, ${forks} addresses with siblings, ` +
    `${disks} disks lost, ${crashes} crashes, ${dropped} versions dropped, ${expired} values expired, ` +
    `converged after ${settled} minutes`,
});

/**
 * Command-line entry point of the lifecycle simulator (see README.md). `runCommand` defines the
 * options. `--verbose` adds the daemons' logs to a trace, and `--no-shrink` keeps all of its steps.
 */
import './hooks.ts';
import { runCommand } from '../seeds.ts';

const { planOf } = await import('./plan.ts');
const { runPlan, shrink } = await import('./run-seed.ts');
const { NO_STATS } = await import('./world.ts');

const flags = ['verbose', 'no-shrink'].filter((flag) => process.argv.includes(`--${flag}`));
const detail = flags.includes('verbose') ? 'logs' : 'steps';

await runCommand({
  name: 'lifecycle',
  flags,
  none: NO_STATS,
  runSeed: (seed, trace) => runPlan(planOf(seed), trace ? detail : 'none'),
  async explain(seed) {
    const plan = flags.includes('no-shrink') ? planOf(seed) : await shrink(planOf(seed));
    return (await runPlan(plan, detail)).lines;
  },
  summarize: ({ stats }) =>
    Object.entries(stats)
      .map(([what, count]) => `${count} ${what}`)
      .join(', '),
});

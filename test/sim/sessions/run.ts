/**
 * Command-line entry point of the session simulator. `runCommand` defines the options, and
 * mode.ts adds `--ecdsa` and `--no-bursts`.
 */
import './hooks.ts';
import { runCommand } from '../seeds.ts';
import { HAS_BURSTS, IS_ECDSA } from './mode.ts';

const { NO_STATS } = await import('./checker.ts');
const { runSeed } = await import('./run-seed.ts');

await runCommand({
  name: 'sessions',
  flags: [...(IS_ECDSA ? ['ecdsa'] : []), ...(HAS_BURSTS ? [] : ['no-bursts'])],
  none: NO_STATS,
  runSeed,
  summarize: ({ stats: { keys, refusals, signatures, failures, crashes, ...more } }) =>
    `${keys} keys made, ${refusals} refusals, ${signatures} signatures returned, ` +
    `${failures} requests failed with a reason, ${crashes} crashes, ` +
    `${more.groupSeeds} seeds with several items in a session (${more.faultyGroupSeeds} during faults, ` +
    `${more.takeovers} takeovers, ${more.refusedItems} refused items, ${more.lies} lies)` +
    (IS_ECDSA
      ? `, crashes: ${more.round1} in round 1, ${more.round2} in round 2, ${more.round3} in round 3, ` +
        `${more.cheats} false messages, ${more.revocations} setups revoked`
      : ''),
});

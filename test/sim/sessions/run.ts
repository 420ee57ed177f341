/**
 * Command-line entry point of the session simulator. `runCommand` defines the options, and
 * `--ecdsa` selects ECDSA keys.
 */
import './hooks.ts';
import { runCommand } from '../seeds.ts';
import { IS_ECDSA } from './mode.ts';

const { NO_STATS } = await import('./checker.ts');
const { runSeed } = await import('./run-seed.ts');

await runCommand({
  name: 'sessions',
  flags: IS_ECDSA ? ['ecdsa'] : [],
  none: NO_STATS,
  runSeed,
  summarize: ({ stats: { keys, refusals, signatures, failures, crashes, ...ecdsa } }) =>
    `${keys} keys made, ${refusals} refusals, ${signatures} signatures returned, ` +
    `${failures} requests failed with a reason, ${crashes} crashes` +
    (IS_ECDSA
      ? ` (${ecdsa.round1} in round 1, ${ecdsa.round2} in round 2, ${ecdsa.round3} in round 3), ` +
        `${ecdsa.cheats} false messages, ${ecdsa.revocations} setups revoked`
      : ''),
});

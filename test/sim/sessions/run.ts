/** Command-line entry point of the session simulator. `runCommand` defines the options. */
import './hooks.ts';
import { runCommand } from '../seeds.ts';

const { runSeed } = await import('./run-seed.ts');

await runCommand({
  script: 'sim:sessions',
  none: { crashes: 0, keys: 0, refusals: 0, signatures: 0, failures: 0 },
  runSeed,
  summarize: ({ stats: { keys, refusals, signatures, failures, crashes } }) =>
    `${keys} keys made, ${refusals} refusals, ${signatures} signatures returned, ` +
    `${failures} requests failed with a reason, ${crashes} crashes`,
});

/**
 * The election simulator's command line:
 *
 *   npm run sim -- election --seeds N --from S [--trace] [--keep-going] [--outcomes] [--only E1,E8]
 *
 * `--hardened` simulates hardened clusters with a faulty host instead.
 * `--trace` prints the full trace of the first seed. `--keep-going` continues after a violation.
 * `--outcomes` turns off the white-box checks. `--only` counts only the listed invariants. On a
 * violation it prints the command to reproduce it and the end of the trace, and exits with code 1.
 */
import { parseArgs } from 'node:util';
import { describeFailure, runSeeds, summary } from './campaign.ts';
import { seedOptions } from './options.ts';
import { runSeed } from './run-seed.ts';

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '2000' },
    from: { type: 'string', default: '1' },
    trace: { type: 'boolean', default: false },
    only: { type: 'string' },
    outcomes: { type: 'boolean', default: false },
    hardened: { type: 'boolean', default: false },
    'keep-going': { type: 'boolean', default: false },
  },
});

const { from, seeds, only } = seedOptions(values);
const { outcomes, hardened } = values;

if (values.trace) {
  const result = runSeed(from, { trace: true, outcomes, hardened });
  console.log(result.lines.join('\n'));
}
const campaign = runSeeds({
  from,
  seeds,
  outcomes,
  hardened,
  only,
  keepGoing: values['keep-going'],
});
console.log(summary(campaign));
for (const failure of campaign.failures) console.log(describeFailure(failure, values));
process.exitCode = campaign.failures.length > 0 ? 1 : 0;

/** Mutation tests: the spending simulator must detect each planted bug. */
import { expect, it } from 'vitest';
import { runMutant } from './mutate.ts';
import { SPENDING_MUTANTS } from './spending/mutants.ts';

it.for(SPENDING_MUTANTS)('detects that $name', ({ name, edits, seed = 1 }) => {
  // Every fourth seed has the same scenario.
  const flags = ['--only', 'S8', '--stride', '4'];
  const found = runMutant({ name, edits, from: seed, script: 'test/sim/spending/run.ts', flags });
  expect(found.violation, found.output.slice(0, 2000)).toMatch(/^S8:/);
});

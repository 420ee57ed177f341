/** Mutation tests: the roster simulator must detect each planted bug. */
import { expect, it } from 'vitest';
import { runMutant } from './mutate.ts';
import { ROSTER_MUTANTS } from './roster/mutants.ts';

it.each(ROSTER_MUTANTS)('detects that $name', ({ name, expects, seed, ...edit }) => {
  const script = 'test/sim/roster/run.ts';
  const found = runMutant({ name, edits: [edit], from: seed, script, flags: ['--only', expects] });
  expect(found.violation?.split(':')[0], found.output.slice(0, 2000)).toBe(expects);
});

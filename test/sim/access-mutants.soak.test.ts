/** Mutation tests: the simulator of access lists must detect each planted bug. */
import { expect, it } from 'vitest';
import { ACCESS_MUTANTS } from './access/mutants.ts';
import { runMutant } from './mutate.ts';

it.each(ACCESS_MUTANTS)('detects that $name', ({ name, seed, edit }) => {
  const [script, flags] = ['test/sim/access/run.ts', ['--only', 'AUTHORIZED']];
  const found = runMutant({ name, edits: [edit], from: seed, script, flags });
  expect(found.violation, found.output.slice(0, 2000)).toMatch(/^AUTHORIZED/);
});

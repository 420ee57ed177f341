/** Runs the roster simulator on its first seeds, and with each planted bug. */
import { expect, it } from 'vitest';
import { rosterHolds } from './campaigns.ts';
import { runMutant } from './mutate.ts';
import { ROSTER_MUTANTS } from './roster/mutants.ts';

it('undoes every takeover in 200 seeds', () => rosterHolds({ from: 1, seeds: 200 }));

it.each(ROSTER_MUTANTS)('detects that $name', ({ name, expects, seed, ...edit }) => {
  const script = 'test/sim/roster/run.ts';
  const found = runMutant({ name, edits: [edit], from: seed, script, flags: ['--only', expects] });
  expect(found.violation?.split(':')[0], found.output.slice(0, 2000)).toBe(expects);
});

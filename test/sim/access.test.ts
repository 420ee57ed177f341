/** Runs the simulator of access lists on its first seeds, and with each planted bug. */
import { expect, it } from 'vitest';
import { ACCESS_MUTANTS } from './access/mutants.ts';
import { accessHolds, simulate } from './campaigns.ts';
import { runMutant } from './mutate.ts';

it('keeps removed users out in 100 seeds', () => accessHolds({ from: 1, seeds: 100 }));

it('ends a conflict with a branch that a restore has discarded', async () => {
  const { code, output } = await simulate('access', ['--from', '660', '--seeds', '1']);
  expect(code, output).toBe(0);
});

it.each(ACCESS_MUTANTS)('detects that $name', ({ name, seed, edit }) => {
  const [script, flags] = ['test/sim/access/run.ts', ['--only', 'AUTHORIZED']];
  const found = runMutant({ name, edits: [edit], from: seed, script, flags });
  expect(found.violation, found.output.slice(0, 2000)).toMatch(/^AUTHORIZED/);
});

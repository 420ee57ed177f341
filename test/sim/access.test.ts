/** Runs the simulator of access lists on its first seeds. */
import { expect, it } from 'vitest';
import { accessHolds, simulate } from './campaigns.ts';

it('keeps removed users out in 100 seeds', () => accessHolds({ from: 1, seeds: 100 }));

it('ends a conflict with a branch that a restore has discarded', async () => {
  const { code, output } = await simulate('access', ['--from', '660', '--seeds', '1']);
  expect(code, output).toBe(0);
});

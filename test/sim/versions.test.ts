/** Runs the deterministic simulator of version replication on its first 200 seeds. */
import { expect, it } from 'vitest';
import { simulate, versionsHold } from './campaigns.ts';

it('upholds A1, A2, A5, A8, A9, A11 and A12 for 200 seeds', () =>
  versionsHold({ from: 1, seeds: 200 }));

it('upholds A10 for 20 seeds with purges', () => versionsHold({ from: 1_000_001, seeds: 20 }));

it('upholds A13 and A14 for 40 seeds with floors', async () => {
  const { code, output } = await simulate('versions', ['--seeds', '40', '--from', '2000001']);
  expect(code, output).toBe(0);
  expect(output).toMatch(/ \d{3,} versions dropped, \d{2,} values expired/);
});

it('upholds A9 if the voters complete another write during a retry', async () => {
  const { code, output } = await simulate('versions', ['--seeds', '1', '--from', '237139']);
  expect(code, output).toBe(0);
});

it('is deterministic for a given seed', async () => {
  const flags = ['--seeds', '1', '--from', '3', '--trace'];
  const [first, second] = await Promise.all([
    simulate('versions', flags),
    simulate('versions', flags),
  ]);
  const lines = (output: string): readonly string[] => output.split('\n').slice(0, -2);
  expect(lines(first.output).length).toBeGreaterThan(50);
  expect(lines(second.output)).toEqual(lines(first.output));
});

/** Runs the spending simulator with two seeds of each scenario. */
import { expect, it } from 'vitest';
import { simulate } from './campaigns.ts';

it('upholds S8 without faults, with faults and with a liar, who gets more than the total', async () => {
  const { code, output } = await simulate('spending', ['--seeds', '8', '--from', '4']);
  expect(code, output).toBe(0);
  // Guard against runs that pass because nothing happens in them.
  for (const what of ['crashes', 'refreshes', 'exceeded the total'])
    expect(output).toMatch(new RegExp(`[1-9]\\d* ${what}`));
});

it('produces the same trace for the same seed', async () => {
  const trace = async () => {
    const { output } = await simulate('spending', ['--seeds', '1', '--trace']);
    return output.split('\n').slice(0, -2);
  };
  const first = await trace();
  expect(first.length).toBeGreaterThan(10);
  expect(await trace()).toEqual(first);
});

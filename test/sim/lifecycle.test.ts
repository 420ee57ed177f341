/** Runs the first seeds of the lifecycle simulator (lifecycle/README.md). */
import { expect, it } from 'vitest';
import { lifecycleHolds, simulate } from './campaigns.ts';

it('keys stay recoverable, secret, authorized and truthfully displayed for 120 seeds', () =>
  lifecycleHolds({ from: 1, seeds: 120 }));

it('produces the same trace for the same seed', async () => {
  const trace = async (): Promise<readonly string[]> => {
    const flags = ['--seeds', '1', '--from', '7', '--trace', '--verbose'];
    return (await simulate('lifecycle', flags)).output.split('\n').slice(0, -2);
  };
  const first = await trace();
  expect(first.length).toBeGreaterThan(50);
  expect(await trace()).toEqual(first);
});

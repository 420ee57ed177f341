/**
 * Runs the first 200 seeds of the key simulator (keys/), which attacks the keyring and the share
 * store.
 */
import { expect, it } from 'vitest';
import { keysHold, simulate } from './campaigns.ts';

it('the key history invariants hold for 200 seeds', () => keysHold({ from: 1, seeds: 200 }));

it('a seed is deterministic', async () => {
  const trace = async (): Promise<readonly string[]> => {
    const { output } = await simulate('keys', ['--seeds', '1', '--from', '3', '--trace']);
    return output.split('\n').slice(0, -2);
  };
  const [first, second] = await Promise.all([trace(), trace()]);
  expect(first.length).toBeGreaterThan(20);
  expect(second).toEqual(first);
});

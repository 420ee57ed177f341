/** The key ring and the share store under the first 200 seeds of the adversary in keys/. */
import { expect, it } from 'vitest';
import { keysHold, simulate } from './campaigns.ts';

it('keeps the key history rule under 200 seeds', () => keysHold({ from: 1, seeds: 200 }));

it('repeats a seed exactly', async () => {
  const trace = async (): Promise<readonly string[]> => {
    const { output } = await simulate('keys', ['--seeds', '1', '--from', '3', '--trace']);
    return output.split('\n').slice(0, -2);
  };
  const [first, second] = await Promise.all([trace(), trace()]);
  expect(first.length).toBeGreaterThan(20);
  expect(second).toEqual(first);
});

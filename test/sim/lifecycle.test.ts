/** Runs the first seeds of the lifecycle simulator (lifecycle/README.md). */
import { expect, it } from 'vitest';
import { lifecycleHolds, simulate } from './campaigns.ts';

it('keys stay recoverable, secret, authorized and truthfully displayed for 120 seeds', () =>
  lifecycleHolds({ from: 1, seeds: 120 }));

it('protected keys also withstand a thief and the loss of all shares for 80 seeds', () =>
  lifecycleHolds({ from: 361, seeds: 80 }, [
    'impersonations',
    'snapshot restores',
    'restores without the key',
    'shares unsealed',
    'rehearsals',
  ]));

it('guarded keys also withstand forged and replayed evidence for 20 seeds', () =>
  lifecycleHolds({ from: 1_000_071, seeds: 20 }, ['forged requests']));

it.each([
  ['a recovery', '8'],
  ['the bare link of a refresh after a recovery', '31000361'],
])('K11: holders keep their key when restored copies of them send %s', async (_, seed) => {
  const { output } = await simulate('lifecycle', ['--seeds', '1', '--from', seed]);
  expect(output).toMatch(/ 1 rehearsals, .* 0 violations/);
});

it.each([
  ['the holders of the newest link were all restored', '47000558'],
  ['a stopped holder has lost its share since a recovery', '47001673'],
  ["a thief's denied proposals have used up a host's quota", '77516'],
  ['the same, with another plan', '77576'],
  ['only the backups of removed hosts have enough shares', '9540100'],
  ["the removed holder is faulty, and a member's backup has its share", '3728'],
  ['a host was restored from before it had the recovery list', '356301'],
])('the advice makes a key usable if %s', async (_, seed) => {
  const { code, output } = await simulate('lifecycle', ['--seeds', '1', '--from', seed]);
  expect(code, output).toBe(0);
});

it('a key is recovered by listing the only host that has its seals', async () => {
  const flags = ['--seeds', '1', '--from', '338368', '--trace'];
  const { code, output } = await simulate('lifecycle', flags);
  expect(code, output).toBe(0);
  expect(output).toContain('operators add the hosts with seals to the recovery list');
});

it.each(['7', '370'])('produces the same trace twice for seed %s', async (seed) => {
  const trace = async (): Promise<readonly string[]> => {
    const flags = ['--seeds', '1', '--from', seed, '--trace', '--verbose'];
    return (await simulate('lifecycle', flags)).output.split('\n').slice(0, -2);
  };
  const first = await trace();
  expect(first.length).toBeGreaterThan(50);
  expect(await trace()).toEqual(first);
});

it('a reshare is offered again after a thief has used up the quota of changes', async () => {
  const { code, output } = await simulate('lifecycle', ['--seeds', '1', '--from', '73001911']);
  expect(code, output).toBe(0);
});

it('a late set of seals does not undo `key retire --wipe`', async () => {
  const { code, output } = await simulate('lifecycle', ['--seeds', '1', '--from', '58000684']);
  expect(code, output).toBe(0);
});

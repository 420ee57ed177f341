/** Tests that the simulated disk loses no more and no less than LevelDB can. */
import { expect, it } from 'vitest';
import { Disk, STEADY_USER } from './disk.ts';

const puts = (keys: string) =>
  [...keys].map((key) => ({ type: 'put', key, value: Uint8Array.of(1) }) as const);

it.each([
  [0, 'abcdef'],
  [0.1, 'abcd'],
  [0.4, 'abcd'],
  [0.5, 'a'],
  [1, 'a'],
])('keeps synced writes and whole batches when it loses a share of %d', async (share, kept) => {
  const disk = new Disk();
  const kv = disk.port(STEADY_USER);
  await kv.batch(puts('a'), { sync: true });
  await kv.batch(puts('bcd'));
  await kv.batch(puts('ef'));
  disk.losePower(share);
  expect(disk.keys('').join('')).toBe(kept);
});

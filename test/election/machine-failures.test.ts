/** Tests how a candidate behaves after repeated failed elections. */
import { expect, it } from 'vitest';
import { wakeAt } from '../../src/election/machine/machine.ts';
import { Cluster } from './harness.ts';

it('a candidate that keeps failing syncs its roster with a few members at a time', () => {
  const cluster = new Cluster({ voters: 'AB', others: 'CDEFG' });
  cluster.start();
  const asked: (readonly string[])[] = [];
  for (let round = 0; round < 8; round++) {
    cluster.pass(1_500);
    cluster.inFlight.length = 0;
    cluster.tick('A');
    asked.push(cluster.inFlight.flatMap(({ to, message }) => (message === null ? [to] : [])));
  }
  expect(asked.slice(0, 3).flat()).toEqual([]);
  expect(asked.slice(3).every((lines) => lines.length === 4)).toBe(true);
  // Non-voters are included, because after a voter change they may be the only ones left.
  expect([...new Set(asked.slice(3, 5).flat())].sort()).toEqual(['B', 'C', 'D', 'E', 'F', 'G']);
});

it('a candidate resets its back-off when another voter connects', () => {
  const cluster = new Cluster({ voters: 'ABC' });
  const waits = (): number => wakeAt(cluster.state('A')) - cluster.now;
  const SOON_MS = 400;
  cluster.start('A');
  cluster.run(10_000);
  for (let tries = 0; waits() <= SOON_MS && tries < 10; tries++) {
    cluster.pass(waits());
    cluster.tick('A');
  }
  expect(waits()).toBeGreaterThan(SOON_MS);
  cluster.start('B');
  cluster.connect('A', 'B');
  expect(waits()).toBeLessThanOrEqual(SOON_MS);
});

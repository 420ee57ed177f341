/** Runs the election simulator with the first 200 seeds and with regression seeds. */
import { expect, it } from 'vitest';
import { electionHolds, hardeningHolds } from './campaigns.ts';
import { runSeed } from './run-seed.ts';

it('upholds E1 to E8 for 200 seeds', () => electionHolds({ from: 1, seeds: 200 }));

it('upholds M1 and M2 for 100 hardened clusters with a faulty host', () =>
  hardeningHolds({ from: 1, seeds: 100 }));

it('produces the same trace for the same seed', () => {
  for (const seed of [3, 42, 91]) {
    const [first, second] = [1, 2].map(() => runSeed(seed, { trace: true, outcomes: false }));
    expect(first?.lines.length).toBeGreaterThan(100);
    expect(second?.lines).toEqual(first?.lines);
  }
});

it.each([2265543, 2311039, 2490594, 2963646, 4084471, 4311466])(
  'upholds the invariants for regression seed %i',
  (seed) => {
    // These seeds reproduce their scenarios only with nodes that never rest.
    const options = { trace: false, outcomes: false, neverRests: true };
    expect(runSeed(seed, options).violation).toBeUndefined();
  },
);

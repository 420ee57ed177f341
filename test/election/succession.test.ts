/** Tests how long a failover takes for a given round-trip time, in virtual time. */
import { describe, expect, it } from 'vitest';
import { succession, successions, within } from './succession.ts';

const LINES = [0, 10, 40, 120, 240, 300, 400, 500];
const RUNS = 50;
/** Allowance for the stagger, disk writes and processing. */
const WORK_MS = 100;

describe.each([3, 5])('a failover of %i voters', (voters) => {
  it.each(LINES)(
    'takes three round trips of %i ms, even if each voter ranks itself first',
    (ms) => {
      for (const ownRanks of [false, true]) {
        const line = { voters, roundTripMs: ms, ownRanks, measured: true };
        expect(within(successions(line, RUNS), 1)).toBeLessThan(3 * ms + WORK_MS);
      }
    },
  );

  it('takes less than five seconds with an unmeasured round trip of 500 ms', () => {
    const line = { voters, roundTripMs: 500, ownRanks: true, measured: false };
    expect(within(successions(line, RUNS), 1)).toBeLessThan(5_000);
  });
});

it('timeouts grow after each failure, so that elections succeed on very slow networks', () => {
  const line = { voters: 3, roundTripMs: 1_500, ownRanks: true, measured: false };
  expect(succession(line, 1)).toBeLessThan(20_000);
});

it.each([1, 4])(
  'voter %i is elected soon if only it can reach the others, even though they keep campaigning',
  (hub) => {
    const line = { voters: 5, roundTripMs: 40, ownRanks: true, measured: true, hub };
    expect(within(successions(line, RUNS), 1)).toBeLessThan(30_000);
  },
);

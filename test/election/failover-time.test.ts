/** Tests how long a failover takes for a given round-trip time, in virtual time. */
import { describe, expect, it } from 'vitest';
import { failoverMs, failoverTimes, quantile } from './failover-time.ts';

const ROUND_TRIPS = [0, 10, 40, 120, 240, 300, 400, 500];
const RUNS = 50;
/** Allowance for the stagger, disk writes and processing. */
const WORK_MS = 100;

describe.each([3, 5])('a failover of %i voters', (voters) => {
  it.each(ROUND_TRIPS)(
    'takes three round trips of %i ms, even if each voter ranks itself first',
    (ms) => {
      for (const ownRanks of [false, true]) {
        const setup = { voters, roundTripMs: ms, ownRanks, measured: true };
        expect(quantile(failoverTimes(setup, RUNS), 1)).toBeLessThan(3 * ms + WORK_MS);
      }
    },
  );

  it('takes less than five seconds with an unmeasured round trip of 500 ms', () => {
    const setup = { voters, roundTripMs: 500, ownRanks: true, measured: false };
    expect(quantile(failoverTimes(setup, RUNS), 1)).toBeLessThan(5_000);
  });
});

it('timeouts grow after each failure, so that elections succeed on very slow networks', () => {
  const setup = { voters: 3, roundTripMs: 1_500, ownRanks: true, measured: false };
  expect(failoverMs(setup, 1)).toBeLessThan(20_000);
});

it.each([1, 4])(
  'voter %i is elected soon if only it can reach the others, even though they keep campaigning',
  (hub) => {
    const setup = { voters: 5, roundTripMs: 40, ownRanks: true, measured: true, hub };
    expect(quantile(failoverTimes(setup, RUNS), 1)).toBeLessThan(30_000);
  },
);

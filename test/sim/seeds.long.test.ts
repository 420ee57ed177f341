/** Runs each simulator with the seeds that follow those of the regular tests. */
import { it } from 'vitest';
import {
  accessHolds,
  electionHolds,
  keysHold,
  lifecycleHolds,
  sessionsHold,
  versionsHold,
} from './campaigns.ts';

const SEEDS = { from: 201, seeds: 1_800 };
const LONG = { timeout: 1_200_000 };

it('upholds E1 to E8 for 1,800 more seeds', LONG, () => electionHolds(SEEDS));

it('upholds S1 to S6, N1, N2, K1, K2 and K4 for 1,800 more seeds', LONG, () => sessionsHold(SEEDS));

it('upholds A1, A2, A5, A8 and A9 for 1,800 more seeds', LONG, () => versionsHold(SEEDS));

it('upholds the outcomes of a key lifecycle for 600 more seeds', LONG, () =>
  lifecycleHolds({ from: 121, seeds: 600 }),
);

it('keeps removed users out for 900 more seeds', LONG, () =>
  accessHolds({ from: 101, seeds: 900 }),
);

it('upholds the key history rule for 1,800 more seeds', LONG, () => keysHold(SEEDS));

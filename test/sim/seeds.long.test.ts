/** The 1,800 seeds that follow those of the tests beside this file. */
import { it } from 'vitest';
import { electionHolds, keysHold, sessionsHold, versionsHold } from './campaigns.ts';

const SEEDS = { from: 201, seeds: 1_800 };
const LONG = { timeout: 1_200_000 };

it('keeps E1 to E8 under 1,800 more seeds', LONG, () => electionHolds(SEEDS));

it('keeps S1 to S6, N1, N2, K1, K2 and K4 under 1,800 more seeds', LONG, () => sessionsHold(SEEDS));

it('keeps A1, A2, A5, A8 and A9 under 1,800 more seeds', LONG, () => versionsHold(SEEDS));

it('keeps the key history rule under 1,800 more seeds', LONG, () => keysHold(SEEDS));

/** Simulates a year of a busy CA. */
import { it } from 'vitest';
import { renewalsLevelOff } from './ca/renewals.ts';

it(
  'keeps storage level and the list valid for a year of 1,000 weekly certificates',
  {
    timeout: 1_800_000,
  },
  () => renewalsLevelOff(1_000, 365),
);

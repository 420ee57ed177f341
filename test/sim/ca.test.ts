/** Runs the simulator of managed CAs on its first seeds, and two months of renewals. */
import { it } from 'vitest';
import { renewalsLevelOff } from './ca/renewals.ts';
import { authoritiesHold } from './campaigns.ts';

it('loses no revocation or certificate in 16 seeds', () => authoritiesHold({ from: 1, seeds: 16 }));

it('keeps storage level and the list valid for two months', () => renewalsLevelOff(20, 60));

/** Runs the roster simulator on its first seeds. */
import { it } from 'vitest';
import { rosterHolds } from './campaigns.ts';

it('undoes every takeover in 200 seeds', () => rosterHolds({ from: 1, seeds: 200 }));

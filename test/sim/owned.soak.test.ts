/** Runs the simulator of owned keys on more seeds. */
import { it } from 'vitest';
import { runSeed } from './owned/run-seed.ts';

it.each(Array.from({ length: 12 }, (_, i) => i + 2))(
  'seed %i',
  (seed) => runSeed(seed, 8),
  300_000,
);

/** Runs the simulator of owned keys. */
import { it } from 'vitest';
import { runSeed } from './owned/run-seed.ts';

it.each(Array.from({ length: 12 }, (_, i) => i + 1))(
  'seed %i',
  (seed) => runSeed(seed, 8),
  300_000,
);

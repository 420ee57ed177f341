/** Concurrent attempts must not let a peer test many guesses about the Δ of one OT setup. */
import { expect, it } from 'vitest';
import { Abort } from '../../../src/threshold/dkls/abort.ts';
import { CURVES } from '../../../src/threshold/dkls/curves.ts';
import { SEED_BYTES } from '../../../src/threshold/dkls/ot-setup.ts';
import {
  complete,
  dealSetups,
  flip,
  Hosts,
  inbox,
  must,
  random,
  randomKey,
  runRound,
} from './parties.ts';

it('gives paused attempts of any key no verdict after the first failed check (rule 7)', () => {
  // A wrong seed fails the check only in a column whose bit of Δ is set: here 3, 5 and 6.
  const delta = { bytes: (length: number) => new Uint8Array(length).fill(0b0110_1000) };
  const hosts = new Hosts((i, j) => dealSetups(i, j, delta));
  const keys = Object.values(CURVES).map((curve) => randomKey(curve, 3));
  const [, seeds] = hosts.setup(3, 1).secrets().seeds;
  const paused = Array.from({ length: 8 }, (_, column) => {
    const attempt = hosts.begin(must(keys[column % 2]), [1, 2, 3], random.bytes(32));
    seeds.set(flip(seeds, column * SEED_BYTES));
    const first = runRound(attempt, 1);
    seeds.set(flip(seeds, column * SEED_BYTES));
    // Signer 1 answers signer 2, and pauses before it checks signer 3.
    const round2 = must(attempt.signers.get(1)).round2(inbox(first, 1));
    expect(round2.next().done).toBe(false);
    return round2;
  });
  const verdicts = paused.map((round2) => {
    try {
      complete(round2);
      return 'passed';
    } catch (error) {
      if (error instanceof Abort) return error.check;
      throw error;
    }
  });
  expect(verdicts.join(' ')).toBe('passed passed passed extension setup setup setup setup');
}, 60_000);

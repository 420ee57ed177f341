import { expect, it } from 'vitest';
import { runChecker } from '../support/blackbox.ts';

it("three hosts keep the manual's promises during a round of faults", async ({ signal }) => {
  // The seed puts the restart, the pause and the burst first, with or without partitions.
  const faults = 'lossy-burst,restart,pause,partition,kill';
  const options = `--minutes 0.7 --fill 40 --seed 594 --faults ${faults} --ignore takeover-timely`;
  expect(await runChecker(signal, ...options.split(' '))).toBe(0);
});

import { expect, it } from 'vitest';
import { runChecker } from '../support/blackbox.ts';

it("three hosts keep the manual's promises during a round of faults", async ({ signal }) => {
  const faults = 'lossy-burst,pause,partition,kill';
  expect(await runChecker(signal, '--minutes', '0.7', '--seed', '3', '--faults', faults)).toBe(0);
});

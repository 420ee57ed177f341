import { expect, it } from 'vitest';
import { runChecker } from '../support/blackbox.ts';

it("three hosts keep the manual's promises during a round of faults", async ({ signal }) => {
  const faults = 'burst,pause,partition,restart';
  expect(await runChecker(signal, '--minutes', '0.7', '--seed', '1', '--faults', faults)).toBe(0);
});

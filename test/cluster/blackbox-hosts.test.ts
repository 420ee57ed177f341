import { expect, it } from 'vitest';
import { runChecker } from '../support/blackbox.ts';

it('a cluster keeps its data when every host is replaced', async ({ signal }) => {
  const options =
    '--cluster replace --minutes 0.1 --fill 200 --seed 1 --faults none --ignore takeover-timely';
  expect(await runChecker(signal, ...options.split(' '))).toBe(0);
});

import { it } from 'vitest';
import { runChecker } from '../support/blackbox.ts';
import { oldReleaseMissing } from '../support/old-release.ts';

it.concurrent.for(['three', 'five', 'hardened', 'upgrade'])(
  "the cluster '%s' keeps the manual's promises during ten minutes of faults",
  { timeout: 25 * 60_000 },
  async (cluster, { expect, signal, skip }) => {
    const missing = cluster === 'upgrade' ? oldReleaseMissing() : undefined;
    if (missing) skip(missing);
    expect(await runChecker(signal, '--cluster', cluster, '--minutes', '10')).toBe(0);
  },
);

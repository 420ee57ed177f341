import { describe, it } from 'vitest';
import { runChecker } from '../support/blackbox.ts';
import { oldReleaseMissing } from '../support/old-release.ts';

const timeout = 25 * 60_000;

// The two groups run one after the other, so that they do not overload the machine.
describe('with the same hosts', () => {
  it.concurrent.for(['three', 'five', 'hardened', 'upgrade'])(
    "the cluster '%s' keeps the manual's promises during ten minutes of faults",
    { timeout },
    async (cluster, { expect, signal, skip }) => {
      const missing = cluster === 'upgrade' ? oldReleaseMissing() : undefined;
      if (missing) skip(missing);
      const options = ['--cluster', cluster, '--minutes', '10', '--fill', '400'];
      expect(await runChecker(signal, ...options)).toBe(0);
    },
  );
});

describe('while its hosts change', () => {
  it.concurrent.for(['resize --rounds 3', 'replace', 'replace-lost'])(
    "the cluster '%s' keeps its data and the manual's promises",
    { timeout },
    async (options, { expect, signal }) => {
      expect(await runChecker(signal, '--cluster', ...options.split(' '))).toBe(0);
    },
  );
});

import { describe, it } from 'vitest';
import { runChecker } from '../support/blackbox.ts';
import { oldReleaseMissing } from '../support/old-release.ts';

const timeout = 25 * 60_000;
/** For runs that keep two cores busy. */
const UNTIMED = ['--ignore', 'takeover-timely'];

// One at a time. The checker expects answers within the manual's deadlines, and the workloads of one
// cluster already need two cores.
it.for(['three', 'five', 'hardened', 'upgrade'])(
  "the cluster '%s' keeps the manual's promises during six minutes of faults",
  { timeout },
  async (cluster, { expect, signal, skip }) => {
    const missing = cluster === 'upgrade' ? oldReleaseMissing() : undefined;
    if (missing) skip(missing);
    const options = ['--cluster', cluster, '--minutes', '6', '--fill', '400'];
    expect(await runChecker(signal, ...options, ...UNTIMED)).toBe(0);
  },
);

describe('while its hosts change', () => {
  it.for(['resize --rounds 3', 'replace', 'replace-lost'])(
    "the cluster '%s' keeps its data and the manual's promises",
    { timeout },
    async (options, { expect, signal }) => {
      expect(await runChecker(signal, '--cluster', ...options.split(' '), ...UNTIMED)).toBe(0);
    },
  );
});

it('locks, TTLs and compaction keep their promises in time', { timeout }, async ({
  expect,
  signal,
}) => {
  const work = 'locks,library-locks,expiring,compaction,leader,members';
  const options = `--work ${work} --faults kill,absence,pause,partition,clock --minutes 6`;
  expect(await runChecker(signal, ...options.split(' '))).toBe(0);
});

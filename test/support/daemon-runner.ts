/**
 * The Vitest runner for tests with daemons. If a daemon dies, the tests that are running fail at
 * once. If none is running, as in a hook, the next test fails.
 */
import { type RunnerTestCase, TestRunner } from 'vitest';
import { daemonDeaths } from './daemon-deaths.ts';

const running = new Set<(death: unknown) => void>();
const unreported: unknown[] = [];

daemonDeaths.subscribe((death) => {
  if (running.size === 0) unreported.push(death);
  for (const fail of running) fail(death);
});

export default class DaemonRunner extends TestRunner {
  async runTask(test: RunnerTestCase): Promise<void> {
    if (unreported.length > 0) throw unreported.splice(0)[0];
    const { promise: death, reject } = Promise.withResolvers<never>();
    running.add(reject);
    try {
      await Promise.race([TestRunner.getTestFn(test)(), death]);
    } finally {
      running.delete(reject);
    }
  }
}

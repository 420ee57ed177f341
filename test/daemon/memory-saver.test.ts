/** Tests when the daemon saves memory, and that this runtime reacts as the daemon expects. */
import { expect, it } from 'vitest';
import { BUSY_FLAGS, IDLE_FLAGS, startMemorySaver } from '../../src/daemon/memory-saver.ts';
import { run } from '../support/cluster.ts';
import { testClock } from '../support/world.ts';

const [ON, OFF] = [IDLE_FLAGS, BUSY_FLAGS];

it('saves memory only while the process is idle', () => {
  const clock = testClock();
  const flags: string[] = [];
  let cpuMs = 0;
  const stop = startMemorySaver({
    clock,
    cpuMs: () => cpuMs,
    setFlag: (f) => flags.push(f),
    collect: () => {},
  });
  const work = (seconds: number, share: number): void => {
    for (let second = 0; second < seconds; second++) {
      cpuMs += share * 1_000;
      clock.advance(1_000);
    }
  };
  work(10, 0.9);
  // A short pause between two bursts changes nothing.
  work(6, 0.01);
  work(10, 0.9);
  expect(flags).toEqual([OFF]);
  work(12, 0.01);
  expect(flags).toEqual([OFF, ON]);
  work(2, 0.5);
  expect(flags).toEqual([OFF, ON, OFF]);
  stop();
  work(20, 0);
  expect(flags).toEqual([OFF, ON, OFF]);
});

/** Returns a function that runs a process at a share of one core, and counts all its collections. */
function watchedProcess() {
  const clock = testClock();
  let [cpuMs, mb, collections] = [0, 140, 0];
  startMemorySaver({
    clock,
    cpuMs: () => cpuMs,
    residentBytes: () => mb * 2 ** 20,
    setFlag: () => {},
    collect: () => {
      collections++;
      // On a slow host the collection itself looks like work.
      cpuMs += 1_500;
      mb = 120;
    },
  });
  return (seconds: number, share: number, growthMb = 0): number => {
    mb += growthMb;
    for (let second = 0; second < seconds; second++) {
      cpuMs += share * 1_000;
      clock.advance(1_000);
    }
    return collections;
  };
}

it('collects in an idle process only when it has grown', () => {
  const collectionsAfter = watchedProcess();
  expect(collectionsAfter(8, 0.9)).toBe(0);
  expect(collectionsAfter(6, 0.01)).toBe(0);
  expect(collectionsAfter(600, 0.01)).toBe(1);
  expect(collectionsAfter(6_000, 0.01, 3)).toBe(1);
  expect(collectionsAfter(16, 0.01, 10)).toBe(2);
  expect(collectionsAfter(10, 0.1, 10)).toBe(2);
  expect(collectionsAfter(600, 0.01)).toBe(3);
});

it('collects in a busy process after a fixed amount of work, and once more when it is idle', () => {
  const collectionsAfter = watchedProcess();
  expect(collectionsAfter(48, 0.2)).toBe(0);
  expect(collectionsAfter(4, 0.2)).toBe(1);
  // At full load, the minimum time between collections applies.
  expect(collectionsAfter(300, 1)).toBe(11);
  expect(collectionsAfter(600, 0.01)).toBe(12);
});

it('starts an incremental collection that reduces memory in this runtime', async () => {
  const module = new URL('../../src/daemon/memory-saver.ts', import.meta.url);
  const script = `
    const { startCollection } = await import('${module}');
    v8.setFlagsFromString('${ON}');
    const alive = setInterval(() => {}, 100);
    new PerformanceObserver((list) => {
      const { NODE_PERFORMANCE_GC_MAJOR } = perf_hooks.constants;
      if (list.getEntries().some((gc) => gc.detail.kind === NODE_PERFORMANCE_GC_MAJOR)) clearInterval(alive);
    }).observe({ entryTypes: ['gc'] });
    setTimeout(process.exit, 20_000).unref();
    startCollection();`;
  const { stdout } = await run(process.execPath, [
    '--trace-gc',
    '--trace-incremental-marking',
    '-e',
    script,
  ]);
  expect(stdout).toContain('Start (external memory pressure)');
  expect(stdout).toMatch(/Mark-Compact \(reduce\).*finalize incremental marking/);
}, 30_000);

it('uses flags that this runtime knows', async () => {
  const errorsOf = async (flags: string) =>
    (await run(process.execPath, ['-e', `v8.setFlagsFromString('${flags}')`])).stderr;
  expect(await errorsOf(`${ON} ${OFF}`)).toBe('');
  expect(await errorsOf(`${OFF} --no-memory-saver-mode-2`)).toContain('unrecognized flag');
});

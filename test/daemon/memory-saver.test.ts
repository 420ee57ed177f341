/** Tests when the daemon saves memory, and that this runtime reacts as the daemon expects. */
import { expect, it } from 'vitest';
import { BUSY_FLAGS, IDLE_FLAGS, saveMemoryWhileIdle } from '../../src/daemon/memory-saver.ts';
import { run } from '../support/cluster.ts';
import { testClock } from '../support/world.ts';

const [ON, OFF] = [IDLE_FLAGS, BUSY_FLAGS];

it('saves memory only while the process is idle', () => {
  const clock = testClock();
  const flags: string[] = [];
  let cpuMs = 0;
  const stop = saveMemoryWhileIdle({
    clock,
    operations: () => 0,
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

it('collects only when the process is idle and has grown', () => {
  const clock = testClock();
  let [cpuMs, mb, collections] = [0, 140, 0];
  saveMemoryWhileIdle({
    clock,
    operations: () => 0,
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
  const collectionsAfter = (seconds: number, share: number, growthMb = 0): number => {
    mb += growthMb;
    for (let second = 0; second < seconds; second++) {
      cpuMs += share * 1_000;
      clock.advance(1_000);
    }
    return collections;
  };
  expect(collectionsAfter(60, 0.9)).toBe(0);
  expect(collectionsAfter(6, 0.01)).toBe(0);
  expect(collectionsAfter(600, 0.01)).toBe(1);
  expect(collectionsAfter(600, 0.01, 3)).toBe(1);
  expect(collectionsAfter(60, 0.9, 10)).toBe(1);
  expect(collectionsAfter(16, 0.01)).toBe(2);
  expect(collectionsAfter(10, 0.1, 10)).toBe(2);
  expect(collectionsAfter(600, 0.01)).toBe(3);
});

it('forces no collection under a light load, but does between occasional requests', () => {
  const clock = testClock();
  let [operations, mb, collections] = [0, 140, 0];
  const flags: string[] = [];
  saveMemoryWhileIdle({
    clock,
    operations: () => operations,
    cpuMs: () => 0,
    residentBytes: () => mb * 2 ** 20,
    setFlag: (flag) => flags.push(flag),
    collect: () => collections++,
  });
  const serve = (requests: number, everyMs: number): void => {
    for (let i = 0; i < requests; i++) {
      operations++;
      mb++;
      clock.advance(everyMs);
    }
  };
  serve(120, 1_000);
  expect({ flags, collections }).toEqual({ flags: [OFF], collections: 0 });
  serve(4, 5_000);
  expect({ flags, collections }).toEqual({ flags: [OFF, ON], collections: 1 });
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

it.each([
  [4_096, 2],
  [192, 1.3],
])(
  'lets a busy heap with a limit of %i MiB grow by a factor of at most %d',
  async (mib, max) => {
    const module = new URL('../../src/daemon/memory-saver.ts', import.meta.url);
    const script = `
    v8.setFlagsFromString((await import('${module}')).BUSY_FLAGS);
    const live = [];
    for (let i = 0; i < 60_000; i++) live[i % 4_000] = new Array(1_000).fill(i);`;
    const flags = [`--max-old-space-size=${mib}`, '--max-semi-space-size=4', '--trace-gc-verbose'];
    const { stdout } = await run(process.execPath, [...flags, '-e', script]);
    const [, factor] = [...stdout.matchAll(/HeapController\] factor ([\d.]+)/g)].at(-1) ?? [];
    expect(Number(factor)).toBeLessThanOrEqual(max);
  },
  60_000,
);

it('uses flags that this runtime knows', async () => {
  const errorsOf = async (flags: string) =>
    (await run(process.execPath, ['-e', `v8.setFlagsFromString('${flags}')`])).stderr;
  expect(await errorsOf(`${ON} ${OFF}`)).toBe('');
  expect(await errorsOf(`${OFF} --no-memory-saver-mode-2`)).toContain('unrecognized flag');
});

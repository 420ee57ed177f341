/** Tests when the daemon switches V8's memory saver mode, and that this runtime has the mode. */
import { expect, it } from 'vitest';
import { saveMemoryWhileIdle } from '../../src/daemon/memory-saver.ts';
import { run } from '../support/cluster.ts';
import { testClock } from '../support/world.ts';

const [ON, OFF] = ['--memory-saver-mode', '--no-memory-saver-mode'];

it('saves memory only while the process is idle', () => {
  const clock = testClock();
  const flags: string[] = [];
  let cpuMs = 0;
  const stop = saveMemoryWhileIdle({ clock, cpuMs: () => cpuMs, setFlag: (f) => flags.push(f) });
  const work = (share: number): void => {
    for (let second = 0; second < 10; second++) {
      cpuMs += share * 1_000;
      clock.advance(1_000);
    }
  };
  work(0.9);
  expect(flags).toEqual([]);
  work(0.01);
  expect(flags).toEqual([ON]);
  work(0.5);
  expect(flags).toEqual([ON, OFF]);
  stop();
  work(0);
  expect(flags).toEqual([ON, OFF]);
});

it('uses flags that this runtime knows', async () => {
  const errorsOf = async (flags: string) =>
    (await run(process.execPath, ['-e', `v8.setFlagsFromString('${flags}')`])).stderr;
  expect(await errorsOf(`${ON} ${OFF}`)).toBe('');
  expect(await errorsOf(`${ON}-2`)).toContain('unrecognized flag');
});

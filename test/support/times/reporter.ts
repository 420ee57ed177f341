/** The reporter behind `npm run test:record`, which saves the duration of each test file. */
import { existsSync, writeFileSync } from 'node:fs';
import type { Reporter, TestModule } from 'vitest/node';
import { testFiles, tierOf } from '../../tiers.ts';
import { nameOf, readTimes } from './times.ts';

/** A failing file may have waited for a timeout, and a skipped test took no time. */
const ranInFull = (module: TestModule): boolean =>
  module.ok() && [...module.children.allTests('skipped')].length === 0;

const rounded = (seconds: number): number => Math.round(seconds * 10) / 10;

/** Updates a file of times. Test files that did not run keep theirs, and deleted ones are dropped. */
export class TimesReporter implements Reporter {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    const times = existsSync(this.#path) ? { ...readTimes(this.#path) } : {};
    for (const module of modules) {
      const { spent } = module.meta();
      const name = nameOf(module.moduleId);
      if (spent === undefined || !ranInFull(module)) {
        console.error(`error: ${name} is not recorded, because it has failed or skipped tests`);
        process.exitCode = 1;
        continue;
      }
      const before = times[name] && tierOf(name, times);
      times[name] = { wall: rounded(spent.wall), cpu: rounded(spent.cpu) };
      const tier = tierOf(name, times);
      if (tier !== before) console.log(`${name} is now in the ${tier} tier`);
    }
    const lines = testFiles().flatMap((name) => {
      const spent = times[name];
      if (spent === undefined) return [];
      return `  "${name}": { "wall": ${spent.wall}, "cpu": ${spent.cpu} }`;
    });
    writeFileSync(this.#path, `{\n${lines.join(',\n')}\n}\n`);
  }
}

/**
 * A reporter that lists the test files whose duration has doubled compared with `test/times.json`.
 * With `TEST_TIMES=write` it updates that file instead.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import type { Reporter, TestModule } from 'vitest/node';
import { type Spent, slowerFiles, type Times } from './slower.ts';

const tests = resolve(import.meta.dirname, '../..');
const record = resolve(tests, 'times.json');

/**
 * Returns the times of passing files only, because a failing file may have waited for a timeout.
 */
function timesOf(modules: readonly TestModule[]): Times {
  const times: Record<string, Spent> = {};
  for (const module of modules) {
    const { spent } = module.meta();
    if (spent !== undefined && module.ok()) times[relative(tests, module.moduleId)] = spent;
  }
  return times;
}

const rounded = ({ wall, processor }: Spent): string =>
  `{ "wall": ${Math.round(wall)}, "processor": ${Math.round(processor)} }`;

/**
 * Updates the recorded times. Files that did not run keep theirs, and deleted files are dropped.
 */
function write(took: Times, recorded: Times): void {
  const lines = Object.entries({ ...recorded, ...took })
    .filter(([file]) => existsSync(resolve(tests, file)))
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([file, spent]) => `  ${JSON.stringify(file)}: ${rounded(spent)}`);
  writeFileSync(record, `{\n${lines.join(',\n')}\n}\n`);
}

export class TimesReporter implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    const took = timesOf(modules);
    const recorded = JSON.parse(readFileSync(record, 'utf8')) as Times;
    if (process.env.TEST_TIMES === 'write') {
      write(took, recorded);
      return;
    }
    for (const { file, what, took: now, expected } of slowerFiles(took, recorded)) {
      const kind = what === 'wall' ? '' : ' of processor time';
      const times = `${Math.round(now)} s${kind} instead of ${Math.round(expected)} s`;
      console.warn(`SLOWER: test/${file} took ${times}; see "Tests" in CONTRIBUTING.md`);
    }
    const unknown = Object.keys(took).filter((file) => recorded[file] === undefined);
    if (unknown.length > 0) {
      console.warn(`${unknown.length} test files have no time in test/times.json yet`);
    }
  }
}

/**
 * Starts the longest files first, by `test/times.json`, so that no worker is left with a long file
 * after the others have finished. Vitest's own order knows durations only from an earlier run in the
 * same checkout.
 */
import { readFileSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import type { Times } from './slower.ts';

const tests = resolve(import.meta.dirname, '../..');
const groupOf = ({ project }: TestSpecification): number => project.config.sequence.groupOrder;
/** Files that share a process come last in their group and stay together, so workers are reused. */
const sharingOf = ({ project }: TestSpecification): number => (project.config.isolate ? 0 : 1);

export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const times = JSON.parse(readFileSync(resolve(tests, 'times.json'), 'utf8')) as Times;
    // With a single worker, the order does not affect the total time.
    const secondsOf = ({ project, moduleId }: TestSpecification): number =>
      project.config.maxWorkers === 1 ? 0 : (times[relative(tests, moduleId)]?.wall ?? 0);
    const sorted = await super.sort(files);
    return sorted.sort(
      (a, b) =>
        groupOf(a) - groupOf(b) || sharingOf(a) - sharingOf(b) || secondsOf(b) - secondsOf(a),
    );
  }
}

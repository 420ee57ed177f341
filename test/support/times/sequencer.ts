/**
 * Shards and orders the test files by their recorded times. Vitest's own shards have equal numbers
 * of files, and its order knows durations only from an earlier run in the same checkout.
 */
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { shardsOf } from '../../tiers.ts';
import { nameOf, RECORDED_TIMES } from './times.ts';

const groupOf = ({ project }: TestSpecification): number => project.config.sequence.groupOrder;
/** Files that share a process come last in their group and stay together, so workers are reused. */
const sharingOf = ({ project }: TestSpecification): number => (project.config.isolate ? 0 : 1);
/** With a single worker, the order does not affect the total time. */
const secondsOf = ({ project, moduleId }: TestSpecification): number =>
  project.config.maxWorkers === 1 ? 0 : (RECORDED_TIMES[nameOf(moduleId)]?.wall ?? 0);

export class TimedSequencer extends BaseSequencer {
  override async shard(files: TestSpecification[]): Promise<TestSpecification[]> {
    const { index, count } = this.ctx.config.shard ?? { index: 1, count: 1 };
    const shard = new Set(shardsOf(count)[index - 1]);
    return files.filter(({ moduleId }) => shard.has(nameOf(moduleId)));
  }

  /** Starts the longest files first, so that no worker has a long file left at the end. */
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    return files.toSorted(
      (a, b) =>
        groupOf(a) - groupOf(b) ||
        sharingOf(a) - sharingOf(b) ||
        secondsOf(b) - secondsOf(a) ||
        (a.moduleId < b.moduleId ? -1 : 1),
    );
  }
}

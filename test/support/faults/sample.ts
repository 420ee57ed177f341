/** Splits the fault list into five parts, of which CI runs one per commit. */
import { partOf } from '../sample.ts';

export const SAMPLE_PARTS = 5;

/**
 * Returns a filter for faults. It takes the number of a (protocol, role, fault) combination and a
 * step. Each combination starts at a different step, so every part is spread over all of them.
 * @param commit selects the part; without it, the filter accepts every fault.
 * @throws if `commit` is not a commit hash.
 */
export function faultSample(commit: string | undefined): (cell: number, step: number) => boolean {
  if (commit === undefined) return () => true;
  const part = partOf(commit, SAMPLE_PARTS);
  return (cell, step) => (cell + step) % SAMPLE_PARTS === part;
}

/**
 * Reads this host's resource usage, which it announces to other members. Free memory and CPU load
 * help to rank the candidates in a leader election.
 * @module
 */
import { availableParallelism, loadavg, totalmem } from 'node:os';
import type { Resources } from '../election/machine/score.ts';

/** A container's memory limit may be below the machine's total. */
const memoryLimit = (): number => Math.min(totalmem(), process.constrainedMemory() || totalmem());

export const ownResources = (): Resources => ({
  freeMemory: Math.min(1, process.availableMemory() / memoryLimit()),
  cpus: availableParallelism(),
  load1: loadavg()[0] ?? 0,
});

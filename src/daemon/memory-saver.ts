/**
 * Releases memory while the daemon is idle. In V8's *memory saver mode*, the garbage collector
 * shrinks the young generation, compacts the heap in incremental steps and lets it grow only
 * slowly. That costs CPU time under load, so the mode is on only while the daemon uses little CPU
 * time and serves almost no requests. An idle process allocates too little to trigger a full
 * collection, so this file starts one if resident memory has grown since the last collection.
 *
 * This file also sets the daemon's other V8 flags that cannot go on the command line.
 * @module
 */

import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { coarseClock } from '../base/coarse-clock.ts';
import { graceMs } from '../base/overload.ts';
import type { Cancel, Clock } from '../base/ports.ts';
import { every } from '../base/task.ts';

const CHECK_MS = 2_000;
/** The share of one core above which the daemon is busy. One collection stays below it. */
const BUSY_SHARE = 0.15;
/**
 * The operations per check from which the daemon is busy. A replica that stores ten files per
 * second stays below `BUSY_SHARE`, but forced collections would add a fifth to its CPU time.
 */
const BUSY_OPERATIONS = 2;
/** How long the daemon must be idle before it saves memory. Shorter pauses are part of a burst. */
const SETTLE_MS = 10_000;
/** The growth that is worth a collection. It is more than an idle daemon gains after one. */
const GROWTH_BYTES = 5 * 2 ** 20;
/** The minimum time between collections, which limits their cost under a steady load of reads. */
const GAP_MS = 30_000;
/** V8 starts a collection when the memory outside its heap has grown by 64 MiB. */
const PRESSURE_BYTES = 80 * 2 ** 20;

/**
 * Flags for both modes. They cannot go on the command line, where they would make every command
 * recompile Node's built-in modules.
 *
 * - By default V8 discards the bytecode of a function that six full collections have found unused,
 *   such as the election's.
 * - A request calls thousands of functions a few times each. By default V8 optimizes a function after
 *   400 calls and again after 3,000, which costs more CPU time than it saves. So does passing the
 *   cheap baseline compilation to another thread in batches.
 * - The young generation is small, so collecting it on several threads costs more CPU time.
 * - Freeing buffers on another thread contends with the main thread for malloc's single arena.
 */
const COMMON_FLAGS = [
  '--bytecode-old-age=60000',
  '--invocation-count-for-maglev=2000',
  '--invocation-count-for-turbofan=20000',
  '--no-baseline-batch-compilation',
  '--no-parallel-scavenge',
  '--no-concurrent-array-buffer-sweeping',
].join(' ');

/**
 * How far the heap of a busy daemon may grow between full collections, in percent of the live heap.
 * The value 0 lets V8 decide. If the heap's limit is 2 GiB or more, V8 lets the heap quadruple. With
 * a lower limit, as in a small container, it allows at most 100 percent, so its choice is kept.
 * Smaller values cost CPU time: at 30 percent, a signature takes a tenth more.
 */
const BUSY_GROWTH_PERCENT = getHeapStatistics().heap_size_limit >= 2 ** 31 ? 100 : 0;

export const IDLE_FLAGS = `--memory-saver-mode --heap-growing-percent=0 ${COMMON_FLAGS}`;
export const BUSY_FLAGS = `--no-memory-saver-mode --heap-growing-percent=${BUSY_GROWTH_PERCENT} ${COMMON_FLAGS}`;

export interface MemorySaverDeps {
  readonly clock: Clock;
  /** A counter of the work that clients and peers cause. Periodic tasks must not increase it. */
  readonly operations: () => number;
  /** The CPU time that the process has used. */
  readonly cpuMs?: () => number;
  readonly residentBytes?: () => number | undefined;
  readonly setFlag?: (flag: string) => void;
  readonly collect?: () => void;
}

function processCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}

/** @returns undefined if /proc cannot be read, for example because too many files are open. */
function processResidentBytes(): number | undefined {
  try {
    return process.memoryUsage.rss();
  } catch {
    return undefined;
  }
}

/**
 * Starts a full collection that marks incrementally. `gc()` would block the event loop for the
 * whole collection, which on a slow host can cause an election. The buffer is freed at once and
 * never touched, so it takes only address space.
 */
export function startCollection(): void {
  try {
    new ArrayBuffer(PRESSURE_BYTES).transfer(0);
  } catch (thrown) {
    // V8 has already collected all garbage before it reports a failed allocation.
    if (!(thrown instanceof RangeError)) throw thrown;
  }
}

export function saveMemoryWhileIdle(deps: MemorySaverDeps): Cancel {
  const { clock, operations, cpuMs = processCpuMs, residentBytes = processResidentBytes } = deps;
  const { setFlag = setFlagsFromString, collect = startCollection } = deps;
  const sample = () => ({ at: clock.now(), cpuMs: cpuMs(), operations: operations() });
  let last = sample();
  let isSaving = false;
  setFlag(BUSY_FLAGS);
  let settledAt = last.at + SETTLE_MS;
  let notBefore = 0;
  /** The smallest size since the last collection. Zero makes the first one unconditional. */
  let smallest = 0;
  return every(coarseClock(clock), CHECK_MS, () => {
    const now = sample();
    const isIdle =
      now.cpuMs - last.cpuMs < BUSY_SHARE * (now.at - last.at) &&
      now.operations - last.operations < BUSY_OPERATIONS &&
      // An overloaded host may use little CPU time only because it is starved.
      graceMs(clock) === 0;
    last = now;
    if (!isIdle) settledAt = now.at + SETTLE_MS;
    const isSettled = now.at >= settledAt;
    if (isSettled !== isSaving) {
      isSaving = isSettled;
      // Unlike the heap's size limits, these flags can change while V8 runs.
      setFlag(isSaving ? IDLE_FLAGS : BUSY_FLAGS);
    }
    const size = residentBytes();
    if (size === undefined) return;
    smallest = Math.min(smallest, size);
    if (!isSaving || now.at < notBefore || size < smallest + GROWTH_BYTES) return;
    notBefore = now.at + GAP_MS;
    smallest = size;
    collect();
  });
}

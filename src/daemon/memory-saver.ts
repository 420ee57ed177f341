/**
 * Gives memory back while the daemon is idle. In V8's *memory saver mode*, the garbage collector
 * shrinks the young generation, compacts the heap in incremental steps and lets it grow only
 * slowly. That costs CPU time under load, so the mode is on only while the process uses little.
 * @module
 */
import { setFlagsFromString } from 'node:v8';
import { coarseClock } from '../base/coarse-clock.ts';
import type { Cancel, Clock } from '../base/ports.ts';
import { every } from '../base/task.ts';

const CHECK_MS = 2_000;
/** The share of one core above which the daemon is busy. One collection stays below it. */
const BUSY_SHARE = 0.15;

export interface MemorySaverDeps {
  readonly clock: Clock;
  /** The CPU time that the process has used. */
  readonly cpuMs?: () => number;
  readonly setFlag?: (flag: string) => void;
}

function processCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}

export function saveMemoryWhileIdle(deps: MemorySaverDeps): Cancel {
  const { clock, cpuMs = processCpuMs, setFlag = setFlagsFromString } = deps;
  let last = { at: clock.now(), cpuMs: cpuMs() };
  let isSaving = false;
  return every(coarseClock(clock), CHECK_MS, () => {
    const now = { at: clock.now(), cpuMs: cpuMs() };
    const isIdle = now.cpuMs - last.cpuMs < BUSY_SHARE * (now.at - last.at);
    last = now;
    if (isIdle === isSaving) return;
    isSaving = isIdle;
    // Unlike the heap's size limits, V8 reads this flag anew for every decision.
    setFlag(isIdle ? '--memory-saver-mode' : '--no-memory-saver-mode');
  });
}

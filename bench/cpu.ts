/** Reads the CPU time, wake-ups and memory of processes from /proc. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { mean, round } from './stats.ts';

const tickMs = 1_000 / Number(execFileSync('getconf', ['CLK_TCK'], { encoding: 'utf8' }));

/** Sums the user and system times that start at `index`, counted after the command name. */
function statMs(pid: number, index: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  // The command name is in parentheses and may contain spaces.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[index]) + Number(fields[index + 1])) * tickMs;
}

/** Returns a process's user and system time in ms. */
export const cpuMs = ({ pid }: { readonly pid: number }): number => statMs(pid, 11);

/** Returns the CPU time of this process's children that have exited, in ms. */
export const childrenCpuMs = (): number => statMs(process.pid, 13);

/**
 * Returns how often a process's threads have gone to sleep, and so how often they were woken.
 * Threads that have ended are not included.
 */
export function wakeUps({ pid }: { readonly pid: number }): number {
  const threads = readdirSync(`/proc/${pid}/task`).map((thread) => {
    const status = readFileSync(`/proc/${pid}/task/${thread}/status`, 'utf8');
    return Number(/^voluntary_ctxt_switches:\s+(\d+)/m.exec(status)?.[1]);
  });
  return threads.reduce((sum, count) => sum + count, 0);
}

/** Returns a memory size from a process's status file, in MB. */
export function statusMb(pid: number, field: 'VmRSS' | 'VmHWM' | 'VmData' | 'RssAnon'): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  return Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1]) / 1_024;
}

/** Returns a process's resident memory in MB. */
export const residentMb = ({ pid }: { readonly pid: number }): number => statusMb(pid, 'VmRSS');

/** Like `residentMb`, but without mapped files, whose pages the kernel can reclaim at any time. */
export const anonymousMb = ({ pid }: { readonly pid: number }): number => statusMb(pid, 'RssAnon');

/** The means of a group of processes. */
export interface Usage {
  readonly cpu_ms_per_second: number;
  /** The busiest process, which is usually the leader. */
  readonly max_cpu_ms_per_second: number;
  readonly wake_ups_per_second: number;
  readonly resident_mb: number;
}

/** Starts measuring a group of processes. @returns a function that reports their usage so far. */
export function watchUsage(processes: readonly { readonly pid: number }[]): () => Usage {
  const started = performance.now();
  const before = processes.map((one) => ({ one, cpu: cpuMs(one), woken: wakeUps(one) }));
  return () => {
    const seconds = (performance.now() - started) / 1_000;
    const cpu = before.map(({ one, cpu }) => (cpuMs(one) - cpu) / seconds);
    const woken = before.map(({ one, woken }) => (wakeUps(one) - woken) / seconds);
    return {
      cpu_ms_per_second: round(mean(cpu)),
      max_cpu_ms_per_second: round(Math.max(...cpu)),
      wake_ups_per_second: round(mean(woken), 1),
      resident_mb: round(mean(processes.map(residentMb)), 1),
    };
  };
}

export type Processes = readonly { readonly pid: number }[];

export const cpuOf = (processes: Processes): number =>
  processes.reduce((sum, p) => sum + cpuMs(p), 0);

/** Each call of `next` records the CPU time that each group used since the last call, over `units`. */
export function cpuLaps(groups: ReadonlyMap<string, Processes>) {
  const last = new Map([...groups].map(([name, group]) => [name, cpuOf(group)]));
  const samples = new Map([...groups.keys()].map((name): [string, number[]] => [name, []]));
  const next = (units: number): void => {
    for (const [name, group] of groups) {
      const now = cpuOf(group);
      samples.get(name)!.push((now - last.get(name)!) / units);
      last.set(name, now);
    }
  };
  return { samples, next };
}

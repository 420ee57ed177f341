/** Tracks the memory, open files and disk usage of each daemon process over its lifetime. */
import { readdirSync } from 'node:fs';
import type { TestNode } from '../../test/support/cluster.ts';
import { cpuSeconds } from '../../test/support/idle.ts';
import { diskOf, memoryOf } from '../../test/support/load/gauge.ts';
import { anonymousMb, residentMb } from '../cpu.ts';
import { round } from '../stats.ts';
import { type Sample, type Trend, trendOf } from './trend.ts';

export const GAUGES = [
  'residentMib',
  'anonymousMib',
  'heapMib',
  'codeMib',
  'buffersMib',
  'files',
  'diskMib',
] as const;
type Gauge = (typeof GAUGES)[number];

/** The samples of one daemon process. A restart begins a new series. */
interface ProcessSamples {
  readonly host: string;
  readonly pid: number;
  readonly samples: Readonly<Record<Gauge, Sample[]>>;
  cpuSeconds: number;
}

export interface ProcessReport extends Readonly<Partial<Record<Gauge, Trend>>> {
  readonly host: string;
  readonly minutes: number;
  readonly cpuSeconds: number;
}

export class Gauges {
  readonly #processes = new Map<number, ProcessSamples>();
  readonly #start = performance.now();

  /**
   * Measures each daemon. The heap is measured last, after a garbage collection.
   * @param isUp returns false for a host that is being killed, frozen or started.
   */
  async sample(nodes: readonly TestNode[], isUp: (node: TestNode) => boolean): Promise<void> {
    for (const node of nodes) {
      if (!isUp(node)) continue;
      const { pid } = node;
      try {
        await this.#sampleProcess(node);
      } catch (thrown) {
        // The process exited or was frozen during sampling.
        if (isUp(node) && node.pid === pid) throw thrown;
      }
    }
  }

  async #sampleProcess(node: TestNode): Promise<void> {
    const minute = (performance.now() - this.#start) / 60_000;
    const { pid, name } = node;
    const tracked = this.#processes.get(pid) ?? newProcessSamples(name, pid);
    this.#processes.set(pid, tracked);
    const add = (gauge: Gauge, value: number): void =>
      void tracked.samples[gauge].push({ minute, value });
    add('residentMib', residentMb({ pid }));
    add('anonymousMib', anonymousMb({ pid }));
    add('files', readdirSync(`/proc/${pid}/fd`).length);
    add('diskMib', diskOf(node));
    tracked.cpuSeconds = round(cpuSeconds(pid));
    const memory = await memoryOf(node);
    // V8 keeps optimizing functions for hours. The size of the program limits that growth.
    add('heapMib', round(memory.heap - memory.code));
    add('codeMib', memory.code);
    add('buffersMib', memory.buffers);
  }

  /** Returns each host's latest resident memory in MiB. */
  latest(): readonly string[] {
    const latest = new Map<string, number>();
    for (const { host, samples } of this.#processes.values()) {
      latest.set(host, Math.round(samples.residentMib.at(-1)?.value ?? 0));
    }
    return [...latest].map(([host, mib]) => `${host} ${mib}`);
  }

  /** Describes the latest memory measurements of a process. */
  latestMemory(pid: number): string {
    const samples = this.#processes.get(pid)?.samples;
    return (['anonymous', 'heap', 'code', 'buffers'] as const)
      .map((name) => `${name} ${round(samples?.[`${name}Mib`].at(-1)?.value ?? Number.NaN)} MiB`)
      .join(', ');
  }

  /** Reports each process with at least two samples, longest-lived first. */
  report(): readonly ProcessReport[] {
    return [...this.#processes.values()]
      .map(({ host, samples, cpuSeconds }) => {
        const [first, last] = [samples.files[0], samples.files.at(-1)];
        const trends = GAUGES.map((gauge) => [gauge, trendOf(samples[gauge])] as const);
        return {
          host,
          minutes: round((last?.minute ?? 0) - (first?.minute ?? 0), 1),
          cpuSeconds,
          ...Object.fromEntries(trends.filter(([, trend]) => trend !== undefined)),
        };
      })
      .filter(({ minutes }) => minutes > 0)
      .sort((a, b) => b.minutes - a.minutes);
  }
}

const newProcessSamples = (host: string, pid: number): ProcessSamples => ({
  host,
  pid,
  cpuSeconds: 0,
  samples: {
    residentMib: [],
    anonymousMib: [],
    heapMib: [],
    codeMib: [],
    buffersMib: [],
    files: [],
    diskMib: [],
  },
});

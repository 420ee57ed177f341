/**
 * Runs the same writes and reads alternately on each subject (a cluster under test) and reports the
 * timings.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText } from '../../src/base/errors.ts';
import { cpuSeconds } from '../../test/support/idle.ts';
import { interleave } from '../interleave.ts';
import { quantiles, report, round } from '../stats.ts';
import type { Source, Subject, Written } from './subject.ts';
import { bytesBetween } from './traffic.ts';

export type Name = 'now' | 'local' | 'release' | 'etcd';
export type Subjects = ReadonlyMap<Name, Subject>;

/** Initial calls that are not measured, because they include JIT compilation. */
const WARM_UP = 20;
const COUNTS = 3;
const COUNTED_WRITES = 50;
/** Long enough to include the background work that follows the counted writes. */
const COUNTED_MS = 5_000;

/** Compares subjects of the same size, and tracks the files written to each. */
export class Comparison {
  readonly #hosts: number;
  readonly #rounds: number;
  readonly #subjects: Subjects;
  /** The file written in each round, by subject. */
  readonly #files = new Map<Name, Map<number, Written>>();
  #count = 0;

  constructor(hosts: number, rounds: number, subjects: Subjects) {
    this.#hosts = hosts;
    this.#rounds = rounds;
    this.#subjects = subjects;
  }

  /**
   * Writes one file per subject and round, rotating through the hosts. Later reads use these files.
   */
  async write(measurement: string, bytes: number): Promise<void> {
    const write: Work = async (name, turn) => {
      const written = await this.#write(name, turn, bytes);
      this.#files.get(name)?.set(turn, written);
      return written.ms;
    };
    const names = [...this.#subjects.keys()];
    for (const name of names) this.#files.set(name, new Map());
    await interleave(names, WARM_UP, this.#ignoringFailures(write));
    await interleave(
      names,
      WARM_UP,
      this.#ignoringFailures((name, turn) => this.#read(name, turn)),
    );
    for (const name of names) this.#files.set(name, new Map());
    await this.#compare(measurement, names, write);
  }

  /** Reads each written file once on each subject. */
  read(measurement: string, names: readonly Name[] = [...this.#subjects.keys()]): Promise<void> {
    return this.#compare(measurement, names, (name, turn) => this.#read(name, turn));
  }

  /** Like `read`, but with quorum reads: the host first asks a majority for the latest version. */
  async readOfMajority(measurement: string): Promise<void> {
    const names = (['now', 'etcd'] as const).filter((name) => this.#subjects.has(name));
    const lookAt = async (source: Source): Promise<void> => {
      for (const name of names) await this.#subject(name).readFrom(source);
    };
    await lookAt('majority');
    await this.read(measurement, names);
    await lookAt('own copy');
  }

  /** Measures the cluster-wide traffic and CPU time per file, minus the idle baseline. */
  async cost(measurement: string, bytes: number): Promise<void> {
    const names = [...this.#subjects.keys()];
    const sent = new Map(names.map((name): [Name, number[]] => [name, []]));
    const write = this.#ignoringFailures(
      async (name, turn) => (await this.#write(name, turn, bytes)).ms,
    );
    const spent = await interleave(names, COUNTS, async (name) => {
      const subject = this.#subject(name);
      const rest = await spentDuring(subject, async () => {});
      const busy = await spentDuring(subject, async () => {
        for (let turn = 0; turn < COUNTED_WRITES; turn++) await write(name, turn);
      });
      const ofOne = (what: 'sent' | 'cpuMs'): number =>
        (busy[what] - (rest[what] * busy.ms) / rest.ms) / COUNTED_WRITES;
      sent.get(name)?.push(ofOne('sent'));
      return [ofOne('cpuMs')];
    });
    this.#report(`${measurement}-bytes`, 'bytes', sent);
    this.#report(`${measurement}-processor`, 'ms', spent);
  }

  async #compare(measurement: string, names: readonly Name[], work: Work): Promise<void> {
    this.#report(
      measurement,
      'ms',
      await interleave(names, this.#rounds, this.#ignoringFailures(work)),
    );
  }

  /** Wraps `work` so that failures are logged and left out of the measurements. */
  #ignoringFailures(work: Work) {
    return async (name: Name, turn: number): Promise<readonly number[]> => {
      try {
        return [await work(name, turn)];
      } catch (thrown) {
        process.stderr.write(`${name} failed: ${errorText(thrown)}\n`);
        return [];
      }
    };
  }

  #write(name: Name, turn: number, bytes: number): Promise<Written> {
    const file = `file-${this.#count++}`;
    return this.#subject(name).write(turn % this.#hosts, file, randomBytes(bytes));
  }

  #read(name: Name, turn: number): Promise<number> {
    const written = this.#files.get(name)?.get(turn);
    if (written === undefined) throw new Error(`nothing was written in turn ${turn}`);
    return this.#subject(name).read(written);
  }

  /** Prints the quantiles and each subject's ratio to etcd. */
  #report(measurement: string, unit: string, seen: ReadonlyMap<Name, readonly number[]>): void {
    const found = [...seen].map(([name, measurements]) => [name, quantiles(measurements)] as const);
    const reference = found.find(([name]) => name === 'etcd')?.[1].p50;
    const ratios = found.map(([name, { p50 }]) => [name, round(p50 / (reference ?? Number.NaN))]);
    report(measurement, {
      hosts: this.#hosts,
      [unit]: Object.fromEntries(found),
      ...(reference === undefined ? {} : { to_etcd: Object.fromEntries(ratios) }),
    });
  }

  #subject(name: Name): Subject {
    const found = this.#subjects.get(name);
    if (found === undefined) throw new Error(`${name} was not started`);
    return found;
  }
}

/** Returns the traffic between a subject's hosts and their CPU time while `work` runs. */
async function spentDuring({ ports, pids }: Subject, work: () => Promise<void>) {
  const cpuMs = (): number => pids.reduce((sum, pid) => sum + 1_000 * cpuSeconds(pid), 0);
  const [sent, cpu, since] = [bytesBetween(ports), cpuMs(), performance.now()];
  await Promise.all([sleep(COUNTED_MS), work()]);
  const ms = performance.now() - since;
  return { sent: bytesBetween(ports) - sent, cpuMs: cpuMs() - cpu, ms };
}

type Work = (name: Name, turn: number) => Promise<number>;

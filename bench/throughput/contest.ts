/** Puts several systems under the same closed-loop load in turns, and charges each its CPU time. */
import { setTimeout as sleep } from 'node:timers/promises';
import { cpuOf, type Processes } from '../cpu.ts';
import { interleave } from '../interleave.ts';
import { mean, quantiles, ratioOfMeans, round } from '../stats.ts';

/** Throws unless one item's result is right. It runs after the measurement. */
export type Check = () => void;

/** Sends one request, and returns a check for each of its items. */
export type Request = () => Promise<readonly Check[]>;

export interface Contestant {
  readonly name: string;
  readonly processes: Processes;
  readonly request: Request;
}

export interface Plan {
  readonly inFlight: number;
  readonly warmUpItems: number;
  readonly rounds: number;
  readonly turnMs: number;
  /** A turn ends early after this many items. */
  readonly turnItems: number;
  /** The time for delayed work, after the warm-up and after the last turn. */
  readonly settleMs: number;
}

interface Turn {
  readonly items: number;
  readonly ms: number;
  readonly latencies: readonly number[];
}

/** The warm-up also takes turns, so that no contestant's connections expire meanwhile. */
const WARM_UP_ROUNDS = 4;
/** A contestant with this many failures gets no more requests. */
const MAX_FAILURES = 200;

const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0);

class Runner {
  readonly contestant: Contestant;
  readonly turns: Turn[] = [];
  /** The CPU time so far, at each boundary between two turns' shares. */
  readonly #marks: number[] = [];
  readonly #checks: Check[] = [];
  readonly failures: string[] = [];

  constructor(contestant: Contestant) {
    this.contestant = contestant;
  }

  async drive(inFlight: number, maxItems: number, maxMs: number): Promise<Turn> {
    const begin = performance.now();
    const latencies: number[] = [];
    let items = 0;
    const isOver = (): boolean =>
      items >= maxItems ||
      performance.now() - begin >= maxMs ||
      this.failures.length >= MAX_FAILURES;
    const client = async (): Promise<void> => {
      while (!isOver()) {
        const sent = performance.now();
        try {
          const checks = await this.contestant.request();
          latencies.push(performance.now() - sent);
          items += checks.length;
          this.#checks.push(...checks);
        } catch (thrown) {
          this.failures.push(String(thrown));
        }
      }
    };
    await Promise.all(Array.from({ length: inFlight }, client));
    return { items, ms: performance.now() - begin, latencies };
  }

  mark(): void {
    this.#marks.push(cpuOf(this.contestant.processes));
  }

  verify(): void {
    for (const check of this.#checks.splice(0)) {
      try {
        check();
      } catch (thrown) {
        this.failures.push(String(thrown));
      }
    }
  }

  /** One sample of the CPU time per item for each turn. Their mean is the total over all items. */
  get costs(): number[] {
    const items = this.turns.map((turn) => turn.items);
    const spent = items.map((_, i) => this.#marks[i + 1]! - this.#marks[i]!);
    const cost = sum(spent) / sum(items);
    return spent.map((ms, i) => cost + (ms - cost * items[i]!) / mean(items));
  }

  get perSecond(): number {
    const { turns } = this;
    return (1_000 * sum(turns.map(({ items }) => items))) / sum(turns.map(({ ms }) => ms));
  }

  get medianMs(): number {
    return quantiles(this.turns.flatMap(({ latencies }) => latencies)).p50;
  }

  summary(): object {
    const { failures } = this;
    return {
      cpu_ms: round(mean(this.costs), 3),
      per_s: round(this.perSecond, 0),
      median_ms: this.medianMs,
      items: sum(this.turns.map(({ items }) => items)),
      ...(failures.length > 0 && { failed: failures.length, example: failures[0]!.slice(0, 400) }),
    };
  }
}

/**
 * @param contestants the first is divided by the second in the ratios.
 * @returns the figures to report, and whether every request succeeded with a right result.
 */
export async function contest(
  contestants: readonly Contestant[],
  { inFlight, warmUpItems, rounds, turnMs, turnItems, settleMs }: Plan,
): Promise<{ figures: object; isSound: boolean }> {
  const runners = contestants.map((contestant) => new Runner(contestant));
  await interleave(runners, WARM_UP_ROUNDS, async (runner) => {
    await runner.drive(inFlight, warmUpItems / WARM_UP_ROUNDS, Infinity);
    return [];
  });
  await sleep(settleMs);

  // All contestants are charged for the same period, without gaps.
  for (const runner of runners) runner.mark();
  await interleave(runners, rounds, async (runner, turn) => {
    if (turn > 0) runner.mark();
    runner.turns.push(await runner.drive(inFlight, turnItems, turnMs));
    return [];
  });
  await sleep(settleMs);
  for (const runner of runners) runner.mark();

  for (const runner of runners) runner.verify();
  const [ours, theirs] = runners as [Runner, Runner];
  const cpu = ratioOfMeans(ours.costs, theirs.costs);
  const figures = {
    cpu_ratio: cpu.ratio,
    cpu_interval: cpu.interval,
    rate_ratio: round(ours.perSecond / theirs.perSecond),
    latency_ratio: round(ours.medianMs / theirs.medianMs),
    ...Object.fromEntries(runners.map((runner) => [runner.contestant.name, runner.summary()])),
  };
  return { figures, isSound: runners.every(({ failures }) => failures.length === 0) };
}

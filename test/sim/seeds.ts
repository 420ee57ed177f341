/** The seed loop and command line shared by the simulators that run whole services. */
import { parseArgs } from 'node:util';
import { positiveOption, seedOptions } from './options.ts';
import type { Violation } from './violation.ts';

/** The result of one seed. */
export interface SeedResult<Stats> {
  readonly seed: number;
  readonly violation: Violation | undefined;
  readonly events: number;
  /** Simulated time. */
  readonly ms: number;
  readonly stats: Stats;
  /** The trace, if enabled. */
  readonly lines: readonly string[];
}

/** The combined result of a range of seeds. */
export interface Campaign<Stats> {
  readonly seeds: number;
  readonly events: number;
  readonly minutes: number;
  readonly seconds: number;
  /** Totals over all seeds. */
  readonly stats: Stats;
  readonly failures: readonly SeedResult<Stats>[];
}

export interface Simulator<Stats> {
  /** The name that `npm run sim` takes. */
  readonly name: string;
  /** The simulator's own boolean options that are set, without dashes. */
  readonly flags?: readonly string[];
  /** The statistics with all counters at zero. */
  readonly none: Stats;
  /** Failures of the code under test are returned as violations rather than thrown. */
  runSeed(seed: number, trace: boolean): Promise<SeedResult<Stats>>;
  /** Returns the trace of a failing seed. By default, that is the end of its full trace. */
  explain?(seed: number): Promise<readonly string[]>;
  /** Formats the statistics for the summary line. */
  summarize(campaign: Campaign<Stats>): string;
}

/** Number of trace lines shown for a failing run. */
const TAIL = 80;

interface Options {
  readonly from: number;
  readonly seeds: number;
  /** The distance between seeds. */
  readonly stride: number;
  /** If set, violations of other invariants end their run but are not counted. */
  readonly only: readonly string[] | undefined;
  /** Continue after a violation, in order to count them all. */
  readonly keepGoing: boolean;
}

async function runSeeds<Stats extends Readonly<Record<keyof Stats, number>>>(
  { none, runSeed }: Simulator<Stats>,
  { from, seeds, stride, only, keepGoing }: Options,
): Promise<Campaign<Stats>> {
  const began = performance.now();
  const failures: SeedResult<Stats>[] = [];
  const stats: Record<string, number> = { ...none };
  let [events, ms, ran] = [0, 0, 0];
  // Refusals create many errors. Their stack traces matter only when a failing seed is rerun.
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  for (let seed = from; ran < seeds; seed += stride) {
    const result = await runSeed(seed, false);
    ran++;
    events += result.events;
    ms += result.ms;
    for (const [key, n] of Object.entries<number>(result.stats)) stats[key] = (stats[key] ?? 0) + n;
    const { violation } = result;
    if (violation === undefined || only?.includes(violation.invariant) === false) continue;
    failures.push(result);
    if (!keepGoing) break;
  }
  Error.stackTraceLimit = stackTraceLimit;
  const seconds = (performance.now() - began) / 1000;
  return { seeds: ran, events, minutes: ms / 60_000, seconds, stats: stats as Stats, failures };
}

/** Formats the violation, the command that reproduces it, and the end of its trace. */
async function describeFailure<Stats>(
  { name, flags = [], runSeed, explain }: Simulator<Stats>,
  { seed, violation }: SeedResult<Stats>,
): Promise<string> {
  const lines = (await explain?.(seed)) ?? (await runSeed(seed, true)).lines.slice(-TAIL);
  return [
    `seed ${seed}: ${violation?.message}`,
    `npm run sim -- ${name} --seeds 1 --from ${seed}${flags.map((flag) => ` --${flag}`).join('')}`,
    ...lines,
  ].join('\n');
}

/**
 * Runs the seeds given on the command line:
 *
 *   --seeds N --from S [--stride N] [--trace] [--keep-going] [--only N1,K4]
 *
 * `--stride` runs only every Nth seed.
 * `--trace` prints the full trace of the first seed. `--keep-going` continues after a violation.
 * `--only` counts only the listed invariants. On a violation it prints the command to reproduce it
 * and the end of the trace, and exits with code 1.
 */
export async function runCommand<Stats extends Readonly<Record<keyof Stats, number>>>(
  simulator: Simulator<Stats>,
): Promise<void> {
  const { values } = parseArgs({
    options: {
      ...Object.fromEntries(
        simulator.flags?.map((flag) => [flag, { type: 'boolean' } as const]) ?? [],
      ),
      seeds: { type: 'string', default: '2000' },
      from: { type: 'string', default: '1' },
      stride: { type: 'string', default: '1' },
      trace: { type: 'boolean', default: false },
      only: { type: 'string' },
      'keep-going': { type: 'boolean', default: false },
    },
  });
  const { from, seeds, only } = seedOptions(values);
  if (values.trace) console.log((await simulator.runSeed(from, true)).lines.join('\n'));
  const campaign = await runSeeds(simulator, {
    from,
    seeds,
    stride: positiveOption('stride', values.stride),
    only,
    keepGoing: values['keep-going'],
  });
  const { seconds, events, minutes, failures } = campaign;
  console.log(
    `${campaign.seeds} seeds in ${seconds.toFixed(1)} s: ${events} events, ` +
      `${minutes.toFixed(0)} simulated minutes, ${simulator.summarize(campaign)}, ` +
      `${failures.length} violations`,
  );
  for (const failure of failures) console.log(await describeFailure(simulator, failure));
  process.exitCode = failures.length > 0 ? 1 : 0;
}

/**
 * Runs the election simulator over a range of seeds, sums up the statistics and formats failures.
 */
import { emptyStats, type Stats } from './checker.ts';
import { runSeed, type SeedResult } from './run-seed.ts';

export interface CampaignOptions {
  readonly from: number;
  readonly seeds: number;
  readonly outcomes?: boolean;
  readonly hardened?: boolean;
  /** If set, violations of other invariants end their run but are not counted. */
  readonly only?: readonly string[] | undefined;
  /** Continue after a violation, in order to count them all. */
  readonly keepGoing?: boolean;
}

export interface Campaign {
  readonly seeds: number;
  readonly events: number;
  readonly minutes: number;
  readonly seconds: number;
  readonly stats: Stats;
  readonly refusals: number;
  readonly failures: readonly SeedResult[];
}

/** Number of trace lines shown for a failing run. */
const TAIL = 60;

export function runSeeds(options: CampaignOptions): Campaign {
  const { from, seeds, outcomes = false, hardened = false, only, keepGoing = false } = options;
  const began = performance.now();
  const failures: SeedResult[] = [];
  const stats = emptyStats();
  let events = 0;
  let ms = 0;
  let refusals = 0;
  let ran = 0;
  // Refusals create many errors. Their stack traces matter only when a failing seed is rerun.
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  for (let seed = from; seed < from + seeds; seed++) {
    const result = runSeed(seed, { trace: false, outcomes, hardened });
    ran++;
    events += result.events;
    ms += result.ms;
    refusals += result.refusals;
    for (const key of Object.keys(stats) as (keyof Stats)[]) stats[key] += result.stats[key];
    const { violation } = result;
    if (violation === undefined || only?.includes(violation.invariant) === false) continue;
    failures.push(result);
    if (!keepGoing) break;
  }
  Error.stackTraceLimit = stackTraceLimit;
  const seconds = (performance.now() - began) / 1000;
  return { seeds: ran, events, minutes: ms / 60_000, seconds, stats, refusals, failures };
}

export function summary({
  seeds,
  events,
  minutes,
  seconds,
  stats,
  refusals,
  failures,
}: Campaign): string {
  const { elections, certified, fenced, crashes, idle, replacedAtRest } = stats;
  const { forged, removals, recoveries, rollbacks } = stats;
  const counts =
    forged > 0
      ? [
          `${forged} entries forged, ${removals} faulty hosts removed by the others,`,
          `${recoveries} recoveries, ${rollbacks} rollbacks after a fork,`,
          `${stats.falseTerms} false terms claimed, ${stats.falseCertificates} certified by a founder,`,
          `${stats.foundersRemoved} such founders removed by the others,`,
          `${stats.termRollbacks} rollbacks after a sole voter's false term,`,
        ]
      : [
          `${fenced} stale messages fenced, ${crashes} crashes, ${idle} idle heartbeats,`,
          `${replacedAtRest} leaders replaced at rest,`,
        ];
  return [
    `${seeds} seeds in ${seconds.toFixed(1)} s: ${events} events,`,
    `${minutes.toFixed(0)} simulated minutes, ${elections} elections,`,
    `${certified} roster changes certified, ${refusals} requests refused,`,
    ...counts,
    `${failures.length} violations`,
  ].join(' ');
}

/** Formats the violation, the command that reproduces it, and the end of its trace. */
export function describeFailure(
  { seed, violation }: SeedResult,
  { outcomes = false, hardened = false } = {},
): string {
  const again = runSeed(seed, { trace: true, outcomes, hardened });
  const flag = `${outcomes ? ' --outcomes' : ''}${hardened ? ' --hardened' : ''}`;
  return [
    `seed ${seed}: ${violation?.message}`,
    `npm run sim -- election --seeds 1 --from ${seed}${flag}`,
    ...again.lines.slice(-TAIL),
  ].join('\n');
}

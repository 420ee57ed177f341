/**
 * Decides on which voter the programs of `bzzz leader run` should run. Pure.
 *
 * Each host announces the programs for which the command runs there. A voter *claims* leadership,
 * with an ordinary transfer request, if it can run every program of the leader and at least one
 * more. That order is strict, so hosts with different programs never take leadership from each other.
 * Only failures could still make it circulate, and a failed program is therefore held down with an
 * exponential backoff, as in BGP's route flap damping.
 * @module
 */
import { backoff } from '../base/backoff.ts';
import { BoundedMap } from '../base/bounded-map.ts';
import { compareText } from '../base/bytes.ts';
import { type Warning, warning } from '../base/warning.ts';

/** The names of one host's programs. A name appears once for each command. */
export interface Programs {
  readonly ready: readonly string[];
  readonly failed: readonly string[];
}

export const NO_PROGRAMS: Programs = { ready: [], failed: [] };
/** These two limits keep an announcement small. */
export const MAX_PROGRAMS = 8;
const MAX_NAME_LENGTH = 24;
export const PROGRAM_NAME = new RegExp(`^[\\w.+-]{0,${MAX_NAME_LENGTH}}$`);
/** Stands for a client that requests the lease without saying what it runs. */
export const UNNAMED = '';

/** Returns the name under which a program's file is announced. */
export const programName = (file: string): string =>
  file
    .slice(file.lastIndexOf('/') + 1)
    .replaceAll(/[^\w.+-]/g, '_')
    .slice(0, MAX_NAME_LENGTH);

export interface ProgramReport {
  /** Identifies the command across its restarts. It never leaves this host. */
  readonly id: string;
  readonly name: string;
  readonly state: 'waiting' | 'running' | 'failed';
}

const HOLD = { firstMs: 60_000, maxMs: 900_000 } as const;
/** A program that has run for this long has recovered, although its next hold is still longer. */
const RECOVERED_MS = 30_000;
/** A backoff starts again from its first delay after this time without a failure or claim. */
const FORGET_MS = 3_600_000;

interface Command {
  readonly name: string;
  readonly presentUntil: number;
  readonly runningSince: number | undefined;
  readonly heldUntil: number;
  readonly failure:
    | { readonly count: number; readonly term: number; readonly at: number }
    | undefined;
}

/** The commands of this host. All times are monotonic. */
export class ProgramTable {
  readonly #commands = new BoundedMap<string, Command>(8 * MAX_PROGRAMS);
  readonly #presenceMs: number;

  /** @param presenceMs how long after its last report a command counts as stopped. */
  constructor(presenceMs: number) {
    this.#presenceMs = presenceMs;
  }

  report({ id, name, state }: ProgramReport, term: number, now: number): void {
    const known = this.#commands.get(id);
    const runningSince = state === 'running' ? (known?.runningSince ?? now) : undefined;
    let failure = known?.failure && now - known.failure.at < FORGET_MS ? known.failure : undefined;
    let heldUntil = now - (runningSince ?? now) >= RECOVERED_MS ? 0 : (known?.heldUntil ?? 0);
    if (state === 'failed') {
      // A service manager may restart the program every second, so a term counts only once.
      const count = failure === undefined ? 0 : failure.count + Number(failure.term !== term);
      failure = { count, term, at: now };
      heldUntil = now + backoff(count, HOLD.firstMs, HOLD.maxMs);
    }
    const presentUntil = now + this.#presenceMs;
    this.#commands.set(id, { name, presentUntil, runningSince, heldUntil, failure });
  }

  programs(now: number): Programs {
    const commands = [...this.#commands.values()];
    const names = (matches: (command: Command) => boolean): readonly string[] =>
      commands.flatMap((one) => (matches(one) ? one.name : [])).sort(compareText);
    const ready = names((one) => one.presentUntil > now && one.heldUntil <= now);
    const failed = names((one) => one.heldUntil > now);
    // A failure that is not announced causes neither a failover nor a warning.
    const kept = failed.slice(0, Math.max(MAX_PROGRAMS / 2, MAX_PROGRAMS - ready.length));
    return { ready: ready.slice(0, MAX_PROGRAMS - kept.length), failed: kept };
  }

  /** When `programs` changes next without a report. Infinite if it does not. */
  nextChangeAt(now: number): number {
    const times = [...this.#commands.values()].flatMap((one) => [one.presentUntil, one.heldUntil]);
    return Math.min(...times.filter((time) => time > now));
  }
}

const count = (names: readonly string[], name: string): number =>
  names.filter((one) => one === name).length;

/** Multiset inclusion. */
const includes = (all: readonly string[], part: readonly string[]): boolean =>
  part.every((name) => count(all, name) >= count(part, name));

/** Whether no working program of the leader would be lost if `other` took over. */
export const canReplace = (other: Programs, leader: Programs): boolean =>
  includes(other.ready, leader.ready);

/** A failed program is still better than none, because its host may succeed on a restart. */
export function isBetter(own: Programs, leader: Programs): boolean {
  if (!canReplace(own, leader) || leader.ready.includes(UNNAMED)) return false;
  const ready = own.ready.filter((name) => name !== UNNAMED);
  if (ready.length > leader.ready.length) return true;
  const [mine, theirs] = [
    [...ready, ...own.failed],
    [...leader.ready, ...leader.failed],
  ];
  return mine.length > theirs.length && includes(mine, theirs);
}

/** Lets a command restart on the leader, and a new leader's announcement arrive. */
const SETTLE_MS = 2_000;
/** The interval between claims that the leader postpones because of `election.min_term`. */
const POSTPONED_MS = 1_000;
const CLAIM = { firstMs: 5_000, maxMs: 600_000 } as const;

/** Paces the claims of one host, so that one that cannot stay the leader rarely disturbs the others. */
export class ClaimPacer {
  #wanted: { readonly term: number; readonly since: number } | undefined;
  #notBefore = Number.NEGATIVE_INFINITY;
  #claims = 0;

  /**
   * Returns whether to claim leadership now. After true, call `ended`.
   * @param term the term of a leader that this host is better than, or undefined.
   */
  observe(term: number | undefined, now: number): boolean {
    if (term !== this.#wanted?.term)
      this.#wanted = term === undefined ? undefined : { term, since: now };
    if (this.#wanted === undefined) return false;
    if (now < Math.max(this.#wanted.since + SETTLE_MS, this.#notBefore)) return false;
    if (now - this.#notBefore >= FORGET_MS) this.#claims = 0;
    this.#notBefore = Number.POSITIVE_INFINITY;
    return true;
  }

  /** @param wasPostponed whether the leader refused the claim without starting an election. */
  ended(wasPostponed: boolean, now: number): void {
    this.#notBefore =
      now + (wasPostponed ? POSTPONED_MS : backoff(this.#claims++, CLAIM.firstMs, CLAIM.maxMs));
  }
}

export interface ProgramHost {
  readonly name: string;
  readonly programs: Programs;
}

/** Returns a warning with its remedy for each program that the leader does not run, by name. */
export function programWarnings(
  leader: ProgramHost,
  others: readonly ProgramHost[],
): ReadonlyMap<string, Warning> {
  const { ready, failed } = leader.programs;
  const warnings = new Map<string, Warning>();
  for (const name of failed) {
    warnings.set(
      name,
      warning(
        'leader-program',
        `the program ${name} of \`bzzz leader run\` failed on the leader ${leader.name}`,
        'check its output there',
      ),
    );
  }
  // An unnamed client may be running any program.
  if (ready.includes(UNNAMED)) return warnings;
  for (const host of others) {
    for (const name of [...host.programs.ready, ...host.programs.failed]) {
      if (name === UNNAMED || ready.includes(name) || warnings.has(name)) continue;
      if (warnings.size >= MAX_PROGRAMS) return warnings;
      warnings.set(
        name,
        warning(
          'leader-program',
          `no copy of ${name} runs, because ${host.name} has its \`bzzz leader run\` command but the leader ${leader.name} does not`,
          'start the same commands on every voter',
        ),
      );
    }
  }
  return warnings;
}

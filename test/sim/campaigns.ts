/**
 * Runs each deterministic simulator over a range of seeds, and asserts that it found no violation
 * and exercised enough. The tests use fixed seeds; `npm run test:soak` searches with fresh ones.
 */
import { spawn } from 'node:child_process';
import { resolve } from 'node:path';
import { expect } from 'vitest';
import { COMPILE_CACHE } from '../support/compile-cache.ts';
import { describeFailure, runSeeds, summary } from './campaign.ts';

const root = resolve(import.meta.dirname, '../..');

export interface Seeds {
  readonly from: number;
  readonly seeds: number;
}

/** Asserts invariants E1 to E8 for simulated clusters of election machines. */
export function electionHolds({ from, seeds }: Seeds): void {
  const campaign = runSeeds({ from, seeds });
  console.log(summary(campaign));
  expect(campaign.failures.map((failure) => describeFailure(failure)).join('\n')).toBe('');
  // Guard against runs that pass because nothing happens in them.
  expect(campaign.stats.elections).toBeGreaterThan(2 * seeds);
  expect(campaign.stats.certified).toBeGreaterThan(2 * seeds);
  expect(campaign.stats.fenced).toBeGreaterThan(seeds / 2);
  expect(campaign.stats.idle).toBeGreaterThan(2 * seeds);
  expect(campaign.stats.replacedAtRest).toBeGreaterThan(seeds / 10);
}

/** Asserts invariants M1 and M2 for simulated hardened clusters with a faulty host. */
export function hardeningHolds({ from, seeds }: Seeds): void {
  const campaign = runSeeds({ from, seeds, hardened: true });
  console.log(summary(campaign));
  const failures = campaign.failures.map((one) => describeFailure(one, { hardened: true }));
  expect(failures.join('\n')).toBe('');
  // Guard against runs that pass because nothing happens in them.
  expect(campaign.stats.certified).toBeGreaterThan(2 * seeds);
  expect(campaign.stats.forged).toBeGreaterThan(20 * seeds);
  expect(campaign.stats.removals).toBeGreaterThan(seeds / 5);
  expect(campaign.stats.falseCertificates).toBeGreaterThan(seeds);
  expect(campaign.stats.foundersRemoved).toBeGreaterThan(seeds / 25);
  expect(campaign.stats.recoveries).toBeGreaterThan(seeds / 5);
}

type Simulated =
  | 'access'
  | 'ca'
  | 'keys'
  | 'lifecycle'
  | 'messages'
  | 'roster'
  | 'sessions'
  | 'spending'
  | 'versions';

export interface Ended {
  readonly code: number | null;
  readonly output: string;
}

/** Runs a simulator in a child process, because it installs its fakes when modules are loaded. */
export function simulate(
  what: Simulated,
  flags: readonly string[],
  script = 'run.ts',
): Promise<Ended> {
  const child = spawn(process.execPath, [`test/sim/${what}/${script}`, ...flags], {
    cwd: root,
    env: { ...process.env, ...COMPILE_CACHE },
  });
  const parts: Buffer[] = [];
  child.stdout.on('data', (part: Buffer) => parts.push(part));
  child.stderr.on('data', (part: Buffer) => parts.push(part));
  return new Promise((done, failed) => {
    child.on('error', failed);
    child.on('close', (code) => done({ code, output: Buffer.concat(parts).toString() }));
  });
}

const count = (output: string, what: string): number =>
  Number(new RegExp(`(\\d+) ${what}`).exec(output)?.[1]);

/** Runs the seeds on two cores, asserts success, and returns each half's summary line. */
async function noneFails(what: Simulated, { from, seeds }: Seeds): Promise<string[]> {
  const half = seeds / 2;
  const runs = await Promise.all(
    [from, from + half].map((first) =>
      simulate(what, ['--seeds', `${half}`, '--from', `${first}`]),
    ),
  );
  return runs.map(({ code, output }) => {
    const [summary = ''] = output.split('\n');
    console.log(summary);
    expect(code, output).toBe(0);
    return summary;
  });
}

/** Asserts invariants S1 to S7, N1, N2, K1, K2 and K4 for simulated clusters that run sessions. */
export async function sessionsHold(seeds: Seeds): Promise<void> {
  const half = seeds.seeds / 2;
  for (const summary of await noneFails('sessions', seeds)) {
    // Guard against runs that pass because nothing happens in them.
    expect(count(summary, 'keys made')).toBeGreaterThan(half / 2);
    expect(count(summary, 'signatures returned')).toBeGreaterThan(half);
    expect(count(summary, 'refusals')).toBeGreaterThan(half / 2);
    expect(count(summary, 'crashes')).toBeGreaterThan(half);
    expect(count(summary, 'seeds with several items')).toBeGreaterThan(half / 2);
    for (const what of ['takeovers', 'refused items', 'lies'])
      expect(count(summary, what), what).toBeGreaterThan(half / 50);
  }
}

/** Asserts that removed users stay removed, and that forks of the access list can be merged. */
export async function accessHolds(seeds: Seeds): Promise<void> {
  for (const summary of await noneFails('access', seeds)) {
    for (const what of ['removals', 'attacks', 'restores', 'joins', 'merges'])
      expect(count(summary, what), what).toBeGreaterThan(seeds.seeds / 20);
  }
}

/** Asserts that managed CAs keep their confirmed revocations, and list what they have signed. */
export async function authoritiesHold(seeds: Seeds): Promise<void> {
  for (const summary of await noneFails('ca', seeds)) {
    expect(count(summary, 'confirmed')).toBeGreaterThan(5 * seeds.seeds);
    for (const what of ['withheld', 'crashes', 'restores'])
      expect(count(summary, what), what).toBeGreaterThan(seeds.seeds / 10);
  }
}

/** Asserts that operators can undo a faulty voter's takeover of the roster. */
export async function rosterHolds(seeds: Seeds): Promise<void> {
  const summaries = await noneFails('roster', seeds);
  for (const what of ['rollbacks', 'forks', 'second takeovers'])
    expect(
      summaries.some((summary) => count(summary, what) > 0),
      what,
    ).toBe(true);
}

/** Asserts invariants A1, A2, A5, A8 and A9 for simulated clusters that store versions. */
export async function versionsHold(seeds: Seeds): Promise<void> {
  const half = seeds.seeds / 2;
  for (const summary of await noneFails('versions', seeds)) {
    expect(count(summary, 'writes acknowledged')).toBeGreaterThan(10 * half);
    expect(count(summary, 'refused')).toBeGreaterThan(half / 10);
    expect(count(summary, 'addresses with siblings')).toBeGreaterThan(half / 4);
    expect(count(summary, 'disks lost')).toBeGreaterThan(half);
    expect(count(summary, 'crashes')).toBeGreaterThan(half);
  }
}

/**
 * Asserts that keys stay recoverable, secret and authorized, and that hosts display the truth.
 * @param events further statistics that these seeds must exercise.
 */
export async function lifecycleHolds(
  seeds: Seeds,
  events: readonly string[] = ['roster recoveries'],
): Promise<void> {
  const summaries = await noneFails('lifecycle', seeds);
  const perSeed = (what: string): number =>
    summaries.reduce((sum, summary) => sum + count(summary, what), 0) / seeds.seeds;
  // Guard against runs that pass because nothing happens in them.
  expect(perSeed('keys usable at the end')).toBeGreaterThan(0.8);
  for (const what of ['links', 'attacks', 'displays checked'])
    expect(perSeed(what), what).toBeGreaterThan(1);
  for (const what of ['crashes', 'losses', 'restores', 'key recoveries', ...events])
    expect(perSeed(what), what).toBeGreaterThan(0.03);
}

/** Asserts the key simulator's properties for the key ring and the share store. */
export async function keysHold(seeds: Seeds): Promise<void> {
  const summaries = await noneFails('keys', seeds);
  const share = (what: string): number =>
    summaries.reduce((sum, summary) => sum + count(summary, `with ${what}`), 0) / seeds.seeds;
  // Guard against runs that pass because nothing happens in them.
  expect(share('reshares')).toBeGreaterThan(0.3);
  expect(share('resolved forks')).toBeGreaterThan(0.03);
  expect(share('switches to a rival link')).toBeGreaterThan(0.03);
  expect(share('failed writes')).toBeGreaterThan(0.1);
  expect(share('full recoveries')).toBeGreaterThan(0.2);
}

/**
 * Runs one seed of the spending simulator. A program sends 1,000 payments through all hosts and many
 * paths, which together cost several times the key's total. It repeats some of them through other
 * hosts, and all that fail for a reason other than the total.
 *
 * The seed modulo 4 selects the scenario:
 *
 * 0. No faults. The whole total must be used.
 * 1. Crashes, pauses, partitions and refreshes. It measures how much of the total is lost.
 * 2. The same, but holders do not count what they sign, which would hide most errors of the requesters.
 * 3. The faults of 1, and a lying holder.
 */
import { toBzzzError } from '../../../src/base/errors.ts';
import type { KeyInfo } from '../../../src/mpc/types.ts';
import { parsePath } from '../../../src/threshold/derivation/path.ts';
import { solanaTransfer } from '../../support/solana-transfer.ts';
import { pickWeighted } from '../random.ts';
import type { SeedResult } from '../seeds.ts';
import { asViolation } from '../sessions/cluster.ts';
import { deriveKey } from '../sessions/derive.ts';
import { type PassingFault, strike } from '../sessions/faults.ts';
import type { Process } from '../sessions/process.ts';
import type { Violation } from '../violation.ts';
import { LyingWorld } from './liar.ts';
import { skip, World } from './world.ts';

const PAYMENTS = 1_000;
const PATHS = 50;
/** The costs of payments in lamports, including the fee. */
const COSTS = [5_000, 10_000, 25_000];
const TRIES = 3;
const TIMEOUT_MS = 10_000;
const CHAOS_MS = 4_000;
const FAULTS: readonly (readonly [PassingFault, number])[] = [
  ['crash', 2],
  ['power', 3],
  ['pause', 2],
  ['split', 1],
  ['isolate', 2],
  ['one-way', 1],
  ['loss', 1],
  ['full-disk', 1],
  ['replay', 1],
];

export const NO_STATS = {
  signatures: 0,
  crashes: 0,
  refreshes: 0,
  calmSeeds: 0,
  faultySeeds: 0,
  /** The sum of the fractions of the total that faulty seeds have not used. */
  lost: 0,
  /** The faulty seeds that have used less than half. */
  halved: 0,
  lyingSeeds: 0,
  /** The seeds with a liar that have signed more than the total, and more than 1.9 times as much. */
  exceeded: 0,
  doubled: 0,
};
type Stats = typeof NO_STATS;

export async function runSeed(seed: number, trace: boolean): Promise<SeedResult<Stats>> {
  const scenario = seed % 4;
  const world = scenario === 3 ? new LyingWorld(seed, trace) : new World(seed, trace);
  world.holdersCount = scenario !== 2;
  const stats = { ...NO_STATS };
  let violation: Violation | undefined;
  try {
    const key = await createKey(world);
    if (scenario > 0) scheduleFaults(world, key, stats);
    if (world instanceof LyingWorld) world.attack(key.keyId, CHAOS_MS);
    await sendPayments(world, key);
    const used = world.signedSum / world.total;
    world.trace(undefined, `${world.signedSum} of ${world.total} is signed`);
    if (scenario === 0 && used < 1)
      world.fail('LIVENESS', `only ${world.signedSum} of ${world.total} is used without faults`);
    const byScenario: readonly Partial<Stats>[] = [
      { calmSeeds: 1 },
      { faultySeeds: 1, lost: 1 - used, halved: Number(used < 0.5) },
      {},
      { lyingSeeds: 1, exceeded: Number(used > 1), doubled: Number(used > 1.9) },
    ];
    Object.assign(stats, byScenario[scenario]);
  } catch (thrown) {
    violation = asViolation(thrown);
    world.trace(undefined, violation.message);
  }
  for (const { process } of world.list) if (process !== undefined) process.dead = true;
  const { events, now, lines, signed, crashes } = world;
  Object.assign(stats, { signatures: signed.size, crashes });
  return { seed, violation, events, ms: now, stats, lines };
}

async function createKey(world: World): Promise<KeyInfo> {
  const { list, plan, total } = world;
  for (const host of list) host.start();
  await world.run(200);
  const request = {
    name: 'wallet',
    suite: 'ed25519',
    threshold: plan.threshold,
    participants: list.slice(0, plan.holders).map(({ id }) => id),
    requesters: list.map(({ id }) => id),
    allow: [`sol-tx:total=${total}lamports/24h,path=m/0/*`],
  } as const;
  const creation = world.serving[0]?.party?.createKey(request, new AbortController().signal);
  creation?.catch((thrown: unknown) => world.caught(thrown));
  await world.run(2_000);
  const [entry] = world.serving[0]?.deps?.keyring.list() ?? [];
  return entry?.key ?? world.fail('S4', 'key generation fails without faults');
}

function scheduleFaults(world: World, { keyId }: KeyInfo, stats: Stats): void {
  const { rng, list, net } = world;
  world.peaceful = false;
  // The payments are decided in the first moments, so most faults come early.
  const early = (): number => CHAOS_MS * rng.next() ** 3;
  for (let faults = 2 + rng.below(10); faults > 0; faults--) {
    const [fault, target] = [pickWeighted(rng, FAULTS), rng.pick(list)];
    world.at(early(), () => {
      world.trace(target, `fault: ${fault}`);
      strike(world, fault, target);
    });
  }
  if (rng.chance(0.3)) world.at(early(), blackout);
  for (let i = 0; i < 3; i++) world.at(rng.between(0, CHAOS_MS), refresh);
  world.at(CHAOS_MS, () => {
    world.peaceful = true;
    net.heal();
  });

  /** All hosts lose power, and one returns late. The others then have only their own disks. */
  function blackout(): void {
    const late = rng.pick(list);
    late.staysDown = true;
    for (const host of list) host.kill(true);
    world.at(CHAOS_MS, () => {
      late.staysDown = false;
      late.start();
    });
  }

  function refresh(): void {
    const { party } = rng.pick(list).process ?? {};
    party?.changeKey({ key: keyId, timeoutMs: TIMEOUT_MS }, new AbortController().signal).then(
      () => stats.refreshes++,
      (thrown: unknown) => world.trace(undefined, `the refresh fails: ${thrown}`),
    );
  }
}

/** Returns when the program has given up on every payment that is not signed. */
async function sendPayments(world: World, key: KeyInfo): Promise<void> {
  const { rng, list, liar } = world;
  const spreadMs = rng.pick([0, 0, 50, CHAOS_MS]);
  /** The requests that a process still has to answer. Each has a function that repeats it. */
  const open = new Map<Process, Set<() => void>>();
  let scheduled = 0;

  function send(message: Uint8Array, path: string, delayMs: number, tries: number, via = list) {
    const retry = (): void => {
      if (tries > 1) send(message, path, rng.between(100, 2_000), tries - 1, via);
    };
    scheduled++;
    world.at(delayMs, () => {
      scheduled--;
      const { process } = rng.pick(via);
      if (process?.party === undefined || !process.runs) return retry();
      if (process.host === liar) skip(process, 'reserve');
      const requests = open.getOrInsertComputed(process, () => new Set()).add(retry);
      const request = { key: key.keyId, message, path, fresh: false, timeoutMs: TIMEOUT_MS };
      process.party
        .sign(request, new AbortController().signal)
        .catch((thrown: unknown) => {
          const { code, details, message } = toBzzzError(thrown);
          if (code === 'INTERNAL') world.caught(thrown);
          if (details.rule === 'total') return;
          world.trace(process.host, `a payment fails: ${code} ${message}`);
          if (!process.dead) retry();
        })
        .finally(() => requests.delete(retry));
    });
  }

  // A liar gains the most if it is done before the honest hosts compare their ledgers.
  const headStartMs = liar ? rng.pick([0, CHAOS_MS, CHAOS_MS]) : 0;
  for (let serial = 0; serial < PAYMENTS; serial++) {
    const [path, cost] = [`m/0/${serial % PATHS}`, rng.pick(COSTS)];
    const { publicKey } = deriveKey(key, parsePath(key.suite, path));
    const message = solanaTransfer(publicKey, serial, cost);
    world.costs.set(message.toHex(), cost);
    if (liar && rng.chance(0.8)) send(message, path, rng.between(0, CHAOS_MS / 2), 1, [liar]);
    else send(message, path, headStartMs + rng.between(0, spreadMs), TRIES);
    if (rng.chance(0.1)) send(message, path, headStartMs + rng.between(0, CHAOS_MS), TRIES);
  }
  const isDone = (): boolean => {
    for (const [process, requests] of open) {
      if (process.dead) for (const retry of requests) retry();
      if (process.dead || requests.size === 0) open.delete(process);
    }
    return scheduled + open.size === 0;
  };
  if (!(await world.run(10 * TRIES * TIMEOUT_MS, isDone)))
    world.fail('ANSWER', 'a payment gets no response');
}

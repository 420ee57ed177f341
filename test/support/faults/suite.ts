/**
 * Injects SIGKILL, SIGSTOP and silent link failures at each step of a protocol, on real daemons.
 * The steps are discovered by tracing a run without faults.
 *
 * By default, on three daemons, each role of each protocol is killed at every step, and is frozen
 * and disconnected at one fixed step. `TEST_FAULTS=all` tries every step and `TEST_FAULTS=4` tries
 * four. `TEST_FAULTS_SEED` selects other steps, and `TEST_FAULTS_SIZES=3,5,7` sets the cluster
 * sizes.
 */
import { afterAll, afterEach, describe, expect, it } from 'vitest';
import { quantiles } from '../../../bench/stats.ts';
import { type Case, GUARANTEE_MS, injectNear, limitOf, type Outcome } from './loop.ts';
import { NO_FAULT_TTL_MS, newKey, type Protocol, thresholdOf } from './protocols.ts';
import { cutMissing, type Fault, FaultRig } from './rig.ts';

const FAULTS: readonly Fault[] =
  cutMissing === undefined ? ['kill', 'stop', 'cut'] : ['kill', 'stop'];
if (cutMissing !== undefined) console.warn(`skipped: cables that go dead: ${cutMissing}`);

const { TEST_FAULTS: ASKED, TEST_FAULTS_SEED = '1', TEST_FAULTS_SIZES = '3' } = process.env;
const SEED = Number(TEST_FAULTS_SEED);
/** By cluster size: the default run tries one in N combinations of protocol, role and fault. */
const THINNED: ReadonlyMap<number, number> = new Map([
  [5, 4],
  [7, 8],
]);

type Cell = Omit<Case, 'step'>;

const cellsOf = (rig: FaultRig, protocol: Protocol): readonly Cell[] =>
  Object.keys(protocol.roles(rig)).flatMap((role) =>
    FAULTS.map((fault) => ({ protocol, role, fault })),
  );

/** By fault: how many of a role's steps the default run tries on three daemons. */
const LIST: Readonly<Record<Fault, string>> = {
  kill: 'all',
  stop: cutMissing === undefined ? '1' : '2',
  cut: '1',
};
/** How many of a role's steps to try: a number or `all`. */
const stepCount = (fault: Fault, size: number): string => ASKED ?? (size === 3 ? LIST[fault] : '1');

/** Picks evenly spaced steps from 1 to `last`. `salt` sets the offset. */
function sample(asked: string, last: number, salt: number): readonly number[] {
  const count = asked === 'all' ? last : Math.min(last, Number(asked));
  const first = salt * 5 + SEED * 3;
  const apart = (i: number): number => Math.floor((i * last) / count);
  return Array.from({ length: count }, (_, i) => 1 + ((first + apart(i)) % last));
}

/**
 * Defines the fault tests of a file that starts its own daemons.
 * @param listed the minimum number of faults in the default run.
 */
export function faultTests(protocols: readonly Protocol[], listed: number): void {
  describe.each(TEST_FAULTS_SIZES.split(',').map(Number))('%i daemons', (size) => {
    faultTestsOf(size, protocols, listed);
  });
}

function faultTestsOf(size: number, protocols: readonly Protocol[], listed: number): void {
  let rig: FaultRig | undefined;
  /** The number of steps, by protocol and role. */
  const steps: Record<string, number> = {};
  const all: (Outcome & { readonly fault: Fault })[] = [];
  let cells = 0;
  let tried = 0;

  /**
   * Starts fresh daemons for each protocol. A daemon loads all stored sessions at startup, so
   * restarts get several times slower after a few dozen faults.
   */
  async function begin(protocol: Protocol): Promise<FaultRig> {
    const fresh = await FaultRig.start(size);
    rig = fresh;
    const peers = fresh.nodes.map(({ peerId }) => peerId);
    await fresh.node(0).post('/v1/keys', newKey('main', peers, thresholdOf(size), NO_FAULT_TTL_MS));
    await fresh.renewReshareKey();
    await record(fresh, protocol);
    return fresh;
  }
  afterEach(async () => {
    await rig?.stop();
    rig = undefined;
  });
  afterAll(() => {
    const injected = Object.fromEntries(
      FAULTS.map((fault) => [fault, all.filter((each) => each.fault === fault).length]),
    );
    console.log(
      JSON.stringify({
        test: 'faults',
        size,
        seed: SEED,
        injected,
        ...timesOf(all),
        steps,
      }),
    );
  });

  /** Runs a protocol without faults and counts the steps of each role. */
  async function record(on: FaultRig, protocol: Protocol): Promise<void> {
    await protocol.prepare(on);
    const roles = protocol.roles(on);
    await protocol.request(on, `recorded-${protocol.name}`, NO_FAULT_TTL_MS);
    await on.ended(`recorded ${protocol.name}`);
    for (const [role, nodes] of Object.entries(roles)) {
      const counts = nodes.map((i) => on.steps(i, protocol.kind).length);
      steps[`${protocol.name} ${role}`] = Math.max(...counts);
    }
  }

  it.each(protocols.map((protocol) => [protocol.name, protocol] as const))(
    '%s',
    async (name, protocol) => {
      const thinned = ASKED === undefined ? (THINNED.get(size) ?? 1) : 1;
      const outcomes: (Outcome & Case)[] = [];
      const failures: Error[] = [];
      const daemons = await begin(protocol);
      for (const cell of cellsOf(daemons, protocol)) {
        if (++cells % thinned !== SEED % thinned) continue;
        const last = steps[`${name} ${cell.role}`] ?? 0;
        expect(last, `${cell.role} has steps`).toBeGreaterThan(2);
        for (const step of sample(stepCount(cell.fault, size), last, cells)) {
          tried++;
          const outcome = await injectNear(daemons, { ...cell, step });
          if (outcome instanceof Error) failures.push(outcome);
          else outcomes.push(outcome);
        }
      }
      all.push(...outcomes);
      printOutcomes(size, name, outcomes);
      expect(failures.map(({ message }) => message)).toEqual([]);
      for (const outcome of outcomes) {
        const { signed, fault, role, step } = outcome;
        const late = signed.filter((ms) => ms > limitOf(outcome));
        expect(late, `S3: ${name}: ${fault} of ${role} at step ${step}`).toEqual([]);
      }
    },
    3 * 3_600_000,
  );

  it.skipIf(ASKED !== undefined || size !== 3)(`covers at least ${listed} faults`, () => {
    expect(tried).toBeGreaterThanOrEqual(listed);
  });
}

/** Summarizes the time to sign after a fault and the time to converge. */
function timesOf(outcomes: readonly Outcome[]): object {
  if (outcomes.length === 0) return {};
  const signed = outcomes.flatMap((each) => each.signed);
  const { p50, p95, max } = quantiles(signed);
  const over = signed.filter((ms) => ms > GUARANTEE_MS).length;
  const rest = quantiles(outcomes.map(({ restMs }) => restMs));
  const pace = quantiles(outcomes.map(({ paceMs }) => paceMs));
  const signedMs = { count: signed.length, p50, p95, max, over1500: over };
  return {
    signed_ms: signedMs,
    rest_ms: { p50: rest.p50, max: rest.max },
    pace_ms: { p50: pace.p50, max: pace.max },
  };
}

function printOutcomes(
  size: number,
  protocol: string,
  outcomes: readonly (Outcome & Case)[],
): void {
  const ends: Record<string, number> = {};
  for (const { role, fault, request } of outcomes) {
    const key = `${role} ${fault} ${request}`;
    ends[key] = (ends[key] ?? 0) + 1;
  }
  const head = { test: 'faults', size, protocol, faults: outcomes.length };
  console.log(JSON.stringify({ ...head, ...timesOf(outcomes), ends }));
}

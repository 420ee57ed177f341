/**
 * Load test: signatures while daemons are killed and restarted. `TEST_SIGNATURES` sets the number of
 * signatures per key, for example 10000. `TEST_SEED` repeats the kill schedule, as far as real timing
 * allows. `TEST_SUITES` selects some of the suites, for example `ecdsa-p256,ecdsa-secp256k1`.
 */
import { afterEach, expect, it } from 'vitest';
import { quantiles, round } from '../../bench/stats.ts';
import { createRng } from '../sim/random.ts';
import { Cluster, type TestNode } from '../support/cluster.ts';
import { aftermathOf, changedOf } from '../support/load/aftermath.ts';
import { type PublicKey, signAll } from '../support/load/clients.ts';
import { diskOf, GAUGED, type Memory, memoryOf, rowsOf } from '../support/load/gauge.ts';
import { Killer } from '../support/load/killer.ts';
import { timelineOf } from '../support/load/timeline.ts';

const SIGNATURES = Number(process.env.TEST_SIGNATURES ?? 200);
const SEED = Number(process.env.TEST_SEED ?? Date.now() % 1_000_000);
const SUITES = (process.env.TEST_SUITES ?? 'ed25519,ecdsa-secp256k1,ecdsa-p256').split(',');
const IN_FLIGHT = 8;
const RUN_MS = Math.max(15_000, SIGNATURES * 30);
const DEADLINE_MS = 120_000;
/** Mean time between kills, in ms. On two cores, each restart delays many signatures. */
const KILL_EVERY_MS = SIGNATURES > 1_000 ? 8_000 : 3_000;
/** Allows half a second per signature, for a loaded machine. */
const LONG = { timeout: 600_000 + SIGNATURES * 500 };

let cluster: Cluster;
afterEach(() => cluster?.stop());

const askFrom = (nodes: readonly TestNode[], key: PublicKey, signatures: number, seed: number) =>
  signAll({
    nodes,
    ...key,
    signatures,
    key: 'main',
    inFlight: IN_FLIGHT,
    pauseMs: (RUN_MS * IN_FLIGHT) / SIGNATURES,
    deadlineMs: DEADLINE_MS,
    rng: createRng(seed),
  });

/**
 * Signs while daemons are killed. Warms up with half as many signatures, to fill bounded caches.
 */
async function signDuringCrashes(
  suite: string,
  shape: readonly [number, number],
  spared: TestNode | undefined,
) {
  const { nodes } = cluster;
  const [threshold, parties] = shape;
  const made = ['--suite', suite, '--threshold', `${threshold}`, '--parties', `${parties}`];
  const { publicKey } = await cluster.founder.json<PublicKey>(['key', 'create', 'main', ...made]);
  const key = { suite, publicKey };
  const gauges: Memory[] = [];
  const disks: number[] = [];
  const look = async (): Promise<void> => {
    if (spared === undefined) return;
    gauges.push(await memoryOf(spared));
    disks.push(diskOf(spared));
  };
  const startedAt = Date.now();
  const killer = new Killer({
    nodes,
    victims: nodes.filter((node) => node !== spared),
    atOnce: parties - threshold,
    rng: createRng(SEED),
    everyMs: KILL_EVERY_MS,
    awayMs: 500,
  });
  await look();
  const first = await askFrom(nodes, key, SIGNATURES >> 1, SEED + 1);
  await look();
  const second = await askFrom(nodes, key, SIGNATURES - (SIGNATURES >> 1), SEED + 2);
  await killer.stop();
  const failed = [...first.failed, ...second.failed];
  if (failed.length > 0) console.log(await timelineOf(startedAt, failed, killer.kills, nodes));
  await cluster.meshed();
  await look();
  const answered = [...first.answered, ...second.answered];
  const rng = createRng(SEED + 3);
  const after = await aftermathOf(answered, nodes, key, SEED);
  const sample = rng.shuffled(answered).slice(0, 200);
  const changed = await changedOf(sample, nodes, 'main', rng);
  const last = await Promise.all(nodes.map(memoryOf));
  await Promise.all(nodes.map((node) => node.kill('SIGKILL')));
  return {
    ...after,
    suite,
    answered,
    changed,
    gauges,
    disks,
    kills: killer.kills.length,
    wrong: [...first.wrong, ...second.wrong],
    failed: failed.map(({ text }) => text),
    ms: first.ms + second.ms,
    memory_last: last,
    rows: await rowsOf(spared ?? cluster.founder),
  };
}

type Fire = Awaited<ReturnType<typeof signDuringCrashes>>;

function report(shape: readonly number[], fire: Fire): void {
  const { answered, failed, wrong, lost, replaced, split, changed, kills, ms } = fire;
  const { readMs, agreedMs } = fire;
  const again = answered.filter(({ askedAgain }) => askedAgain).length;
  console.log(
    JSON.stringify({
      test: 'load',
      suite: fire.suite,
      shape: shape.join('-of-'),
      seed: SEED,
      asked: SIGNATURES,
      signed: answered.length,
      asked_again: again,
      failed: failed.length,
      wrong: wrong.length,
      lost: lost.length,
      replaced,
      split: split.length,
      changed: changed.length,
      kills,
      read_ms: round(readMs),
      agreed_ms: round(agreedMs),
      latency_ms: quantiles(answered.map(({ ms: one }) => one)),
      per_second: round((answered.length * 1_000) / ms, 1),
      memory_mib: fire.gauges,
      memory_last_mib: fire.memory_last,
      disk_mib: fire.disks,
      rows: fire.rows,
    }),
  );
  const bad = [...lost, ...split, ...changed];
  if (bad.length > 0) console.log(bad.slice(0, 30).join('\n'));
}

function check(shape: readonly number[], fire: Fire): void {
  report(shape, fire);
  const { answered, failed, wrong, lost, split, changed, kills } = fire;
  expect(kills).toBeGreaterThan(0);
  expect(wrong).toEqual([]);
  expect(lost).toEqual([]);
  expect(split).toEqual([]);
  expect(changed).toEqual([]);
  expect(answered.length + failed.length).toBe(SIGNATURES);
  expect(failed.length, failed.join('\n')).toBeLessThanOrEqual(SIGNATURES / 1_000);
}

it.each(SUITES)(
  'S3, S6, P2: %s 3-of-5, four of five daemons are killed at random: no signature wrong or lost',
  LONG,
  async (suite) => {
    cluster = await Cluster.start(5, GAUGED);
    const spared = cluster.node(4);
    const fire = await signDuringCrashes(suite, [3, 5], spared);
    check([3, 5], fire);
  },
);

it.each(SUITES)(
  'S3, S6, P2: %s 2-of-3, every daemon is killed at random: no signature wrong or lost',
  LONG,
  async (suite) => {
    cluster = await Cluster.start(3, GAUGED);
    const fire = await signDuringCrashes(suite, [2, 3], undefined);
    check([2, 3], fire);
  },
);

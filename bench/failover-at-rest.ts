/**
 * Measures failover in an idle cluster of three voters with default settings. A killed leader is
 * timed until the next one accepts a roster change, and compared with the previous release in the same
 * run. A roster change and a job that go to a silent leader (SIGSTOP) are timed until they are
 * served, and compared with the election timeout.
 *
 * `--kills N` sets the pairs of kills (default 8). Use 25 or more for a reliable
 * ratio. `--stops N` sets the rounds per request to a silent leader (default 3). `--idle SECONDS`
 * adds idle time before each pair of kills.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { DEFAULT_TIMING } from '../src/election/machine/settings.ts';
import bundle from '../test/support/bundle.ts';
import type { Cluster } from '../test/support/cluster.ts';
import { agreedLeader, untilResting } from '../test/support/election.ts';
import { openOldRelease, PREVIOUS_RELEASE } from '../test/support/old-release.ts';
import { failLeader, threeVoters } from './failover-rounds.ts';
import { call } from './http.ts';
import { interleave } from './interleave.ts';
import { medianOf, quantiles, report, round } from './stats.ts';

const { values } = parseArgs({
  options: {
    kills: { type: 'string', default: '8' },
    stops: { type: 'string', default: '3' },
    idle: { type: 'string', default: '0' },
  },
});

function count(option: keyof typeof values): number {
  const value = Number(values[option]);
  if (!Number.isInteger(value) || value < 0) throw new Error(`--${option} must be a whole number`);
  return value;
}

const [kills, stops, idleMs] = [count('kills'), count('stops'), 1_000 * count('idle')];
const { timeoutMs } = DEFAULT_TIMING;
/** Time for the work that follows a failover, such as starting the leader's tasks. */
const AFTERMATH_MS = 1_000;

/** Waits until the cluster rests, and then for a random point between two heartbeats. */
async function untilIdle(cluster: Cluster): Promise<void> {
  await untilResting(cluster.nodes);
  await sleep(Math.random() * timeoutMs);
}

/**
 * Kills the leader of each cluster in turn, and then restarts both at once. The clusters thus share
 * the wait for rest, and their processes have the same ages. They take turns to go first.
 */
async function compareKills(current: Cluster): Promise<void> {
  const release = openOldRelease();
  let old: Cluster | undefined;
  try {
    old = await threeVoters(undefined, release.program, {});
    const restores: (() => Promise<void>)[] = [];
    const both = [current, old];
    const times = await interleave(both, kills, async (cluster) => {
      const isFirst = restores.length === 0;
      if (isFirst) await Promise.all(both.map((one) => untilIdle(one)));
      await sleep(isFirst ? idleMs : AFTERMATH_MS);
      const { acceptedMs, restore } = await failLeader(cluster, 'kill');
      restores.push(restore);
      if (!isFirst) await Promise.all(restores.splice(0).map((start) => start()));
      return [acceptedMs];
    });
    const [killed, killedOld] = [times.get(current) ?? [], times.get(old) ?? []];
    const { ratio, interval } = medianOf(killed.map((ms, i) => ms / (killedOld[i] ?? Number.NaN)));
    report('failover-at-rest', {
      fault: 'kill',
      reference: PREVIOUS_RELEASE,
      ms: quantiles(killed),
      reference_ms: quantiles(killedOld),
      ratio,
      interval,
      target: 1.1,
    });
  } finally {
    await old?.stop();
  }
}

async function changeUnderSilentLeader(cluster: Cluster): Promise<number> {
  const { acceptedMs, restore } = await failLeader(cluster, 'stop');
  await restore();
  return acceptedMs;
}

async function jobUnderSilentLeader(cluster: Cluster): Promise<number> {
  const { node: leader } = await agreedLeader(cluster.nodes);
  const follower = leader === cluster.founder ? cluster.node(1) : cluster.founder;
  // Only the submission is timed. The job itself fails at once.
  const subject = 'missing';
  const since = performance.now();
  await leader.kill('SIGSTOP');
  const { status, body, at } = await call(follower, 'POST', '/v1/jobs', {
    kind: 'repair',
    subject,
  });
  await leader.kill('SIGCONT');
  if (status >= 300) throw new Error(`${follower.name}: ${JSON.stringify(body)}`);
  await agreedLeader(cluster.nodes);
  return at - since;
}

// The release runs from its bundle, so this version must too.
bundle();
const current = await threeVoters(undefined, undefined, {});
try {
  if (kills > 0) await compareKills(current);
  const requests = { 'roster change': changeUnderSilentLeader, job: jobUnderSilentLeader };
  for (const [request, measure] of stops > 0 ? Object.entries(requests) : []) {
    const times: number[] = [];
    for (let i = 0; i < stops; i++) {
      await untilIdle(current);
      times.push(await measure(current));
    }
    const ms = quantiles(times);
    report('failover-at-rest', {
      fault: 'stop',
      request,
      reference: 'election timeout',
      ms,
      ratio: round(ms.p50 / timeoutMs),
      ratio_max: round(ms.max / timeoutMs),
      target: 1.2,
    });
  }
} finally {
  await current.stop();
}
process.exit();

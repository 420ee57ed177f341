/**
 * Measures failover in an idle cluster of three voters with default settings, from the fault until
 * the next leader accepts a roster change. A killed leader is compared with release 7c34aee0 in the
 * same run, and a silent one (SIGSTOP) with the election timeout.
 *
 * `--kills N` sets the rounds per case (default 5). Use 30 or more for a reliable ratio.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { DEFAULT_TIMING } from '../src/election/machine/settings.ts';
import type { Cluster } from '../test/support/cluster.ts';
import { untilResting } from '../test/support/election.ts';
import { openOldRelease } from '../test/support/old-release.ts';
import { failover, threeVoters } from './failover-rounds.ts';
import { interleave } from './interleave.ts';
import { medianOf, quantiles, report, round } from './stats.ts';

const { values } = parseArgs({ options: { kills: { type: 'string', default: '5' } } });
const rounds = Number(values.kills);
if (!Number.isInteger(rounds) || rounds < 1) throw new Error('--kills takes a positive number');

const { timeoutMs } = DEFAULT_TIMING;
const release = openOldRelease('7c34aee0');
const clusters: Cluster[] = [];
try {
  const current = await threeVoters(undefined, undefined, {});
  clusters.push(current);
  const old = await threeVoters(undefined, release.program, {});
  clusters.push(old);

  const times = await interleave(['kill', 'kill-old', 'stop'] as const, rounds, async (name) => {
    await untilResting(current.nodes);
    // Fail the leader at a random point between two heartbeats.
    await sleep(Math.random() * timeoutMs);
    const cluster = name === 'kill-old' ? old : current;
    return [(await failover(cluster, name === 'stop' ? 'stop' : 'kill')).acceptedMs];
  });

  const [killed, killedOld] = [times.get('kill') ?? [], times.get('kill-old') ?? []];
  const { ratio, interval } = medianOf(killed.map((ms, i) => ms / (killedOld[i] ?? Number.NaN)));
  report('failover-at-rest', {
    fault: 'kill',
    reference: '7c34aee0',
    ms: quantiles(killed),
    reference_ms: quantiles(killedOld),
    ratio,
    interval,
    target: 1.1,
  });
  const silent = quantiles(times.get('stop') ?? []);
  report('failover-at-rest', {
    fault: 'stop',
    reference: 'election timeout',
    ms: silent,
    ratio: round(silent.p50 / timeoutMs),
    ratio_max: round(silent.max / timeoutMs),
    target: 1.2,
  });
} finally {
  await Promise.all(clusters.map((cluster) => cluster.stop()));
  release.remove();
}
process.exit();

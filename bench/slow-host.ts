/**
 * Makes one host of a hardened cluster of three slow, in one way after another, and finally stops one.
 * Meanwhile, an application with a login and the library's default timeouts signs, decrypts, puts (by
 * default, with `ack: quorum` and with `ifVersion`) and reads consistently, at a fixed rate.
 *
 * The target is that no call fails, and that after the first ten seconds, the 99th percentile of each
 * kind of call is at most three times that with the host stopped. A call that takes 15 seconds is
 * aborted, and has failed. Each way gets a new client, which first uses the healthy cluster.
 *
 * test/blackbox/README.md describes the ways, and what they need besides root. The disks are ext4 file
 * systems in memory. It takes about five minutes, and exits with 1 if a target is missed. Options:
 *
 *     --ways A,B       any of stalled-disk, slow-fsync, starved-cpu, latency, low-bandwidth and
 *                      packet-loss (all)
 *     --leader         slow down or stop the leader (a follower)
 *     --seconds N      measured time after the first ten seconds (15)
 *     --rate N         calls per second, of all six kinds together (48)
 *     --checkout DIR   built checkout whose daemons and library are measured (this one)
 */
import { parseArgs } from 'node:util';
import { root } from '../scripts/root.ts';
import { CALLS, type Call, type LoadResult } from '../test/blackbox/harness/application.ts';
import type { Host } from '../test/blackbox/harness/host.ts';
import { failuresOf } from '../test/blackbox/harness/load.ts';
import { waitFor } from '../test/blackbox/harness/poll.ts';
import { must } from '../test/blackbox/history.ts';
import { lacking, SLOWDOWNS } from '../test/blackbox/slowdowns.ts';
import { lanMissing } from '../test/support/netns.ts';
import { startCluster } from './application-cluster.ts';
import { someOf, wholeNumberReader } from './options.ts';
import { quantiles, report, round } from './stats.ts';

const TARGET = 3;
const GRACE_SECONDS = 10;
const ABORT_MS = 15_000;
const WARM_UP_CALLS = { cluster: 900, client: 120 };

const { values } = parseArgs({
  options: {
    ways: { type: 'string' },
    leader: { type: 'boolean', default: false },
    seconds: { type: 'string', default: '15' },
    rate: { type: 'string', default: '48' },
    checkout: { type: 'string', default: root },
  },
});
const wholeNumber = wholeNumberReader(values);
const ways = someOf('ways', values.ways, Object.keys(SLOWDOWNS));
const [seconds, perSecond] = [wholeNumber('seconds', 1), wholeNumber('rate', CALLS.length)];
const missing = lanMissing() ?? ways.flatMap(lacking).join(', ');
if (missing) throw new Error(`this machine lacks a requirement: ${missing}`);

const cluster = await startCluster(values.checkout, 'ext4');
let runs = 0;

/** The followers take turns, so that a run does not profit from what the hosts learned in the last. */
async function chooseVictim(): Promise<Host> {
  const { peerId } = must(await cluster.hosts[0]!.get<{ peerId: string }>('/v1/leader'));
  const candidates = cluster.hosts.filter((host) => (host.peerId === peerId) === values.leader);
  return candidates[runs % candidates.length]!;
}

type Samples = LoadResult['samples'];

async function measure(way: string, cause: (host: Host) => unknown): Promise<Samples> {
  await waitFor('a healthy cluster', () => cluster.isHealthy());
  const application = await cluster.startApplication();
  const count = runs++ === 0 ? WARM_UP_CALLS.cluster : WARM_UP_CALLS.client;
  await application.run({ calls: CALLS, pace: { count, inFlight: CALLS.length } });
  const victim = await chooseVictim();
  const repair = await cause(victim);
  const pace = { perSecond, count: perSecond * (GRACE_SECONDS + seconds) };
  const { samples } = await application.run({ calls: CALLS, pace, abortMs: ABORT_MS });
  application.stop();
  if (typeof repair === 'function') await repair();
  const failures = JSON.stringify(failuresOf(samples));
  console.error(
    `${new Date().toISOString()} ${way} ended on ${victim.name}, failures: ${failures}`,
  );
  return samples;
}

function summarize(samples: Samples, call: Call) {
  const own = samples.filter((one) => one.call === call);
  const times = (part: Samples) => quantiles(part.map(({ begin, end }) => end - begin));
  const { p50, p99 } = times(own.filter(({ index }) => index >= perSecond * GRACE_SECONDS));
  const failed = own.filter(({ failure }) => failure).length;
  return { failed, p50_ms: round(p50, 1), p99_ms: round(p99, 1), max_ms: round(times(own).max, 0) };
}

const results = new Map<string, Samples>();
for (const way of ways)
  results.set(way, await measure(way, (host) => SLOWDOWNS[way]!.cause(host, cluster.network)));
// Last, so that the reference has the warmest daemons.
const stopped = await measure('stopped', (host) => host.stop('SIGTERM'));

for (const [way, samples] of [['stopped', stopped] as const, ...results]) {
  const rows = CALLS.map((call) => {
    const row = summarize(samples, call);
    return [call, { ratio: round(row.p99_ms / summarize(stopped, call).p99_ms), ...row }] as const;
  });
  const worst_ratio = Math.max(...rows.map(([, { ratio }]) => ratio));
  const example = samples.find(({ failure }) => failure)?.failure?.error;
  const meets_target = example === undefined && worst_ratio <= TARGET;
  if (!meets_target) process.exitCode = 1;
  report('slow-host', {
    way,
    host: values.leader ? 'leader' : 'follower',
    meets_target,
    worst_ratio,
    failures: failuresOf(samples),
    example,
    ...Object.fromEntries(rows),
  });
}
process.exit();

/**
 * Measures the time from a leader's failure until a new leader accepts a roster change, compared
 * with a three-node etcd in the same run: `npm run bench -- failover`.
 *
 * `--kills N` sets the rounds per fault (default 30). `--only kill,stop,term,cut,etcd` selects
 * cases. `--old PATH` adds a cluster of another built `bin/bzzz`, and may be repeated. The clusters
 * take turns. Each `ratio` is the median of this version's time divided by the reference's in the same
 * round, with its 95 % confidence interval. With `--seconds N`, no further round of a fault begins
 * after N seconds.
 */
import { parseArgs } from 'node:util';
import { bzzzPath, type Cluster } from '../test/support/cluster.ts';
import { Lan, lanMissing } from '../test/support/netns.ts';
import { EtcdCluster, etcdVersion } from './etcd.ts';
import { FAULTS, type Fault, failover, threeVoters } from './failover-rounds.ts';
import { interleave } from './interleave.ts';
import { wholeNumberReader } from './options.ts';
import { medianOf, quantiles, report } from './stats.ts';

const ETCD_SIGNALS = { kill: 'SIGKILL', stop: 'SIGSTOP', term: 'SIGTERM' } as const;
const HEARTBEAT_MS = 50;
const ELECTION_MS = 500;

const { values } = parseArgs({
  options: {
    kills: { type: 'string', default: '30' },
    seconds: { type: 'string' },
    only: { type: 'string' },
    old: { type: 'string', multiple: true, default: [] },
  },
});
const wholeNumber = wholeNumberReader(values);
const rounds = wholeNumber('kills', 1);
const seconds = values.seconds === undefined ? Number.POSITIVE_INFINITY : wholeNumber('seconds', 1);
const only = values.only?.split(',') ?? [...FAULTS, 'etcd'];
const unknown = only.filter((name) => name !== 'etcd' && !FAULTS.includes(name as Fault));
if (unknown.length > 0) throw new Error(`--only knows ${FAULTS.join(', ')}, etcd: not ${unknown}`);
const faults = FAULTS.filter((fault) => only.includes(fault));

/** A cluster under test. */
interface Side {
  readonly name: string;
  /** Fails the leader, and returns the ms until its successor has accepted a change. */
  readonly fail: () => Promise<number>;
  /** The time until the successor was announced, for each round so far. */
  readonly electedMs?: readonly number[];
}

async function printLogs(cluster: Cluster): Promise<void> {
  for (const node of cluster.nodes) {
    const state = node.running ? 'runs' : 'ended';
    process.stderr.write(`${node.name} ${state}; the end of its log:\n${await node.log()}\n`);
  }
}

async function startBzzz(
  cleanup: AsyncDisposableStack,
  program: string,
  fault: Fault,
  lan?: Lan,
): Promise<Side> {
  const cluster = cleanup.adopt(await threeVoters(lan, program), (started) => started.stop());
  const electedMs: number[] = [];
  const fail = async (): Promise<number> => {
    try {
      const times = await failover(cluster, fault, lan);
      electedMs.push(times.electedMs);
      return times.acceptedMs;
    } catch (thrown) {
      await printLogs(cluster);
      throw thrown;
    }
  };
  return { name: program, fail, electedMs };
}

async function startReferences(
  cleanup: AsyncDisposableStack,
  fault: keyof typeof ETCD_SIGNALS,
): Promise<readonly Side[]> {
  const sides: Side[] = [];
  for (const program of values.old) sides.push(await startBzzz(cleanup, program, fault));
  if (!only.includes('etcd')) return sides;
  const version = etcdVersion();
  if (version === undefined) {
    report('failover-reference', { skipped: 'no etcd here; Debian: apt install etcd-server' });
    return sides;
  }
  const etcd = new EtcdCluster({ heartbeatMs: HEARTBEAT_MS, electionMs: ELECTION_MS });
  cleanup.defer(() => etcd.stop());
  await etcd.start();
  const fail = async (): Promise<number> => {
    const ms = await etcd.fail(ETCD_SIGNALS[fault]);
    // The restarted member must not compete for CPU time with the next cluster's round.
    await etcd.settled();
    return ms;
  };
  return [...sides, { name: `etcd ${version}`, fail }];
}

async function measure(fault: Fault): Promise<void> {
  const missing = fault === 'cut' ? lanMissing() : undefined;
  if (missing !== undefined) return report('failover', { fault, skipped: missing });
  const deadline = performance.now() + seconds * 1_000;
  await using cleanup = new AsyncDisposableStack();
  const lan = fault === 'cut' ? cleanup.adopt(new Lan(3), (made) => made.remove()) : undefined;
  const ours = await startBzzz(cleanup, bzzzPath, fault, lan);
  const references = fault === 'cut' ? [] : await startReferences(cleanup, fault);
  const failOnce = async (side: Side) => [await side.fail()];
  const times = await interleave([ours, ...references], rounds, failOnce, deadline);
  const summary = (side: Side) => ({
    ms: quantiles(times.get(side)!),
    ...(side.electedMs && { elected_ms: quantiles(side.electedMs) }),
  });
  const from = 'fault to a roster change accepted by the next leader';
  report('failover', { fault, from, ...summary(ours) });
  for (const side of references) {
    const ratio = medianOf(times.get(ours)!.map((ms, i) => ms / times.get(side)![i]!));
    report('failover-reference', { fault, reference: side.name, ...summary(side), ...ratio });
  }
}

for (const fault of faults.length === 0 ? (['kill'] as const) : faults) await measure(fault);
process.exit(0);

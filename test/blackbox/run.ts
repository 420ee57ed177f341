/** Runs rounds on one cluster, and checks the history of each. */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Change, changeHosts } from './changes.ts';
import { Faults, upgrade, withoutNamespaces } from './faults.ts';
import { Cluster } from './harness/cluster.ts';
import type { FileSystem } from './harness/disk.ts';
import type { Build } from './harness/host.ts';
import { Random } from './harness/random.ts';
import { now, Recorder } from './history.ts';
import { checkHistory } from './properties.ts';
import { Counts, formatViolations } from './report.ts';
import { Round, type Settle } from './round.ts';
import { NEED_DISK } from './shortages.ts';
import { lacking } from './slowdowns.ts';
import { type FillSize, StoredData } from './stored-data.ts';
import { revisitFiles, settleFiles } from './work/files.ts';
import { WORKLOADS } from './workloads.ts';

const ROUND_MS = 90_000;
/** A round starts without faults, because some promises hold only then. */
const CALM_MS = 6_000;

interface RunOptions {
  readonly size: number;
  readonly isHardened: boolean;
  readonly build: Build;
  /** The release on which the hosts start. The first round upgrades them. */
  readonly oldBuild: Build | undefined;
  /** How each round changes the hosts. Such a round lasts until its change is complete. */
  readonly change: Change | undefined;
  readonly fill: FillSize;
  readonly minutes: number;
  /** The least number of rounds. */
  readonly rounds: number;
  readonly seed: string;
  readonly rate: number;
  readonly work: readonly string[];
  readonly faults: readonly string[];
  /** The names of properties that are not checked. */
  readonly ignored: readonly string[];
  readonly out: string;
  log(text: string): void;
}

function disksFor(faults: readonly string[]): FileSystem | undefined {
  if (faults.includes('stalled-disk')) return 'ext4';
  return faults.some((name) => NEED_DISK.includes(name)) ? 'tmpfs' : undefined;
}

/** If it throws, the cluster is removed only when the process exits. */
export async function run(options: RunOptions): Promise<{ hasPassed: boolean; counts: Counts }> {
  const { build, oldBuild, change, seed, rate, out, log } = options;
  const logs = join(out, 'logs');
  mkdirSync(logs, { recursive: true });
  const possible = options.faults.filter((name) => {
    const missing = lacking(name).join(', ');
    if (missing) log(`running without the fault ${name}: this machine lacks ${missing}`);
    return !missing;
  });
  const disks = disksFor(possible);
  const cluster = new Cluster({ ...options, build: oldBuild ?? build, logs, disks });
  const destroy = (): void => cluster.destroy();
  process.on('exit', destroy);
  const { limitation } = cluster.network;
  if (limitation) log(`running on loopback, without faults of networks or disks: ${limitation}`);
  const random = new Random(`${seed}/faults`);
  const faults = new Faults(limitation ? withoutNamespaces(possible) : possible, random);
  const counts = new Counts();
  async function timed<T>(phase: keyof Counts['seconds'], task: () => Promise<T>): Promise<T> {
    const begin = now();
    const result = await task();
    counts.seconds[phase] += Math.round((now() - begin) / 1_000);
    return result;
  }

  await cluster.setUp();
  const data = new StoredData(cluster, options.fill);
  await timed('fill', () => data.addFiles());
  await timed('fill', () => data.addKeys());
  log(`filled the store with ${options.fill.files} files in ${counts.seconds.fill} s`);
  const workloads = [];
  for (const [name, workload] of Object.entries(WORKLOADS)) {
    if (options.work.includes(name))
      workloads.push({ ...workload, start: await workload.prepare(cluster, data) });
  }

  async function nextFault(round: Round): Promise<void> {
    await faults.next(round);
    // Without a delay, the next fault hits a cluster that is still recovering.
    await sleep(random.pick([0, 3_000, 6_000, 10_000]));
  }

  async function rollingUpgrade(round: Round): Promise<void> {
    for (const host of random.shuffle(cluster.hosts)) {
      await nextFault(round);
      if (cluster.hosts.some((one) => one.build === build)) await nextFault(round);
      await upgrade(round, host, build);
    }
  }

  const end = now() + options.minutes * 60_000;
  let previous: Round | undefined;
  for (let isLast = false; !isLast;) {
    await timed('fill', () => data.addKeys());
    const number = counts.rounds + 1;
    const isMixed = number === 1 && oldBuild !== undefined;
    const round = new Round(cluster, { number, seed, rate, isMixed });
    if (!isMixed) cluster.build = build;
    const clients: Promise<Settle>[] = [];
    for (const { start, startsFirst } of workloads) {
      clients.push(start(round));
      if (startsFirst) await clients.at(-1);
    }
    const faultsEnd = Math.min(end, now() + ROUND_MS);
    await sleep(CALM_MS);
    if (isMixed) await rollingUpgrade(round);
    const isChanged =
      !change || (await timed('changes', () => changeHosts(change, round, faults, data, log)));
    while (!change && now() < faultsEnd) await nextFault(round);

    round.endFaults();
    const recoveryBegin = now();
    const isHealthy = (await recover(round, clients, previous)) && isChanged;
    const seconds = Math.ceil((now() - recoveryBegin) / 1_000);
    isLast = !isHealthy || (number >= options.rounds && now() + CALM_MS >= end);
    // Only at the end, because a read can repair what the cluster would not have copied by itself.
    if (isLast) await timed('verify', () => data.verify(round.recorder));
    else data.addRound(round.history);
    cluster.recorder = new Recorder();
    previous = round;

    const { history } = round;
    const violations = checkHistory(history, options.ignored);
    counts.add(history, violations);
    counts.slowestRecoverySeconds = Math.max(counts.slowestRecoverySeconds, seconds);
    writeFileSync(join(out, 'counts.json'), JSON.stringify({ seed, ...counts }, null, 2));
    log(
      `round ${number}: ${round.hosts.length} hosts, ${history.operations.length} operations, ${violations.length} violations, recovery took ${seconds} s`,
    );
    if (violations.length > 0) {
      writeFileSync(join(out, `round-${number}.json`), JSON.stringify(history));
      log(formatViolations(history, violations));
    }
  }

  log(counts.format());
  const idle = counts.withoutSuccess(workloads.flatMap(({ needs }) => needs));
  if (idle.length > 0) log(`never succeeded: ${idle.join(', ')}`);
  const hasPassed = idle.length === 0 && Object.keys(counts.violations).length === 0;
  await Promise.all(cluster.hosts.map((host) => host.stop('SIGKILL')));
  destroy();
  process.off('exit', destroy);
  if (hasPassed) process.on('exit', () => rmSync(logs, { recursive: true }));
  return { hasPassed, counts };
}

/** Waits for the clients, and records the final state. @returns whether the cluster is healthy. */
async function recover(
  round: Round,
  clients: readonly Promise<Settle>[],
  previous: Round | undefined,
): Promise<boolean> {
  // A crash is already in the history. Restarting the daemon lets the other checks proceed.
  for (const host of round.hosts) host.start();
  const settles = await Promise.all(clients);
  await round.drain();
  const isHealthy = await round.eventually('all hosts are ready voters with one leader', () =>
    round.cluster.isHealthy(),
  );
  await settleFiles(round);
  if (previous) await revisitFiles(round, previous);
  await Promise.all(settles.map((settle) => settle()));
  return isHealthy;
}

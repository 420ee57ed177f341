/**
 * Seeds three hosts (`--hosts 3`) with a history of 2 million versions of one file (`--versions 2000000`), and starts
 * their daemons with a heap of 256 MB (`--heap-mb 256`). It then saves a snapshot, compacts the file
 * to half (`--keep N`), and purges the rest (`--only snapshot,compact,purge`), while a client keeps
 * signing. Each step reports its time, the daemons' CPU time and peak memory, and the signatures.
 * Exits with 1 if a step or a signature fails, or a daemon exits.
 * The full size needs about 6 GB of memory for seeding, and 10 GB of disk.
 */
import { randomUUID } from 'node:crypto';
import { rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { ClusterId } from '../src/base/brands.ts';
import { assert, errorText } from '../src/base/errors.ts';
import type { PurgeResponse } from '../src/schemas/purge-schemas.ts';
import { addressOfPath } from '../src/ucxl/file-paths.ts';
import { Cluster, until } from '../test/support/cluster.ts';
import { protect } from '../test/support/recovery.ts';
import { anonymousMb, cpuOf, statusMb } from './cpu.ts';
import { seedHistory } from './history-data.ts';
import { someOf, wholeNumberReader } from './options.ts';
import { quantiles, report, round, timed } from './stats.ts';
import { versionsOn } from './version-count.ts';

const { values } = parseArgs({
  options: {
    versions: { type: 'string', default: '2000000' },
    'heap-mb': { type: 'string', default: '256' },
    hosts: { type: 'string', default: '3' },
    keep: { type: 'string' },
    only: { type: 'string' },
  },
});
const whole = wholeNumberReader(values);
const count = whole('versions', 2);
const hosts = whole('hosts', 2);
const keep = values.keep === undefined ? Math.floor(count / 2) : whole('keep', 1);
const heapMb = whole('heap-mb', 64);
const steps = someOf('only', values.only, ['snapshot', 'compact', 'purge']);
const address = addressOfPath('bench/history');
const STEP_MS = 4 * 3_600_000;
const PAUSE_MS = 200;

const seconds = (ms: number): number => round(ms / 1_000, 1);

const cluster = await Cluster.start(hosts);
const { founder, nodes } = cluster;

/** Polls, and stops waiting if a daemon has exited. */
async function untilDone(what: string, isDone: () => Promise<boolean>): Promise<void> {
  const hasExited = (): boolean => nodes.some(({ running }) => !running);
  await until(what, async () => hasExited() || isDone(), STEP_MS, 1_000);
  assert(!hasExited(), 'all daemons are running');
}

const STEPS: Readonly<Record<(typeof steps)[number], () => Promise<object>>> = {
  async snapshot() {
    const file = join(cluster.home, 'lab.snap');
    const { files } = await founder.json<{ files: object }>(['snapshot', 'save', file]);
    const mb = round(statSync(file).size / 1e6, 1);
    rmSync(file);
    return { mb, files };
  },
  async compact() {
    const responseMs = await timed(() =>
      founder.post('/v1/records/compact', { address, keep }, STEP_MS),
    );
    // The record of the compaction counts too.
    await untilDone('every host has dropped the versions', async () =>
      (await Promise.all(nodes.map(versionsOn))).every((stored) => stored <= keep + 1),
    );
    return { response_s: seconds(responseMs), keep };
  },
  async purge() {
    const purge = () => founder.post<PurgeResponse>('/v1/records/purge', { address }, STEP_MS);
    const responseMs = await timed(async () => void (await purge()));
    await untilDone('every host has erased the contents', async () => {
      return (await purge()).pending.length === 0;
    });
    return { response_s: seconds(responseMs) };
  },
};

/** @returns whether the step and all signatures succeeded. */
async function measure(step: keyof typeof STEPS): Promise<boolean> {
  const failures: Record<string, number> = {};
  const latencies: number[] = [];
  let anonymous = 0;
  // This resets the kernel's record of the peak.
  for (const { pid } of nodes) writeFileSync(`/proc/${pid}/clear_refs`, '5');
  let isRunning = true;
  const signing = (async () => {
    for (let n = 0; isRunning; n++, await sleep(PAUSE_MS)) {
      const request = { key: 'signer', message: randomUUID(), encoding: 'utf8' };
      await timed(() => cluster.node(n % nodes.length).post('/v1/sign', request)).then(
        (ms) => latencies.push(ms),
        ({ code = 'unknown' }) => (failures[code] = (failures[code] ?? 0) + 1),
      );
    }
  })();
  const timer = setInterval(() => {
    anonymous = Math.max(anonymous, ...nodes.filter(({ running }) => running).map(anonymousMb));
  }, PAUSE_MS);
  const [begin, cpu] = [performance.now(), cpuOf(nodes)];
  const result = await STEPS[step]().catch((thrown) => ({ error: errorText(thrown) }));
  const elapsedMs = performance.now() - begin;
  clearInterval(timer);
  isRunning = false;
  await signing;
  const exited = nodes.filter(({ running }) => !running).map(({ name }) => name);
  report('long-history', {
    step,
    versions: count,
    seconds: seconds(elapsedMs),
    ...result,
    ...(exited.length > 0
      ? { exited }
      : {
          cpu_s: seconds(cpuOf(nodes) - cpu),
          peak_resident_mb: round(Math.max(...nodes.map(({ pid }) => statusMb(pid, 'VmHWM'))), 0),
          peak_anonymous_mb: round(anonymous, 0),
        }),
    signatures_ms: quantiles(latencies),
    failed_signatures: failures,
  });
  assert(exited.length === 0, 'all daemons are running');
  return !('error' in result) && Object.keys(failures).length === 0;
}

// Exiting kills the daemons.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(130));
let met = true;
try {
  const { clusterId } = await founder.get<{ clusterId: ClusterId }>('/v1/status');
  await protect(cluster);
  const key = { name: 'signer', suite: 'ed25519', threshold: 2, parties: hosts, guard: null };
  await founder.post('/v1/keys', key);
  await Promise.all(nodes.map((node) => node.kill('SIGTERM')));
  const seedMs = await timed(() => seedHistory(cluster, { clusterId, address, count }));
  report('long-history', { step: 'seed', versions: count, seconds: seconds(seedMs) });
  const env = { NODE_OPTIONS: `--max-old-space-size=${heapMb}` };
  const startMs = await timed(async () => {
    await Promise.all(nodes.map((node) => node.start(env)));
    await cluster.meshed();
  });
  const stored = await Promise.all(nodes.map(versionsOn));
  report('long-history', { step: 'start', stored, heap_mb: heapMb, seconds: seconds(startMs) });
  assert(
    stored.every((versions) => versions >= count),
    'every host has the history',
  );
  for (const step of steps) met = (await measure(step)) && met;
} finally {
  await cluster.stop();
}
report('long-history', { met });
process.exit(met ? 0 : 1);

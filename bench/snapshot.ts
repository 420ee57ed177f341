/**
 * Measures `snapshot save`, `verify` and `restore` on three freshly started daemons, with 100 keys
 * and 100 MB of files, and then with ten times both (`--keys 100 --megabytes 100 --file-kb 1000`).
 * A restore includes the daemon's first start, until every key is usable. Exits with 1 if a step
 * takes over 12 times as long, or a process exceeds 400 MiB.
 * CPU time is the sum of the command and the daemons that work for it.
 * Needs GNU time and about 6 GB of disk.
 */
import { rmSync, statSync } from 'node:fs';
import { loadavg } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { ClusterId } from '../src/base/brands.ts';
import { assert } from '../src/base/errors.ts';
import type { KeyView } from '../src/mpc/api/responses.ts';
import { Cluster, run, type TestNode, until } from '../test/support/cluster.ts';
import { protect } from '../test/support/recovery.ts';
import { cpuMs, statusMb } from './cpu.ts';
import { fillStores } from './snapshot-data.ts';
import { report, round, timed } from './stats.ts';

const { values } = parseArgs({
  options: {
    keys: { type: 'string', default: '100' },
    megabytes: { type: 'string', default: '100' },
    'file-kb': { type: 'string', default: '1000' },
  },
});
const FILE_BYTES = Number(values['file-kb']) * 1_000;
const TARGET = { ratio: 12, peak_mib: 400 };
const TIMEOUT_MS = 900_000;

const isUsable = ({ status }: KeyView): boolean => status === 'active';

/** Keys that were written to the store count as older than the recovery list. */
const isSealed = ({ redundancy }: KeyView): boolean =>
  redundancy?.protection?.state === 'needs-refresh';

/** Listing the keys costs the daemon CPU time, so the polling interval grows with their number. */
async function untilKeys(
  node: TestNode,
  count: number,
  test: (key: KeyView) => boolean,
): Promise<void> {
  const isDone = async (): Promise<boolean> =>
    (await node.get<KeyView[]>('/v1/keys')).filter(test).length === count;
  await until(`${test.name} for all keys of ${node.name}`, isDone, TIMEOUT_MS, 3 * count);
}

const cpuSeconds = (nodes: readonly TestNode[]): number =>
  nodes.reduce((sum, node) => sum + cpuMs(node), 0) / 1_000;

async function measure(
  scale: number,
): Promise<Record<'ms' | 'cpu' | 'peak', Record<string, number>>> {
  const keys = scale * Number(values.keys);
  const files = Math.round((scale * Number(values.megabytes) * 1e6) / FILE_BYTES);
  const ms: Record<string, number> = {};
  const cpu: Record<string, number> = {};
  const peak: Record<string, number> = {};
  const cluster = await Cluster.start(3);
  try {
    const { founder, nodes } = cluster;
    const lost = cluster.node(2);
    const { clusterId } = await founder.get<{ clusterId: ClusterId }>('/v1/status');
    const keyFile = (await protect(cluster)).get(lost.name) ?? '';
    await Promise.all(nodes.map((node) => node.kill('SIGTERM')));
    await fillStores(cluster, clusterId, { keys, files, fileBytes: FILE_BYTES });
    await Promise.all(nodes.map((node) => node.start()));
    await cluster.meshed();
    // Key generation includes the first sealing, so it is reported apart from the save.
    for (const node of nodes) await untilKeys(node, keys, isSealed);
    report('snapshot-setup', { keys, start_and_seal_cpu_s: round(cpuSeconds(nodes)) });

    const file = join(cluster.home, 'lab.snap');
    const step = async (node: TestNode, name: string, ...options: string[]): Promise<string> => {
      const command = [node.program, 'snapshot', name, file, '--json', ...options];
      const daemons = name === 'save' ? nodes : [];
      const before = cpuSeconds(daemons);
      const ran = await run('time', ['-f', '%U %S %M', ...command], { env: node.env });
      if (ran.code !== 0) throw new Error(`${name} failed: ${ran.stderr}`);
      ms[name] = round(ran.elapsedMs, 0);
      const [user = NaN, system = NaN, kib = NaN] = ran.stderr
        .trim()
        .split(/\s/)
        .slice(-3)
        .map(Number);
      cpu[name] = round(user + system + cpuSeconds(daemons) - before);
      peak[name] = round(kib / 1_024, 0);
      report('snapshot-command', {
        keys,
        name,
        ms: ms[name],
        cpu_s: cpu[name],
        peak_mib: peak[name],
      });
      return ran.stdout;
    };
    const peakOf = ({ pid }: TestNode): number => round(statusMb(pid, 'VmHWM'), 0);
    const saved = JSON.parse(await step(founder, 'save'));
    assert(saved.keys === keys && saved.files.addresses === files, 'everything was saved');
    await step(lost, 'verify', '-i', keyFile);

    peak[lost.name] = peakOf(lost);
    await lost.kill();
    rmSync(lost.dataDir, { recursive: true });
    await step(lost, 'restore', '-i', keyFile);
    const cpuBefore = cpuSeconds(nodes.filter((node) => node !== lost));
    const startMs = await timed(async () => {
      await lost.start();
      await untilKeys(lost, keys, isUsable);
    });
    ms.restore = round((ms.restore ?? 0) + startMs, 0);
    cpu.restore = round((cpu.restore ?? 0) + cpuSeconds(nodes) - cpuBefore);
    for (const node of nodes) peak[node === lost ? 'restored' : node.name] = peakOf(node);
    const sizes = { keys, files, snapshot_mb: round(statSync(file).size / 1e6) };
    report('snapshot', {
      ...sizes,
      ms,
      cpu_s: cpu,
      first_start_ms: round(startMs, 0),
      peak_mib: peak,
      load: round(loadavg()[0] ?? 0, 1),
    });
    return { ms, cpu, peak };
  } finally {
    await cluster.stop();
  }
}

const [small, large] = [await measure(1), await measure(10)];
const ratios = (of: 'ms' | 'cpu'): [string, number][] =>
  Object.entries(large[of]).map(([step, time]) => [step, round(time / (small[of][step] ?? 0))]);
const peak = Math.max(...Object.values(small.peak), ...Object.values(large.peak));
const met = peak <= TARGET.peak_mib && ratios('ms').every(([, ratio]) => ratio <= TARGET.ratio);
report('snapshot-growth', {
  ratio: Object.fromEntries(ratios('ms')),
  cpu_ratio: Object.fromEntries(ratios('cpu')),
  peak_mib: peak,
  target: TARGET,
  met,
});
process.exit(met ? 0 : 1);

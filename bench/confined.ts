/**
 * Generates a key and makes `--signatures N` signatures on three hosts, each limited to 256 MiB of
 * memory and half a CPU. Needs root and cgroups v1 or v2.
 */
import { existsSync, mkdirSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Cluster, type TestNode } from '../test/support/cluster.ts';
import { statusMb } from './cpu.ts';
import { createKey, signMany } from './signing.ts';
import { quantiles, report, round, timed } from './stats.ts';

const { values } = parseArgs({ options: { signatures: { type: 'string', default: '1000' } } });

const ROOT = '/sys/fs/cgroup';
const MEMORY = `${256 * 1_048_576}`;
const HOSTS = 3;
const BOUND_MS = 600_000;

/** The cgroup files to write and their values. Their folders must be created first. */
const LIMITS: readonly (readonly [folder: string, file: string, value: string])[] = existsSync(
  join(ROOT, 'cgroup.controllers'),
)
  ? [
      ['', 'memory.max', MEMORY],
      ['', 'cpu.max', '50000 100000'],
    ]
  : [
      ['memory', 'memory.limit_in_bytes', MEMORY],
      ['cpu', 'cpu.cfs_quota_us', '50000'],
    ];

const foldersOf = (i: number): readonly string[] => [
  ...new Set(LIMITS.map(([folder]) => join(ROOT, folder, `bzzz-bench-${process.pid}-${i}`))),
];

/** Creates the cgroups for host `i` and returns a command prefix that runs a command in them. */
function confine(i: number): readonly string[] {
  for (const folder of foldersOf(i)) mkdirSync(folder);
  for (const [folder, file, value] of LIMITS) {
    writeFileSync(join(ROOT, folder, `bzzz-bench-${process.pid}-${i}`, file), value);
  }
  const enter = foldersOf(i).map((folder) => `echo $$ >${folder}/cgroup.procs`);
  return ['sh', '-c', `${enter.join(' && ')} && exec "$@"`, 'confined'];
}

/** Returns a process's peak resident memory in MB. */
const peakMb = ({ pid }: TestNode): number => statusMb(pid, 'VmHWM');

let cluster: Cluster | undefined;
try {
  cluster = await Cluster.start(HOSTS, {}, (i) => ({
    prefix: confine(i),
    listen: `/ip4/127.0.0.1/tcp/${4_760 + i}`,
  }));
  const target = cluster.node(0);
  let key = '';
  const keyMs = await timed(async () => {
    key = await createKey(target, 'ed25519', 2, HOSTS);
  });
  const total = Number(values.signatures);
  const { latencies, signed, errors, ms } = await signMany(target, key, total, 8, BOUND_MS);
  report('confined', {
    keyMs: Math.round(keyMs),
    signed,
    errors,
    seconds: round(ms / 1_000, 1),
    latencyMs: quantiles(latencies),
    peakMb: Math.round(Math.max(...cluster.nodes.map(peakMb))),
  });
} finally {
  await cluster?.stop();
  for (let i = 0; i < HOSTS; i++) for (const folder of foldersOf(i)) rmdirSync(folder);
}

/**
 * Measures large files on three hosts. Name the scenarios to run; the default is both.
 *
 * - `cpu`: CPU time per MB of `put`, summed over the daemons and the command, against an earlier
 *   version. `--old CHECKOUT` names a built checkout, and defaults to 0.3, the target's baseline.
 *   `--mib N` is the size of each file (60), and `--rounds N` their number (4).
 * - `memory`: writes one file, kills the writer and reads the file on another host. It reports each
 *   process's peak memory. `--memory-mib N` is the size (1024), and `--encrypt` encrypts the file.
 *   It needs five times that space in $TMPDIR, which should be on a disk.
 */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createReadStream, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { bzzzPath, Cluster, type TestNode, until } from '../test/support/cluster.ts';
import { MIB, watchMemory, writeNoise } from '../test/support/large-file.ts';
import { commitOf, openOldRelease } from '../test/support/old-release.ts';
import { childrenCpuMs, cpuMs, statusMb } from './cpu.ts';
import { report, round } from './stats.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    old: { type: 'string' },
    mib: { type: 'string', default: '60' },
    rounds: { type: 'string', default: '4' },
    'memory-mib': { type: 'string', default: '1024' },
    encrypt: { type: 'boolean', default: false },
  },
});
const dir = mkdtempSync(join(tmpdir(), 'bzzz-large-'));
const file = join(dir, 'file');

async function command(node: TestNode, args: readonly string[]) {
  const begun = performance.now();
  const env = { PATH: process.env.PATH, ...node.env };
  const child = spawn(node.program, args, { env, stdio: ['ignore', 'ignore', 'inherit'] });
  const watched = watchMemory([child.pid ?? 0]);
  const [code] = await once(child, 'exit');
  const [peak = 0] = watched();
  if (code !== 0) throw new Error(`bzzz ${args.join(' ')} exited with ${code}`);
  return { seconds: round((performance.now() - begun) / 1_000, 1), peak_mib: round(peak, 0) };
}

/** Returns when every host has a replica. */
async function put({ founder, nodes }: Cluster, path: string, ...options: string[]) {
  const cost = await command(founder, ['put', path, '--file', file, '--ack', 'quorum', ...options]);
  const query = new URLSearchParams({ address: path });
  for (const node of nodes) {
    const isHere = async (): Promise<boolean> =>
      (await node.get<{ source: string }>(`/v1/records/resolve?${query}`)).source === 'local';
    await until(`${node.name} has a replica`, isHere, 600_000);
  }
  return cost;
}

const addressOf = (name: number): string => `ucxl://shared:bench@lab:large/${name}`;

async function cpu(): Promise<void> {
  const size = Number(values.mib) * MIB;
  const rounds = Number(values.rounds);
  const release = values.old === undefined ? openOldRelease(commitOf('0.3.0')) : undefined;
  const clusters: Cluster[] = [];
  try {
    for (const program of [bzzzPath, release?.program ?? join(values.old ?? '', 'bin/bzzz')]) {
      clusters.push(await Cluster.start(3, {}, undefined, program));
    }
    const spent = clusters.map((cluster) => ({ cluster, ms: 0 }));
    for (let i = 0; i < rounds; i++) {
      writeNoise(file, size, String(i));
      for (const one of spent) {
        const total = (): number =>
          one.cluster.nodes.reduce((sum, node) => sum + cpuMs(node), childrenCpuMs());
        const before = total();
        await put(one.cluster, addressOf(i));
        one.ms += total() - before;
      }
    }
    const [now = 0, old = 0] = spent.map(({ ms }) => ms / ((rounds * size) / 1e6));
    const ratio = round(now / old);
    report('CPU time of a put, ms per MB', {
      now: round(now),
      old: round(old),
      ratio,
      target: 0.5,
    });
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.stop()));
  }
}

async function hashOf(path: string): Promise<string> {
  const hash = createHash('sha256');
  for await (const part of createReadStream(path)) hash.update(part);
  return hash.digest('hex');
}

async function memory(): Promise<void> {
  const mib = Number(values['memory-mib']);
  const cluster = await Cluster.start(3);
  try {
    const [writer, reader, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
    const peakOf = ({ pid }: TestNode): number => round(statusMb(pid, 'VmHWM'), 0);
    writeNoise(file, mib * MIB, 'memory');
    const written = await put(cluster, addressOf(0), '--for', values.encrypt ? reader.name : 'all');
    const writerPeak = peakOf(writer);
    await writer.kill();
    const copy = join(dir, 'copy');
    const read = await command(reader, ['get', addressOf(0), '--out', copy]);
    if ((await hashOf(copy)) !== (await hashOf(file))) throw new Error('the copy differs');
    report(`${mib} MiB, read after the writer is killed`, {
      put: written,
      get: read,
      daemons_peak_mib: [writerPeak, peakOf(reader), peakOf(third)],
      target_mib: 400,
    });
  } finally {
    await cluster.stop();
  }
}

const SCENARIOS = new Map(Object.entries({ cpu, memory }));
try {
  for (const name of positionals.length > 0 ? positionals : SCENARIOS.keys()) {
    const scenario = SCENARIOS.get(name);
    if (scenario === undefined) throw new Error(`unknown scenario ${name}: specify cpu or memory`);
    await scenario();
  }
} finally {
  rmSync(dir, { recursive: true, force: true });
}

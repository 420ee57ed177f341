/**
 * Measures large files on three hosts. Name the scenarios to run; the default is all.
 *
 * - `cpu`: CPU time to store a file and to read it, summed over the daemons and the commands, against
 *   kubo. It also reads the files after a restart, when no block has a fingerprint yet. `--mib N` is
 *   the size (256). It needs root, and `ipfs` on the PATH.
 * - `latency`: time to store 64 MiB at a round-trip time of `--rtt MS` (100), against the previous
 *   release. It needs root and python3.
 * - `memory`: writes one file, kills the writer and reads the file on another host. It reports each
 *   process's peak memory, against the previous release. `--memory-mib N` is the size (1024), and
 *   `--encrypt` encrypts the file. It needs five times that space in $TMPDIR, which should be on a disk.
 *
 * `--rounds N` is the number of turns in the first two (3). `--old CHECKOUT` names a built checkout of
 * the release, which is otherwise built from the git history.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createReadStream, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { bzzzPath, Cluster, type TestNode, until } from '../test/support/cluster.ts';
import { MIB, watchMemory, writeNoise } from '../test/support/large-file.ts';
import { openOldRelease } from '../test/support/old-release.ts';
import { childrenCpuMs, cpuOf, type Processes, statusMb } from './cpu.ts';
import { startDelayLine } from './delay-line.ts';
import { interleave } from './interleave.ts';
import { Kubo } from './kubo.ts';
import { wholeNumberReader } from './options.ts';
import { mean, ratioOfMeans, report, round, timed } from './stats.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    old: { type: 'string' },
    mib: { type: 'string', default: '256' },
    rtt: { type: 'string', default: '100' },
    rounds: { type: 'string', default: '3' },
    'memory-mib': { type: 'string', default: '1024' },
    encrypt: { type: 'boolean', default: false },
  },
});
const wholeNumber = wholeNumberReader(values);
const rounds = wholeNumber('rounds', 2);
const dir = mkdtempSync(join(tmpdir(), 'bzzz-large-'));
const file = join(dir, 'file');
const copy = join(dir, 'copy');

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

const releaseProgram = (): string =>
  values.old === undefined ? openOldRelease().program : resolve(values.old, 'bin/bzzz');

function compare(what: string, ours: readonly number[], reference: readonly number[]): void {
  const [bzzz_s, reference_s] = [ours, reference].map((ms) => round(mean(ms) / 1_000));
  report(what, { bzzz_s, reference_s, ...ratioOfMeans(ours, reference) });
}

/** Includes the work that the daemons defer. */
async function cpuMsOf(daemons: Processes, work: () => Promise<unknown>): Promise<number> {
  const before = cpuOf(daemons) + childrenCpuMs();
  await work();
  await sleep(3_000);
  return cpuOf(daemons) + childrenCpuMs() - before;
}

async function cpu(): Promise<void> {
  const mib = wholeNumber('mib', 1);
  await using cleanup = new AsyncDisposableStack();
  const kubo = cleanup.use(new Kubo(dir));
  await kubo.start(3);
  const cluster = cleanup.adopt(await Cluster.start(3), (one) => one.stop());
  const reader = cluster.node(1);
  const turns: Record<'put' | 'add' | 'get' | 'cat' | 'cold', number>[] = [];
  for (let i = 0; i < rounds; i++) {
    writeNoise(file, mib * MIB, String(i));
    const hash = await hashOf(file);
    const read = async (daemons: Processes, work: () => Promise<unknown>): Promise<number> => {
      const ms = await cpuMsOf(daemons, work);
      assert.equal(await hashOf(copy), hash);
      rmSync(copy);
      return ms;
    };
    const get = () =>
      read(cluster.nodes, () => command(reader, ['get', addressOf(i), '--out', copy]));
    let cid = '';
    const warm = {
      put: await cpuMsOf(cluster.nodes, () => put(cluster, addressOf(i))),
      add: await cpuMsOf(kubo.processes, async () => (cid = await kubo.put(file))),
      get: await get(),
      cat: await read(kubo.processes, () => kubo.run(1, 'get', cid, '--output', copy)),
    };
    await reader.kill();
    await reader.start();
    await cluster.meshed();
    // Let the repair pass that follows a restart end.
    await sleep(8_000);
    turns.push({ ...warm, cold: await get() });
  }
  const column = (name: keyof (typeof turns)[number]): number[] => turns.map((turn) => turn[name]);
  compare(`CPU time to store ${mib} MiB, against kubo`, column('put'), column('add'));
  compare('CPU time to read it', column('get'), column('cat'));
  compare('CPU time to read it after a restart', column('cold'), column('cat'));
}

async function latency(): Promise<void> {
  const rtt = wholeNumber('rtt', 1);
  await using cleanup = new AsyncDisposableStack();
  const { launch } = cleanup.use(await startDelayLine(rtt));
  const start = async (program: string): Promise<Cluster> =>
    cleanup.adopt(await Cluster.start(3, {}, launch, program), (one) => one.stop());
  const [ours, release] = [await start(bzzzPath), await start(releaseProgram())];
  const times = await interleave([ours, release], rounds, async (cluster, turn) => {
    writeNoise(file, 64 * MIB, String(turn));
    return [await timed(async () => void (await put(cluster, addressOf(turn))))];
  });
  compare(
    `Time to store 64 MiB at ${rtt} ms, against the previous release`,
    times.get(ours)!,
    times.get(release)!,
  );
}

async function hashOf(path: string): Promise<string> {
  const hash = createHash('sha256');
  for await (const part of createReadStream(path)) hash.update(part);
  return hash.digest('hex');
}

async function peaksOf(program: string) {
  const cluster = await Cluster.start(3, {}, undefined, program);
  try {
    const [writer, reader, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
    const peakOf = ({ pid }: TestNode): number => round(statusMb(pid, 'VmHWM'), 0);
    const written = await put(cluster, addressOf(0), '--for', values.encrypt ? reader.name : 'all');
    const writerPeak = peakOf(writer);
    await writer.kill();
    const read = await command(reader, ['get', addressOf(0), '--out', copy]);
    if ((await hashOf(copy)) !== (await hashOf(file))) throw new Error('the copy differs');
    return {
      put: written,
      get: read,
      daemons_peak_mib: [writerPeak, peakOf(reader), peakOf(third)],
    };
  } finally {
    await cluster.stop();
  }
}

async function memory(): Promise<void> {
  const mib = wholeNumber('memory-mib', 1);
  writeNoise(file, mib * MIB, 'memory');
  const [bzzz, release] = [await peaksOf(bzzzPath), await peaksOf(releaseProgram())];
  const ratio = round(Math.max(...bzzz.daemons_peak_mib) / Math.max(...release.daemons_peak_mib));
  report(`${mib} MiB, read after the writer is killed`, { bzzz, release, ratio });
}

const SCENARIOS = new Map(Object.entries({ cpu, latency, memory }));
try {
  for (const name of positionals.length > 0 ? positionals : SCENARIOS.keys()) {
    const scenario = SCENARIOS.get(name);
    if (scenario === undefined)
      throw new Error(`unknown scenario ${name}: specify cpu, latency or memory`);
    await scenario();
  }
} finally {
  rmSync(dir, { recursive: true, force: true });
}

/** Starts and grows a cluster of many daemons on one machine. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { bzzzPath, Cluster, type TestNode, until } from '../test/support/cluster.ts';
import { cpuMs } from './cpu.ts';
import { round, timed } from './stats.ts';

/** @param checkout a built checkout of the release to run. The default is this one. */
export function startFounder(checkout: string | undefined): Promise<Cluster> {
  const program = checkout === undefined ? bzzzPath : resolve(checkout, 'bin/bzzz');
  if (!existsSync(program))
    throw new Error(`--program takes a checkout, but ${program} is missing`);
  return Cluster.start(1, {}, undefined, program);
}

/**
 * Waits for one host at a time, because polling all of them would slow a large cluster down.
 * @param timeout in seconds.
 */
export async function waitForMesh(nodes: readonly TestNode[], timeout: number): Promise<void> {
  const deadline = performance.now() + timeout * 1_000;
  // The newest hosts finish last.
  for (const node of nodes.toReversed()) {
    let seen = 0;
    const seesAll = async (): Promise<boolean> => {
      const peers = await node.get<{ connected: boolean; ready: boolean }[]>('/v1/peers');
      seen = peers.filter((peer) => peer.connected && peer.ready).length;
      return seen === nodes.length - 1;
    };
    const what = (): string =>
      node.running
        ? `${node.name} sees ${seen} of ${nodes.length - 1} hosts`
        : `${node.name} ended`;
    await until(what, seesAll, Math.round(deadline - performance.now()), 20 * nodes.length);
  }
}

/**
 * Adds `wave` hosts at a time until there are `size`.
 * @param timeout for each wave, in seconds.
 */
export async function grow(cluster: Cluster, size: number, wave: number, timeout: number) {
  const { founder, nodes } = cluster;
  const added = size - nodes.length;
  const totalCpuMs = (): number =>
    nodes.reduce((sum, node) => sum + (node.running ? cpuMs(node) : 0), 0);
  const [cpuBefore, termBefore] = [totalCpuMs(), await highestTerm(nodes)];
  let ms = 0;
  while (nodes.length < size) {
    const joining: TestNode[] = [];
    while (joining.length < wave && nodes.length < size) {
      const { invitation } = await founder.post<{ invitation: string }>('/v1/invitations');
      joining.push(await cluster.enlist(invitation));
    }
    const waveMs = await timed(async () => {
      for (const node of joining) node.spawn();
      await waitForMesh(nodes, timeout);
    });
    ms += waveMs;
    process.stderr.write(`${nodes.length} hosts meshed in ${round(waveMs / 1_000, 1)} s\n`);
  }
  return {
    added,
    seconds: round(ms / 1_000, 1),
    cpu_seconds_of_all_hosts: round((totalCpuMs() - cpuBefore) / 1_000, 1),
    elections: (await highestTerm(nodes)) - termBefore,
  };
}

export async function highestTerm([node]: readonly TestNode[]): Promise<number> {
  const own = await node?.get<{ term: number | null }>('/v1/status');
  const peers = (await node?.get<{ term: number | null }[]>('/v1/peers')) ?? [];
  // A founder that has just started is about to win term 1.
  return Math.max(1, own?.term ?? 0, ...peers.map(({ term }) => term ?? 0));
}

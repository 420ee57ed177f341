/**
 * All hosts restart together after a power cut, while a laptop on the LAN poses as 300 non-members.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Cluster, projectRoot, type TestNode } from '../support/cluster.ts';
import { Lan, lanMissing } from '../support/netns.ts';

const missing = lanMissing();
if (missing !== undefined) console.warn(`skipped: the power cut: ${missing}`);

const HOSTS = 5;
const NON_MEMBERS = 300;
/** Dedicated hosts need ten seconds. Here, all hosts and the laptop share two cores. */
const MAX_MS = 30_000;

describe.skipIf(missing !== undefined)('after a power cut', () => {
  let lan: Lan;
  let cluster: Cluster;
  let laptop: ChildProcess | undefined;

  beforeAll(async () => {
    lan = new Lan(HOSTS + 1);
    cluster = await Cluster.start(HOSTS, {}, (i) => lan.place(i));
  });
  afterAll(async () => {
    laptop?.kill('SIGKILL');
    await cluster?.stop();
    lan?.remove();
  });

  /** Kills and restarts `nodes`. Returns the time until all members are connected, in ms. */
  async function restart(nodes: readonly TestNode[]): Promise<number> {
    await Promise.all(nodes.map((node) => node.kill('SIGKILL')));
    const since = performance.now();
    await Promise.all(nodes.map((node) => node.start()));
    await cluster.meshed(MAX_MS);
    return Math.round(performance.now() - since);
  }

  it('members reconnect promptly, despite a flood of non-members', async () => {
    const quietMs = await restart(cluster.nodes);
    const program = join(projectRoot, 'test/support/crowd/non-members.ts');
    const listenAddresses = cluster.nodes.map((_, i) => lan.place(i).listen);
    const inside = [process.execPath, program, `${NON_MEMBERS}`, ...listenAddresses];
    const [command = '', ...args] = [...lan.place(HOSTS).prefix, ...inside];
    laptop = spawn(command, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    await once(laptop.stdout as NonNullable<ChildProcess['stdout']>, 'data');
    const crowdedMs = await restart(cluster.nodes);
    // By the time this host restarts, non-members fill every connection slot open to them.
    const lateMs = await restart(cluster.nodes.slice(-1));
    const all = { quietMs, crowdedMs, lateMs };
    console.log(JSON.stringify({ test: 'power cut', strangers: NON_MEMBERS, ...all }));
    expect(laptop.exitCode, 'the strangers are still there').toBeNull();
  });
});

/** After a power cut all hosts start at once, and a laptop on the LAN wants in three hundred times. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Cluster, projectRoot, type TestNode } from '../support/cluster.ts';
import { Lan, lanMissing } from '../support/netns.ts';

const missing = lanMissing();
if (missing !== undefined) console.warn(`skipped: the power cut: ${missing}`);

const HOSTS = 5;
const STRANGERS = 300;
/** Ten seconds on hosts of their own; here all of them and the laptop share two cores. */
const MOST_MS = 30_000;

describe.skipIf(missing !== undefined)('a power cut', () => {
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

  /** Ms from the start of these, killed before, until all members are connected. */
  async function restart(nodes: readonly TestNode[]): Promise<number> {
    await Promise.all(nodes.map((node) => node.kill('SIGKILL')));
    const since = performance.now();
    await Promise.all(nodes.map((node) => node.start()));
    await cluster.meshed(MOST_MS);
    return Math.round(performance.now() - since);
  }

  it('is over for members as soon as they are up, whoever else is at the door', async () => {
    const quietMs = await restart(cluster.nodes);
    const program = join(projectRoot, 'test/support/crowd/non-members.ts');
    const doors = cluster.nodes.map((_, i) => lan.place(i).listen);
    const inside = [process.execPath, program, `${STRANGERS}`, ...doors];
    const [command = '', ...args] = [...lan.place(HOSTS).prefix, ...inside];
    laptop = spawn(command, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    await once(laptop.stdout as NonNullable<ChildProcess['stdout']>, 'data');
    const crowdedMs = await restart(cluster.nodes);
    // The strangers have all places that they get by the time this one comes.
    const lateMs = await restart(cluster.nodes.slice(-1));
    const all = { quietMs, crowdedMs, lateMs };
    console.log(JSON.stringify({ test: 'power cut', strangers: STRANGERS, ...all }));
    expect(laptop.exitCode, 'the strangers are still there').toBeNull();
  });
});

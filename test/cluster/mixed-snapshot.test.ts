/** Snapshots that are saved during a rolling upgrade restore with this version. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { untilActive } from '../support/active-key.ts';
import { bzzzPath, Cluster, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { oldReleaseMissing, openOldRelease } from '../support/old-release.ts';

it.skipIf(oldReleaseMissing())(
  'restores the hosts of both releases from the snapshot of either',
  async () => {
    const env = { BZZZ_SNAPSHOT_DIR: 'off', BZZZ_HTTP_LISTEN: '127.0.0.1:0' };
    const cluster = await Cluster.start(2, env, undefined, openOldRelease().program);
    onTestFinished(() => cluster.stop());
    const [old, upgraded] = [cluster.node(0), cluster.node(1)];
    const at = (name: string): string => join(cluster.home, name);
    await type(old, `bzzz recovery keygen n1 n2 --out-dir ${at('keys')} >${at('hosts.txt')}`);
    for (const node of cluster.nodes) await node.json(['recovery', 'set', at('hosts.txt')]);
    await old.json(['key', 'create', 'main', '--threshold', '2', '--parties', '2']);
    await untilActive(cluster.nodes, 'main');
    await old.json(['token', 'create', '--name', 'vault', '--may', 'decrypt:*']);
    await upgraded.kill('SIGTERM');
    upgraded.program = bzzzPath;
    await upgraded.start();
    await cluster.meshed();

    for (const node of cluster.nodes) {
      // The previous release counts an upgraded holder only if it can decode its receipt.
      await until('a complete snapshot', () =>
        node.json(['snapshot', 'save', at(`${node.name}.snap`)]),
      );
    }
    const options = ['--recovery-list', at('hosts.txt'), '--hosts', 'n1,n2', '--yes', 'lab'];
    // As in the manual, all hosts get the same snapshot. It has only the addresses of its saver's peers.
    for (const file of ['n1.snap', 'n2.snap']) {
      await Promise.all(cluster.nodes.map((node) => node.kill()));
      for (const host of cluster.nodes) {
        rmSync(host.dataDir, { recursive: true });
        host.program = bzzzPath;
        const key = at(`keys/${host.name}.key`);
        await host.json(['snapshot', 'restore', at(file), '-i', key, ...options]);
      }
      await Promise.all(cluster.nodes.map((node) => node.start()));
      const sign = () => old.json(['sign', 'main', '--message', file]);
      await until(`the key from ${file} signs`, sign, 60_000, 500);
      expect((await old.cli(['token', 'ls'])).stdout, file).toMatch(/vault.*decrypt:\*/);
    }
  },
);

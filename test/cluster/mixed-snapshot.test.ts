/** Snapshots that are saved during a rolling upgrade restore with this version. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { untilActive } from '../support/active-key.ts';
import { bzzzPath, Cluster, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { oldReleaseMissing, openOldRelease } from '../support/old-release.ts';

it.skipIf(oldReleaseMissing())(
  'restores a host of each release from a snapshot of the other',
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
    const restore = async (host: typeof old, file: string): Promise<void> => {
      await host.kill();
      rmSync(host.dataDir, { recursive: true });
      host.program = bzzzPath;
      const key = ['-i', at(`keys/${host.name}.key`), '--recovery-list', at('hosts.txt')];
      await host.json([
        'snapshot',
        'restore',
        at(file),
        ...key,
        '--hosts',
        'n1,n2',
        '--yes',
        'lab',
      ]);
    };
    await restore(upgraded, 'n1.snap');
    await restore(old, 'n2.snap');
    await Promise.all(cluster.nodes.map((node) => node.start()));
    await until('the key signs', () => old.json(['sign', 'main', '--message', 'restored']));
    expect((await old.cli(['token', 'ls'])).stdout).toMatch(/vault.*decrypt:\*/);
  },
);

/** Large files in a cluster with the previous release, and the way back from block files. */
import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { bzzzPath, Cluster, type TestNode } from '../support/cluster.ts';
import { oldReleaseMissing, openOldRelease } from '../support/old-release.ts';
import { LONG_TIMEOUTS } from '../support/records.ts';

const formatOf = ({ dataDir }: TestNode): Promise<string> =>
  readFile(join(dataDir, 'format'), 'utf8');

it.skipIf(oldReleaseMissing() !== undefined)(
  'keeps large files through an upgrade, a mixed cluster and a downgrade',
  async () => {
    const old = openOldRelease();
    onTestFinished(() => old.remove());
    const cluster = await Cluster.start(2, LONG_TIMEOUTS, undefined, old.program);
    onTestFinished(() => cluster.stop());
    const [a, b] = [cluster.node(0), cluster.node(1)];
    const files = new Map<string, string>();
    const put = async (node: TestNode, size: number): Promise<void> => {
      const text = randomBytes(size / 2).toString('hex');
      const address = `ucxl://shared:files@lab:root/${files.size}`;
      const { holders } = await node.json<{ holders: string[] }>(['put', address, '-'], text);
      expect(holders).toHaveLength(2);
      files.set(address, text);
    };
    const readsAll = async (node: TestNode): Promise<void> => {
      for (const [address, text] of files) {
        expect((await node.cli(['get', address])).stdout === text, address).toBe(true);
      }
    };
    const restart = async (program: string, env = {}): Promise<void> => {
      await a.kill('SIGTERM');
      a.program = program;
      await a.start(env);
    };

    await put(a, 1_500_000);
    await restart(bzzzPath);
    await cluster.meshed();
    await put(a, 65_536);
    expect(await formatOf(a)).toBe('bzzz-data 2\n');
    await put(a, 5_000_000);
    await put(b, 5_000_000);
    expect(await formatOf(a)).toBe('bzzz-data 3\n');

    // From here on, the host has only its own disk.
    await b.kill('SIGTERM');
    await readsAll(a);
    await restart(bzzzPath, { BZZZ_STORAGE_BLOCK_FILES: 'false' });
    expect(await formatOf(a)).toBe('bzzz-data 2\n');
    await restart(old.program);
    await readsAll(a);
  },
  600_000,
);

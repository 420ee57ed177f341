/** Large files that release 0.3 stored in its database, and the way back from block files. */
import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { bzzzPath, Cluster, type TestNode } from '../support/cluster.ts';
import { commitOf, oldReleaseMissing, openOldRelease } from '../support/old-release.ts';
import { LONG_TIMEOUTS } from '../support/records.ts';

const formatOf = ({ dataDir }: TestNode): Promise<string> =>
  readFile(join(dataDir, 'format'), 'utf8');

const RELEASE = commitOf('0.3.0');

it.skipIf(oldReleaseMissing(RELEASE) !== undefined)(
  'keeps large files through an upgrade from 0.3 and a downgrade',
  async () => {
    const old = openOldRelease(RELEASE);
    const cluster = await Cluster.start(1, LONG_TIMEOUTS, undefined, old.program);
    onTestFinished(() => cluster.stop());
    const a = cluster.founder;
    const files = new Map<string, string>();
    const put = async (node: TestNode, size: number): Promise<void> => {
      const text = randomBytes(size / 2).toString('hex');
      const address = `ucxl://shared:files@lab:root/${files.size}`;
      await node.json(['put', address, '-'], text);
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
    await put(a, 65_536);
    expect(await formatOf(a)).toBe('bzzz-data 2\n');
    await put(a, 5_000_000);
    expect(await formatOf(a)).toBe('bzzz-data 3\n');

    await readsAll(a);
    await restart(bzzzPath, { BZZZ_STORAGE_BLOCK_FILES: 'false' });
    expect(await formatOf(a)).toBe('bzzz-data 2\n');
    await restart(old.program);
    await readsAll(a);
  },
  600_000,
);

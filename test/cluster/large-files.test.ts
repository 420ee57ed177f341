/** Content just over 64 MiB on real daemons. The tests are consecutive stages of one cluster. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { MIB, writeNoise } from '../support/large-file.ts';
import { protect } from '../support/recovery.ts';

let cluster: Cluster;
let file: string;

beforeAll(async () => {
  cluster = await Cluster.start(3);
  file = join(cluster.home, 'film');
  writeNoise(file, 67 * MIB + 5, 'film');
});
afterAll(() => cluster?.stop());

async function expectCopy(node: TestNode, path: string): Promise<void> {
  const copy = join(cluster.home, 'copy');
  expect(await node.cli(['get', path, '--out', copy])).toMatchObject({ code: 0, stderr: '' });
  expect((await readFile(copy)).equals(await readFile(file))).toBe(true);
}

it('is encrypted from a pipe, and is readable after the writer is killed', async () => {
  const [writer, reader] = [cluster.node(2), cluster.node(1)];
  const args = ['put', 'films/a', '-', '--for', reader.name, '--ack', 'quorum'];
  await writer.json(args, await readFile(file));
  await writer.kill();
  await until('the version arrives', () => reader.json(['resolve', 'films/a']));
  await expectCopy(reader, 'films/a');
  await writer.start();
});

it('is saved in a snapshot', async () => {
  await protect(cluster);
  const snapshot = join(cluster.home, 'lab.snap');
  await cluster.founder.json(['snapshot', 'save', snapshot]);
  const verified = await cluster.founder.json(['snapshot', 'verify', snapshot]);
  expect(verified).toMatchObject({ files: { contents: 1, missing: 0 } });
});

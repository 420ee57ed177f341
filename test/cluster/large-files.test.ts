/** Content just over 64 MiB on real daemons. The tests are consecutive stages of one cluster. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { MIB, writeNoise } from '../support/large-file.ts';
import { oldReleaseMissing, openOldRelease } from '../support/old-release.ts';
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

describe.skipIf(oldReleaseMissing() !== undefined)('with a host of release 0.3', () => {
  it('is refused, and the old host still exchanges other files', async () => {
    const release = openOldRelease();
    const { founder } = cluster;
    const { invitation } = await founder.json<{ invitation: string }>(['invite']);
    const old = await cluster.create();
    try {
      old.program = release.program;
      await old.json(['join', invitation]);
      await old.start();
      old.peerId = (await old.json<{ peerId: string }>(['status'])).peerId;
      await cluster.meshed();
      await old.json(['put', 'notes/old', '-', '--ack', 'quorum'], 'old');
      await founder.json(['put', 'notes/new', '-', '--ack', 'quorum'], 'new');
      await until('the old host is in sync', async () => {
        return !(await old.json<{ stale: boolean }>(['resolve', 'notes/new'])).stale;
      });
      expect((await old.cli(['get', 'films/a'])).code).toBe(4);
      expect(await founder.cli(['put', 'films/b', '--file', file])).toMatchObject({
        code: 2,
        stderr: expect.stringContaining(`too large for release 0.3 on ${old.name}`),
      });
    } finally {
      await old.kill();
      release.remove();
    }
  });
});

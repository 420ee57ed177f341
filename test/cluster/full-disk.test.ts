/** A member with a full disk refuses writes and keeps serving everything else. */
import { mkdirSync, statfsSync, unlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { toBzzzError } from '../../src/base/errors.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { mountDisk, unmountDisk, whyNoDisk } from '../support/small-disk.ts';

const PAGE = 'ucxl://shared:notes@lab:handbook/page.md';
const MORE = PAGE.replace('page', 'more');
const put = (node: TestNode, bytes: string, address = PAGE): Promise<{ address: string }> =>
  node.post('/v1/records/put', { address, bytes, encoding: 'utf8' });
const read = async (node: TestNode, address = PAGE): Promise<string> => {
  const query = new URLSearchParams({ address, stale: 'true' });
  const { bytes } = await node.get<{ bytes: string }>(`/v1/records/get?${query}`);
  return Buffer.from(bytes, 'hex').toString();
};

describe.skipIf(whyNoDisk() !== undefined)('a member with a full disk', () => {
  let cluster: Cluster | undefined;
  let full: TestNode | undefined;
  afterAll(async () => {
    await full?.kill();
    if (full !== undefined) unmountDisk(full.dataDir);
    await cluster?.stop();
  });

  it('refuses writes, serves reads, and writes again when space is available', async () => {
    cluster = await Cluster.start(2);
    const { founder } = cluster;
    const { invitation } = await founder.json<{ invitation: string }>(['invite']);
    const node = await cluster.create();
    mkdirSync(node.dataDir, { mode: 0o700 });
    mountDisk(node.dataDir, 'size=96m,mode=0700');
    full = node;
    await node.json(['join', invitation]);
    node.spawn();
    await cluster.approve(node);
    await node.ready();
    await cluster.meshed();
    await put(node, 'before');

    const ballast = join(node.dataDir, 'ballast');
    const { bavail, bsize } = statfsSync(node.dataDir);
    // The daemon may also write at any time.
    writeFileSync(ballast, Buffer.alloc(bavail * bsize - 262_144));
    let n = 0;
    const refusal = await until('a write is refused', async () => {
      try {
        await put(node, `${n++} ${'x'.repeat(30_000)}`, MORE);
        return undefined;
      } catch (thrown) {
        return toBzzzError(thrown);
      }
    });
    expect(refusal).toMatchObject({ code: 'DISK_FAILED' });
    expect(`${refusal.message} ${refusal.why}`).toMatch(/space|room/);
    expect(await read(node)).toBe('before');
    const { address } = await put(founder, 'meanwhile');
    expect(await read(node, address)).toBe('meanwhile');
    const { warnings } = await node.get<{ warnings: string[] }>('/v1/status');
    expect(warnings.join('\n')).toMatch(/full|cannot write to the data directory/);

    unlinkSync(ballast);
    await until('it takes writes again', async () => {
      await put(node, 'after');
      return true;
    });
  });
});

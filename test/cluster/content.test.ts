/** Multi-megabyte content on real daemons: replication, size limits, quotas and unpinning. */
import { createHash } from 'node:crypto';
import { mkdtemp, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { bzzzPath, Cluster, run, type TestNode, until } from '../support/cluster.ts';

interface Put {
  address: string;
  pin: string;
  ack: string;
  holders: string[];
  pending: number;
}

const SIZE = 5 * 1_048_576 + 17;

let cluster: Cluster;
let folder: string;
let file: string;
let bytes: Buffer;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'bzzz-content-'));
  file = join(folder, 'film.bin');
  bytes = Buffer.alloc(SIZE);
  for (let at = 0; at < SIZE; at += 32) {
    createHash('sha256').update(`film ${at}`).digest().copy(bytes, at);
  }
  await writeFile(file, bytes);
  // Two replicas on three hosts, so that one host has to fetch the content.
  cluster = await Cluster.start(3, { BZZZ_REPLICATION: '2' });
  await cluster.meshed();
});
afterAll(async () => {
  await cluster?.stop();
  await rm(folder, { recursive: true, force: true });
});

/** Runs `bzzz get` with its output redirected to a file, and returns the bytes. */
async function got(node: TestNode, address: string): Promise<Buffer> {
  const to = join(folder, `${node.name}.out`);
  const script = `exec ${bzzzPath} get "$1" > "$2"`;
  const ran = await run('sh', ['-c', script, 'sh', address, to], { env: node.env });
  expect(ran, ran.stderr).toMatchObject({ code: 0 });
  return readFile(to);
}

it('5 MiB of content can be read on other hosts, even after the writer is killed', async () => {
  const [writer, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  const address = 'ucxl://self:films@lab:holidays/beach.bin';
  const started = performance.now();
  const put = await writer.json<Put>(['put', address, '--file', file, '--ack', 'quorum']);
  const putMs = Math.round(performance.now() - started);
  expect(put).toMatchObject({ ack: 'quorum', pending: 0 });
  const meta = await second.json<{ size: number; pin: string }>(['resolve', put.address]);
  expect(meta).toMatchObject({ size: SIZE, pin: put.pin });
  const before = performance.now();
  expect(Buffer.compare(await got(second, put.address), bytes)).toBe(0);
  const getMs = Math.round(performance.now() - before);

  await writer.kill();
  for (const node of [second, third]) {
    expect(Buffer.compare(await got(node, put.address), bytes)).toBe(0);
  }
  process.stderr.write(`5 MiB: put ${putMs} ms, get ${getMs} ms\n`);

  await writer.start();
  expect(Buffer.compare(await got(writer, put.address), bytes)).toBe(0);
});

it('content that is too large for JSON or for storage gets a clear error', async () => {
  const node = cluster.node(1);
  const { address } = await node.json<Put>(['put', 'ucxl://self:a@lab:b/c', '--file', file]);
  const asJson = await node.cli(['get', address, '--json']);
  expect(asJson.code).toBe(2);
  expect(JSON.parse(asJson.stdout || asJson.stderr)).toMatchObject({
    error: { code: 'TOO_LARGE' },
  });
  const huge = join(folder, 'huge.bin');
  await writeFile(huge, '');
  await truncate(huge, 2 ** 30 + 1);
  const refused = await node.cli(['put', 'ucxl://self:a@lab:b/d', '--file', huge]);
  expect(refused).toMatchObject({ code: 2 });
  expect(refused.stderr).toContain('limit of 1 GiB');
});

it('rm deletes content everywhere after every host that stored it has unpinned it', async () => {
  interface Removed {
    gone: string[];
    kept: string[];
  }
  const [first, second] = [cluster.node(0), cluster.node(1)];
  const [{ pin }] = await first.json<[Put]>(['rm', '--list']);
  expect((await first.json<Removed>(['rm', pin])).kept).not.toEqual([]);
  expect(Buffer.compare(await got(first, `ucxl://self:a@lab:b/*=${pin}/c`), bytes)).toBe(0);
  expect(await second.json<Removed>(['rm', pin])).toMatchObject({ kept: [], away: [] });
  const ran = await first.cli(['get', `ucxl://self:a@lab:b/*=${pin}/c`]);
  expect(ran).toMatchObject({ code: 4 });
});

it('a host that exceeds its quota on other hosts gets an error and can free space', async () => {
  const two = await Cluster.start(2);
  try {
    await two.node(1).json(['config', 'set', 'storage.capacity', '1MiB']);
    const put = async (name: string) => {
      const part = join(folder, name);
      await writeFile(part, Buffer.alloc(200_000, name));
      return two.founder.cli(['put', `ucxl://self:a@lab:b/${name}`, '--file', part]);
    };
    expect(await put('first')).toMatchObject({ code: 0, stderr: '' });
    expect((await put('second')).stderr).toContain('1 of 2 hosts refused to store it');
    const pins = await two.founder.json<Put[]>(['rm', '--list']);
    for (const { pin } of pins) await two.founder.json(['rm', pin]);
    expect(await put('third')).toMatchObject({ code: 0, stderr: '' });
  } finally {
    await two.stop();
  }
});

it('each replica can unpin the content of a removed host, which frees the space', async () => {
  interface Listed {
    pin: string;
    storedBy: string[];
    holders: string[];
  }
  const [first, second, lost] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  const args = ['put', 'ucxl://self:a@lab:b/c', '-', '--ack', 'quorum'];
  const { pin } = await lost.json<Put>(args, bytes.subarray(0, 100_000));
  await lost.kill();
  await until('a leader removes it', async () => {
    await cluster.second(first, 'remove', lost);
    return (await first.cli(['roster', 'remove', lost.peerId])).code === 0;
  });
  const both = [first, second];
  await until('both hold it', async () => {
    const lists = both.map((node) => node.json<Listed[]>(['rm', '--list']));
    const rows = (await Promise.all(lists)).flat().filter((row) => row.pin === pin);
    // A host lists the content before its blocks have arrived.
    const isCopied = rows.some((row) => both.every(({ peerId }) => row.holders.includes(peerId)));
    const isOrphaned = rows.every(({ storedBy }) => storedBy[0] === lost.peerId);
    return rows.length === 2 && isCopied && isOrphaned;
  });
  const responses = [];
  for (const node of both) responses.push(await node.json(['rm', pin]));
  const none = { pin, kept: [], away: [] };
  expect(responses).toEqual([
    { ...none, gone: [first.peerId], held: [second.peerId] },
    { ...none, gone: [second.peerId], held: [] },
  ]);
  for (const node of both) expect(await node.json(['rm', '--list'])).toEqual([]);
});

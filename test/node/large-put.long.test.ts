/** What a put of large content costs on three real nodes, and who is listed as having it. */
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { contentPin } from '../../src/base/codec.ts';
import type { KeyValueOp, WriteOptions } from '../../src/base/ports.ts';
import { encodeBlockList } from '../../src/dht/blocks/list.ts';
import { contentPushRpc } from '../../src/dht/blocks/wire.ts';
import { internalsOf } from '../../src/dht/kad/kad-internals.ts';
import { initNode, joinNode } from '../../src/storage/setup.ts';
import { approve, type Host, startHost } from '../budget/world.ts';
import { reserveWith } from '../support/small-disk.ts';
import { steadyClock } from '../support/steady-clock.ts';

const WAIT = { timeout: 60_000 };
const hosts: Host[] = [];
let dir: string;

const at = (path: string): string => `ucxl://shared:files@lab:root/${path}`;
const blocksOf = ({ node }: Host) => node.records.content.blocks;
const total = (count: (host: Host) => number): number =>
  hosts.reduce((sum, host) => sum + count(host), 0);

function put(path: string, bytes: Uint8Array) {
  const { versions, resolver } = hosts[0]!.node.records;
  return versions.put(resolver, at(path), bytes, {});
}

async function start(name: string): Promise<Host> {
  const peers = hosts.flatMap(({ node }) => node.network.addresses());
  const settings = peers.length === 0 ? {} : { BZZZ_DHT_BOOTSTRAP_NODES: peers.join() };
  const host = await startHost(join(dir, name), name, steadyClock, settings);
  hosts.push(host);
  return host;
}

beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'bzzz-large-put-'));
  await initNode(join(dir, 'a'), 'lab', 'a');
  const first = await start('a');
  await vi.waitUntil(() => first.node.leadership.election.isLeader, WAIT);
  for (const name of ['b', 'c']) {
    const { invitation } = await first.call<{ invitation: string }>('POST', '/v1/invitations', {
      noVoter: true,
    });
    const { peerId } = await joinNode(join(dir, name), invitation);
    if (hosts[1]) await approve(hosts[1], 'admit', peerId);
    const { node } = await start(name);
    await vi.waitUntil(() => node.roster.status === 'member', WAIT);
  }
  const isReady = ({ node }: Host): boolean => node.network.direct.connected().length === 2;
  await vi.waitUntil(() => hosts.every(isReady), WAIT);
  await vi.waitUntil(async () => (await put('first', randomBytes(40_000))).pending === 0, WAIT);
}, 120_000);

afterEach(() => void vi.restoreAllMocks());

afterAll(async () => {
  for (const host of hosts) await host.stop();
  await rm(dir, { recursive: true, force: true });
});

/** Counts the synced writes, Kademlia requests and block requests of one put on all hosts. */
async function costOfPut(path: string) {
  const writes = hosts.flatMap(({ node: { store } }) => [
    vi.spyOn(store.db, 'batch'),
    vi.spyOn(store.db, 'put'),
    vi.spyOn(store.db, 'del'),
  ]);
  const kad = hosts.flatMap(({ node }) => {
    const { network } = internalsOf(node.network.host.services.dht);
    return [vi.spyOn(network, 'sendRequest'), vi.spyOn(network, 'sendMessage')];
  });
  const served = (): number => total((host) => blocksOf(host).counters.get('served'));
  const before = served();
  const { pin } = await put(path, randomBytes(65_536));
  const versionsOf = ({ node }: Host): number => node.records.versions.stats.versions;
  const isDone = (host: Host): boolean =>
    blocksOf(host).has(pin) && versionsOf(host) === versionsOf(hosts[0]!);
  await vi.waitUntil(() => hosts.every(isDone), WAIT);
  const calls = writes.flatMap(({ mock }) => mock.calls as unknown[][]);
  const cost = {
    syncs: calls.filter((call) => (call.at(-1) as WriteOptions).sync === true).length,
    kad: kad.reduce((sum, { mock }) => sum + mock.calls.length, 0),
    requests: served() - before,
    providerRecords: calls.filter(([rows]) =>
      (Array.isArray(rows) ? rows.map(({ key }: KeyValueOp) => key) : [rows]).some((key) =>
        String(key).includes('/provider/'),
      ),
    ).length,
  };
  vi.restoreAllMocks();
  return cost;
}

it('stores 64 KiB with 7 fsyncs, 4 Kademlia requests and one request per holder', async () => {
  // Background work only adds to the counts, so one put without any is enough.
  let n = 0;
  await expect
    .poll(() => costOfPut(`counted-${n++}`), { timeout: 30_000 })
    .toEqual({ syncs: 7, kad: 4, requests: 2, providerRecords: 0 });
});

it('lists the holders of large content as its announcers', async () => {
  const { pin } = await put('listed', randomBytes(2_000_000));
  await vi.waitUntil(() => hosts.every((host) => blocksOf(host).has(pin)), WAIT);
  const path = `/v1/records/announcers?address=${encodeURIComponent(at('listed'))}`;
  const text = JSON.stringify(await hosts[1]!.call('GET', path));
  const { holders } = JSON.parse(text).response.data;
  expect(holders.sort()).toEqual(hosts.map(({ peerId }) => peerId).sort());
});

// The tests below leave content that repair replicates later, which would change these sums.
it.each([40_000, 600_000, 2_000_000])('keeps %i bytes off a nearly full disk', async (size) => {
  const [writer, ...holders] = hosts as [Host, Host, Host];
  const fill = ({ node: { store } }: Host): void => {
    const reserve = reserveWith(async () => 64 * 2 ** 20 + 30_000);
    vi.spyOn(store.blockFiles, 'reserve', 'get').mockReturnValue(reserve);
  };
  const used = (): number => total((host) => blocksOf(host).status().usedBytes);
  const before = used();
  for (const holder of holders) fill(holder);
  await expect(put('full', randomBytes(size))).rejects.toMatchObject({
    code: 'TOO_LARGE',
    why: 'the disk of b, c is full or failing',
  });
  fill(writer);
  await expect(put('full', randomBytes(size))).rejects.toMatchObject({
    code: 'DISK_FAILED',
    message: 'not enough disk space for large content',
  });
  expect(used()).toBe(before);
  vi.restoreAllMocks();
  expect(await put('full', randomBytes(size))).toMatchObject({ ack: 'quorum' });
  await vi.waitUntil(() => used() === before + 3 * size, WAIT);
});

it('accepts a push only if it matches its list, and stores a repeated one once', async () => {
  const [sender, holder] = hosts as [Host, Host];
  const bytes = randomBytes(50_000);
  const push = (size: number, cid = contentPin(bytes)) =>
    contentPushRpc.call(sender.node.network.direct, holder.peerId, {
      list: encodeBlockList({ size, chunks: [cid] }),
      words: [],
      nonce: new Uint8Array(16),
      bytes,
    });
  const before = blocksOf(holder).status().usedBytes;
  await expect(push(1)).rejects.toMatchObject({ code: 'BAD_MESSAGE' });
  await expect(push(50_000, contentPin(Uint8Array.of(1)))).rejects.toThrow('does not match');
  const [first, second] = await Promise.all([push(50_000), push(50_000)]);
  expect([first.t, await push(50_000), second]).toEqual(['mac', first, first]);
  expect(blocksOf(holder).status().usedBytes - before).toBe(50_000);
});

it('replicates over a stream if a push is refused', async () => {
  vi.spyOn(contentPushRpc, 'call').mockRejectedValue(new Error('over the rate limit'));
  const { pin } = await put('streamed', randomBytes(65_536));
  await vi.waitUntil(() => hosts.every((host) => blocksOf(host).has(pin)), WAIT);
  expect(contentPushRpc.call).toHaveBeenCalledTimes(2);
});

it('does not count a holder whose response to a push has a false proof', async () => {
  vi.spyOn(contentPushRpc, 'call').mockResolvedValue({ t: 'mac', hash: new Uint8Array(16) });
  const blocks = blocksOf(hosts[0]!);
  const { root } = await blocks.add([randomBytes(65_536)]);
  expect((await blocks.ensure(root)).holders).toEqual([hosts[0]!.peerId]);
});

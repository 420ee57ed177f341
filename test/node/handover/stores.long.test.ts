/** Hands over data that only one of several real nodes has. */
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { contentPin } from '../../../src/base/codec.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import { firstAccessList } from '../../../src/storage/pending-setup.ts';
import { initNode, joinNode } from '../../../src/storage/setup.ts';
import { newEncryptionKey } from '../../../src/ucxl/encrypted/keys.ts';
import { contentLocation } from '../../../src/ucxl/locations.ts';
import { approve, type Host, startHost } from '../../budget/world.ts';
import { steadyClock } from '../../support/steady-clock.ts';

vi.setConfig({ testTimeout: 120_000 });
const WAIT = { timeout: 60_000 };
const running = new Set<Host>();
let dir: string;
let founder: Host;

const at = (path: string): string => `ucxl://shared:files@bzzz:root/${path}`;

async function start(name: string): Promise<Host> {
  const peers = founder?.node.network.addresses().join();
  const settings = peers ? { BZZZ_DHT_BOOTSTRAP_NODES: peers } : { BZZZ_STORAGE_CAPACITY: '1GiB' };
  const host = await startHost(join(dir, name), name, steadyClock, settings);
  running.add(host);
  return host;
}

async function stop(host: Host): Promise<void> {
  if (running.delete(host)) await host.stop();
}

async function admit(name: string): Promise<Host> {
  const body = { noVoter: true };
  const { invitation } = await founder.call<{ invitation: string }>(
    'POST',
    '/v1/invitations',
    body,
  );
  await joinNode(join(dir, name), invitation);
  const host = await start(name);
  const knows = ({ node }: Host, { peerId }: Host): boolean =>
    node.network.announcer.latest(peerId) !== undefined && !node.records.transfer.isLearner;
  await vi.waitUntil(() => knows(host, founder) && knows(founder, host), WAIT);
  return host;
}

/** Stores a small and a large file, and sends the other hosts nothing but the large one's version. */
async function storeLocally(host: Host, name: string) {
  const { versions, resolver } = host.node.records;
  await host.call('POST', '/v1/backends/dht', { backend: 'mock' });
  await vi.waitUntil(() => host.node.records.backends.members().length === 1, WAIT);
  const put = async (path: string, size: number, isReplicated: boolean) => {
    const bytes = randomBytes(size);
    const { pin } = await versions.put(resolver, at(path), bytes, { isReplicated });
    return { address: at(path), pin, hash: contentPin(bytes) };
  };
  const large = await put(`${name}/large`, 1_500_000, true);
  const small = await put(`${name}/small`, 100, false);
  expect(founder.node.records.content.blocks.has(large.pin)).toBe(false);
  expect(await founder.node.records.versions.content(small.pin)).toBeUndefined();
  return { large, small };
}

async function expectOnFounder({ large, small }: Awaited<ReturnType<typeof storeLocally>>) {
  const { resolver, content, backends } = founder.node.records;
  expect(content.blocks.describe(large.pin).statements).toHaveLength(1);
  const { namespace, suffix } = contentLocation(large.pin);
  expect((await backends.store.get(namespace, suffix))?.value).toBeDefined();
  for (const { address, hash } of [large, small])
    expect(contentPin((await resolver.resolve(address)).bytes)).toBe(hash);
}

beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'bzzz-handover-'));
  await initNode(join(dir, 'founder'), 'lab', 'founder');
  founder = await start('founder');
  await vi.waitUntil(() => founder.node.leadership.election.isLeader, WAIT);
}, 120_000);

afterAll(async () => {
  for (const host of running) await stop(host);
  await rm(dir, { recursive: true, force: true });
});

/** Of two hosts, each must approve. */
async function remove(host: Host, force?: true): Promise<object> {
  await approve(host, 'remove', host.peerId);
  return founder.call('POST', '/v1/roster/remove', { peer: host.peerId, force });
}

it('leaves the others its versions, contents, blocks, keep statements and journal', async () => {
  const host = await admit('leaves');
  const files = await storeLocally(host, 'leaves');
  expect(await host.call('POST', '/v1/leave')).toEqual({ epoch: expect.any(Number) });
  await stop(host);
  await expectOnFounder(files);
});

it('does the same when another host removes it', async () => {
  const host = await admit('removed');
  const files = await storeLocally(host, 'removed');
  expect(await remove(host)).not.toHaveProperty('loss');
  await stop(host);
  await expectOnFounder(files);
});

it('is removed only by force if its handover fails', async () => {
  const host = await admit('faulty');
  vi.spyOn(host.node.departures.handover, 'run').mockRejectedValue(new Error('no handover'));
  await expect(remove(host)).rejects.toThrow(/its handover failed.*--force/);
  expect(await remove(host, true)).toMatchObject({ loss: { count: 0, writes: 'below-quorum' } });
  await stop(host);
});

it('stays while it holds a share that a key needs, or is the only reader of a file', async () => {
  const host = await admit('needed');
  const expectRefusals = async (reason: RegExp): Promise<void> => {
    await expect(host.call('POST', '/v1/leave')).rejects.toThrow(reason);
    await expect(remove(host)).rejects.toThrow(reason);
  };
  const file = { address: at('secret'), bytes: '00' };
  const { preamble } = newEncryptionKey(host.node.roster.view.clusterId, file.address, [
    host.peerId,
  ]);
  const bytes = Buffer.concat([preamble, randomBytes(64)]).toString('hex');
  await founder.call('POST', '/v1/records/put', { ...file, bytes, readers: 'some' });
  await expectRefusals(/1 encrypted file would have no reader/);
  await founder.call('POST', '/v1/records/put', { ...file, readers: 'all' });
  const participants = [founder.peerId, host.peerId];
  const key = { name: 'both', suite: 'ed25519', threshold: 2, participants };
  await founder.call('POST', '/v1/keys', key);
  await expectRefusals(/1 key would have fewer holders than the threshold: both/);
  await host.call('POST', '/v1/leave?force=true');
  await stop(host);
});

it('stays, and accepts writes, if no other host has space', async () => {
  const host = await admit('stays');
  const { large } = await storeLocally(host, 'stays');
  const { reserve } = founder.node.store.blockFiles;
  const refusal = new BzzzError('DISK_FAILED', 'the disk is full');
  const full = vi
    .spyOn(reserve, 'refusal')
    .mockImplementation((use) => (use === 'large' ? refusal : undefined));
  await expect(host.call('POST', '/v1/leave')).rejects.toThrow(/cannot hand over.*--force/);
  await host.call('POST', '/v1/records/put', { address: at('later'), bytes: '00', ack: 'local' });
  const left = await host.call<{ loss: { files: object[] } }>('POST', '/v1/leave?force=true');
  expect(left.loss.files).toContainEqual({ address: large.address, version: 1 });
  full.mockRestore();
  await stop(host);
});

it('loses the files of a dead host only by force, and reports them before and after', async () => {
  const host = await admit('stolen');
  const { large } = await storeLocally(host, 'stolen');
  const files = expect.arrayContaining([{ address: large.address, version: 1 }]);
  const report = { loss: { files, complete: true, writes: 'below-quorum' } };
  expect(await founder.call('GET', '/v1/roster/loss?hosts=stolen&force')).toMatchObject(report);
  await stop(host);
  const refused = founder.call('POST', '/v1/roster/remove', { peer: host.peerId });
  await expect(refused).rejects.toThrow(/it is offline, and no online host has the content/);
  await founder.call('POST', '/v1/roster/recover', { voters: ['founder'], confirm: 'lab' });
  const forced = { peer: host.peerId, force: true };
  await vi.waitUntil(() => founder.node.leadership.election.isLeader, WAIT);
  expect(await founder.call('POST', '/v1/roster/remove', forced)).toMatchObject(report);
});

it('waits for a member that is fetching the access list, but not for one that has none', async () => {
  const admins = [{ name: 'ada', sshKeys: [`SHA256:${'A'.repeat(43)}`] }];
  const list = firstAccessList(admins, founder.node.roster.view.clusterId);
  const host = await admit('users');
  const { accessLists } = host.node;
  await accessLists.install(list);
  const report = { head: null, isSuspended: true, after: null };
  const fetching = { ...accessLists.replica, reports: new Map([[founder.peerId, report]]) };
  const replica = vi.spyOn(accessLists, 'replica', 'get').mockReturnValue(fetching);
  const left = host.call('POST', '/v1/leave');
  await vi.waitUntil(() => replica.mock.calls.length > 10, WAIT);
  expect(host.node.roster.status).toBe('member');
  replica.mockRestore();
  await left;
});

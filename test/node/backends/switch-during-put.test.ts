/** Switches the backends of a real node during and after its puts. */
import { mkdtemp, rm } from 'node:fs/promises';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { initNode, joinNode } from '../../../src/storage/setup.ts';
import { systemRandom } from '../../../src/system/system.ts';
import { type Host, startHost } from '../../budget/world.ts';
import { steadyClock } from '../../support/steady-clock.ts';

const WAIT = { timeout: 60_000 };
let dir: string;
let a: Host;
let b: Host;

beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'bzzz-switch-'));
  await initNode(join(dir, 'a'), 'lab', 'a');
  a = await startHost(join(dir, 'a'), 'a', steadyClock);
  await vi.waitUntil(() => a.node.leadership.election.isLeader, WAIT);
  const { invitation } = await a.call<{ invitation: string }>('POST', '/v1/invitations', {
    noVoter: true,
  });
  await joinNode(join(dir, 'b'), invitation);
  b = await startHost(join(dir, 'b'), 'b', steadyClock, {
    BZZZ_DHT_BOOTSTRAP_NODES: a.node.network.addresses().join(),
  });
  const { versions, backends } = a.node.records;
  await vi.waitUntil(() => b.node.roster.status === 'member' && !versions.isStale, WAIT);
  await vi.waitUntil(async () => (await backends.dht.probe()).status === 'healthy', WAIT);
}, 240_000);

afterAll(async () => {
  await Promise.all([a?.stop(), b?.stop()]);
  await rm(dir, { recursive: true, force: true });
});

function select(backend: 'mock' | 'real'): void {
  for (const component of ['dht', 'sync']) {
    a.node.backends.set(component, { backend, percent: 100 });
  }
}

it.each([256, 40_000])(
  'a put of %i bytes that starts on dht finishes there',
  async (size) => {
    select('real');
    const upload = request({
      socketPath: join(a.dir, 'control.sock'),
      method: 'POST',
      path: `/v1/records/put?address=ucxl://shared:files@lab:t/${size}`,
      headers: { 'content-type': 'application/octet-stream' },
    });
    const body = new Promise<Buffer[]>((resolve, reject) => {
      upload.on('error', reject).on('response', (response) => resolve(response.toArray()));
    });
    upload.write(systemRandom.bytes(1));
    await vi.waitUntil(() => a.node.records.versions.isStoring, WAIT);
    select('mock');
    upload.end(systemRandom.bytes(size - 1));
    expect(JSON.parse(Buffer.concat(await body).toString())).toMatchObject({
      response: { data: { ack: 'quorum', holders: [a.peerId, b.peerId] } },
    });
    expect(a.node.records.backends.store.usesNetwork).toBe(false);
  },
  120_000,
);

it('a large put between the switches of dht and sync fails only if it asks for a quorum', async () => {
  select('real');
  a.node.backends.set('dht', { backend: 'mock', percent: 100 });
  const put = (options: object) =>
    a.call('POST', '/v1/records/put', {
      address: 'ucxl://shared:files@lab:t/between',
      bytes: Buffer.from(systemRandom.bytes(40_000)).toString('hex'),
      ...options,
    });
  expect(JSON.stringify(await put({}))).toContain('"ack":"local"');
  await expect(put({ ack: 'quorum' })).rejects.toThrow('NO_QUORUM');
});

it('a local write stays on this host after a periodic pass, until the backend is switched back', async () => {
  const { dht } = a.node.records.backends;
  select('mock');
  const { response } = await a.call<{ response: { data: { pin: string } } }>(
    'POST',
    '/v1/records/put',
    {
      address: 'ucxl://shared:files@lab:t/private',
      bytes: Buffer.from(systemRandom.bytes(40_000)).toString('hex'),
    },
  );
  const before = dht.counters.get('republished');
  dht.republishSoon();
  await vi.waitUntil(() => dht.counters.get('republished') > before, WAIT);
  const read = () => b.call('GET', `/v1/records/resolve?address=${response.data.pin}`);
  await expect(read()).rejects.toThrow('NOT_FOUND');
  select('real');
  await vi.waitFor(read, WAIT);
}, 180_000);

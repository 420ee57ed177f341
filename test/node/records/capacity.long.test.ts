/** Three real nodes whose storage capacity is too small for a write. */
import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import type {
  PutResponse,
  StatusResponse,
  UnderReplicatedResponse,
} from '../../../src/schemas/schemas.ts';
import { streamOf } from '../../../src/ucxl/content.ts';
import type { VersionPutOptions } from '../../../src/ucxl/versions/versions.ts';
import { type Host, World } from '../../budget/world.ts';

const POLL = { timeout: 60_000 };
/** At 1 MiB, an author has 256 KiB for large content and 128 KiB for small content. */
const TINY = 1_048_576;
const AMPLE = 1_024 * TINY;
const LARGE = 300_000;
const SMALL = 30_000;

const world = new World();
beforeAll(() => world.start(), 120_000);
afterAll(() => world.stop());

const addressOf = (name: string): string => `ucxl://shared:files@bzzz:root/${name}`;

function put(
  name: string,
  source: Uint8Array | AsyncIterable<Uint8Array>,
  options: VersionPutOptions = {},
) {
  const { versions, resolver } = world.target.node.records;
  return versions.put(resolver, addressOf(name), source, options);
}

/** Returns when the writer has learned of the change. */
async function setCapacity(storageCapacity: number, ...hosts: Host[]): Promise<void> {
  const { peerSpace } = world.target.node.records;
  for (const { node, peerId } of hosts) {
    node.liveSettings.replace({ ...node.liveSettings.current, storageCapacity });
    await expect
      .poll(() => {
        peerSpace.refresh();
        return peerSpace.largeShareOn(peerId);
      }, POLL)
      .toBe(storageCapacity / 4);
  }
}

const status = (): Promise<StatusResponse> => world.target.call('GET', '/v1/status');
const stored = () =>
  [world.target, world.honest, world.mallory].map(({ node: { records } }) => [
    records.content.blocks.status().usedBytes,
    records.versions.stats.versions,
  ]);

it('fails a large write that too many hosts refuse, and leaves nothing behind', async () => {
  await setCapacity(TINY, world.honest, world.mallory);
  const before = stored();
  const refusal = {
    code: 'TOO_LARGE',
    message: 'cannot replicate the file: 2 of 3 hosts refused to store it',
    why: "the author's quota for large content on honest, mallory is too small",
    hint: expect.stringMatching(/storage\.capacity.* on honest, mallory.*ack: 'local'/),
  };
  await expect(put('large', randomBytes(LARGE))).rejects.toMatchObject(refusal);
  expect(stored()).toEqual(before);

  // With a declared size, the upload does not even begin.
  const source = streamOf(randomBytes(LARGE));
  await expect(put('large', source, { size: LARGE })).rejects.toMatchObject(refusal);
  expect((await source.next()).done).toBe(false);
});

it('reports content with too few replicas until the hosts have space for it', async () => {
  await setCapacity(TINY, world.honest, world.mallory);
  const { pin, refusals } = await put('alone', randomBytes(LARGE), { require: 'local' });
  expect(refusals).toMatchObject([{ reason: 'quota' }, { reason: 'quota' }]);
  expect(await status()).toMatchObject({
    storage: { underReplicated: 1, belowQuorum: 1 },
    warnings: expect.arrayContaining([expect.stringContaining('1 large file is below quorum')]),
  });
  const { response } = await world.target.call<{ response: { data: UnderReplicatedResponse } }>(
    'GET',
    '/v1/records/under-replicated',
  );
  expect(response.data.contents).toMatchObject([
    {
      pin,
      holders: [world.target.peerId],
      replicas: 3,
      files: [{ address: addressOf('alone'), version: 1 }],
    },
  ]);

  const storage = async () => (await status()).storage;
  await setCapacity(AMPLE, world.honest);
  await expect.poll(storage, POLL).toMatchObject({ underReplicated: 1, belowQuorum: 0 });
  const quorum: Pick<PutResponse, 'ack' | 'refusals'> = await put('two', randomBytes(LARGE));
  expect(quorum).toMatchObject({ ack: 'quorum', refusals: [{ peerId: world.mallory.peerId }] });
  await setCapacity(AMPLE, world.mallory);
  await expect.poll(storage, POLL).toMatchObject({ underReplicated: 0, belowQuorum: 0 });

  const before = stored();
  await setCapacity(TINY, world.honest, world.mallory);
  expect(stored(), 'a lower capacity deletes nothing').toEqual(before);
}, 120_000);

it('fails a small write in the same way, before it creates a version', async () => {
  await setCapacity(TINY, world.honest, world.mallory);
  const kept = randomBytes(SMALL);
  await put('small', kept);
  for (let i = 0; i < 3; i++) await put('small', randomBytes(SMALL));
  const { versions } = world.target.node.records;
  const before = versions.stats.versions;
  await expect(put('small', randomBytes(SMALL))).rejects.toMatchObject({
    code: 'TOO_LARGE',
    why: "the author's quota for small content on honest, mallory is too small",
  });
  expect(versions.stats.versions).toBe(before);
  expect(await put('copy', kept), 'a copy needs no space').toMatchObject({ ack: 'quorum' });
});

it('says that a version was stored if hosts refuse it without a forecast', async () => {
  await setCapacity(TINY, world.honest, world.mallory);
  // Without reports of the members' space, a write is neither checked first nor explained later.
  const { peerSpace } = world.target.node.records;
  vi.spyOn(peerSpace, 'admit').mockResolvedValue();
  vi.spyOn(peerSpace, 'explain').mockImplementation(async (refusals) => refusals);
  const writeUntilFull = async (): Promise<void> => {
    for (let i = 0; i < 5; i++) await put('old', randomBytes(SMALL));
  };
  await expect(writeUntilFull().finally(() => vi.restoreAllMocks())).rejects.toMatchObject({
    code: 'TOO_LARGE',
    message: expect.stringMatching(/was written, but 2 of 3 hosts refused/),
    why: "the storage or the author's quota for small content on honest, mallory is full",
    details: { version: expect.any(Number) },
  });
});

it('does not report voters that are full as an outage', async () => {
  await setCapacity(TINY, world.honest, world.mallory);
  const { peerSpace } = world.target.node.records;
  vi.spyOn(peerSpace, 'admit').mockResolvedValue();
  const write = put('voted', randomBytes(SMALL), { ifVersion: 0, require: 'quorum' });
  await expect(write.finally(() => vi.restoreAllMocks())).rejects.toMatchObject({
    code: 'TOO_LARGE',
  });
});

it('needs no space on other hosts for large content that stays local', async () => {
  await setCapacity(TINY, world.honest, world.mallory);
  const { backends } = world.target.node;
  backends.set('dht', { backend: 'mock', percent: 100 });
  try {
    const options = { size: LARGE + 1, isContentExempt: true };
    expect(await put('local', randomBytes(LARGE + 1), options)).toMatchObject({ ack: 'local' });
  } finally {
    backends.set('dht', { backend: 'hybrid', percent: 100 });
  }
});

it('does not report a read as an outage if the others have no space for its version', async () => {
  await setCapacity(TINY, world.honest, world.mallory);
  for (let i = 0; i < 150; i++) await put('log', randomBytes(8), { require: 'local' });
  const read = world.target.node.records.reads.open(addressOf('log'));
  await expect(read).rejects.toMatchObject({ code: 'TOO_LARGE', details: { version: 150 } });
});

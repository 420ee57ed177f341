/** Tests how nodes pull key certificates from each other. */
import { afterEach, expect, it, vi } from 'vitest';
import { BzzzError } from '../../../src/base/errors.ts';
import { verifyCertificate } from '../../../src/mpc/certificate/certificate.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import { manyKeys } from '../../support/many-keys.ts';
import { testRandom } from '../../support/world.ts';
import { clusterId, forever, TestCluster, type TestNode, until } from './cluster.ts';

const random = testRandom('certificates');
let cluster: TestCluster;
afterEach(() => cluster.stop());

/** Restarts a node with `count` additional keys on its disk. */
async function addKeys(node: TestNode, count: number): Promise<void> {
  const holders = cluster.nodes.map(({ signer }) => signer);
  await cluster.kill(node);
  for (const [row, value] of manyKeys(count, clusterId, holders, random)) {
    node.disk.set(`keys!${row}`, value);
  }
  await cluster.boot(node);
}

it('a response is at most 512 KiB, and the rest is fetched in further requests', async () => {
  cluster = await TestCluster.start(3);
  const [source, requester] = cluster.nodes as [TestNode, TestNode];
  await addKeys(source, 300);
  const question = wire.certsRequest([], { after: null, upTo: null });
  const { direct } = requester.deps;
  const response = await direct.request(source.peerId, TOPICS.certificates, question);
  const { certificates, more } = wire.readCertsResponse(response);
  expect(response.length).toBeLessThan(512 * 1_024 + 16_384);
  expect(certificates.length).toBeLessThan(300);
  expect(more).toBe(true);
  requester.party.peerConnected(source.peerId);
  await until('all are known', () => requester.party.keys().length === 300);
}, 60_000);

it('a rejected certificate does not block the others', async () => {
  cluster = await TestCluster.start(3);
  const [source, requester] = cluster.nodes as [TestNode, TestNode];
  await addKeys(source, 300);
  const { keyring } = requester.deps;
  const add = keyring.add.bind(keyring);
  // Reject enough certificates to fill a whole response.
  const unwanted = new Set(
    source.deps.keyring
      .list()
      .slice(0, 290)
      .map(({ key }) => key.keyId),
  );
  keyring.add = (certificate, ...rest) => {
    const { keyId, epoch } = verifyCertificate(certificate, clusterId).keyInfo;
    if (!unwanted.has(keyId)) return add(certificate, ...rest);
    return Promise.reject(new BzzzError('TOO_LARGE', 'full', { details: { keyId, epoch } }));
  };
  requester.party.peerConnected(source.peerId);
  await until('the others are known', () => requester.party.keys().length === 10);
}, 60_000);

it('a pull stops at the first malformed certificate and logs one line', async () => {
  const certificates = Array.from({ length: 4_096 }, () => new Uint8Array(1));
  const junk = wire.certsResponse({ certificates, retirements: [], more: true });
  cluster = await TestCluster.start(2);
  const [requester, faulty] = cluster.nodes as [TestNode, TestNode];
  await until('the first pulls are over', () => cluster.net.frames.length > 0);
  requester.deps.direct.request = async () => junk;
  const warnings = () => requester.log.filter((line) => line.startsWith('warn'));
  await until('the warning', () => {
    if (warnings().length === 0) requester.party.peerConnected(faulty.peerId);
    return warnings().length > 0;
  });
  expect(warnings()).toEqual([expect.stringContaining('received an invalid key certificate')]);
});

it('fetches a new key without listing the others', async () => {
  cluster = await TestCluster.start(3);
  const [a, b, other] = cluster.nodes as [TestNode, TestNode, TestNode];
  const participants = [a.peerId, b.peerId];
  for (const name of ['first', 'second', 'third']) {
    cluster.net.frames.length = 0;
    await a.party.createKey({ name, suite: 'ed25519', threshold: 2, participants }, forever());
    await until('the key has spread', () => other.deps.keyring.byName(name).length === 1);
  }
  const listed = cluster.net.frames
    .filter(({ topic, from }) => topic === TOPICS.certificates && from === other.peerId)
    .map(({ body }) => wire.readCertsRequest(body).known.size);
  expect(new Set(listed)).toEqual(new Set([0]));
});

it.each(['INTERNAL', 'NOT_A_MEMBER'] as const)(
  'fetches a key that it missed (%s) with the next one',
  async (code) => {
    cluster = await TestCluster.start(3);
    const [a, b, other] = cluster.nodes as [TestNode, TestNode, TestNode];
    const { keyring } = other.deps;
    const participants = [a.peerId, b.peerId];
    const create = (name: string) =>
      a.party.createKey({ name, suite: 'ed25519', threshold: 2, participants }, forever());
    const add = vi.spyOn(keyring, 'add').mockRejectedValue(new BzzzError(code, 'not now'));
    await create('missed');
    await until(
      'both holders have sent it',
      () => new Set(add.mock.calls.flatMap(([, source]) => source?.from ?? [])).size === 2,
    );
    add.mockRestore();
    await create('next');
    await expect
      .poll(() => keyring.list().map(({ key }) => key.name), { timeout: 3_000 })
      .toEqual(['missed', 'next']);
  },
);

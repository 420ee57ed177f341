/** Tests that all hosts choose the same result of a request that was signed more than once. */
import { afterEach, expect, it, vi } from 'vitest';
import type { PeerId } from '../../../src/base/brands.ts';
import { toHex, utf8Bytes } from '../../../src/base/bytes.ts';
import { BzzzError } from '../../../src/base/errors.ts';
import {
  compareResults,
  openResult,
  signResult,
} from '../../../src/mpc/protocols/sign/machine/result.ts';
import { ResultCache } from '../../../src/mpc/protocols/sign/result-cache.ts';
import { clusterId, forever, keyEverywhere, TestCluster, type TestNode, until } from './cluster.ts';

let cluster: TestCluster;
afterEach(() => {
  vi.restoreAllMocks();
  return cluster.stop();
});

/** Either of two results wins by chance, so each test signs several messages. */
const TEXTS = Array.from({ length: 10 }, (_, i) => `text ${i}`);

async function start(parties: number): Promise<void> {
  cluster = await TestCluster.start(parties);
  const key = { name: 'k', suite: 'ed25519', threshold: 2, parties };
  await cluster.node(0).party.createKey(key, forever());
  await keyEverywhere(cluster);
}

const signAll = ({ party }: TestNode, fresh = false) =>
  Promise.all(
    TEXTS.map((text) => party.sign({ key: 'k', message: utf8Bytes(text), fresh }, forever())),
  );

const signOne = (text: string) =>
  cluster.node(0).party.sign({ key: 'k', message: utf8Bytes(text), fresh: false }, forever());

const recordsAt = (address: string | null): readonly Uint8Array[] => [
  ...(cluster.records.byAddress.get(address ?? '')?.values() ?? []),
];

const untilBothPublished = (signed: readonly { address: string | null }[]): Promise<void> =>
  until('both results', () => signed.every(({ address }) => recordsAt(address).length >= 2));

async function expectSignaturesOfAddresses(): Promise<void> {
  for (const node of cluster.nodes) {
    for (const { address, signature } of await signAll(node)) {
      const results = recordsAt(address).map((bytes) => openResult(bytes, clusterId));
      expect(signature, node.name).toBe(toHex(results.sort(compareResults)[0]!.record.signature));
    }
  }
}

it('S6: hosts without a replica agree after both sides of a partition have signed', async () => {
  await start(4);
  const { nodes, net, records } = cluster;
  records.reachesAllMembers = false;
  for (const a of nodes.slice(0, 2)) for (const b of nodes.slice(2)) net.cut(a.peerId, b.peerId);
  const healed = Promise.withResolvers<void>();
  records.beforePublish = () => healed.promise;
  const [left, right] = [await signAll(cluster.node(0)), await signAll(cluster.node(2))];
  expect(left[0]?.signature).not.toBe(right[0]?.signature);
  healed.resolve();
  await untilBothPublished(left);
  await expectSignaturesOfAddresses();
});

it('S6: results from before and after a reshare have the same order as at their address', async () => {
  await start(3);
  const { nodes } = cluster;
  await signAll(cluster.node(0));
  const participants = nodes.map(({ peerId }) => peerId);
  await cluster.node(0).party.changeKey({ key: 'k', threshold: 3, participants }, forever());
  await until('the new epoch', () => nodes.every(({ party }) => party.key('k').epoch === 1));
  await untilBothPublished(await signAll(cluster.node(1), true));
  for (const { deps } of nodes) deps.records.candidates = async (address) => recordsAt(address);
  await expectSignaturesOfAddresses();
});

it.each([
  ['hangs', () => new Promise<void>(() => {})],
  ['fails', () => Promise.reject(new BzzzError('DRAINING', 'the record store is closed'))],
])("returns this host's result if the DHT lookup %s", { timeout: 15_000 }, async (_, lookup) => {
  await start(3);
  cluster.records.reachesAllMembers = false;
  const { signature } = await signOne('text');
  cluster.records.beforeLookup = lookup;
  expect(await signOne('text')).toMatchObject({ signature, cached: true });
});

it("ignores a result's claim to come from the session of another request", async () => {
  await start(3);
  const { party, deps } = cluster.node(0);
  const signed = [await signOne('one'), await signOne('other')];
  await until('the results', () => signed.every(({ address }) => recordsAt(address).length > 0));
  const [one, other] = signed.map(({ address }) => openResult(recordsAt(address)[0]!, clusterId));
  // The forged record has a valid signature, and wins because no other result is known.
  const ofRequest = vi.spyOn(ResultCache.prototype, 'ofRequest').mockReturnValue(undefined);
  const { sid, signers, requestId } = other!.record;
  const holders = party.key('k').parties.map(({ peerId }) => peerId as PeerId);
  const claim = { ...one!.record, sid, signers: holders.filter((peer) => peer !== signers[0]) };
  deps.records.candidates = async () => [signResult(claim, cluster.node(1).deps.signer)];
  expect(await signOne('one')).toMatchObject({ cached: true, signers: claim.signers });
  const results = ofRequest.mock.contexts[0] as ResultCache;
  expect(results.signersOf(sid, requestId)).toEqual(signers);
});

/** Snapshots in which a faulty holder, or a thief with old shares, has replaced receipts. */
import { expect, it } from 'vitest';
import type { HostState } from '../../../src/backup/host-state.ts';
import { Completeness } from '../../../src/backup/snapshot/contents.ts';
import { FileCounts } from '../../../src/backup/snapshot/files.ts';
import { hostOfRecoveryKey, type SnapshotContents } from '../../../src/backup/snapshot/read.ts';
import { doubtAbout } from '../../../src/backup/snapshot/restore-host.ts';
import { restoreKeys } from '../../../src/backup/snapshot/restore-keys.ts';
import { encode } from '../../../src/base/codec.ts';
import { claimCodec, receiptDigest } from '../../../src/mpc/redundancy/receipt.ts';
import {
  type HostSeal,
  hostSealHash,
  openOwnSeal,
  type VerifiedSet,
  verifySealSet,
} from '../../../src/mpc/redundancy/seal-set.ts';
import { suiteOf } from '../../../src/threshold/suites/index.ts';
import { clusterId, type TestNode } from '../../mpc/service/cluster.ts';
import { protect } from '../../mpc/service/protect.ts';
import { start } from '../../mpc/service/recovery-fixture.ts';
import { memoryKeyValue } from '../../support/world.ts';
import { all } from '../contents.ts';

const NO_FILES = { ...new FileCounts(), addresses: 0, missingExamples: [], isStale: false };

async function setUp() {
  const world = await start(3, { suite: 'ed25519' });
  const { cluster, a } = world;
  const recoveryKeys = await protect(cluster.nodes);
  const keyOf = ({ peerId }: TestNode) => recoveryKeys.get(peerId)!;
  const hostSeal = (node: TestNode, text = 'genuine'): HostSeal => ({
    host: node.peerId,
    recipient: keyOf(node).recipient,
    seal: Buffer.from(text),
  });

  /** Signs a holder's receipt again, so that it names a host seal and that seal's recipient. */
  async function naming(old: VerifiedSet, node: TestNode, named: HostSeal): Promise<VerifiedSet> {
    const { share, entry } = (await openOwnSeal(old, node.peerId, keyOf(node), node.deps))!;
    const receipts = old.set.receipts.map((receipt) => {
      if (receipt.holder !== node.peerId) return receipt;
      const fields = claimCodec.decode(receipt.claim);
      const changes = { recipient: named.recipient, hostSeals: [hostSealHash(named)] };
      const claim = claimCodec.encode({ ...fields, sealed: { ...fields.sealed!, ...changes } });
      const digest = receiptDigest({ ...receipt, clusterId }, entry, share.index, claim);
      const proof = suiteOf('ed25519').proveShare(share, digest, node.deps.random);
      return { ...receipt, claim, proof };
    });
    return verifySealSet({ ...old.set, receipts }, { clusterId });
  }

  async function collect(): Promise<VerifiedSet> {
    const [found] = await all((await a.party.sealSets.collect()).keys);
    let set = verifySealSet(found!.sets[0]!, { clusterId });
    for (const node of cluster.nodes) set = await naming(set, node, hostSeal(node));
    return set;
  }

  function read(
    sets: VerifiedSet[],
    seals = cluster.nodes.map((node) => hostSeal(node)),
    view = cluster.roster(),
  ) {
    const key = { entry: sets.at(-1)!.entry, sets };
    const completeness = new Completeness(view);
    completeness.addKey(key);
    return {
      keys: new Map([[key.entry.key.keyId, key]]),
      hostSeals: new Map(seals.map((seal) => [seal.host, completeness.addHost(seal)])),
      manifest: completeness.finish(NO_FILES),
      nameOf: String,
    } as unknown as SnapshotContents;
  }
  return { ...world, keyOf, hostSeal, naming, collect, read, set: await collect() };
}

it('does not let a stolen share vouch for the host seal beside the current set', async () => {
  const { a, set, refresh, collect, hostSeal, naming, read } = await setUp();
  const recoveryList = [['list', encode(a.deps.protection.list)]];
  const state = { peerId: a.peerId, recoveryList } as unknown as HostState;
  await refresh();
  const current = await collect();
  expect(doubtAbout(read([current, set]), state)).toBeUndefined();

  const forged = hostSeal(a, 'forged');
  const decoy = await naming(set, a, forged);
  expect(doubtAbout(read([decoy, current], [forged]), state)).toMatch(/another host seal/);
  const own = { ...decoy, seals: decoy.seals.filter(({ holder }) => holder === a.peerId) };
  const others = { ...current, seals: current.seals.filter(({ holder }) => holder !== a.peerId) };
  expect(doubtAbout(read([own, others], [forged]), state)).toMatch(/no receipt vouches/);
});

it("opens a holder's own seal, although another holder's receipt names its recipient", async () => {
  const { b, c, set, keyOf, hostSeal, naming } = await setUp();
  const forged = await naming(set, c, hostSeal(b));
  const first = {
    ...forged,
    seals: [c, b].map((node) => forged.seals.find(({ holder }) => holder === node.peerId)!),
  };
  expect(first.seals[0]).toMatchObject({ holder: c.peerId, recipient: keyOf(b).recipient });
  const opened = await openOwnSeal(first, b.peerId, keyOf(b), b.deps);
  const { index } = set.entry.key.parties.find(({ peerId }) => peerId === b.peerId)!;
  expect(opened?.share.index).toBe(index);
});

it('is complete while a threshold of host seals are undisputed', async () => {
  const { b, c, set, hostSeal, naming, read } = await setUp();
  const one = await naming(set, c, hostSeal(c, 'withheld'));
  expect(read([one]).manifest).toMatchObject({
    problems: [],
    warnings: [expect.stringContaining('does not match the receipts')],
  });
  const two = await naming(one, b, hostSeal(b, 'withheld'));
  expect(read([two]).manifest.problems).toEqual([expect.stringContaining('too few holders')]);
});

it.each(['removed', 'temporary'] as const)(
  'does not count a %s host as restorable',
  async (role) => {
    const { b, c, cluster, set, read } = await setUp();
    const members = new Map(cluster.roster().members);
    const view = { ...cluster.roster(), members };
    const without = ({ peerId }: TestNode) => {
      if (role === 'removed') members.delete(peerId);
      else members.set(peerId, { ...members.get(peerId)!, role });
      return read([set], undefined, view).manifest;
    };
    expect(without(c)).toMatchObject({
      problems: [],
      warnings: [expect.stringContaining('no longer a persistent member')],
    });
    expect(without(b).problems).toEqual([expect.stringContaining('too many holders were removed')]);
  },
);

it("selects the right host although another's receipt names its recovery key", async () => {
  const { a, b, set, keyOf, hostSeal, naming, read } = await setUp();
  const snapshot = read([set, await naming(set, a, hostSeal(b))], [hostSeal(a), hostSeal(b)]);
  expect(hostOfRecoveryKey(snapshot, keyOf(b).recipient, 'b.key')).toBe(b.peerId);
});

it.each([false, true])(
  "keeps a key protected if the owner's list omits a holder (host seal in doubt: %s)",
  async (isInDoubt) => {
    const { a, c, cluster, set, keyOf } = await setUp();
    const { list } = a.deps.protection;
    await cluster.kill(a);
    a.disk.clear();
    const root = memoryKeyValue(a.disk);
    if (!isInDoubt) await root.sub('recovery').put('list', encode(list));
    const seals = set.seals.filter(({ holder }) => holder !== c.peerId);
    const saved = {
      clusterId,
      self: a.peerId,
      createdAtMs: 0,
      list: list.filter(({ peerId }) => peerId !== c.peerId),
      keys: [{ entry: set.entry, sets: [{ ...set, seals, missing: [c.peerId] }] }],
      isInDoubt,
    };
    const read = async () => [new Uint8Array(32).fill(7)];
    const source = { kind: 'file' as const, path: 'memory', read };
    await restoreKeys(root, saved, [keyOf(a)], { ...a.deps, source });
    await cluster.boot(a);
    expect(a.deps.protection.isProtected(set.entry.key)).toBe(true);
  },
);

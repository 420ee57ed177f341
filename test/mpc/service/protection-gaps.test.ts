/**
 * Tests hosts whose own state of a protected key is not covered by their recovery list, or is forged.
 * The first case is common, because a list usually lacks the hosts that have been replaced.
 */
import { ed25519 } from '@noble/curves/ed25519.js';
import { expect, it } from 'vitest';
import type { SnapshotKey } from '../../../src/backup/snapshot/contents.ts';
import { planKeyRecovery, restoreKeys } from '../../../src/backup/snapshot/restore-keys.ts';
import { encodeParts } from '../../../src/mpc/certificate/encoding.ts';
import { advance, currentLink, firstLink } from '../../../src/mpc/certificate/history.ts';
import {
  encodeCertificate,
  openLink,
  type VerifiedLink,
} from '../../../src/mpc/certificate/link.ts';
import { proofsCodec } from '../../../src/mpc/certificate/state-proof.ts';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import { createEntry, type KeyEntry } from '../../../src/mpc/keys/key-entry.ts';
import { markKeysRestored } from '../../../src/mpc/keys/key-rows.ts';
import { dkgPeers, signProposal } from '../../../src/mpc/proposal.ts';
import { markListLost, RECOVERY_TABLE } from '../../../src/mpc/protection/protection.ts';
import { RecoveryKey } from '../../../src/mpc/protection/recovery-key.ts';
import { signMessage } from '../../../src/mpc/protocols/dkg/machine/messages.ts';
import { verifySealSet } from '../../../src/mpc/redundancy/seal-set.ts';
import type { DkgProposal } from '../../../src/mpc/types.ts';
import { all } from '../../backup/contents.ts';
import { memoryKeyValue, testRandom } from '../../support/world.ts';
import { clusterId, forever, type TestCluster, type TestNode, until } from './cluster.ts';
import { consented, converged, entryAt, idsOf, key } from './key-fixture.ts';
import { protect, unlock } from './protect.ts';
import { recover, review, savedShare, start } from './recovery-fixture.ts';
import { exposedIn, takeTraffic } from './traffic.ts';

/** Signs an altered copy of a link with the identity keys of `all`. */
function forge(
  all: readonly TestNode[],
  { signed, statement }: VerifiedLink,
  edits: { proposal?: object; statement?: object },
): VerifiedLink {
  const signerOf = (peer: string) => all.find(({ peerId }) => peerId === peer)!.signer;
  const proposal = { ...signed.proposal, ...edits.proposal } as DkgProposal;
  const { sid, envelope } = signProposal(proposal, signerOf(proposal.proposer));
  const payload = { ...statement, ...edits.statement, sid } as never;
  const statements = dkgPeers(proposal).map((peer) =>
    signMessage(clusterId, signerOf(peer), 'statement', payload),
  );
  return openLink(encodeCertificate(envelope, statements), clusterId);
}

async function snapshotKey({ party }: TestNode): Promise<SnapshotKey> {
  const { entry, sets } = (await all((await party.sealSets.collect()).keys))[0]!;
  return { entry, sets: sets.map((set) => verifySealSet(set, { clusterId })) };
}

/** Stops the cluster, and starts only `node`, from a snapshot of one key. */
async function restore(cluster: TestCluster, node: TestNode, one: SnapshotKey, own: RecoveryKey) {
  const { list } = node.deps.protection;
  const saved = { clusterId, self: node.peerId, createdAtMs: 0, list, keys: [one] };
  const read = async () => [new Uint8Array(32).fill(7)];
  await cluster.stop();
  node.disk.clear();
  await restoreKeys(memoryKeyValue(node.disk), saved, [own], {
    ...node.deps,
    source: { kind: 'file', path: 'memory', read },
  });
  await cluster.boot(node);
}

/** Starts four hosts, and prepares to replace the holder `c` by `d`. The list lacks `c`. */
async function startReplacement() {
  const world = await start(4, { suite: 'ed25519' });
  const { a, b, c, d, cluster } = world;
  const first: KeyEntry = entryAt(a);
  await protect([a, b, c]);
  await unlock(d, await protect(cluster.nodes, [a, b, d]));
  return {
    ...world,
    first,
    replace: () => a.party.changeKey({ key, participants: idsOf([a, b, d]) }, forever()),
    /** Forges a history that ends in the real verifying shares, but with `c` in the place of `b`. */
    unprotectedTwin(real: VerifiedLink): Uint8Array {
      const parties = real.signed.proposal.parties.map((one) =>
        one.peerId === b.peerId ? { ...one, peerId: c.peerId } : one,
      );
      const link = forge(cluster.nodes, real, { proposal: { parties, witnesses: [b.peerId] } });
      const change = consented(first.key, 0, { ...keyConfigOf(first.key), parties }, [a, b]);
      return encodeParts({ links: [...first.state.links, link], changes: [change] });
    },
  };
}

it("never activates a new holder's share under a forged link", async () => {
  const { c, d, fixture, replace, unprotectedTwin } = await startReplacement();
  const real = await fixture.withheldLink(c, replace);
  await fixture.restart(d);
  await d.deps.keyring.add(unprotectedTwin(openLink(real, clusterId)));
  await d.party.redundancy.check();
  expect(d.party.key(key)).toMatchObject({ epoch: 0, status: 'public' });
  await fixture.cluster.boot(c);
  await until('the real link takes effect', () => d.party.key(key).status === 'active');
});

it('requires proofs to rebuild a damaged state', async () => {
  const { a, b, d, cluster, first, replace, unprotectedTwin } = await startReplacement();
  await replace();
  await converged([a, b, d], 1);
  // Without its pins, `a` is like a host that got its first list after the replacement.
  await protect([a], []);
  await protect([a], [a, b, d]);
  const forged = unprotectedTwin(currentLink(entryAt(a).state));
  await cluster.stop();
  for (const row of a.disk.keys()) if (/^keys![hcd]\//.test(row)) a.disk.set(row, Uint8Array.of(0));
  await cluster.boot(a);
  expect((await a.deps.keyring.add(forged)).entry.configHash).toBe(first.configHash);
  await cluster.boot(b);
  await cluster.boot(d);
  await until('the key is confirmed', () => a.party.key(key).status === 'active');
});

it('gets no forged link through `key trust` on a host that missed the replacement', async () => {
  const { a, b, c, d, cluster, first, refresh } = await startReplacement();
  await protect([a, b, c]);
  await refresh();
  const parties = [a, b, d].map(({ peerId, role }, i) => ({ peerId, role, index: i + 1 }));
  const point = ed25519.Point.fromBytes(first.key.groupKey);
  const link = forge(cluster.nodes, currentLink(entryAt(a).state), {
    proposal: { parties, witnesses: [c.peerId], keyEpoch: 9 },
    statement: {
      commitments: [point.toBytes(), point.toBytes()],
      verifyingShares: [2n, 3n, 4n].map((n) => point.multiply(n).toBytes()),
    },
  });
  const changes = [consented(first.key, 0, { ...keyConfigOf(first.key), parties }, [a, b])];
  const forged = advance(entryAt(c).state, { links: [link], changes }, { clusterId });
  const { configHash } = await c.deps.keyring.trust(forged);
  await expect(d.party.trustKey({ key, configHash })).rejects.toThrow('have not proved');
});

it('does not return to the first link through `key trust`', async () => {
  const { a, b, c, d, first, replace } = await startReplacement();
  await replace();
  await converged([a, b, c, d], 1);
  c.deps.keyring.add = async () => ({ entry: entryAt(c), added: false });
  const { configHash } = await c.deps.keyring.trust(first.state);
  await expect(a.party.trustKey({ key, configHash })).rejects.toThrow('older shares');
});

it('leaves an unproven link for an older one through `key trust`', async () => {
  const { a, b, d, cluster, refresh } = await start(4, { suite: 'ed25519' });
  await protect(cluster.nodes);
  await refresh();
  const stored = () => a.deps.keyring.proofs.get(entryAt(a).key.keyId)?.proofs.length;
  await until('the link is proven', () => stored() === 3);
  const { state, key: info, configHash } = entryAt(a);
  const links = [forge(cluster.nodes, currentLink(state), { proposal: { keyEpoch: 9 } })];
  const changes = [consented(info, 0, { ...state.config, requesters: [b.peerId] }, [a, b])];
  await d.deps.keyring.trust(advance(state, { links, changes }, { clusterId }));
  expect(await d.party.trustKey({ key, configHash })).toMatchObject({ configHash, epoch: 1 });
});

it('installs a sealed share only under the link that it was sealed with', async () => {
  const { a, cluster, refresh } = await start(3, { suite: 'ed25519' });
  await protect(cluster.nodes);
  await a.party.changeRules({ key, limits: { perMinute: 77 } }, forever());
  await refresh();
  const sealed = await savedShare(a);
  const { commitments, verifyingShares } = entryAt(a).key;
  const statement = { commitments, verifyingShares };
  const forged = forge(cluster.nodes, firstLink(entryAt(a).state), { statement });
  await cluster.stop();
  a.disk.clear();
  await cluster.boot(a);
  await protect([a], cluster.nodes);
  await a.deps.keyring.add(forged.bytes);
  expect(await a.party.installShare([sealed])).toBe('supplied');
  expect(a.party.key(key).status).toBe('lost');
});

it.each(['reshare', 'recovery'])('guards the %s that makes a key protected', async (how) => {
  const { a, b, c, d, cluster } = await start(4);
  await cluster.kill(c);
  const keys = await protect([a, b, d]);
  const move = () =>
    how === 'reshare'
      ? a.party.changeKey({ key, participants: idsOf([a, b, d]) }, forever())
      : recover(a, b, d);
  for (const node of [a, b]) await unlock(node, keys);
  await expect(move()).rejects.toThrow(`${d.peerId} needs a pass`);
  await unlock(d, keys);
  takeTraffic(cluster);
  await move();
  await converged([a, b, d], 1);
  expect(exposedIn(takeTraffic(cluster))).toEqual([]);
});

it('says so if a recovery fails because the lists differ', async () => {
  const { a, b, cluster } = await start();
  await unlock(a, await protect(cluster.nodes));
  const replaced = RecoveryKey.generate(testRandom('replaced'));
  await b.party.setRecoveryList([{ ...replaced, peerId: b.peerId }]);
  await unlock(b, new Map([[b.peerId, replaced]]));
  await expect(review(a, [a, b])).rejects.toThrow('by the listed recovery key');
});

it.each([true, false])('restores whether a partly listed key is protected: %s', async (was) => {
  const { a, b, cluster } = await start();
  if (was) await protect(cluster.nodes);
  await a.party.redundancy.check();
  const recoveryKeys = await protect([a, b]);
  await restore(cluster, a, await snapshotKey(a), recoveryKeys.get(a.peerId)!);
  expect(a.party.protection.isProtected(entryAt(a).key)).toBe(was);
});

it.each(['lacks a holder', 'another recovery key'])(
  'repairs no share on a host with a bad list: %s',
  async (problem) => {
    const { a, b, cluster } = await start(3, { suite: 'ed25519' });
    const keys = await protect(cluster.nodes);
    const list = a.deps.protection.list.filter(({ peerId }) => peerId !== b.peerId);
    if (problem === 'another recovery key')
      list.push({ ...RecoveryKey.generate(testRandom('thief')), peerId: b.peerId });
    await protect([a], []);
    await a.party.setRecoveryList(list);
    await unlock(a, keys);
    await a.deps.keystore.dropActive(entryAt(a).key.keyId);
    await a.party.redundancy.check();
    const repair = () => a.party.kinds.repair.repair({ key, peer: a.peerId }, forever());
    await expect(repair()).rejects.toThrow(problem);
    await protect([a], cluster.nodes);
    await until('the key is confirmed', () => !entryAt(a).isRestored);
    await repair();
    expect(a.party.key(key).status).toBe('active');
  },
);

it('installs a protected share only on a host that protects the key', async () => {
  const { a, b, cluster, refresh } = await start(3, { suite: 'ed25519' });
  await protect(cluster.nodes);
  await refresh();
  await a.party.redundancy.check();
  const sealed = await savedShare(a);
  await a.deps.keystore.dropActive(entryAt(a).key.keyId);
  await protect([a], []);
  await protect([a], [a, b]);
  await expect(a.party.installShare([sealed])).rejects.toThrow('lacks a holder');
  await protect([a], cluster.nodes);
  expect(await a.party.installShare([sealed])).toBe('repaired');
});

it('plans no recovery with the rules of an unproven copy of a set', async () => {
  const { a, b, cluster } = await start(3, { suite: 'ed25519' });
  await protect(cluster.nodes);
  const { entry, sets } = await snapshotKey(a);
  const config = { ...keyConfigOf(entry.key), requesters: [b.peerId] };
  const changes = [consented(entry.key, 0, config, [a, b])];
  const certificate = encodeParts({ links: entry.state.links, changes });
  const copy = verifySealSet({ ...sets[0]!.set, certificate, config }, { clusterId });
  const plan = planKeyRecovery({ entry, sets: [...sets, copy] }, idsOf([a, b]), { clusterId });
  expect(plan).toBe('unconfirmed');
});

it('reports a key with a circular history as unconfirmed', async () => {
  const { a, b, cluster } = await start(3, { suite: 'ed25519' });
  await protect(cluster.nodes);
  const { entry, sets } = await snapshotKey(a);
  const changes = [0, 2].map((n) => consented(entry.key, n, entry.state.config, [a, b]));
  const certificate = encodeParts({ links: entry.state.links, changes });
  const copy = verifySealSet({ ...sets[0]!.set, certificate }, { clusterId });
  const plan = planKeyRecovery({ entry, sets: [...sets, copy] }, idsOf([a, b]), { clusterId });
  expect(plan).toBe('unconfirmed');
});

it('restores no state whose holders differ from those of its link', async () => {
  const { a, d, cluster } = await start(4, { suite: 'ed25519' });
  const own = (await protect(cluster.nodes)).get(a.peerId)!;
  const { state } = entryAt(a);
  const parties = state.config.parties.with(0, { index: 1, peerId: d.peerId, role: d.role });
  const entry = createEntry({ ...state, config: { ...state.config, parties } }, entryAt(a));
  await expect(restore(cluster, a, { entry, sets: [] }, own)).rejects.toThrow('do not match');
});

it('awaits confirmation of a restored share, even if the state omits its holder', async () => {
  const { a, b, d, cluster, first, replace } = await startReplacement();
  await replace();
  await converged([a, b, d], 1);
  const sets = (await snapshotKey(d)).sets.map((set) => ({ ...set, confirmedBy: [] }));
  await restore(cluster, d, { entry: first, sets }, (await protect([], [d])).get(d.peerId)!);
  expect(entryAt(d).isRestored).toBe(true);
  for (const node of [a, b]) await cluster.boot(node);
  await until('the key is confirmed', () => d.party.key(key).status === 'active');
});

it.each(['before', 'after'])(
  'activates no share of a replayed first link, with the list set %s it',
  async (when) => {
    const { a, b, c, cluster, refresh } = await start(3, { suite: 'ed25519' });
    const keys = await protect(cluster.nodes);
    const sealed = await savedShare(a);
    await refresh();
    await cluster.stop();
    a.disk.clear();
    await cluster.boot(a);
    if (when === 'before') await protect([a], cluster.nodes);
    await a.deps.keyring.add(sealed.certificate);
    if (when === 'after') await protect([a], cluster.nodes);
    await a.party.installShare([sealed]);
    expect(a.party.key(key).status).toBe('stopped');
    for (const node of [b, c]) await cluster.boot(node);
    await until('the key is confirmed', () => !entryAt(a).isRestored);
    await unlock(a, keys);
    await a.party.kinds.repair.repair({ key, peer: a.peerId }, forever());
    expect(a.party.key(key)).toMatchObject({ epoch: 1, status: 'active' });
  },
);

it.each([
  ['adds the holder', 'd'],
  ['makes the key protected', 'a'],
] as const)('activates no share of a replayed link that %s', async (_, name) => {
  const world = await startReplacement();
  const { a, b, d, cluster, first, replace } = world;
  const node = world[name];
  await replace();
  await converged([a, b, d], 1);
  const stored = () => b.deps.keyring.proofs.get(first.key.keyId)?.proofs ?? [];
  await b.party.redundancy.check();
  await until(
    'the link is proven',
    () => stored().filter((one) => one.untilMs === null).length === 3,
  );
  const proofs = proofsCodec.encode([...stored()]);
  const sealed = await savedShare(node);
  await cluster.stop();
  node.disk.clear();
  await cluster.boot(node);
  await protect([node], [a, b, d]);
  await node.deps.keyring.add(first.certificate);
  await node.deps.keyring.add(sealed.certificate, { proofs });
  await node.party.installShare([sealed]);
  expect(node.party.key(key)).toMatchObject({ epoch: 1, status: 'stopped' });
});

it('needs no confirmation of a 2-of-2 key whose certificate arrives before the session ends', async () => {
  const { a, b, c, cluster } = await start(3, { suite: 'ed25519' });
  await unlock(c, await protect(cluster.nodes));
  const { keyring } = b.deps;
  const add = keyring.add.bind(keyring);
  keyring.add = (bytes, source) => add(bytes).then(() => add(bytes, source));
  const request = { name: 'pair', suite: 'ed25519', threshold: 2, participants: idsOf([a, b]) };
  await a.party.createKey(request, forever());
  await until(
    'the share is active',
    () => keyring.size === 2 && b.party.key('pair').status === 'active',
  );
  await a.party.changeKey({ key: 'pair', participants: idsOf([a, c]) }, forever());
  await until('the new share is active', () => c.party.key('pair').status === 'active');
});

it('recovers a 2-of-2 key that is newer than the disk of a holder', async () => {
  const { a, b, cluster } = await start(3, { suite: 'ed25519' });
  const keys = await protect(cluster.nodes);
  await a.party.changeKey({ key, participants: idsOf([a, b]) }, forever());
  await converged([a, b], 1);
  await a.party.redundancy.check();
  const sealed = await savedShare(a);
  const proofs = () => b.deps.keyring.proofs.get(entryAt(b).key.keyId)?.proofs ?? [];
  await until(
    'the link is proven',
    () => proofs().filter((one) => one.untilMs === null).length === 2,
  );
  await cluster.stop();
  a.disk.clear();
  await cluster.boot(a);
  await protect([a], cluster.nodes);
  await cluster.boot(b);
  await until('the key is known', () => a.deps.keyring.list()[0]?.key.epoch === 1);
  await a.party.installShare([sealed]);
  expect(a.party.key(key).status).toBe('stopped');
  for (const node of [a, b]) await unlock(node, keys);
  await recover(a, b);
  await until('the share is active', () => a.party.key(key).status === 'active');
});

it('neither uses a key nor adopts an unproven state while the recovery list is lost', async () => {
  const { a, b, c, cluster } = await start(3, { suite: 'ed25519' });
  await protect(cluster.nodes);
  await cluster.kill(a);
  const root = memoryKeyValue(a.disk);
  await markListLost(root.sub(RECOVERY_TABLE));
  await markKeysRestored(root.sub('keys'));
  await cluster.boot(a);
  await a.party.checkHolders(60_000);
  const before = entryAt(a);
  const config = { ...keyConfigOf(before.key), limits: { perMinute: 77 } };
  await a.deps.keyring.addChange(before.key.keyId, consented(before.key, 0, config, [b, c]));
  expect(entryAt(a)).toMatchObject({ changeCount: 0, isRestored: true });
  await protect([a], cluster.nodes);
  await until('the other holders have confirmed it', () => !entryAt(a).isRestored);
  await cluster.kill(a);
  await cluster.boot(a);
  expect(a.party.historyWarnings()).toEqual([]);
});

it('creates no key with a persistent holder that a list lacks', async () => {
  const { a, b, c, cluster } = await start(3, { suite: 'ed25519' });
  const request = { name: 'new', suite: 'ed25519', threshold: 2, participants: idsOf([a, c]) };
  await protect([a, b]);
  // The host with the list refuses, both as the proposer and as a holder.
  for (const { party } of [a, c])
    await expect(party.createKey(request, forever())).rejects.toThrow(/not on the recovery list/);
  await protect(cluster.nodes);
  await a.party.createKey(request, forever());
});

it('chooses listed hosts as the holders of a new key', async () => {
  const { a, b } = await start(4, { suite: 'ed25519' });
  await protect([a, b]);
  for (const name of ['one', 'two', 'three', 'four', 'five'])
    await a.party.createKey({ name, suite: 'ed25519', threshold: 2, parties: 2 }, forever());
});

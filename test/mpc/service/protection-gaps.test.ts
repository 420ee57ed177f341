/**
 * Tests hosts whose own state of a protected key is not covered by their recovery list, or is forged.
 * The first case is common, because a list usually lacks the hosts that have been replaced.
 */
import { ed25519 } from '@noble/curves/ed25519.js';
import { expect, it } from 'vitest';
import { encodeParts } from '../../../src/mpc/certificate/encoding.ts';
import { advance, currentLink, firstLink } from '../../../src/mpc/certificate/history.ts';
import {
  encodeCertificate,
  openLink,
  type VerifiedLink,
} from '../../../src/mpc/certificate/link.ts';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import type { KeyEntry } from '../../../src/mpc/keys/key-entry.ts';
import { dkgPeers, signProposal } from '../../../src/mpc/proposal.ts';
import { RecoveryKey } from '../../../src/mpc/protection/recovery-key.ts';
import { signMessage } from '../../../src/mpc/protocols/dkg/machine/messages.ts';
import { verifySealSet } from '../../../src/mpc/redundancy/seal-set.ts';
import type { DkgProposal } from '../../../src/mpc/types.ts';
import type { SnapshotKey } from '../../../src/node/snapshot/contents.ts';
import { restoreKeys } from '../../../src/node/snapshot/restore-keys.ts';
import { memoryKeyValue, testRandom } from '../../support/world.ts';
import { clusterId, forever, type TestNode, until } from './cluster.ts';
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

it('installs a sealed share only under the link that it was sealed with', async () => {
  const { a, cluster, refresh } = await start(3, { suite: 'ed25519' });
  await protect(cluster.nodes);
  await a.party.changeRules({ key, policy: 'approve' }, forever());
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
  const keys: SnapshotKey[] = [];
  for await (const { entry, sets } of a.party.sealSets.collect())
    keys.push({ entry, sets: sets.map((set) => verifySealSet(set, { clusterId })) });
  const saved = { clusterId, self: a.peerId, createdAtMs: 0, list: a.deps.protection.list, keys };
  const read = async () => [new Uint8Array(32).fill(7)];
  await cluster.stop();
  a.disk.clear();
  await restoreKeys(memoryKeyValue(a.disk), saved, [recoveryKeys.get(a.peerId)!], {
    ...a.deps,
    source: { kind: 'file', path: 'memory', read },
  });
  await cluster.boot(a);
  expect(a.party.protection.isProtected(entryAt(a).key)).toBe(was);
});

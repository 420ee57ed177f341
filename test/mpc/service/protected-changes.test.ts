/**
 * Tests that a thief with every identity and with old shares cannot change a protected key, and that
 * honest hosts still can.
 */
import { ed25519 } from '@noble/curves/ed25519.js';
import { describe, expect, it } from 'vitest';
import { decodeChange } from '../../../src/mpc/certificate/consents.ts';
import { encodeParts } from '../../../src/mpc/certificate/encoding.ts';
import { advance, configHashAfter, currentLink } from '../../../src/mpc/certificate/history.ts';
import { encodeCertificate, openLink } from '../../../src/mpc/certificate/link.ts';
import { proofsCodec, proveState } from '../../../src/mpc/certificate/state-proof.ts';
import { keyStateWire } from '../../../src/mpc/changes/key-state-wire.ts';
import { StateProofs } from '../../../src/mpc/changes/state-proofs.ts';
import { CHANGE_TOPIC, type ChangeMessage, encodeChanges } from '../../../src/mpc/changes/wire.ts';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import { signProposal } from '../../../src/mpc/proposal.ts';
import { signMessage } from '../../../src/mpc/protocols/dkg/machine/messages.ts';
import { TOPICS } from '../../../src/mpc/runtime/wire.ts';
import type { KeyConfig, ReshareProposal } from '../../../src/mpc/types.ts';
import type { KeyShare } from '../../../src/threshold/types.ts';
import { amendCertificate } from '../../support/certificates.ts';
import { testRandom } from '../../support/world.ts';
import { clusterId, forever, type TestNode, until } from './cluster.ts';
import { consented, converged, entryAt, idsOf, key, send, sign } from './key-fixture.ts';
import { protect, unlock } from './protect.ts';
import { consent, recover, review, savedShare, start } from './recovery-fixture.ts';

const MONTHS_MS = 100 * 86_400_000;
const proofDeps = { clusterId, random: testRandom('thief') };
const rate = (perMinute: number) => ({ limits: { perMinute } });
const setRate = ({ party }: TestNode, perMinute: number) =>
  party.changeRules({ key, ...rate(perMinute) }, forever());
const stateAt = (node: TestNode) => [entryAt(node).configHash, entryAt(node).linkHash];
const shareOf = async (node: TestNode) => (await savedShare(node)).share;
const confirmedAt = ({ party }: TestNode) =>
  until('the change is confirmed', () => party.key(key).lastChange?.confirmed === true);

/** Starts four listed hosts, of which `a`, `b` and `c` hold the key. */
async function startProtected(consents: boolean) {
  const world = await start(4, { suite: 'ed25519' }, { consents: () => consents });
  const all = world.cluster.nodes;
  return { ...world, all, keys: await protect(all) };
}

/** Proposes a rate limit and leaves the change open. */
async function propose({ party }: TestNode, perMinute: number): Promise<string> {
  const request = party.changeRules({ key, ...rate(perMinute), timeoutMs: 1 }, forever());
  await expect(request).rejects.toMatchObject({ code: 'SESSION_EXPIRED' });
  return party.key(key).changes!.at(-1)!.sessionId;
}

async function approve({ party }: TestNode, id: string): Promise<void> {
  await until(
    'the change arrives',
    () => !!party.key(key).changes?.some((c) => c.sessionId === id),
  );
  await party.sessions.approve(id);
}

/** Signs consents with the identities of `by`, and proves them with `shares` as if those were current. */
function forgeChange(
  by: readonly TestNode[],
  rules: Partial<KeyConfig> | null,
  shares: readonly KeyShare[] = [],
) {
  const { key: info, changeCount, certificate, state } = entryAt(by[0]!);
  const agreed = consented(info, changeCount, rules && { ...keyConfigOf(info), ...rules }, by);
  const support = { config: configHashAfter(decodeChange(agreed.body)), untilMs: null };
  const proofs = proofsCodec.encode(
    shares.map((share) => proveState(currentLink(state), support, share, proofDeps)),
  );
  const amended = () => amendCertificate(certificate, agreed, clusterId);
  return { agreed, proofs, amended, message: { ...agreed, denials: [], proofs } };
}

/** Forges a 2-of-3 refresh. That needs no secret, because 2 Y, 3 Y and 4 Y lie on a line through Y. */
function forgeLink(holders: readonly TestNode[], real?: Uint8Array) {
  const [{ signer, deps }] = holders as [TestNode];
  const { key: info, linkHash: previous } = deps.keyring.get(key);
  const { keyId, groupKey, parties, requesters } = info;
  const proposal: ReshareProposal = {
    v: 1,
    kind: 'reshare',
    clusterId,
    proposer: signer.peerId,
    suite: 'ed25519',
    ttlMs: 1_000,
    rosterEpoch: deps.roster().epoch,
    keyId,
    keyEpoch: info.epoch,
    previous,
    nonce: new Uint8Array(16),
    threshold: 2,
    parties,
    dealers: idsOf(holders.slice(0, 2)),
    witnesses: [],
    removed: [],
    requesters,
  };
  const { sid, envelope } = real
    ? openLink(real, clusterId).signed
    : signProposal(proposal, signer);
  const point = ed25519.Point.fromBytes(groupKey);
  const statement = {
    v: 1,
    sid,
    keyId,
    groupKey,
    commitments: [groupKey, groupKey],
    verifyingShares: [2n, 3n, 4n].map((n) => point.multiply(n).toBytes()),
    transcript: real ? openLink(real, clusterId).statement.transcript : new Uint8Array(32),
  } as never;
  const statements = holders.map((one) =>
    signMessage(clusterId, one.signer, 'statement', statement),
  );
  return openLink(encodeCertificate(envelope, statements), clusterId);
}

/** Extends the first host's history by one change per rate limit, signed only with identities. */
const branch = (by: readonly TestNode[], rates: readonly number[]) =>
  rates.reduce((state, n) => {
    const before = { ...entryAt(by[0]!).key, ...state.config };
    const change = consented(before, state.changes.length, { ...state.config, ...rate(n) }, by);
    return advance(state, { links: [], changes: [change] }, proofDeps);
  }, entryAt(by[0]!).state);

/** Puts each holder on the branch with its rate limits. */
async function fork(holders: readonly TestNode[], rates: readonly (readonly number[])[]) {
  const states = rates.map((one) => branch(holders, one));
  await Promise.all(holders.map(({ deps }, i) => deps.keyring.trust(states[i]!)));
}

const gossip = (from: TestNode, to: TestNode, message: ChangeMessage) =>
  from.deps.direct.request(to.peerId, CHANGE_TOPIC, encodeChanges([message]));

/** Delivers a certificate in a comparison, in a session message and from the record store. */
async function push(
  from: TestNode,
  to: TestNode,
  certificate: Uint8Array,
  proofs = proofsCodec.encode([]),
) {
  const { key: info, configHash: config } = entryAt(from);
  const request = { keyId: info.keyId, state: { config, link: info.sid }, certificate, proofs };
  await from.deps.direct.request(to.peerId, TOPICS.keyState, keyStateWire.request(request));
  await send(from, to, certificate);
  await to.deps.keyring.accepted(certificate);
}

describe('K10: a thief', () => {
  it('changes nothing with the shares of two epochs, but could with two of one', async () => {
    const { a, b, c, d, all, refresh } = await startProtected(false);
    const old = await shareOf(a);
    await refresh();
    await converged(all, 1);
    const current = await shareOf(b);
    const before = stateAt(c);
    for (const rules of [rate(9), null, { threshold: 3 }]) {
      const forged = forgeChange([a, b, c], rules, [current, current, old]);
      for (const victim of [a, c, d]) {
        await gossip(b, victim, forged.message);
        if (!(rules && 'threshold' in rules))
          await push(b, victim, forged.amended(), forged.proofs);
      }
    }
    const open = { state: 'open', answer: 'waiting', needs: 1 };
    expect(c.party.key(key).changes).toMatchObject([open, open, open]);
    expect(all.map(stateAt)).toEqual(all.map(() => before));

    const real = forgeChange([a, b], rate(9), [current, await shareOf(a)]);
    await push(b, c, real.amended(), real.proofs);
    expect(entryAt(c).key).toMatchObject(rate(9));
  });

  it('is told apart from a holder that approves without a recovery list', async () => {
    const { a, b, cluster } = await start(3, {}, { consents: () => false });
    await protect([a], cluster.nodes);
    const id = await propose(a, 9);
    const change = () => a.party.key(key).changes?.[0];
    expect(change()?.reason).toBeUndefined();
    await approve(b, id);
    await until('the approval arrives', () => change()?.reason !== undefined);
    expect(change()).toMatchObject({
      state: 'open',
      reason: expect.stringContaining('recovery set'),
    });
    await protect([b], cluster.nodes);
    await until('the change is applied', () => entryAt(a).key.limits?.perMinute === 9);
  });

  it.each(['an old', 'a new'])('cannot make %s holder take part in a reshare', async (which) => {
    const { a, b, c, d, cluster } = await start(4, {}, { consents: () => false });
    // The hosts without a list play the thief. The new holder's list lacks the host that it replaces.
    const victim = which === 'a new' ? d : b;
    await unlock(victim, await protect([victim], victim === d ? [a, b, d] : cluster.nodes));
    const staying = entryAt(a).key.parties.filter(({ peerId }) => peerId !== c.peerId);
    const parties = [...staying, d].map(({ peerId, role }, i) => ({ peerId, role, index: i + 1 }));
    const { message } = forgeChange([a, c], { parties, requesters: idsOf([a, b, d]).sort() });
    await gossip(c, a, message);
    const reasons = () => [a, c].flatMap(({ party }) => party.key(key).changes?.[0]?.reason ?? []);
    await until('the reshare is refused', () => reasons().length > 0);
    expect(reasons()[0]).toContain('requires approval');
  });

  it('cannot add up proofs that were each made with a current share', async () => {
    const { a, b, c, d, refresh } = await startProtected(false);
    await gossip(d, c, forgeChange([a, b], rate(9), [await shareOf(a)]).message);
    await refresh();
    const second = forgeChange([a, b], rate(9), [await shareOf(b)]);
    await gossip(d, c, second.message);
    await push(d, c, second.amended(), second.proofs);
    expect(c.party.key(key)).toMatchObject({ configNumber: 0, changes: [{ needs: 1 }] });
  });

  it('cannot renew an expired consent', async () => {
    const { a, b, c, advanceClocks } = await startProtected(false);
    await propose(a, 9);
    const [honest] = a.deps.keyring.proofs.get(entryAt(a).key.keyId)!.proofs;
    advanceClocks(MONTHS_MS);
    const forged = forgeChange([a, b], rate(9), [await shareOf(b)]);
    const proofs = [...proofsCodec.decode(forged.proofs), honest!, { ...honest!, untilMs: null }];
    for (const from of [a, b]) await push(from, c, forged.amended(), proofsCodec.encode(proofs));
    expect(entryAt(c).changeCount).toBe(0);
  });

  it('cannot forge a link, even for a host that learns the key from it', async () => {
    const { a, b, d, byIndex } = await startProtected(false);
    const { state, key: info } = entryAt(a);
    const { agreed } = forgeChange([a, b], rate(9));
    const forged = encodeParts({ links: [...state.links, forgeLink(byIndex)], changes: [agreed] });
    await d.deps.keyring.forget([info.keyId], 'nobody');
    for (const victim of [a, d]) {
      await push(b, victim, forged);
      expect(victim.party.key(key)).toMatchObject({ epoch: 0, configNumber: 0 });
    }
    await sign(a, 'still usable');
  });

  it('cannot replace the result of a session that a host signed', async () => {
    const { a, c, byIndex, fixture } = await startProtected(false);
    const link = await fixture.withheldLink(c, () => a.party.changeKey({ key }, forever()));
    const { keyId } = entryAt(a).key;
    expect((await a.deps.keyring.addEpoch(keyId, forgeLink(byIndex, link).bytes)).added).toBe(
      false,
    );
    expect((await a.deps.keyring.addEpoch(keyId, link)).added).toBe(true);
  });

  it('cannot attach other rules to a late reshare, which still completes with its own', async () => {
    const { a, b, c, fixture, advanceClocks } = await startProtected(true);
    const link = await fixture.withheldLink(c, () =>
      a.party.changeKey({ key, threshold: 3 }, forever()),
    );
    advanceClocks(3 * 86_400_000);
    await fixture.restart(a);
    const offer = (rules: object) =>
      a.deps.keyring.addEpoch(entryAt(a).key.keyId, link, forgeChange([a, b], rules).agreed);
    expect((await offer({ threshold: 3, ...rate(9) })).added).toBe(false);
    expect((await offer({ threshold: 3 })).added).toBe(true);
  });

  it('cannot change the rules through a file that is given to `key recover`', async () => {
    const { a, b, keys } = await startProtected(false);
    for (const node of [a, b]) await unlock(node, keys);
    const saved = await savedShare(a);
    const certificate = forgeChange([a, b], rate(9)).amended();
    const backups = [{ ...saved, certificate, config: { ...saved.config, ...rate(9) } }];
    await review(a, [a, b], { backups });
    expect(entryAt(a).changeCount).toBe(0);
  });

  it('cannot undo a later change with proofs from `key resolve`', async () => {
    const { a, b, c, d, cluster } = await startProtected(true);
    await fork([a, b, c], [[9], [9], [1, 2, 3, 4]]);
    const { keyring } = a.deps;
    const { keyId } = entryAt(a).key;
    // Each holder resolves while the other is unreachable, so that no padding is applied.
    await cluster.kill(b);
    await a.party.resolveKey({ key, with: a.peerId });
    const first = keyring.proofs.get(keyId)!.proofs;
    await cluster.kill(a);
    await cluster.boot(b);
    await b.party.resolveKey({ key, with: b.peerId });
    const proofs = proofsCodec.encode([...first, ...b.deps.keyring.proofs.get(keyId)!.proofs]);
    await cluster.kill(c);
    await cluster.boot(a);
    await setRate(a, 5);
    await push(d, a, encodeParts(branch([a, b], [9, 9, 9])), proofs);
    expect(entryAt(a).key).toMatchObject(rate(5));
  });

  it('cannot undo a later change with a signed recovery that skips numbers', async () => {
    const { a, b, d } = await startProtected(true);
    const skipping = decodeChange(branch([a, b], [9, 9]).changes[1]!.body);
    const proofs = new StateProofs({ ...a.deps, clusterId, shares: undefined as never });
    await proofs.recordSigning(entryAt(a).key.sid, skipping);
    await setRate(a, 5);
    await push(d, a, encodeParts(branch([a, b], [9])));
    expect(entryAt(a).key).toMatchObject(rate(5));
  });

  it('gets no confirmation of the rules that a signed link discards', async () => {
    const { a, b, c, fixture } = await startProtected(true);
    const shortening = decodeChange(branch([a, b], [9]).changes[0]!.body);
    for (const n of [1, 2]) await setRate(a, n);
    await converged([a, b, c]);
    const link = await fixture.withheldLink(c, () => a.party.changeKey({ key }, forever()));
    const proofs = new StateProofs({ ...a.deps, clusterId, shares: undefined as never });
    await proofs.recordSigning(openLink(link, clusterId).signed.sid, shortening);
    expect((await a.deps.keyring.addEpoch(shortening.keyId, link)).added).toBe(false);
  });

  it('cannot replay the proofs of an older link to `key trust`', async () => {
    const { a, d, cluster, refresh } = await startProtected(true);
    await setRate(a, 1);
    await confirmedAt(d);
    const { configHash } = entryAt(d);
    await cluster.kill(d);
    await setRate(a, 2);
    await refresh();
    await cluster.stop();
    await cluster.boot(d);
    d.deps.keyring.add = async () => ({ entry: entryAt(d), added: false });
    await cluster.boot(a);
    const trusted = await a.party.trustKey({ key, configHash });
    expect(trusted).toMatchObject({ epoch: 1, status: 'active' });
  });

  it('gets no forged branch through `key resolve`, and no forged link through `key trust`', async () => {
    const { a, b, c, byIndex } = await startProtected(false);
    const evidence = {
      links: [forgeLink(byIndex)],
      changes: [forgeChange([a, b], rate(9)).agreed],
    };
    const { configHash } = await c.deps.keyring.trust(
      advance(entryAt(c).state, evidence, proofDeps),
    );
    await expect(a.party.resolveKey({ key, with: c.peerId })).rejects.toThrow('lacks share proofs');
    expect(await a.party.trustKey({ key, configHash })).toMatchObject({
      configHash,
      epoch: 0,
      status: 'active',
    });
  });
});

describe('honest hosts', () => {
  it('complete a change across a refresh and a restart between two consents', async () => {
    const { a, b, all, refresh, fixture } = await startProtected(false);
    const id = await propose(a, 5);
    await fixture.restart(a);
    await refresh();
    await approve(b, id);
    await until('the change is applied', () =>
      all.every((node) => entryAt(node).changeCount === 1),
    );
  });

  it('do not renew the proof of a withdrawn consent', async () => {
    const { a, b, c, refresh } = await startProtected(false);
    await a.party.sessions.deny(await propose(a, 5), 'no');
    await refresh();
    const forged = forgeChange([a, b], rate(5), [await shareOf(b)]);
    await push(c, a, forged.amended(), forged.proofs);
    expect(entryAt(a).changeCount).toBe(0);
  });

  it('count the consent of a holder without a share once it is repaired', async () => {
    const { a, b, keys, fixture } = await startProtected(false);
    await a.deps.keystore.dropActive(entryAt(a).key.keyId);
    await fixture.restart(a);
    await approve(b, await propose(a, 5));
    expect(b.party.key(key).changes).toMatchObject([{ needs: 1 }]);
    await unlock(a, keys);
    await a.party.repairKey({ key, peer: a.peerId }, forever());
    await confirmedAt(b);
  });

  it('catch up from one host, months after a reshare, rule changes and refreshes', async () => {
    const { a, b, c, d, cluster, keys, fixture, advanceClocks } = await startProtected(true);
    await cluster.kill(c);
    await setRate(a, 1);
    await unlock(d, keys);
    await a.party.changeKey({ key, participants: idsOf([a, b, d]) }, forever());
    await converged([a, b, d], 1);
    for (const n of [2, 3]) {
      await setRate(d, n);
      await d.party.changeKey({ key }, forever());
    }
    await confirmedAt(d);
    for (const node of [a, b]) await cluster.kill(node);
    advanceClocks(MONTHS_MS);
    await fixture.restart(d);
    await cluster.boot(c);
    await converged([c, d], 3);
    expect(entryAt(c).key).toMatchObject(rate(3));
  });

  it('learn of a retirement whose holders have wiped their shares', async () => {
    const { a, b, c, cluster, advanceClocks } = await startProtected(false);
    await cluster.kill(c);
    for (const { party } of [a, b]) await party.retireKey({ key, wipe: true });
    await confirmedAt(b);
    await cluster.kill(a);
    advanceClocks(MONTHS_MS);
    await cluster.boot(c);
    await until('the key is retired', () => entryAt(c).retirement !== undefined);
  });

  it('let a requester without a share refresh and use the key', async () => {
    const { a, d, all } = await startProtected(true);
    await a.party.changeRules({ key, requesters: idsOf(all) }, forever());
    await converged(all);
    expect((await d.party.changeKey({ key }, forever())).epoch).toBe(1);
    await a.party.changeKey({ key }, forever());
    await sign(d, 'after the refresh');
  });

  it('prove earlier history once a threshold of holders have the list', async () => {
    const { a, b, d, cluster, refresh } = await start(4);
    await protect([d], cluster.nodes);
    await setRate(a, 1);
    await refresh();
    await protect([a], cluster.nodes);
    expect(a.party.key(key).lastChange).toMatchObject({ confirmed: false, needsProofs: true });
    expect(d.party.key(key)).toMatchObject({ epoch: 0, configNumber: 0 });
    await protect([b], cluster.nodes);
    await converged([a, d], 1);
  });

  it('move an unprotected key to listed hosts', async () => {
    const { a, b, c, d, cluster } = await start(4);
    await cluster.kill(c);
    await unlock(d, await protect([a, b, d]));
    await a.party.changeKey({ key, participants: idsOf([a, b, d]) }, forever());
    await converged([a, b, d], 1);
  });

  it('prove nothing while they are restored, even after `key trust`', async () => {
    const { a, b, c, all, cluster, restore } = await startProtected(true);
    await cluster.kill(c);
    await setRate(a, 1);
    await cluster.stop();
    await restore(c);
    await protect([c], all);
    a.disk.delete(`keys!q/${entryAt(a).key.keyId}`);
    await cluster.boot(a);
    const { configHash } = entryAt(a);
    expect(await c.party.trustKey({ key, configHash })).toMatchObject({
      configHash,
      status: 'stopped',
      lastChange: { confirmed: false },
    });
    await cluster.boot(b);
    await until(
      'the restored host confirms',
      () => a.party.key(key).lastChange?.waitingFor.length === 0,
    );
  });

  it('recover from files that are newer than their own state', async () => {
    const { a, b, all, keys, cluster, refresh, restore } = await startProtected(true);
    await setRate(a, 1);
    await refresh();
    const files = await Promise.all([a, b].map(savedShare));
    await cluster.stop();
    await restore(a, b);
    await protect([a, b], all);
    for (const node of [a, b]) await unlock(node, keys);
    for (const [i, node] of [a, b].entries()) await review(node, [a, b], { backups: [files[i]] });
    for (const node of [a, b]) await consent(node, [a, b]);
    await converged([a, b], 2);
    expect(entryAt(a).key).toMatchObject(rate(1));
  });

  it('follow a recovery in which they took no part', async () => {
    const { a, b, all, keys } = await startProtected(false);
    for (const node of [a, b]) await unlock(node, keys);
    expect(await recover(a, b)).toEqual(['waiting', 'done']);
    await converged(all, 2);
  });

  it.each([
    [[6], [5, 7, 8, 9], 'target'],
    [[9, 8, 7, 6], [5], 'other'],
  ])('take turns to resolve %j and %j from the %s branch', async (target, other, side) => {
    const { a, b, c } = await startProtected(false);
    const isTarget = side === 'target';
    await fork([a, b, c], isTarget ? [target, target, other] : [other, other, target]);
    const request = { key, with: (isTarget ? a : c).peerId };
    for (const node of [a, b, a, b, a]) {
      const { state, waitingFor } = await node.party.resolveKey(request);
      if (state === 'done') break;
      expect(waitingFor).toContain((node === a ? b : a).peerId);
    }
    await converged([a, b, c]);
    expect(entryAt(a).key).toMatchObject(rate(6));
  });

  it.each([
    [[5], [6]],
    [[5, 7], [6]],
    [[5], [7, 6]],
    [[5, 7, 8, 9], [6]],
    [[5], [9, 8, 7, 6]],
  ])('resolve a fork of %j and %j', async (own, others) => {
    const { a, b, c } = await startProtected(false);
    await fork([a, b, c], [own, others, others]);
    for (const { party } of [a, c]) await party.resolveKey({ key, with: b.peerId });
    await converged([a, b, c]);
    expect(entryAt(a).key).toMatchObject(rate(6));
  });
});

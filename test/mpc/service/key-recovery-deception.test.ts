/** Faulty hosts that try to turn a recovery, or the advice to run one, against the key. */
import { expect, it } from 'vitest';
import { encode } from '../../../src/base/codec.ts';
import { signConfirmation } from '../../../src/mpc/certificate/confirmation.ts';
import {
  createChange,
  decodeChange,
  openConsent,
  signConsent,
} from '../../../src/mpc/certificate/consents.ts';
import { discard, isSpent } from '../../../src/mpc/certificate/discarded.ts';
import { decodeParts, encodeParts } from '../../../src/mpc/certificate/encoding.ts';
import { configHashAfter, currentLink, keyOf } from '../../../src/mpc/certificate/history.ts';
import { encodeCertificate, openLink } from '../../../src/mpc/certificate/link.ts';
import { keygenDomain } from '../../../src/mpc/certificate/statement.ts';
import { CHANGE_TOPIC, encodeChanges } from '../../../src/mpc/changes/wire.ts';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import { linkRef } from '../../../src/mpc/keys/links.ts';
import { signProposal } from '../../../src/mpc/proposal.ts';
import { encodeState } from '../../../src/mpc/protocols/dkg/recovery-survey.ts';
import { inventoryRpc } from '../../../src/mpc/protocols/dkg/recovery-wire.ts';
import { claimCodec, receiptsRpc } from '../../../src/mpc/redundancy/receipt.ts';
import { keyFields, proposalHeader } from '../../../src/mpc/runtime/plan.ts';
import { link } from '../../support/key-facts.ts';
import { testSettings } from '../../support/settings.ts';
import { clusterId, forever, type TestNode, until } from './cluster.ts';
import { consented, converged, entryAt, idsOf, key } from './key-fixture.ts';
import { lie, recover, review, savedShare, shareCount, start } from './recovery-fixture.ts';

const WEEK_MS = 7 * 86_400_000;

const confirmationsAt = (node: TestNode) =>
  node.party.kinds.dkg.context.states.confirmations.of(entryAt(node));

const setRate = ({ party }: TestNode, perMinute: number) =>
  party.changeRules({ key, limits: { perMinute } }, forever());

it('a former holder cannot talk its way into the suggested participants', async () => {
  const { cluster, a, b, c: former, d: faulty } = await start(4);
  await a.party.changeKey({ key, participants: idsOf([a, b, faulty]) }, forever());
  await cluster.kill(b);
  const { direct } = a.deps;
  const request = direct.request.bind(direct);
  const links = [{ ...link(1), sid: 'ab'.repeat(32) as never }];
  direct.request = async (to, topic, ...rest) => {
    const bytes = await request(to, topic, ...rest);
    if (topic !== receiptsRpc.topic) return bytes;
    const receipts = receiptsRpc.response.decode(bytes).receipts.map((receipt) => ({
      ...receipt,
      claim: claimCodec.encode({ ...claimCodec.decode(receipt.claim), share: 'missing', links }),
    }));
    return receiptsRpc.response.encode({ v: 1, receipts });
  };
  await a.party.redundancy.check();
  const { state, remedy } = a.party.key(key).redundancy!;
  expect(state).toBe('unusable');
  expect(remedy?.text).not.toContain(former.peerId);
});

it.each([0, 3])(
  'a recovery after %i changes confirms no expired change from a false history',
  async (count) => {
    const site = await start(4, { limits: { perMinute: 1 } });
    const { cluster, a, b, c: faulty, d: ally } = site;
    const { key: info, state } = entryAt(a);
    await cluster.kill(b);
    for (let rate = count; rate > 0; rate--) await setRate(a, rate);
    const parties = [faulty, ally].map(({ peerId }, i) => ({ ...info.parties[i]!, peerId }));
    const moved = { ...info, parties };
    const loose = { ...info, limits: { perMinute: 99 } };
    // The operator of `a` approved only the first change, which was then abandoned.
    const abandoned = consented(info, 0, moved, [a, faulty]);
    const stay = consented(moved, 1, moved, [faulty, ally]);
    const changes = [abandoned, stay, consented(moved, 2, info, [faulty, ally])];
    site.advanceClocks(WEEK_MS);
    await faulty.deps.keyring.trust({ ...state, changes, config: keyConfigOf(info) });
    expect(await review(a, [a, faulty])).toMatchObject({ changesRules: false });
    await recover(faulty, a);

    const forged = [abandoned, consented(moved, 1, loose, [faulty, ally])];
    const own = forged.flatMap(({ body }) =>
      [faulty, ally].map(
        ({ signer }) =>
          signConfirmation(info.keyId, configHashAfter(decodeChange(body)), clusterId, signer)
            .envelope,
      ),
    );
    const confirmations = [...confirmationsAt(a), ...own];
    await cluster.stop();
    await cluster.boot(b);
    await b.deps.keyring.add(encodeParts({ ...state, changes: forged }), { confirmations });
    expect(entryAt(b).key.limits).toEqual({ perMinute: 1 });
  },
);

it.each([0, WEEK_MS])('a discarded change cannot be replayed after %i ms', async (ms) => {
  const site = await start(4, { limits: { perMinute: 1 } });
  const { fixture, cluster, a, b, c, d } = site;
  const saved = [await savedShare(a), await savedShare(b)];
  const holders = [a, b, d];
  await cluster.kill(c);
  await recover(...holders);
  await until('the old shares are erased', () => holders.every((node) => shareCount(node) === 1));
  await setRate(a, 99);
  const [{ certificate }, confirmations] = [entryAt(a), confirmationsAt(a)];
  await setRate(a, 1);
  await converged(holders, 1);
  site.advanceClocks(ms);
  for (const { deps } of [a, b]) await deps.keystore.dropActive(entryAt(a).key.keyId);
  await expect(review(a, holders, { backups: [saved[0]] })).rejects.toThrow(/enough shares/);
  await review(b, holders, { backups: [saved[1]] });
  // Hosts would otherwise get the whole history back from the slowest participant.
  for (const node of holders) {
    const { keyring } = node.deps;
    const [add, whole] = [keyring.add.bind(keyring), entryAt(node).changeCount];
    keyring.add = (bytes, source) =>
      add(decodeParts(bytes).changes.length === whole ? entryAt(node).certificate : bytes, source);
  }
  await recover(...holders);
  await fixture.restart(a);
  expect(entryAt(a).changeCount).toBe(1);
  for (const from of idsOf([b, d])) await a.deps.keyring.add(certificate, { from, confirmations });
  expect(entryAt(a).key.limits).toEqual({ perMinute: 1 });
  const votes = decodeParts(certificate).changes.map((change) => ({ ...change, denials: [] }));
  await d.deps.direct.request(a.peerId, CHANGE_TOPIC, encodeChanges(votes));
  expect(a.party.kinds.dkg.context.changes.of(entryAt(a).key.keyId)).toEqual([]);

  // The operators can still make the same change again.
  site.advanceClocks(ms + 1_000);
  await setRate(a, 99);
  await converged(holders, 1);
  expect(entryAt(a).key.limits).toEqual({ perMinute: 99 });
});

it('a returning holder keeps superseded rules only until it meets an honest holder', async () => {
  const { cluster, a, b, advanceClocks } = await start(3, { limits: { perMinute: 1 } });
  await cluster.kill(b);
  await setRate(a, 99);
  const [{ certificate }, confirmations] = [entryAt(a), confirmationsAt(a)];
  await setRate(a, 1);
  await cluster.stop();
  advanceClocks(WEEK_MS);
  await cluster.boot(b);
  await b.deps.keyring.add(certificate, { confirmations });
  expect(entryAt(b).key.limits).toEqual({ perMinute: 99 });
  await cluster.boot(a);
  await converged([a, b]);
  expect(entryAt(b).key.limits).toEqual({ perMinute: 1 });
});

it('a host whose clock is behind treats the consents of a discarded change as spent', async () => {
  const { a } = await start();
  const before = entryAt(a).state;
  await setRate(a, 99);
  const { state } = entryAt(a);
  const record = discard(undefined, state, before, a.deps.clock.wallMs() - 300_000, { clusterId });
  const consents = state.changes[0]!.consents.map((one) => openConsent(one, clusterId));
  expect(consents.map((one) => isSpent(one, record))).toEqual([true, true]);
});

it('two holders of a 3-of-5 key cannot recover from a link forged under its old threshold', async () => {
  const { a, b, c, d, e } = await start(5);
  const { key: old, state, linkHash } = entryAt(a);
  await a.party.changeKey({ key, threshold: 3, participants: idsOf([a, b, c, d, e]) }, forever());
  await converged([a, b, c, d, e], 1);

  const faulty = [b, c];
  const parties = faulty.map(({ peerId }, i) => ({ ...old.parties[i]!, peerId }));
  const holders = { threshold: 2, parties, requesters: idsOf(faulty).sort() };
  const { sid, envelope } = signProposal(
    {
      ...proposalHeader(20_000, { settings: testSettings(), boot: 1 }, b.deps),
      ...keyFields({ ...old, epoch: 4_000_000_000 }),
      ...holders,
      kind: 'reshare',
      previous: linkHash,
      dealers: idsOf(faulty).sort(),
      witnesses: [],
      removed: [a.peerId],
    },
    b.signer,
  );
  const verifyingShares = old.verifyingShares.slice(0, 2);
  const statement = encode({ ...currentLink(state).statement, sid, verifyingShares });
  const signed = faulty.map(({ signer }) =>
    signer.seal(keygenDomain(clusterId, 'statement'), statement),
  );
  const config = keyConfigOf({ ...old, ...holders });
  const links = [...state.links, openLink(encodeCertificate(envelope, signed), clusterId)];
  // The forged change is backdated, so that the plan shows the true rules and threshold.
  const { id, body } = createChange(old, 0, config);
  const consents = faulty.map(({ signer }) => signConsent(id, 0, clusterId, signer).envelope);
  const forged = { ...state, links, config, changes: [{ body, consents }] };
  for (const liar of faulty)
    lie(liar, a, { source: encodeState(forged), shares: [linkRef(keyOf(forged))] });
  await expect(review(a, [a, b, c, d])).rejects.toThrow(/cannot verify what/);
});

it('a participant cannot reuse a share proof', async () => {
  const { a, b } = await start();
  const { keyId, sid } = entryAt(a).key;
  const request = { keyId, link: sid, nonce: new Uint8Array(32) };
  const { proof } = await inventoryRpc.call(a.deps.direct, b.peerId, request);
  lie(b, a, { proof: proof! });
  await expect(review(a, [a, b])).rejects.toThrow(`cannot verify what ${b.peerId}`);
});

/** `key recover` with a faulty participant. */

import { describe, expect, it } from 'vitest';
import { createChange, openConsent, signConsent } from '../../../src/mpc/certificate/consents.ts';
import { encodeParts } from '../../../src/mpc/certificate/encoding.ts';
import { advance, type KeyHistory, MAX_EPOCH } from '../../../src/mpc/certificate/history.ts';
import { keyConfigOf } from '../../../src/mpc/key-config.ts';
import { asRecovery, dkgParticipants, withFlag } from '../../../src/mpc/proposal.ts';
import { pack } from '../../../src/mpc/protocols/dkg/machine/messages.ts';
import { encodeState } from '../../../src/mpc/protocols/dkg/recovery-survey.ts';
import { proposalHeader, signPlan } from '../../../src/mpc/runtime/plan.ts';
import { TOPICS, wire } from '../../../src/mpc/runtime/wire.ts';
import type { ReshareProposal } from '../../../src/mpc/types.ts';
import { testSettings } from '../../support/settings.ts';
import { clusterId, forever, restoreDisk, type TestNode, until } from './cluster.ts';
import { decrypt, encrypt, refusedBy, SECRET } from './decryption-fixture.ts';
import { consented, converged, entryAt, idsOf, key, send } from './key-fixture.ts';
import {
  consent,
  lie,
  recover,
  review,
  savedShare,
  shareCount,
  start,
} from './recovery-fixture.ts';

const unixTime = (): number => Math.floor(Date.now() / 1_000);

/** Proposes a recovery to the current holders, and returns the receiver's refusal. */
async function propose(
  from: TestNode,
  to: TestNode,
  change: Partial<ReshareProposal> = {},
  flag: 'recover' | 'jump' = 'recover',
) {
  const { key: info, linkHash } = entryAt(to);
  const { keyId, suite, threshold, parties, requesters } = info;
  const proposal: ReshareProposal = {
    ...proposalHeader(20_000, { settings: testSettings({}), boot: 1 }, from.deps),
    ...{ kind: 'reshare', keyId, suite, threshold, parties, requesters },
    keyEpoch: unixTime(),
    previous: linkHash,
    dealers: parties
      .slice(0, threshold)
      .map(({ peerId }) => peerId)
      .sort(),
    witnesses: [],
    removed: [],
    ...change,
  };
  const flagged =
    flag === 'jump' || change.nonce
      ? withFlag(proposal, flag)
      : asRecovery(proposal, createChange(info, 0, info).id);
  const { body } = signPlan(flagged, dkgParticipants(proposal), from.deps);
  return wire.readProposeResponse(
    await from.deps.direct.request(to.peerId, TOPICS.propose, wire.propose(body)),
  );
}

/** Runs a recovery by `a` and `b` whose result only `b` obtains. `b` then restarts without it. */
async function withheldRecovery({ fixture, cluster, a, b }: Awaited<ReturnType<typeof start>>) {
  const result = Promise.withResolvers<KeyHistory>();
  b.deps.keyring.trust = (state) => {
    result.resolve(state);
    return new Promise(() => {});
  };
  fixture.withhold(b);
  await consent(b, [a, b]);
  const failed = expect(consent(a, [a, b])).rejects.toMatchObject({
    hint: expect.stringContaining('again on every participant'),
  });
  const state = await result.promise;
  const link = state.links.at(-1)!;
  await a.party.sessions.cancel(link.signed.sid);
  await failed;
  await fixture.restart(b);
  cluster.net.tamper = () => 'pass';
  return { state, link, epoch: (link.signed.proposal as ReshareProposal).keyEpoch + 1 };
}

describe('a faulty proposer', () => {
  it('gets one attempt, at exactly the reviewed plan', async () => {
    const { byIndex, d } = await start(4, { threshold: 3 });
    const [a, b, c] = byIndex;
    expect(await propose(a, b)).toEqual(refusedBy('recovery'));
    await consent(b, [a, b, c]);
    const { parties } = entryAt(b).key;
    const deviations: Partial<ReshareProposal>[] = [
      { threshold: 2 },
      { parties: [...parties, { peerId: d.peerId, index: 4, role: 'persistent' }] },
      { requesters: [d.peerId] },
      { dealers: idsOf([a, b]).sort() },
      { witnesses: [d.peerId] },
      { removed: [d.peerId] },
      { previous: new Uint8Array(32) },
      { suite: 'ristretto255' },
      { nonce: new Uint8Array(16) },
    ];
    for (const change of deviations)
      expect(await propose(a, b, change)).toEqual(refusedBy('recovery'));
    expect(await propose(c, b)).toEqual(refusedBy('recovery'));
    const both = await Promise.all([propose(a, b), propose(a, b)]);
    expect(both.filter((refusal) => refusal === undefined)).toHaveLength(1);
  });

  it.each(['recover', 'jump'] as const)('cannot choose the epoch of a %s', async (flag) => {
    const [a, b, c] = (await start()).byIndex;
    await consent(b, [a, b, c]);
    for (const keyEpoch of [0, unixTime() - 7_200, unixTime() + 7_200, MAX_EPOCH - 1])
      expect(await propose(a, b, { keyEpoch }, flag)).toEqual(refusedBy('clock'));
    expect(await propose(a, b, {}, flag)).toBeUndefined();
  });
});

describe('a false inventory', () => {
  it('does not raise the epoch', async () => {
    const { a, b } = await start();
    lie(b, a, { highestEpoch: MAX_EPOCH - 2 });
    await recover(a, b);
    expect(entryAt(a).key.epoch).toBeLessThanOrEqual(unixTime());
  });

  it('does not lower the threshold by forcing an older epoch', async () => {
    const { a, b, c, restore } = await start();
    const backups = [await savedShare(a)];
    await a.party.changeKey({ key, threshold: 3, participants: idsOf([a, b, c]) }, forever());
    await restore(b);
    expect(await review(a, [a, b, c], { backups })).toMatchObject({
      epoch: 0,
      config: { threshold: 3 },
    });
  });

  it('cannot bring in rules without a quorum, or an abandoned change unnoticed', async () => {
    const { a, b, c } = await start(3, { limits: { perMinute: 77 } });
    const { key: info, state } = entryAt(a);
    const config = keyConfigOf({ ...info, limits: { perMinute: 999 } });
    const claim = (by: readonly TestNode[]) =>
      lie(b, a, {
        current: encodeState({ ...state, config, changes: [consented(info, 0, config, by)] }),
      });
    expect(await review(a, [a, b])).toMatchObject({ changesRules: false });
    claim([b]);
    await expect(review(a, [a, b])).rejects.toThrow(/cannot verify/);
    claim([b, c]);
    expect(await review(a, [a, b])).toMatchObject({ changesRules: true });
  });

  it('cannot bring in rules that former holders have signed', async () => {
    const { a, b, c, d } = await start(4, { limits: { perMinute: 77 } });
    const { key: info, state } = entryAt(a);
    await a.party.changeKey({ key, threshold: 2, participants: idsOf([a, d]) }, forever());
    await converged([a, d], 1);
    const changes = [consented(info, 0, { ...info, limits: { perMinute: 999 } }, [b, c])];
    lie(d, a, { current: encodeState(advance(state, { links: [], changes }, { clusterId })) });
    await expect(review(a, [a, d])).rejects.toThrow(/disagree about the history/);
  });
});

describe('a withheld link', () => {
  it('of a refresh does not displace a later recovery', async () => {
    const { fixture, a, b, c, refresh, restore } = await start();
    await refresh();
    const link = await fixture.withheldLink(c, () => a.party.changeKey({ key }, forever()));
    await restore(a, b, c);
    await recover(a, b, c);
    expect(await a.deps.keyring.addEpoch(entryAt(a).key.keyId, link)).toMatchObject({
      added: false,
    });
  });

  it('of a recovery erases nothing, spends the consent, and loses to the next attempt', async () => {
    const site = await start();
    const { a, b } = site;
    const { state, epoch } = await withheldRecovery(site);
    expect(shareCount(a)).toBe(2);
    expect(state.changes[0]?.consents.map((one) => openConsent(one, clusterId).untilMs)).toEqual([
      0, 0,
    ]);
    expect(await recover(b, a)).toEqual(['waiting', 'done']);
    await send(b, a, encodeParts(state));
    expect(entryAt(a).key.epoch).toBeGreaterThan(epoch);
    expect(await decrypt(a, encrypt(a))).toBe(SECRET);
  });

  it('of a recovery does not undo a later change of rules', async () => {
    const site = await start();
    const { a } = site;
    const { link } = await withheldRecovery(site);
    await a.party.changeRules({ key, limits: { perMinute: 77 } }, forever());
    await site.b.deps.direct.request(
      a.peerId,
      TOPICS.message,
      wire.message(link.signed.sid, pack('certificate', link.bytes)),
    );
    await until('a has handled the link', () =>
      a.log.some((line) => /during its recovery|key recovered/.test(line)),
    );
    expect(a.party.key(key)).toMatchObject({
      limits: { perMinute: 77 },
      epoch: 0,
      status: 'active',
    });
  });

  it('of a recovery does not revive another change to the same holders', async () => {
    const site = await start(3, { limits: { perMinute: 77 } });
    const { a, b, c } = site;
    const { state } = await withheldRecovery(site);
    const { id, body } = createChange(entryAt(c).key, 0, {
      ...state.config,
      limits: { perMinute: 999 },
    });
    const consents = [a, b].map(({ signer }) => signConsent(id, 0, clusterId, signer).envelope);
    await send(b, c, encodeParts({ links: state.links, changes: [{ body, consents }] }));
    expect(entryAt(c).key).toMatchObject({ limits: { perMinute: 77 }, epoch: 0 });
    await send(b, c, encodeParts(state));
    expect(entryAt(c).key.parties).toHaveLength(2);
  });

  it.each(['a', 'c'] as const)('of a recovery is overtaken by a refresh from %s', async (by) => {
    const site = await start();
    const { a, b } = site;
    const { state, epoch } = await withheldRecovery(site);
    await site.refresh(site[by]);
    await send(b, a, encodeParts(state));
    expect(entryAt(a).key.epoch).toBeGreaterThan(epoch);
    expect(entryAt(a).changeCount).toBe(0);
  });

  it('of a recovery is overtaken by a reshare without the faulty host', async () => {
    const site = await start(4);
    const { cluster, a, b, c, d } = site;
    const { epoch } = await withheldRecovery(site);
    await cluster.kill(b);
    await c.party.changeKey({ key, threshold: 2, participants: idsOf([a, c, d]) }, forever());
    await converged([a, c, d], epoch + 1);
    expect(entryAt(d).isPortable).toBe(true);
  });
});

describe('a holder that has no record of a recovery that names it', () => {
  it('K11: adopts it only with `key trust` if its disk was rolled back', async () => {
    const { cluster, a, b, c } = await start();
    const disk = new Map(c.disk);
    await recover(a, b, c);
    await cluster.kill(c);
    restoreDisk(c, disk);
    await cluster.boot(c);
    const { configHash, key: recovered } = entryAt(a);
    await until('the advice', () => c.party.key(key).redundancy?.remedy?.action === 'trust');
    expect(entryAt(c).key.epoch).toBe(0);
    await c.party.trustKey({ key, configHash });
    await a.party.repairKey({ key, peer: c.peerId }, forever());
    await converged([a, b, c], recovered.epoch);
  });

  it('adopts it at once if it was restored from a backup', async () => {
    const { a, b, c, restore } = await start();
    await recover(a, b, c);
    await restore(c);
    await until('it has caught up', () => entryAt(c).key.sid === entryAt(a).key.sid);
  });
});

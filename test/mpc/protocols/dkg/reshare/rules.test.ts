/** Tests the planning and validation of refresh and reshare proposals. */
import { describe, expect, it } from 'vitest';
import type { Epoch, PeerId } from '../../../../../src/base/brands.ts';
import { BzzzError } from '../../../../../src/base/errors.ts';
import { planReshare } from '../../../../../src/mpc/protocols/dkg/machine/reshare-plan.ts';
import { checkReshare } from '../../../../../src/mpc/protocols/dkg/machine/reshare-rules.ts';
import type { KeyInfo, Party, ReshareProposal } from '../../../../../src/mpc/types.ts';
import type { Member, Role } from '../../../../../src/roster/types.ts';
import { CLUSTER } from '../network.ts';
import { makeKey } from './support.ts';

const { keyInfo: made, hash } = makeKey(2, 5).certified;
const peers = made.parties.map(({ peerId }) => peerId);
const [a, b, c, d, e] = peers as [PeerId, PeerId, PeerId, PeerId, PeerId];
const nonParticipant = 'someone' as PeerId;
const roster = (ids: readonly PeerId[], role: Role = 'persistent') => ({
  members: new Map(
    ids.map((peerId): [PeerId, Member] => [
      peerId,
      { peerId, role, voter: false, noVoter: false, since: 0 as Epoch },
    ]),
  ),
});
const participants = (ids: readonly PeerId[]): readonly Party[] =>
  ids.map((peerId, i) => ({ peerId, index: i + 1, role: 'persistent' }));

const proposal = (
  change: Partial<ReshareProposal> = {},
  next: readonly PeerId[] = peers,
  offline: readonly PeerId[] = [],
  key: KeyInfo = made,
): ReshareProposal => ({
  v: 1,
  kind: 'reshare',
  clusterId: CLUSTER,
  proposer: a,
  rosterEpoch: 1 as Epoch,
  ttlMs: 1_000,
  nonce: new Uint8Array(16),
  keyId: key.keyId,
  keyEpoch: key.epoch,
  previous: hash,
  suite: key.suite,
  ...planReshare(
    key,
    { threshold: 2, parties: participants(next) },
    (peer) => !offline.includes(peer),
  ),
  ...change,
});

function outcomeOf(
  wanted: ReshareProposal,
  key: KeyInfo = made,
  ids: readonly PeerId[] = peers,
  isAgreed = true,
) {
  try {
    checkReshare(wanted, { key, linkHash: hash, reshareEpoch: null }, roster(ids), isAgreed);
    return 'allowed';
  } catch (error) {
    if (!(error instanceof BzzzError)) throw error;
    return typeof error.details.rule === 'string' ? error.details.rule : error.code;
  }
}

describe('the rules for refresh and reshare', () => {
  it.each([
    ['a refresh by a holder', 'allowed', proposal()],
    ['a reshare with consent', 'allowed', proposal({}, [a, b, c])],
    [
      'the same reshare proposed by another host',
      'allowed',
      proposal({ proposer: nonParticipant }, [a, b, c]),
    ],
    ['a minority of the holders', 'majority', proposal({}, [a, b], [c, d, e])],
    ['a majority of the holders', 'allowed', proposal({}, [a, b, c], [d, e])],
    ['a rival link of the epoch', 'STALE_EPOCH', proposal({ previous: new Uint8Array(32) })],
    ['a future epoch', 'NOT_FOUND', proposal({ keyEpoch: 1 })],
    ['an unlisted holder', 'BAD_MESSAGE', proposal({ witnesses: [] }, [a, b, c])],
    ['a witness that held no share', 'BAD_MESSAGE', proposal({ witnesses: [nonParticipant] })],
    ['too many dealers', 'BAD_MESSAGE', proposal({ dealers: [a, b, c].sort() })],
    [
      'a dealer that holds no share',
      'BAD_MESSAGE',
      proposal({ dealers: [a, nonParticipant].sort() }),
    ],
    ['another suite (ECDSA rule 2)', 'BAD_MESSAGE', proposal({ suite: 'ecdsa-p256' })],
    ['other requesters', 'BAD_MESSAGE', proposal({ requesters: [a] })],
    ['a party that is not a member', 'NOT_A_MEMBER', proposal({}, [a, b, nonParticipant])],
  ])('%s: %s', (_what, expected, wanted) => {
    expect(outcomeOf(wanted)).toBe(expected);
  });

  it('allow a refresh by any persistent member, but not by an observer', () => {
    const refreshBy = (role: Role) => () =>
      checkReshare(
        proposal({ proposer: nonParticipant }),
        { key: made, linkHash: hash, reshareEpoch: null },
        { members: new Map([...roster(peers).members, ...roster([nonParticipant], role).members]) },
        true,
      );
    expect(refreshBy('persistent')).not.toThrow();
    expect(refreshBy('observer')).toThrow('is not allowed to refresh');
  });

  it('K2: reject a proposal for an older epoch with STALE_EPOCH', () => {
    const key = { ...made, epoch: 1 };
    expect(outcomeOf(proposal({}, peers, [], made), key)).toBe('STALE_EPOCH');
  });

  it('count the majority among the holders that are still members', () => {
    const wanted = proposal({}, [a, b], [c, d, e]);
    expect(outcomeOf(wanted, made, [a, b, c])).toBe('allowed');
    expect(outcomeOf(wanted, made, [a, b, c, d])).toBe('majority');
  });

  it.each(['auto', 'approve'] as const)(
    'reject new holders without consent for a key with policy %s',
    (policy) => {
      const key: KeyInfo = { ...made, policy };
      expect(outcomeOf(proposal(), key, peers, false)).toBe('allowed');
      expect(outcomeOf(proposal({}, [a, b, c]), key, peers, false)).toBe('consent');
      expect(outcomeOf(proposal({ threshold: 3 }), key, peers, false)).toBe('consent');
      expect(outcomeOf(proposal({}, [a, b, c]), key)).toBe('allowed');
    },
  );

  it('make the new holders the requesters only if the old holders were the requesters', () => {
    expect(proposal({}, [a, b, c]).requesters).toEqual([a, b, c].sort());
    const key: KeyInfo = { ...made, requesters: [nonParticipant] };
    expect(proposal({}, [a, b, c], [], key).requesters).toEqual([nonParticipant]);
  });

  it('never choose a dealer that was proven faulty', () => {
    const target = { threshold: 2, parties: participants(peers) };
    const [first, second] = planReshare(made, target, () => true).dealers as [PeerId, PeerId];
    const { dealers } = planReshare(
      made,
      target,
      () => true,
      (all) => all.filter((peer) => peer !== first),
    );
    expect(dealers).toContain(second);
    expect(dealers).not.toContain(first);
    expect(() =>
      planReshare(
        made,
        target,
        () => true,
        (all) => all.slice(0, 1),
      ),
    ).toThrow(/required holders are available/);
    expect(() => planReshare(made, { ...target, threshold: 6 }, () => true)).toThrow(/threshold 6/);
  });
});

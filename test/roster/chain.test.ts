/** Tests how the roster chain verifies entries, applies the membership rules and detects forks. */
import { describe, expect, test } from 'vitest';
import { fromHex, toHex } from '../../src/base/bytes.ts';
import { BzzzError } from '../../src/base/errors.ts';
import {
  createChain,
  entriesFrom,
  extendChain,
  hashAt,
  isCheckpointReached,
  removalOf,
} from '../../src/roster/chain.ts';
import { checkChange } from '../../src/roster/membership.ts';
import {
  ada,
  admit,
  ben,
  bytesOf,
  chainWith,
  codeOf,
  cyd,
  demote,
  dov,
  entriesOf,
  entryAfter,
  epoch,
  eve,
  fay,
  genesisOf,
  promote,
  remove,
  term,
} from './support.ts';

describe('the view of a roster', () => {
  test('has the founder as the only member and voter at epoch 0', () => {
    const { view, genesis } = createChain(genesisOf());
    expect(view.epoch).toBe(0);
    expect(view.head).toEqual(fromHex(view.clusterId));
    expect(view.voters).toEqual([ada.peerId]);
    expect(view.members.get(ada.peerId)).toEqual({
      peerId: ada.peerId,
      role: 'persistent',
      voter: true,
      noVoter: false,
      since: 0,
      name: 'host-a',
    });
    expect(view.statusOf(ada.peerId)).toBe('member');
    expect(view.statusOf(ben.peerId)).toBe('stranger');
    expect([view.clusterName, view.tag]).toEqual(['lab', genesis.tag]);
  });

  test('distinguishes members, former members and non-members', () => {
    const chain = chainWith([admit(ben), admit(cyd, { role: 'observer' }), remove(ben)]);
    expect(chain.view.statusOf(ben.peerId)).toBe('removed');
    expect(chain.view.statusOf(cyd.peerId)).toBe('member');
    expect(chain.view.statusOf(dov.peerId)).toBe('stranger');
    expect(removalOf(chain, ben.peerId)?.body.epoch).toBe(3);
    expect(removalOf(chain, cyd.peerId)).toBeUndefined();
  });

  test('shows a peer that was admitted again with its new role and epoch', () => {
    const chain = chainWith([admit(ben), remove(ben), admit(ben, { role: 'observer' })]);
    expect(chain.view.statusOf(ben.peerId)).toBe('member');
    expect(chain.view.members.get(ben.peerId)).toMatchObject({ role: 'observer', since: 3 });
    expect(removalOf(chain, ben.peerId)).toBeUndefined();
  });

  test('does not change when the roster grows', () => {
    const before = chainWith([admit(ben)]);
    const { view } = before;
    const members = [...view.members.keys()];
    const { chain: after } = extendChain(before, [entryAfter(before, remove(ben))]);
    expect(after.view.members.has(ben.peerId)).toBe(false);
    expect([...view.members.keys()]).toEqual(members);
    expect(view.statusOf(ben.peerId)).toBe('member');
    expect(before.links).toHaveLength(1);
  });
});

describe('a roster rejects', () => {
  const chain = chainWith([admit(ben)]);
  const refuses = (make: Parameters<typeof entryAfter>) =>
    codeOf(() => extendChain(chain, [entryAfter(...make)]));

  test('an entry whose prev is not the head', () => {
    expect(refuses([chain, admit(cyd), { body: { prev: chain.genesis.hash } }])).toBe(
      'BAD_MESSAGE',
    );
  });
  test('an entry that skips an epoch, naming the missing ones', () => {
    const entry = entryAfter(chain, admit(cyd), { body: { epoch: epoch(3) } });
    expect(() => extendChain(chain, [entry])).toThrow(
      expect.objectContaining({ code: 'BAD_MESSAGE', details: { have: 1, need: 2 } }),
    );
  });
  test('E2 a term below the last one', () => {
    const later = extendChain(chain, [entryAfter(chain, admit(cyd), { body: { term: term(4) } })]);
    expect(later.chain.view.term).toBe(4);
    const lower = entryAfter(later.chain, admit(dov), { body: { term: term(3) } });
    expect(codeOf(() => extendChain(later.chain, [lower]))).toBe('BAD_MESSAGE');
  });
  test('the signature of a member that is not a voter', () => {
    expect(refuses([chain, admit(cyd), { by: [ben] }])).toBe('BAD_MESSAGE');
  });
  test('the signature of a non-member', () => {
    expect(refuses([chain, admit(cyd), { by: [eve] }])).toBe('BAD_MESSAGE');
  });
  test('a second admission of a member', () => {
    expect(refuses([chain, admit(ben)])).toBe('BAD_MESSAGE');
  });
  test('removal, promotion and demotion of a peer that is not a member', () => {
    expect(refuses([chain, remove(cyd)])).toBe('BAD_MESSAGE');
    expect(refuses([chain, promote(cyd)])).toBe('BAD_MESSAGE');
    expect(refuses([chain, demote(cyd)])).toBe('BAD_MESSAGE');
  });
  test('removal and demotion of the last voter', () => {
    expect(refuses([chain, remove(ada)])).toBe('BAD_MESSAGE');
    expect(refuses([chain, demote(ada)])).toBe('BAD_MESSAGE');
  });
  test('a reused invitation, even after its first user was removed', () => {
    const invitationId = new Uint8Array(16).fill(7);
    const used = extendChain(chain, [entryAfter(chain, admit(cyd), { body: { invitationId } })]);
    const again = entryAfter(used.chain, admit(dov), { body: { invitationId } });
    expect(codeOf(() => extendChain(used.chain, [again]))).toBe('BAD_MESSAGE');
    const gone = extendChain(used.chain, [entryAfter(used.chain, remove(cyd))]).chain;
    const back = entryAfter(gone, admit(cyd), { body: { invitationId } });
    expect(codeOf(() => extendChain(gone, [back]))).toBe('BAD_MESSAGE');
  });
  test('a whole batch with one invalid entry', () => {
    const good = entryAfter(chain, admit(cyd));
    const next = extendChain(chain, [good]).chain;
    const bad = entryAfter(next, admit(cyd));
    expect(codeOf(() => extendChain(chain, [good, bad]))).toBe('BAD_MESSAGE');
    expect(chain.view.epoch).toBe(1);
    expect(chain.view.statusOf(cyd.peerId)).toBe('stranger');
  });
  test('an entry from another cluster', () => {
    const foreign = chainWith([admit(ben)], genesisOf('other'));
    expect(codeOf(() => extendChain(createChain(genesisOf()), entriesOf(foreign)))).toBe(
      'BAD_MESSAGE',
    );
  });
});

describe('under the membership rules', () => {
  const rule = (chain: ReturnType<typeof chainWith>, change: Parameters<typeof checkChange>[2]) =>
    codeOf(() => checkChange(chain.membership, chain.genesis.policy, change, undefined));

  test('only a persistent member that did not opt out becomes a voter', () => {
    const chain = chainWith([
      admit(ben, { role: 'observer' }),
      admit(cyd, { noVoter: true }),
      admit(dov),
    ]);
    expect(rule(chain, promote(ben))).toBe('REFUSED_BY_POLICY');
    expect(rule(chain, promote(cyd))).toBe('REFUSED_BY_POLICY');
    expect(rule(chain, promote(ada))).toBe('CONFLICT');
    expect(rule(chain, demote(dov))).toBe('CONFLICT');
    const { view } = extendChain(chain, [entryAfter(chain, promote(dov))]).chain;
    expect(view.voters).toEqual([ada.peerId, dov.peerId].sort());
    expect(view.members.get(dov.peerId)?.voter).toBe(true);
  });

  test('a member is marked as demoted until its next promotion', () => {
    const changes = [admit(ben), promote(ben), demote(ben), promote(ben)];
    const marks = changes.map((_, i) => {
      const { members } = chainWith(changes.slice(0, i + 1)).view;
      return members.get(ben.peerId)?.wasDemoted ?? false;
    });
    expect(marks).toEqual([false, false, true, false]);
  });

  test('there are never more voters than the genesis allows', () => {
    const others = [ben, cyd, dov, eve, fay];
    const chain = chainWith([...others.map((s) => admit(s)), ...others.slice(0, 4).map(promote)]);
    expect(chain.view.voters).toHaveLength(5);
    expect(rule(chain, promote(fay))).toBe('REFUSED_BY_POLICY');
  });

  test('a full roster admits no more members', () => {
    const chain = chainWith([admit(ben)]);
    const full = { maxMembers: 2, maxVoters: 5 };
    expect(codeOf(() => checkChange(chain.membership, full, admit(cyd), undefined))).toBe(
      'REFUSED_BY_POLICY',
    );
  });

  test('E8 a majority of the voters has to sign, with or without the founder', () => {
    const chain = chainWith([admit(ben), admit(cyd), promote(ben), promote(cyd)]);
    expect(codeOf(() => extendChain(chain, [entryAfter(chain, admit(dov), { by: [ada] })]))).toBe(
      'BAD_MESSAGE',
    );
    const without = extendChain(chain, [entryAfter(chain, remove(ada), { by: [ben, cyd] })]).chain;
    expect(without.view.voters).toEqual([ben.peerId, cyd.peerId].sort());
    expect(without.view.statusOf(ada.peerId)).toBe('removed');
    // With two voters left, both must sign. The removed founder no longer counts.
    expect(
      codeOf(() => extendChain(without, [entryAfter(without, admit(dov), { by: [ada, ben] })])),
    ).toBe('BAD_MESSAGE');
    const grown = extendChain(without, [entryAfter(without, admit(dov))]).chain;
    expect(grown.view.statusOf(dov.peerId)).toBe('member');
  });
});

describe('conflicting entries', () => {
  const base = chainWith([admit(ben)]);
  const ours = extendChain(base, [entryAfter(base, admit(cyd))]).chain;
  const rival = entryAfter(base, admit(dov));

  test('E8 are reported as a fork with both hashes if both are certified', () => {
    try {
      extendChain(ours, [rival]);
      expect.unreachable();
    } catch (thrown) {
      expect(thrown).toBeInstanceOf(BzzzError);
      expect(thrown).toMatchObject({
        code: 'ROSTER_FORK',
        details: { epoch: 2, ours: toHex(ours.view.head), theirs: toHex(rival.hash) },
      });
    }
  });

  test('are not a fork if one is uncertified, because anyone can forge that', () => {
    const forged = entryAfter(base, admit(dov), { by: [eve] });
    expect(codeOf(() => extendChain(ours, [forged]))).toBe('BAD_MESSAGE');
  });

  test('are a fork even within one batch', () => {
    const entries = [entryAfter(base, admit(cyd)), rival];
    expect(codeOf(() => extendChain(base, entries))).toBe('ROSTER_FORK');
  });

  test('are not reported when the same entries arrive again', () => {
    const { chain, added } = extendChain(ours, entriesOf(ours));
    expect(chain).toBe(ours);
    expect(added).toEqual([]);
  });
});

describe('the checkpoint of an invitation', () => {
  const base = chainWith([admit(ben)]);
  const complete = extendChain(base, [entryAfter(base, admit(cyd))]).chain;
  const checkpoint = { epoch: epoch(2), head: complete.view.head };

  test('is reached by the roster that contains it', () => {
    const begun = createChain(complete.genesis, checkpoint);
    expect(isCheckpointReached(begun)).toBe(false);
    expect(isCheckpointReached(extendChain(begun, entriesOf(base)).chain)).toBe(false);
    expect(isCheckpointReached(extendChain(begun, entriesOf(complete)).chain)).toBe(true);
  });

  test('rules out a roster that lacks it, even a certified one', () => {
    const other = extendChain(base, [entryAfter(base, admit(dov))]).chain;
    const begun = createChain(complete.genesis, checkpoint);
    expect(codeOf(() => extendChain(begun, entriesOf(other)))).toBe('ROSTER_FORK');
  });

  test('at epoch 0 is the genesis', () => {
    const { genesis } = complete;
    expect(isCheckpointReached(createChain(genesis, { epoch: epoch(0), head: genesis.hash }))).toBe(
      true,
    );
    const wrong = { epoch: epoch(0), head: complete.view.head };
    expect(codeOf(() => createChain(genesis, wrong))).toBe('ROSTER_FORK');
  });
});

test('a frame of roster entries is limited in number and bytes', () => {
  const toggles = Array.from({ length: 80 }, (_, i) => (i % 2 === 0 ? admit(ben) : remove(ben)));
  const chain = chainWith(toggles);
  expect(entriesFrom(chain, 1)).toHaveLength(64);
  expect(entriesFrom(chain, 1, 3)).toEqual(bytesOf(chain).slice(0, 3));
  expect(entriesFrom(chain, 79)).toEqual(bytesOf(chain).slice(78));
  expect(entriesFrom(chain, 81)).toEqual([]);
  expect(hashAt(chain, 81)).toBeUndefined();
});

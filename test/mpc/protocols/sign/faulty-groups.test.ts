/** Tests signing sessions with several items against faulty signers and coordinators (N1, S5, S7). */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../../../src/base/brands.ts';
import { encode } from '../../../../src/base/codec.ts';
import { LIMITS } from '../../../../src/base/limits.ts';
import { maxItems } from '../../../../src/mpc/proposal.ts';
import { joinParts } from '../../../../src/mpc/protocols/sign/machine/items.ts';
import {
  type MessageBody,
  type MessageOf,
  nestedBytes,
  packResults,
  unpackResults,
} from '../../../../src/mpc/protocols/sign/machine/messages.ts';
import { joinPoints } from '../../../../src/mpc/protocols/sign/machine/package.ts';
import { ELEMENT_BYTES } from '../../../../src/threshold/suite-sizes.ts';
import { flip } from '../../../threshold/dkls/parties.ts';
import { A, B, C, FROST_MODES, Group, MODES } from './group.ts';
import { peer } from './net.ts';

const BAD_LISTS = [[], [1, 0], [1, 1], [0, 4], [-1], [0.5], [0, 1, 2, 3, 3]];

const culpritsAt = (group: Group, one: PeerId) => [...group.at(one).state.culprits];
const withZeros = (bytes: Uint8Array, item: number): Uint8Array =>
  bytes.slice().fill(0, 32 * item, 32 * (item + 1));

describe.each(MODES)('with %s', (mode) => {
  it('messages with a malformed list of items change nothing', () => {
    const group = new Group(mode).begin();
    const slot = { boot: 1, counter: 9 };
    const shares = { attempt: new Uint8Array(32), share: new Uint8Array(32) };
    for (const items of BAD_LISTS) {
      const bodies: MessageBody[] = [
        { kind: 'commitRequest', ...slot, items },
        { kind: 'signers', ...slot, items, signers: [A, B] },
        { kind: mode === 'ECDSA' ? 'fragment' : 'share', ...shares, items },
        { kind: 'refuse', code: 'REFUSED_BY_POLICY', items },
        { kind: 'cancel', reason: 'none', items },
        { kind: 'superseded', by: group.signed.sid, items },
      ];
      for (const body of bodies) {
        const { state } = group.at(B);
        group.tell(A, B, body);
        expect(group.at(B).state, `${body.kind} ${items}`).toBe(state);
      }
    }
    group.expectSigned();
  });

  it('a signer that withholds the share of one item delays only that item', () => {
    const group = new Group(mode);
    group.cheat(B, 'share', (one) => ({ ...one, items: [0, 1, 2], share: one.share.slice(0, 96) }));
    group.cheat(B, 'fragment', (one) => (one.items?.includes(3) ? undefined : one));
    const { wire } = group.net;
    group.net.wire = (sent) =>
      sent.from === B && sent.message.kind === 'result' ? [] : wire(sent);
    group.begin().net.run(30);
    expect(group.states(A)).toEqual(['completed', 'completed', 'completed', undefined]);
    group.expectSigned({ hosts: [A, C] });
    expect(group.result(A, 3).signers).toEqual([A, C]);
  });

  it('a signer that always claims to be busy with one item cannot stall it', () => {
    const group = new Group(mode).begin();
    group.input(B, { type: 'superseded', item: 2, by: group.signed.sid, leased: true });
    group.net.run(1_000);
    expect(group.result(A, 2).signers).toEqual([A, C]);
    group.expectSigned();
  });

  it('S7: an invalid result does not hide the valid one beside it', () => {
    const first = new Group(mode, { count: 2 }).begin();
    first.expectSigned();
    const [broken, good] = first.at(A).records as [Uint8Array, Uint8Array];
    const group = new Group(mode, { count: 2 }).begin();
    const receive = (results: readonly Uint8Array[]) =>
      group.net.inject(B, C, group.signed.sid, encode({ results }));
    receive([good, good, good]);
    expect(group.states(C)).toEqual([undefined, undefined]);
    receive([flip(broken, -1), good]);
    expect(group.states(C)).toEqual([undefined, 'completed']);
    expect(group.at(C).ignored.map(({ from }) => from)).toEqual([B, B]);
  });
});

describe.each(FROST_MODES)('a signer in %s', (mode) => {
  const lies: Record<string, (share: Uint8Array) => Uint8Array> = {
    'a wrong share for a later item': (share) => flip(share, 2 * 32 + 5),
    'two shares in the wrong order': (share) =>
      joinParts([share.slice(0, 64), share.slice(96), share.slice(64, 96)]),
    'a byte too many': (share) => joinParts([share, Uint8Array.of(0)]),
    'a share too few': (share) => share.slice(32),
    'no bytes': () => new Uint8Array(),
  };

  it.each(Object.keys(lies))('that sends %s is blamed by all', (lie) => {
    const group = new Group(mode, { suite: 'ed25519' });
    group.cheat(B, 'share', (message) => ({ ...message, share: lies[lie]!(message.share) }));
    group.begin().expectSigned({ hosts: [A, C], culprits: [B] });
    for (const one of [A, C]) expect(culpritsAt(group, one)).toEqual([[B, 'badShare']]);
    expect(group.result(A, 3).signers).toEqual(lie.includes('later') ? [A, B] : [A, C]);
  });

  it('is blamed for the right item if its message has only some of them', () => {
    const group = new Group(mode).begin([[B, [0, 1]]]);
    group.cheat(B, 'share', (message) => ({ ...message, share: flip(message.share, -1) }));
    group.expectSigned({ hosts: [A, C], culprits: [B] });
    expect(group.sent(A, 'blame')[0]?.evidence).toMatchObject({ fault: 'badShare', item: 3 });
    expect(culpritsAt(group, C)).toEqual([[B, 'badShare']]);
    group.expectWiped();
  });

  it('S5: cannot be framed with its valid shares and any position', () => {
    const group = new Group(mode, { suite: 'ed25519' }).begin([[B, [1]]]);
    group.net.run(30);
    const envelopeOf = (...kinds: string[]) =>
      group.net.sent.find(({ sid, envelope }) =>
        kinds.includes(group.net.decode(sid, envelope).kind),
      )!.envelope;
    const proof = { package: envelopeOf('package', 'pooled'), share: envelopeOf('share') };
    for (const item of [0, 1, 2, 3, 4, 63]) {
      group.tell(A, C, { kind: 'blame', evidence: { fault: 'badShare', ...proof, item } });
      expect(group.at(C).ignored.pop()?.reason).toContain('invalid accusation');
    }
    group.expectSigned();
  });

  it('cannot make a host keep a share that is too large to serve as evidence', () => {
    const group = new Group(mode);
    const padding = new Uint8Array(50_000);
    group.cheat(B, 'share', (message) => ({ ...message, share: flip(message.share, -1), padding }));
    group.begin().expectSigned({ hosts: [A, C] });
    const reason = expect.stringContaining('too large');
    expect(group.at(A).ignored).toContainEqual(expect.objectContaining({ from: B, reason }));
  });
});

describe('a commitment', () => {
  type Commitment = MessageOf<'commitment'>;

  it.each<[string, (one: Commitment) => Partial<Commitment>]>([
    ['an invalid point in a later item', (one) => ({ binding: withZeros(one.binding, 3) })],
    ['a point too few', (one) => ({ hiding: one.hiding.slice(32) })],
    ['a byte too many', (one) => ({ binding: joinParts([one.binding, Uint8Array.of(0)]) })],
  ])('with %s gets its author blamed by all', (_what, change) => {
    const group = new Group('two-round FROST', { suite: 'ed25519' });
    group.cheat(B, 'commitment', (message) => ({ ...message, ...change(message) }));
    group.begin().expectSigned({ hosts: [A, C], culprits: [B] });
    for (const one of [A, C]) expect(culpritsAt(group, one)).toEqual([[B, 'badCommitment']]);
  });

  it('for other items than those requested is not used', () => {
    const group = new Group('two-round FROST');
    group.cheat(B, 'commitment', (one) => ({
      ...one,
      items: [0],
      ...joinPoints([{ hiding: one.hiding.slice(0, 32), binding: one.binding.slice(0, 32) }]),
    }));
    group.begin().expectSigned();
    expect(group.sharesOf(B)).toEqual([]);
  });
});

describe('a coordinator with preprocessed commitments', () => {
  type Pair = MessageOf<'pooled'>['pairs'][number];

  /** Opens the session on B and C only. The test plays A, with new pairs from all holders. */
  function play(options: { suite?: string } = {}, pending: readonly number[] = []) {
    const group = new Group('preprocessed FROST', { count: 3, ...options });
    const issued = group.pools.issue(group.net, A, 8);
    for (const one of [B, C]) group.net.begin(one, group.signed, group.messages, 0, { pending });
    group.net.run(0);
    /** Lists a holder's pairs, by their positions among those issued. */
    const pairOf = (holder: PeerId, ...positions: number[]): Pair => {
      const list = positions.map((at) => issued.filter(({ author }) => author === holder)[at]!);
      const [seq, ...next] = list.map((one) => one.seq) as [number, ...number[]];
      return { holder, boot: 1, seq, next, ...joinPoints(list) };
    };
    let counter = 0;
    const send = (pairs: readonly Pair[], items?: readonly number[]): void =>
      group.tell(A, B, {
        kind: 'pooled',
        boot: 1,
        counter: ++counter,
        pairs,
        ...(items && { items }),
      });
    const stored = () => group.pools.of(group.net, B).store.size;
    return { group, pairOf, send, stored };
  }

  it('N1: gets no share if it names one pair for two items', () => {
    const { group, pairOf, send } = play();
    send([pairOf(A, 0, 1, 2), pairOf(B, 0, 1, 0)]);
    send([pairOf(A, 0), pairOf(B, 1)], [1]);
    expect(group.sharesOf(B)).toEqual([]);
    expect(group.sent(B, 'spent')).toHaveLength(2);
    group.expectSigned({ hosts: [B, C] });
    group.expectWiped();
  });

  it.each([[[]], [[2]]])(
    'N1: cannot name a pair again for another item (pending: %j)',
    (pending) => {
      const { group, pairOf, send } = play({}, pending);
      send([pairOf(A, 0), pairOf(B, 0)], [2]);
      send([pairOf(A, 1, 2), pairOf(B, 1, 0)], [0, 1]);
      for (const one of [B, C, B]) group.admit(one, [2]);
      expect(group.sent(B, 'share').map(({ items }) => items)).toEqual([[2]]);
      expect(group.sent(B, 'spent')).toHaveLength(1);
      group.expectSigned({ hosts: [B, C] });
      group.expectWiped();
    },
  );

  it("gets no share if it lists a holder's commitments in another order than their numbers", () => {
    const { group, pairOf, send } = play();
    const { hiding, binding } = pairOf(B, 0, 2, 1);
    send([pairOf(A, 0, 1, 2), { ...pairOf(B, 0, 1, 2), hiding, binding }]);
    expect(group.sharesOf(B)).toEqual([]);
    group.expectSigned({ hosts: [B, C] });
    group.expectWiped();
  });

  it.each([[[1, 0]], [[1, 1]], [[0, 3]], [[0]], [[0, 1, 2]]])(
    'is blamed for two pairs with the items %j, and both pairs are wiped',
    (items) => {
      const { group, pairOf, send, stored } = play();
      const before = stored();
      send([pairOf(A, 0, 1), pairOf(B, 0, 1)], items);
      expect([group.sharesOf(B), stored()]).toEqual([[], before - 2]);
      group.expectSigned({ hosts: [B, C], culprits: [A] });
      expect(culpritsAt(group, C)).toEqual([[A, 'badPackage']]);
      group.expectWiped();
    },
  );

  it.each([
    ['ed25519', 'hiding', []],
    ['ed25519', 'binding', []],
    ['ed25519', 'binding', [2]],
    ['secp256k1-tr', 'hiding', []],
  ] as const)(
    'is blamed for an invalid %s %s point in a later item (pending: %j)',
    (suite, name, pending) => {
      const { group, pairOf, send } = play({ suite }, pending);
      const own = pairOf(A, 0, 1, 2);
      send([{ ...own, [name]: own[name].slice().fill(0, -32) }, pairOf(B, 0, 1, 2)]);
      for (const one of [B, C]) group.admit(one, pending);
      expect(group.sharesOf(B)).toEqual(pending.length === 0 ? [] : [0, 1]);
      group.expectSigned({ hosts: [B, C], culprits: [A] });
      expect(culpritsAt(group, C)).toEqual([[A, 'badPackage']]);
    },
  );

  it('S3: cannot stop a takeover with packages for a pending item', () => {
    const { group } = play({}, [2]);
    const { net, pools } = group;
    net.kill(A);
    let counter = 0;
    // Whenever a holder starts to coordinate, A sends it a package for which it can sign nothing.
    net.onEvent = (one, { kind }) => {
      if (kind !== 'driving') return;
      const own = pools.issue(net, A, 1).find(({ author }) => author === one)!;
      const pair = { boot: 1, seq: own.seq, ...joinPoints([own]) };
      const pairs = [A, one].map((holder) => ({ holder, ...pair }));
      net.at(0, () =>
        group.tell(A, one, { kind: 'pooled', boot: 1, counter: ++counter, items: [2], pairs }),
      );
    };
    group.expectSigned({ items: [0, 1], hosts: [B, C] });
    for (const { item, at } of group.at(B).ended) if (item < 2) expect(at).toBeLessThan(1_000);
  });
});

describe('an ECDSA signer', () => {
  it('that sends a wrong fragment for one item is replaced', () => {
    const group = new Group('ECDSA');
    group.cheat(B, 'fragment', (one) =>
      one.items?.includes(1) ? { ...one, share: flip(one.share, -1) } : one,
    );
    group.begin().expectSigned({ hosts: [A, C] });
    expect(group.result(A, 1).signers).toEqual([A, C]);
    group.expectWiped();
  });

  it.each([1, 2])(
    'N4: that exchanges the round %i messages of two items gets no fragment',
    (round) => {
      const group = new Group('ECDSA', { count: 2 });
      group.cheat(B, 'round', (one) =>
        one.round === round ? { ...one, item: 1 - (one.item ?? 0) } : one,
      );
      group.begin().expectSigned({ hosts: [A, C] });
      for (const item of [0, 1]) expect(group.result(A, item).signers).toEqual([A, C]);
      const [first] = group
        .at(A)
        .events.filter(({ kind }) => kind === 'aborted' || kind === 'share');
      expect(first).toMatchObject({ kind: 'aborted', data: { by: A, check: 'view' } });
      group.expectWiped();
    },
  );
});

describe('the largest sessions', () => {
  it.each(FROST_MODES.flatMap((mode) => [2, 3, 16].map((t) => [mode, t] as const)))(
    'are signed with %s and threshold %i',
    (mode, threshold) => {
      const count = maxItems({ suite: 'ed25519', threshold });
      const group = new Group(mode, { threshold, n: threshold, count }).begin();
      group.expectSigned({ hosts: [A, peer(threshold)] });
      expect(group.outcome(A, count - 1)).toMatchObject({ attempts: 1 });
    },
  );

  it.each([2, 3, 5, 16])('have messages that fit their limits at threshold %i', (threshold) => {
    // Real envelopes, with the longest points and numbers that the schemas allow.
    const { net, signed } = new Group('two-round FROST', { suite: 'ed25519', n: 2, count: 1 });
    const count = maxItems({ suite: 'ed25519', threshold });
    const most = Number.MAX_SAFE_INTEGER;
    const items = Array.from({ length: count }, (_, item) => item);
    const elements = new Uint8Array(count * ELEMENT_BYTES);
    const [slot, points] = [
      { boot: most, counter: most, items },
      { hiding: elements, binding: elements },
    ];
    const seal = (body: MessageBody): Uint8Array => {
      const envelope = net.seal(A, signed.sid, body);
      expect(net.open(signed.sid, envelope).message.kind).toBe(body.kind);
      return envelope;
    };
    const commitment = seal({
      kind: 'commitment',
      driver: A,
      holderBoot: most,
      ...slot,
      ...points,
    });
    const share = seal({ kind: 'share', attempt: new Uint8Array(32), items, share: elements });
    for (const { length } of [commitment, share])
      expect(length).toBeLessThanOrEqual(nestedBytes(count));
    const pair = { holder: A, boot: most, seq: most, next: Array(count - 1).fill(most), ...points };
    const padded = new Uint8Array(nestedBytes(count));
    const packages = [
      seal({ kind: 'pooled', ...slot, pairs: Array(threshold).fill(pair) }),
      seal({ kind: 'package', ...slot, commitments: Array(threshold).fill(commitment) }),
    ] as const;
    // Faulty holders can pad what they sign, and an honest coordinator must still prove a fault.
    const stuffed = seal({ kind: 'package', ...slot, commitments: Array(threshold).fill(padded) });
    seal({
      kind: 'blame',
      evidence: { fault: 'badShare', package: stuffed, share: padded, item: 1 },
    });
    seal({
      kind: 'blame',
      evidence: { fault: 'twoPackages', first: packages[0], second: packages[1] },
    });
  });

  it('send padded results in several messages', () => {
    const records = Array.from({ length: 64 }, (_, i) =>
      new Uint8Array(LIMITS.candidateBytes).fill(i),
    );
    expect(packResults(records).flatMap((message) => unpackResults(message))).toEqual(records);
  });
});

/** Tests signing sessions with several items among honest hosts. The items are independent (S7). */
import { describe, expect, it } from 'vitest';
import type { PeerId } from '../../../../src/base/brands.ts';
import { toHex } from '../../../../src/base/bytes.ts';
import { parametersOf } from '../../../../src/mpc/protocols/sign/machine/ecdsa-attempt.ts';
import type { EcdsaAttempt } from '../../../../src/mpc/protocols/sign/machine/types.ts';
import { A, B, C, FROST_MODES, Group, MODES } from './group.ts';
import { peer } from './net.ts';

/** Enough for a few round trips, and less than any timeout. */
const SOON_MS = 30;
const DONE = 'completed';

describe.each(MODES)('a session with several items, with %s', (mode) => {
  const suites = mode === 'ECDSA' ? ['ecdsa-secp256k1'] : ['ed25519', 'secp256k1-tr'];

  it.each(suites)('signs each at its own path in one attempt (%s)', (suite) => {
    const group = new Group(mode, { suite, count: 3 }).begin();
    group.expectSigned();
    const { session } = group.at(A).state;
    expect(new Set(session.start.items.map(({ derived }) => toHex(derived.publicKey))).size).toBe(
      3,
    );
    for (const item of session.items) expect(group.outcome(A, item)).toMatchObject({ attempts: 1 });
    expect(group.at(A).outcomes).toHaveLength(1);
    expect(group.sent(A, 'commitRequest').length > 0).toBe(mode === 'two-round FROST');
  });

  it('signs for a proposer without a share', () => {
    const group = new Group(mode, { proposer: peer(9) }).begin([[B, [2]]]);
    group.refuse(B, [2]);
    group.expectSigned({ hosts: [peer(9), A, C] });
    group.expectWiped();
  });

  it('finishes an item that one holder refuses with other signers, without a timeout', () => {
    const group = new Group(mode).begin();
    group.refuse(B, [1]);
    group.net.run(SOON_MS);
    expect([0, 1, 2, 3].map((item) => group.result(A, item).signers)).toContainEqual([A, B]);
    expect(group.result(A, 1).signers).toEqual([A, C]);
    group.expectSigned();
    expect(group.sharesOf(B)).toEqual([0, 2, 3]);
    group.expectWiped();
  });

  it('finds signers for each item if every cosigner refuses a different one', () => {
    const group = new Group(mode).begin();
    group.refuse(B, [0, 1]);
    group.refuse(C, [2]);
    group.net.run(SOON_MS);
    expect([0, 1, 2].map((item) => group.result(A, item).signers[1])).toEqual([C, C, B]);
    group.expectSigned();
    group.expectWiped();
  });

  it('fails only the item that too many holders refuse, with their reasons', () => {
    const group = new Group(mode).begin();
    group.refuse(B, [2], 'rate');
    group.refuse(C, [2], 'rate');
    group.net.run(SOON_MS);
    expect(group.states(A)).toEqual([DONE, DONE, 'failed', DONE]);
    const details = { rule: 'rate', refused: [{ peerId: B }, { peerId: C }] };
    expect(group.outcome(A, 2)).toMatchObject({ error: { code: 'REFUSED_BY_POLICY', details } });
    expect(group.at(A).outcomes).toMatchObject([{ state: DONE }]);
    group.expectSigned({ items: [0, 1, 3] });
    group.expectWiped();
  });

  it('ends a refused item on a holder that was not told of the refusal', () => {
    const group = new Group(mode, { threshold: 3, count: 2 }).begin();
    group.refuse(B, [0]);
    group.expectSigned({ items: [1] });
    for (const one of group.holders) expect(group.states(one)).toEqual(['failed', DONE]);
    group.expectWiped();
  });

  it('signs the others while an item is pending, and that one when it is admitted', () => {
    const group = new Group(mode).begin([[B, [0]]]);
    group.net.run(SOON_MS);
    expect(group.states(A)).toEqual([undefined, DONE, DONE, DONE]);
    expect(group.sharesOf(B)).toEqual([1, 2, 3]);
    group.admit(B, [0]);
    group.net.run(SOON_MS);
    expect(group.outcome(A, 0)).toMatchObject({ attempts: 1, result: { signers: [A, B] } });
    group.expectSigned();
    group.expectWiped();
  });

  it('retries with another signer if an item stays pending', () => {
    const group = new Group(mode).begin([[B, [3]]]);
    group.expectSigned();
    expect(group.result(A, 3).signers).toEqual([A, C]);
    expect(group.sharesOf(B)).toEqual([0, 1, 2]);
    group.expectWiped();
  });

  it.each([B, C])('signs an item at once that is admitted after several retries (%#)', (first) => {
    const group = new Group(mode).begin([B, C].map((one) => [one, [1]]));
    group.net.run(5_000);
    expect(group.states(A)).toEqual([DONE, undefined, DONE, DONE]);
    group.admit(first, [1]);
    group.net.run(SOON_MS);
    expect(group.result(A, 1).signers).toEqual([A, first]);
    group.expectSigned();
    expect(group.at(first).state.counter).toBe(0);
    group.expectWiped();
  });

  it('expires only the item that is never admitted', () => {
    const group = new Group(mode, { ttlMs: 5_000 }).begin([B, C].map((one) => [one, [1]]));
    group.expectSigned({ items: [0, 2, 3] });
    for (const one of group.holders) expect(group.outcome(one, 1)?.state).toBe('expired');
    for (const one of [B, C]) expect(group.sharesOf(one)).not.toContain(1);
    group.expectWiped();
  });

  it.each(['refused', 'cancelled'])('never signs an item that is %s while pending', (how) => {
    const group = new Group(mode, { n: 2 }).begin([[B, [1]]]);
    group.net.run(SOON_MS);
    if (how === 'refused') group.refuse(B, [1]);
    else group.input(A, { type: 'abandoned', items: [1], reason: 'no client' });
    group.net.run(2);
    group.admit(B, [1]);
    group.expectSigned({ items: [0, 2, 3] });
    expect(group.outcome(A, 1)?.state).toBe(how === 'refused' ? 'failed' : how);
    expect(group.sharesOf(B)).toEqual([0, 2, 3]);
    group.expectWiped();
  });

  it('cancels one item for its proposer, and for nobody else', () => {
    const group = new Group(mode).begin();
    for (const to of [A, B]) group.tell(C, to, { kind: 'cancel', items: [0], reason: 'not mine' });
    group.input(A, { type: 'abandoned', items: [2], reason: 'no client' });
    group.expectSigned({ items: [0, 1, 3] });
    for (const one of group.holders) expect(group.outcome(one, 2)?.state).toBe('cancelled');
    group.expectWiped();
  });

  it.each([0, 1, 2, 3])(
    'S6: shares the signatures of a session that overlaps (%i ms later)',
    (ms) => {
      const group = new Group(mode, { count: 3 });
      const { net, messages } = group;
      const theirs = [messages[2]!, Uint8Array.of(7), messages[1]!];
      const options = (item: number) => group.options([2, 7, 1][item]!);
      const other = net.proposal(C, theirs, { salt: ms, options });
      group.begin();
      net.at(ms, () => {
        // Like the shell, pass in the results that a host has.
        for (const one of group.holders) {
          const results = [1, 2].flatMap((item) => group.at(one).state.items[item]?.result ?? []);
          net.begin(one, other, theirs, 0, { results: results.map(({ envelope }) => envelope) });
        }
      });
      group.expectSigned();
      for (const one of group.holders) {
        const { items } = net.machine(one, other.sid).state;
        expect(items.map(({ result }) => result?.record.signature)).toEqual([
          group.result(A, 2).signature,
          expect.any(Uint8Array),
          group.result(A, 1).signature,
        ]);
      }
      group.expectWiped();
    },
  );

  it('signs the other items while one yields, and that one when it resumes', () => {
    const group = new Group(mode).begin();
    const by = group.net.proposal(C, group.messages[1]!, { options: group.options }).sid;
    for (const one of group.holders)
      group.input(one, { type: 'superseded', item: 1, by, leased: true });
    group.net.run(5_000);
    expect(group.states(A)).toEqual([DONE, undefined, DONE, DONE]);
    for (const one of [B, C]) expect(group.sharesOf(one)).not.toContain(1);
    for (const one of group.holders) group.input(one, { type: 'resumed', item: 1 });
    group.expectSigned();
    group.expectWiped();
  });

  it('S3: is taken over in the middle, and only the open items are signed again', () => {
    const group = new Group(mode).begin([[B, [1, 3]]]);
    group.net.run(SOON_MS);
    const before = [0, 2].map((item) => group.result(A, item).signature);
    group.net.kill(A);
    group.admit(B, [1, 3]);
    group.expectSigned({ hosts: [B, C] });
    expect([0, 2].map((item) => group.result(C, item).signature)).toEqual(before);
    expect(group.sharesOf(C)).toEqual([1, 3]);
  });

  it('S3: finishes wherever the coordinator dies', () => {
    const steps = mode === 'ECDSA' ? [3, 8, 13, 18] : [1, 2, 3, 4, 5, 6];
    for (const last of steps) {
      const group = new Group(mode, { count: 2, n: 4 });
      let taken = 0;
      group.net.beforeStep = (net, one) => {
        if (one === A && taken++ === last) net.kill(A);
      };
      group.begin().refuse(B, [1]);
      group.expectSigned({ hosts: group.holders.slice(1) });
    }
  });

  it("S7: accepts an item's stored result although that of another is invalid", () => {
    const first = new Group(mode, { count: 2 }).begin();
    first.expectSigned();
    const [broken, good] = first.at(A).records as [Uint8Array, Uint8Array];
    const group = new Group(mode, { count: 2, ttlMs: 59_000 });
    const results = [broken.with(-1, broken.at(-1)! ^ 1), good];
    group.net.begin(A, group.signed, group.messages, 0, { results });
    group.begin().expectSigned();
    expect([0, 1].map((item) => group.result(A, item).sid)).toEqual([
      group.signed.sid,
      first.signed.sid,
    ]);
  });
});

it('N4: the ECDSA rounds of each item have an id of their own', () => {
  const { session, attempts } = new Group('ECDSA').begin().at(A).state;
  const [attempt] = attempts.values();
  const ids = session.items.map((item) => parametersOf(session, attempt as EcdsaAttempt, item));
  expect(new Set(ids.map(({ attemptId }) => toHex(attemptId))).size).toBe(4);
  // The previous release uses the attempt's id for its only item.
  expect(toHex(ids[0]!.attemptId)).toBe(attempt?.id);
});

describe.each(FROST_MODES)('the nonces of %s', (mode) => {
  it('are wiped for a refused item as soon as the package arrives', () => {
    const group = new Group(mode, { n: 2 }).begin([[B, [0]]]);
    const stored = (one: PeerId) => group.pools.of(group.net, one).store.size;
    group.net.beforeStep = (_net, one, input) => {
      const isPackage = input.type === 'message' && group.at(A).state.packages > 0;
      if (one === B && isPackage) group.refuse(B, [1]);
    };
    group.net.run(SOON_MS);
    expect(group.states(B)).toEqual([undefined, 'failed', DONE, DONE]);
    // B keeps the pair of the pending item.
    expect(group.net.toy.liveNonces() - stored(A) - stored(B)).toBe(1);
  });
});

/** The fields that release 0.7 reads, besides `kind`, `v` and `sid`. It ignores all others. */
const FIELDS_OF_ONE_ITEM: Readonly<Record<string, string>> = {
  commitRequest: 'boot counter',
  commitment: 'binding boot counter driver hiding holderBoot',
  package: 'boot commitments counter',
  pooled: 'boot counter pairs',
  share: 'attempt share',
  ready: 'boot counter peers',
  signers: 'boot counter signers',
  round: 'attempt data round',
  fragment: 'attempt share',
  refuse: 'code rule',
  cancel: 'reason',
  superseded: 'by',
  blame: 'evidence',
};

it('a session with one item sends only the fields that the previous release reads', () => {
  const namesOf = (value: object): string =>
    Object.keys(value)
      .filter((name) => !['kind', 'v', 'sid'].includes(name))
      .sort()
      .join(' ');
  const disturbances: readonly ((group: Group) => void)[] = [
    (group) => group.refuse(B, [0]),
    (group) => group.input(A, { type: 'abandoned', items: [0], reason: 'no client' }),
    (group) => group.input(B, { type: 'superseded', item: 0, by: group.signed.sid, leased: true }),
    (group) => group.cheat(B, 'share', (message) => ({ ...message, share: new Uint8Array(32) })),
  ];
  const seen = new Set<string>();
  for (const mode of MODES) {
    for (const disturb of disturbances) {
      const group = new Group(mode, { count: 1, v: 1 }).begin();
      disturb(group);
      group.net.run();
      for (const { sid, envelope } of group.net.sent) {
        const message = group.net.decode(sid, envelope);
        if (message.kind === 'result') {
          expect(Buffer.from(envelope.subarray(0, 8)).toString('latin1')).toBe('\xa1\x66result');
          continue;
        }
        seen.add(message.kind);
        expect(namesOf(message)).toBe(FIELDS_OF_ONE_ITEM[message.kind]);
        if (message.kind === 'blame') expect(namesOf(message.evidence)).toBe('fault package share');
        if (message.kind === 'pooled')
          for (const pair of message.pairs)
            expect(namesOf(pair)).toBe('binding boot hiding holder seq');
      }
    }
  }
  expect(seen).toEqual(new Set(Object.keys(FIELDS_OF_ONE_ITEM)));
});

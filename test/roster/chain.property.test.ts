/**
 * Model-based property tests: random roster histories are compared with a simple model of the
 * rules.
 */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { toHex } from '../../src/base/bytes.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { type Chain, createChain, extendChain } from '../../src/roster/chain.ts';
import { type Change, decodeEntry, type Entry, majority } from '../../src/roster/entry.ts';
import { ROLES, type Role } from '../../src/roster/types.ts';
import {
  ada,
  ben,
  bytesOf,
  cyd,
  dov,
  entriesOf,
  entryAfter,
  eve,
  genesisOf,
  recoveryAfter,
  signedAgain,
  signerOf,
  term,
} from './support.ts';

const genesis = genesisOf();
const pool = [ada, ben, cyd, dov, eve];

interface Action {
  readonly kind: Change['kind'];
  readonly who: number;
  readonly role: Role;
  readonly noVoter: boolean;
  /** Selects which of the possible majorities signs. */
  readonly turn: number;
  /** How far the ballot exceeds the body's term, as when a later leader finishes an entry. */
  readonly late: number;
  readonly newTerm: boolean;
  readonly invitation: boolean;
}

const act: fc.Arbitrary<Action> = fc.record({
  kind: fc.constantFrom('admit', 'admit', 'promote', 'promote', 'remove', 'demote', 'recover'),
  who: fc.nat(pool.length - 1),
  role: fc.constantFrom('persistent', 'persistent', ...ROLES),
  noVoter: fc.boolean(),
  turn: fc.nat(4),
  late: fc.nat(2),
  newTerm: fc.boolean(),
  invitation: fc.boolean(),
});
const history = fc.array(act, { minLength: 1, maxLength: 20 });

interface Model {
  members: Map<PeerId, { role: Role; noVoter: boolean }>;
  voters: PeerId[];
  gone: Set<PeerId>;
}

/** Returns one or two peers from the pool, `turn` positions apart. */
const namedBy = ({ who, turn }: Action): PeerId[] => {
  const named = [pool[who]!.peerId, pool[(who + turn) % pool.length]!.peerId];
  return [...new Set(named)].sort();
};

const changeOf = (each: Action): Change => {
  const { kind, who, role, noVoter } = each;
  if (kind === 'recover') return { kind, voters: namedBy(each) };
  const { peerId: peer } = pool[who]!;
  if (kind === 'admit') return { kind, peer, role, noVoter };
  if (kind === 'remove') return { kind, peer, reason: 'removed' };
  return { kind, peer };
};

/** The reference model of the membership rules. */
function allowed({ members, voters }: Model, change: Change): boolean {
  if (change.kind === 'recover') {
    return change.voters.every((peer) => members.get(peer)?.role === 'persistent');
  }
  if (change.kind === 'harden') return false;
  const { kind, peer } = change;
  const member = members.get(peer);
  if (kind === 'admit') return member === undefined;
  if (member === undefined) return false;
  const last = voters.length === 1 && voters[0] === peer;
  if (kind === 'remove') return !last;
  if (kind === 'demote') return voters.includes(peer) && !last;
  return (
    member.role === 'persistent' && !member.noVoter && !voters.includes(peer) && voters.length < 5
  );
}

function apply(model: Model, change: Change): void {
  const { members, gone } = model;
  if (change.kind === 'recover') {
    model.voters = [...change.voters];
  } else if (change.kind === 'admit') {
    members.set(change.peer, { role: change.role, noVoter: change.noVoter });
    gone.delete(change.peer);
  } else if (change.kind === 'promote') {
    model.voters = [...model.voters, change.peer];
  } else if (change.kind !== 'harden') {
    model.voters = model.voters.filter((voter) => voter !== change.peer);
    if (change.kind === 'remove') {
      members.delete(change.peer);
      gone.add(change.peer);
    }
  }
}

/** A consent check that accepts every recovery. */
const everything = () => true;

/** Returns the next entry as an honest majority, or all voters of a recovery, would sign it. */
function entryOf(chain: Chain, change: Change, each: Action, i: number): Entry {
  if (change.kind === 'recover') return recoveryAfter(chain, change.voters.map(signerOf));
  const { voters, term: now } = chain.view;
  const turned = voters.map((_, k) => voters[(k + each.turn) % voters.length]!);
  const by = turned.slice(0, majority(voters.length)).map(signerOf);
  const uses = each.invitation && change.kind === 'admit';
  const inTerm = term(now + (each.newTerm ? 1 : 0));
  const body = {
    term: inTerm,
    ...(uses ? { invitationId: new Uint8Array(16).fill(i + 1) } : {}),
  };
  return entryAfter(chain, change, { body, by, ballot: inTerm + each.late });
}

/** Applies a history. The chain must reject each action that the model forbids. */
function play(actions: readonly Action[]): { chain: Chain; model: Model; refused: number } {
  const model: Model = {
    members: new Map([[ada.peerId, { role: 'persistent', noVoter: false }]]),
    voters: [ada.peerId],
    gone: new Set(),
  };
  let chain = createChain(genesis);
  let refused = 0;
  for (const [i, each] of actions.entries()) {
    const change = changeOf(each);
    const entry = entryOf(chain, change, each, i);
    if (allowed(model, change)) {
      chain = extendChain(chain, [entry], everything).chain;
      apply(model, change);
    } else {
      expect(() => extendChain(chain, [entry], everything)).toThrow(BzzzError);
      refused++;
    }
  }
  return { chain, model, refused };
}

describe('a roster with a random history', () => {
  test('has the members and voters that a simple model of the rules predicts', async () => {
    let refused = 0;
    let grown = 0;
    await fc.assert(
      fc.property(history, (actions) => {
        const played = play(actions);
        const { chain, model } = played;
        refused += played.refused;
        grown += chain.view.epoch;
        expect([...chain.view.members.keys()].sort()).toEqual([...model.members.keys()].sort());
        expect(chain.view.voters).toEqual([...model.voters].sort());
        for (const { peerId } of pool) {
          const member = chain.view.members.get(peerId);
          expect(member?.voter ?? false).toBe(model.voters.includes(peerId));
          expect(chain.view.statusOf(peerId)).toBe(
            model.members.has(peerId) ? 'member' : model.gone.has(peerId) ? 'removed' : 'stranger',
          );
        }
        expect(chain.view.voters.length).toBeGreaterThan(0);
        const recovered = entriesOf(chain).filter(({ body }) => body.change.kind === 'recover');
        expect(chain.view.recoveries).toEqual(recovered.map(({ body }) => body.epoch));
        // E2: terms never decrease, and no ballot is below its body's term.
        const terms = entriesOf(chain).map(({ body }) => body.term);
        expect(terms).toEqual([...terms].sort((a, b) => a - b));
        for (const { body, ballot } of entriesOf(chain)) {
          expect(ballot).toBeGreaterThanOrEqual(body.term);
        }
      }),
      { numRuns: 120 },
    );
    // Both accepted and rejected changes were exercised.
    expect(Math.min(refused, grown)).toBeGreaterThan(30);
  });

  test('E8 is the same in whatever batches and order its entries arrive', async () => {
    const slices = fc.array(fc.tuple(fc.nat(24), fc.nat(24)), { maxLength: 12 });
    await fc.assert(
      fc.property(history, slices, fc.boolean(), (actions, cuts, turned) => {
        const { chain: complete } = play(actions);
        const entries = entriesOf(complete);
        let chain = createChain(genesis);
        const deliver = (from: number, to: number) => {
          const slice = entries.slice(Math.min(from, to), Math.max(from, to) + 1);
          const before = chain;
          const fits = slice.length === 0 || slice[0]!.body.epoch <= before.view.epoch + 1;
          const batch = turned ? slice.toReversed() : slice;
          if (fits) chain = extendChain(before, batch, everything).chain;
          else
            expect(() => extendChain(before, batch, everything)).toThrow(
              /received roster entry \d+ before entry/,
            );
          // The result is always a prefix of the full chain.
          expect(bytesOf(chain)).toEqual(bytesOf(complete).slice(0, chain.view.epoch));
        };
        for (const [from, to] of cuts) deliver(from, to);
        deliver(0, entries.length);
        expect(toHex(chain.view.head)).toBe(toHex(complete.view.head));
        expect(chain.view.members).toEqual(complete.view.members);
        expect(chain.membership).toEqual(complete.membership);
      }),
      { numRuns: 20 },
    );
  });

  test('E8 is the same with entries signed under a later ballot', async () => {
    await fc.assert(
      fc.property(history, (actions) => {
        const { chain } = play(actions);
        // As if another leader had finished every entry: the same bodies, with higher ballots.
        const again = chain.links.map(({ entry, voters }) =>
          entry.body.change.kind === 'recover'
            ? entry
            : signedAgain(chain, entry.body, voters.map(signerOf), entry.ballot + 7),
        );
        const taken = extendChain(createChain(genesis), again, everything).chain;
        expect(toHex(taken.view.head)).toBe(toHex(chain.view.head));
        expect(extendChain(chain, again, everything).added).toEqual([]);
        expect(extendChain(taken, entriesOf(chain), everything).added).toEqual([]);
      }),
      { numRuns: 20 },
    );
  });

  test('is rejected if any byte of an entry is changed', async () => {
    await fc.assert(
      fc.property(
        history,
        fc.nat(),
        fc.nat(),
        fc.integer({ min: 1, max: 255 }),
        (actions, e, b, x) => {
          const { chain } = play(actions);
          const all = bytesOf(chain);
          if (all.length === 0) return;
          const which = e % all.length;
          const altered = new Uint8Array(all[which]!);
          altered[b % altered.length]! ^= x;
          const load = () =>
            extendChain(
              createChain(genesis),
              all.map((bytes, i) => decodeEntry(genesis.clusterId, i === which ? altered : bytes)),
              everything,
            );
          expect(load).toThrow(BzzzError);
        },
      ),
      { numRuns: 40 },
    );
  });
});

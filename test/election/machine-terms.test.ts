/**
 * Tests which terms the election machine accepts. No peer may be able to block elections forever.
 */
import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../src/base/limits.ts';
import { isExhaustedTerm } from '../../src/election/machine/term-ceiling.ts';
import type { Message } from '../../src/election/machine/types.ts';
import { decodeMessage, encodeMessage } from '../../src/election/wire.ts';
import { Cluster, EMPTY_HARD_STATE } from './harness.ts';
import {
  admit,
  beat,
  beatReply,
  demote,
  epoch,
  peer,
  preVote,
  preVoteReply,
  promote,
  proposal,
  proposeReply,
  remove,
  stand,
  term,
  vote,
  voteReply,
} from './messages.ts';

const LARGEST = Number.MAX_SAFE_INTEGER;
const MINUTE = 60_000;
const MOMENTS = 5_000;

/** Returns a cluster of three voters and an observer, led by A in term 1. */
function withObserver(): Cluster {
  const cluster = new Cluster({ voters: 'ABC', others: 'D' });
  cluster.elect('A');
  return cluster;
}

/** Encodes and decodes a message, as the transport would. */
const sent = (message: Message): Message => decodeMessage(encodeMessage(message));

/** One message of each type. The entry is one that all nodes already have. */
const CLAIMS: readonly (readonly [string, (n: number, cluster: Cluster) => Message])[] = [
  ['pre-vote', (n) => preVote(n)],
  ['pre-vote-reply', (n) => preVoteReply(n, 'term')],
  ['vote', (n) => vote(n)],
  ['vote-reply', (n) => voteReply(n, null, { refusal: 'term' })],
  ['beat', (n) => beat(n, { epoch: epoch(99) })],
  ['beat-reply', (n) => beatReply(n, 1)],
  ['propose-reply', (n) => proposeReply(n, new Uint8Array(32), null)],
  [
    'entry',
    (n, cluster) => ({ type: 'entry', term: term(n), entry: cluster.host('A').chain.bytes! }),
  ],
  ['stand', (n) => stand(n)],
];

it('a certificate of an earlier term changes nothing', () => {
  const cluster = withObserver();
  cluster.inject('B', 'C', vote(2));
  const { state } = cluster.host('C');
  cluster.input('C', { type: 'proven', term: term(1) });
  expect(cluster.host('C').state).toEqual(state);
});

it('a heartbeat from a non-voter triggers a roster sync only if the rosters differ', () => {
  const cluster = withObserver();
  cluster.link('B', 'D', true);
  cluster.inFlight.length = 0;
  const { epoch: own, term: rosterTerm } = cluster.host('B').chain.facts;
  const asked = (message: Message): number => {
    cluster.inject('D', 'B', message);
    return cluster.inFlight.splice(0).length;
  };
  expect(asked(beat(1, { epoch: own, rosterTerm }))).toBe(0);
  expect(asked(beat(1, { epoch: epoch(own + 1), rosterTerm }))).toBe(1);
  const { hash: prev } = cluster.host('B').chain;
  const body = { v: 1, epoch: epoch(own + 1), prev, term: term(1) } as const;
  expect(asked(proposal(1, { ...body, change: admit('E'), time: 0 }))).toBe(0);
  expect(cluster.state('B').leader).toEqual({ leader: 'A', term: 1 });
});

describe('a member that is not a voter', () => {
  it.each(CLAIMS)('cannot raise the term or end a leadership with a %s', (_type, claim) => {
    for (const n of [2, 1_000, LIMITS.term - 1, LARGEST]) {
      const cluster = withObserver();
      for (const name of 'ABC') cluster.inject('D', name, sent(claim(n, cluster)));
      cluster.run(MOMENTS);
      expect(cluster.leaders()).toBe('A:A1 B:A1 C:A1 D:A1');
      expect(cluster.host('B').disk.term).toBe(1);
    }
  });

  it('cannot become the leader with a false roster', () => {
    const cluster = withObserver();
    for (const position of [{}, { epoch: epoch(99) }, { rosterTerm: term(9) }]) {
      for (const name of 'ABC') cluster.inject('D', name, beat(7, position));
    }
    expect(cluster.leaders()).toBe('A:A1 B:A1 C:A1 D:A1');
  });

  it('can still be removed after such attempts', () => {
    const cluster = withObserver();
    for (const name of 'ABC') cluster.inject('D', name, sent(beatReply(LARGEST, 1)));
    cluster.run(MINUTE);
    cluster.propose('A', 'w', remove('D'));
    cluster.settle();
    expect(cluster.effectsOf('A', 'done')).toMatchObject([{ id: 'w' }]);
  });
});

describe('a lying voter', () => {
  it.each(CLAIMS)('cannot block elections with a %s of the highest term', (_type, claim) => {
    const cluster = withObserver();
    for (const name of 'AB') cluster.inject('C', name, sent(claim(LARGEST, cluster)));
    cluster.run(MOMENTS);
    expect(cluster.leaders()).toBe('A:A1 B:A1 C:A1 D:A1');
  });

  it('can raise the term by a few steps only, and the others still elect a leader', () => {
    const cluster = withObserver();
    cluster.inject('C', 'B', sent(beatReply(1 + LIMITS.termStep, 1)));
    expect(cluster.host('B').disk.term).toBe(1 + LIMITS.termStep);
    cluster.run(MINUTE);
    const { leader } = cluster.state('A');
    expect(leader?.term).toBeGreaterThan(1 + LIMITS.termStep);
    for (const name of 'BCD') expect(cluster.state(name).leader).toEqual(leader);
  });

  it.each(CLAIMS)(
    'cannot raise a term or depose a leader with a %s of a far higher term',
    (_type, claim) => {
      for (const n of [2 + LIMITS.termStep, LIMITS.termCeiling, LIMITS.term - 1]) {
        const cluster = withObserver();
        for (const name of 'AB') cluster.inject('C', name, sent(claim(n, cluster)));
        expect(cluster.host('A').disk.term).toBe(1);
        expect(cluster.host('B').disk.term).toBe(1);
        cluster.run(MOMENTS);
        expect(cluster.leaders()).toBe('A:A1 B:A1 C:A1 D:A1');
      }
    },
  );

  it('cannot keep the others from electing a leader', () => {
    const cluster = withObserver();
    cluster.kill('A');
    cluster.kill('C');
    cluster.close('A');
    for (let i = 0; i < 100; i++) {
      cluster.inject('C', 'B', sent(beatReply(LIMITS.termCeiling, 1)));
      cluster.inject('C', 'B', sent(preVote(LIMITS.termCeiling)));
      cluster.run(20);
    }
    cluster.start('A');
    cluster.run(MOMENTS);
    expect(cluster.state('A').leader).not.toBeNull();
    expect(cluster.state('A').leader).toEqual(cluster.state('B').leader);
  });

  it('cannot pass an entry to a new leader that no voter may sign', () => {
    const cluster = new Cluster({ voters: 'ABC', others: 'D' });
    cluster.start();
    cluster.pass(700);
    cluster.tick('A');
    cluster.deliver('A>B');
    cluster.deliver('B>A');
    expect(cluster.role('A')).toBe('candidate');
    const { chain } = cluster.host('A');
    const body = {
      v: 1 as const,
      epoch: epoch(chain.epoch + 1),
      term: term(LARGEST),
      prev: chain.hash,
      change: promote('D'),
      time: 0,
    };
    const crypto = cluster.toy.cryptoOf(cluster.host('C').name);
    const granted = { term: term(1), epoch: chain.epoch, candidate: cluster.host('A').name };
    const accepted = { ballot: term(LARGEST), body };
    const position = { epoch: chain.epoch, accepted };
    cluster.inject('C', 'A', voteReply(1, crypto.signVote(granted), position));
    expect(cluster.role('A')).toBe('leader');
    cluster.propose('A', 'w', admit('E'));
    cluster.run(1_000);
    expect(cluster.effectsOf('A', 'done')).toMatchObject([{ id: 'w' }]);
  });
});

describe('the term ceiling', () => {
  const removesA = (cluster: Cluster): void => {
    cluster.run(MINUTE);
    const leader = cluster.state('B').leader?.leader ?? 'B';
    cluster.propose(leader, 'w', remove('A'));
    cluster.settle();
    expect(cluster.effectsOf(leader, 'done')).toMatchObject([{ id: 'w' }]);
  };

  it.each([
    ['B', LIMITS.termCeiling],
    ['BC', LIMITS.termCeiling],
    ['B', LIMITS.term - 1],
    ['BC', LIMITS.term - 1],
  ])('M2: lets the others remove a founder that gave %s a certificate of term %i', (names, n) => {
    const cluster = withObserver();
    for (const name of names) cluster.input(name, { type: 'proven', term: term(n) });
    cluster.kill('A');
    removesA(cluster);
  });

  it('counts a term as exhausted only if the ceiling is over a minute away from it', () => {
    const high = term(LIMITS.termCeiling + 16 * 2 * MINUTE);
    expect([MINUTE - 1, MINUTE].map((now) => isExhaustedTerm(high, now))).toEqual([true, false]);
  });

  it('M2: lets a voter catch up with one that was pushed as far as possible without proof', () => {
    const cluster = withObserver();
    for (const name of 'AC') cluster.kill(name);
    cluster.run(MOMENTS);
    const ceiling = LIMITS.termCeiling + 16 * cluster.now;
    for (const from of [LIMITS.termCeiling, ceiling])
      for (let n = from; n < from + 100; n++) cluster.inject('A', 'B', sent(beatReply(n, 1)));
    const pushed = cluster.host('B').disk.term;
    cluster.start('C');
    removesA(cluster);
    expect(pushed).toBe(ceiling);
  });
});

const FAR = 2 ** 40;

describe('a host that missed many elections', () => {
  it.each([
    ['was away', (cluster: Cluster) => cluster.host('C').disk],
    ['lost its disk', () => EMPTY_HARD_STATE],
  ])('because it %s follows the leader after it has verified the proof', (_why, disk) => {
    const cluster = withObserver();
    cluster.kill('C');
    for (const name of 'AB') {
      cluster.kill(name);
      cluster.host(name).disk = { ...EMPTY_HARD_STATE, term: term(FAR) };
    }
    cluster.start('AB');
    cluster.run(2_000);
    cluster.host('C').disk = disk(cluster);
    cluster.start('C');
    cluster.run(cluster.timing.heartbeatMs * 2);
    const { leader } = cluster.state('A');
    expect(leader?.term).toBeGreaterThan(FAR);
    expect(cluster.state('C').leader).toEqual(leader);
    // It deposes no leader while catching up.
    expect(cluster.effectsOf('A', 'deposed').concat(cluster.effectsOf('B', 'deposed'))).toEqual([]);
  });

  it('adopts the term of the only other voter, even though that term had no leader', () => {
    const cluster = withObserver();
    for (const name of 'ABC') cluster.kill(name);
    cluster.host('B').disk = { ...EMPTY_HARD_STATE, term: term(FAR) };
    cluster.start('BC');
    cluster.run(MOMENTS);
    expect(cluster.state('C').leader?.term).toBeGreaterThan(FAR);
    expect(cluster.state('C').leader).toEqual(cluster.state('B').leader);
  });
});

describe('a voter whose corrupted disk returns a far too high term', () => {
  function withWildC(wild = FAR): Cluster {
    const cluster = withObserver();
    cluster.kill('C');
    cluster.host('C').disk = { ...EMPTY_HARD_STATE, term: term(wild) };
    cluster.start('C');
    return cluster;
  }

  it('is ignored by the others, which keep their leader', () => {
    const cluster = withWildC();
    cluster.run(MINUTE);
    expect(cluster.leaders()).toBe('A:A1 B:A1 C:- D:A1');
  });

  it.each([1 + 2 * LIMITS.termStep, FAR])(
    'with term %i follows again after a demotion, and votes again after a promotion',
    (wild) => {
      const cluster = withWildC(wild);
      cluster.propose('A', 'w', demote('C'));
      cluster.run(MOMENTS);
      expect(cluster.leaders()).toBe('A:A1 B:A1 C:A1 D:A1');
      cluster.propose('A', 'v', promote('C'));
      cluster.run(MOMENTS);
      cluster.kill('A');
      cluster.close('A');
      cluster.run(MOMENTS);
      expect(cluster.state('C').leader?.term).toBe(2);
      expect(cluster.state('C').leader).toEqual(cluster.state('B').leader);
    },
  );
});

describe('a leader’s message on another topic', () => {
  it('raises the term like a heartbeat, if it comes from a voter', () => {
    const cluster = withObserver();
    cluster.input('B', { type: 'act', from: cluster.host('D').name, term: term(5) });
    expect(cluster.host('B').disk.term).toBe(1);
    cluster.input('B', { type: 'act', from: cluster.host('C').name, term: term(5) });
    expect(cluster.host('B').disk.term).toBe(5);
    cluster.run(MINUTE);
    expect(cluster.state('B').leader?.term).toBeGreaterThan(5);
  });
});

it('a voter votes once in a term, even if it learns late that it was demoted and promoted again', () => {
  const cluster = new Cluster({ voters: 'BAC', others: 'D' });
  cluster.elect('B');
  cluster.cut('ABD', 'C');
  cluster.run(5_000);
  cluster.propose('B', 'down', demote('C'));
  cluster.settle();
  cluster.cut('B', 'D');
  cluster.propose('B', 'up', promote('C'));
  cluster.settle();
  expect(cluster.epochs()).toBe('B7 A7 C5 D6');
  // A has lost B, and briefly reaches C.
  cluster.heal();
  cluster.cut('AC', 'BD');
  cluster.link('A', 'B', false);
  cluster.pass(400);
  cluster.tick('A');
  for (const pick of ['A>C pre-vote', 'C>A', 'A>C vote', 'C>A']) cluster.deliver(pick);
  expect(cluster.leaders()).toBe('B:B1 A:A2 C:- D:B1');
  // Then C reaches the others, and gets from D a roster in which it is not a voter.
  cluster.inFlight.length = 0;
  cluster.heal();
  cluster.cut('A', 'BCD');
  cluster.inFlight.push({ from: peer('C'), to: peer('D'), message: null });
  cluster.settle();
  expect(cluster.epochs()).toBe('B7 A7 C6 D6');
  cluster.tick('B');
  cluster.deliver('B>C beat');
  expect(cluster.host('C').disk).toMatchObject({ term: 2, votedFor: 'A', ahead: 7 });
  cluster.run(100);
  cluster.input('B', { type: 'transfer', id: 't', to: peer('C'), force: true });
  cluster.run(5_000);
  // The harness itself checks for two leaders in one term.
  expect(cluster.state('B').leader?.term).toBeGreaterThan(2);
  expect(cluster.state('C').leader).toEqual(cluster.state('B').leader);
  expect(cluster.host('C').disk.ahead).toBeUndefined();
});

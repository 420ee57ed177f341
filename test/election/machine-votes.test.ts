/** Tests which votes the election machine grants, and which votes a candidate counts. */
import { describe, expect, it } from 'vitest';
import { wakeAt } from '../../src/election/machine/machine.ts';
import type { ElectionCrypto } from '../../src/election/machine/types.ts';
import { Cluster } from './harness.ts';
import {
  admit,
  beat,
  epoch,
  peer,
  preVote,
  preVoteReply,
  promote,
  proposal,
  term,
  vote,
  voteReply,
} from './messages.ts';
import { GARBAGE, transcript } from './transcript.ts';

/** Returns a cluster without a leader, after the startup grace period. */
function leaderless(voters = 'ABC', others = ''): Cluster {
  const cluster = new Cluster({ voters, others });
  cluster.start();
  cluster.pass(700);
  return cluster;
}

/** Returns a cluster in which A is a candidate in term 1 and its vote requests are in flight. */
function candidate(voters = 'ABC', others = ''): Cluster {
  const cluster = leaderless(voters, others);
  cluster.tick('A');
  const electors = [...voters].slice(1, 1 + Math.floor(voters.length / 2));
  for (const name of electors) {
    cluster.deliver(`A>${name}`);
    cluster.deliver(`${name}>A`);
  }
  expect(cluster.role('A')).toBe('candidate');
  cluster.inFlight.length = 0;
  cluster.takeTranscript();
  return cluster;
}

const cryptoOf = (cluster: Cluster, name: string): ElectionCrypto =>
  cluster.toy.cryptoOf(peer(name));

/** Returns a vote signed by `voter`, with the fields in `wrong` overridden. */
function signed(cluster: Cluster, voter: string, wrong: object = {}): Uint8Array {
  const right = { term: term(1), epoch: cluster.host('A').chain.epoch, candidate: peer('A') };
  return cryptoOf(cluster, voter).signVote({ ...right, ...wrong });
}

describe('a vote is refused', () => {
  const refusal = (cluster: Cluster, name: string): unknown => {
    const response = cluster.takeReply(name);
    return 'refusal' in response ? response.refusal : response.type;
  };

  it('in a lower term, and a pre-vote also in the same term', () => {
    const cluster = leaderless();
    cluster.inject('A', 'B', vote(3));
    cluster.takeReply('B');
    cluster.inject('C', 'B', vote(2));
    expect(refusal(cluster, 'B')).toBe('term');
    cluster.pass(700);
    cluster.inject('C', 'B', preVote(3));
    expect(refusal(cluster, 'B')).toBe('term');
    expect(cluster.host('B').disk).toMatchObject({ term: 3, votedFor: 'A' });
  });

  it('to a second candidate of one term (E3)', () => {
    const cluster = leaderless();
    cluster.inject('A', 'C', vote(1));
    cluster.takeReply('C');
    cluster.inject('B', 'C', vote(1));
    expect(refusal(cluster, 'C')).toBe('term');
  });

  it('if the candidate or the receiver is not a voter', () => {
    const cluster = leaderless('ABC', 'D');
    const five = { epoch: epoch(5) };
    cluster.inject('D', 'B', vote(1, five));
    expect(refusal(cluster, 'B')).toBe('ineligible');
    cluster.inject('D', 'B', preVote(1, five));
    expect(refusal(cluster, 'B')).toBe('ineligible');
    cluster.inject('B', 'D', vote(1, five));
    expect(refusal(cluster, 'D')).toBe('ineligible');
    expect(cluster.inFlight).toEqual([]);
  });

  it('if the receiver’s roster is too old to know the candidate as a voter', () => {
    const cluster = leaderless('ABC', 'D');
    const { chain } = cluster.host('D');
    cluster.host('D').chain = cluster.toy.grow(chain, promote('D'));
    cluster.inject('D', 'B', preVote(1, { epoch: epoch(6) }));
    expect(refusal(cluster, 'B')).toBe('ineligible');
    cluster.deliver('B>D exchange');
    expect(cluster.host('B').chain.epoch).toBe(6);
  });

  it('to a candidate with an older epoch', () => {
    const cluster = leaderless();
    cluster.inject('A', 'B', vote(1, { epoch: epoch(3) }));
    expect(refusal(cluster, 'B')).toBe('behind');
    expect(cluster.host('B').disk.term).toBe(0);
  });

  it('to a candidate whose roster has an older term, whatever its epoch', () => {
    const cluster = new Cluster({ voters: 'ABC' });
    cluster.elect('A');
    cluster.propose('A', 'w', admit('D'));
    cluster.settle();
    cluster.pass(700);
    cluster.inject('C', 'B', preVote(2, { rosterTerm: term(0), epoch: epoch(9) }));
    expect(refusal(cluster, 'B')).toBe('behind');
    cluster.inject('C', 'B', preVote(2, { rosterTerm: term(1), epoch: epoch(5) }));
    expect(refusal(cluster, 'B')).toBeNull();
  });

  it('by a node that has a leader or is one (E4), without adopting the term', () => {
    const cluster = new Cluster({ voters: 'ABC' });
    cluster.elect('A');
    for (const name of 'AB') {
      cluster.inject('C', name, vote(5));
      expect(refusal(cluster, name)).toBe('led');
      expect(cluster.host(name).disk.term).toBe(1);
    }
    expect(cluster.role('A')).toBe('leader');
  });

  it('to a candidate of the same term by another candidate', () => {
    const cluster = candidate();
    cluster.inject('B', 'A', vote(1));
    expect(refusal(cluster, 'A')).toBe('term');
    cluster.inject('B', 'A', preVote(2));
    expect(refusal(cluster, 'A')).toBe('led');
  });
});

describe('a vote is granted', () => {
  it('again to the same candidate', () => {
    const cluster = leaderless();
    cluster.tick('A');
    cluster.deliver('A>B');
    cluster.deliver('B>A');
    cluster.duplicate('A>B vote');
    const first = cluster.takeReply('B');
    cluster.deliver('A>B vote');
    expect(cluster.takeReply('B')).toEqual(first);
    expect(cluster.effectsOf('B', 'persist')).toHaveLength(1);
  });

  it('by a voter with a leader if the leader asked for the transfer', () => {
    const cluster = new Cluster({ voters: 'ABC' });
    cluster.elect('A');
    cluster.inject('C', 'B', vote(2, { transfer: true }));
    expect(cluster.takeReply('B')).toMatchObject({ type: 'vote-reply', term: 2, refusal: null });
  });

  it('in the current term by a follower that has not voted in it', () => {
    const cluster = leaderless();
    cluster.inject('A', 'B', beat(3));
    cluster.inject('C', 'B', vote(3));
    expect(cluster.takeReply('B')).toMatchObject({ term: 3, refusal: null });
    expect(cluster.state('B').leader).toEqual({ leader: 'A', term: 3 });
  });

  it('with the entry that this voter signed for the next epoch', () => {
    const cluster = new Cluster({ voters: 'ABC' });
    cluster.elect('A');
    cluster.propose('A', 'w', admit('D'));
    cluster.deliver('A>B propose');
    cluster.pass(700);
    cluster.inject('C', 'B', vote(2));
    const body = cluster.host('B').disk.accepted?.body;
    expect(cluster.takeReply('B')).toMatchObject({ accepted: { ballot: 1, body } });
  });

  it('and delays the voter’s own campaign', () => {
    const cluster = leaderless();
    const before = wakeAt(cluster.state('C'));
    cluster.inject('A', 'C', vote(1));
    expect(wakeAt(cluster.state('C'))).toBeGreaterThan(before);
    cluster.inject('A', 'B', preVote(1));
    expect(wakeAt(cluster.state('B'))).toBe(cluster.now + 125);
  });
});

describe('two simultaneous candidates', () => {
  it('agree which one has precedence, whatever their ranks', () => {
    const cluster = leaderless();
    cluster.host('A').ranking = [peer('A'), peer('B'), peer('C')];
    cluster.host('B').ranking = [peer('B'), peer('A'), peer('C')];
    cluster.kill('C');
    cluster.tick('A');
    cluster.tick('B');
    cluster.settle();
    expect(cluster.takeTranscript().slice(0, 4)).toEqual(transcript`
      A -> B: pre-vote 1 @4
      B -> A: pre-vote 1 @4
      B -> A: pre-vote-reply 1 yes
      A: keeps 1 for A
    `);
    expect(cluster.leaders()).toBe('A:A1 B:A1');
  });

  it('yield to a newer roster, and after two failures to each other, but one keeps campaigning', () => {
    const newer = { epoch: epoch(5) };
    for (const [failures, ask, refusal, role] of [
      [0, preVote(1), 'led', 'pre-candidate'],
      [0, preVote(1, newer), null, 'follower'],
      [2, preVote(1), null, 'pre-candidate'],
    ] as const) {
      const cluster = leaderless();
      cluster.kill('B');
      cluster.kill('C');
      for (let i = 0; i <= failures; i++) {
        cluster.pass(1_500);
        cluster.tick('A');
      }
      cluster.inject('B', 'A', ask);
      expect(cluster.takeReply('A')).toMatchObject({ type: 'pre-vote-reply', refusal });
      expect(cluster.role('A')).toBe(role);
    }
  });

  it('that yield to each other do not retry at the same time', () => {
    const waits = [0, 0.9].map((jitter) => {
      const cluster = leaderless();
      cluster.jitter = jitter;
      cluster.tick('B');
      cluster.inject('A', 'B', preVote(1));
      return wakeAt(cluster.state('B')) - cluster.now;
    });
    expect(waits).toEqual([125, 237.5]);
  });

  it('never both win', () => {
    const cluster = leaderless();
    cluster.tick('A');
    cluster.tick('B');
    for (const pick of ['A>C pre-vote', 'B>C pre-vote', 'C>A', 'C>B']) cluster.deliver(pick);
    expect([cluster.role('A'), cluster.role('B')]).toEqual(['candidate', 'candidate']);
    cluster.deliver('B>C vote');
    cluster.deliver('A>C vote');
    cluster.deliver('C>A vote-reply');
    cluster.deliver('C>B vote-reply');
    expect([cluster.role('A'), cluster.role('B')]).toEqual(['candidate', 'leader']);
  });
});

describe('a vote does not count', () => {
  const reported = (cluster: Cluster): readonly string[] =>
    cluster.takeTranscript().filter((line) => line.includes('ignores'));

  it.each([
    ['that is not signed', () => GARBAGE, 'no vote'],
    [
      'signed by another peer (forged)',
      (c: Cluster) => signed(c, 'C'),
      'the vote is signed by a different host (C)',
    ],
    [
      'for another candidate',
      (c: Cluster) => signed(c, 'B', { candidate: peer('C') }),
      'the vote is for a different candidate (C)',
    ],
    [
      'of another term (replayed)',
      (c: Cluster) => signed(c, 'B', { term: term(0) }),
      'the vote is for a different term (0)',
    ],
    [
      'of another epoch',
      (c: Cluster) => signed(c, 'B', { epoch: epoch(3) }),
      'the vote is for a different roster epoch (3)',
    ],
  ])('%s', (_, make, reason) => {
    const cluster = candidate();
    cluster.inject('B', 'A', voteReply(1, make(cluster)));
    expect(reported(cluster)).toEqual([`A: ignores vote-reply of B: ${reason}`]);
    expect(cluster.role('A')).toBe('candidate');
    cluster.inject('B', 'A', voteReply(1, signed(cluster, 'B')));
    expect(cluster.role('A')).toBe('leader');
  });

  it('from an unknown voter', () => {
    const cluster = candidate('ABC', 'D');
    cluster.inject('D', 'A', voteReply(1, signed(cluster, 'D')));
    expect(reported(cluster)).toEqual(['A: ignores vote-reply of D: the sender is not a voter']);
    expect(cluster.role('A')).toBe('candidate');
  });

  it('twice', () => {
    const cluster = candidate('ABCDE');
    cluster.inject('B', 'A', voteReply(1, signed(cluster, 'B')));
    cluster.inject('B', 'A', voteReply(1, signed(cluster, 'B')));
    expect(cluster.role('A')).toBe('candidate');
    cluster.inject('C', 'A', voteReply(1, signed(cluster, 'C')));
    expect(cluster.role('A')).toBe('leader');
    expect(cluster.effectsOf('A', 'elected')[0]?.votes).toHaveLength(3);
  });

  it('if it arrives when the candidacy is over', () => {
    const cluster = candidate();
    cluster.inject('B', 'A', voteReply(1, signed(cluster, 'B')));
    const leader = cluster.state('A');
    cluster.inject('C', 'A', voteReply(1, signed(cluster, 'C')));
    expect(cluster.state('A')).toBe(leader);
    const follower = cluster.state('B');
    cluster.inject('C', 'B', voteReply(0, signed(cluster, 'C')));
    expect(cluster.state('B')).toBe(follower);
  });

  it('from an earlier candidacy', () => {
    const cluster = candidate();
    cluster.inject('C', 'B', beat(3));
    cluster.run(300);
    expect(cluster.host('A').disk.term).toBeGreaterThan(1);
    const now = cluster.state('A');
    cluster.inject('B', 'A', voteReply(1, signed(cluster, 'B')));
    expect(cluster.state('A')).toBe(now);
  });

  it('if it was refused, or has no signature', () => {
    const cluster = candidate();
    cluster.inject('B', 'A', voteReply(1, null, { refusal: 'led' }));
    cluster.inject('B', 'A', voteReply(1, null));
    expect(cluster.role('A')).toBe('candidate');
    expect(cluster.inFlight).toEqual([]);
  });
});

describe('a reply to a candidate', () => {
  it('with a higher term ends the candidacy, and the next one follows soon', () => {
    const cluster = candidate();
    cluster.inject('B', 'A', voteReply(6, null, { refusal: 'term' }));
    expect(cluster.takeTranscript().slice(1)).toEqual(transcript`A: keeps 6 for nobody`);
    expect(cluster.role('A')).toBe('follower');
    expect(wakeAt(cluster.state('A'))).toBe(cluster.now + 20);
  });

  it('with a higher term also ends a pre-candidacy or a leadership', () => {
    const cluster = leaderless();
    cluster.tick('A');
    cluster.inject('B', 'A', preVoteReply(6, 'term'));
    expect(cluster.host('A').disk.term).toBe(6);
    expect(wakeAt(cluster.state('A'))).toBe(cluster.now + 20);
    cluster.inFlight.length = 0;
    cluster.run(50);
    expect(cluster.role('A')).toBe('leader');
    cluster.inject('B', 'A', preVoteReply(9, 'term'));
    expect(cluster.effectsOf('A', 'deposed')).toMatchObject([{ term: 7, trigger: 'timeout' }]);
  });

  it.each(['pre-vote', 'vote'])(
    'to a %s from a voter with a newer roster makes it fetch that roster',
    (type) => {
      const cluster = type === 'vote' ? candidate() : leaderless();
      if (type === 'pre-vote') cluster.tick('A');
      cluster.inFlight.length = 0;
      const newer = { epoch: epoch(5) };
      const reply = preVoteReply(0, 'behind', newer);
      const late = voteReply(1, null, { refusal: 'behind', ...newer });
      cluster.inject('B', 'A', type === 'vote' ? late : reply);
      expect(cluster.effectsOf('A', 'exchange')).toEqual([{ type: 'exchange', with: 'B' }]);
    },
  );

  it('that refuses does not delay the next campaign', () => {
    const cluster = leaderless();
    cluster.tick('A');
    cluster.inject('B', 'A', preVoteReply(0, 'led'));
    const planned = wakeAt(cluster.state('A'));
    expect(planned).toBe(cluster.now + 20);
    cluster.pass(10);
    cluster.inject('C', 'A', preVoteReply(0, 'led'));
    expect(wakeAt(cluster.state('A'))).toBe(planned);
  });

  it('to a pre-vote counts only from a voter, and for the requested term', () => {
    const cluster = leaderless('ABC', 'D');
    cluster.inject('B', 'A', preVoteReply(1, null));
    expect(cluster.role('A')).toBe('follower');
    cluster.tick('A');
    cluster.inject('B', 'A', preVoteReply(2, null));
    cluster.inject('D', 'A', preVoteReply(1, null));
    expect(cluster.role('A')).toBe('pre-candidate');
    cluster.inject('B', 'A', preVoteReply(1, null));
    expect(cluster.role('A')).toBe('candidate');
  });

  it('that refuses a pre-vote increases the back-off, up to half a timeout', () => {
    const cluster = new Cluster({ voters: 'ABC' });
    cluster.elect('A');
    cluster.cut('A', 'C');
    cluster.run(605);
    const pauses: number[] = [];
    for (let n = 0; n < 6; n++) {
      const from = cluster.now;
      cluster.run(wakeAt(cluster.state('C')) - cluster.now);
      pauses.push(cluster.now - from);
    }
    expect(pauses.slice(1)).toEqual([40, 80, 160, 250, 250]);
  });
});

describe('evidence of a double vote', () => {
  const evidence = (cluster: Cluster) => cluster.effectsOf('A', 'evidence');

  it('consists of two signed votes of one term', () => {
    const cluster = candidate();
    const [one, other] = [signed(cluster, 'B'), signed(cluster, 'B', { candidate: peer('C') })];
    cluster.inject('B', 'A', voteReply(1, one));
    cluster.input('A', { type: 'votes', votes: [other] });
    expect(evidence(cluster)).toEqual([{ type: 'evidence', voter: 'B', votes: [one, other] }]);
  });

  it('does not arise from equal votes, votes of different terms, or invalid ones', () => {
    const cluster = candidate();
    const one = signed(cluster, 'B');
    const later = signed(cluster, 'B', { term: term(2), candidate: peer('C') });
    // A vote for another epoch is legal: the peer was demoted and returned to this term.
    const again = signed(cluster, 'B', { epoch: epoch(9), candidate: peer('C') });
    cluster.input('A', { type: 'votes', votes: [one, one, later, again, GARBAGE] });
    expect(evidence(cluster)).toEqual([]);
    expect([...cluster.state('A').seenVotes.keys()]).toEqual(['B']);
  });

  it('is not collected for peers that are not members', () => {
    const cluster = candidate();
    const two = [signed(cluster, 'X'), signed(cluster, 'X', { candidate: peer('C') })];
    cluster.input('A', { type: 'votes', votes: two });
    expect(evidence(cluster)).toEqual([]);
    expect(cluster.state('A').seenVotes.size).toBe(0);
  });
});

describe('a vote that cannot be checked', () => {
  it('stops the machine if the reason is an unexpected error', () => {
    const cluster = candidate();
    const bug = new TypeError('out of order');
    const openVote = () => {
      throw bug;
    };
    cluster.host('A').override = { crypto: { ...cryptoOf(cluster, 'A'), openVote } };
    expect(() => cluster.inject('B', 'A', voteReply(1, GARBAGE))).toThrow(bug);
    expect(() => cluster.input('A', { type: 'votes', votes: [GARBAGE] })).toThrow(bug);
  });
});

describe('an entry that voters accepted from an earlier leader', () => {
  /** Returns an entry for the next epoch that a voter reports as accepted under `ballot`. */
  const accepted = (cluster: Cluster, name: string, ballot: number, extra: object = {}) => {
    const { epoch: at, hash: prev } = cluster.host('A').chain;
    const body = { v: 1 as const, epoch: epoch(at + 1), term: term(1), prev, time: 0 };
    return { ballot: term(ballot), body: { ...body, change: admit(name), ...extra } };
  };

  /** Elects A in term 9 with the votes of B and C, which report these accepted entries. */
  function leaderBy(...reports: readonly (ReturnType<typeof accepted> | null)[]): Cluster {
    const cluster = leaderless('ABCDE');
    cluster.host('A').disk = { ...cluster.host('A').disk, term: term(8) };
    cluster.start('A');
    cluster.pass(700);
    cluster.tick('A');
    for (const name of 'BC') cluster.inject(name, 'A', preVoteReply(9, null, { epoch: epoch(8) }));
    cluster.inFlight.length = 0;
    const electors = [...'BC'];
    for (const [i, report] of reports.entries()) {
      const name = electors[i] ?? '';
      const signedVote = signed(cluster, name, { term: term(9) });
      cluster.inject(name, 'A', voteReply(9, signedVote, { accepted: report, epoch: epoch(8) }));
    }
    expect(cluster.role('A')).toBe('leader');
    return cluster;
  }
  const inherited = (cluster: Cluster) => {
    const state = cluster.state('A');
    return state.role === 'leader' ? state.inherited : undefined;
  };

  it.each([
    ['first', 5, 3],
    ['second', 3, 5],
  ])('is proposed again if it has the highest ballot: the %s', (which, first, second) => {
    const source = leaderless('ABCDE');
    const [x, y] = [accepted(source, 'X', first), accepted(source, 'Y', second)];
    const cluster = leaderBy(x, y);
    expect(inherited(cluster)).toBe(which === 'first' ? x : y);
  });

  it('is proposed again if only one voter reports it', () => {
    const source = leaderless('ABCDE');
    const x = accepted(source, 'X', 5);
    expect(inherited(leaderBy(x, null))).toBe(x);
    expect(inherited(leaderBy(null, x))).toBe(x);
    expect(inherited(leaderBy(null, null))).toBeNull();
  });

  it('is ignored if it is for another epoch or follows another entry', () => {
    const source = leaderless('ABCDE');
    const old = accepted(source, 'X', 5, { epoch: epoch(8) });
    const foreign = accepted(source, 'X', 5, { prev: GARBAGE });
    expect(inherited(leaderBy(old, foreign))).toBeNull();
  });

  it('is ignored if it breaks the membership rules, whatever its ballot', () => {
    const source = leaderless('ABCDE');
    const [valid, repeated] = [accepted(source, 'X', 3), accepted(source, 'B', 5)];
    expect(inherited(leaderBy(repeated, null))).toBeNull();
    expect(inherited(leaderBy(valid, repeated))).toBe(valid);
  });

  it('is proposed before any new change, with a new ballot', () => {
    const cluster = new Cluster({ voters: 'ABC' });
    cluster.elect('A');
    cluster.propose('A', 'w', admit('D'));
    const body = cluster.host('A').disk.accepted?.body;
    if (body === undefined) throw new Error('A signed nothing');
    cluster.kill('A');
    cluster.inFlight.length = 0;
    cluster.inject('A', 'B', proposal(1, body));
    cluster.close('A');
    cluster.run(0);
    cluster.propose('B', 'x', admit('E'));
    cluster.settle();
    expect(cluster.host('B').disk.accepted).toMatchObject({ ballot: 2 });
    const entries = cluster
      .effectsOf('B', 'append')
      .map(({ entry }) => cluster.toy.openEntry(entry));
    expect(entries[0]).toMatchObject({ body, ballot: 2 });
    expect(entries[0]?.hash).toEqual(cluster.toy.hash(body));
  });
});

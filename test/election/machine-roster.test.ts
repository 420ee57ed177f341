/** Tests how the election machine proposes, signs and certifies roster entries (Paxos). */
import { describe, expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { LIMITS } from '../../src/base/limits.ts';
import { wakeAt } from '../../src/election/machine/machine.ts';
import type { EntryBody } from '../../src/roster/entry.ts';
import { Cluster } from './harness.ts';
import {
  admit,
  beatReply,
  demote,
  epoch,
  peer,
  promote,
  proposal,
  proposeReply,
  remove,
  term,
} from './messages.ts';
import { GARBAGE, transcript } from './transcript.ts';

const three = (others = ''): Cluster => {
  const cluster = new Cluster({ voters: 'ABC', others });
  cluster.elect('A');
  return cluster;
};

const refusals = (cluster: Cluster, name = 'A'): readonly string[] =>
  cluster.effectsOf(name, 'refused').map(({ id, error }) => `${id} ${error.code}`);

const done = (cluster: Cluster, name = 'A'): readonly string[] =>
  cluster.effectsOf(name, 'done').map(({ id, epoch: at }) => `${id} @${at}`);

/** Returns the body of A's pending proposal. */
function pendingBody(cluster: Cluster): EntryBody {
  const body = cluster.host('A').disk.accepted?.body;
  if (body === undefined) throw new Error('A signed nothing');
  return body;
}

describe('a requested change', () => {
  it('is refused by a node that is not the leader', () => {
    const cluster = three();
    cluster.propose('B', 'w', admit('D'));
    expect(refusals(cluster, 'B')).toEqual(['w NOT_LEADER']);
  });

  it('is refused if it breaks the membership rules, and the next one proceeds', () => {
    const cluster = three();
    cluster.propose('A', 'again', admit('B'));
    cluster.propose('A', 'nobody', remove('X'));
    cluster.propose('A', 'good', admit('D'));
    cluster.settle();
    expect(refusals(cluster)).toEqual(['again CONFLICT', 'nobody NOT_FOUND']);
    expect(done(cluster)).toEqual(['good @5']);
  });

  it('is refused if an earlier one made it impossible', () => {
    const cluster = three();
    cluster.propose('A', 'one', admit('D'));
    cluster.propose('A', 'two', admit('D'));
    cluster.propose('A', 'three', admit('E'));
    cluster.settle();
    cluster.run(50);
    expect(refusals(cluster)).toEqual(['two CONFLICT']);
    expect(done(cluster)).toEqual(['one @5', 'three @6']);
  });

  it('is refused if too many are queued (P3)', () => {
    const cluster = three();
    for (let n = 0; n <= LIMITS.rosterQueue; n++) cluster.propose('A', `w${n}`, admit('D'));
    expect(refusals(cluster)).toEqual([]);
    cluster.propose('A', 'one too many', admit('D'));
    expect(refusals(cluster)).toEqual(['one too many BUSY']);
  });

  it('contains the invitation that it uses', () => {
    const cluster = three();
    const invitationId = new Uint8Array(16).fill(7);
    cluster.input('A', { type: 'propose', id: 'w', change: admit('D'), invitationId, time: 5 });
    expect(pendingBody(cluster)).toMatchObject({ invitationId, time: 5, term: 1, epoch: 5 });
  });

  it('contains the endorsements that came with it', () => {
    const cluster = three();
    const endorsements = [new Uint8Array(100).fill(7)];
    const { facts } = cluster.host('A').chain;
    cluster.host('A').override = { roster: { ...facts, check() {} } };
    cluster.input('A', { type: 'propose', id: 'w', change: admit('D'), endorsements, time: 5 });
    expect(pendingBody(cluster)).toMatchObject({ endorsements });
  });

  it('stops the machine if checking it throws an unexpected error', () => {
    const cluster = three();
    const bug = new TypeError('out of order');
    const check = () => {
      throw bug;
    };
    cluster.host('A').override = { roster: { ...cluster.host('A').chain.facts, check } };
    expect(() => cluster.propose('A', 'w', admit('D'))).toThrow(bug);
  });
});

describe('an abandoned request', () => {
  it('is dropped if it was not proposed yet', () => {
    const cluster = three();
    cluster.propose('A', 'one', admit('D'));
    cluster.propose('A', 'two', admit('E'));
    cluster.input('A', { type: 'abandon', id: 'two' });
    cluster.run(200);
    expect(done(cluster)).toEqual(['one @5']);
    expect(cluster.epochs()).toBe('A5 B5 C5');
  });

  it('is still completed if it was already signed', () => {
    const cluster = three();
    cluster.propose('A', 'one', admit('D'));
    cluster.input('A', { type: 'abandon', id: 'one' });
    cluster.settle();
    expect(cluster.epochs()).toBe('A5 B5 C5');
    expect([...done(cluster), ...refusals(cluster)]).toEqual([]);
  });

  it('gets no response when leadership is lost', () => {
    const cluster = three();
    cluster.propose('A', 'one', admit('D'));
    cluster.input('A', { type: 'abandon', id: 'one' });
    cluster.inject('B', 'A', beatReply(9, 0));
    cluster.input('A', { type: 'abandon', id: 'one' });
    expect(refusals(cluster)).toEqual([]);
  });
});

describe('a signature for a proposal', () => {
  /** Returns a cluster in which A has sent a proposal that nobody has received yet. */
  function asking(): { readonly cluster: Cluster; readonly body: EntryBody; hash: Uint8Array } {
    const cluster = three('D');
    cluster.propose('A', 'w', admit('E'));
    cluster.inFlight.length = 0;
    cluster.takeTranscript();
    const body = pendingBody(cluster);
    return { cluster, body, hash: cluster.toy.hash(body) };
  }

  it.each([
    ['that is malformed', () => GARBAGE, 'no signature'],
    [
      'of another voter',
      (c: Cluster, body: EntryBody) => c.toy.sign(peer('C'), body, term(1)),
      'the response from B is signed by C',
    ],
    [
      'under another ballot',
      (c: Cluster, body: EntryBody) => c.toy.sign(peer('B'), body, term(2)),
      'a signature under another ballot',
    ],
    [
      'over another entry',
      (c: Cluster, body: EntryBody) => c.toy.sign(peer('B'), { ...body, time: 1 }, term(1)),
      'a signature over another body',
    ],
  ])('%s does not count', (_, make, reason) => {
    const { cluster, body, hash } = asking();
    cluster.inject('B', 'A', proposeReply(1, hash, make(cluster, body)));
    expect(cluster.takeTranscript()[1]).toBe(`A: ignores propose-reply of B: ${reason}`);
    expect(cluster.effectsOf('A', 'append')).toEqual([]);
  });

  it('does not count from a member that is not a voter', () => {
    const { cluster, body, hash } = asking();
    cluster.inject('D', 'A', proposeReply(1, hash, cluster.toy.sign(peer('D'), body, term(1))));
    expect(cluster.takeTranscript()[1]).toBe(
      'A: ignores propose-reply of D: D signed a membership change but is not a voter',
    );
    expect(cluster.effectsOf('A', 'append')).toEqual([]);
  });

  it('counts once, and only for the pending proposal in its term', () => {
    const cluster = new Cluster({ voters: 'ABCDE' });
    cluster.elect('A');
    cluster.propose('A', 'w', admit('F'));
    cluster.inFlight.length = 0;
    const body = pendingBody(cluster);
    const hash = cluster.toy.hash(body);
    const eight = { epoch: epoch(8) };
    const sign = (name: string) => cluster.toy.sign(peer(name), body, term(1));
    const signatures = () => {
      const state = cluster.state('A');
      return state.role === 'leader' ? state.proposal?.signatures.size : undefined;
    };
    cluster.inject('B', 'A', proposeReply(1, hash, sign('B'), eight));
    cluster.inject('B', 'A', proposeReply(1, hash, sign('B'), eight));
    cluster.inject('C', 'A', proposeReply(0, hash, sign('C'), eight));
    cluster.inject('C', 'A', proposeReply(1, GARBAGE, sign('C'), eight));
    cluster.inject('C', 'A', proposeReply(1, hash, null, eight));
    expect(signatures()).toBe(2);
    cluster.inject('C', 'B', proposeReply(1, hash, sign('C'), eight));
    cluster.inject('C', 'A', proposeReply(1, hash, sign('C'), eight));
    expect(done(cluster)).toEqual(['w @9']);
    const late = cluster.state('A');
    cluster.inject('D', 'A', proposeReply(1, hash, sign('D'), eight));
    expect(cluster.state('A')).toBe(late);
  });

  it('is ignored while the certified entry is being stored', () => {
    const { cluster, body, hash } = asking();
    const state = cluster.state('A');
    if (state.role !== 'leader' || state.proposal === null) throw new Error('no pending proposal');
    cluster.host('A').state = { ...state, proposal: { ...state.proposal, certified: true } };
    const before = cluster.state('A');
    cluster.inject('B', 'A', proposeReply(1, hash, cluster.toy.sign(peer('B'), body, term(1))));
    cluster.pass(50);
    expect(cluster.state('A')).toBe(before);
    cluster.tick('A');
    expect(cluster.inFlight.map(({ message }) => message?.type)).not.toContain('propose');
  });

  it('that is refused with a higher term deposes the leader', () => {
    const { cluster, hash } = asking();
    cluster.inject('B', 'A', proposeReply(8, hash, null));
    expect(refusals(cluster)).toEqual(['w LEADERSHIP_LOST']);
    expect(cluster.host('A').disk.term).toBe(8);
  });

  it('that a voter with a newer roster refuses makes the leader fetch that roster', () => {
    const { cluster, hash } = asking();
    cluster.inject('B', 'A', proposeReply(1, hash, null, { epoch: epoch(6) }));
    expect(cluster.effectsOf('A', 'exchange')).toEqual([{ type: 'exchange', with: 'B' }]);
  });

  it('stops the machine if checking it throws an unexpected error', () => {
    const { cluster, hash } = asking();
    const bug = new TypeError('out of order');
    const openSignature = () => {
      throw bug;
    };
    const crypto = { ...cluster.toy.cryptoOf(peer('A')), openSignature };
    cluster.host('A').override = { crypto };
    expect(() => cluster.inject('B', 'A', proposeReply(1, hash, GARBAGE))).toThrow(bug);
  });
});

describe('a voter that receives a proposal signs', () => {
  const bodyAt = (cluster: Cluster, extra: Partial<EntryBody> = {}): EntryBody => ({
    v: 1,
    epoch: epoch(5),
    term: term(1),
    prev: cluster.host('B').chain.hash,
    change: admit('D'),
    time: 0,
    ...extra,
  });
  const signed = (cluster: Cluster, name = 'B'): boolean => {
    const response = cluster.takeReply(name);
    return response.type === 'propose-reply' && response.signature !== null;
  };

  it('the same entry again, without storing it twice', () => {
    const cluster = three();
    const before = cluster.effectsOf('B', 'persist').length;
    cluster.inject('A', 'B', proposal(1, bodyAt(cluster)));
    const first = cluster.takeReply('B');
    cluster.inject('A', 'B', proposal(1, bodyAt(cluster)));
    expect(cluster.takeReply('B')).toEqual(first);
    expect(cluster.effectsOf('B', 'persist')).toHaveLength(before + 1);
  });

  it('only one entry per epoch and term (E8), even after a restart', () => {
    const cluster = three();
    cluster.host('B').diesBefore = 'send';
    cluster.inject('A', 'B', proposal(1, bodyAt(cluster)));
    cluster.start('B');
    cluster.takeTranscript();
    cluster.inject('A', 'B', proposal(1, bodyAt(cluster, { time: 1 })));
    expect(signed(cluster)).toBe(false);
    expect(cluster.takeTranscript()).toContain(
      'B: ignores propose of A: this host has already signed a different entry',
    );
    expect(cluster.host('B').disk.accepted?.body.time).toBe(0);
  });

  it('another entry in a higher term', () => {
    const cluster = three();
    cluster.inject('A', 'B', proposal(1, bodyAt(cluster)));
    cluster.inject('C', 'B', proposal(2, bodyAt(cluster, { term: term(2), change: admit('E') })));
    expect(signed(cluster)).toBe(true);
    expect(cluster.host('B').disk.accepted).toMatchObject({ ballot: 2, body: { term: 2 } });
  });

  it.each([
    [
      'of a later epoch',
      { epoch: epoch(6) },
      'the entry has epoch 6, but the roster is at epoch 4',
    ],
    [
      'of an epoch that it has',
      { epoch: epoch(4) },
      'the entry has epoch 4, but the roster is at epoch 4',
    ],
    ['after another head', { prev: GARBAGE }, "the entry does not extend this host's roster"],
    ['is from a future term', { term: term(2) }, 'the entry has term 2, but the current term is 1'],
    ['against the rules', { change: admit('A') }, 'A is already a member of the cluster'],
  ])('no entry that %s', (_, wrong, reason) => {
    const cluster = three();
    cluster.inject('A', 'B', proposal(1, bodyAt(cluster, wrong)));
    expect(signed(cluster)).toBe(false);
    expect(cluster.takeTranscript()).toContain(`B: ignores propose of A: ${reason}`);
    expect(cluster.host('B').disk.accepted).toBeNull();
  });

  it("no entry with a term below the roster's, which no host could append", () => {
    const cluster = three();
    cluster.propose('A', 'w', admit('D'));
    cluster.settle();
    const next = { epoch: epoch(6), prev: cluster.host('B').chain.hash, change: admit('E') };
    cluster.inject('A', 'B', proposal(1, bodyAt(cluster, { ...next, term: term(0) })));
    expect(signed(cluster)).toBe(false);
    cluster.inject('A', 'B', proposal(1, bodyAt(cluster, { ...next, term: term(1) })));
    expect(signed(cluster)).toBe(true);
  });

  it('nothing if it is no longer a voter', () => {
    const cluster = three('D');
    const prev = cluster.host('D').chain.hash;
    cluster.inject('A', 'D', proposal(1, bodyAt(cluster, { prev, change: admit('E') })));
    expect(signed(cluster, 'D')).toBe(false);
  });

  it('nothing if checking the change throws an unexpected error', () => {
    const cluster = three();
    const bug = new TypeError('out of order');
    const check = () => {
      throw bug;
    };
    cluster.host('B').override = { roster: { ...cluster.host('B').chain.facts, check } };
    expect(() => cluster.inject('A', 'B', proposal(1, bodyAt(cluster)))).toThrow(bug);
  });
});

describe('an entry that the leader cannot store', () => {
  it('deposes the leader, because another voter’s disk may work', () => {
    const cluster = three();
    cluster.host('A').appendError = new BzzzError('DISK_FAILED', 'no space');
    cluster.propose('A', 'w', admit('D'));
    cluster.settle();
    expect(refusals(cluster)).toEqual(['w DISK_FAILED']);
    expect(cluster.role('A')).toBe('follower');
    cluster.run(700);
    expect(cluster.role('B')).toBe('leader');
    expect(cluster.epochs()).toBe('A4 B5 C5');
  });

  it('deposes the leader without a refusal if no caller is waiting', () => {
    const cluster = three();
    cluster.host('A').appendError = new BzzzError('DISK_FAILED', 'no space');
    cluster.propose('A', 'w', admit('D'));
    cluster.input('A', { type: 'abandon', id: 'w' });
    cluster.settle();
    expect(refusals(cluster)).toEqual([]);
    expect(cluster.role('A')).toBe('follower');
  });

  it('makes a sole voter wait before its next campaign', () => {
    const cluster = new Cluster({ voters: 'A' });
    cluster.start();
    cluster.tick('A');
    cluster.host('A').appendError = new BzzzError('DISK_FAILED', 'no space');
    cluster.propose('A', 'w', admit('D'));
    expect(cluster.role('A')).toBe('follower');
    expect(wakeAt(cluster.state('A'))).toBeGreaterThanOrEqual(cluster.now + 500);
  });

  it('does not affect a follower, or a leader with another proposal', () => {
    const cluster = three();
    const error = new BzzzError('BAD_MESSAGE', 'no entry');
    const [follower, leader] = [cluster.state('B'), cluster.state('A')];
    cluster.input('B', { type: 'append-failed', error });
    cluster.input('A', { type: 'append-failed', error });
    expect(cluster.state('B')).toBe(follower);
    expect(cluster.state('A')).toBe(leader);
  });
});

describe('certified entries from other nodes', () => {
  it('are appended by all nodes, and raise their terms', () => {
    const cluster = three();
    const { chain } = cluster.host('B');
    const entry = cluster.toy.grow(chain, admit('D')).bytes;
    if (entry === null) throw new Error('no entry');
    cluster.inject('C', 'B', { type: 'entry', term: term(3), entry });
    expect(cluster.host('B').chain.epoch).toBe(5);
    expect(cluster.host('B').disk.term).toBe(3);
  });

  it('complete a request for the same entry', () => {
    const cluster = three();
    cluster.propose('A', 'w', admit('D'));
    const body = pendingBody(cluster);
    const by = ['A', 'B'].map((name) => cluster.toy.sign(peer(name), body, term(1)));
    const entry = cluster.toy.assemble(body, term(1), by);
    cluster.inject('B', 'A', { type: 'entry', term: term(1), entry });
    expect(done(cluster)).toEqual(['w @5']);
  });

  it('cause a request for a different entry of that epoch to be refused', () => {
    const cluster = three();
    cluster.propose('A', 'w', admit('D'));
    cluster.host('A').chain = cluster.toy.grow(cluster.host('A').chain, admit('E'));
    cluster.input('A', { type: 'roster' });
    expect(refusals(cluster)).toEqual(['w LEADERSHIP_LOST']);
  });

  it('complete a request of an earlier epoch only if it was certified', () => {
    for (const certified of [true, false]) {
      const cluster = three();
      cluster.propose('A', 'w', admit('D'));
      const state = cluster.state('A');
      if (state.role !== 'leader' || state.proposal === null) throw new Error('no proposal');
      cluster.host('A').state = { ...state, proposal: { ...state.proposal, certified } };
      const grown = cluster.toy.grow(cluster.host('A').chain, admit('D'));
      cluster.host('A').chain = cluster.toy.grow(grown, admit('E'));
      cluster.input('A', { type: 'roster' });
      expect(done(cluster)).toEqual(certified ? ['w @5'] : []);
      expect(refusals(cluster)).toEqual(certified ? [] : ['w LEADERSHIP_LOST']);
    }
  });

  it('are not proposed again by a leader that signed one for that epoch and term', () => {
    const cluster = three();
    cluster.propose('A', 'w', admit('D'));
    const state = cluster.state('A');
    if (state.role !== 'leader') throw new Error('A does not lead');
    // Drop the proposal from memory. The hard state still has it.
    cluster.host('A').state = { ...state, proposal: null };
    cluster.propose('A', 'x', admit('E'));
    cluster.run(200);
    expect(pendingBody(cluster).change).toEqual(admit('D'));
  });
});

describe('consecutive changes', () => {
  it('may promote one voter and demote another', () => {
    const cluster = three('D');
    cluster.propose('A', 'up', promote('D'));
    cluster.propose('A', 'down', demote('B'));
    cluster.run(100);
    expect(done(cluster)).toEqual(['up @6', 'down @7']);
    expect(cluster.host('C').chain.facts.voters).toEqual(['A', 'C', 'D']);
    expect(cluster.leaders()).toBe('A:A1 B:A1 C:A1 D:A1');
  });

  it('are each signed by the voters of the previous epoch', () => {
    const cluster = new Cluster({ voters: 'AB', others: 'C' });
    cluster.elect('A');
    cluster.propose('A', 'up', promote('C'));
    cluster.propose('A', 'down', demote('B'));
    cluster.run(100);
    cluster.takeTranscript();
    cluster.kill('B');
    cluster.propose('A', 'more', admit('D'));
    cluster.settle();
    expect(cluster.takeTranscript().filter((line) => line.includes('appends'))).toEqual(transcript`
      A: appends +D @6 in 1 by A,C
      C: appends +D @6 in 1 by A,C
    `);
  });
});

describe('a host that fetches missing entries', () => {
  it('keeps its leader if the entries are older than the election', () => {
    const cluster = new Cluster({ voters: 'ABCD' });
    cluster.elect('A');
    cluster.cut('ABD', 'C');
    cluster.propose('A', 'down', demote('B'));
    cluster.settle();
    cluster.propose('A', 'up', promote('B'));
    cluster.settle();
    cluster.input('A', { type: 'transfer', id: 't', to: peer('B'), force: true });
    cluster.run(60);
    expect([cluster.role('B'), cluster.epochs()]).toEqual(['leader', 'A8 B8 C6 D8']);
    cluster.inFlight.length = 0;
    cluster.heal();
    cluster.pass(50);
    cluster.tick('B');
    cluster.deliver('B>C beat');
    cluster.deliver('C>B beat-reply');
    cluster.deliver('B>C entry');
    expect([cluster.epochs(), cluster.leaders()]).toEqual(['A8 B8 C7 D8', 'A:B2 B:B2 C:B2 D:B2']);
    expect(wakeAt(cluster.state('C')) - cluster.now).toBeGreaterThanOrEqual(500);
  });
});

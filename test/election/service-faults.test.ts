/** Tests how the election service handles faulty peers, disks and callers, in virtual time. */
import { afterEach, expect, it, vi } from 'vitest';
import type { Term } from '../../src/base/brands.ts';
import { encode } from '../../src/base/codec.ts';
import { LIMITS } from '../../src/base/limits.ts';
import type { KeyValue, Signer } from '../../src/base/ports.ts';
import { sentenceOf } from '../../src/base/warning.ts';
import { LEADER_TOPICS, leaderWire } from '../../src/election/leader-wire.ts';
import type { Message } from '../../src/election/machine/types.ts';
import { signVote } from '../../src/election/machine/vote.ts';
import { certifyElection } from '../../src/election/record/certificate.ts';
import { ELECTION_TOPIC, encodeMessage } from '../../src/election/wire.ts';
import { ada, ben, cyd, dov, fay, loggedLines } from '../roster/support.ts';
import { admit, ElectionLab, type LabNode, sleep, until } from './service-lab.ts';

let lab: ElectionLab;
afterEach(() => lab.stop());

function send(from: Signer, to: LabNode, message: Message): void {
  const body = encodeMessage(message);
  lab.net.inject({ from: from.peerId, to: to.peerId, topic: ELECTION_TOPIC, body });
}

it('warns about a voter that sends a term above the ceiling for ten seconds', async () => {
  lab = new ElectionLab(3);
  await lab.start(2);
  const leader = await lab.leader();
  const { term } = leader.election;
  const { term: rosterTerm, epoch } = leader.roster.view;
  const claim = {
    type: 'beat-reply',
    term: (LIMITS.term - 1) as Term,
    round: 1,
    rosterTerm,
    epoch,
  } as const;
  for (let second = 0; second < 12; second++) {
    if (second < 10) expect(leader.election.warnings()).toEqual([]);
    send(cyd, leader, claim);
    await sleep(1_000);
  }
  expect(leader.election.warnings().map(sentenceOf)).toEqual([
    expect.stringContaining(`demote ${cyd.peerId}`),
  ]);
  expect(leader.election.term).toBe(term);
  await sleep(10_000);
  expect(leader.election.warnings()).toEqual([]);
});

it('catches up with an honest voter that a faulty one has pushed far ahead', async () => {
  lab = new ElectionLab(3);
  await lab.start(3);
  const leader = await lab.leader();
  const victim = await lab.follower();
  const liar = [ada, ben, cyd].find(
    ({ peerId }) => ![leader.peerId, victim.peerId].includes(peerId),
  );
  const { term: rosterTerm, epoch } = leader.roster.view;
  const { term } = leader.election;
  const far = term + 3 * LIMITS.termStep;
  for (let next = term + LIMITS.termStep; next <= far; next += LIMITS.termStep)
    send(liar as Signer, victim, {
      type: 'beat-reply',
      term: next as Term,
      round: 1,
      rosterTerm,
      epoch,
    });
  await sleep(5_000);
  expect([leader.election.term, victim.election.term]).toEqual([term, far]);
  await until('all are in one term', () => lab.living.every(({ election }) => election.term > far));
  await lab.leader();
  expect(leader.election.warnings()).toEqual([]);
});

it('reports a voter that votes twice in one term, even if the proof cannot be stored', async () => {
  lab = new ElectionLab(5);
  const { lines, logger: log } = loggedLines();
  const store = (inner: KeyValue): KeyValue => ({
    ...inner,
    sub: (name) =>
      name === 'evidence'
        ? { ...inner.sub(name), put: () => Promise.reject(new Error('EIO')) }
        : inner.sub(name),
  });
  const node = await lab.make(ada, { store, log });
  const { clusterId, term: rosterTerm, epoch } = node.roster.view;
  const term = (Math.max(rosterTerm, node.election.term) + 1) as Term;
  const vote = (voter: Signer, { peerId: candidate }: Signer): Uint8Array =>
    signVote(clusterId, voter, { term, epoch, candidate });
  const votesForBen = [ben, cyd, dov].map((voter) => vote(voter, ben));
  const certificate = certifyElection(node.roster.chain, {
    term,
    epoch,
    leader: ben.peerId,
    votes: votesForBen,
  });
  lab.net
    .join(ben.peerId)
    .direct.handle(LEADER_TOPICS.certificate, async () =>
      leaderWire.certificate.encode({ certificate }),
    );
  await node.election.start();
  await until('ada asks for pre-votes', () => lab.net.frames.length > 0);
  const position = { rosterTerm, epoch };
  for (const voter of [cyd, dov]) {
    send(voter, node, { type: 'pre-vote-reply', term, refusal: null, ...position });
  }
  await until('ada is a candidate', () => node.election.term === term);
  const granted = { type: 'vote-reply', term, refusal: null, accepted: null, ...position } as const;
  send(cyd, node, { ...granted, vote: vote(cyd, ada) });
  // Ben wins the same term, and his certificate contains cyd's other vote.
  send(ben, node, { type: 'beat', term, round: 1, ...position });
  await until('there is evidence', () => node.election.evidence().length > 0);
  expect(node.election.evidence()).toEqual([
    { voter: cyd.peerId, votes: [vote(cyd, ada), vote(cyd, ben)] },
  ]);
  expect(node.events.map(({ kind }) => kind)).toContain('election.equivocation');
  expect(lines.join('\n')).toContain('failed to store evidence of a double vote');
});

it('makes a leader that cannot store a certified entry step down', async () => {
  lab = new ElectionLab(3);
  await lab.start(3);
  const leader = await lab.leader();
  const { term } = leader.election;
  vi.spyOn(leader.roster, 'extend').mockRejectedValueOnce(new Error('EIO'));
  await expect(leader.election.propose(admit(fay))).rejects.toThrow('EIO');
  expect(await lab.leader(lab.living, term)).not.toBe(leader);
});

it('lets a non-voter with a corrupted term return to the term of the leader', async () => {
  lab = new ElectionLab(3, 4);
  await lab.start(3);
  const leader = await lab.leader();
  const store = (inner: KeyValue): KeyValue => {
    void inner.put('hard', encode({ v: 2, term: 1_000, votedFor: null, accepted: null }));
    return inner;
  };
  const observer = await lab.make(dov, { store });
  expect(observer.election.term).toBe(1_000);
  await observer.election.start();
  expect(await lab.leader()).toBe(leader);
  expect(observer.election.term).toBe(leader.election.term);
});

it('rejects a request for the leader that reaches a follower', async () => {
  lab = new ElectionLab(3);
  await lab.start(2);
  const leader = await lab.leader();
  const follower = await lab.follower();
  const { direct } = lab.net.join(cyd.peerId);
  await expect(
    direct.request(follower.peerId, LEADER_TOPICS.stepDown, new Uint8Array()),
  ).rejects.toMatchObject({ code: 'NOT_LEADER', why: expect.stringContaining(leader.peerId) });
});

it('logs the error of a leader listener and still calls the others', async () => {
  lab = new ElectionLab(1);
  const { lines, logger: log } = loggedLines();
  const { election } = await lab.make(ada, { log });
  const listener = vi.fn();
  election.onLeader(() => {
    throw new Error('broken listener');
  });
  election.onLeader(listener);
  await election.start();
  await lab.leader();
  expect(listener.mock.calls).toEqual([[{ leader: ada.peerId, term: election.term }]]);
  expect(lines.join('\n')).toContain('leader change listener failed');
});

it('reports the election as failed if emitting an event throws', async () => {
  lab = new ElectionLab(1);
  const { election, events } = await lab.make(ada);
  vi.spyOn(events, 'push').mockImplementation((event) => {
    if (event?.kind === 'leader.changed') throw new Error('no event log');
    return 0;
  });
  expect(election.failures()).toEqual([]);
  await election.start();
  await until('the election has failed', () => election.health().status === 'failed');
  expect(election.health().reason).toContain('no event log');
  expect(election.failures()).toMatchObject([
    { id: 'election-stopped', text: expect.stringContaining('no event log') },
  ]);
  expect(election.isLeader).toBe(false);
});

it('states an upper bound for requests that covers the change timeout', async () => {
  lab = new ElectionLab(1);
  const { election } = await lab.make(ada, { changeTimeoutMs: 7_000 });
  expect(election.longestRequestMs).toBe(7_000 + LIMITS.directRequestMs);
});

/** Tests elections and roster changes among several election services, in virtual time. */
import { afterEach, describe, expect, it } from 'vitest';
import { millis, type PeerId, type Term } from '../../src/base/brands.ts';
import { encode } from '../../src/base/codec.ts';
import type { KeyValue } from '../../src/base/ports.ts';
import { LEADER_TOPICS, leaderWire } from '../../src/election/leader-wire.ts';
import { TERM_MARGIN } from '../../src/election/legacy.ts';
import { verifyLeaderCertificate } from '../../src/election/record/certificate.ts';
import { ELECTION_TOPIC, encodeMessage } from '../../src/election/wire.ts';
import type { Change } from '../../src/roster/entry.ts';
import { fay, gus, hal, promote } from '../roster/support.ts';

import {
  admit,
  ElectionLab,
  type LabNode,
  type LabSettings,
  now,
  SIGNERS,
  sleep,
  until,
} from './service-lab.ts';

let lab: ElectionLab;
const term = (n: number): Term => n as Term;
/** A long election timeout, to show that something happens without waiting for it. */
const SLOW = { timeoutMs: millis(2_000) };

afterEach(() => lab.stop());

async function started(voters: number, settings: LabSettings = {}, members = voters) {
  lab = new ElectionLab(voters, members);
  return lab.start(members, settings);
}

/** Counts how often each peer was admitted in a node's chain. */
const admissions = (node: LabNode): Map<PeerId, number> => {
  const counts = new Map<PeerId, number>();
  for (const { entry } of node.roster.chain.links) {
    const { change } = entry.body;
    if (change.kind === 'admit') counts.set(change.peer, (counts.get(change.peer) ?? 0) + 1);
  }
  return counts;
};

const kinds = (node: LabNode): readonly string[] => node.events.map(({ kind }) => kind);

describe('an election', () => {
  it('elects one of three voters, and all of them get its certificate', async () => {
    const nodes = await started(3);
    const leader = await lab.leader();
    await until('all have the proof', () =>
      nodes.every((node) => node.election.leader()?.certificate !== undefined),
    );
    for (const node of nodes) {
      const known = node.election.leader();
      expect(known?.votes.length).toBe(2);
      const proof = verifyLeaderCertificate(
        known?.certificate ?? new Uint8Array(),
        node.roster.chain,
      );
      expect(proof).toMatchObject({ leader: leader.peerId, term: known?.term });
      expect(node.election.health()).toEqual({ status: 'healthy' });
      expect(node.election.term).toBe(known?.term);
      expect(node.election.history()[0]).toMatchObject({ leader: leader.peerId, until: null });
      expect(node.hookCalls).toEqual(node === leader ? [`start ${known?.term}`] : []);
      expect(kinds(node)).toContain('leader.changed');
    }
    expect(kinds(leader)).toContain('leader.elected');
    expect(nodes.filter((node) => node.election.isLeader)).toHaveLength(1);
  });

  it('makes a founder the leader immediately, so that it can add voters', async () => {
    const [ada, ben] = await started(1, {}, 3);
    await until('it leads', () => ada?.election.isLeader === true, 200);
    for (const node of lab.nodes.slice(1)) await ada?.roster.propose(promote(node));
    await lab.agreed();
    expect(ben?.roster.view.voters).toHaveLength(3);
    await lab.kill(ada as LabNode);
    const next = await lab.leader();
    await next.roster.propose(admit(fay));
    await lab.agreed();
  });

  it('soon finds a new leader when the leader is killed', async () => {
    await started(3, { timing: SLOW });
    const first = await lab.leader();
    const before = first.election.term;
    await lab.kill(first);
    const at = now();
    const next = await lab.leader(lab.living, before);
    // This is well below the timeout, because the closed stream reveals the failure.
    expect(now() - at).toBeLessThan(1_200);
    expect(next.election.term).toBeGreaterThan(before);
    expect(next.election.history()[0]?.trigger).toBe('closed');
    const follower = lab.living.find((node) => node !== next);
    await until(
      'the leader has reported the trigger',
      () => follower?.election.history()[0]?.reported === 'closed',
    );
    expect(kinds(next)).toContain('leader.lost');
    await next.election.propose(admit(fay));
    await lab.agreed();
  });

  it('finds a new leader after a partition, and the old one follows it afterwards', async () => {
    const nodes = await started(3);
    const old = await lab.leader();
    const others = nodes.filter((node) => node !== old);
    for (const other of others) lab.net.cut(old.peerId, other.peerId);
    const next = await lab.leader(others, old.election.term);
    await until('the old one stepped down (E4)', () => !old.election.isLeader);
    expect(old.hookCalls.at(-1)).toMatch(/^stop/);
    expect(old.election.health().reason).toMatch(/no leader for \d+ s/);
    for (const other of others) lab.net.cut(old.peerId, other.peerId, false);
    expect(await lab.leader()).toBe(next);
  });

  it('does not take place without a fault (E7)', async () => {
    const nodes = await started(3, { timing: { timeoutMs: millis(300) } });
    const leader = await lab.leader();
    const { term: before } = leader.election;
    await sleep(2_000);
    expect(nodes.map((node) => node.election.term)).toEqual(nodes.map(() => before));
    expect(await lab.leader()).toBe(leader);
  });

  it('succeeds after an older version stored an impossibly high term', async () => {
    const corrupted = (store: KeyValue): KeyValue => {
      const hard = { v: 2, term: Number.MAX_SAFE_INTEGER, votedFor: null, accepted: null };
      void store.put('hard', encode(hard));
      return store;
    };
    await started(3, { store: corrupted }, 4);
    const leader = await lab.leader();
    expect(leader.election.term).toBeLessThan(2 * TERM_MARGIN);
    await leader.election.propose(admit(fay));
    await lab.agreed();
  });

  it('in a much higher term is accepted with its certificate', async () => {
    const far = 2 ** 40;
    const ahead = (store: KeyValue): KeyValue => {
      void store.put('hard', encode({ v: 2, term: far, votedFor: null, accepted: null }));
      return store;
    };
    lab = new ElectionLab(3);
    for (const signer of SIGNERS.slice(0, 2)) await lab.make(signer, { store: ahead });
    await Promise.all(lab.nodes.map((node) => node.election.start()));
    const leader = await lab.leader();
    expect(leader.election.term).toBeGreaterThan(far);
    // Its timeout is too long for it to campaign, so only the certificate can move it to that term.
    const late = await lab.make(SIGNERS[2], { timing: { timeoutMs: millis(600_000) } });
    await late.election.start();
    expect(await lab.leader()).toBe(leader);
  });

  it('is not disturbed by an observer that claims the highest term', async () => {
    const nodes = await started(3, { timing: SLOW }, 4);
    const leader = await lab.leader();
    const { term: before } = leader.election;
    const observer = nodes[3]!;
    const position = { rosterTerm: term(0), epoch: observer.roster.view.epoch };
    const claim = { type: 'beat-reply', term: term(Number.MAX_SAFE_INTEGER), round: 1 } as const;
    for (const node of nodes.slice(0, 3)) {
      const body = encodeMessage({ ...claim, ...position });
      lab.net.inject({ from: observer.peerId, to: node.peerId, topic: ELECTION_TOPIC, body });
    }
    await leader.election.propose({ kind: 'remove', peer: observer.peerId, reason: 'removed' });
    expect(leader.election.term).toBe(before);
  });

  it('keeps its term across a restart, and no voter votes twice in it', async () => {
    await started(3);
    const first = await lab.leader();
    const follower = await lab.follower();
    const { term: before } = follower.election;
    await lab.kill(follower);
    const again = await lab.make(follower.signer);
    expect(again.election.term).toBe(before);
    expect(again.election.history()[0]).toMatchObject({ leader: first.peerId, term: before });
    await again.election.start();
    expect(await lab.leader()).toBe(first);
    expect(first.election.term).toBe(before);
  });

  it('works without a node whose disk fails', async () => {
    let failing: PeerId | undefined;
    lab = new ElectionLab(3);
    const failed = (): Promise<void> => Promise.reject(new Error('EIO'));
    for (const signer of SIGNERS.slice(0, 3)) {
      const store = (inner: KeyValue): KeyValue => ({
        ...inner,
        put: (...write) => (signer.peerId === failing ? failed() : inner.put(...write)),
      });
      await lab.make(signer, { store });
    }
    await Promise.all(lab.nodes.map((node) => node.election.start()));
    const old = await lab.leader();
    failing = old.peerId;
    const lost = old.election.propose(admit(fay));
    await expect(lost).rejects.toMatchObject({ why: 'EIO' });
    expect(old.election.health()).toEqual({
      status: 'failed',
      reason: 'stopped after an error (EIO); restart the daemon',
    });
    expect(old.hookCalls.at(-1)).toMatch(/^stop/);
    const next = await lab.leader(
      lab.living.filter((node) => node !== old),
      old.election.term,
    );
    await next.election.propose(admit(fay));
  });
});

describe('a roster change', () => {
  it('can be made by any voter, which has the new entry afterwards', async () => {
    const nodes = await started(3);
    await lab.leader();
    const wanted = [fay, gus, hal];
    for (const [i, node] of nodes.entries()) {
      const signer = wanted[i] ?? fay;
      const epoch = await node.election.propose(admit(signer));
      expect(node.roster.view.epoch).toBeGreaterThanOrEqual(epoch);
      expect(node.roster.chain.links[epoch - 1]?.entry.body.change).toEqual(admit(signer));
    }
    await lab.agreed();
  });

  it('is refused if it breaks the membership rules, on the leader and on a follower', async () => {
    await started(3);
    const leader = await lab.leader();
    const follower = await lab.follower();
    for (const node of [leader, follower]) {
      const change = { kind: 'promote', peer: follower.peerId } as const;
      await expect(node.election.propose(change)).rejects.toMatchObject({ code: 'CONFLICT' });
      const demote = { kind: 'demote', peer: fay.peerId } as const;
      await expect(node.election.propose(demote)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    }
  });

  it('can be made by voters only, except that a member may remove itself', async () => {
    const nodes = await started(3, {}, 5);
    await lab.leader();
    const [, , , dov, eve] = nodes;
    if (dov === undefined || eve === undefined) throw new Error('five nodes');
    const remove = (node: LabNode): Change => ({
      kind: 'remove',
      peer: node.peerId,
      reason: 'left',
    });
    await expect(dov.election.propose(admit(fay))).rejects.toMatchObject({ code: 'NOT_A_VOTER' });
    await expect(dov.election.propose(remove(eve))).rejects.toMatchObject({ code: 'NOT_A_VOTER' });
    const leader = await lab.leader();
    const forged = leaderWire.propose.encode({
      change: remove(eve),
      invitationId: null,
      have: dov.roster.view.epoch,
      waitMs: 100,
    });
    const { direct } = lab.net.join(dov.peerId);
    await expect(
      direct.request(leader.peerId, LEADER_TOPICS.propose, forged),
    ).rejects.toMatchObject({ code: 'NOT_A_VOTER' });
    await eve.election.propose(remove(eve));
    await until('it is gone', () => leader.roster.view.statusOf(eve.peerId) === 'removed');
  });

  it('is refused if it has an invitation but admits nobody, and the leader keeps working', async () => {
    const [, , , dov] = await started(3, {}, 4);
    if (dov === undefined) throw new Error('four nodes');
    const leader = await lab.leader();
    const leave: Change = { kind: 'remove', peer: dov.peerId, reason: 'left' };
    await expect(dov.election.propose(leave, new Uint8Array(16))).rejects.toMatchObject({
      code: 'BAD_MESSAGE',
    });
    await leader.election.propose(leave);
    expect(leader.roster.view.statusOf(dov.peerId)).toBe('removed');
  });

  it('is made once by the next leader if the first one dies', async () => {
    const nodes = await started(5);
    const first = await lab.leader();
    const others = nodes.filter((node) => node !== first);
    const work = others.flatMap((node, i) =>
      [fay, gus, hal]
        .slice(0, i === 0 ? 3 : 0)
        .map((signer) => node.election.propose(admit(signer))),
    );
    await sleep(1);
    await lab.kill(first);
    const epochs = await Promise.all(work);
    expect(new Set(epochs).size).toBe(3);
    await lab.agreed();
    for (const node of lab.living) {
      const counts = admissions(node);
      for (const signer of [fay, gus, hal]) expect(counts.get(signer.peerId)).toBe(1);
    }
  });

  it('is made once if two nodes request it', async () => {
    const nodes = await started(3);
    await lab.leader();
    const outcomes = await Promise.allSettled(nodes.map((n) => n.election.propose(admit(fay))));
    const failed = outcomes.filter((outcome) => outcome.status === 'rejected');
    expect(failed).toHaveLength(2);
    for (const { reason } of failed) expect(reason).toMatchObject({ code: 'CONFLICT' });
    expect(admissions(nodes[0] as LabNode).get(fay.peerId)).toBe(1);
  });

  it('requested from an isolated leader is made after the partition', async () => {
    const nodes = await started(3);
    const old = await lab.leader();
    const others = nodes.filter((node) => node !== old);
    for (const other of others) lab.net.cut(old.peerId, other.peerId);
    const proposing = old.election.propose(admit(fay));
    const next = await lab.leader(others, old.election.term);
    await next.election.propose(admit(gus));
    for (const other of others) lab.net.cut(old.peerId, other.peerId, false);
    await proposing;
    await lab.agreed();
    const counts = admissions(old);
    expect([counts.get(fay.peerId), counts.get(gus.peerId)]).toEqual([1, 1]);
  });

  it('fails with NO_LEADER, naming the missing voters', async () => {
    await started(3, { changeTimeoutMs: 1_200 });
    const leader = await lab.leader();
    const [one, other] = lab.living.filter((node) => node !== leader);
    if (one === undefined || other === undefined) throw new Error('three nodes');
    await lab.kill(leader);
    await lab.kill(one);
    await expect(other.election.propose(admit(fay))).rejects.toMatchObject({
      code: 'NO_LEADER',
      details: { missing: [leader.peerId, one.peerId].sort() },
    });
    expect(other.election.health().reason).toMatch(/1 of the 2 voters required/);
  });
});

describe('leadership', () => {
  it('can be transferred to a named voter, by any voter', async () => {
    const nodes = await started(3);
    for (const by of nodes) {
      const old = await lab.leader();
      const target = nodes.find((node) => node !== old && node !== by) as LabNode;
      await until(
        'the target has acknowledged a heartbeat',
        () => old.election.positionOf(target.peerId) !== undefined,
      );
      const before = old.election.term;
      const result = await by.election.transfer(target.peerId);
      expect(result).toEqual({ peerId: target.peerId, term: before + 1 });
      expect(await lab.leader()).toBe(target);
      expect(old.hookCalls.at(-1)).toBe(`stop ${before}`);
      await expect(by.election.transfer(target.peerId)).rejects.toMatchObject({ code: 'CONFLICT' });
    }
  });

  it('is transferred before a node stops, without a timeout (P1)', async () => {
    await started(3, { timing: SLOW });
    const old = await lab.leader();
    const at = now();
    await old.election.handOver(1_900);
    const next = await lab.leader(lab.living, old.election.term - 1);
    expect(next).not.toBe(old);
    expect(now() - at).toBeLessThan(1_200);
    await next.election.handOver(10);
    await old.election.handOver(10);
  });

  it('can be relinquished without a successor', async () => {
    await started(3);
    const old = await lab.leader();
    const by = await lab.follower();
    const { term: before } = old.election;
    expect(await by.election.stepDown()).toEqual({ term: before });
    const next = await lab.leader(lab.living, before);
    expect(next).not.toBe(old);
  });

  it('cannot be transferred by the only voter, which may still stop', async () => {
    const [ada] = await started(1, {}, 2);
    await until('it leads', () => ada?.election.isLeader === true);
    await expect(ada?.election.transfer()).rejects.toMatchObject({ code: 'REFUSED_BY_POLICY' });
    await ada?.election.handOver(1_000);
    expect(ada?.election.isLeader).toBe(true);
  });

  it('cannot be won by a candidate while the others have a leader', async () => {
    await started(3);
    const leader = await lab.leader();
    const { term: before } = leader.election;
    (await lab.follower()).election.campaign('manual');
    await sleep(200);
    expect(await lab.leader()).toBe(leader);
    expect(leader.election.term).toBe(before);
  });

  it('is fenced by its term, so messages from a stale leader are rejected (E5)', async () => {
    await started(3);
    const old = await lab.leader();
    const follower = await lab.follower();
    const before = old.election.term;
    await follower.election.fence(old.peerId, before);
    await follower.election.fence(old.peerId, term(before + 3));
    await expect(follower.election.fence(old.peerId, before)).rejects.toMatchObject({
      code: 'STALE_TERM',
    });
    await lab.kill(follower);
    const again = await lab.make(follower.signer);
    expect(again.election.term).toBeGreaterThanOrEqual(before + 3);
    await expect(again.election.fence(old.peerId, before)).rejects.toMatchObject({
      code: 'STALE_TERM',
    });
  });

  it('cannot be deposed by an ousted voter, with a higher term or a request', async () => {
    let ousted: LabNode | undefined;
    await started(3, { isOusted: (voter) => voter === ousted?.peerId });
    const leader = await lab.leader();
    const before = leader.election.term;
    ousted = await lab.follower();
    const refusal = { code: 'NOT_A_VOTER' };
    await expect(leader.election.fence(ousted.peerId, term(before + 1))).rejects.toMatchObject(
      refusal,
    );
    await expect(ousted.election.stepDown()).rejects.toMatchObject(refusal);
    await sleep(200);
    expect([leader.election.isLeader, leader.election.term]).toEqual([true, before]);
  });

  it('fails pending requests with DRAINING when the node stops', async () => {
    await started(3);
    const leader = await lab.leader();
    const others = lab.living.filter((node) => node !== leader);
    for (const other of others) lab.net.cut(leader.peerId, other.peerId);
    const proposing = leader.election.propose(admit(fay));
    const outcome = expect(proposing).rejects.toMatchObject({ code: 'DRAINING' });
    await leader.election.stop();
    await outcome;
    expect(leader.hookCalls.at(-1)).toMatch(/^stop/);
  });
});

describe('removing or demoting a voter while another one is disconnected', () => {
  it.each(['remove', 'demote'] as const)(
    'is refused until the disconnected voter is demoted: %s',
    async (kind) => {
      await started(3);
      const leader = await lab.leader();
      const [away, other] = lab.living.filter((node) => node !== leader) as [LabNode, LabNode];
      await lab.kill(away);
      const change = (peer: LabNode['peerId']): Change =>
        kind === 'demote' ? { kind, peer } : { kind, peer, reason: 'removed' };
      await expect(leader.election.propose(change(other.peerId))).rejects.toMatchObject({
        code: 'REFUSED_BY_POLICY',
        hint: expect.stringContaining(`bzzz roster demote ${away.peerId}`),
      });
      await leader.election.propose({ kind: 'demote', peer: away.peerId });
      await leader.election.propose(change(other.peerId));
      await sleep(1_000);
      expect(leader.election.isLeader).toBe(true);
    },
  );
});

/** Tests the election after a roster rollback or a false certificate, and with simultaneous requests for one change. */
import { afterEach, describe, expect, it } from 'vitest';
import { LIMITS } from '../../src/base/limits.ts';
import type { Signer } from '../../src/base/ports.ts';
import { LEADER_TOPICS, leaderWire } from '../../src/election/leader-wire.ts';
import { beginElection, stepElection } from '../../src/election/machine/machine.ts';
import { ROLLBACK_TERMS } from '../../src/election/machine/terms.ts';
import { signVote } from '../../src/election/machine/vote.ts';
import { encodeLeaderCertificate } from '../../src/election/record/certificate.ts';
import { loadHardState, saveHardState } from '../../src/election/store.ts';
import { ELECTION_TOPIC, encodeMessage } from '../../src/election/wire.ts';
import {
  ada,
  ben,
  bodyAfter,
  chainWith,
  cyd,
  demote,
  dov,
  entryAfter,
  epoch,
  fay,
  promote,
  recoveryAfter,
  remove,
  term,
} from '../roster/support.ts';
import { memoryKeyValue } from '../support/world.ts';
import { Cluster } from './harness.ts';
import { beat } from './messages.ts';
import { admit, ElectionLab, type LabNode, sleep, until } from './service-lab.ts';

let lab: ElectionLab;

describe('a rollback', () => {
  afterEach(() => lab.stop());

  it.each([
    [1_000, 'running'],
    [LIMITS.term - 1, 'running'],
    [Number.MAX_SAFE_INTEGER, 'running'],
    [LIMITS.term - 1, 'stopped'],
  ])('undoes an entry with term %i that one %s voter received', async (high, state) => {
    lab = new ElectionLab(3);
    const nodes = [...(await lab.start(2))];
    const [a, b] = [nodes[0]!, nodes[1]!];
    await lab.leader();
    const { chain } = a.roster;
    const voters = [ada.peerId, ben.peerId];
    const request = { fromEpoch: chain.view.epoch, voters, without: [cyd.peerId], readmit: [] };
    await b.roster.rollBack(request, async () => {});
    await a.roster.extend([entryAfter(chain, remove(ada), { body: { term: term(high) } }).bytes]);
    await until('the term is adopted', () => a.election.term === high);
    await a.roster.rollBack(request, async () => {});
    await until('no leader', () => nodes.every(({ election }) => election.leader() === undefined));

    if (state === 'stopped') await lab.kill(a);
    for (const { roster } of nodes) await roster.extend([recoveryAfter(chain, [ada, ben]).bytes]);
    if (state === 'stopped') await (await lab.make(ada)).election.start();
    const { election, roster } = await lab.leader();
    expect(election.term).toBeGreaterThan(Math.min(high, ROLLBACK_TERMS));
    expect(election.term).toBeLessThan(2 * ROLLBACK_TERMS);
    await roster.propose(remove(cyd));
    await lab.agreed();
  });

  it('leaves terms for elections if it keeps an entry with the largest term', async () => {
    lab = new ElectionLab(3);
    const nodes = await lab.start(2);
    const { chain } = (await lab.leader()).roster;
    const high = term(Number.MAX_SAFE_INTEGER);
    const { bytes, body } = entryAfter(chain, admit(fay), { body: { term: high } });
    const voters = [ada.peerId, ben.peerId];
    const request = { fromEpoch: body.epoch, voters, without: [cyd.peerId], readmit: [] };
    for (const { roster, election } of nodes) {
      await roster.extend([bytes]);
      await until('the term is adopted', () => election.term === high);
      await roster.rollBack(request, async () => {});
    }
    const recovery = recoveryAfter(nodes[0]!.roster.chain, [ada, ben]);
    for (const { roster } of nodes) await roster.extend([recovery.bytes]);
    const { election, roster } = await lab.leader();
    expect(election.term).toBeLessThan(LIMITS.termCeiling);
    await roster.propose(remove(cyd));
    await lab.agreed();
  });
});

describe('a certificate of the last term, signed by the founder for epoch 0', () => {
  afterEach(() => lab.stop());

  /** Makes `host` announce that term for 12 seconds, and present the certificate. */
  async function announce(host: Signer, nodes: readonly LabNode[]): Promise<void> {
    const { view } = nodes[0]!.roster;
    const last = { term: term(LIMITS.term - 1), epoch: epoch(0) };
    const votes = [signVote(view.clusterId, ada, { ...last, candidate: ada.peerId })];
    const election = { ...last, leader: ada.peerId, votes };
    const certificate = encodeLeaderCertificate(view.clusterId, election, 1);
    const { direct } = lab.net.join(host.peerId);
    direct.handle(LEADER_TOPICS.certificate, async () =>
      leaderWire.certificate.encode({ certificate }),
    );
    const message = encodeMessage(beat(last.term, { epoch: view.epoch, rosterTerm: view.term }));
    for (let i = 0; i < 24; i++) {
      for (const { peerId } of nodes) direct.note(peerId, ELECTION_TOPIC, message);
      await sleep(500);
    }
    lab.net.leave(host.peerId);
  }

  it('M2: is reported, and does not keep the others from removing the founder', async () => {
    lab = new ElectionLab(3);
    await lab.kill((await lab.start(3))[0]!);
    await announce(ada, lab.living);
    const { roster, election } = await lab.leader();
    expect(election.warnings()).toMatchObject([{ text: expect.stringContaining(ada.peerId) }]);
    await roster.propose(remove(ada));
    await lab.agreed();
  });

  it('does not return from a host that is slower to complete a rollback', async () => {
    lab = new ElectionLab(3);
    const fast = await lab.make(ben);
    await fast.election.start();
    const { chain } = fast.roster;
    const voters = [ben.peerId, cyd.peerId];
    const request = { fromEpoch: chain.view.epoch, voters, without: [ada.peerId], readmit: [] };
    await fast.roster.rollBack(request, async () => {});
    await fast.roster.extend([recoveryAfter(chain, [ben, cyd]).bytes]);
    await announce(cyd, [fast]);
    expect(fast.election.term).toBeLessThan(ROLLBACK_TERMS);
  });
});

it('a sole voter stores no term above the largest, which it could not load again', () => {
  const context = new Cluster({ voters: 'A' }).context('A');
  const hard = { term: term(Number.MAX_SAFE_INTEGER), votedFor: null, accepted: null };
  const { state } = beginElection(hard, context);
  expect(stepElection(state, { type: 'tick' }, context).state.hard).toEqual(hard);
});

describe('a new branch', () => {
  const accepted = { ballot: term(1), body: bodyAfter(chainWith([]), admit(fay)) };

  it('deposes the leader, and discards the accepted entry only once', () => {
    const cluster = new Cluster({ voters: 'ABC' });
    cluster.elect('A');
    const [before, old] = [cluster.state('A'), cluster.context('A')];
    const context = { ...old, roster: { ...old.roster, branch: 1 } };
    const hard = { ...before.hard, accepted };
    const { state } = stepElection({ ...before, hard }, { type: 'roster' }, context);
    expect(state).toMatchObject({ role: 'follower', hard: { ...hard, accepted: null, branch: 1 } });
    expect(beginElection({ ...hard, branch: 1 }, context).state.hard.accepted).toBe(accepted);
  });

  it('is stored without the epoch of an undone vote', async () => {
    const store = memoryKeyValue();
    const hard = { term: term(3), votedFor: null, accepted: null };
    for (const next of [
      { ...hard, branch: 1, ahead: epoch(9) },
      { ...hard, branch: 2 },
    ]) {
      await saveHardState(store, next);
      expect(await loadHardState(store)).toEqual(next);
    }
  });
});

describe('simultaneous requests', () => {
  afterEach(() => lab.stop());

  it('to promote, demote or remove one host all succeed, with one entry', async () => {
    lab = new ElectionLab(3, 4);
    const voters = (await lab.start(4)).slice(0, 3);
    const { roster } = await lab.leader();
    for (const change of [promote(dov), demote(dov), remove(dov)]) {
      const next = roster.view.epoch + 1;
      const entries = await Promise.all(voters.map((node) => node.roster.propose(change)));
      expect(entries.map(({ body }) => body.epoch)).toEqual([next, next, next]);
    }
  });
});

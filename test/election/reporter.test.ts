/**
 * Tests what the election reports to the rest of the node: certificates, hooks, events and health.
 */
import { beforeEach, describe, expect, it } from 'vitest';
import type { PeerId, Term } from '../../src/base/brands.ts';
import { BzzzError } from '../../src/base/errors.ts';
import type { Signer } from '../../src/base/ports.ts';
import { EvidenceStore } from '../../src/election/evidence.ts';
import { TermHistory } from '../../src/election/history.ts';
import { LeaderWatch } from '../../src/election/leader-watch.ts';
import { leaderWire } from '../../src/election/leader-wire.ts';
import { createElectionCrypto } from '../../src/election/machine-adapters.ts';
import { encodeLeaderCertificate } from '../../src/election/record/certificate.ts';
import { ElectionReporter } from '../../src/election/reporter.ts';
import { electionHealth, failureCause, voterWarnings } from '../../src/election/status.ts';
import type { Chain } from '../../src/roster/chain.ts';
import { ada, admit, ben, chainWith, cyd, dov, promote } from '../roster/support.ts';
import { memoryKeyValue, quietLogger, type TestClock, testClock } from '../support/world.ts';

const chain: Chain = chainWith([admit(ben), admit(cyd), promote(ben), promote(cyd)]);
const { clusterId } = chain.view;
const term = (n: number): Term => n as Term;

let clock: TestClock;
let watch: LeaderWatch;
let disk: Map<string, Uint8Array>;
let reporter: ElectionReporter;
let events: { kind: string; data: Readonly<Record<string, unknown>> }[];
let witnessed: (readonly Uint8Array[])[];
let requested: PeerId[];
let logged: Readonly<Record<string, unknown>>[];
const logger = { ...quietLogger, info: (fields: object) => void logged.push({ ...fields }) };
/** The leader's response to a certificate request. */
let certificate: Uint8Array | null;
let trigger: string | undefined;
let history: TermHistory;

const votesOf = (voters: readonly Signer[], n: number, candidate: Signer): Uint8Array[] =>
  voters.map((voter) =>
    createElectionCrypto(clusterId, voter).signVote({
      term: term(n),
      epoch: chain.view.epoch,
      candidate: candidate.peerId,
    }),
  );

const certificateOf = (leader: Signer, n: number, voters: readonly Signer[]): Uint8Array =>
  encodeLeaderCertificate(
    clusterId,
    {
      term: term(n),
      epoch: chain.view.epoch,
      leader: leader.peerId,
      votes: votesOf(voters, n, leader),
    },
    3,
  );

const settle = async (): Promise<void> => {
  for (let i = 0; i < 20; i++) await Promise.resolve();
};

beforeEach(async () => {
  clock = testClock();
  disk = new Map();
  events = [];
  witnessed = [];
  requested = [];
  logged = [];
  certificate = null;
  trigger = undefined;
  watch = new LeaderWatch(clock, (error) => {
    throw error;
  });
  const store = memoryKeyValue(disk);
  history = await TermHistory.open({
    store: store.sub('history'),
    clock,
    log: quietLogger,
  });
  reporter = new ElectionReporter({
    self: ben.peerId,
    chain: () => chain,
    clock,
    log: logger,
    watch,
    direct: {
      request: async (to) => {
        requested.push(to);
        return leaderWire.certificate.encode({
          certificate,
          ...(trigger === undefined ? {} : { trigger }),
        });
      },
    },
    history,
    evidence: await EvidenceStore.open(store.sub('evidence'), quietLogger),
    emit: (kind, data) => void events.push({ kind, data }),
    onVotes: (votes) => void witnessed.push(votes),
    failureCause: () => 'why',
  });
});

const follows = (leader: Signer, n: number): void =>
  reporter.leader({
    type: 'leader',
    trigger: 'timeout',
    leadership: { leader: leader.peerId, term: term(n) },
  });

describe('a follower', () => {
  it.each([
    ['closed', 'closed'],
    ['of a later version', undefined],
    [undefined, undefined],
  ])('learns from the leader why it was elected: %s', async (said, reported) => {
    certificate = certificateOf(ada, 4, [ada, cyd]);
    trigger = said;
    follows(ada, 4);
    await settle();
    expect(history.records[0]?.reported).toBe(reported);
  });

  it('fetches the leader’s certificate, and passes its votes to the machine', async () => {
    certificate = certificateOf(ada, 4, [ada, cyd]);
    follows(ada, 4);
    await settle();
    expect(requested).toEqual([ada.peerId]);
    expect(reporter.proofOf(term(4))?.voters).toEqual([ada.peerId, cyd.peerId].sort());
    expect(witnessed).toHaveLength(1);
    expect(reporter.proofOf(term(3))).toBeUndefined();
  });

  it.each<readonly [string, () => Uint8Array | null]>([
    ['none', () => null],
    ['one of another term', () => certificateOf(ada, 3, [ada, cyd])],
    ['one of another leader', () => certificateOf(cyd, 4, [ada, cyd])],
    ['one of too few votes', () => certificateOf(ada, 4, [ada])],
    ['one with a non-voter’s vote', () => certificateOf(ada, 4, [ada, dov])],
  ])('retries after an invalid certificate (%s)', async (_what, make) => {
    certificate = make();
    follows(ada, 4);
    await settle();
    expect(reporter.proofOf(term(4))).toBeUndefined();
    expect(witnessed).toEqual([]);
    certificate = certificateOf(ada, 4, [ada, cyd]);
    clock.advance(500);
    await settle();
    expect(requested).toHaveLength(2);
    expect(reporter.proofOf(term(4))).toBeDefined();
  });

  it('stops retrying after several attempts, or when the leader changes', async () => {
    follows(ada, 4);
    for (let i = 0; i < 20; i++) {
      await settle();
      clock.advance(500);
    }
    expect(requested).toHaveLength(10);
    follows(cyd, 5);
    await settle();
    follows(ada, 6);
    await settle();
    expect(requested.slice(10)).toEqual([cyd.peerId, ada.peerId]);
    reporter.stop();
    clock.advance(5_000);
    await settle();
    expect(requested).toHaveLength(12);
  });
});

describe('a leader', () => {
  const elected = (n: number): void => {
    reporter.elected({
      type: 'elected',
      term: term(n),
      epoch: chain.view.epoch,
      trigger: 'closed',
      votes: votesOf([ben, cyd], n, ben),
    });
    follows(ben, n);
  };

  it('starts its tasks after the election, and stops them when its term ends', () => {
    const seen: string[] = [];
    const hooks = (name: string) => ({
      start: (n: Term) => void seen.push(`${name} ${n} ${watch.current?.leader === ben.peerId}`),
      stop: (n: Term) => void seen.push(`${name} -${n}`),
    });
    reporter.addHooks({
      start: () => {
        throw new Error('a hook that fails');
      },
      stop: () => undefined,
    });
    reporter.addHooks(hooks('a'));
    elected(4);
    reporter.addHooks(hooks('b'));
    expect(seen).toEqual(['a 4 true', 'b 4 true']);
    expect(reporter.election?.votes).toHaveLength(2);
    reporter.deposed({ type: 'deposed', term: term(4), trigger: 'quorum' });
    expect(seen.slice(2)).toEqual(['a -4', 'b -4']);
    expect(reporter.election).toBeUndefined();
    elected(5);
    reporter.stop();
    reporter.stop();
    expect(seen.slice(4)).toEqual(['a 5 true', 'b 5 true', 'a -5', 'b -5']);
  });

  it('reports its election without a certificate if the votes do not form one', () => {
    const votes = votesOf([ben], 4, ben);
    reporter.elected({
      type: 'elected',
      term: term(4),
      epoch: chain.view.epoch,
      votes,
      trigger: 'timeout',
    });
    expect(reporter.proofOf(term(4))).toBeUndefined();
    expect(events).toMatchObject([{ kind: 'leader.elected', data: { term: 4, votes: [] } }]);
  });

  it('creates its certificate itself', () => {
    elected(4);
    expect(reporter.proofOf(term(4))?.voters).toEqual([ben.peerId, cyd.peerId].sort());
    expect(requested).toEqual([]);
    expect(events.map(({ kind }) => kind)).toEqual(['leader.elected', 'leader.changed']);
    expect(events[0]?.data).toMatchObject({ leader: ben.peerId, term: 4, trigger: 'closed' });
  });
});

describe('a refused message', () => {
  it('is reported at a limited rate', () => {
    const refuse = (from: Signer): void =>
      reporter.messageRefused({
        type: 'ignored',
        from: from.peerId,
        what: 'beat',
        reason: 'stale term 1 (the current term is 2)',
      });
    for (let i = 0; i < 100; i++) refuse(ada);
    refuse(cyd);
    expect(events.map(({ data }) => data.from)).toEqual([ada.peerId, cyd.peerId]);
    clock.advance(10_000);
    refuse(ada);
    expect(events).toHaveLength(3);
  });
});

describe('evidence against a voter', () => {
  const pair = (): readonly [Uint8Array, Uint8Array] => {
    const [one] = votesOf([cyd], 4, ada);
    const [two] = votesOf([cyd], 4, ben);
    return [one ?? new Uint8Array(), two ?? new Uint8Array()];
  };

  it('is reported once, and kept across restarts', async () => {
    for (let i = 0; i < 3; i++) {
      reporter.evidence({ type: 'evidence', voter: cyd.peerId, votes: pair() });
    }
    expect(events.map(({ kind }) => kind)).toEqual(['election.equivocation']);
    await settle();
    const again = await EvidenceStore.open(memoryKeyValue(disk).sub('evidence'), quietLogger);
    expect(again.all).toEqual([{ voter: cyd.peerId, votes: pair() }]);
    expect(again.add({ voter: cyd.peerId, votes: pair() })).toBe(false);
  });

  it('is skipped if it is corrupted on disk', async () => {
    const store = memoryKeyValue(new Map([['x', Uint8Array.of(1)]]));
    expect((await EvidenceStore.open(store, quietLogger)).all).toEqual([]);
  });
});

describe('a failed election', () => {
  it('is logged immediately, then at a limited rate, and again with the next leader', () => {
    for (let i = 0; i < 30; i++) {
      reporter.failed();
      clock.advance(1_000);
    }
    expect(logged).toEqual([1, 11, 21].map((failed) => ({ failed, why: 'why' })));
    expect(reporter.failedElections).toBe(30);
    follows(ada, 1);
    expect(logged.at(-1)).toMatchObject({ leader: ada.peerId, failed: 30 });
    expect(reporter.failedElections).toBe(0);
  });
});

describe('the health of the election', () => {
  const voters = [ada, ben, cyd].map(({ peerId }) => peerId);
  const facts = {
    leadership: undefined,
    lostMs: 3_700,
    voters,
    missing: [],
    crash: undefined,
    failedElections: 2,
    failureCause: 'why',
  };

  it('is healthy with a leader, and otherwise names what is missing', () => {
    const leadership = { leader: ada.peerId, term: term(1) };
    expect(electionHealth({ ...facts, leadership })).toEqual({ status: 'healthy' });
    expect(electionHealth(facts)).toEqual({ status: 'degraded', reason: 'no leader for 3 s' });
    expect(electionHealth({ ...facts, missing: voters.slice(0, 2) }).reason).toBe(
      'no leader for 3 s; only 1 of the 2 voters required for a quorum is connected',
    );
    expect(electionHealth({ ...facts, crash: { why: 'EIO', resumes: false } })).toEqual({
      status: 'failed',
      reason: 'stopped after an error (EIO); restart the daemon',
    });
  });

  it('names the number of failed elections and their cause', () => {
    expect(electionHealth({ ...facts, failedElections: 3 }).reason).toBe(
      'no leader for 3 s; 3 elections failed because why',
    );
  });

  it('names the most likely cause of failed elections', () => {
    const { peerId: far } = cyd;
    const all = { voters, missing: [], rttOf: () => 20, timeoutMs: 1_000, unproven: [] };
    const slow = (voter: PeerId): number | null => (voter === far ? 310.4 : null);
    expect(failureCause(all)).toBe('the votes were split or arrived too late');
    expect(failureCause({ ...all, rttOf: slow })).toContain(
      `the round-trip time to ${far} is 310 ms`,
    );
    expect(failureCause({ ...all, rttOf: slow })).toContain('BZZZ_ELECTION_TIMEOUT');
    expect(failureCause({ ...all, rttOf: slow, timeoutMs: 5_000 })).not.toContain(
      'round-trip time',
    );
    expect(failureCause({ ...all, missing: [far] })).toBe(`this host cannot reach ${far}`);
    expect(failureCause({ ...all, unproven: [far] })).toContain(`bzzz roster demote ${far}`);
  });

  it('warns of 1, 2 and 4 voters', () => {
    const warned = [1, 2, 3, 4, 5, 6, 7].filter((n) => voterWarnings(n).length > 0);
    expect(warned).toEqual([1, 2, 4]);
  });

  it('counts the time without a leader', () => {
    clock.advance(2_000);
    expect(watch.lostMs).toBe(2_000);
    follows(ada, 1);
    expect(watch.lostMs).toBe(0);
    clock.advance(500);
    reporter.leader({ type: 'leader', leadership: null, trigger: 'closed' });
    clock.advance(700);
    expect(watch.lostMs).toBe(700);
    expect(events.at(-1)?.data).toMatchObject({ leader: ada.peerId, term: 1, trigger: 'closed' });
  });

  it('counts the time without a leader from the start of a shutdown', () => {
    follows(ada, 1);
    clock.advance(240_000);
    watch.end(new BzzzError('DRAINING', 'the daemon is shutting down'));
    clock.advance(2_000);
    expect(watch.lostMs).toBe(2_000);
  });
});

/** Tests the scheduling policy: which member gets a job, and when the leader takes it back. */
import { describe, expect, it } from 'vitest';
import { millis, type PeerId, type Term } from '../../../src/base/brands.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import { nextByRank, type PlanFacts, planJobs } from '../../../src/election/jobs/plan.ts';
import { type JobChange, TableBatch } from '../../../src/election/jobs/table.ts';
import { EMPTY_TABLE, type JobTable } from '../../../src/election/jobs/types.ts';

const peers = ['A', 'B', 'C', 'D'] as PeerId[];
const [A, B, C] = peers as [PeerId, PeerId, PeerId];
const stamp = { term: 1 as Term, time: 0 };

const apply = (table: JobTable, ...changes: readonly JobChange[]): JobTable => {
  const batch = new TableBatch(table, stamp);
  for (const change of changes) batch.apply(change);
  return batch.table;
};

const submitted = (...ids: readonly string[]): JobTable =>
  apply(
    EMPTY_TABLE,
    ...ids.map(
      (id): JobChange => ({ type: 'submit', id, kind: 'index', subject: '', leaseMs: 100 }),
    ),
  );

const facts = (more: Partial<PlanFacts> = {}): PlanFacts => ({
  now: millis(1_000),
  present: new Set(peers),
  members: new Set(peers),
  seenAt: () => millis(1_000),
  confirmedAt: () => millis(1_000),
  isReady: () => true,
  isUnsupported: () => false,
  orphanMs: 50,
  submitter: () => 'leader',
  ...more,
});

describe('planJobs', () => {
  it('spreads jobs across the members deterministically', () => {
    const table = submitted(...Array.from({ length: 200 }, (_, i) => `job-${i}`));
    const plan = planJobs(table, facts());
    const reversed = planJobs(table, facts({ present: new Set([...peers].reverse()) }));
    expect(plan).toEqual(reversed);
    const counts = peers.map(
      (peer) => plan.filter((c) => c.type === 'assign' && c.owner === peer).length,
    );
    for (const count of counts) expect(count).toBeGreaterThan(25);
    expect(counts.reduce((a, b) => a + b)).toBe(200);
  });

  it('assigns a job to an unready member only if there is no other', () => {
    const table = submitted(...Array.from({ length: 50 }, (_, i) => `job-${i}`));
    const owners = (present: readonly PeerId[]) => {
      const isReady = (peer: PeerId) => peer !== A;
      const plan = planJobs(table, facts({ present: new Set(present), isReady }));
      return plan.map((change) => (change.type === 'assign' ? change.owner : ''));
    };
    expect(owners(peers)).toHaveLength(50);
    expect(owners(peers)).not.toContain(A);
    expect(owners([A])).toContain(A);
  });

  it('moves a job that has not begun from an unready owner, if another is ready', () => {
    const table = apply(submitted('job'), { type: 'assign', id: 'job', owner: A });
    const present = new Set([A, B]);
    const onlyB = facts({ present, isReady: (peer) => peer === B });
    expect(planJobs(table, onlyB)).toMatchObject([{ type: 'release' }, { owner: B }]);
    expect(planJobs(table, facts({ present, isReady: () => false }))).toEqual([]);
    const begun = apply(table, { type: 'begin', id: 'job', owner: A, attempt: 1 });
    expect(planJobs(begun, onlyB)).toEqual([]);
  });

  it('respects the per-owner limit and assigns the oldest jobs first', () => {
    const ids = Array.from({ length: LIMITS.jobsPerOwner + 5 }, (_, i) => `job-${i}`);
    const plan = planJobs(submitted(...ids), facts({ present: new Set([A]) }));
    expect(plan.map(({ id }) => id)).toEqual(ids.slice(0, LIMITS.jobsPerOwner));
  });

  it('assigns a failed job to the next member in rank, wrapping around', () => {
    const seen: PeerId[] = [];
    let last: PeerId | undefined;
    for (let i = 0; i < 8; i++) {
      last = nextByRank('some job', peers, last);
      if (last !== undefined) seen.push(last);
    }
    expect(new Set(seen.slice(0, 4)).size).toBe(4);
    expect(seen.slice(4)).toEqual(seen.slice(0, 4));
    expect(nextByRank('some job', [A], A)).toBe(A);
    expect(nextByRank('some job', [])).toBeUndefined();
  });

  it('skips peers that are disconnected, not members, or without an executor', () => {
    const table = submitted('j');
    expect(planJobs(table, facts({ present: new Set() }))).toEqual([]);
    expect(planJobs(table, facts({ members: new Set() }))).toEqual([]);
    const only = planJobs(table, facts({ isUnsupported: (peer) => peer !== C }));
    expect(only).toEqual([{ type: 'assign', id: 'j', owner: C }]);
  });

  const given = apply(submitted('j'), { type: 'assign', id: 'j', owner: A });
  const begun = apply(given, { type: 'begin', id: 'j', owner: A, attempt: 1 });
  const released = { type: 'release', id: 'j', attempt: 1 };
  const away = new Set([B, C]);

  it('immediately releases a job that a disconnected owner has not begun', () => {
    const plan = planJobs(given, facts({ present: away }));
    expect(plan[0]).toEqual(released);
    expect(plan[1]).toMatchObject({ type: 'assign', id: 'j' });
    expect([B, C]).toContain(plan[1]?.type === 'assign' ? plan[1].owner : undefined);
  });

  it('releases a job that a disconnected owner has begun only after the grace period', () => {
    const at = (ms: number) => facts({ present: away, seenAt: () => millis(ms) });
    expect(planJobs(begun, at(951))).toEqual([]);
    expect(planJobs(begun, at(950))[0]).toEqual(released);
    const removed = facts({ members: away });
    expect(planJobs(begun, removed)[0]).toEqual(released);
  });

  it('releases a job from a connected owner whose lease has expired', () => {
    const at = (ms: number) => facts({ confirmedAt: () => millis(ms) });
    expect(planJobs(begun, at(901))).toEqual([]);
    expect(planJobs(begun, at(900))[0]).toEqual(released);
    const next = planJobs(begun, at(900))[1];
    expect(next?.type === 'assign' && next.owner !== A).toBe(true);
  });

  it('plans only valid changes, even for a job on its last attempt', () => {
    let table = begun;
    for (let n = 1; n < LIMITS.jobFailures; n++) {
      table = apply(
        table,
        { type: 'ended', id: 'j', by: A, attempt: n, outcome: 'failed', text: '' },
        { type: 'assign', id: 'j', owner: A },
        { type: 'begin', id: 'j', owner: A, attempt: n + 1 },
      );
    }
    const plan = planJobs(table, facts({ members: away }));
    const batch = new TableBatch(table, stamp);
    for (const change of plan) expect(batch.apply(change).result).toBe('changed');
    expect(batch.table.jobs.get('j')?.state).toBe('failed');
  });
});

/** Tests each state transition of the job table, and its invariants under any order of changes. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { PeerId, Term } from '../../../src/base/brands.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import { type ChangeResult, type JobChange, TableBatch } from '../../../src/election/jobs/table.ts';
import {
  EMPTY_TABLE,
  isEnded,
  type Job,
  type JobTable,
  jobView,
} from '../../../src/election/jobs/types.ts';

const A = 'A' as PeerId;
const B = 'B' as PeerId;
const stamp = { term: 3 as Term, time: 1_000 };
const submit = (id = 'j'): JobChange => ({
  type: 'submit',
  id,
  kind: 'repair',
  subject: `subject of ${id}`,
  leaseMs: 100,
});
const assign = (owner: PeerId, id = 'j'): JobChange => ({ type: 'assign', id, owner });
const begin = (owner: PeerId, attempt: number, id = 'j'): JobChange => ({
  type: 'begin',
  id,
  owner,
  attempt,
});
const ended = (
  by: PeerId,
  attempt: number,
  outcome: 'done' | 'failed' | 'lost' = 'done',
  id = 'j',
): JobChange => ({ type: 'ended', id, by, attempt, outcome, text: `${outcome} by ${by}` });
const release = (attempt: number, id = 'j'): JobChange => ({ type: 'release', id, attempt });

function changeTable(table: JobTable, change: JobChange) {
  const batch = new TableBatch(table, stamp);
  const step = batch.apply(change);
  return { ...step, table: batch.table };
}

function walk(...changes: readonly JobChange[]): {
  table: JobTable;
  job: Job;
  result: ChangeResult;
} {
  let table = EMPTY_TABLE;
  let result: ChangeResult = 'unknown';
  for (const change of changes) ({ table, result } = changeTable(table, change));
  const job = table.jobs.get('j');
  if (job === undefined) throw new Error('no job');
  return { table, job, result };
}

const STALE: readonly (readonly [string, readonly JobChange[], ChangeResult])[] = [
  ['submitted again', [submit(), submit()], 'same'],
  ['submitted again when done', [submit(), assign(A), ended(A, 1), submit()], 'same'],
  ['assigned twice', [submit(), assign(A), assign(B)], 'superseded'],
  ['begun by another peer', [submit(), assign(A), begin(B, 1)], 'superseded'],
  [
    'begun under an old attempt',
    [submit(), assign(A), release(1), assign(A), begin(A, 1)],
    'superseded',
  ],
  ['begun while open', [submit(), begin(A, 0)], 'superseded'],
  ['begun twice', [submit(), assign(A), begin(A, 1), begin(A, 1)], 'same'],
  ['reported done by a peer that never owned it', [submit(), assign(A), ended(B, 1)], 'superseded'],
  ['done by the owner under a later attempt', [submit(), assign(A), ended(A, 2)], 'superseded'],
  ['done twice', [submit(), assign(A), ended(A, 1), ended(A, 1)], 'same'],
  [
    'failed by an earlier owner',
    [submit(), assign(A), release(1), ended(A, 1, 'failed')],
    'superseded',
  ],
  [
    'done by an earlier owner after the next one began',
    [submit(), assign(A), begin(A, 1), release(1), assign(B), begin(B, 2), ended(A, 1)],
    'superseded',
  ],
  ['failed when done', [submit(), assign(A), ended(A, 1), ended(A, 1, 'failed')], 'same'],
  ['released when done', [submit(), assign(A), ended(A, 1), release(1)], 'superseded'],
  [
    'released under an old attempt',
    [submit(), assign(A), release(1), assign(B), release(1)],
    'superseded',
  ],
  ['assigned when done', [submit(), assign(A), ended(A, 1), assign(B)], 'superseded'],
];

describe('the job table', () => {
  it.each(STALE)('does not change if a job is %s', (_name, changes, result) => {
    const before = walk(...changes.slice(0, -1));
    const now = walk(...changes);
    expect(now.result).toBe(result);
    expect(now.table).toEqual(before.table);
  });

  it('ignores changes to unknown jobs', () => {
    for (const change of [assign(A), begin(A, 1), ended(A, 1), release(1)]) {
      expect(changeTable(EMPTY_TABLE, change)).toEqual({
        table: EMPTY_TABLE,
        result: 'unknown',
        job: undefined,
      });
    }
  });

  it('moves a job from open to done', () => {
    expect(walk(submit()).job).toMatchObject({ state: 'open', owner: null, attempt: 0, term: 0 });
    const { job } = walk(submit(), assign(A));
    expect(job).toMatchObject({ state: 'assigned', owner: A, attempt: 1, began: false, term: 3 });
    expect(walk(submit(), assign(A), begin(A, 1)).job.began).toBe(true);
    const done = walk(submit(), assign(A), begin(A, 1), ended(A, 1));
    expect(done.job).toMatchObject({
      state: 'done',
      owner: null,
      doneBy: A,
      result: 'done by A',
      ended: 4,
      endedAt: 1_000,
    });
    expect(done.table.version).toBe(4);
  });

  it("accepts a past owner's result until the next owner has begun", () => {
    const open = walk(submit(), assign(A), begin(A, 1), release(1), ended(A, 1));
    expect(open.job).toMatchObject({ state: 'done', doneBy: A });
    const given = walk(submit(), assign(A), begin(A, 1), release(1), assign(B), ended(A, 1));
    expect(given.job).toMatchObject({ state: 'done', doneBy: A, owner: null });
    expect(changeTable(given.table, begin(B, 2)).result).toBe('superseded');
  });

  it('counts failed attempts, and gives up at the limit', () => {
    expect(walk(submit(), assign(A), release(1)).job.failures).toBe(0);
    expect(walk(submit(), assign(A), begin(A, 1), release(1)).job.failures).toBe(1);
    const changes = [submit()];
    for (let n = 1; n <= LIMITS.jobFailures; n++) {
      changes.push(assign(A), begin(A, n), ended(A, n, n % 2 === 0 ? 'lost' : 'failed'));
      const { job } = walk(...changes);
      expect(job.state, `after ${n}`).toBe(n < LIMITS.jobFailures ? 'open' : 'failed');
    }
    expect(walk(...changes).job).toMatchObject({ owner: null, result: 'failed by A' });
  });

  it('rejects the id of an existing job with a different subject', () => {
    const { table } = walk(submit());
    const other = { ...submit(), subject: 'else' } as JobChange;
    expect(() => changeTable(table, other)).toThrow(expect.objectContaining({ code: 'CONFLICT' }));
  });

  it('evicts the job that ended first when it is full, and is busy if none has ended', () => {
    const batch = new TableBatch(EMPTY_TABLE, stamp);
    const feed = (change: JobChange) => void batch.apply(change);
    for (let i = 0; i < LIMITS.jobs; i++) feed(submit(`j${i}`));
    expect(() => feed(submit('more'))).toThrow(expect.objectContaining({ code: 'BUSY' }));
    for (const id of ['j7', 'j3']) {
      feed(assign(A, id));
      feed(ended(A, 1, 'done', id));
    }
    feed(submit('more'));
    const { table } = batch;
    expect(table.jobs.size).toBe(LIMITS.jobs);
    expect([table.jobs.has('j7'), table.jobs.has('j3'), table.jobs.has('more')]).toEqual([
      ...[false, true, true],
    ]);
  });

  it('never ends a job twice or gives an attempt to two owners, in any order of changes', async () => {
    const id = fc.constantFrom('j', 'k');
    const peer = fc.constantFrom(A, B, 'C' as PeerId);
    const kinds = ['submit', 'assign', 'assign', 'begin', 'begin', 'release', 'failed', 'done'];
    const kind = fc.constantFrom(...kinds);
    // Generate mostly changes that match the job's state, and enough that do not.
    const lag = fc.constantFrom(0, 0, 0, 0, 1, 2, -1);
    const request = fc.record({ id, peer, kind, lag, own: fc.integer({ min: 0, max: 3 }) });
    const changeFor = (
      table: JobTable,
      w: typeof request extends fc.Arbitrary<infer T> ? T : never,
    ) => {
      const job = table.jobs.get(w.id);
      const n = Math.max(0, (job?.attempt ?? 0) - w.lag);
      const before = job?.past.find((tenure) => tenure.attempt === n)?.peer;
      const who = w.own === 0 ? w.peer : (before ?? job?.owner ?? w.peer);
      if (w.kind === 'submit') return submit(w.id);
      if (w.kind === 'assign') return assign(w.peer, w.id);
      if (w.kind === 'begin') return begin(who, n, w.id);
      if (w.kind === 'release') return release(n, w.id);
      return ended(who, n, w.kind as 'done', w.id);
    };
    let byEarlier = 0;
    let finished = 0;
    await fc.assert(
      fc.property(fc.array(request, { minLength: 10, maxLength: 60 }), (requests) => {
        const owners = new Map<string, PeerId>();
        const done = new Map<string, Job>();
        let table = EMPTY_TABLE;
        for (const w of requests) {
          const next = changeFor(table, w);
          const was = table.jobs.get(next.id);
          const step = changeTable(table, next);
          const changed = step.result === 'changed';
          expect(step.table.version).toBe(table.version + (changed ? 1 : 0));
          expect(step.table === table).toBe(!changed);
          const { job } = step;
          if (job !== undefined) {
            expect(job.owner !== null).toBe(job.state === 'assigned');
            expect(job.attempt).toBeGreaterThanOrEqual(was?.attempt ?? 0);
            if (job.owner !== null) {
              const key = `${job.id} ${job.attempt}`;
              expect(owners.get(key) ?? job.owner).toBe(job.owner);
              owners.set(key, job.owner);
            }
            const before = done.get(job.id);
            if (before !== undefined) expect(job).toBe(before);
            else if (isEnded(job)) {
              finished++;
              done.set(job.id, job);
              if (job.state === 'done') {
                expect(was?.began !== true || was.owner === job.doneBy).toBe(true);
                if (was?.owner !== job.doneBy) byEarlier++;
              }
            }
          }
          table = step.table;
        }
      }),
      { numRuns: 1_500, seed: 11 },
    );
    expect(finished).toBeGreaterThan(200);
    expect(byEarlier).toBeGreaterThan(20);
  });
});

it('shows a job whatever times a faulty leader gave it', () => {
  const { job } = walk(submit(), assign(A), begin(A, 1), ended(A, 1));
  const time = Number.MAX_SAFE_INTEGER;
  const last = '+275760-09-13T00:00:00.000Z';
  const view = jobView({ ...job, createdAt: time, endedAt: time });
  expect(view).toMatchObject({ createdAt: last, endedAt: last });
});

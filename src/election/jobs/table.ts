/**
 * The state transitions of the job table, as pure functions. The leader assigns each job to one
 * member, its owner, and every assignment is a new attempt.
 *
 * | state | change | next state | notes |
 * | --- | --- | --- | --- |
 * | (none) | submit | open | |
 * | any | submit the same id again | unchanged | CONFLICT if it differs |
 * | open | assign an owner | assigned | attempt + 1, not begun |
 * | assigned | the owner begins this attempt | assigned | it may now have run |
 * | assigned | the owner reports success | done | |
 * | assigned, not begun | a past owner reports success | done | the owner cannot begin |
 * | open | a past owner reports success | done | |
 * | assigned | the owner reports failed or lost | open, failed | failures + 1 |
 * | assigned | release this attempt | open, failed | failures + 1 if begun |
 * | done, failed | any | unchanged | |
 *
 * An owner must ask the leader before it begins an attempt. If the owner disappears before it asks,
 * the job can safely be reassigned. If the owner disappears afterwards, the job may run twice
 * (at-least-once execution), so the code that runs a job must be idempotent per job id. The first
 * success wins.
 * @module
 */
import type { PeerId, Term } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import {
  isEnded,
  type Job,
  type JobKind,
  type JobTable,
  type PastOwner,
  truncateResult,
} from './types.ts';

/** Term and time of a change. */
export interface Stamp {
  readonly term: Term;
  /** Wall-clock time in ms, for display. */
  readonly time: number;
}

/** The fields that the member submitting a job provides. */
export interface Submission {
  readonly id: string;
  readonly kind: JobKind;
  readonly subject: string;
}

export type JobChange =
  | ({ readonly type: 'submit'; readonly leaseMs: number } & Submission)
  | { readonly type: 'assign'; readonly id: string; readonly owner: PeerId }
  | {
      readonly type: 'begin';
      readonly id: string;
      readonly owner: PeerId;
      readonly attempt: number;
    }
  | {
      readonly type: 'ended';
      readonly id: string;
      readonly by: PeerId;
      readonly attempt: number;
      /** `lost` means that the attempt began but the owner restarted. */
      readonly outcome: 'done' | 'failed' | 'lost';
      readonly text: string;
    }
  /**
   * Takes the job from its owner, because the owner is gone, has let its lease expire, or cannot
   * run this kind of job.
   */
  | { readonly type: 'release'; readonly id: string; readonly attempt: number };

/**
 * The result of applying a change. `changed`: it was applied. `same`: it had been applied before.
 * `superseded`: the job has another owner or attempt, or has ended. `unknown`: there is no such
 * job.
 */
export type ChangeResult = 'changed' | 'same' | 'superseded' | 'unknown';

export interface TableStep {
  readonly result: ChangeResult;
  /** The job after the change, or undefined if it is unknown. */
  readonly job: Job | undefined;
}

/** Applies a batch of changes copy-on-write: the table's map is copied at most once. */
export class TableBatch {
  readonly #stamp: Stamp;
  #table: JobTable;
  #jobs: Map<string, Job> | undefined;

  constructor(table: JobTable, stamp: Stamp) {
    this.#table = table;
    this.#stamp = stamp;
  }

  /** The table after the changes. It is the original object if nothing changed. */
  get table(): JobTable {
    return this.#table;
  }

  /**
   * Applies one change.
   * @throws CONFLICT if an id is resubmitted with another kind or subject; BUSY if the table is
   * full.
   */
  apply(change: JobChange): TableStep {
    const { put, evict } = changeOf(this.#table, change, this.#stamp);
    const known = this.#table.jobs.get(change.id);
    if (typeof put === 'string') return { result: put, job: known };
    this.#jobs ??= new Map(this.#table.jobs);
    if (evict !== undefined) this.#jobs.delete(evict);
    this.#jobs.set(put.id, put);
    this.#table = { version: this.#table.version + 1, jobs: this.#jobs };
    return { result: 'changed', job: put };
  }
}

/** Honest leaders never count this far, and it leaves as many steps before an overflow. */
const MAX_COUNT = 2 ** 52;

/**
 * Whether a faulty leader has set a counter so high that incrementing it could overflow. The voters
 * would then reject every later version of the table.
 */
export const isExhausted = ({ version, jobs }: JobTable): boolean =>
  version > MAX_COUNT ||
  [...jobs.values()].some(({ attempt, failures }) => Math.max(attempt, failures) > MAX_COUNT);

/**
 * `put` is the updated job, or the reason why nothing changes. `evict` is the id of a job to delete
 * to make room.
 */
interface Outcome {
  readonly put: Job | Exclude<ChangeResult, 'changed'>;
  readonly evict?: string | undefined;
}

function changeOf(table: JobTable, change: JobChange, stamp: Stamp): Outcome {
  const job = table.jobs.get(change.id);
  if (change.type === 'submit') return submit(table, job, change, stamp);
  if (job === undefined) return { put: 'unknown' };
  const version = table.version + 1;
  switch (change.type) {
    case 'assign':
      return { put: job.state === 'open' ? assigned(job, change.owner, stamp) : 'superseded' };
    case 'begin':
      if (!isOwner(job, change.owner, change.attempt)) return { put: 'superseded' };
      return { put: job.began ? 'same' : { ...job, began: true } };
    case 'ended':
      return { put: ended(job, change, version, stamp) };
    case 'release':
      if (job.state !== 'assigned' || job.attempt !== change.attempt) return { put: 'superseded' };
      return { put: reopened(job, 'no host completed the job', version, stamp) };
  }
}

const isOwner = (job: Job, peer: PeerId, attempt: number): boolean =>
  job.state === 'assigned' && job.owner === peer && job.attempt === attempt;

function submit(
  table: JobTable,
  known: Job | undefined,
  change: Extract<JobChange, { type: 'submit' }>,
  stamp: Stamp,
): Outcome {
  const { id, kind, subject, leaseMs } = change;
  if (known !== undefined) {
    if (known.kind === kind && known.subject === subject) return { put: 'same' };
    throw new BzzzError('CONFLICT', `job ${id} already exists with different parameters`, {
      details: { id, kind: known.kind },
    });
  }
  const put: Job = {
    id,
    kind,
    subject,
    state: 'open',
    owner: null,
    attempt: 0,
    began: false,
    term: 0 as Term,
    failures: 0,
    past: [],
    leaseMs,
    createdAt: stamp.time,
    endedAt: 0,
    submitted: table.version + 1,
    ended: 0,
    doneBy: null,
    result: null,
  };
  return { put, evict: jobToEvict(table) };
}

/**
 * If the table is full, returns the id of the job that ended first.
 * @throws BUSY if none has ended.
 */
function jobToEvict(table: JobTable): string | undefined {
  if (table.jobs.size < LIMITS.jobs) return undefined;
  let oldest: Job | undefined;
  for (const job of table.jobs.values()) {
    if (isEnded(job) && (oldest === undefined || job.ended < oldest.ended)) oldest = job;
  }
  if (oldest !== undefined) return oldest.id;
  throw new BzzzError('BUSY', `too many pending jobs (${table.jobs.size}, limit ${LIMITS.jobs})`);
}

function assigned(job: Job, owner: PeerId, { term }: Stamp): Job {
  return { ...job, state: 'assigned', owner, attempt: job.attempt + 1, began: false, term };
}

function ended(
  job: Job,
  change: Extract<JobChange, { type: 'ended' }>,
  version: number,
  stamp: Stamp,
): Outcome['put'] {
  const { by, attempt, outcome } = change;
  const text = truncateResult(change.text);
  if (job.state === 'done' && job.doneBy === by) return 'same';
  if (isEnded(job)) return 'superseded';
  const current = isOwner(job, by, attempt);
  if (outcome !== 'done') {
    // A failed attempt must have begun, even if this table has no record of that.
    return current ? reopened({ ...job, began: true }, text, version, stamp) : 'superseded';
  }
  const earlier =
    !job.began && job.past.some((past) => past.peer === by && past.attempt === attempt);
  if (!current && !earlier) return 'superseded';
  return {
    ...job,
    state: 'done',
    owner: null,
    past: pastOf(job),
    endedAt: stamp.time,
    ended: version,
    doneBy: by,
    result: text,
  };
}

/**
 * Removes the job's owner. The job is open again, or failed if it has reached the failure limit.
 */
function reopened(job: Job, reason: string, version: number, stamp: Stamp): Job {
  const failures = job.failures + (job.began ? 1 : 0);
  const failed = failures >= LIMITS.jobFailures;
  return {
    ...job,
    state: failed ? 'failed' : 'open',
    owner: null,
    began: false,
    failures,
    past: pastOf(job),
    ...(failed ? { ended: version, endedAt: stamp.time, result: reason } : {}),
  };
}

const pastOf = (job: Job): readonly PastOwner[] =>
  job.owner === null
    ? job.past
    : [...job.past, { peer: job.owner, attempt: job.attempt }].slice(-LIMITS.jobOwners);

/**
 * Types of jobs. A job is maintenance that any member can do and no user waits for, such as
 * repairing copies of a record or refreshing a key. The leader assigns jobs to members (table.ts).
 * @module
 */
import { z } from 'zod';
import { count, peerId, time, type ViewOf } from '../../base/api-schemas.ts';
import type { PeerId, Term } from '../../base/brands.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { field, wireObject } from '../../base/codec.ts';
import { LIMITS } from '../../base/limits.ts';

export const JOB_KINDS = ['repair', 'refresh', 'index'] as const;
export type JobKind = (typeof JOB_KINDS)[number];

export const JOB_STATES = ['open', 'assigned', 'done', 'failed'] as const;
type JobState = (typeof JOB_STATES)[number];

/** An earlier owner of a job, with its attempt. */
export interface Tenure {
  readonly peer: PeerId;
  readonly attempt: number;
}

/** A job. Immutable; a change creates a new object. */
export interface Job {
  /**
   * 16 bytes in hex, or chosen by the submitter. Submitting the same id again gives the same job.
   */
  readonly id: string;
  readonly kind: JobKind;
  /** The object of the job, for example an address. Interpreted by the executor of this kind. */
  readonly subject: string;
  readonly state: JobState;
  /** The member that does the job; null unless it is assigned. */
  readonly owner: PeerId | null;
  /** Number of assignments so far. Each attempt has only one owner. */
  readonly attempt: number;
  /** The owner got the permission to begin this attempt. */
  readonly began: boolean;
  /** Term of the leader that assigned it last; 0 before. */
  readonly term: Term;
  /** Number of attempts that began and did not succeed. */
  readonly failures: number;
  /** Earlier owners, newest last, at most `LIMITS.jobOwners`. */
  readonly past: readonly Tenure[];
  /** An owner that does not report for this time loses the job, in ms. */
  readonly leaseMs: number;
  /** Wall clock of the leader in ms, for display. */
  readonly createdAt: number;
  /** Wall clock of the leader when it ended, in ms; 0 before. */
  readonly endedAt: number;
  /** Version of the table in which it was submitted. Older jobs are assigned first. */
  readonly submitted: number;
  /** Version of the table in which it ended; 0 before. Jobs that ended first are evicted first. */
  readonly ended: number;
  readonly doneBy: PeerId | null;
  /** The result of the executor, or the reason of the failure. */
  readonly result: string | null;
}

/** All jobs, as the leader keeps them. Each change increases `version` by one. */
export interface JobTable {
  readonly version: number;
  readonly jobs: ReadonlyMap<string, Job>;
}

export const EMPTY_TABLE: JobTable = { version: 0, jobs: new Map() };

/** A job in the control API and `bzzz job ls`. */
export const jobShown = z.strictObject({
  id: z.string(),
  kind: z.enum(JOB_KINDS),
  subject: z.string(),
  state: z.enum(JOB_STATES),
  /** The member that does it or has done it. */
  owner: peerId.nullable(),
  term: count,
  attempt: count,
  createdAt: time,
  endedAt: time.nullable(),
  result: z.string().nullable(),
});
export type JobDocument = ViewOf<typeof jobShown>;

/** Converts a job for the control API. */
export const jobDocument = (job: Job): JobDocument => ({
  id: job.id,
  kind: job.kind,
  subject: job.subject,
  state: job.state,
  owner: job.owner ?? job.doneBy,
  term: job.term,
  attempt: job.attempt,
  createdAt: new Date(job.createdAt).toISOString(),
  endedAt: isEnded(job) ? new Date(job.endedAt).toISOString() : null,
  result: job.result,
});

/** Whether a job is done or failed. Such a job never changes again. */
export const isEnded = (job: Job): boolean => job.state === 'done' || job.state === 'failed';

const textUpTo = (maxBytes: number) =>
  z.string().refine((text) => utf8Bytes(text).length <= maxBytes, {
    message: `expected at most ${maxBytes} bytes`,
  });

/** Schemas of fields that are both in the table and in messages. */
export const jobField = {
  /** Part of store keys, so it must not contain `!`. */
  id: z.string().regex(/^[A-Za-z0-9._:@/-]{1,128}$/, 'expected 1 to 128 of A-Z a-z 0-9 ._:@/-'),
  kind: z.enum(JOB_KINDS),
  subject: textUpTo(LIMITS.jobSubjectBytes),
  result: textUpTo(LIMITS.jobResultBytes),
  leaseMs: z
    .int()
    .min(1)
    .max(24 * 3_600_000),
  attempt: field.uint,
} as const;

/** Cuts `text` to the size limit of a result. */
export function clipResult(text: string): string {
  const bytes = utf8Bytes(text);
  if (bytes.length <= LIMITS.jobResultBytes) return text;
  const cut = new TextDecoder().decode(bytes.subarray(0, LIMITS.jobResultBytes - 3));
  // An incomplete character at the end is decoded to U+FFFD.
  return cut.replace(/\ufffd$/, '');
}

/** The schema of a job in a snapshot. */
export const jobSchema: z.ZodType<Job> = wireObject({
  id: jobField.id,
  kind: jobField.kind,
  subject: jobField.subject,
  state: z.enum(JOB_STATES),
  owner: field.peerId.nullable(),
  attempt: jobField.attempt,
  began: z.boolean(),
  term: field.term,
  failures: field.uint,
  past: z
    .array(wireObject({ peer: field.peerId, attempt: jobField.attempt }))
    .max(LIMITS.jobOwners)
    .readonly(),
  leaseMs: jobField.leaseMs,
  createdAt: field.uint,
  endedAt: field.uint,
  submitted: field.uint,
  ended: field.uint,
  doneBy: field.peerId.nullable(),
  result: jobField.result.nullable(),
})
  .refine((job) => (job.owner !== null) === (job.state === 'assigned'), {
    message: 'an owner without an assignment, or the reverse',
  })
  .readonly();

/**
 * Types and schemas of background jobs. A job is maintenance that any member can perform and no
 * user waits for, such as repairing a record's replicas or refreshing a key's shares. The leader
 * assigns each job to one member, its owner, and each assignment is a new attempt. The owner runs
 * the job with the executor (handler function) for the job's kind.
 * @module
 */

import { z } from 'zod';
import { count, peerId, time, type ViewOf } from '../../base/api-schemas.ts';
import type { PeerId, Term } from '../../base/brands.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { field, wireObject } from '../../base/codec.ts';
import { isoTime } from '../../base/iso-time.ts';
import { LIMITS } from '../../base/limits.ts';

export const JOB_KINDS = ['repair', 'refresh', 'index'] as const;
export type JobKind = (typeof JOB_KINDS)[number];

export const JOB_STATES = ['open', 'assigned', 'done', 'failed'] as const;
type JobState = (typeof JOB_STATES)[number];

/** A past owner of a job, and the attempt that it was assigned. */
export interface PastOwner {
  readonly peer: PeerId;
  readonly attempt: number;
}

/** Jobs are immutable. Each change creates a new object. */
export interface Job {
  /**
   * Chosen by the submitter, or 16 random bytes in hex. Resubmitting an id returns the same job.
   */
  readonly id: string;
  readonly kind: JobKind;
  /** The job's argument, for example an address. The executor for `kind` interprets it. */
  readonly subject: string;
  readonly state: JobState;
  /** The member that runs the job. null unless the state is `assigned`. */
  readonly owner: PeerId | null;
  /** Number of assignments so far. Each attempt has only one owner. */
  readonly attempt: number;
  /** Whether the leader has allowed the owner to begin this attempt. */
  readonly began: boolean;
  /** Term of the leader that last assigned the job, or 0. */
  readonly term: Term;
  /** Number of attempts that began and did not succeed. */
  readonly failures: number;
  /** Past owners, newest last, at most `LIMITS.jobOwners`. */
  readonly past: readonly PastOwner[];
  /**
   * The owner loses the job if it has not confirmed to the leader for this many ms that it still
   * has the job.
   */
  readonly leaseMs: number;
  /** The leader's wall-clock time in ms, for display. */
  readonly createdAt: number;
  /** The leader's wall-clock time in ms when the job ended, or 0. */
  readonly endedAt: number;
  /** Table version at which the job was submitted. Older jobs are assigned first. */
  readonly submitted: number;
  /** Table version at which the job ended, or 0. Jobs that ended first are evicted first. */
  readonly ended: number;
  readonly doneBy: PeerId | null;
  /** The executor's result, or the reason for the failure. */
  readonly result: string | null;
}

/** The set of all jobs. Each change increments `version`. */
export interface JobTable {
  readonly version: number;
  readonly jobs: ReadonlyMap<string, Job>;
}

export const EMPTY_TABLE: JobTable = { version: 0, jobs: new Map() };

/** A job as the control API and `bzzz job ls` show it. */
export const jobViewSchema = z.strictObject({
  id: z.string(),
  kind: z.enum(JOB_KINDS),
  subject: z.string(),
  state: z.enum(JOB_STATES),
  /** The member that is running the job or has completed it. */
  owner: peerId.nullable(),
  term: count,
  attempt: count,
  createdAt: time,
  endedAt: time.nullable(),
  result: z.string().nullable(),
});
export type JobView = ViewOf<typeof jobViewSchema>;

/** Converts a job for the control API. */
export const jobView = (job: Job): JobView => ({
  id: job.id,
  kind: job.kind,
  subject: job.subject,
  state: job.state,
  owner: job.owner ?? job.doneBy,
  term: job.term,
  attempt: job.attempt,
  createdAt: isoTime(job.createdAt),
  endedAt: isEnded(job) ? isoTime(job.endedAt) : null,
  result: job.result,
});

/** Whether a job is done or failed. Such a job never changes again. */
export const isEnded = (job: Job): boolean => job.state === 'done' || job.state === 'failed';

const textUpTo = (maxBytes: number) =>
  z.string().refine((text) => utf8Bytes(text).length <= maxBytes, {
    message: `expected at most ${maxBytes} bytes`,
  });

/** Schemas of the fields that the table and the messages share. */
export const jobField = {
  /**
   * Ids become store keys, so they must not contain `!`, which separates the store's namespaces.
   */
  id: z
    .string()
    .regex(
      /^[A-Za-z0-9._:@/-]{1,128}$/,
      'expected 1 to 128 letters, digits or the characters ._:@/-',
    ),
  kind: z.enum(JOB_KINDS),
  subject: textUpTo(LIMITS.jobSubjectBytes),
  result: textUpTo(LIMITS.jobResultBytes),
  leaseMs: z
    .int()
    .min(1)
    .max(24 * 3_600_000),
  attempt: field.uint,
} as const;

/** Truncates `text` to the size limit of a result. */
export function truncateResult(text: string): string {
  const bytes = utf8Bytes(text);
  if (bytes.length <= LIMITS.jobResultBytes) return text;
  const cut = new TextDecoder().decode(bytes.subarray(0, LIMITS.jobResultBytes - 3));
  // A character cut in half decodes to U+FFFD.
  return cut.replace(/\ufffd$/, '');
}

/** The schema of a job in the table that the leader replicates to the voters. */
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
    message: 'a job must have an owner if and only if it is assigned',
  })
  .readonly();

/**
 * The RPCs of the background job service. Every request carries a term, so that stale leaders can
 * be rejected. A job's owner is the member to which the leader has assigned it.
 *
 * | topic         | direction        | request -> response                                      |
 * | ------------- | ---------------- | -------------------------------------------------------- |
 * | `jobs/submit` | member to leader | a job -> its state once committed                        |
 * | `jobs/begin`  | owner to leader  | attempts -> those that may begin now                     |
 * | `jobs/ended`  | owner to leader  | outcomes -> those that need not be reported again        |
 * | `jobs/owner`  | member to leader | a job and a member -> whether that member is running it  |
 * | `jobs/assign` | leader to owner  | jobs -> those for which the owner has no executor        |
 * | `jobs/ask`    | leader to owner  | attempts -> their status on the owner                    |
 * | `jobs/state`  | leader to voter  | term -> the voter's latest manifest                      |
 * | `jobs/chunk`  | leader to voter  | hashes -> the chunks that the voter has                  |
 * | `jobs/store`  | leader to voter  | manifest and chunks -> hashes of chunks still missing    |
 * @module
 */
import { z } from 'zod';
import { decode, encode, field, wireObject } from '../../base/codec.ts';
import { LIMITS } from '../../base/limits.ts';
import { MANIFEST_BYTES } from './snapshot.ts';
import { JOB_STATES, type JobView, jobField } from './types.ts';

export const TOPICS = {
  submit: 'jobs/submit',
  begin: 'jobs/begin',
  ended: 'jobs/ended',
  owner: 'jobs/owner',
  assign: 'jobs/assign',
  ask: 'jobs/ask',
  state: 'jobs/state',
  chunk: 'jobs/chunk',
  store: 'jobs/store',
} as const;

const JOBS_PER_MESSAGE = LIMITS.jobsPerOwner;
/** Size limits for messages without and with snapshot data. */
const SMALL_BYTES = 262_144;
const LARGE_BYTES = LIMITS.directFrameBytes;
/** Maximum number of chunks in one message. */
export const CHUNKS_PER_FRAME = LIMITS.snapshotFrameBytes / LIMITS.snapshotChunkBytes;

const attempt = wireObject({ id: jobField.id, attempt: jobField.attempt }).readonly();
const ids = z.array(jobField.id).max(JOBS_PER_MESSAGE).readonly();
const hash: z.ZodType<Uint8Array> = field.bytes(32);
const hashes = (max: number) => z.array(hash).max(max).readonly();
const chunk: z.ZodType<Uint8Array> = field.bytesUpTo(LIMITS.snapshotChunkBytes);
const chunks = z.array(chunk).max(CHUNKS_PER_FRAME).readonly();
const manifest: z.ZodType<Uint8Array> = field.bytesUpTo(MANIFEST_BYTES);

/** Identifies an attempt. */
export type AttemptRef = z.infer<typeof attempt>;

const assignedJob = wireObject({
  id: jobField.id,
  kind: jobField.kind,
  subject: jobField.subject,
  attempt: jobField.attempt,
}).readonly();
/** A job as it is sent to its owner. */
export type AssignedJob = z.infer<typeof assignedJob>;

const report = wireObject({
  id: jobField.id,
  attempt: jobField.attempt,
  outcome: z.enum(['done', 'failed', 'lost']),
  text: jobField.result,
}).readonly();
/** The outcome of an attempt. */
export type Report = z.infer<typeof report>;

const attemptStatus = wireObject({
  id: jobField.id,
  /** Also `none` if the owner has a different attempt of the job. */
  state: z.enum(['none', 'waiting', 'running', 'ended']),
  /** Set only if the state is `ended`. */
  report: report.nullable(),
}).readonly();
/** The status of an attempt on its owner. */
export type AttemptStatus = z.infer<typeof attemptStatus>;

const jobView: z.ZodType<JobView> = wireObject({
  id: jobField.id,
  kind: jobField.kind,
  subject: jobField.subject,
  state: z.enum(JOB_STATES),
  owner: field.peerId.nullable(),
  term: field.uint,
  attempt: jobField.attempt,
  createdAt: field.text(32),
  endedAt: field.text(32).nullable(),
  result: jobField.result.nullable(),
});

/** Encoder and decoder of a message body. */
const message = <T>(what: string, schema: z.ZodType<T>, maxBytes: number) => ({
  encode: (body: T): Uint8Array => encode(body),
  decode: (bytes: Uint8Array): T => decode(what, schema, bytes, maxBytes),
});

const withTerm = { v: z.literal(1), term: field.term };

/** The message bodies. Each `decode` throws BAD_MESSAGE for anything else. */
export const wire = {
  submit: message(
    'job submission',
    wireObject({
      ...withTerm,
      id: jobField.id,
      kind: jobField.kind,
      subject: jobField.subject,
    }),
    SMALL_BYTES,
  ),
  submitted: message('job', wireObject({ v: z.literal(1), job: jobView }), SMALL_BYTES),

  begin: message(
    'begin request',
    wireObject({ ...withTerm, jobs: z.array(attempt).max(JOBS_PER_MESSAGE).readonly() }),
    SMALL_BYTES,
  ),
  granted: message('begin answer', wireObject({ v: z.literal(1), granted: ids }), SMALL_BYTES),

  ended: message(
    'job report',
    wireObject({ ...withTerm, reports: z.array(report).max(JOBS_PER_MESSAGE).readonly() }),
    SMALL_BYTES,
  ),
  settled: message('report answer', wireObject({ v: z.literal(1), settled: ids }), SMALL_BYTES),

  owner: message(
    'job owner question',
    wireObject({
      ...withTerm,
      kind: jobField.kind,
      subject: jobField.subject,
      owner: field.peerId,
    }),
    SMALL_BYTES,
  ),
  owned: message(
    'job owner answer',
    wireObject({ v: z.literal(1), owned: z.boolean() }),
    SMALL_BYTES,
  ),

  assign: message(
    'job assignment',
    wireObject({ ...withTerm, jobs: z.array(assignedJob).max(JOBS_PER_MESSAGE).readonly() }),
    SMALL_BYTES,
  ),
  unfit: message('assignment answer', wireObject({ v: z.literal(1), unfit: ids }), SMALL_BYTES),

  ask: message(
    'job question',
    wireObject({ ...withTerm, jobs: z.array(attempt).max(JOBS_PER_MESSAGE).readonly() }),
    SMALL_BYTES,
  ),
  held: message(
    'job answer',
    wireObject({ v: z.literal(1), jobs: z.array(attemptStatus).max(JOBS_PER_MESSAGE).readonly() }),
    SMALL_BYTES,
  ),

  state: message('state question', wireObject(withTerm), SMALL_BYTES),
  manifest: message(
    'state answer',
    wireObject({
      v: z.literal(1),
      manifest: manifest.nullable(),
    }),
    LARGE_BYTES,
  ),

  chunk: message(
    'chunk request',
    wireObject({ ...withTerm, hashes: hashes(CHUNKS_PER_FRAME) }),
    SMALL_BYTES,
  ),
  chunks: message('chunks', wireObject({ v: z.literal(1), chunks }), LARGE_BYTES),

  store: message('snapshot', wireObject({ ...withTerm, manifest, chunks }), LARGE_BYTES),
  missing: message(
    'snapshot answer',
    wireObject({ v: z.literal(1), missing: hashes(LIMITS.snapshotChunks) }),
    SMALL_BYTES,
  ),
} as const;

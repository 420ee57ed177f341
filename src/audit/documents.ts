/**
 * Requests and answers of the control API about the audit log.
 * @module
 */
import { z } from 'zod';
import { count, peerId, text, time, type ViewOf } from '../base/api-schemas.ts';
import { fault } from './chain.ts';
import { auditRow, hash, head, OUTCOMES } from './row.ts';

/** Rows in one answer. */
const PAGE = 1_000;

const number = z
  .string()
  .regex(/^\d{1,15}$/)
  .transform(Number);

/** Absent fields match every row. */
export const auditQuery = z.strictObject({
  since: z.iso.datetime().optional(),
  until: z.iso.datetime().optional(),
  actor: text(128).optional(),
  action: text(64).optional(),
  key: text(128).optional(),
  peer: text(128).optional(),
  address: text(1_024).optional(),
  outcome: z.enum(OUTCOMES).optional(),
  limit: number.refine((n) => n >= 1 && n <= PAGE, { message: `1 to ${PAGE}` }).optional(),
  /** Begins after this line; without it the answer has the newest lines. */
  after: number.optional(),
});
export type AuditQuery = z.output<typeof auditQuery>;

/** @property next what `after` takes to go on. */
export const auditPage = z.strictObject({ rows: z.array(auditRow), next: count });
export type AuditPage = ViewOf<typeof auditPage>;

export const auditVerified = z.strictObject({
  valid: z.boolean(),
  peerId,
  rows: count,
  /** Numbers of the first and the last line; 0 without any. */
  first: count,
  last: count,
  /** In order; at most 100. */
  faults: z.array(fault),
  /** Members that were asked for the seals that they remember. */
  witnesses: z.array(peerId),
});
export type AuditVerified = ViewOf<typeof auditVerified>;

/** A part of the log from its first line on. @property before of which only older lines count. */
export const auditPartRequest = z.strictObject({ before: z.iso.datetime() });
export const auditPart = z.strictObject({
  peerId,
  clusterId: z.string(),
  /** What comes before the first line. */
  begin: head,
  /** The last line. The same as `begin` if no line is older. */
  end: head,
  seal: z.string().meta({ description: 'base64 of the signature on `begin` and `end`' }),
  sealedAt: time,
});
export type AuditPart = ViewOf<typeof auditPart>;

/** Deletes the lines up to `seq`, which are in an archive. */
export const auditArchivedRequest = z.strictObject({ seq: z.int().min(1), hash });
export const auditArchived = z.strictObject({ rows: count });

/**
 * Schemas for the API's audit requests and responses.
 * @module
 */
import { z } from 'zod';
import { count, peerId, text, time, type ViewOf } from '../base/api-schemas.ts';
import { fault } from './chain.ts';
import { auditRow, hash, head, OUTCOMES } from './row.ts';

/** Maximum rows per response. */
export const MAX_PAGE_SIZE = 1_000;

const number = z
  .string()
  .regex(/^\d{1,15}$/)
  .transform(Number);

/** An omitted field matches every row. */
export const auditQuery = z.strictObject({
  since: z.iso.datetime().optional(),
  until: z.iso.datetime().optional(),
  actor: text(128).optional(),
  user: text(64).toLowerCase().optional(),
  action: text(64).optional(),
  key: text(128).optional(),
  peer: text(128).optional(),
  address: text(1_024).optional(),
  outcome: z.enum(OUTCOMES).optional(),
  contains: text(256).optional(),
  limit: number
    .refine((n) => n >= 1 && n <= MAX_PAGE_SIZE, { message: `a number from 1 to ${MAX_PAGE_SIZE}` })
    .optional(),
  /** Return the rows after this one. If omitted, the newest rows are returned. */
  after: number.optional(),
  /** Return only rows before this one. It pages backward from the newest rows. */
  before: number.optional(),
});
export type AuditQuery = z.output<typeof auditQuery>;

/** @property next the value of `after` for the next page. */
export const auditPage = z.strictObject({
  rows: z.array(auditRow),
  next: count,
  deletedBefore: time.optional().meta({
    description:
      'The time of the oldest stored entry. Present if the search covers earlier entries, which were dropped or archived.',
  }),
});
export type AuditPage = ViewOf<typeof auditPage>;

/** The estimate for an idle log. */
export const MAX_RETENTION_MS = 365 * 86_400_000;

export const auditRetention = z.strictObject({
  capacityBytes: count,
  retentionMs: count.meta({
    description: 'How long an entry is kept at the rate of the last few minutes, up to a year',
  }),
});
export type AuditRetention = ViewOf<typeof auditRetention>;

export const auditVerified = z.strictObject({
  valid: z.boolean(),
  peerId,
  rows: count,
  /** The numbers of the first and last rows, or 0 if there are none. */
  first: count,
  last: count,
  /** At most 100, sorted by row. */
  faults: z.array(fault),
  /**
   * The other members that supplied checkpoints of this log (signed row hashes that they store).
   */
  witnesses: z.array(peerId),
});
export type AuditVerified = ViewOf<typeof auditVerified>;

/** Requests the oldest part of the log for archiving: the rows from before the time `before`. */
export const auditPartRequest = z.strictObject({ before: z.iso.datetime() });
export const auditPart = z.strictObject({
  peerId,
  clusterId: z.string(),
  /** The number and hash of the row before the first row. */
  begin: head,
  /** The last row. Equals `begin` if no row is old enough. */
  end: head,
  keptTo: count.optional().meta({
    description: 'The archive starts with the entries up to this one, which a full log has kept',
  }),
  seal: z
    .string()
    .meta({ description: 'Base64-encoded signature over `begin`, `end` and the kept entries' }),
  sealedAt: time,
});
export type AuditPart = ViewOf<typeof auditPart>;

/** Deletes the rows up to `seq`, and the kept rows up to `keptTo`, once they have been archived. */
export const auditArchivedRequest = z.strictObject({
  seq: z.int().min(1),
  hash,
  keptTo: z.int().min(1).optional(),
});
export const auditArchived = z.strictObject({ rows: count });

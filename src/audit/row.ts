/**
 * Defines, encodes and hashes one row of the audit log's hash chain. A row has the same fields on
 * disk, in API responses and in archives, so its hash can be recomputed from any of them.
 * @module
 */
import { z } from 'zod';
import { count, peerId, time, type ViewOf } from '../base/api-schemas.ts';
import { sha256, toHex } from '../base/bytes.ts';
import { decode, encode } from '../base/codec.ts';
import { isoTime } from '../base/iso-time.ts';
import { LIMITS } from '../base/limits.ts';
import { redactText } from '../system/log/redact.ts';

export const OUTCOMES = ['ok', 'refused', 'failed'] as const;
export type Outcome = (typeof OUTCOMES)[number];

/** SHA-256 in lower-case hex. */
export const hash = z.string().regex(/^[0-9a-f]{64}$/);

const detail = z.union([z.string(), z.number(), z.boolean(), z.array(z.string())]);
export type Detail = ViewOf<typeof detail>;

export const auditRow = z.strictObject({
  /** The row number. Rows are numbered consecutively from 1. */
  seq: z.int().min(1),
  /** The hash of the previous row. */
  prev: hash,
  time,
  actor: z.string().meta({
    description:
      'Who performed the action: owner, group, self, `login NAME`, `token NAME` or a peer ID',
  }),
  action: z.string().meta({ description: 'Name of the action, such as `key.sign`' }),
  key: z.string().exactOptional(),
  peer: peerId.exactOptional(),
  address: z.string().exactOptional(),
  outcome: z.enum(OUTCOMES),
  details: z.record(z.string(), detail).exactOptional(),
});
export type AuditRow = ViewOf<typeof auditRow>;

/** An auditable event, before it is appended to the log. */
export type AuditEvent = Omit<AuditRow, 'seq' | 'prev' | 'time'>;

/** The head of a chain: the number and hash of its last row. */
export const head = z.strictObject({ seq: count, hash });
export type Head = ViewOf<typeof head>;

/** The action of the rows from contributions.ts, which limits their size without truncating lists. */
export const CONTRIBUTED = 'key.contributed';

/** The serving host logs these actions, with the client as the actor. */
export const REQUESTED: readonly string[] = [
  'key.sign',
  'key.decrypt',
  'key.decrypt-age',
  'key.revoke-certificates',
];
/** A holder logs these actions, with the requesting host as the actor. */
export const SERVED: readonly string[] = ['key.signed', 'key.decrypted'];

/** The size budget of a stored row. */
const ROW_BYTES = 4_096;
const MAX_TEXT_LENGTH = 200;
const MAX_ITEMS = 16;

/** Later releases may add fields. They are part of the hash, so they must be preserved. */
const rowSchema = z.looseObject(auditRow.shape);

/**
 * Truncates text without splitting a surrogate pair. It also masks secrets, because users sometimes
 * paste an invitation to the cluster in place of an id.
 */
function truncate(raw: string, maxLength = MAX_TEXT_LENGTH): string {
  const text = redactText(raw);
  if (text.length <= maxLength) return text;
  const end = /[\uD800-\uDBFF]/.test(text.charAt(maxLength - 1)) ? maxLength - 1 : maxLength;
  return `${text.slice(0, end)}…`;
}

const truncateDetail = (value: Detail): Detail => {
  if (typeof value === 'string') return truncate(value);
  return Array.isArray(value)
    ? value.slice(0, MAX_ITEMS).map((item: string) => truncate(item, 64))
    : value;
};

/** Encodes an event as the row that follows `before`. Long strings are truncated. */
export function encodeRow(
  before: Head,
  { key, peer, address, details, ...event }: AuditEvent,
  wallMs: number,
): { readonly row: AuditRow; readonly bytes: Uint8Array } {
  const row: AuditRow = {
    seq: before.seq + 1,
    prev: before.hash,
    time: isoTime(wallMs),
    actor: truncate(event.actor),
    action: truncate(event.action),
    ...(key === undefined ? {} : { key: truncate(key) }),
    ...(peer === undefined ? {} : { peer: truncate(peer) }),
    ...(address === undefined ? {} : { address: truncate(address, LIMITS.addressBytes) }),
    outcome: event.outcome,
    ...(details && { details: event.action === CONTRIBUTED ? details : bounded(details) }),
  };
  return { row, bytes: encode(row) };
}

/** Cuts long lists, drops trailing details that would make the row too large, and marks the cut. */
function bounded(details: Readonly<Record<string, Detail>>): Record<string, Detail> {
  const out: Record<string, Detail> = {};
  let remaining = ROW_BYTES / 2;
  for (const [name, value] of Object.entries(details)) {
    const truncated = truncateDetail(value);
    const headers = 4 * (2 + (Array.isArray(truncated) ? truncated.length : 0));
    remaining -= Buffer.byteLength(name) + Buffer.byteLength(String(truncated)) + headers;
    if (remaining < 0) break;
    out[name] = truncated;
  }
  const isCut = Object.entries(details).some(
    ([name, value]) => !(name in out) || (Array.isArray(value) && value.length > MAX_ITEMS),
  );
  return isCut ? { ...out, truncated: true } : out;
}

/** @throws BAD_MESSAGE if the row is corrupt. */
export const decodeRow = (bytes: Uint8Array): AuditRow =>
  decode('audit log entry', rowSchema, bytes, 2 * ROW_BYTES) as AuditRow;

export const hashOf = (row: Uint8Array): string => toHex(sha256(row));

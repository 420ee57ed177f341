/**
 * The rows of the audit log: what a row holds, its size, and its hash. A row has the same fields on
 * the disk, in answers of the control socket and in archives, so its hash can be computed anywhere.
 * @module
 */
import { z } from 'zod';
import { count, peerId, time, type ViewOf } from '../base/api-schemas.ts';
import { sha256, toHex, utf8Bytes } from '../base/bytes.ts';
import { decode, encode } from '../base/codec.ts';
import { LIMITS } from '../base/limits.ts';
import { redactText } from '../system/log/redact.ts';

export const OUTCOMES = ['ok', 'refused', 'failed'] as const;
export type Outcome = (typeof OUTCOMES)[number];

/** SHA-256 in lower-case hex. */
export const hash = z.string().regex(/^[0-9a-f]{64}$/);

const detail = z.union([z.string(), z.number(), z.boolean(), z.array(z.string())]);
export type Detail = ViewOf<typeof detail>;

export const auditRow = z.strictObject({
  /** Number of the line; the first is 1, and none is left out. */
  seq: z.int().min(1),
  /** Hash of the line before. */
  prev: hash,
  time,
  actor: z.string().meta({ description: 'owner, group, self, or a peer id' }),
  action: z.string().meta({ description: 'such as `key.sign`' }),
  key: z.string().exactOptional(),
  peer: peerId.exactOptional(),
  address: z.string().exactOptional(),
  outcome: z.enum(OUTCOMES),
  details: z.record(z.string(), detail).exactOptional(),
});
export type AuditRow = ViewOf<typeof auditRow>;

/** What happened, before it has a place in the log. */
export type Act = Omit<AuditRow, 'seq' | 'prev' | 'time'>;

/** The end of a chain: the number and the hash of its last row. */
export const head = z.strictObject({ seq: count, hash });
export type Head = ViewOf<typeof head>;

/** Size of a stored row. */
const ROW_BYTES = 4_096;
const TEXT = 200;
const ITEMS = 16;

/** A later version may add fields. They are part of the hash, so they are kept. */
const rowSchema = z.looseObject(auditRow.shape);

/**
 * Text of bounded length, cut between two characters. People paste invitations where an id belongs,
 * so those are hidden.
 */
function cut(given: string, most = TEXT): string {
  const text = redactText(given);
  if (text.length <= most) return text;
  const end = /[\uD800-\uDBFF]/.test(text.charAt(most - 1)) ? most - 1 : most;
  return `${text.slice(0, end)}…`;
}

const cutDetail = (value: Detail): Detail => {
  if (typeof value === 'string') return cut(value);
  return Array.isArray(value) ? value.slice(0, ITEMS).map((item: string) => cut(item, 64)) : value;
};

/** Gives an act its place behind `before`. Long texts are cut. */
export function encodeRow(
  before: Head,
  { key, peer, address, details, ...act }: Act,
  wallMs: number,
): { readonly row: AuditRow; readonly bytes: Uint8Array } {
  const row: AuditRow = {
    seq: before.seq + 1,
    prev: before.hash,
    time: new Date(wallMs).toISOString(),
    actor: cut(act.actor),
    action: cut(act.action),
    ...(key === undefined ? {} : { key: cut(key) }),
    ...(peer === undefined ? {} : { peer: cut(peer) }),
    ...(address === undefined ? {} : { address: cut(address, LIMITS.addressBytes) }),
    outcome: act.outcome,
    ...(details === undefined ? {} : { details: bounded(details) }),
  };
  return { row, bytes: encode(row) };
}

/** Fields are left out from the end when they would make the row too large. */
function bounded(details: Readonly<Record<string, Detail>>): Record<string, Detail> {
  const out: Record<string, Detail> = {};
  let room = ROW_BYTES / 2;
  for (const [name, value] of Object.entries(details)) {
    const short = cutDetail(value);
    room -= utf8Bytes(name).length + utf8Bytes(String(short)).length + 4 * ITEMS;
    if (room < 0) return out;
    out[name] = short;
  }
  return out;
}

/** Reads a stored row. @throws BAD_MESSAGE when it is damaged. */
export const decodeRow = (bytes: Uint8Array): AuditRow =>
  decode('line of the audit log', rowSchema, bytes, 2 * ROW_BYTES) as AuditRow;

export const hashOf = (row: Uint8Array): string => toHex(sha256(row));

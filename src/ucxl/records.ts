/**
 * Encodes and verifies the values in the DHT record store. Each value embeds its *series*, the
 * canonical address whose hash is its key, so that nobody can store a valid record under another
 * record's key.
 *
 * ```
 * one         {v: 1, series, body}                              /ucxl/i/<series id>
 * perAuthor   {v: 1, series, candidates: [{author, body}]}      /ucxl/c/<series id>
 * newest      {v: 1, series, body}                              /ucxl/h/<series id>
 * trace       {v: 1, series, author, body}                      /ucxl/t/<series id>
 * content     the bytes themselves                              /ucxl/m/<CID>
 * ```
 *
 * `one` is an immutable record, `perAuthor` a set with one record (a *candidate*) per author,
 * `newest` a mutable record (a *head* record), and `trace` an evictable record of a finished
 * session. A record's *pin* is the CID of its body. Each address belongs to a `RecordKind`, which
 * selects one of these forms and verifies the body.
 * @module
 */
import { CID } from 'multiformats/cid';
import { z } from 'zod';
import { BoundedMap } from '../base/bounded-map.ts';
import type { PeerId } from '../base/brands.ts';
import { compareBytes, compareText, equalBytes } from '../base/bytes.ts';
import { contentPin, decode, encode, field } from '../base/codec.ts';
import { BzzzError, isBadMessage } from '../base/errors.ts';
import { REPORT_IT } from '../base/hints.ts';
import { LIMITS } from '../base/limits.ts';
import { type Address, series, seriesId } from './address.ts';
import type { HeadKind, HeadOrder, RecordKind, RecordMetadata, TraceKind } from './kinds.ts';
import { parseSeries } from './parse.ts';

/** The inputs that a node needs to verify records. */
export interface RecordRules {
  readonly kinds: readonly RecordKind[];
  /**
   * Whether `peer` is or was a member. Only such peers may author candidates. Otherwise anyone
   * could fill a set, which has a small size limit, by signing with fresh keys.
   */
  isKnown(peer: PeerId): boolean;
}

/** A verified record body with its metadata. */
export interface VerifiedRecord {
  /** The peer that signed the record. Null for content, which is unsigned. */
  readonly writer: PeerId | null;
  readonly type: string;
  /** ISO 8601 UTC, or null if the record has no time. */
  readonly time: string | null;
  /** ISO 8601 UTC, or null if the record never expires. */
  readonly expires: string | null;
  /** The CID of `bytes`, as text. */
  readonly pin: string;
  readonly bytes: Uint8Array;
}

/** An unverified entry of a candidate set. */
export interface Candidate {
  readonly author: PeerId;
  readonly body: Uint8Array;
}

/** An upper bound on the bytes for the format version, the series and their CBOR framing. */
const FRAME_BYTES = LIMITS.addressBytes + 64;
/** An upper bound on the bytes for a candidate's author and its CBOR framing. */
const CANDIDATE_FRAME_BYTES = 128;

/** The maximum size of a stored value of each form, in bytes. */
export const STORED_BYTES = {
  one: LIMITS.recordBytes + FRAME_BYTES,
  perAuthor: LIMITS.candidates * (LIMITS.candidateBytes + CANDIDATE_FRAME_BYTES) + FRAME_BYTES,
  newest: LIMITS.recordBytes + FRAME_BYTES,
  trace: LIMITS.sessionMessageBytes + CANDIDATE_FRAME_BYTES + FRAME_BYTES,
} as const;

const seriesText = field.text(LIMITS.addressBytes);
const oneSchema = z.strictObject({
  v: z.literal(1),
  series: seriesText,
  body: field.bytesUpTo(LIMITS.recordBytes),
});
const traceSchema = z.strictObject({
  v: z.literal(1),
  series: seriesText,
  author: field.peerId,
  body: field.bytesUpTo(LIMITS.sessionMessageBytes),
});
const perAuthorSchema = z.strictObject({
  v: z.literal(1),
  series: seriesText,
  candidates: z
    .array(z.strictObject({ author: field.peerId, body: field.bytesUpTo(LIMITS.candidateBytes) }))
    .min(1)
    .max(LIMITS.candidates)
    .refine(isSortedByAuthor, { message: 'expected one candidate per author, sorted by author' }),
});

interface VerifiedSet {
  readonly kind: RecordKind;
  readonly value: Uint8Array;
  readonly records: readonly VerifiedRecord[];
}

/**
 * The candidate sets that this host encoded last, by store key. Every signature creates one, and
 * the journal, the datastore and each read-back would otherwise decode and verify it again.
 */
const ownSets = new BoundedMap<string, VerifiedSet>(256);

/**
 * Encodes a verified record for the store.
 * @throws BAD_MESSAGE if its author was never a member, since other nodes would reject the record
 * too.
 */
export function encodeRecord(
  rules: RecordRules,
  kind: RecordKind,
  address: Address,
  record: VerifiedRecord,
): Uint8Array {
  const { writer, bytes } = record;
  const hasAuthor = kind.cardinality === 'perAuthor' || kind.cardinality === 'trace';
  if (!hasAuthor || writer === null) return encodeOne(series(address), bytes);
  if (!rules.isKnown(writer)) throw nonMemberError(writer);
  if (kind.cardinality === 'trace') {
    return encode({ v: 1, series: series(address), author: writer, body: bytes });
  }
  const value = encodeCandidates(series(address), [{ author: writer, body: bytes }]);
  // Cache copies, because the caller may modify its arrays.
  const records = [{ ...record, bytes: new Uint8Array(bytes) }];
  ownSets.set(seriesId(series(address)), { kind, value: new Uint8Array(value), records });
  return value;
}

export const encodeOne = (canonicalSeries: string, body: Uint8Array): Uint8Array =>
  encode({ v: 1, series: canonicalSeries, body });

/** @param candidates in any order, at most one per author. */
export const encodeCandidates = (
  canonicalSeries: string,
  candidates: readonly Candidate[],
): Uint8Array =>
  encode({
    v: 1,
    series: canonicalSeries,
    candidates: [...candidates].sort((a, b) => compareText(a.author, b.author)),
  });

/**
 * Decodes an immutable or head record without verifying its body.
 * @throws BAD_MESSAGE.
 */
export const decodeOne = (value: Uint8Array) =>
  decode('record', oneSchema, value, STORED_BYTES.one);

/** Decodes a candidate set without verifying the candidates. @throws BAD_MESSAGE. */
export const decodeCandidates = (value: Uint8Array) =>
  decode('candidates', perAuthorSchema, value, STORED_BYTES.perAuthor);

/**
 * Verifies the encoding, key and body of a stored immutable record.
 * @param suffix the store key, which must be the hash of the record's series.
 * @throws BAD_MESSAGE.
 */
export function openOne(rules: RecordRules, suffix: string, value: Uint8Array): VerifiedRecord {
  const stored = decodeOne(value);
  const address = boundAddress(stored.series, suffix);
  return verifyBody(kindAt(rules.kinds, address, 'one'), address, stored.body);
}

/**
 * Like {@link openOne}, for a head record.
 * @throws BAD_MESSAGE.
 */
export function openHead(rules: RecordRules, suffix: string, value: Uint8Array): VerifiedRecord {
  const stored = decodeOne(value);
  const address = boundAddress(stored.series, suffix);
  return verifyBody(kindAt(rules.kinds, address, 'newest'), address, stored.body);
}

/**
 * Like {@link openOne}, for a trace. Its author must be a current or former member.
 * @throws BAD_MESSAGE.
 */
export function openTrace(rules: RecordRules, suffix: string, value: Uint8Array): VerifiedRecord {
  const stored = decodeTrace(value);
  const address = boundAddress(stored.series, suffix);
  return openSigned(rules, kindAt(rules.kinds, address, 'trace'), address, stored);
}

/**
 * Verifies a body, which must be signed by `author`, a current or former member.
 * @throws BAD_MESSAGE.
 */
function openSigned(
  rules: RecordRules,
  kind: RecordKind,
  address: Address,
  { author, body }: Candidate,
): VerifiedRecord {
  const copy = verifyBody(kind, address, body);
  if (copy.writer !== author)
    throw refused(`the record attributed to ${author} was signed by a different host`);
  if (!rules.isKnown(author)) throw nonMemberError(author);
  return copy;
}

/** Decodes a trace without verifying it. @throws BAD_MESSAGE. */
const decodeTrace = (value: Uint8Array) => decode('record', traceSchema, value, STORED_BYTES.trace);

/**
 * Returns the body of a valid head record, and the order that decides which value is newer.
 * @throws BAD_MESSAGE.
 */
export function orderOfHead(
  rules: RecordRules,
  suffix: string,
  value: Uint8Array,
): { readonly order: HeadOrder; readonly body: Uint8Array } {
  const { series: canonicalSeries, body } = decodeOne(value);
  const address = boundAddress(canonicalSeries, suffix);
  return { order: kindAt(rules.kinds, address, 'newest').order(body), body };
}

/**
 * Like {@link orderOfHead}, for a trace.
 * @throws BAD_MESSAGE.
 */
export function orderOfTrace(
  rules: RecordRules,
  suffix: string,
  value: Uint8Array,
): { readonly order: HeadOrder; readonly body: Uint8Array } {
  const { series: canonicalSeries, body } = decodeTrace(value);
  const address = boundAddress(canonicalSeries, suffix);
  return { order: kindAt(rules.kinds, address, 'trace').order(body), body };
}

/**
 * Like {@link openOne}, for a candidate set. Each candidate must be signed by its author.
 * @returns the candidates sorted by CID. Readers take the first by default, so they all agree.
 * @throws BAD_MESSAGE.
 */
export function openCandidates(
  rules: RecordRules,
  suffix: string,
  value: Uint8Array,
): VerifiedRecord[] {
  const own = ownSets.get(suffix);
  if (own !== undefined && isStillValid(rules, own) && equalBytes(own.value, value))
    return own.records.map((record) => ({ ...record, bytes: new Uint8Array(record.bytes) }));
  const stored = decodeCandidates(value);
  const address = boundAddress(stored.series, suffix);
  const kind = kindAt(rules.kinds, address, 'perAuthor');
  const records = stored.candidates.map((candidate) => openSigned(rules, kind, address, candidate));
  return records.sort((a, b) => comparePins(a.pin, b.pin));
}

const isStillValid = (rules: RecordRules, { kind, records }: VerifiedSet): boolean =>
  rules.kinds.includes(kind) &&
  records.every(({ writer }) => writer !== null && rules.isKnown(writer));

/**
 * Verifies content against its store key, which is its CID.
 * @throws BAD_MESSAGE.
 */
export function openContent(suffix: string, value: Uint8Array): VerifiedRecord {
  if (value.length > LIMITS.contentBytes) {
    throw refused(`content is too large (${value.length} bytes, limit ${LIMITS.contentBytes})`);
  }
  const pin = contentPin(value);
  if (pin !== suffix) throw refused(`content does not match hash ${suffix}`);
  const type = 'application/octet-stream';
  return { writer: null, type, time: null, expires: null, pin, bytes: value };
}

/** @throws NOT_FOUND if no kind matches `address`. */
export function requireKind({ kinds }: RecordRules, address: Address): RecordKind {
  const kind = findKind(kinds, address);
  if (kind !== undefined) return kind;
  throw new BzzzError('NOT_FOUND', `${series(address)} does not match any record type`, {
    hint: 'see docs/reference/ucxl-addresses.md for the supported addresses',
  });
}

/**
 * @returns the kind that matches `address`, if any.
 * @throws BAD_MESSAGE if two kinds match.
 */
export function findKind(kinds: readonly RecordKind[], address: Address): RecordKind | undefined {
  const [kind, other] = kinds.filter((k) => k.matches(address));
  if (kind !== undefined && other !== undefined) {
    const both = `${kind.name} and ${other.name}`;
    throw new BzzzError('BAD_MESSAGE', `${series(address)} matches two record types: ${both}`, {
      why: 'this is a bug in bzzz',
      hint: REPORT_IT,
    });
  }
  return kind;
}

/**
 * Checks the size of a body, then calls `kind.verify`.
 * @throws BAD_MESSAGE.
 */
export function verifyBody(kind: RecordKind, address: Address, body: Uint8Array): VerifiedRecord {
  const maxBytes = Math.min(kind.maxBytes, BODY_BYTES[kind.cardinality]);
  if (body.length > maxBytes) {
    throw refused(`${kind.name} is too large (${body.length} bytes, limit ${maxBytes})`);
  }
  const { writer, type, time = null, expires = null } = verified(kind, address, body);
  const pin = contentPin(body);
  return { writer, type, time, expires, pin, bytes: body };
}

/** Compares CIDs by their bytes, which sort differently from their base32 text. */
export const comparePins = (a: string, b: string): number =>
  compareBytes(CID.parse(a).bytes, CID.parse(b).bytes);

const BODY_BYTES = {
  one: LIMITS.recordBytes,
  perAuthor: LIMITS.candidateBytes,
  newest: LIMITS.recordBytes,
  trace: LIMITS.sessionMessageBytes,
} as const;

const refused = (message: string, cause?: unknown): BzzzError =>
  new BzzzError('BAD_MESSAGE', message, cause === undefined ? {} : { cause });

const nonMemberError = (author: PeerId): BzzzError =>
  refused(`the record is signed by ${author}, which was never a cluster member`);

/** Calls `kind.verify`, and converts any exception into BAD_MESSAGE. */
function verified(kind: RecordKind, address: Address, body: Uint8Array): RecordMetadata {
  try {
    return kind.verify(address, body);
  } catch (thrown) {
    if (isBadMessage(thrown)) throw thrown;
    const reason = thrown instanceof Error ? thrown.message : String(thrown);
    throw refused(`invalid ${kind.name} at ${series(address)}: ${reason}`, thrown);
  }
}

function boundAddress(canonicalSeries: string, suffix: string): Address {
  if (seriesId(canonicalSeries) !== suffix)
    throw refused('the address in the record does not match the record key');
  try {
    return parseSeries(canonicalSeries);
  } catch (cause) {
    throw refused('the record contains an invalid address', cause);
  }
}

function kindAt<C extends RecordKind['cardinality']>(
  kinds: readonly RecordKind[],
  address: Address,
  cardinality: C,
): C extends 'newest' ? HeadKind : C extends 'trace' ? TraceKind : RecordKind;
function kindAt(
  kinds: readonly RecordKind[],
  address: Address,
  cardinality: RecordKind['cardinality'],
): RecordKind {
  const kind = findKind(kinds, address);
  if (kind?.cardinality === cardinality) return kind;
  throw refused(`the record received for ${series(address)} has the wrong format`);
}

function isSortedByAuthor(candidates: readonly Candidate[]): boolean {
  return candidates.every((candidate, i) => {
    const before = candidates[i - 1];
    return before === undefined || compareText(before.author, candidate.author) < 0;
  });
}

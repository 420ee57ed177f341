/**
 * Applies an address's *temporal* (its version selector) to a DHT record, and builds the errors for
 * failed reads and writes. An immutable record has exactly one version, number 1. *Candidate sets*
 * (one record per author) and *head records* (mutable, with only the newest value kept) have no
 * version numbers.
 *
 * `*~` selects all versions and `*~N` version N. `~~N` and `^^N` are *relative*: they count back or
 * forward from the address's `?base=`. `*@T` selects by time, and `*=CID`, a *pin*, by hash.
 *
 * | temporal    | immutable record                | candidate set or head record       |
 * | ----------- | ------------------------------- | ---------------------------------- |
 * | latest      | the record                      | the smallest CID, or the head      |
 * | `*~` `*~1`  | the record                      | out of range                       |
 * | `~~N` `^^N` | the record if base +- N is 1    | only `~~0` and `^^0` without base  |
 * | `*@T`       | the record if its time is <= T  | out of range                       |
 * | `*=CID`     | the record if that is its CID   | the value with that CID            |
 *
 * Versioned addresses are handled in versions/store/mainline.ts instead.
 * @module
 */

import { counted } from '../base/counted.ts';
import type { ErrorDetails } from '../base/error-details.ts';
import { BzzzError } from '../base/errors.ts';
import { LOST_REMEDY } from '../base/hints.ts';
import { LIMITS } from '../base/limits.ts';
import { shellQuote } from '../base/shell-quote.ts';
import { limitText } from '../base/size-text.ts';
import { type ConcreteAddress, format, series } from './address.ts';
import { invalidAddress } from './address-error.ts';
import type { RecordKind } from './kinds.ts';
import type { VerifiedRecord } from './records.ts';
import { formatTemporal } from './temporal.ts';
import type { Purged, VersionMetadata } from './version-reader.ts';

/** The version number of every immutable record. */
const ONLY_VERSION = 1;

export interface Selected {
  readonly copy: VerifiedRecord;
  /**
   * 1 for an immutable record. Null for candidate sets and head records, whose values are
   * identified only by CID.
   */
  readonly version: number | null;
}

/** Returns the version number that records of this kind have; see {@link Selected}. */
export const versionOf = (kind: RecordKind | undefined): number | null =>
  kind?.cardinality === 'one' ? ONLY_VERSION : null;

/**
 * @param records the valid records at the address, sorted by CID. There must be at least one.
 * @param kind undefined for content, which is addressed only by its CID.
 * @throws NOT_FOUND if no record has the pinned CID; TEMPORAL_OUT_OF_RANGE if the version does not
 * exist; INVALID_ADDRESS for a `base` without a relative temporal.
 */
export function selectReplica(
  address: ConcreteAddress,
  records: readonly VerifiedRecord[],
  kind: RecordKind | undefined,
): Selected {
  requireUsedBase(address);
  const { temporal } = address;
  const [first] = records;
  if (first === undefined) throw notFound(address);
  const version = versionOf(kind);
  if (temporal.form === 'pin') {
    const pinned = records.find((copy) => copy.pin === temporal.cid);
    if (pinned === undefined)
      throw notFound(address, `the record at this address has content hash ${first.pin}`);
    return { copy: pinned, version };
  }
  const found = version === null ? isLatest(address) : isOnlyVersion(address, first);
  if (!found) throw outOfRange(address, kind);
  return { copy: first, version };
}

/** False if the address pins a CID that none of the records has. */
export const hasPin = (
  { temporal }: ConcreteAddress,
  records: readonly VerifiedRecord[],
): boolean => temporal.form !== 'pin' || records.some((copy) => copy.pin === temporal.cid);

/**
 * Validates the address of a write, which must have no query and only an allowed temporal.
 * @throws INVALID_ADDRESS.
 */
export function requireBare(address: ConcreteAddress, allowed: readonly 'pin'[]): void {
  const { temporal, query } = address;
  const text = format(address);
  if (temporal.form !== 'latest' && !allowed.some((form) => form === temporal.form)) {
    const at = series({ ...address, path: '' }).length + 1;
    const rule =
      allowed.length === 0
        ? 'this operation does not accept a version selector'
        : 'the only version selector allowed in a write is the content hash (*=CID)';
    throw invalidAddress(text, 'temporal', at, formatTemporal(temporal), rule);
  }
  if (Object.keys(query).length > 0) {
    const at = text.indexOf('?');
    throw invalidAddress(
      text,
      'query',
      at,
      text.slice(at),
      'this operation does not accept a query',
    );
  }
}

/**
 * @throws INVALID_ADDRESS for a `base` without a relative temporal, where it would have no effect.
 */
export function requireUsedBase(address: ConcreteAddress): void {
  const { temporal, query } = address;
  const isRelative = temporal.form === 'back' || temporal.form === 'forward';
  if (query.base === undefined || isRelative) return;
  const text = format(address);
  const rule = 'the base parameter requires the version selector ~~N or ^^N';
  throw invalidAddress(text, 'query', text.indexOf('?') + 1, 'base', rule);
}

export function notFound(address: ConcreteAddress, why?: string): BzzzError {
  return new BzzzError('NOT_FOUND', `no record found at ${format(address)}`, {
    ...(why === undefined ? {} : { why }),
    hint: 'check the address, and run `bzzz peers` to check that the hosts that store the record are connected',
  });
}

/** NOT_FOUND for the case that too few replicas responded to be certain. */
export function notFoundUncertain(address: ConcreteAddress): BzzzError {
  return new BzzzError(
    'NOT_FOUND',
    `no record found at ${format(address)} on the reachable hosts`,
    {
      why: 'too few of the hosts that may store the record responded',
      hint: 'check the connections with `bzzz peers`, then try again or use another host',
      details: { certain: false },
    },
  );
}

/** NO_QUORUM for a consistent read of content that only unreachable hosts may have. */
export function contentUnreachable(address: ConcreteAddress): BzzzError {
  return new BzzzError('NO_QUORUM', `cannot read ${format(address)}: its content is unreachable`, {
    why: 'the hosts that responded do not have the content',
    hint: 'check the connections with `bzzz peers`, then try again',
  });
}

/** The same for a stale read. `details.version` tells it from a file that does not exist. */
export function contentMissing(address: ConcreteAddress, { seq }: VersionMetadata): BzzzError {
  return new BzzzError('NOT_FOUND', `the content of ${format(address)} was not found`, {
    why: `version ${seq} exists, but no reachable host has its content`,
    hint: 'check the connections with `bzzz peers`, then try again',
    details: { version: seq, certain: false },
  });
}

/**
 * GONE for a deleted address.
 * @param conflicting the versions that conflict with the deletion, for an address with `?siblings`.
 */
export function addressDeleted(
  address: ConcreteAddress,
  { seq, author, by, timeMs, isPurge, isExpiry }: VersionMetadata,
  conflicting: readonly VersionMetadata[] = [],
  { conflicts = 0, stale = false } = {},
): BzzzError {
  const back = series(address);
  const siblings = conflicting.map((one) => {
    return { version: one.seq, pin: one.pin, type: one.type, author: one.author };
  });
  const details = {
    version: seq,
    writer: author,
    ...(siblings.length === 0 ? {} : { siblings }),
    ...(conflicts > 0 && { conflicts }),
    ...(stale && { stale }),
  };
  const warning =
    conflicts > 0 ? `; the deletion conflicts with ${counted(conflicts, 'other version')}` : '';
  if (isPurge === true) {
    return new BzzzError('GONE', `${format(address)} was purged`, {
      why: `${author} erased the content of all versions at ${new Date(timeMs).toISOString()} (version ${seq})${warning}`,
      hint: PURGED_HINT,
      details: { ...details, purged: true },
    });
  }
  if (isExpiry === true) {
    return new BzzzError('GONE', `${format(address)} has expired`, {
      why: `it was not renewed within its TTL, and was deleted at ${new Date(timeMs).toISOString()} (version ${seq})${warning}`,
      hint: 'write it again, and repeat that write before the TTL ends',
      details,
    });
  }
  return new BzzzError('GONE', `${format(address)} was deleted`, {
    why: `${by === undefined ? '' : `${by} via `}${author} deleted the record at ${new Date(timeMs).toISOString()} (version ${seq})${warning}`,
    hint: `run \`bzzz history ${shellQuote(back)}\` to list the earlier versions, which are still available`,
    details,
  });
}

const PURGED_HINT =
  'purged content cannot be recovered from the cluster; store it again if you need it';

/** GONE for a version whose content was erased by `bzzz rm --purge`. */
export function erasedByPurge(address: ConcreteAddress, { version, marker }: Purged): BzzzError {
  return new BzzzError('GONE', `the content at ${format(address)} was purged`, {
    why: `${marker.author} erased the content of version ${version.seq} at ${new Date(marker.timeMs).toISOString()}`,
    hint: PURGED_HINT,
    details: { version: version.seq, writer: version.author, purged: true },
  });
}

/** GONE for an old version whose content was deleted while its record stayed. */
export function prunedByRetention(
  address: ConcreteAddress,
  { seq, author, timeMs }: VersionMetadata,
): BzzzError {
  const time = new Date(timeMs).toISOString();
  return new BzzzError('GONE', `the content at ${format(address)} has been pruned`, {
    why: `none of the reachable hosts has the content of version ${seq}, written by ${author} at ${time}`,
    hint: 'read a newer version',
    details: { version: seq, writer: author, time },
  });
}

/** GONE for a latest version whose large content was deleted by `bzzz rm HASH`. */
export function contentDeleted(
  address: ConcreteAddress,
  { seq, author, timeMs }: VersionMetadata,
): BzzzError {
  return new BzzzError('GONE', `the content at ${format(address)} was deleted`, {
    why: `version ${seq} exists, but an operator deleted its content by hash`,
    hint: 'write or delete the file',
    details: { version: seq, writer: author, time: new Date(timeMs).toISOString() },
  });
}

/**
 * The error for content that no member has, and that nobody is known to have deleted.
 * @param code GONE, or NOT_FOUND for a read by pin and for a missing block.
 */
export function contentLost(
  address: ConcreteAddress,
  { seq, author, timeMs }: VersionMetadata,
  code: 'GONE' | 'NOT_FOUND',
  details: ErrorDetails = {},
): BzzzError {
  const time = new Date(timeMs).toISOString();
  return new BzzzError(code, `the content at ${format(address)} is lost`, {
    why: `every member responded, and none has a complete copy of version ${seq}, written by ${author} at ${time}`,
    hint: `${LOST_REMEDY}; \`bzzz doctor\` lists the files whose latest version is lost`,
    details: { ...details, version: seq, writer: author, time, lost: true },
  });
}

/** NOT_FOUND for a head record that its writer did not renew in time. */
export function expired(address: ConcreteAddress, { expires, writer }: VerifiedRecord): BzzzError {
  const query = { ...address.query, stale: true } as const;
  return new BzzzError('NOT_FOUND', `the record at ${format(address)} has expired`, {
    why: `${writer} did not renew the record before ${expires}`,
    hint: `to read the expired record, run \`bzzz resolve ${shellQuote(format({ ...address, query }))}\``,
    details: { writer, expires },
  });
}

function isOnlyVersion(address: ConcreteAddress, record: VerifiedRecord): boolean {
  const { temporal } = address;
  switch (temporal.form) {
    case 'latest':
    case 'history':
      return true;
    case 'version':
      return temporal.n === ONLY_VERSION;
    case 'back':
    case 'forward':
      return temporal.n === 0 && isAtBase(address, record);
    case 'asOf':
      return record.time !== null && Date.parse(record.time) <= temporal.atMs;
    case 'pin':
      return record.pin === temporal.cid;
  }
}

/**
 * Whether the base of a relative temporal is this record. The default base is the latest version.
 */
function isAtBase({ query: { base } }: ConcreteAddress, record: VerifiedRecord): boolean {
  if (base === undefined) return true;
  return base.form === 'version' ? base.n === ONLY_VERSION : base.cid === record.pin;
}

function isLatest({ temporal, query }: ConcreteAddress): boolean {
  if (temporal.form === 'latest') return true;
  const isRelative = temporal.form === 'back' || temporal.form === 'forward';
  return isRelative && temporal.n === 0 && query.base === undefined;
}

/** The `why` and `hint` of an out-of-range error, for each form of record. */
const OUT_OF_RANGE = {
  one: [
    'the record is immutable, so it only has version 1',
    'omit the version selector, or use *~1',
  ],
  perAuthor: [
    'this address has one record per author and no version history',
    'omit the version selector, or select a record by its content hash (*=CID)',
  ],
  newest: ['only the latest version of this record is stored', 'omit the version selector'],
  trace: ['only the latest version of this record is stored', 'omit the version selector'],
} as const;

function outOfRange(address: ConcreteAddress, kind: RecordKind | undefined): BzzzError {
  const temporal = formatTemporal(address.temporal);
  const version = versionOf(kind);
  const [why, hint] = OUT_OF_RANGE[kind?.cardinality ?? 'perAuthor'];
  return new BzzzError(
    'TEMPORAL_OUT_OF_RANGE',
    `version ${temporal} not found at ${format(address)}`,
    {
      why,
      hint,
      details: version === null ? {} : { first: version, last: version },
    },
  );
}

/** @throws BAD_REQUEST if the address pins different content. */
export function requireSamePin(target: ConcreteAddress, pin: string): void {
  if (target.temporal.form !== 'pin' || target.temporal.cid === pin) return;
  throw new BzzzError('BAD_REQUEST', `the content does not match the hash in ${format(target)}`, {
    why: `the actual content hash is ${pin}`,
    hint: 'omit the content hash from the address; the response includes the correct hash',
    details: { given: target.temporal.cid, pin },
  });
}

/** TOO_LARGE for a resolver that has no block storage. */
export const tooLargeForRecord = (): BzzzError =>
  new BzzzError(
    'TOO_LARGE',
    `this host cannot store content larger than ${limitText(LIMITS.contentBytes)}`,
    {
      hint: 'store the content elsewhere, and store only its digest in bzzz',
    },
  );

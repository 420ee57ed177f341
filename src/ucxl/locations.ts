/**
 * Maps a UCXL address to its location in the DHT record store: the namespace, the key, and the
 * function that verifies a value found there.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import { type Address, type ConcreteAddress, format, series, seriesId } from './address.ts';
import type { RecordKind } from './kinds.ts';
import { NAMESPACES } from './namespaces.ts';
import {
  encodeRecord,
  openCandidates,
  openContent,
  openHead,
  openOne,
  openTrace,
  type RecordRules,
  requireKind,
  type VerifiedRecord,
  verifyBody,
} from './records.ts';

export interface RecordLocation {
  readonly namespace: string;
  readonly suffix: string;
  /**
   * How the stored value can change, which determines how it is cached.
   * - `never`: immutable records and content.
   * - `grows`: sets of one record per author, and traces (records of finished sessions).
   * - `replaced`: mutable records, such as the current leader.
   */
  readonly changes: 'never' | 'grows' | 'replaced';
  /**
   * Verifies a stored value.
   * @returns the records in it, sorted by CID.
   * @throws BAD_MESSAGE.
   */
  open(value: Uint8Array): readonly VerifiedRecord[];
}

/** A string that identifies a location, for use as a map key. */
export const locationKey = (location: Pick<RecordLocation, 'namespace' | 'suffix'>): string =>
  `${location.namespace}/${location.suffix}`;

/** @param kind the kind that `address` belongs to. */
export function recordLocation(
  rules: RecordRules,
  kind: RecordKind,
  address: Address,
): RecordLocation {
  const suffix = seriesId(series(address));
  const at = { namespace: NAMESPACES[kind.cardinality], suffix };
  switch (kind.cardinality) {
    case 'one':
      return { ...at, changes: 'never', open: (value) => [openOne(rules, suffix, value)] };
    case 'perAuthor':
      return { ...at, changes: 'grows', open: (value) => openCandidates(rules, suffix, value) };
    case 'trace':
      return { ...at, changes: 'grows', open: (value) => [openTrace(rules, suffix, value)] };
    case 'newest':
      return { ...at, changes: 'replaced', open: (value) => [openHead(rules, suffix, value)] };
  }
}

/** A verified record that is ready to be stored as `value` at `location`. */
export interface PreparedRecord {
  readonly kind: RecordKind;
  readonly copy: VerifiedRecord;
  readonly location: RecordLocation;
  readonly value: Uint8Array;
}

/**
 * Verifies and encodes a record for storage.
 * @throws NOT_FOUND if no kind matches `address`; BAD_MESSAGE if the kind rejects the record.
 */
export function prepareRecord(
  rules: RecordRules,
  address: Address,
  body: Uint8Array,
): PreparedRecord {
  const kind = requireKind(rules, address);
  const copy = verifyBody(kind, address, body);
  const value = encodeRecord(rules, kind, address, copy);
  return { kind, copy, value, location: recordLocation(rules, kind, address) };
}

/** @param cid the content's CID as text. */
export const contentLocation = (cid: string): RecordLocation => ({
  namespace: NAMESPACES.content,
  suffix: cid,
  changes: 'never',
  open: (value) => [openContent(cid, value)],
});

/**
 * Returns the location of the content that an address selects by its hash, with `*=CID`.
 * @throws NOT_FOUND if the address has no such selector.
 */
export function pinnedLocation(address: ConcreteAddress): RecordLocation {
  if (address.temporal.form === 'pin') return contentLocation(address.temporal.cid);
  throw new BzzzError('NOT_FOUND', `no record found at ${format(address)}`, {
    why: 'this host does not store versions, so content can only be read by its hash',
    hint: 'use the address with the content hash (*=CID) that was returned when the content was stored',
  });
}

/**
 * The interface of a record kind. `election`, `mpc` and this folder define one for each type of
 * record (leader, certificate, signature, roster entry): its addresses, size, check and merging.
 * The resolver and the validators of the store know records only through it.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { Tag } from '../base/tags.ts';
import type { Address } from './address.ts';

/** Metadata of a verified record. */
export interface RecordFacts {
  /** The member that signed it. */
  readonly writer: PeerId;
  /** Media type, e.g. `application/vnd.bzzz.certificate+cbor`. */
  readonly type: string;
  /** ISO 8601 UTC, if the record has a time. */
  readonly time?: string;
  /** ISO 8601 UTC. After this time, only readers that ask for stale records get it. */
  readonly expires?: string;
}

interface AnyKind {
  readonly name: string;
  readonly maxBytes: number;
  /** Set if the cluster depends on the records; every store reserves room for them. */
  readonly reserved?: true;
  /** Whether `address` is one of this kind. */
  matches(address: Address): boolean;
  /**
   * Checks encoding, signature, and that the record belongs to `address`. Every node runs it, on
   * every record that it stores or reads, so it must need nothing but the roster.
   * @throws BAD_MESSAGE.
   */
  verify(address: Address, bytes: Uint8Array): RecordFacts;
  /**
   * The feature tag that a host needs to read this record; other hosts get no copy. Undefined if
   * the first release can read it.
   */
  needs?(bytes: Uint8Array): Tag | undefined;
}

/** Records that never change after they were stored. */
interface ImmutableKind extends AnyKind {
  /**
   * `one`: a single record that proves itself; any valid copy will do. `perAuthor`: each author may
   * store one candidate.
   */
  readonly copies: 'one' | 'perAuthor';
}

/**
 * Orders the versions of a head: by epoch, then by seq, then by the larger CID. It must not contain
 * a wall-clock time.
 */
export type HeadOrder = readonly [epoch: number, seq: number];

/** A head is a mutable record: a version with a higher order replaces every lower one. */
export interface HeadKind extends AnyKind {
  readonly copies: 'newest';
  /** The order of verified bytes. @throws BAD_MESSAGE for bytes that `verify` would refuse. */
  order(bytes: Uint8Array): HeadOrder;
  /**
   * For kinds whose order does not prove which version is current: the version that this host
   * accepts, given the highest one that a read found.
   */
  accepted?(bytes: Uint8Array): Promise<Uint8Array>;
}

/**
 * What a member leaves of something that is over. Nothing depends on it, so a full store deletes
 * the oldest. A value with a higher order replaces every lower one.
 */
export interface TraceKind extends AnyKind {
  readonly copies: 'trace';
  /** As that of a head. @throws BAD_MESSAGE for bytes that `verify` would refuse. */
  order(bytes: Uint8Array): HeadOrder;
}

export type RecordKind = ImmutableKind | HeadKind | TraceKind;

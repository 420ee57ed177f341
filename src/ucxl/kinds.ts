/**
 * `RecordKind` is the extension point for the types of DHT record, such as the current leader, key
 * certificates, signatures and entries of the roster (the membership log). A kind defines its
 * addresses, size limit, validation and merge rule. Code that reads, writes or stores records
 * handles them only through this interface.
 *
 * To add a kind, follow src/election/record/kind.ts. Add its address to protocol-addresses.ts, and
 * its entry to `rulesOf` in src/node/records/records.ts. It also needs a tag, because the previous
 * release rejects a kind that it does not know.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { Address } from './address.ts';

/** Metadata of a verified record. */
export interface RecordMetadata {
  /** The member that signed it. */
  readonly writer: PeerId;
  /** The media type, such as `application/vnd.bzzz.certificate+cbor`. */
  readonly type: string;
  /** ISO 8601 UTC, if the record has a time. */
  readonly time?: string;
  /**
   * ISO 8601 UTC. After this time, the record is returned only to readers that accept stale
   * records.
   */
  readonly expires?: string;
}

interface AnyKind {
  readonly name: string;
  readonly maxBytes: number;
  /** Set if the cluster depends on these records. Every store reserves capacity for them. */
  readonly reserved?: true;
  /** Whether `address` belongs to this kind. */
  matches(address: Address): boolean;
  /**
   * Checks the encoding, the signature, and that the record belongs at `address`. Every node runs
   * this on every record that it stores or reads, so it may use no state other than the roster.
   * @throws BAD_MESSAGE.
   */
  verify(address: Address, bytes: Uint8Array): RecordMetadata;
}

/** Records that never change once stored. */
interface ImmutableKind extends AnyKind {
  /**
   * `one`: the address holds a single self-verifying record, so any valid replica will do.
   * `perAuthor`: the address holds a set of records, at most one from each author.
   */
  readonly cardinality: 'one' | 'perAuthor';
}

/**
 * Orders the values of a mutable record. The kind supplies both numbers: `epoch` is compared first,
 * then `seq`, and the larger CID breaks ties. Neither number may be a wall-clock time.
 */
export type HeadOrder = readonly [epoch: number, seq: number];

/** A *head* record is a mutable register: a value with a higher order replaces any lower one. */
export interface HeadKind extends AnyKind {
  readonly cardinality: 'newest';
  /**
   * Returns the order of a verified value.
   * @throws BAD_MESSAGE for bytes that `verify` would reject.
   */
  order(bytes: Uint8Array): HeadOrder;
  /**
   * Given the highest value that a read found, returns the value that this host accepts. Implement
   * this if the highest value may be forged, as a key's history can be by its former holders.
   */
  accepted?(bytes: Uint8Array): Promise<Uint8Array>;
}

/**
 * A *trace* is a member's record of something that has finished, such as a session. Nothing depends
 * on traces, so a full store evicts the oldest. A higher order replaces any lower one.
 */
export interface TraceKind extends AnyKind {
  readonly cardinality: 'trace';
  /**
   * Returns the order of a verified value.
   * @throws BAD_MESSAGE for bytes that `verify` would reject.
   */
  order(bytes: Uint8Array): HeadOrder;
}

export type RecordKind = ImmutableKind | HeadKind | TraceKind;

/**
 * The interface of the record store: a key-value store that replicates each value to several
 * members, its *holders*. Keys have the form `/<namespace>/<suffix>`. The implementations are in
 * backends/.
 *
 * The store knows nothing about addresses or record formats. A {@link Namespace} decides which
 * values are valid and how two values are merged. Each writer may use only a limited part of a
 * node's storage, its *quota*.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import type { Cancel } from '../base/ports.ts';
import type { SwitchState } from '../base/switch.ts';
import type { HealthStatus } from './health.ts';

/** Rules for the keys `/ucxl/<name>/<suffix>`. All functions are pure. */
export interface Namespace {
  /** A letter or a word, such as `i`. */
  readonly name: string;
  readonly maxBytes: number;
  /**
   * Checks a value's format and signature, and that it belongs to this key.
   * @throws BAD_MESSAGE if it must not be stored under `suffix`.
   */
  validate(suffix: string, value: Uint8Array): void;
  /**
   * Merges two valid values and returns one of them or their union. As in a state-based CRDT, it
   * must be commutative, associative and idempotent, so that all holders converge.
   */
  merge(suffix: string, a: Uint8Array, b: Uint8Array): Uint8Array;
  /** Returns the writers that a valid value names, if any. Its size counts against their quotas. */
  writers?(suffix: string, value: Uint8Array): readonly PeerId[];
  /**
   * Whether the cluster needs this value to function. Every store reserves separate capacity for
   * such records. The result must be the same for all values of one suffix. Defaults to false.
   */
  isReserved?(value: Uint8Array): boolean;
  /**
   * Set for records that can be recreated. A full store finds the writer with the most such
   * records, and evicts that writer's oldest. If this is set, `writers` must also handle values
   * that were read from disk without being validated again.
   */
  readonly isEvictable?: true;
  /** Set if the records count against their writers' quotas even though they are evictable. */
  readonly isCharged?: true;
  /** Set in the namespace {@link PACKS}, and in no other. */
  readonly packing?: Packing;
}

/** The namespace of packs (storage/packs.ts). Every member that supports them stores all packs. */
export const PACKS = 'p';

/** The format of packs. A pack is evictable, and has one writer. */
export interface Packing {
  /** The namespace of the packed records. A pack is evicted like those records. */
  readonly of: string;
  /** The number of records in a pack. It counts as that many against the store's capacity. */
  count(suffix: string): number;
  /** Returns the bodies in a pack by their suffixes, or undefined if the pack is corrupt. */
  contents(value: Uint8Array): ReadonlyMap<string, Uint8Array> | undefined;
  /** Converts an entry to a valid value of the namespace `of`, or returns undefined. */
  unpack(entry: PackEntry): Uint8Array | undefined;
}

export interface PackEntry {
  /** The writer of the pack. */
  readonly writer: PeerId;
  readonly suffix: string;
  readonly body: Uint8Array;
}

export type Acknowledgement = 'local' | 'one' | 'quorum';

export interface PutOptions {
  /** The put fails with NO_QUORUM below this level. By default every level succeeds. */
  readonly require?: Acknowledgement;
  readonly timeoutMs?: number;
  /**
   * How long the value may take to cross a slow link. Each timeout grows by this for every copy that
   * it waits for. A host that hangs then delays the put for longer.
   */
  readonly transferMs?: number;
  /**
   * Return once the value is on this node's disk, and replicate it later. Use this for records that
   * another host also writes.
   */
  readonly background?: boolean;
  /**
   * Set if most holders probably have the record already. They are then queried before it is sent.
   */
  readonly shared?: boolean;
  /** The backend selection with which the request began. @default the current one */
  readonly selection?: SwitchState;
}

export interface PutOutcome {
  readonly ack: Acknowledgement;
  /** The members whose replica was read back. */
  readonly holders: readonly PeerId[];
  /** The number of missing replicas, which are created in the background. */
  readonly pending: number;
}

export interface Found {
  readonly value: Uint8Array;
  readonly source: 'local' | 'dht';
  /** The members that returned a valid replica in this read. */
  readonly holders: readonly PeerId[];
  /**
   * Whether a majority of the members that should hold the record responded. If not, another member
   * may have a newer value. Set only with `merge`.
   */
  readonly majority?: boolean;
}

/**
 * The result of a read that found no replica but reached too few members to be sure that the record
 * does not exist.
 */
export type Uncertain = { readonly [Field in keyof Found]?: undefined };
export const UNCERTAIN: Uncertain = {};

export interface GetOptions {
  readonly timeoutMs?: number;
  /**
   * Query other members even if there is a local replica, and merge all values. Stale replicas are
   * then fixed in the background (read repair). By default the first valid replica is returned.
   */
  readonly merge?: boolean;
  /** Read only from this node's disk. */
  readonly localOnly?: boolean;
}

export interface ProviderOptions {
  readonly timeoutMs?: number;
}

/** Identifies a record that this node or a peer has changed on this node's disk. */
export interface Stored {
  readonly namespace: string;
  readonly suffix: string;
}

/** After `close` every call except `subscribe` fails with DRAINING. */
export interface RecordStore {
  /**
   * Writes to this node's disk with fsync, then writes replicas to other members and reads them
   * back.
   * @throws BAD_MESSAGE, NO_QUORUM.
   */
  put(
    namespace: string,
    suffix: string,
    value: Uint8Array,
    options?: PutOptions,
  ): Promise<PutOutcome>;
  /**
   * @returns undefined if the record was not found. Enough members have then responded to show that
   * the record was never written to a quorum.
   */
  get(
    namespace: string,
    suffix: string,
    options?: GetOptions,
  ): Promise<Found | Uncertain | undefined>;
  /**
   * Announces that this node has the content `cid`.
   * @throws BAD_MESSAGE unless `cid` is a CID with a SHA-256 hash, because peers ignore others.
   */
  provide(cid: string, options?: ProviderOptions): Promise<void>;
  /**
   * Yields the members that announced `cid`, without duplicates, until the timeout. Announcements
   * are unproven claims.
   * @throws BAD_MESSAGE, like `provide`.
   */
  findProviders(cid: string, options?: ProviderOptions): AsyncIterable<PeerId>;
  /**
   * Calls `listener` at least once for each changed value on this node's disk. The listener must
   * return quickly.
   */
  subscribe(listener: (stored: Stored) => void): Cancel;
  /** Checks the store by writing, reading and deleting a value in the namespace `probe`. */
  probe(): Promise<HealthStatus>;
  /** Aborts running calls and stops background work. Does not close the database. */
  close(): Promise<void>;
}

/** The error of every call after `close`. */
export const closedError = (): BzzzError =>
  new BzzzError('DRAINING', 'the record store is closed', {
    why: 'the daemon is shutting down or has switched to another backend',
  });

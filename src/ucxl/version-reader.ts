/**
 * The interface through which `Resolver` reads addresses that hold a history of versions.
 * `versions/` implements it. A *pin* is the CID of a version's content, and a content is *small* if
 * it has at most 32 KiB.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { BzzzError } from '../base/errors.ts';
import type { ConcreteAddress } from './address.ts';

/** The metadata of one version. */
export interface VersionMetadata {
  readonly seq: number;
  readonly author: PeerId;
  /** The user for whom the author wrote it. */
  readonly by?: string;
  readonly timeMs: number;
  /** Null for a deletion. */
  readonly pin: string | null;
  readonly size: number;
  readonly type: string;
  /** Set on a deletion that purged the earlier versions. */
  readonly isPurge?: true;
  readonly ttlMs?: number;
  /** Set on the deletion that ended a time to live. */
  readonly isExpiry?: true;
  /** The number of versions that the address keeps. Only `find` sets it. */
  readonly keep?: number | 'all';
}

/** A purged version, and the marker that purged it. */
export interface Purged {
  readonly version: VersionMetadata;
  readonly marker: VersionMetadata;
}

export interface FoundVersion {
  readonly version: VersionMetadata;
  /** The versions that conflict with the latest one, for an address with `?siblings`. */
  readonly siblings: readonly VersionMetadata[];
  /** The number of versions that conflict with this one. It is 0 unless this is the latest. */
  readonly conflicts: number;
  /** The marker that purged the version, if any. */
  readonly purgedBy?: VersionMetadata | undefined;
}

/**
 * A peer and the bytes that it sent, `absent` if all connected peers responded without the content,
 * or `unknown` if one did not respond.
 */
export type FetchedContent = readonly [PeerId, Uint8Array] | 'absent' | 'unknown';

export interface VersionReader {
  /** @throws NOT_FOUND, TEMPORAL_OUT_OF_RANGE; GONE if the version was dropped. */
  find(address: ConcreteAddress): Promise<FoundVersion>;
  /** Reads a small content from this host's store. */
  content(pin: string): Promise<Uint8Array | undefined>;
  /** Fetches a small content from a peer. */
  fetchContent(pin: string): Promise<FetchedContent>;
  /**
   * If this content was deleted without its versions, returns one of them.
   */
  prunedVersion(pin: string): Promise<VersionMetadata | undefined>;
  /** Returns undefined unless all versions that reference this content are purged. */
  purgedContent(pin: string): Promise<Purged | undefined>;
  /** Returns the newest version of an address that has this content, including siblings. */
  withContent(at: string, pin: string): Promise<VersionMetadata | undefined>;
  /** If an address has dropped versions, returns the error for a read of one. */
  droppedError(address: ConcreteAddress): Promise<BzzzError | undefined>;
  /** Whether the latest version of an address has this content. */
  isLatestContent(at: string, pin: string): Promise<boolean>;
  /** Whether its author or an operator has released the large content of a version. */
  isDeleted(version: VersionMetadata): boolean;
  /** Asks all members. True only if every one responds without a complete copy of the content. */
  isLost(version: VersionMetadata): Promise<boolean>;
  /** The members that are not connected. */
  readonly unreachable: readonly PeerId[];
  /** Whether other members may have newer versions. */
  readonly isStale: boolean;
}

/**
 * The interfaces of the node's services that API operations call: setting up a host, and reading
 * and writing `ucxl://` addresses. Each write to an address creates a new numbered version. A pin
 * is the hash of a version's content.
 * @module
 */

import type { LinkQuery } from '../ucxl/decisions/follow-links.ts';
import type { SearchOptions } from '../ucxl/versions/queries/search.ts';
import type { WatchedVersion, WatchOptions } from '../ucxl/versions/queries/watch.ts';
import type { PurgeResponse } from './purge-schemas.ts';
import type {
  AnnounceResponse,
  AnnouncersResponse,
  LinksResponse,
  NavigateResponse,
} from './record-link-schemas.ts';
import type {
  CompactResponse,
  ContentResponse,
  DeleteResponse,
  DiscoverResponse,
  HistoryEntryView,
  InitRequest,
  InitResponse,
  JoinResponse,
  PutResponse,
  RemoveContentResponse,
  ResolveResponse,
} from './schemas.ts';

export interface Consistency {
  /**
   * If true, the result includes every write that a majority has acknowledged, or the request fails
   * with NO_QUORUM. If false, it may be stale. Files default to true, unless the host works offline.
   */
  readonly consistent?: boolean | undefined;
}

export interface ReadRequest extends Consistency {
  /** Returns the first valid replica of a mutable record, without a quorum read. @default false */
  readonly fast?: boolean;
}

/** Brings this host into a cluster. */
export interface SetupServices {
  /** @throws BAD_USAGE without a cluster name; BAD_CONFIG, ALREADY_INITIALISED. */
  init(request: InitRequest): Promise<InitResponse>;
  /** @throws INVALID_INVITATION, BAD_CONFIG, ALREADY_INITIALISED. */
  join(
    invitation: string,
    choices?: Pick<InitRequest, 'admins' | 'recovery'>,
  ): Promise<JoinResponse>;
}

/** The options of a write or a deletion. */
export interface WriteRequest extends Pick<SearchOptions, 'isVisible'> {
  /** Compare-and-swap: the write fails unless this is the latest version. */
  readonly ifVersion?: number;
  /**
   * The highest version number that the client has seen. If this host lacks that version, it tries
   * to fetch it before writing.
   */
  readonly seen?: number;
  /** The idempotency key: 16 bytes in hex. */
  readonly request?: string;
  /** The only versions that the write may replace. It fails if it would replace any other. */
  readonly replaces?: readonly { readonly seq: number; readonly pin: string | null }[];
  /** The user who writes. */
  readonly by?: string;
  readonly require?: 'local' | 'one' | 'quorum';
  /** Responds as soon as this host has stored the write. */
  readonly optimistic?: true;
  /** `some` means that the content is encrypted for selected members. */
  readonly readers?: 'some' | 'all';
  /** Awaited before the voters are asked to accept a small content. If it throws, they are not. */
  readonly beforeAccept?: () => Promise<void>;
}

/** Content with its media type, if known. It can be read once. */
export interface ContentStream extends AsyncIterable<Uint8Array> {
  readonly type?: string;
  /** The length in bytes. */
  readonly size?: number;
  readonly stale?: boolean;
  readonly consistent?: boolean | undefined;
  /** The number of conflicting versions, if there are any. */
  readonly conflicts?: number | undefined;
}

export interface PutRequest extends WriteRequest {
  /** Media type of the content. */
  readonly type?: string;
  /** The number of versions that the address keeps. Later writes inherit it. */
  readonly keep?: number | 'all';
  /** The value is deleted after this time, unless it is written again. */
  readonly ttlMs?: number;
  /** Whether the caller may lower `keep` at an address that has a history. */
  readonly mayDrop?: boolean;
  /** The size of the content, if the client declared it. */
  readonly size?: number | undefined;
  /** Receives the number of bytes of large content that have been replicated. */
  readonly onProgress?: ((bytes: number) => void) | undefined;
}

interface HistoryPage extends Consistency {
  readonly limit: number;
  /** Returns only versions with lower numbers. */
  readonly before?: number;
}

interface DiscoverPage extends Pick<SearchOptions, 'isVisible' | 'values'>, Consistency {
  /** The `next` value of the previous page. */
  readonly after?: string;
  /** Whether to include deleted addresses. */
  readonly removed: boolean;
  /** Whether to add the user who wrote each version. */
  readonly withUsers?: boolean;
}

/** A stream of new versions. */
interface VersionStream extends AsyncIterable<WatchedVersion> {
  /** The position from which to resume after the versions delivered so far. */
  readonly cursor: string;
}

/** Reads and writes records by address. */
export interface AddressServices {
  /**
   * Returns the canonical, versionless form of a writable address.
   * @throws INVALID_ADDRESS.
   */
  seriesOf(address: string): string;
  resolve(address: string, options?: ReadRequest): Promise<ResolveResponse>;
  /** @param how `checkSize` may throw before the content is read. */
  get(
    address: string,
    how?: ReadRequest & { readonly checkSize?: (bytes: number) => void },
  ): Promise<{ readonly meta: ResolveResponse; readonly bytes: Uint8Array }>;
  /** Streams content of any size. */
  read(address: string, signal: AbortSignal, how?: ReadRequest): Promise<ContentStream>;
  /**
   * Returns the content key of content that was encrypted for this host.
   * @param preamble the header of the encrypted content.
   * @throws NOT_A_READER; BAD_MESSAGE if the header is invalid or was written for another address.
   */
  unseal(address: string, preamble: Uint8Array): Promise<Uint8Array>;
  /**
   * Writes the next version.
   * @throws BAD_REQUEST, for example if the content is invalid for its media type.
   */
  put(
    address: string,
    bytes: Uint8Array | AsyncIterable<Uint8Array>,
    options: PutRequest,
  ): Promise<PutResponse>;
  /**
   * Writes a tombstone version.
   * @throws NOT_FOUND, GONE, CONFLICT.
   */
  removeVersion(address: string, options: WriteRequest): Promise<DeleteResponse>;
  /**
   * Erases the content of all versions of an address on every host.
   * @throws NOT_FOUND; REFUSED_BY_POLICY for another host's address.
   */
  purge(
    address: string,
    options?: Pick<WriteRequest, 'require' | 'ifVersion'>,
  ): Promise<PurgeResponse>;
  /**
   * Sets how many versions an address keeps, and drops the others on every host.
   * @throws NOT_FOUND; NO_QUORUM; REFUSED_BY_POLICY for another host's address.
   */
  compact(address: string, keep: number | 'all'): Promise<CompactResponse>;
  /**
   * Returns the latest versions of an address, oldest first.
   * @throws NOT_FOUND.
   */
  history(address: string, page: HistoryPage): Promise<readonly HistoryEntryView[]>;
  /**
   * Returns the latest version of each address that matches a pattern.
   * @throws INVALID_ADDRESS.
   */
  discover(pattern: string, page: DiscoverPage): Promise<DiscoverResponse>;
  /**
   * Streams new versions of the addresses that match a pattern, until `signal` aborts.
   * @throws INVALID_ADDRESS, BAD_REQUEST.
   */
  watch(pattern: string, signal: AbortSignal, options?: WatchOptions): VersionStream;
  /**
   * Steps through the versions of an address.
   * @param steps the number of versions to advance, or to go back if negative.
   * @throws NOT_FOUND; TEMPORAL_OUT_OF_RANGE with the range of existing versions.
   */
  navigate(from: string, steps: number, options?: ReadRequest): Promise<NavigateResponse>;
  /** Fetches the content at an address, and advertises this host as a provider. */
  announce(address: string): Promise<AnnounceResponse>;
  /**
   * Returns the members that have advertised themselves as providers of the content at an address.
   */
  announcers(address: string): Promise<AnnouncersResponse>;
  /**
   * Follows the links between decision records (documents that state a decision and its reasons),
   * starting at an address.
   * @throws INVALID_ADDRESS; NOT_FOUND if the address has neither a record nor incoming links;
   * CONFLICT.
   */
  query(address: string, query: LinkQuery & Consistency): Promise<LinksResponse>;
  /** Lists the large content that this host may remove, largest first. */
  contents(): readonly ContentResponse[];
  /**
   * Removes large content that this host stored.
   * @param what a pin, or an address that contains one.
   * @throws INVALID_ADDRESS, BAD_REQUEST without a pin, NOT_FOUND, REFUSED_BY_POLICY.
   */
  remove(what: string): Promise<RemoveContentResponse>;
}

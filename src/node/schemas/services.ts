import type { LinkQuery } from '../../ucxl/decisions/follow-links.ts';
import type { WatchedVersion } from '../../ucxl/versions/watch.ts';
import type {
  AnnouncedDocument,
  AnnouncersDocument,
  LinkedDocument,
  NavigatedDocument,
} from './operation-schemas.ts';
import type {
  AcceptedDocument,
  ContentResponse,
  DiscoverDocument,
  FoundedDocument,
  HistoryDocument,
  InitRequest,
  PutDocument,
  RemovedDocument,
  ResolveDocument,
  VersionRemovedDocument,
} from './schemas.ts';

export interface ReadRequest {
  /** Whether the first valid copy is enough for records that can be replaced. @default false */
  readonly fast?: boolean;
}

/** Brings this host into a cluster. */
export interface SetupServices {
  /** @throws BAD_USAGE without a name; BAD_CONFIG, ALREADY_INITIALISED. */
  init(request: InitRequest): Promise<FoundedDocument>;
  /** @throws INVALID_INVITATION, BAD_CONFIG, ALREADY_INITIALISED. */
  join(invitation: string): Promise<AcceptedDocument>;
}

/** How a version is written. */
export interface WriteRequest {
  /** The write fails unless this is the newest version. */
  readonly ifVersion?: number;
  /** A version that the client knows, which this host gets first if it lacks it. */
  readonly seen?: number;
  /** 16 bytes in hex, by which the write can be repeated. */
  readonly request?: string;
  readonly require?: 'local' | 'one' | 'quorum';
  /** Whether the answer comes as soon as this host has it. */
  readonly optimistic?: true;
  /** `some`: the content is encrypted for them. */
  readonly readers?: 'some' | 'all';
}

/** Content with its media type, where that is known. It can be read once. */
export interface ContentStream extends AsyncIterable<Uint8Array> {
  readonly type?: string;
  /** Its length in bytes. */
  readonly size?: number;
}

export interface PutRequest extends WriteRequest {
  /** Media type of the content. */
  readonly type?: string;
  /** The only versions that the write may replace. */
  readonly replaces?: readonly { readonly seq: number; readonly pin: string | null }[];
}

interface HistoryPage {
  readonly limit: number;
  /** Only versions with lower numbers. */
  readonly before?: number;
}

interface DiscoverPage {
  /** The `next` of the page before. */
  readonly after?: string;
  /** Whether removed ones count. */
  readonly removed: boolean;
}

/** Implemented by `Watch`. */
export interface WatchServices extends AsyncIterable<WatchedVersion> {
  /** Where a client goes on that has got all so far. */
  readonly cursor: string;
}

/** The calls about addresses. */
export interface AddressServices {
  /** An address that this host may write, in canonical form. @throws INVALID_ADDRESS. */
  seriesOf(address: string): string;
  resolve(address: string): Promise<ResolveDocument>;
  get(
    address: string,
    how?: ReadRequest,
  ): Promise<{ readonly meta: ResolveDocument; readonly bytes: Uint8Array }>;
  /** Streams content of any size. */
  read(address: string, signal: AbortSignal, how?: ReadRequest): Promise<ContentStream>;
  /**
   * The key of content that was encrypted for this host.
   * @param preamble its first bytes; see ucxl/sealed.
   * @throws NOT_A_READER; BAD_MESSAGE, also if it was written for another address.
   */
  unseal(address: string, preamble: Uint8Array): Promise<Uint8Array>;
  /** Makes the next version of an address. @throws BAD_REQUEST also for a faulty decision. */
  put(
    address: string,
    bytes: Uint8Array | AsyncIterable<Uint8Array>,
    options: PutRequest,
  ): Promise<PutDocument>;
  /** Makes a version without content. @throws NOT_FOUND, GONE, CONFLICT. */
  removeVersion(address: string, options: WriteRequest): Promise<VersionRemovedDocument>;
  /** The newest versions of an address, oldest first. @throws NOT_FOUND. */
  history(address: string, page: HistoryPage): Promise<readonly HistoryDocument[]>;
  /**
   * The newest versions of all addresses that match a pattern, as this host knows them.
   * @throws INVALID_ADDRESS.
   */
  discover(pattern: string, page: DiscoverPage): Promise<DiscoverDocument>;
  /**
   * New versions of all addresses that match a pattern, until `signal` aborts.
   * @param from the cursor of the last one that the client got.
   * @throws INVALID_ADDRESS, BAD_REQUEST.
   */
  watch(pattern: string, signal: AbortSignal, from?: string): WatchServices;
  /**
   * Walks along the versions of an address.
   * @param steps how many versions to go on; back if negative.
   * @throws NOT_FOUND; TEMPORAL_OUT_OF_RANGE with the numbers that exist.
   */
  navigate(from: string, steps: number): Promise<NavigatedDocument>;
  /** Takes the content at an address to this host, and tells others that it is here. */
  announce(address: string): Promise<AnnouncedDocument>;
  /** Members that announced the content at an address. @throws as `resolve`. */
  announcers(address: string): Promise<AnnouncersDocument>;
  /**
   * Follows the links of decisions from an address.
   * @throws INVALID_ADDRESS; NOT_FOUND where nothing stands and nobody links to; CONFLICT.
   */
  query(address: string, query: LinkQuery): Promise<LinkedDocument>;
  /** Large content that this host may remove, the largest first. */
  contents(): readonly ContentResponse[];
  /**
   * Removes large content that this host stored.
   * @param what a pin, or an address that contains one.
   * @throws INVALID_ADDRESS, BAD_REQUEST without a pin, NOT_FOUND, REFUSED_BY_POLICY.
   */
  remove(what: string): Promise<RemovedDocument>;
}

/**
 * RPC client for one version sync with one peer. A hanging or lying peer must not block syncs with
 * other peers, so every request obeys the abort signal, and responses that make no progress are
 * rejected.
 * @module
 */

import type { PeerId, VersionId } from '../../../base/brands.ts';
import type { Topic } from '../../../base/budgets.ts';
import { fromHex } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import { unlessAborted } from '../../../base/pause.ts';
import type { Direct, Env } from '../../../base/ports.ts';
import type { RangeDigests } from '../../../base/reconciliation.ts';
import type { PeerSpeed } from '../../../base/slow-peers.ts';
import type { Cursor } from '../store/incarnations.ts';
import {
  decodeFeedPage,
  decodeGetResponse,
  decodeListResponse,
  encodeFeedRequest,
  encodeGetRequest,
  encodeListRequest,
  type FeedPage,
  type GetRequest,
  type GetResponse,
  type ListResponse,
  MAX_HEADS,
  TOPICS,
} from './wire.ts';

/** The dependencies that the client shares with the classes that use it. */
export interface SyncDeps extends Pick<Env, 'clock' | 'log'> {
  readonly direct: Pick<Direct, 'request' | 'connected' | 'onPeer'>;
  readonly speed: Pick<PeerSpeed, 'isSlow'>;
  /** Connected members that support version sync. */
  readonly syncPeers: () => readonly PeerId[];
  /** False while replication is turned off. */
  readonly isEnabled: () => boolean;
  /** Called when the peer's disk turns out to be an older copy or empty. */
  readonly onRollback: (peer: PeerId) => void;
}

/** The transport extends it while a page of the feed or of contents is arriving. */
const RESPONSE_TIMEOUT_MS = 30_000;

/** The items in the first request, and the lowest limit for later ones. */
const INITIAL_WANTS = 128;
const MIN_WANTS = 16;

/** The error for requests while replication is turned off. */
export const syncDisabled = (): BzzzError =>
  new BzzzError('BUSY', 'version sync is disabled on this host');

/**
 * All methods throw the signal's reason after an abort, and BAD_MESSAGE for an invalid response.
 */
export class VersionSyncClient {
  readonly peer: PeerId;
  /** The peer's retention settings, from the last response to `feed`. */
  rule: FeedPage['rule'];
  /** The number of responses that lacked a version because the peer had dropped it. */
  missed = 0;
  readonly #deps: Omit<SyncDeps, 'speed'>;
  readonly #signal: AbortSignal;
  #hasStarted = false;
  #isRolledBack = false;
  #incarnation = '';
  /** Follows the size of the peer's pages, because items that do not fit are requested again. */
  #maxWants = INITIAL_WANTS;

  constructor(deps: Omit<SyncDeps, 'speed'>, peer: PeerId, signal: AbortSignal) {
    this.#deps = deps;
    this.peer = peer;
    this.#signal = signal;
  }

  /**
   * The peer's incarnation id, a random id that changes whenever the peer starts. It is taken from
   * the last response to `feed`.
   */
  get incarnation(): string {
    return this.#incarnation;
  }

  /**
   * Requests the page of the peer's feed (its log of version ids) that starts at `cursor`.
   * @param hash a hash of this host's set of versions, from which the peer can tell that both have
   * the same set.
   * @param checkpoint the peer's last signed statement of its feed's length, which lets the peer
   * detect a rollback of its own disk.
   */
  async feed(
    cursor: Cursor | undefined,
    hash: Uint8Array,
    checkpoint?: Uint8Array,
  ): Promise<FeedPage> {
    const request = { life: cursor?.life ?? null, from: cursor?.n ?? 0, hash };
    const body = encodeFeedRequest({ ...request, ...(checkpoint && { checkpoint }) });
    const feed = decodeFeedPage(await this.#request(TOPICS.feed, body));
    // Only the first response may change the incarnation or move the cursor back.
    const isFirst = !this.#hasStarted && feed.from <= request.from;
    const isNext = feed.life === request.life && feed.from === request.from;
    this.#hasStarted = true;
    this.#incarnation = feed.life;
    this.rule = feed.rule;
    if (!isFirst && !isNext)
      throw this.#badResponse('the page does not start at the requested offset');
    if (feed.from < request.from) this.#reportRollback();
    return feed;
  }

  /**
   * Reports a rollback if the peer's feed no longer reaches a position that it once had.
   * @param hash the peer's own root hash, so that the response lists no ids.
   */
  async checkReaches({ life, n }: Cursor, hash: Uint8Array): Promise<void> {
    const body = encodeFeedRequest({ life, from: n, hash });
    if (decodeFeedPage(await this.#request(TOPICS.feed, body)).from < n) this.#reportRollback();
  }

  #reportRollback(): void {
    if (!this.#isRolledBack) this.#deps.onRollback(this.peer);
    this.#isRolledBack = true;
  }

  /** Returns the ids of the peer's newest heads (versions without children) at an address. */
  async heads(at: string): Promise<readonly VersionId[]> {
    return (await this.#list([], undefined, at)).ids.slice(0, MAX_HEADS);
  }

  async digests(): Promise<RangeDigests> {
    return (await this.#list([])).sums;
  }

  /** Lists the peer's ids that start with one of these bytes, in ascending order. */
  async ids(bytes: readonly string[], after: VersionId | undefined): Promise<ListResponse['ids']> {
    const { ids } = await this.#list(bytes, after);
    if (ids.every((id, i) => id > (ids[i - 1] ?? after ?? ''))) return ids;
    throw this.#badResponse('the IDs are not sorted');
  }

  /**
   * Fetches the first `done` of the wanted versions and contents. Rejects a response with more items
   * than it claims to cover.
   */
  async get(wanted: GetRequest): Promise<GetResponse> {
    const request = {
      ...wanted,
      ids: wanted.ids.slice(0, this.#maxWants),
      pins: wanted.pins.slice(0, Math.max(0, this.#maxWants - wanted.ids.length)),
    };
    const response = decodeGetResponse(await this.#request(TOPICS.get, encodeGetRequest(request)));
    const { done, versions, contents } = response;
    if (done === 0) throw this.#badResponse('none of the requested items were processed');
    const ids = Math.min(done, request.ids.length);
    const pins = Math.min(done - ids, request.pins.length);
    const hasExtraVersions = request.past !== true && versions.length > ids;
    if (hasExtraVersions || contents.length > pins)
      throw this.#badResponse('it contains more items than requested');
    const isCutOff = done < request.ids.length + request.pins.length;
    this.#maxWants = Math.max(isCutOff ? MIN_WANTS : this.#maxWants, 2 * done);
    return response;
  }

  async #list(bytes: readonly string[], after?: VersionId, at?: string): Promise<ListResponse> {
    const request = {
      bytes,
      after: after === undefined ? null : (fromHex(after) ?? null),
      ...(at === undefined ? {} : { at }),
    };
    return decodeListResponse(await this.#request(TOPICS.ids, encodeListRequest(request)));
  }

  #badResponse(problem: string): BzzzError {
    return new BzzzError(
      'BAD_MESSAGE',
      `invalid version sync response from ${this.peer}: ${problem}`,
    );
  }

  async #request(topic: Topic, body: Uint8Array): Promise<Uint8Array> {
    this.#check();
    const request = this.#deps.direct.request(this.peer, topic, body, RESPONSE_TIMEOUT_MS);
    const response = await unlessAborted(this.#signal, request);
    this.#check();
    return response;
  }

  #check(): void {
    this.#signal.throwIfAborted();
    if (!this.#deps.isEnabled()) throw syncDisabled();
  }
}

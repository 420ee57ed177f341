/**
 * Quorum reads of all addresses at once, for listings. As in ABD, the read phase fetches what a
 * majority has, and the write-back phase ensures that a majority has what the listing shows.
 *
 * Both phases compare range digests, so hosts with the same versions exchange one small message.
 * Otherwise this host reads a peer's feed from its last position, or from the start if it has none.
 * A peer does not count if that takes more than 5 s, and the next listing continues from there.
 * This does not use anti-entropy's syncs, because they take turns and also fetch contents.
 * @module
 */
import { BoundedMap } from '../../../base/bounded-map.ts';
import type { PeerId, VersionId } from '../../../base/brands.ts';
import { BzzzError, errorText } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { REJECTS_PEER_POSITIONS } from '../../../base/previous-release.ts';
import { differingRanges } from '../../../base/reconciliation.ts';
import { forEachConcurrently } from '../../../base/worker-pool.ts';
import { currentOf } from '../../../roster/quorums.ts';
import { parseSeries } from '../../parse.ts';
import type { MemberRules } from '../erase/member-rules.ts';
import { deletionsIn, isInPage, type PageRange } from '../queries/search.ts';
import type { Cursor } from '../store/incarnations.ts';
import type { VersionStore } from '../store/store.ts';
import type { Version } from '../store/version.ts';
import type { VersionAntiEntropy } from '../sync/anti-entropy.ts';
import type { SyncDeps } from '../sync/sync-client.ts';
import {
  decodeFeedPage,
  decodeListResponse,
  encodeFeedRequest,
  encodeListRequest,
  type ListResponse,
  nextOffset,
  TOPICS,
} from '../sync/wire.ts';
import type { CatchUp } from './catch-up.ts';
import { PeerPositions } from './peer-positions.ts';
import { hasAll } from './quorum-read.ts';
import { QuorumWrite, type QuorumWriteDeps } from './quorum-write.ts';
import { Unconfirmed } from './unconfirmed.ts';

export interface QuorumListingDeps
  extends Omit<QuorumWriteDeps, 'direct'>,
    Pick<SyncDeps, 'direct' | 'log' | 'isEnabled' | 'syncPeers' | 'speed'> {
  readonly store: VersionStore;
  readonly rules: Pick<MemberRules, 'lacking'>;
  readonly catchUp: Pick<CatchUp, 'quorum' | 'backfillFrom' | 'settle' | 'failWriteBack'>;
  readonly antiEntropy: Pick<VersionAntiEntropy, 'quotaErrorFor' | 'hasSkipped' | 'hasSynced'>;
}

/**
 * Waits until a quorum has the latest versions in a page, and the deletions that it leaves out.
 * @param matches the versions that the search has read.
 * @throws the errors of `CatchUp.writeBack`.
 */
export type WriteBack = (
  matches: readonly Pick<Version, 'at' | 'id'>[],
  page: PageRange,
) => Promise<void>;

const TIMEOUT_MS = LIMITS.directRequestMs;
const WRITE_BACK_WORKERS = 16;

export class QuorumListing {
  readonly positions: PeerPositions;
  readonly #deps: QuorumListingDeps;
  readonly #unconfirmed: Unconfirmed;
  /** How far listings have read each peer's feed. Anti-entropy's cursor can be minutes behind. */
  readonly #cursors = new BoundedMap<PeerId, Cursor>(LIMITS.rosterMembers);

  constructor(deps: QuorumListingDeps) {
    this.#deps = deps;
    this.#unconfirmed = new Unconfirmed(deps.store);
    this.positions = new PeerPositions({ ...deps, locate: (peer) => this.#locate(peer) });
  }

  /**
   * Fetches every version that a majority has acknowledged.
   * @throws NO_QUORUM; TOO_LARGE or DISK_FAILED if this host has no space for some of them.
   */
  async read(): Promise<WriteBack> {
    const { store, catchUp, antiEntropy, direct, roster, isEnabled } = this.#deps;
    if (!isEnabled() && currentOf(roster()).members.length > 1) throw noQuorum();
    const spaceErrors: BzzzError[] = [];
    const { ofMembers, ofVoters, respondersWith } = await catchUp.quorum.gather((peer) =>
      this.#fetch(peer, spaceErrors),
    );
    if (!ofMembers || !ofVoters) {
      const errors = direct.connected().map((peer) => antiEntropy.quotaErrorFor(peer));
      throw spaceErrors[0] ?? errors.find((error) => error !== undefined) ?? noQuorum();
    }
    const confirmRanges = (): void =>
      this.#unconfirmed.confirmRanges((range) => {
        const own = store.digests.get(range)?.total;
        const holders = respondersWith(({ sums }) => sums.get(range)?.total === own);
        return new QuorumWrite(this.#deps, holders).isComplete;
      });
    // The digests are most likely to match now, before more versions arrive.
    confirmRanges();
    return async (matches, page) => {
      await store.committed();
      confirmRanges();
      await this.#writeBack(matches, page);
    };
  }

  async #writeBack(...[matches, page]: Parameters<WriteBack>): Promise<void> {
    const { store, catchUp } = this.#deps;
    const unconfirmed = this.#unconfirmed;
    const due = new Set(matches.flatMap(({ at, id }) => (unconfirmed.mayLack(id) ? at : [])));
    if (!unconfirmed.isComplete) {
      for await (const { at, id } of deletionsIn(store, page))
        if (unconfirmed.mayLack(id)) due.add(at);
    }
    for (const at of unconfirmed.tracked.keys()) if (isInPage(page, parseSeries(at))) due.add(at);
    await forEachConcurrently([...due], WRITE_BACK_WORKERS, (at) =>
      unconfirmed.confirm(at, async () => {
        if (!(await catchUp.settle(at))) await catchUp.failWriteBack(at);
      }),
    );
  }

  /** @returns the peer's range digests, if all of its versions are now stored here. */
  async #fetch(peer: PeerId, spaceErrors: BzzzError[]): Promise<ListResponse | undefined> {
    const { store, direct, antiEntropy, log } = this.#deps;
    try {
      const body = encodeListRequest({ bytes: [], after: null });
      const response = decodeListResponse(await direct.request(peer, TOPICS.ids, body, TIMEOUT_MS));
      if (differingRanges(response.sums, store.digests).length === 0) return response;
      const hasFollowed = await this.#follow(peer, spaceErrors);
      // Check this last, because a sync can move the cursor at any time.
      return hasFollowed && !(await antiEntropy.hasSkipped(peer)) ? response : undefined;
    } catch (thrown) {
      log.debug({ peer, error: errorText(thrown) }, 'failed to query host for its versions');
      return undefined;
    }
  }

  async #locate(peer: PeerId): Promise<Cursor | undefined> {
    const { syncPeers, speed, antiEntropy, rules } = this.#deps;
    if (REJECTS_PEER_POSITIONS && (await rules.lacking()).length > 0) return undefined;
    // Leave a long catch-up to anti-entropy, which would download the same versions.
    if (syncPeers().includes(peer) && !speed.isSlow(peer) && antiEntropy.hasSynced(peer))
      await this.#follow(peer, []);
    const cursor = await this.#cursorIn(peer);
    return (await antiEntropy.hasSkipped(peer)) ? undefined : cursor;
  }

  async #cursorIn(peer: PeerId): Promise<Cursor | undefined> {
    const [stored, own] = [await this.#deps.store.cursorFor(peer), this.#cursors.get(peer)];
    return own && (!stored || (own.life === stored.life && own.n > stored.n)) ? own : stored;
  }

  /** Reads a peer's feed up to its present end. @returns false if a version is still missing. */
  async #follow(peer: PeerId, spaceErrors: BzzzError[]): Promise<boolean> {
    const { store, direct, catchUp, clock } = this.#deps;
    const endMs = clock.now() + TIMEOUT_MS;
    let cursor = await this.#cursorIn(peer);
    let failed: string | undefined;
    while (clock.now() < endMs) {
      const request = { life: cursor?.life ?? null, from: cursor?.n ?? 0, hash: store.hash };
      const body = encodeFeedRequest(request);
      const page = decodeFeedPage(await direct.request(peer, TOPICS.feed, body, TIMEOUT_MS));
      const unknown: VersionId[] = [];
      for (const id of page.ids) if (!(await store.has(id))) unknown.push(id);
      const refusal =
        unknown.length > 0 && (await catchUp.backfillFrom(peer, unknown, endMs - clock.now()));
      if (refusal) spaceErrors.push(refusal);
      if (!(await hasAll(store, unknown))) {
        // The peer may have deleted a dropped version since it listed it. It then lists another page.
        if (refusal || failed === unknown.join()) return false;
        failed = unknown.join();
        continue;
      }
      // A page is empty at the end of the feed, or if both hosts have the same versions.
      cursor = {
        life: page.life,
        n: page.ids.length === 0 ? page.end : nextOffset(page),
      };
      this.#cursors.set(peer, cursor);
      // Not the first page's end: a version before that may since have been dropped for a later one.
      if (cursor.n >= page.end) return true;
    }
    return false;
  }
}

const noQuorum = (): BzzzError => new BzzzError('NO_QUORUM', 'too few hosts responded');

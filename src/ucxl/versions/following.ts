/**
 * Pull replication from one peer. Each host has a *feed*, a log of versions in arrival order, and
 * this host reads the peer's feed from a stored cursor. A feed includes the versions of all
 * authors, so hosts that cannot reach each other converge through a third one.
 *
 * | situation | action |
 * | --- | --- |
 * | the range digests are equal | move the cursor to the end |
 * | the feed lists unknown ids | fetch those versions, in feed order |
 * | the digests differ, but the feed has nothing new | compare ids in the ranges that differ |
 * | a version lacks its parent | compare ids, and reset the cursor to 0 |
 *
 * The last two cases repair a host whose disk was damaged or rolled back. Unreadable and refused
 * versions are skipped, along with their descendants.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import type { PeerId, VersionId } from '../../base/brands.ts';
import { equalBytes, toHex } from '../../base/bytes.ts';
import { LIMITS } from '../../base/limits.ts';
import type { TagSupport } from '../../base/tags.ts';
import type { Admission } from './admission.ts';
import type { Fetching } from './fetching.ts';
import { Partner, type PartnerDeps } from './partner.ts';
import type { ReceiveBuffers } from './receive-buffers.ts';
import type { VersionStore } from './store.ts';
import { differing } from './sums.ts';
import type { Version } from './version.ts';
import { IDS, WANTS } from './wire.ts';

export interface FollowingDeps extends PartnerDeps {
  readonly store: VersionStore;
  readonly tags: Pick<TagSupport, 'supports'>;
  readonly fetching: Pick<Fetching, 'follow'>;
  readonly buffers: ReceiveBuffers;
  /** Verifies envelopes, and skips invalid ones. */
  readonly open: (envelopes: readonly Uint8Array[]) => Promise<readonly Version[]>;
  /** Stores versions that a peer sent, parents first. */
  readonly add: (versions: readonly Version[], from: PeerId) => Promise<readonly Arrival[]>;
}

export interface Arrival {
  readonly version: Version;
  readonly admission: Admission;
}

/** The ids that one response covers, and the versions that it delivered. */
interface Batch {
  readonly ids: readonly VersionId[];
  /** Only verified versions that are listed in `ids`. */
  readonly versions: readonly Version[];
}

/** One comparison stops after this many unknown ids. The next one finds the rest. */
const MOST_COMPARED = 4 * IDS;
/** Size of the cache of rejected versions. An evicted entry only costs another fetch. */
const MOST_UNFIT = 16_384;

/**
 * The cache key of a feed. It includes the peer, because any member can claim another's incarnation
 * id.
 */
const feedOf = ({ peer, life }: Partner): string => `${peer}/${life}`;

/** Pulls versions from one peer at a time. */
export class Following {
  readonly #deps: FollowingDeps;
  /** Both sides' root hashes at the last comparison of each feed, to avoid repeating it. */
  readonly #compared = new BoundedMap<string, string>(LIMITS.rosterMembers);
  /**
   * Versions not to fetch from the same feed again, keyed by `feed/id`. Another peer, or a later
   * incarnation of the same peer, may still have a valid copy.
   */
  readonly #unfit = new BoundedMap<string, true>(MOST_UNFIT);

  constructor(deps: FollowingDeps) {
    this.#deps = deps;
  }

  /**
   * Pulls from `peer` up to the end of its feed.
   * @param signal aborts the sync, which then throws the signal's reason. Versions received so far
   * are kept.
   * @returns false if some versions lack their parents.
   * @throws PEER_UNREACHABLE, TIMEOUT, BAD_MESSAGE, DISK_FAILED; BUSY if replication is off.
   */
  async run(peer: PeerId, signal: AbortSignal): Promise<boolean> {
    const partner = new Partner(this.#deps, peer, signal);
    try {
      return await this.#follow(partner);
    } finally {
      await this.#deps.fetching.follow(partner);
    }
  }

  async #follow(partner: Partner): Promise<boolean> {
    const { store, tags } = this.#deps;
    const { peer } = partner;
    for (;;) {
      const cursor = await store.followed(peer);
      const checkpoint = tags.supports(peer, 'checkpoints/1')
        ? ((await store.checkpointOf(peer)) ?? new Uint8Array())
        : undefined;
      const feed = await partner.feed(cursor, store.hash, checkpoint);
      const { life, end, ids } = feed;
      if (equalBytes(feed.hash, store.hash)) {
        await store.follow(peer, { life, n: end }, feed.checkpoint);
        return true;
      }
      const unknown = await this.#unknown(feedOf(partner), ids);
      const next = feed.from + ids.length;
      const isEnd = next >= end || ids.length === 0;
      let isWhole = await this.#fetch(partner, unknown);
      if (!isWhole) await this.#compare(partner, feed.hash);
      else if (isEnd && unknown.length === 0) isWhole = await this.#compare(partner, feed.hash);
      // If parents were missing, restart from offset 0: a feed lists parents before children.
      await store.follow(peer, { life, n: isWhole ? next : 0 }, feed.checkpoint);
      if (isEnd || !isWhole) return isWhole;
    }
  }

  async #unknown(feed: string, ids: readonly VersionId[]): Promise<VersionId[]> {
    const unknown: VersionId[] = [];
    for (const id of ids) {
      if (!this.#isUnfit(feed, id) && !(await this.#deps.store.has(id))) unknown.push(id);
    }
    return unknown;
  }

  /**
   * Fetches and stores versions.
   * @returns false if a parent is missing.
   */
  async #fetch(partner: Partner, ids: readonly VersionId[]): Promise<boolean> {
    let isWhole = true;
    for await (const batch of this.#get(partner, ids)) {
      isWhole = (await this.#take(partner, batch)) && isWhole;
    }
    return isWhole;
  }

  /** Yields the versions that the peer has, in the order of `ids`. */
  async *#get(partner: Partner, ids: readonly VersionId[]): AsyncGenerator<Batch> {
    for (let at = 0; at < ids.length; ) {
      const asked = ids.slice(at, at + WANTS);
      const { done, versions } = await partner.give({ ids: asked, pins: [] });
      const covered = new Set(asked.slice(0, done));
      const opened = await this.#deps.open(versions);
      yield { ids: [...covered], versions: opened.filter(({ id }) => covered.has(id)) };
      at += done;
    }
  }

  /**
   * Stores a batch.
   * @returns false if a parent is missing.
   */
  async #take(partner: Partner, { ids, versions }: Batch): Promise<boolean> {
    const arrivals = await this.#deps.add(versions, partner.peer);
    return this.#judge(feedOf(partner), ids, arrivals);
  }

  /**
   * Caches the versions that were unreadable or refused, and their descendants.
   * @returns false if any other version lacks a parent.
   */
  #judge(feed: string, ids: readonly VersionId[], arrivals: readonly Arrival[]): boolean {
    const read = new Set(arrivals.map(({ version }) => version.id));
    for (const id of ids) if (!read.has(id)) this.#unfit.set(`${feed}/${id}`, true);
    let isWhole = true;
    // Process parents first, because the children of a rejected version are rejected too.
    const sorted = [...arrivals].sort((a, b) => a.version.seq - b.version.seq);
    for (const { version, admission } of sorted) {
      const isEarly = admission.state === 'early';
      const isLost = isEarly && version.parents.some((id) => this.#isUnfit(feed, id));
      if (isLost || admission.state === 'refused') this.#unfit.set(`${feed}/${version.id}`, true);
      else if (isEarly) isWhole = false;
    }
    return isWhole;
  }

  #isUnfit(feed: string, id: VersionId): boolean {
    return this.#unfit.get(`${feed}/${id}`) === true;
  }

  /**
   * Compares range digests, and fetches versions that the feed did not deliver.
   * @returns false if a parent is missing.
   */
  async #compare(partner: Partner, hash: Uint8Array): Promise<boolean> {
    const { store } = this.#deps;
    const feed = feedOf(partner);
    const both = `${toHex(hash)}/${toHex(store.hash)}`;
    if (this.#compared.get(feed) === both) return true;
    const bytes = differing(await partner.sums(), store.sums);
    if (bytes.length === 0) return true;
    const unknown: VersionId[] = [];
    let after: VersionId | undefined;
    do {
      const ids = await partner.ids(bytes, after);
      unknown.push(...(await this.#unknown(feed, ids)));
      after = ids.length < IDS ? undefined : ids.at(-1);
    } while (after !== undefined && unknown.length < MOST_COMPARED);
    const isWhole = await this.#fetchInOrder(partner, unknown);
    // Recorded last, so that a comparison that throws is repeated.
    this.#compared.set(feed, both);
    return isWhole;
  }

  /**
   * Like `#fetch`, for ids that are not in feed order. Versions are buffered until all have
   * arrived. Returns false if the buffer fills up; the feed then delivers the rest in order.
   */
  #fetchInOrder(partner: Partner, ids: readonly VersionId[]): Promise<boolean> {
    return this.#deps.buffers.use(partner.peer, async (buffer) => {
      const covered: VersionId[] = [];
      let hasFit = true;
      for await (const batch of this.#get(partner, ids)) {
        hasFit = batch.versions.every((version) => buffer.add(version));
        if (!hasFit) break;
        covered.push(...batch.ids);
      }
      return (await this.#take(partner, { ids: covered, versions: buffer.versions() })) && hasFit;
    });
  }
}

/**
 * Brings the versions of another host here, by following its feed from the place that was reached
 * before. What others wrote is in it too, so hosts that cannot reach each other agree through a
 * third one.
 *
 * | the two have | then |
 * | --- | --- |
 * | equal sums | the cursor moves to the end |
 * | unknown ids in the feed | those versions are fetched, in the order of the feed |
 * | different sums, and nothing new in the feed | ids are compared where the sums differ |
 * | a version without its parent | the same, and next time the feed is followed from its begin |
 *
 * The last two heal a host whose disk was damaged or went back in time.
 *
 * A version that cannot be read, or must not be, is left out, and so is what was built on it.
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
  /** Verifies versions. Leaves out what cannot be read. */
  readonly open: (envelopes: readonly Uint8Array[]) => Promise<readonly Version[]>;
  /** Stores versions that a peer sent, the lowest first. */
  readonly add: (versions: readonly Version[], from: PeerId) => Promise<readonly Arrival[]>;
}

export interface Arrival {
  readonly version: Version;
  readonly admission: Admission;
}

/** Some of the versions that were asked for, and what came of them. */
interface Batch {
  readonly ids: readonly VersionId[];
  /** Verified, and among `ids`. */
  readonly versions: readonly Version[];
}

/** Unknown versions that one comparison of ids brings; the next one brings more. */
const MOST_COMPARED = 4 * IDS;
/** One that was forgotten is fetched once more. */
const MOST_UNFIT = 16_384;

/** Cache key of a feed. It includes the peer, as any member can claim another's feed name. */
const feedOf = ({ peer, life }: Partner): string => `${peer}/${life}`;

/** Follows one host at a time. */
export class Following {
  readonly #deps: FollowingDeps;
  /** The hashes of both sides at the last comparison of a feed, which need not be made again. */
  readonly #compared = new BoundedMap<string, string>(LIMITS.rosterMembers);
  /**
   * Versions that are not fetched from a feed again, as `feed/id`. Another host may have them, and
   * so may this one after a restart, with another disk.
   */
  readonly #unfit = new BoundedMap<string, true>(MOST_UNFIT);

  constructor(deps: FollowingDeps) {
    this.#deps = deps;
  }

  /**
   * Follows `peer` to the end of its feed.
   * @param signal ends the run, which throws its reason. What came until then stays.
   * @returns false if parents of some versions are missing.
   * @throws PEER_UNREACHABLE, TIMEOUT, BAD_MESSAGE, DISK_FAILED; BUSY if nothing may be exchanged.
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
      // From its begin: what was early now is not early then, or never fits.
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

  /** @returns false if a parent of one is missing. */
  async #fetch(partner: Partner, ids: readonly VersionId[]): Promise<boolean> {
    let isWhole = true;
    for await (const batch of this.#get(partner, ids)) {
      isWhole = (await this.#take(partner, batch)) && isWhole;
    }
    return isWhole;
  }

  /** What the peer has of these versions, in their order. */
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

  /** As `#fetch`. */
  async #take(partner: Partner, { ids, versions }: Batch): Promise<boolean> {
    const arrivals = await this.#deps.add(versions, partner.peer);
    return this.#judge(feedOf(partner), ids, arrivals);
  }

  /** Remembers which of the versions are unfit. @returns false if others came too early. */
  #judge(feed: string, ids: readonly VersionId[], arrivals: readonly Arrival[]): boolean {
    const read = new Set(arrivals.map(({ version }) => version.id));
    for (const id of ids) if (!read.has(id)) this.#unfit.set(`${feed}/${id}`, true);
    let isWhole = true;
    // Parents first, as an unfit one makes its children unfit.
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

  /** Finds versions that the feed did not bring. @returns as `#fetch`. */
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
    // One that failed on its way is made again.
    this.#compared.set(feed, both);
    return isWhole;
  }

  /**
   * As `#fetch`. Ids do not tell the order, so versions are buffered until all have arrived. If the
   * buffer fills up, the result is false: the feed then delivers the rest in order.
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

/**
 * Creates the missing replicas of stored records. A record belongs on the reachable members that
 * are nearest to its key. Retries use `ensure` for one record. Periodic passes and repairs cover
 * many records, and choose a method for each peer:
 *
 * - A peer with the tag `mesh/1` compares digests, and receives only what it lacks
 *   (sync-client.ts).
 * - A peer of release 0.3 is asked for every record. Delete this method in the release after 0.4.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import { errorText } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type { Direct } from '../../base/ports.ts';
import { RANGES } from '../../base/reconciliation.ts';
import type { TagSupport } from '../../base/tags.ts';
import type { Counters } from '../counters.ts';
import { BATCH_RECORDS } from '../kad/replica-batches.ts';
import { isBelowQuorum, isFullyReplicated, type ReplicationResult } from '../kad/replicas.ts';
import { holderTest } from '../replica-set.ts';
import { nameOf } from '../rules.ts';
import { type IndexEntry, keyOf, positionOf } from '../storage/record-index.ts';
import { ASSUMED_AGE_MS, Inventory, type InventoryDeps } from './inventory.ts';
import type { Replicator } from './replicate.ts';
import { BATCH_PAUSE_MS } from './republish.ts';
import { SharedDigests } from './shared-digests.ts';
import { OFFER_PAUSE_MS, SyncClient, type SyncPass } from './sync-client.ts';
import { type SyncServerDeps, serveRecords } from './sync-server.ts';
import { OFFER_IDS } from './wire.ts';

/** The means to compare digests with peers. */
export interface SyncNetwork extends Pick<SyncServerDeps, 'refused'> {
  readonly direct: Pick<Direct, 'request' | 'handle'>;
  readonly tags: Pick<TagSupport, 'support'>;
}

export interface ReplicaSyncDeps extends InventoryDeps {
  readonly self: PeerId;
  readonly members: () => readonly PeerId[];
  /** The other members that are currently reachable. */
  readonly present: () => readonly PeerId[];
  /** Without it, every peer is asked for every record. */
  readonly network: SyncNetwork | undefined;
  readonly counters: Counters;
  /** Returns the retry queue for records that are still under-replicated after an attempt. */
  readonly replicator: () => Replicator;
  /** Timeout for one record. */
  readonly timeoutMs: number;
  /** Called when records are still under-replicated after an attempt. */
  readonly onUnderReplicated: () => void;
}

export interface SyncResult extends Pick<SyncPass, 'checked' | 'failed'> {
  /** The number of peers with which the comparison of digests failed. */
  readonly failedPeers: number;
}

export interface PassResult {
  /** Whether the pass reached enough members for a quorum of every record. */
  readonly hasQuorum: boolean;
  /** Whether members were missed, and no retry queue has their records. */
  readonly needsRetry: boolean;
}

/** Number of peers served concurrently. It is low so that client requests are not delayed. */
const PARALLEL = 2;

export class ReplicaSync {
  readonly #deps: ReplicaSyncDeps;
  readonly #inventory: Inventory;
  readonly #digests: SharedDigests;
  readonly #clients = new Map<PeerId, SyncClient>();

  /** Starts serving the requests of other members. */
  constructor(deps: ReplicaSyncDeps) {
    const { datastore, replicas, network } = deps;
    this.#deps = deps;
    this.#inventory = new Inventory(deps);
    this.#digests = new SharedDigests({
      ...deps,
      replicas: () => replicas.sizes().replicas,
      index: () => datastore.index(),
    });
    if (network !== undefined) serveRecords({ ...network, datastore, digests: this.#digests });
  }

  /**
   * Creates the missing replicas of a record.
   * @param journalledMs the age to assume if the record is only in the journal.
   * @param assumed peers that count as holders without being asked.
   * @returns undefined if this node no longer has the record.
   */
  async ensure(
    key: Uint8Array,
    signal: AbortSignal,
    journalledMs = ASSUMED_AGE_MS,
    assumed: readonly PeerId[] = [],
  ): Promise<ReplicationResult | undefined> {
    const { own, replicas, datastore, timeoutMs } = this.#deps;
    const value = await own.read(key);
    if (value === undefined) return undefined;
    const ageMs = (await datastore.ageOf(key)) ?? journalledMs;
    const options = { first: 'ask', ageMs, assumed } as const;
    const result = await replicas.replicate(key, value, options, timeoutMs, signal);
    if (!isFullyReplicated(result)) this.#deps.onUnderReplicated();
    return result;
  }

  /** Forgets what these peers have confirmed or declined, because their disks may have changed. */
  forget(peers: Iterable<PeerId>): void {
    for (const peer of peers) this.#clients.delete(peer);
  }

  /**
   * Runs a periodic pass: scrubs a slice of the store, and then synchronizes all records.
   * @throws DISK_FAILED.
   */
  async republish(signal: AbortSignal): Promise<PassResult> {
    const { clock, datastore, replicas, counters, present } = this.#deps;
    const scrubbed = await this.#inventory.scrub(signal);
    for (const client of this.#clients.values()) client.recheck(scrubbed);

    await this.#settle(signal);
    const peers = present();
    const startedAt = clock.now();
    // Leave records that arrive during this pass to the next one. Their writers are normally still
    // replicating them, and checking them would keep the pass running while the cluster is busy.
    const isOlder = (entry: IndexEntry): boolean =>
      (datastore.arrivedAt(keyOf(entry)) ?? startedAt) <= startedAt;
    const { failed, failedPeers } = await this.#sync(isOlder, signal, (key, result) =>
      this.#queueRetry(key, result),
    );
    const sizes = replicas.sizes();
    const reached = Math.min(sizes.replicas, peers.length + 1) - failedPeers;
    const { size } = await datastore.index();
    if (reached < sizes.replicas && size > 0) this.#deps.onUnderReplicated();
    if (failedPeers === 0 && !signal.aborted)
      counters.add('republished', Math.max(0, size - failed.size));
    // A pass with an old peer is too expensive to repeat for an absent member.
    const isShort = reached < sizes.replicas && !peers.some((peer) => this.#isOld(peer));
    return { hasQuorum: reached >= sizes.quorum, needsRetry: failedPeers > 0 || isShort };
  }

  /**
   * Synchronizes some records after members have left or returned.
   * @param since records that arrived later are skipped.
   * @throws DISK_FAILED.
   */
  async repair(
    isAssigned: (entry: IndexEntry) => boolean,
    since: number,
    signal: AbortSignal,
  ): Promise<SyncResult> {
    const { datastore } = this.#deps;
    const copied = await this.#settle(signal);
    const isOlder = (entry: IndexEntry): boolean =>
      copied.has(entry) || (datastore.arrivedAt(keyOf(entry)) ?? since) <= since;
    return this.#sync((entry) => isOlder(entry) && isAssigned(entry), signal);
  }

  #settle(signal: AbortSignal): Promise<ReadonlySet<IndexEntry>> {
    return this.#inventory.settle(this.#shouldHold(this.#deps.self), signal);
  }

  /** Returns a test for the records that a host should hold, given who is reachable now. */
  #shouldHold(host: PeerId): (entry: IndexEntry) => boolean {
    const { self, present, replicas } = this.#deps;
    const isHolder = holderTest(host, [self, ...present()], replicas.sizes().replicas);
    return (entry) => isHolder(positionOf(entry));
  }

  /**
   * Sends the reachable members the records that they lack. Returns early if the signal aborts.
   * @param onEnsured is called for each record that was checked for an old peer.
   */
  async #sync(
    covers: (entry: IndexEntry) => boolean,
    signal: AbortSignal,
    onEnsured?: (key: Uint8Array, result: ReplicationResult) => void,
  ): Promise<SyncResult> {
    const { present, replicas } = this.#deps;
    const peers = present();
    const count = replicas.sizes().replicas;
    const old = peers.filter((peer) => this.#isOld(peer));
    const current = peers.filter((peer) => !old.includes(peer));
    const pass: SyncPass = {
      signal,
      covers,
      checked: new Set(),
      failed: new Set(),
      declined: new Set(),
    };
    let failedPeers = 0;
    const queue = current.values();
    const work = async (): Promise<void> => {
      for (const peer of queue) if (!(await this.#compare(peer, pass))) failedPeers++;
    };
    await Promise.all(Array.from({ length: PARALLEL }, work));
    if (peers.length >= count) await this.#placeElsewhere(pass);

    const tests = old.map((peer) => this.#shouldHold(peer));
    const isOnOldPeer = (entry: IndexEntry): boolean => tests.some((test) => test(entry));
    if (old.length > 0) {
      await this.#ensureEach(isOnOldPeer, pass, async (entry) => {
        const key = keyOf(entry);
        const result = await this.ensure(key, signal, ASSUMED_AGE_MS, current);
        if (result === undefined || signal.aborted) return;
        if (result.holders.length < Math.min(count, present().length + 1)) pass.failed.add(entry);
        onEnsured?.(key, result);
      });
    }
    return { checked: pass.checked, failed: pass.failed, failedPeers };
  }

  #isOld(peer: PeerId): boolean {
    return (this.#deps.network?.tags.support(peer, 'mesh/1') ?? 'no') === 'no';
  }

  /** @returns false if the comparison failed, or the peer has not announced its tags yet. */
  async #compare(peer: PeerId, pass: SyncPass): Promise<boolean> {
    const { network, log } = this.#deps;
    if (pass.signal.aborted || network?.tags.support(peer, 'mesh/1') !== 'yes') return false;
    const parts = { direct: network.direct, inventory: this.#inventory, digests: this.#digests };
    const client = this.#clients.get(peer) ?? new SyncClient(peer, { ...this.#deps, ...parts });
    this.#clients.set(peer, client);
    try {
      await client.sync(pass, this.#shouldHold(peer));
      return true;
    } catch (thrown) {
      log.debug({ peer, error: errorText(thrown) }, 'failed to sync records with host');
      return false;
    }
  }

  /** Gives the permanent records that a peer declined to the next nearest member. */
  async #placeElsewhere({ declined, signal }: SyncPass): Promise<void> {
    for (const entry of declined) {
      if (signal.aborted) return;
      if (!this.#inventory.isEvictable(entry)) await this.ensure(keyOf(entry), signal);
    }
  }

  /** Calls `ensure` for each selected record that the pass covers, in batches with pauses. */
  async #ensureEach(
    isSelected: (entry: IndexEntry) => boolean,
    { covers, checked, signal }: SyncPass,
    ensure: (entry: IndexEntry) => Promise<void>,
  ): Promise<void> {
    const { clock, datastore } = this.#deps;
    const index = await datastore.index();
    const check = async (entry: IndexEntry): Promise<void> => {
      if (signal.aborted || (await datastore.isAboutToBeEvicted(keyOf(entry)))) return;
      checked.add(entry);
      await ensure(entry);
    };
    const all = Array.from({ length: RANGES }, (_, range) =>
      index.range(range).concat(this.#inventory.journalled(range)).filter(isSelected),
    ).flat();
    for (let at = 0; at < all.length && !signal.aborted; at += OFFER_IDS) {
      const due = all.slice(at, at + OFFER_IDS).filter(covers);
      while (due.length > 0 && !signal.aborted) {
        const batch = due.splice(0, BATCH_RECORDS);
        const evictable = batch.filter((entry) => this.#inventory.isEvictable(entry));
        // Evictable records are checked together, because they can share requests.
        await Promise.all(evictable.map(check));
        for (const entry of batch) if (!evictable.includes(entry)) await check(entry);
        await pause(clock, BATCH_PAUSE_MS, signal);
      }
      await pause(clock, OFFER_PAUSE_MS, signal);
    }
  }

  #queueRetry(key: Uint8Array, result: ReplicationResult): void {
    const { rules, replicator, datastore } = this.#deps;
    const rule = rules.of(key);
    // A member with a full store may have evicted the record, so leave the retry to the next pass.
    const waitsForNextPass = rule.namespace.isEvictable === true && datastore.space.isNearlyFull;
    if (!isFullyReplicated(result) && !waitsForNextPass)
      replicator().add(nameOf(rule), key, isBelowQuorum(result));
  }
}

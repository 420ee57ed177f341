/**
 * Creates the missing replicas of stored records. A record belongs on the reachable members that
 * are nearest to its key, and a pack on all of them. Retries use `ensure` for one record. Periodic
 * passes and repairs compare digests with each peer, and send only what it lacks (sync-client.ts).
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import { errorText } from '../../base/errors.ts';
import type { Direct } from '../../base/ports.ts';
import { forEachConcurrently } from '../../base/worker-pool.ts';
import type { Counters } from '../counters.ts';
import { isFullyReplicated, type ReplicationResult } from '../kad/replicas.ts';
import { type IndexEntry, keyOf } from '../storage/record-index.ts';
import { ASSUMED_AGE_MS, Inventory, type InventoryDeps } from './inventory.ts';
import { placementTest, SharedDigests } from './shared-digests.ts';
import { SyncClient, type SyncPass } from './sync-client.ts';
import { type SyncServerDeps, serveRecords } from './sync-server.ts';

/** The means to compare digests with peers. */
export interface SyncNetwork extends Pick<SyncServerDeps, 'refused'> {
  readonly direct: Pick<Direct, 'request' | 'handle'>;
}

export interface ReplicaSyncDeps extends InventoryDeps {
  readonly self: PeerId;
  readonly members: () => readonly PeerId[];
  /** See `DhtDeps`. */
  readonly isLocal?: () => boolean;
  readonly storesPacks: (peer: PeerId) => boolean;
  /** The other members that are currently reachable. */
  readonly present: () => readonly PeerId[];
  readonly network: SyncNetwork;
  readonly counters: Counters;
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
  /** Whether members were missed. */
  readonly needsRetry: boolean;
}

/** Number of peers served concurrently. It is low so that client requests are not delayed. */
const PARALLEL = 2;

const newPass = (covers: SyncPass['covers'], signal: AbortSignal): SyncPass => ({
  signal,
  covers,
  checked: new Set(),
  failed: new Set(),
  declined: new Set(),
});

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
    serveRecords({ ...network, datastore, digests: this.#digests });
  }

  /**
   * Creates the missing replicas of a record.
   * @param journalledMs the age to assume if the record is only in the journal.
   * @param awaitsSlow see `ReplicateOptions`.
   * @returns undefined if this node no longer has the record.
   */
  async ensure(
    key: Uint8Array,
    signal: AbortSignal,
    journalledMs = ASSUMED_AGE_MS,
    awaitsSlow = true,
  ): Promise<ReplicationResult | undefined> {
    const { own, replicas, datastore, timeoutMs } = this.#deps;
    const value = await own.read(key);
    if (value === undefined) return undefined;
    const ageMs = (await datastore.ageOf(key)) ?? journalledMs;
    const options = { first: 'ask', ageMs, awaitsSlow } as const;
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
    const { failed, failedPeers } = await this.#sync(isOlder, signal);
    const sizes = replicas.sizes();
    const reached = Math.min(sizes.replicas, peers.length + 1) - failedPeers;
    const { size } = await datastore.index();
    if (reached < sizes.replicas && size > 0) this.#deps.onUnderReplicated();
    if (failedPeers === 0 && !signal.aborted)
      counters.add('republished', Math.max(0, size - failed.size));
    const isShort = reached < sizes.replicas;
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

  /**
   * Sends a member the records that it lacks, of those that it holds once only `remaining` are left.
   * That includes the journal's records, and those that it has declined before.
   * @returns the permanent records for which it has no space.
   * @throws the errors of `SyncClient.sync`.
   */
  async handOver(
    peer: PeerId,
    remaining: readonly PeerId[],
    signal: AbortSignal,
    onSent: (bytes: number) => void,
  ): Promise<readonly IndexEntry[]> {
    await this.#settle(signal);
    const pass = { ...newPass(() => true, signal), onSent };
    await this.#newClient(peer).sync(pass, this.#shouldHold(peer, remaining));
    return [...pass.declined].filter((entry) => !this.#inventory.isEvictable(entry));
  }

  #newClient(peer: PeerId): SyncClient {
    const { direct } = this.#deps.network;
    const parts = { direct, inventory: this.#inventory, digests: this.#digests };
    return new SyncClient(peer, { ...this.#deps, ...parts });
  }

  async #settle(signal: AbortSignal): Promise<ReadonlySet<IndexEntry>> {
    // Peers can read everything in the datastore.
    if (this.#deps.isLocal?.()) return new Set();
    return this.#inventory.settle(this.#shouldHold(this.#deps.self), signal);
  }

  /**
   * Returns a test for the records that a host should hold.
   * @param peers the hosts that hold records. By default, those that are reachable now.
   */
  #shouldHold(host: PeerId, peers?: readonly PeerId[]): (entry: IndexEntry) => boolean {
    const { self, present, replicas, storesPacks } = this.#deps;
    const holders = peers ?? [self, ...present()];
    return placementTest(host, holders, replicas.sizes().replicas, storesPacks(host));
  }

  /** Sends the reachable members the records that they lack. Returns early if the signal aborts. */
  async #sync(covers: (entry: IndexEntry) => boolean, signal: AbortSignal): Promise<SyncResult> {
    const { present, replicas } = this.#deps;
    const peers = present();
    const count = replicas.sizes().replicas;
    const pass = newPass(covers, signal);
    let failedPeers = 0;
    await forEachConcurrently(peers, PARALLEL, async (peer) => {
      if (!(await this.#compare(peer, pass))) failedPeers++;
    });
    if (peers.length >= count) await this.#placeElsewhere(pass);
    return { checked: pass.checked, failed: pass.failed, failedPeers };
  }

  /** @returns false if the comparison failed. */
  async #compare(peer: PeerId, pass: SyncPass): Promise<boolean> {
    const { log } = this.#deps;
    if (pass.signal.aborted) return false;
    const client = this.#clients.getOrInsertComputed(peer, () => this.#newClient(peer));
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
}

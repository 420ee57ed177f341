/**
 * Schedules anti-entropy for versions, and tracks which peers this host has caught up with. It
 * pulls from a peer:
 *
 * - soon after the peer connects, to get the writes that were missed;
 * - soon after another peer disconnects, because that peer may have pushed its last writes to only
 *   some hosts. Only a few peers are asked, so that the cost does not grow with the cluster;
 * - after a failed sync, with exponential backoff;
 * - in round-robin order, one peer a minute, to recover lost pushes;
 * - when the peer asks for it, or pushes a version whose parents are missing. Repeated triggers are
 *   coalesced;
 * - at the first read after a *gap*: a stall of this process, or a sign that it lacks versions.
 *
 * Syncs take turns, so that no version is downloaded twice, and are limited to a minute. A sync with
 * a slow peer gives up its turn and continues beside the next one.
 * @module
 */

import { backoff } from '../../../base/backoff.ts';
import type { PeerId } from '../../../base/brands.ts';
import { coarseClock } from '../../../base/coarse-clock.ts';
import { BzzzError, errorText } from '../../../base/errors.ts';
import { KeyQueue } from '../../../base/key-queue.ts';
import { unlessAborted } from '../../../base/pause.ts';
import type { Cancel } from '../../../base/ports.ts';
import { SerialQueue } from '../../../base/serial-queue.ts';
import { stallCount } from '../../../base/stall-detector.ts';
import { every } from '../../../base/task.ts';
import type { Cursor } from '../store/incarnations.ts';
import { Backlog } from './backlog.ts';
import { PullReplicator, type PullReplicatorDeps } from './pull-replicator.ts';

/** The interval of the round-robin sync. */
const INTERVAL_MS = 60_000;
/** Delay before syncing with a new peer, so that the roster exchange runs first. */
const CONNECT_DELAY_MS = 250;
/** Delay before syncing after a disconnect, so that an election that it causes runs first. */
const DISCONNECT_DELAY_MS = 1_000;
/** The most peers to sync with after a disconnect. */
const DISCONNECT_FANOUT = 4;
/** Delay before retrying a peer whose sync was incomplete. */
const RETRY_MS = 1_000;
/**
 * The minimum interval between the rounds of syncs that close gaps. Any member can cause a gap with
 * each push, and so do honest writers whose pushes overtake each other.
 */
const GAP_INTERVAL_MS = 1_000;
/** Time limit for one sync, after which the next peer is served. */
const SYNC_TIMEOUT_MS = 60_000;

/** How often a running sync checks whether its peer has become slow. */
const SLOW_CHECK_MS = 1_000;

/**
 * The reason for aborting the sync with a peer that disconnected. Without the abort, that sync
 * would block the queue until it timed out.
 */
const disconnected = (peer: PeerId): BzzzError =>
  new BzzzError('PEER_UNREACHABLE', `${peer} disconnected during version sync`);

export class VersionAntiEntropy {
  readonly backlog: Backlog;
  readonly #deps: PullReplicatorDeps;
  readonly #replicator: PullReplicator;
  readonly #turns = new SerialQueue();
  /** Serializes the syncs with one peer. */
  readonly #byPeer = new KeyQueue();
  /** Syncs that are queued but have not started. */
  readonly #queued = new Map<PeerId, Promise<boolean>>();
  readonly #scheduled = new Map<PeerId, { readonly at: number; readonly cancel: Cancel }>();
  /** Connected peers whose last sync was complete. */
  readonly #inSync = new Set<PeerId>();
  /** For each connected peer, the consecutive syncs that failed without delivering anything. */
  readonly #failed = new Map<PeerId, number>();
  /** Peers with at least one complete sync since this host started. */
  readonly #everSynced = new Set<PeerId>();
  /** For each connected peer, the value of `#gaps` when its last complete sync began. */
  readonly #coveredGaps = new Map<PeerId, number>();
  #syncRequests = 0;
  /** The values of `#gaps` for which a sync with a majority was last scheduled, and completed. */
  #scheduledGaps = 0;
  #closedGaps = 0;
  /** When the last round of those syncs was due, or will be. */
  #gapRoundAt = Number.NEGATIVE_INFINITY;
  readonly #running = new Map<PeerId, AbortController>();
  #unsubscribe: Cancel | undefined;
  #stopInterval: Cancel | undefined;
  #next = 0;
  #isStopped = false;

  constructor(deps: PullReplicatorDeps) {
    this.#deps = deps;
    this.backlog = new Backlog(deps.clock);
    const add: PullReplicatorDeps['add'] = async (...args) => {
      const [, from] = args;
      const arrivals = await deps.add(...args);
      const added = arrivals.filter(({ admission }) => admission.state === 'added');
      if (!this.#coveredGaps.has(from)) this.backlog.noteCopied(added.length);
      return arrivals;
    };
    this.#replicator = new PullReplicator({ ...deps, add });
  }

  start(): void {
    const { direct, clock } = this.#deps;
    const onConnect = (peer: PeerId): void => this.#schedule(peer, CONNECT_DELAY_MS);
    const onDisconnect = (peer: PeerId): void => {
      this.#running.get(peer)?.abort(disconnected(peer));
      const others = this.#deps.syncPeers().slice(0, DISCONNECT_FANOUT);
      for (const other of others) this.#schedule(other, DISCONNECT_DELAY_MS);
    };
    this.#unsubscribe = direct.onPeer((peer, live) => {
      this.#inSync.delete(peer);
      this.#failed.delete(peer);
      this.#coveredGaps.delete(peer);
      if (live && direct.connected().length === 1) this.backlog.noteFirstPeer();
      if (live) onConnect(peer);
      else onDisconnect(peer);
    });
    for (const peer of direct.connected()) onConnect(peer);
    this.#stopInterval = every(coarseClock(clock), INTERVAL_MS, () => this.#syncNext());
  }

  /** Aborts the running syncs and waits for their writes to finish. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#unsubscribe?.();
    this.#stopInterval?.();
    for (const { cancel } of this.#scheduled.values()) cancel();
    for (const run of this.#running.values())
      run.abort(new BzzzError('DRAINING', 'the daemon is shutting down'));
    await this.#byPeer.allSettled();
  }

  /** Call this when `isEnabled` may have changed. */
  resume(): void {
    // While replication is off, this host misses its peers' writes.
    if (!this.#deps.isEnabled()) this.#inSync.clear();
    for (const peer of this.#deps.syncPeers()) this.#schedule(peer, 0);
  }

  /** The number of connected peers that this host is in sync with. */
  get syncedCount(): number {
    return this.#deps.direct.connected().filter((peer) => this.#inSync.has(peer)).length;
  }

  /** Whether a sync with this peer has completed since this host started. */
  hasSynced(peer: PeerId): boolean {
    return this.#everSynced.has(peer);
  }

  /**
   * The number of connected peers with neither a complete nor a failed sync since they connected.
   */
  get untried(): number {
    const { direct } = this.#deps;
    const isTried = (peer: PeerId): boolean => this.#inSync.has(peer) || this.#failed.has(peer);
    return direct.connected().filter((peer) => !isTried(peer)).length;
  }

  get #gaps(): number {
    const { store, clock } = this.#deps;
    return this.#syncRequests + store.gate.declined + stallCount(clock);
  }

  /**
   * Whether this host may have missed writes since its last syncs, because of a gap or because a
   * peer has just connected. Schedules the syncs that close a gap. Leaving them until a read asks
   * avoids adding load to a host that stalls because it is overloaded.
   * @param need the number of peers that form a majority with this host.
   */
  checkForGap(need: number): boolean {
    const gaps = this.#gaps;
    if (gaps !== this.#closedGaps) {
      const peers = this.#deps.syncPeers();
      const behind = peers.filter((peer) => this.#coveredGaps.get(peer) !== gaps);
      if (peers.length - behind.length >= need) this.#closedGaps = gaps;
      else if (gaps !== this.#scheduledGaps) this.#scheduleGapRound(behind);
      this.#scheduledGaps = gaps;
    }
    return gaps !== this.#closedGaps || this.untried > 0;
  }

  #scheduleGapRound(peers: readonly PeerId[]): void {
    const now = this.#deps.clock.now();
    if (this.#gapRoundAt <= now)
      this.#gapRoundAt = Math.max(now, this.#gapRoundAt + GAP_INTERVAL_MS);
    for (const peer of peers) this.#schedule(peer, this.#gapRoundAt - now);
  }

  /**
   * Queues a sync with a peer and waits for it.
   * @returns whether it reached the end of the peer's feed.
   * @throws the errors of `PullReplicator.run`.
   */
  sync(peer: PeerId): Promise<boolean> {
    const queued = this.#queued.get(peer);
    if (queued !== undefined) return queued;
    const result = this.#byPeer.run(peer, () =>
      this.#inTurn(peer, () => {
        this.#queued.delete(peer);
        return this.#sync(peer);
      }),
    );
    this.#queued.set(peer, result);
    return result;
  }

  /** Starts `work` in its turn, which lasts until it ends or the peer is slow. */
  #inTurn<T>(peer: PeerId, work: () => Promise<T>): Promise<T> {
    const { clock, speed } = this.#deps;
    return new Promise((resolve, reject) => {
      void this.#turns.run(async () => {
        const turn = Promise.withResolvers<void>();
        const check = (): void => {
          if (speed.isSlow(peer)) turn.resolve();
        };
        const cancel = every(clock, SLOW_CHECK_MS, check);
        check();
        void work().then(resolve, reject).finally(turn.resolve);
        await turn.promise;
        cancel();
      });
    });
  }

  /**
   * Copies every version that a peer has now.
   * @returns false if some are corrupt there, and still missing here.
   * @throws if any other is missing.
   */
  async pullAll(peer: PeerId, signal: AbortSignal): Promise<boolean> {
    const isComplete = await unlessAborted(signal, this.sync(peer));
    const quotaError = this.#replicator.quotaErrorFor(peer);
    if (quotaError !== undefined) throw quotaError;
    if (!isComplete)
      throw new BzzzError('BUSY', `some versions of ${peer} could not be stored yet`);
    return !(await this.#replicator.hasGapsOf(peer));
  }

  /** See {@link PullReplicator.quotaErrorFor}. */
  quotaErrorFor(peer: PeerId): BzzzError | undefined {
    return this.#replicator.quotaErrorFor(peer);
  }

  /** Whether the cursor of a peer's feed has passed versions that this host still lacks. */
  async hasSkipped(peer: PeerId): Promise<boolean> {
    return this.quotaErrorFor(peer) !== undefined || this.#replicator.hasGapsOf(peer);
  }

  async #sync(peer: PeerId): Promise<boolean> {
    const { clock, store, syncPeers } = this.#deps;
    if (this.#isStopped || !syncPeers().includes(peer)) return false;
    const run = new AbortController();
    this.#running.set(peer, run);
    const timeout = new BzzzError('TIMEOUT', `version sync with ${peer} timed out after 1 minute`);
    const cancel = clock.after(SYNC_TIMEOUT_MS, () => run.abort(timeout));
    const { end } = store;
    const gaps = this.#gaps;
    let isComplete = false;
    try {
      isComplete = await this.#replicator.run(peer, run.signal);
      return isComplete;
    } finally {
      cancel();
      this.#running.delete(peer);
      if (isComplete) this.#everSynced.add(peer);
      const isConnected = syncPeers().includes(peer);
      if (isComplete && isConnected) this.#coveredGaps.set(peer, gaps);
      if (isComplete && isConnected) this.#inSync.add(peer);
      else this.#inSync.delete(peer);
      if (isConnected && !isComplete && store.end === end) this.#retryFailed(peer);
      else this.#failed.delete(peer);
      if (!isComplete && store.end > end) this.#schedule(peer, RETRY_MS);
      if (this.untried === 0) this.backlog.clear();
    }
  }

  /** Leaves a peer that keeps failing to the round-robin sync. */
  #retryFailed(peer: PeerId): void {
    const failures = this.#failed.get(peer) ?? 0;
    this.#failed.set(peer, failures + 1);
    const delayMs = backoff(failures, RETRY_MS, INTERVAL_MS);
    if (delayMs < INTERVAL_MS) this.#schedule(peer, delayMs);
  }

  #syncNext(): void {
    const syncPeers = this.#deps.syncPeers();
    const peer = syncPeers[this.#next++ % Math.max(1, syncPeers.length)];
    if (peer !== undefined) this.#schedule(peer, 0);
  }

  /**
   * Schedules a sync with a peer that asked for one, or pushed a version whose parents are missing.
   */
  requestSync(peer: PeerId): void {
    this.#syncRequests++;
    this.#schedule(peer, this.#inSync.has(peer) ? 0 : RETRY_MS);
  }

  /** See {@link PullReplicator.notePush}. */
  notePush(peer: PeerId, end: Cursor): void {
    this.#replicator.notePush(peer, end);
  }

  /** Schedules a sync, unless one is due sooner. */
  #schedule(peer: PeerId, ms: number): void {
    const { clock, log } = this.#deps;
    const at = clock.now() + ms;
    const pending = this.#scheduled.get(peer);
    if (this.#isStopped || (pending !== undefined && pending.at <= at)) return;
    pending?.cancel();
    const begin = (): void => {
      this.#scheduled.delete(peer);
      // A later sync retries. Operations that need the missing versions report their own errors.
      this.sync(peer).catch((thrown: unknown) => {
        log.debug({ peer, error: errorText(thrown) }, 'failed to sync versions with host');
      });
    };
    this.#scheduled.set(peer, { at, cancel: clock.after(ms, begin) });
  }
}

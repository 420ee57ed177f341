/**
 * Schedules anti-entropy for versions, and tracks which peers this host has caught up with. It
 * pulls from a peer:
 *
 * - soon after the peer connects, to get the writes that were missed;
 * - in round-robin order, one peer a minute, to recover lost pushes;
 * - when the peer asks for it, or pushes a version whose parents are missing. Repeated triggers are
 *   coalesced.
 *
 * Syncs run one at a time and are limited to a minute, so that no peer can starve the others.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { KeyQueue } from '../../base/key-queue.ts';
import type { Cancel, Clock, Direct, Logger } from '../../base/ports.ts';
import { Following, type FollowingDeps } from './following.ts';

export interface RoundsDeps extends FollowingDeps {
  readonly direct: Pick<Direct, 'request' | 'connected' | 'onPeer'>;
  readonly clock: Clock;
  readonly log: Logger;
  /** Connected members that support version sync. */
  readonly partners: () => readonly PeerId[];
}

/** The interval of the round-robin sync. */
const FOLLOW_MS = 60_000;
/** Delay before syncing with a newly connected peer, so that its feature tags can arrive. */
const MEET_MS = 250;
/** Delay before retrying a peer whose sync was incomplete. */
const AGAIN_MS = 1_000;
/** Time limit for one sync, after which the next peer is served. */
const RUN_MS = 60_000;
/** A peer that has not announced version support this long after connecting is a legacy peer. */
const TAGS_MS = 5_000;

/**
 * Aborts the sync with a disconnected peer, which would otherwise block others until it times out.
 */
const gone = (peer: PeerId): BzzzError =>
  new BzzzError('PEER_UNREACHABLE', `${peer} was disconnected while it was followed`);

/** Decides who is followed when. */
export class Rounds {
  readonly #deps: RoundsDeps;
  readonly #following: Following;
  readonly #turns = new KeyQueue();
  /** Syncs that are queued but have not started. */
  readonly #waiting = new Map<PeerId, Promise<void>>();
  readonly #soon = new Map<PeerId, Cancel>();
  /** Connected peers whose last sync was complete. */
  readonly #followed = new Set<PeerId>();
  /** Connected peers whose last sync failed without delivering anything. */
  readonly #failed = new Set<PeerId>();
  /** Peers with at least one complete sync since this host started. */
  readonly #known = new Set<PeerId>();
  /** The time at which each peer connected. */
  readonly #since = new Map<PeerId, number>();
  #run: { readonly peer: PeerId; readonly end: AbortController } | undefined;
  #end: Cancel | undefined;
  #turn: Cancel | undefined;
  #next = 0;
  #isStopped = false;

  constructor(deps: RoundsDeps) {
    this.#deps = deps;
    this.#following = new Following(deps);
  }

  start(): void {
    const { direct, clock } = this.#deps;
    const meet = (peer: PeerId): void => {
      this.#since.set(peer, clock.now());
      this.#followSoon(peer, MEET_MS);
    };
    this.#end = direct.onPeer((peer, live) => {
      this.#followed.delete(peer);
      this.#failed.delete(peer);
      if (live) meet(peer);
      else if (this.#run?.peer === peer) this.#run.end.abort(gone(peer));
    });
    for (const peer of direct.connected()) meet(peer);
    const turn = (): Cancel =>
      clock.after(FOLLOW_MS, () => {
        this.#followNext();
        this.#turn = turn();
      });
    this.#turn = turn();
  }

  /** Aborts the current sync and waits for its writes to finish. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#end?.();
    this.#turn?.();
    for (const cancel of this.#soon.values()) cancel();
    this.#run?.end.abort(new BzzzError('DRAINING', 'this host is stopping'));
    await this.#turns.settled('');
  }

  /** Call this when `isEnabled` may have changed. */
  resume(): void {
    // While replication is off, this host misses its peers' writes.
    if (!this.#deps.isOpen()) this.#followed.clear();
    for (const peer of this.#deps.partners()) this.#followSoon(peer, 0);
  }

  /** The number of connected peers that this host is in sync with, including legacy peers. */
  get heard(): number {
    return this.#deps.direct.connected().filter((peer) => this.#isHeard(peer)).length;
  }

  #isHeard(peer: PeerId): boolean {
    return this.#followed.has(peer) || this.isOld(peer);
  }

  /** Whether a connected peer runs a release that predates versions, and so has none. */
  isOld(peer: PeerId): boolean {
    const { direct, tags } = this.#deps;
    const hasNone = !tags.supports(peer, 'versions/1') && !this.#isNew(peer);
    return hasNone && direct.connected().includes(peer);
  }

  /** Whether a sync with this peer has completed since this host started. */
  knows(peer: PeerId): boolean {
    return this.#known.has(peer);
  }

  /**
   * The number of connected peers with neither a complete nor a failed sync since they connected.
   */
  get untried(): number {
    const { direct } = this.#deps;
    const isTried = (peer: PeerId): boolean => this.#isHeard(peer) || this.#failed.has(peer);
    return direct.connected().filter((peer) => !isTried(peer)).length;
  }

  /** Whether a peer connected so recently that its feature tags may not have arrived. */
  #isNew(peer: PeerId): boolean {
    const since = this.#since.get(peer);
    return since === undefined || this.#deps.clock.now() - since < TAGS_MS;
  }

  /**
   * Queues a sync with a peer and waits for it.
   * @throws the errors of `PullReplicator.run`.
   */
  follow(peer: PeerId): Promise<void> {
    const waiting = this.#waiting.get(peer);
    if (waiting !== undefined) return waiting;
    const turn = this.#turns.run('', () => {
      this.#waiting.delete(peer);
      return this.#follow(peer);
    });
    this.#waiting.set(peer, turn);
    return turn;
  }

  async #follow(peer: PeerId): Promise<void> {
    const { clock, direct, store, partners } = this.#deps;
    if (this.#isStopped) return;
    if (!partners().includes(peer)) {
      if (direct.connected().includes(peer) && this.#isNew(peer)) this.#followSoon(peer, AGAIN_MS);
      return;
    }
    const run = new AbortController();
    this.#run = { peer, end: run };
    const late = new BzzzError('TIMEOUT', `${peer} was not followed to its end within a minute`);
    const cancel = clock.after(RUN_MS, () => run.abort(late));
    const { end } = store;
    let isWhole = false;
    try {
      isWhole = await this.#following.run(peer, run.signal);
    } finally {
      cancel();
      if (isWhole) this.#known.add(peer);
      const isThere = partners().includes(peer);
      if (isWhole && isThere) this.#followed.add(peer);
      else this.#followed.delete(peer);
      if (isThere && !isWhole && store.end === end) this.#failed.add(peer);
      else this.#failed.delete(peer);
      if (!isWhole && store.end > end) this.#followSoon(peer, AGAIN_MS);
    }
  }

  #followNext(): void {
    const partners = this.#deps.partners();
    const peer = partners[this.#next++ % Math.max(1, partners.length)];
    if (peer !== undefined) this.#followSoon(peer, 0);
  }

  /**
   * Schedules a sync with a peer that asked for one, or pushed a version whose parents are missing.
   */
  followAgain(peer: PeerId): void {
    this.#followSoon(peer, this.#followed.has(peer) ? 0 : AGAIN_MS);
  }

  #followSoon(peer: PeerId, ms: number): void {
    if (this.#isStopped || this.#soon.has(peer)) return;
    const begin = (): void => {
      this.#soon.delete(peer);
      void this.catchUp(peer);
    };
    this.#soon.set(peer, this.#deps.clock.after(ms, begin));
  }

  /** Like `sync`, but logs errors instead of throwing them. */
  async catchUp(peer: PeerId): Promise<void> {
    try {
      await this.follow(peer);
    } catch (thrown) {
      // A later sync retries, and operations that need the missing versions report their own
      // errors.
      this.#deps.log.debug(
        { peer, error: errorText(thrown) },
        'a member was not followed to its end',
      );
    }
  }
}

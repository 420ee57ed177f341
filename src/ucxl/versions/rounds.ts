/**
 * Follows one member after the other, and knows of whom everything is here.
 *
 * | a member is followed | |
 * | --- | --- |
 * | soon after it connected | as it may have what was written meanwhile |
 * | in its turn, each minute one | as it may have sent something that did not arrive |
 * | when it asks, or sent a version too early | once, however often it does |
 *
 * There is one run at a time, and it takes a minute at most, so that no member keeps this host from
 * following the others.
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
  /** Members that can be followed now. */
  readonly partners: () => readonly PeerId[];
}

/** One member is followed each time, in turn. */
const FOLLOW_MS = 60_000;
/** Before a member is followed that has just connected, as its tags are told only then. */
const MEET_MS = 250;
/** Before a member is followed again that had a version too early, or more than one run brings. */
const AGAIN_MS = 1_000;
/** Then the next member has its turn, whatever this one still has. */
const RUN_MS = 60_000;
/** A member that told no tags for so long after it connected is of an earlier release. */
const TAGS_MS = 5_000;

/** Otherwise its run would keep this host from following others until the answer is late. */
const gone = (peer: PeerId): BzzzError =>
  new BzzzError('PEER_UNREACHABLE', `${peer} was disconnected while it was followed`);

/** Decides who is followed when. */
export class Rounds {
  readonly #deps: RoundsDeps;
  readonly #following: Following;
  readonly #turns = new KeyQueue();
  /** Runs that have not begun. */
  readonly #waiting = new Map<PeerId, Promise<void>>();
  readonly #soon = new Map<PeerId, Cancel>();
  /** Connected members of whom everything is here. */
  readonly #followed = new Set<PeerId>();
  /** Connected members whose last run brought nothing, as they refused, or did not answer. */
  readonly #failed = new Set<PeerId>();
  /** Members of whom everything was here once since the start. */
  readonly #known = new Set<PeerId>();
  /** When members connected. */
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

  /** Ends a run, and waits for what it is writing. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#end?.();
    this.#turn?.();
    for (const cancel of this.#soon.values()) cancel();
    this.#run?.end.abort(new BzzzError('DRAINING', 'this host is stopping'));
    await this.#turns.settled('');
  }

  /** To be called when `isOpen` may have changed. */
  resume(): void {
    // What others write while it is closed does not come.
    if (!this.#deps.isOpen()) this.#followed.clear();
    for (const peer of this.#deps.partners()) this.#followSoon(peer, 0);
  }

  /** Number of connected members of whom everything is here. Earlier releases have no versions. */
  get heard(): number {
    return this.#deps.direct.connected().filter((peer) => this.#isHeard(peer)).length;
  }

  #isHeard(peer: PeerId): boolean {
    return this.#followed.has(peer) || this.isOld(peer);
  }

  /** Whether a connected member is of an earlier release, and so has no versions. */
  isOld(peer: PeerId): boolean {
    const { direct, tags } = this.#deps;
    const hasNone = !tags.supports(peer, 'versions/1') && !this.#isNew(peer);
    return hasNone && direct.connected().includes(peer);
  }

  /** Whether everything that a member had at some time since the start is here. */
  knows(peer: PeerId): boolean {
    return this.#known.has(peer);
  }

  /** Number of connected members that were not followed since they connected, nor tried in vain. */
  get untried(): number {
    const { direct } = this.#deps;
    const isTried = (peer: PeerId): boolean => this.#isHeard(peer) || this.#failed.has(peer);
    return direct.connected().filter((peer) => !isTried(peer)).length;
  }

  /** Whether a member may not have told its tags yet. */
  #isNew(peer: PeerId): boolean {
    const since = this.#since.get(peer);
    return since === undefined || this.#deps.clock.now() - since < TAGS_MS;
  }

  /** Follows a peer as soon as it is its turn. @throws as `Following.run`. */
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

  /** For a peer that asks for it, or sent a version whose parents are not here. */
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

  /** As `follow`, as far as the peer can be reached. */
  async catchUp(peer: PeerId): Promise<void> {
    try {
      await this.follow(peer);
    } catch (thrown) {
      // What is missing then decides by itself.
      this.#deps.log.debug(
        { peer, error: errorText(thrown) },
        'a member was not followed to its end',
      );
    }
  }
}

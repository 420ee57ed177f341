/**
 * Estimates whether a host that has returned is still copying the versions that it missed, for its
 * readiness probe. A host *returns* when it starts, or connects after it had no peer.
 *
 * Only newly stored versions count as progress, so a peer cannot hold the host with a claim. The
 * estimate applies only shortly after a return, so neither a faulty peer nor a burst of writes can
 * take a running cluster out of a load balancer.
 * @module
 */
import type { Clock } from '../../../base/ports.ts';

/** How long a host that has started waits for its first peer, and then for that peer's versions. */
const START_MS = 2_000;
/** A sync that stores nothing for this long has stopped making progress. */
const IDLE_MS = 5_000;
/** A host counts as catching up for at most this long after its return. */
const MAX_MS = 10 * 60_000;
/** Fewer versions take only a moment, and must not make a running host's readiness flap. */
const MIN_VERSIONS = 100;

export class Backlog {
  readonly #clock: Clock;
  #returnedAt: number;
  #copied = 0;
  #pendingUntil = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#returnedAt = clock.now();
  }

  get isPending(): boolean {
    return this.#clock.now() < Math.min(this.#pendingUntil, this.#returnedAt + MAX_MS);
  }

  /** Call this at the start of a host that has peers. It cannot know yet what it has missed. */
  noteStart(): void {
    this.#returnedAt = this.#clock.now();
    this.#pendingUntil = this.#returnedAt + START_MS;
  }

  /** Call this when a peer connects to a host that had none. */
  noteFirstPeer(): void {
    const now = this.#clock.now();
    if (!this.isPending) this.#returnedAt = now;
    else if (now < this.#returnedAt + START_MS) this.#pendingUntil = now + START_MS;
    this.#copied = 0;
  }

  /** Counts the new versions from the first sync with a peer since it connected. */
  noteCopied(count: number): void {
    this.#copied += count;
    if (count > 0 && (this.isPending || this.#copied >= MIN_VERSIONS))
      this.#pendingUntil = this.#clock.now() + IDLE_MS;
  }

  /** Call this when no connected peer's first sync is left. */
  clear(): void {
    this.#pendingUntil = Number.NEGATIVE_INFINITY;
  }
}

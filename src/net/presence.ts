/**
 * Tracks how long each member has been connected or disconnected. This feeds into voters' leader
 * scores and into decisions about absent hosts. It relies only on what this node has observed since
 * it started, never on what a peer claims.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { Cancel, Clock, Direct } from '../base/ports.ts';

interface Seen {
  readonly live: boolean;
  readonly since: number;
}

/** All times come from the monotonic clock. */
export class Presence {
  readonly #clock: Clock;
  readonly #startedAt: number;
  readonly #seen = new Map<PeerId, Seen>();
  readonly #end: Cancel;

  constructor(direct: Pick<Direct, 'onPeer'>, clock: Clock) {
    this.#clock = clock;
    this.#startedAt = clock.now();
    this.#end = direct.onPeer((peer, live) => {
      this.#seen.set(peer, { live, since: clock.now() });
    });
  }

  /** How long the peer has been continuously connected, in ms; 0 if it is disconnected. */
  connectedMs(peer: PeerId): number {
    const seen = this.#seen.get(peer);
    return seen?.live === true ? this.#clock.now() - seen.since : 0;
  }

  /** How long the peer has been disconnected, in ms; 0 if it is connected. */
  absentMs(peer: PeerId): number {
    const seen = this.#seen.get(peer);
    if (seen?.live === true) return 0;
    return this.#clock.now() - (seen?.since ?? this.#startedAt);
  }

  /** Like {@link absentMs}, but null if the peer has never connected since this node started. */
  goneMs(peer: PeerId): number | null {
    return this.#seen.has(peer) ? this.absentMs(peer) : null;
  }

  /** Drops peers that are no longer members. */
  keep(isMember: (peer: PeerId) => boolean): void {
    for (const peer of this.#seen.keys()) if (!isMember(peer)) this.#seen.delete(peer);
  }

  stop(): void {
    this.#end();
  }
}

/**
 * Records since when each member has been connected or disconnected, for voters' scores and for
 * decisions about absent hosts. It uses only what this node observed since its start, never a
 * peer's own claims.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { Cancel, Clock, Direct } from '../base/ports.ts';

interface Seen {
  readonly live: boolean;
  readonly since: number;
}

/** Times are by the monotonic clock. */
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

  /** How long the peer has been connected without interruption, in ms; 0 when it is not. */
  connectedMs(peer: PeerId): number {
    const seen = this.#seen.get(peer);
    return seen?.live === true ? this.#clock.now() - seen.since : 0;
  }

  /** How long the peer has been disconnected, in ms; 0 when it is connected. */
  absentMs(peer: PeerId): number {
    const seen = this.#seen.get(peer);
    if (seen?.live === true) return 0;
    return this.#clock.now() - (seen?.since ?? this.#startedAt);
  }

  /** The same, but null for a peer that was not connected since the start. */
  goneMs(peer: PeerId): number | null {
    return this.#seen.has(peer) ? this.absentMs(peer) : null;
  }

  /** Forgets peers that are no longer members. */
  keep(isMember: (peer: PeerId) => boolean): void {
    for (const peer of this.#seen.keys()) if (!isMember(peer)) this.#seen.delete(peer);
  }

  stop(): void {
    this.#end();
  }
}

/**
 * Tracks how long each member has been connected or disconnected. These durations help to rank
 * members as leader or voter, and to decide when an absent host should be replaced. They rest only
 * on what this node has observed since it started, never on what a peer claims.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { Cancel, Clock, Direct } from '../base/ports.ts';

interface PeerState {
  readonly live: boolean;
  readonly since: number;
}

/** All times come from the monotonic clock. */
export class Presence {
  readonly #clock: Clock;
  readonly #startedAt: number;
  readonly #states = new Map<PeerId, PeerState>();
  readonly #unsubscribe: Cancel;

  constructor(direct: Pick<Direct, 'onPeer'>, clock: Clock) {
    this.#clock = clock;
    this.#startedAt = clock.now();
    this.#unsubscribe = direct.onPeer((peer, live) => {
      this.#states.set(peer, { live, since: clock.now() });
    });
  }

  /** How long the peer has been continuously connected, in ms; 0 if it is disconnected. */
  connectedMs(peer: PeerId): number {
    const state = this.#states.get(peer);
    return state?.live === true ? this.#clock.now() - state.since : 0;
  }

  /** How long the peer has been disconnected, in ms; 0 if it is connected. */
  absentMs(peer: PeerId): number {
    const state = this.#states.get(peer);
    if (state?.live === true) return 0;
    return this.#clock.now() - (state?.since ?? this.#startedAt);
  }

  /** Like {@link absentMs}, but null if the peer has never connected since this node started. */
  goneMs(peer: PeerId): number | null {
    return this.#states.has(peer) ? this.absentMs(peer) : null;
  }

  /** Drops peers that are no longer members. */
  retain(isMember: (peer: PeerId) => boolean): void {
    for (const peer of this.#states.keys()) if (!isMember(peer)) this.#states.delete(peer);
  }

  stop(): void {
    this.#unsubscribe();
  }
}

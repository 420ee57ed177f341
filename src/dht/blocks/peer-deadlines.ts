/**
 * Progress deadlines for requests that share a link and a queue. Progress on any request to a member
 * counts for all of them, so that none times out only because others are ahead of it.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import type { Clock } from '../../base/ports.ts';
import { type ProgressDeadline, progressDeadline } from '../../base/progress-deadline.ts';

export class PeerDeadlines {
  readonly #clock: Clock;
  readonly #running = new Map<PeerId, Set<ProgressDeadline>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  start(peer: PeerId, idleMs: number, outer: AbortSignal): ProgressDeadline {
    const own = progressDeadline(this.#clock, { idleMs }, outer);
    const all = this.#running.get(peer) ?? new Set();
    this.#running.set(peer, all.add(own));
    return {
      signal: own.signal,
      advance(bytes) {
        for (const one of all) one.advance(bytes);
      },
      end: () => {
        own.end();
        if (all.delete(own) && all.size === 0) this.#running.delete(peer);
      },
    };
  }
}

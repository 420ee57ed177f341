/**
 * Slow start for the pages of a version sync. Heartbeats wait behind a page, so a page holds only what
 * the link delivers in a fraction of a second. The peer's next request acknowledges a page.
 * @module
 */
import { BoundedMap } from '../../../base/bounded-map.ts';
import type { PeerId } from '../../../base/brands.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { Clock } from '../../../base/ports.ts';
import { MAX_RESPONSE_BYTES } from './wire.ts';

const MIN_BYTES = 16_384;

/** The time in which a peer should acknowledge the data in flight. */
export const targetMs = (idleRttMs: number | null): number => 300 + 2 * (idleRttMs ?? 0);

interface SentPage {
  readonly sentAt: number;
  readonly bytes: number;
  readonly maxBytes: number;
  /** The round-trip time of the idle link. */
  readonly rttMs: number | null;
}

export class PageSizes {
  readonly #clock: Clock;
  readonly #roundTrip: (peer: PeerId) => number | null;
  readonly #last = new BoundedMap<PeerId, SentPage>(LIMITS.rosterMembers);

  constructor(clock: Clock, roundTrip: (peer: PeerId) => number | null) {
    this.#clock = clock;
    this.#roundTrip = roundTrip;
  }

  /** Calls `build` with the size that suits the peer's link, and returns its page. */
  async next(peer: PeerId, build: (maxBytes: number) => Promise<Uint8Array>): Promise<Uint8Array> {
    const last = this.#last.get(peer);
    // A ping that has waited behind a page overstates the latency.
    const isBusy = last !== undefined && last.bytes >= MIN_BYTES / 2;
    const rttMs = (isBusy ? last.rttMs : null) ?? this.#roundTrip(peer);
    const maxBytes = last ? this.#sizeAfter(last, rttMs) : MIN_BYTES;
    const page = await build(maxBytes);
    this.#last.set(peer, { sentAt: this.#clock.now(), bytes: page.length, maxBytes, rttMs });
    return page;
  }

  #sizeAfter({ sentAt, bytes, maxBytes }: SentPage, rttMs: number | null): number {
    const fitting = (Math.max(bytes, maxBytes) * targetMs(rttMs)) / (this.#clock.now() - sentAt);
    const grown = Math.max(maxBytes, 2 * bytes);
    return Math.max(MIN_BYTES, Math.min(fitting, grown, MAX_RESPONSE_BYTES));
  }
}

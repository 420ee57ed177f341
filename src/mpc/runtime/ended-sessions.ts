/**
 * Sessions that have ended and still answer parties that missed the end. They are closed when too
 * many others have ended since, not after a time.
 * @module
 */
import type { SessionId } from '../../base/brands.ts';
import { sizeOf } from '../policy/policy.ts';
import type { Live } from './live.ts';

/** Ended sessions that still answer, and their message bytes in total. */
const ENDED_SESSIONS = 64;
const ENDED_BYTES = 8 * 1_048_576;

/** Bounded; the oldest sessions are closed first. */
export class EndedSessions {
  readonly #forget: (sid: SessionId) => void;
  /** Oldest first. */
  readonly #ended = new Set<Live>();
  #bytes = 0;

  /** @param forget is called for each session that was closed. */
  constructor(forget: (sid: SessionId) => void) {
    this.#forget = forget;
  }

  /** A session ended, perhaps once more. One that keeps a share for a certificate stays open. */
  add(live: Live): void {
    if (live.pending || this.#ended.has(live)) return;
    this.#ended.add(live);
    this.#bytes += sizeOf(live.body);
    for (const oldest of this.#ended) {
      if (this.#ended.size <= 1) return;
      if (this.#ended.size <= ENDED_SESSIONS && this.#bytes <= ENDED_BYTES) return;
      this.#ended.delete(oldest);
      this.#bytes -= sizeOf(oldest.body);
      oldest.close();
      this.#forget(oldest.sid);
    }
  }

  clear(): void {
    this.#ended.clear();
    this.#bytes = 0;
  }
}

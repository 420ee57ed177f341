/**
 * Counts what each member did against the rules. The log gets the first one of a kind at once, and
 * the others together after a pause: a flood must not fill it. Pure: the caller passes the time.
 * @module
 */
import { z } from 'zod';
import { count, type ViewOf } from '../base/api-schemas.ts';
import type { PeerId } from '../base/brands.ts';

/** Number of violations since the start of the daemon, by kind. */
export const violations = z.strictObject({
  /** Messages of wrong form, forged, or of no topic. */
  messages: count,
  /** Streams that broke their protocol. */
  streams: count,
  /** Records that were refused. */
  records: count,
  /** False shares and complaints in sessions. */
  shares: count,
  /** Requests that the rules of a key, or of this host, do not allow. */
  requests: count,
  /** Two votes in one term. */
  votes: count,
});
export type ViolationCounts = ViewOf<typeof violations>;
export type ViolationKind = keyof ViolationCounts;

const NONE: ViolationCounts = {
  messages: 0,
  streams: 0,
  records: 0,
  shares: 0,
  requests: 0,
  votes: 0,
};

/** Pause between two rows about one kind of violation by one member. */
export const PAUSE_MS = 600_000;

interface Told {
  readonly at: number;
  readonly count: number;
}

/** The counts of all members. */
export class Violations {
  readonly #counts = new Map<PeerId, ViolationCounts>();
  readonly #told = new Map<string, Told>();

  /** @returns how many the next row is about; 0 if it has to wait. */
  add(peer: PeerId, kind: ViolationKind, nowMs: number): number {
    const before = this.of(peer);
    const total = before[kind] + 1;
    this.#counts.set(peer, { ...before, [kind]: total });
    const told = this.#told.get(`${kind} ${peer}`);
    if (told !== undefined && nowMs - told.at < PAUSE_MS) return 0;
    this.#told.set(`${kind} ${peer}`, { at: nowMs, count: total });
    return total - (told?.count ?? 0);
  }

  of(peer: PeerId): ViolationCounts {
    return this.#counts.get(peer) ?? NONE;
  }

  /** Forgets peers that are no longer members. */
  keep(isMember: (peer: PeerId) => boolean): void {
    for (const peer of this.#counts.keys()) {
      if (isMember(peer)) continue;
      this.#counts.delete(peer);
      for (const kind of Object.keys(NONE)) this.#told.delete(`${kind} ${peer}`);
    }
  }
}

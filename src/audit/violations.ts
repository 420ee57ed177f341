/**
 * Counts each member's protocol violations, and throttles their audit rows so that a flood cannot
 * fill the log. The first violation of a kind is reported at once, and later ones are aggregated.
 * The caller supplies the time.
 * @module
 */
import { z } from 'zod';
import { count, type ViewOf } from '../base/api-schemas.ts';
import type { PeerId } from '../base/brands.ts';

/** The number of violations of each kind since the daemon started. */
export const violations = z.strictObject({
  /** Messages that were malformed, forged, or for an unknown topic. */
  messages: count,
  /** Streams that violated their protocol. */
  streams: count,
  /** Invalid records. */
  records: count,
  /** Invalid shares and false complaints in threshold protocols. */
  shares: count,
  /** Requests that the policy of a key or of this host forbids. */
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

/** The minimum interval between rows for the same member and kind of violation. */
export const REPORT_INTERVAL_MS = 600_000;

interface LastReport {
  readonly at: number;
  readonly count: number;
}

export class Violations {
  readonly #counts = new Map<PeerId, ViolationCounts>();
  readonly #lastReports = new Map<string, LastReport>();

  /**
   * Counts a violation.
   * @returns how many violations to report now, or 0 if reporting must wait.
   */
  add(peer: PeerId, kind: ViolationKind, nowMs: number): number {
    const before = this.of(peer);
    const total = before[kind] + 1;
    this.#counts.set(peer, { ...before, [kind]: total });
    const last = this.#lastReports.get(`${kind} ${peer}`);
    if (last !== undefined && nowMs - last.at < REPORT_INTERVAL_MS) return 0;
    this.#lastReports.set(`${kind} ${peer}`, { at: nowMs, count: total });
    return total - (last?.count ?? 0);
  }

  of(peer: PeerId): ViolationCounts {
    return this.#counts.get(peer) ?? NONE;
  }

  /** Forgets peers that are no longer members. */
  retain(isMember: (peer: PeerId) => boolean): void {
    for (const peer of this.#counts.keys()) {
      if (isMember(peer)) continue;
      this.#counts.delete(peer);
      for (const kind of Object.keys(NONE)) this.#lastReports.delete(`${kind} ${peer}`);
    }
  }
}

/**
 * Detects members whose disk was replaced by an older copy or an empty one: their version feed is
 * shorter than the part that was already replicated. No version is lost, because the other hosts
 * send back what is missing. But a voter may have forgotten its votes, and should be demoted once.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import type { Millis, PeerId } from '../../base/brands.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock } from '../../base/ports.ts';
import type { Change } from '../../roster/entry.ts';

/** A voter that is not demoted is reported for this long. */
const REPORTED_MS = 3_600_000;
/** Signs of a rollback within this time belong to the same rollback. */
const SAME_MS = 60_000;

export interface OlderDisksDeps {
  readonly clock: Clock;
  readonly emit: (kind: string, data: Readonly<Record<string, unknown>>) => void;
  readonly voters: () => readonly PeerId[];
}

type Times = BoundedMap<PeerId, Millis>;

/** The rollbacks that this host noticed, for events and warnings. */
export class OlderDisks {
  readonly #deps: OlderDisksDeps;
  readonly #noticed: Times = new BoundedMap(LIMITS.rosterMembers);
  readonly #demoted: Times = new BoundedMap(LIMITS.rosterMembers);
  readonly #voters = new Set<PeerId>();

  constructor(deps: OlderDisksDeps) {
    this.#deps = deps;
  }

  noticed(peerId: PeerId): void {
    const { clock, emit } = this.#deps;
    if (this.#since(this.#noticed, peerId) < SAME_MS) return;
    this.#noticed.set(peerId, clock.now());
    // A host that was offline learns of the rollback and of the demotion in either order.
    const wasDemoted = this.#since(this.#demoted, peerId) < SAME_MS;
    if (this.#canBeDemoted(peerId) && !wasDemoted) this.#voters.add(peerId);
    emit('disk.older', { peerId });
  }

  /** Ends the report for demoted and removed voters, even if they were promoted again since. */
  rosterChanged(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.kind !== 'demote') continue;
      this.#demoted.set(change.peer, this.#deps.clock.now());
      this.#voters.delete(change.peer);
    }
    for (const peer of this.#voters) if (!this.#canBeDemoted(peer)) this.#voters.delete(peer);
  }

  /** Voters whose disk was rolled back within the last hour, and that were not demoted since. */
  list(): readonly PeerId[] {
    return [...this.#voters].filter((peer) => this.#since(this.#noticed, peer) <= REPORTED_MS);
  }

  #canBeDemoted(peer: PeerId): boolean {
    const voters = this.#deps.voters();
    return voters.length > 1 && voters.includes(peer);
  }

  #since(times: Times, peer: PeerId): number {
    return this.#deps.clock.now() - (times.get(peer) ?? Number.NEGATIVE_INFINITY);
  }
}

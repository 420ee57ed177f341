/**
 * Tracks members whose disk was rolled back to an older or empty copy. Each member keeps a log of
 * the content versions that it stores, which the other members replicate. A rollback shows when
 * that log is shorter than the part that this host has pulled, or than the member's last push stated.
 *
 * No versions are lost, because the other members send them back. But a Raft voter may have
 * forgotten its votes, so it is reported to operators until it has been demoted to a non-voter.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import type { Millis, PeerId } from '../../base/brands.ts';
import { LIMITS } from '../../base/limits.ts';
import { Listeners } from '../../base/listeners.ts';
import type { Cancel, Clock } from '../../base/ports.ts';
import type { Change } from '../../roster/entry.ts';

/** How long a voter is reported if it is not demoted. */
export const OLDER_DISK_MS = 3_600_000;
/** Detections within this window count as the same rollback. */
const SAME_ROLLBACK_MS = 60_000;

export interface DiskRollbacksDeps {
  readonly clock: Clock;
  readonly emit: (kind: string, data: Readonly<Record<string, unknown>>) => void;
  readonly voters: () => readonly PeerId[];
}

type Times = BoundedMap<PeerId, Millis>;

export class DiskRollbacks {
  readonly #deps: DiskRollbacksDeps;
  readonly #noticed: Times = new BoundedMap(LIMITS.rosterMembers);
  readonly #demoted: Times = new BoundedMap(LIMITS.rosterMembers);
  readonly #voters = new Set<PeerId>();
  readonly #listeners = new Listeners<PeerId>();

  constructor(deps: DiskRollbacksDeps) {
    this.#deps = deps;
  }

  noticed(peerId: PeerId): void {
    const { clock, emit } = this.#deps;
    if (this.#since(this.#noticed, peerId) < SAME_ROLLBACK_MS) return;
    this.#noticed.set(peerId, clock.now());
    // Do not report a voter that was just demoted. After being offline, this host may receive the
    // demotion first and detect the rollback second.
    const wasDemoted = this.#since(this.#demoted, peerId) < SAME_ROLLBACK_MS;
    if (this.#canBeDemoted(peerId) && !wasDemoted) this.#voters.add(peerId);
    emit('disk.older', { peerId });
    this.#listeners.emit(peerId);
  }

  onNoticed(listener: (peer: PeerId) => void): Cancel {
    return this.#listeners.add(listener);
  }

  /**
   * Stops reporting voters that were demoted or removed. A later promotion does not resume the
   * report. A recovery counts as a demotion, because it reappoints its voters.
   */
  rosterChanged(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.kind !== 'demote' && change.kind !== 'recover') continue;
      for (const peer of change.kind === 'demote' ? [change.peer] : change.voters) {
        this.#demoted.set(peer, this.#deps.clock.now());
        this.#voters.delete(peer);
      }
    }
    for (const peer of this.#voters) if (!this.#canBeDemoted(peer)) this.#voters.delete(peer);
  }

  /**
   * Lists the voters whose disk was rolled back within the last hour and that have not been demoted
   * since.
   */
  list(): readonly PeerId[] {
    return [...this.#voters].filter((peer) => this.#since(this.#noticed, peer) <= OLDER_DISK_MS);
  }

  #canBeDemoted(peer: PeerId): boolean {
    const voters = this.#deps.voters();
    return voters.length > 1 && voters.includes(peer);
  }

  #since(times: Times, peer: PeerId): number {
    return this.#deps.clock.now() - (times.get(peer) ?? Number.NEGATIVE_INFINITY);
  }
}

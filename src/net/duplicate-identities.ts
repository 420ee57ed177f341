/**
 * Tracks peer identities that two processes use at once, for example after a disk was cloned or a
 * snapshot was restored beside the original. The network layer reports every sighting here.
 *
 * All evidence is authenticated by the identity in question, so a faulty member can only fake a copy
 * of itself.
 *
 * | Evidence | Identity | Result |
 * | --- | --- | --- |
 * | a new run whose boot counter is not higher | a peer's | suspected: an older disk looks the same |
 * | an earlier run returns | a peer's | confirmed |
 * | one connection has a refused roster recovery, and another does not | a peer's | confirmed |
 * | an announcement of another run that is not earlier | this host's | confirmed |
 * | a signature on a roster recovery, without a record of consent | this host's | confirmed |
 * @module
 */

import type { PeerId } from '../base/brands.ts';
import type { NetEnv } from './common/env.ts';

/** After this long without a sighting, assume that one of the two processes has stopped. */
const RECENT_MS = 120_000;

const REMEDY =
  'shut down the copy and erase its data directory, or do that to the original if the copy replaces it';

/** @param who host names, or "this host". */
export const copiedIdentityAdvice = (who: string): { text: string; remedy: string } => ({
  text: `another machine is using the identity of ${who}, possibly after a trial restore or because a disk was cloned`,
  remedy: REMEDY,
});

export interface DuplicateIdentitiesDeps extends NetEnv {
  readonly self: PeerId;
  readonly emit: (kind: string, data: Readonly<Record<string, unknown>>) => void;
}

/** The connection on which the evidence arrived. */
interface Source {
  readonly from: PeerId;
  readonly address: string;
}

/** Logs an error and emits an event when an identity is reported that is not {@link recent}. */
export class DuplicateIdentities {
  readonly #deps: DuplicateIdentitiesDeps;
  /** Time of the last sighting of each identity, and of the last confirmed one. */
  readonly #seen = new Map<PeerId, number>();
  readonly #confirmed = new Map<PeerId, number>();

  constructor(deps: DuplicateIdentitiesDeps) {
    this.#deps = deps;
  }

  confirm(peerId: PeerId, source?: Source): void {
    this.#confirmed.set(peerId, this.#deps.clock.now());
    this.suspect(peerId, source);
  }

  suspect(peerId: PeerId, source?: Source): void {
    const { self, clock, log, emit } = this.#deps;
    const isKnown = this.recent().includes(peerId);
    this.#seen.set(peerId, clock.now());
    if (isKnown) return;
    const fields = { peerId, ...source, hint: REMEDY };
    if (peerId === self) {
      log.error(
        fields,
        "a second daemon is using this host's identity; the data directory was probably copied or restored",
      );
    } else {
      log.error(
        fields,
        "two daemons are using another host's identity; its data directory was probably copied or restored",
      );
    }
    emit('identity.copied', { peerId });
  }

  /** The identities that were suspected or confirmed within the last two minutes. */
  recent(): readonly PeerId[] {
    return this.#within(this.#seen, RECENT_MS);
  }

  /** The identities that were confirmed within that time, or within the last `ms`. */
  confirmed(ms = RECENT_MS): readonly PeerId[] {
    return this.#within(this.#confirmed, ms);
  }

  #within(sightings: ReadonlyMap<PeerId, number>, ms: number): readonly PeerId[] {
    const since = this.#deps.clock.now() - ms;
    return [...sightings].filter(([, at]) => at >= since).map(([peer]) => peer);
  }
}

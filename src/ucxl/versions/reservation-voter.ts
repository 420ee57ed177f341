/**
 * The voter's side of a cluster-wide compare-and-swap on an address. The *voters* are the members
 * that also elect the leader. A writer first reserves the old version at a majority of the voters,
 * and then needs a majority to confirm its new version. This file reads the local versions and
 * passes them to the state machine in reservations.ts.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import type { PeerId, VersionId } from '../../base/brands.ts';
import { taggedHashHex } from '../../base/bytes.ts';
import { KeyQueue } from '../../base/key-queue.ts';
import { memoizeWeak } from '../../base/memoize.ts';
import type { Clock } from '../../base/ports.ts';
import {
  localStatusOf,
  type Reply,
  type Reservation,
  type ReservationInput,
  stepReservation,
} from './reservations.ts';
import type { VersionStore } from './store.ts';
import { areDuplicates, type Version } from './version.ts';
import { MAX_HEADS, type ReserveRequest, type ReserveResponse } from './wire.ts';

export interface ReservationVoterDeps {
  readonly store: VersionStore;
  readonly clock: Clock;
  /** The voters, in the order of the membership log. */
  readonly voters: () => readonly PeerId[];
  /** Whether a peer is connected. True for this host. */
  readonly isConnected: (peer: PeerId) => boolean;
  /** Fetches a version and its ancestors from a peer, with a short timeout. */
  readonly backfill: (peer: PeerId, id: VersionId) => Promise<void>;
  /** Whether this host has the versions that a majority of the voters has at an address. */
  readonly isUpToDate: (at: string) => Promise<boolean>;
  /** Whether this host must not vote, because its disk may have lost earlier votes. */
  readonly mustAbstain: () => boolean;
}

/**
 * The table of reservations is bounded. Eviction is safe: this voter then does not confirm that
 * write.
 */
const MAX_RESERVATIONS = 4_096;

/** The key includes the voter set, so reservations made before the voters changed do not count. */
const keyOf = (voters: string, at: string, old: string | null | undefined): string =>
  `${voters}/${old ?? at}`;

/** Identifies a voter set. Writer and voter must agree on it for a vote to count. */
export const hashOfVoters = memoizeWeak((voters: readonly PeerId[]): string =>
  taggedHashHex('ucxl/version/voters', ...voters),
);

/** Keeps reservations in memory only. */
export class ReservationVoter {
  readonly #deps: ReservationVoterDeps;
  readonly #reservations = new BoundedMap<string, Reservation>(MAX_RESERVATIONS);
  /** Serializes requests per key, so that a release cannot overtake its reservation. */
  readonly #queue = new KeyQueue();

  constructor(deps: ReservationVoterDeps) {
    this.#deps = deps;
  }

  /**
   * Handles a request to reserve or release.
   * @throws INVALID_ADDRESS; DISK_FAILED.
   */
  async vote(by: PeerId, request: ReserveRequest): Promise<ReserveResponse> {
    const { voters, mustAbstain } = this.#deps;
    if (request.voters !== hashOfVoters(voters()))
      return { answer: 'voters', by: null, versions: [] };
    if (!request.ends && mustAbstain()) return { answer: 'silent', by: null, versions: [] };
    const key = keyOf(request.voters, request.at, request.old);
    return this.#queue.run(key, () => this.#vote(key, by, request));
  }

  async #vote(
    key: string,
    by: PeerId,
    { at, seq, id, old, ends }: ReserveRequest,
  ): Promise<ReserveResponse> {
    if (ends) {
      this.#step(key, { type: 'end', by, id });
      return { answer: 'yes', by: null, versions: [] };
    }
    if (!(await this.#ensureLocal(by, at, old)))
      return { answer: 'behind', by: null, versions: [] };
    const first = await this.#firstArrived(at, seq, id);
    const heads = await this.#deps.store.topHeads(at, MAX_HEADS);
    const status = localStatusOf(
      { id, old },
      first,
      heads.map((version) => version.id),
    );
    const before = this.#reservations.get(key);
    if (before !== undefined && !this.#deps.isConnected(before.by)) {
      this.#step(key, { type: 'end', by: before.by });
    }
    const reply = this.#step(key, { type: 'claim', by, id, status, now: this.#deps.clock.now() });
    if (reply === 'claimed') return { answer: reply, by: before?.by ?? null, versions: [] };
    if (reply === 'yes') return { answer: reply, by: null, versions: [] };
    return { answer: 'other', by: null, versions: heads.map(({ envelope }) => envelope) };
  }

  /**
   * Whether this voter confirms a version, which must be on its disk.
   * @throws DISK_FAILED.
   */
  async confirms({ id, at, seq, parents }: Version): Promise<boolean> {
    if (this.#deps.mustAbstain()) return false;
    const key = keyOf(hashOfVoters(this.#deps.voters()), at, parents[0]);
    // Most versions have no reservation, and need no disk read.
    if (this.#reservations.get(key)?.id !== id) return false;
    const isFirst = (await this.#firstArrived(at, seq, id)) === id;
    return this.#step(key, { type: 'arrived', id, isFirst }) === 'held';
  }

  /**
   * Ensures that this host has the version to be replaced. If the writer expects an empty address
   * (`id` is null), ensures instead that this host is up to date on the address. Returns false on
   * failure.
   */
  async #ensureLocal(by: PeerId, at: string, id: VersionId | null): Promise<boolean> {
    const { store, backfill, isUpToDate } = this.#deps;
    if (id === null) return isUpToDate(at);
    if (await store.has(id)) return true;
    await backfill(by, id);
    return store.has(id);
  }

  /**
   * Returns the id of the first version that arrived with sequence number `seq`. If that version
   * and `id` are the same client write, accepted by two hosts, returns `id`.
   */
  async #firstArrived(at: string, seq: number, id: VersionId): Promise<VersionId | undefined> {
    const { store } = this.#deps;
    const first = await store.firstArrived(at, seq);
    if (first === undefined || first.id === id) return first?.id;
    const version = await store.version(id);
    return version !== undefined && areDuplicates(first, version) ? id : first.id;
  }

  #step(key: string, input: ReservationInput): Reply {
    const { state, reply } = stepReservation(this.#reservations.get(key), input);
    if (state !== undefined) this.#reservations.set(key, state);
    return reply;
  }
}

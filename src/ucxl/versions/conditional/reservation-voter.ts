/**
 * The voter's side of a cluster-wide compare-and-swap on an address. The *voters* are the members
 * that also elect the leader. A writer needs a majority of them three times: to reserve the old
 * version, to accept the new one, and to confirm that they have stored it. This file connects the
 * state machines in reservations.ts and ballots.ts to the disk.
 * @module
 */

import { BoundedMap } from '../../../base/bounded-map.ts';
import type { ClusterId, PeerId, VersionId } from '../../../base/brands.ts';
import { compareText, taggedHashHex } from '../../../base/bytes.ts';
import { BzzzError, errorText, toBzzzError } from '../../../base/errors.ts';
import { KeyQueue } from '../../../base/key-queue.ts';
import { memoizeWeak } from '../../../base/memoize.ts';
import type { Env } from '../../../base/ports.ts';
import type { PeerSpeed } from '../../../base/slow-peers.ts';
import { parseSeries } from '../../parse.ts';
import type { VersionStore } from '../store/store.ts';
import { areDuplicates, competing, openVersion, type Version } from '../store/version.ts';
import {
  type AcceptAnswer,
  type Accepted,
  type BallotPage,
  MAX_HEADS,
  MAX_PAGE_BALLOTS,
  type ReserveAnswer,
  type ReserveRequest,
  type WireBallot,
  type WireProposal,
} from '../sync/wire.ts';
import type { BallotStore } from './ballot-store.ts';
import {
  acceptProposal,
  type Ballot,
  mergeBallots,
  type Proposal,
  promiseRound,
} from './ballots.ts';
import { isLease, type LeaseTiming } from './lease-timing.ts';
import { toWire } from './proposals.ts';
import {
  localStatusOf,
  RESERVATION_TTL_MS,
  type Reply,
  type Reservation,
  type ReservationInput,
  SLOW_RESERVATION_MS,
  stepReservation,
} from './reservations.ts';

export interface ReservationVoterDeps extends Pick<Env, 'clock' | 'log'> {
  readonly clusterId: ClusterId;
  readonly store: VersionStore;
  readonly ballots: BallotStore;
  readonly onAccepted: () => void;
  /** The voters, in the order of the membership log. */
  readonly voters: () => readonly PeerId[];
  /** Whether a peer is connected. True for this host. */
  readonly isConnected: (peer: PeerId) => boolean;
  readonly speed: Pick<PeerSpeed, 'isSlow'>;
  readonly leaseTiming: () => LeaseTiming;
  /** Fetches versions and their ancestors from a peer, with a short timeout. */
  readonly backfill: (peer: PeerId, ids: readonly VersionId[]) => Promise<void>;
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
/** A page of ballots is closed at this size, so that it suits a slow link. */
const MAX_PAGE_BYTES = 131_072;
/**
 * The owner of the promises that were copied from other hosts, which is no host's ID. Charging them
 * to the source would let a third member use up that host's rows.
 */
const ADOPTED_PROMISES = `12D3KooW${'1'.repeat(44)}` as PeerId;

/** The key includes the voter set, so reservations made before the voters changed do not count. */
const keyOf = (voters: string, at: string, old: string | null | undefined): string =>
  `${voters}/${old ?? at}`;

/** Identifies a voter set. Writer and voter must agree on it for a vote to count. */
export const hashOfVoters = memoizeWeak((voters: readonly PeerId[]): string =>
  taggedHashHex('ucxl/version/voters', ...voters),
);

/** Keeps reservations in memory, and ballots on disk. */
export class ReservationVoter {
  readonly #deps: ReservationVoterDeps;
  readonly #reservations = new BoundedMap<string, Reservation>(MAX_RESERVATIONS);
  /** For the same keys, the number of stalled writers that have lost their reservation early. */
  readonly #preempted = new BoundedMap<string, number>(MAX_RESERVATIONS);
  readonly #acceptedAt = new BoundedMap<VersionId, number>(MAX_RESERVATIONS);
  /**
   * Serializes each writer's requests per key, so that a release cannot overtake its reservation. A
   * backfill from a writer that has stalled does not delay the others.
   */
  readonly #requests = new KeyQueue();
  /**
   * Serializes the work on one address. A ballot must not be deleted between a vote's check of the
   * heads and its read of that ballot. Nothing in this queue waits for another host.
   */
  readonly #queue = new KeyQueue();

  constructor(deps: ReservationVoterDeps) {
    this.#deps = deps;
    deps.store.onAdded(({ at, seq }) => {
      // A vote in progress may still write a ballot for this number.
      if (!deps.ballots.has(at) && !this.#queue.isBusy(at)) return;
      this.#queue
        .run(at, () => deps.ballots.deleteUpTo(at, seq))
        .catch((thrown: unknown) => {
          // The proposer's background task finds the ballot, and `undecided` deletes it.
          deps.log.debug({ at, error: errorText(thrown) }, 'failed to delete a ballot');
        });
    });
  }

  /**
   * Handles a request to reserve or release.
   * @throws INVALID_ADDRESS; BAD_MESSAGE; BUSY; DISK_FAILED.
   */
  async vote(by: PeerId, request: ReserveRequest): Promise<ReserveAnswer> {
    const { voters, mustAbstain } = this.#deps;
    if (request.voters !== hashOfVoters(voters()))
      return { answer: 'voters', by: null, versions: [] };
    if (!request.ends && mustAbstain()) return { answer: 'silent', by: null, versions: [] };
    const key = keyOf(request.voters, request.at, request.old);
    return {
      promised: 0,
      ...(await this.#requests.run(`${by}/${key}`, () => this.#vote(key, by, request))),
    };
  }

  async #vote(key: string, by: PeerId, request: ReserveRequest): Promise<ReserveAnswer> {
    const { at, id, old, ends } = request;
    if (ends) {
      this.#step(key, { type: 'end', by, id });
      return { answer: 'yes', by: null, versions: [] };
    }
    if (!(await this.#ensureLocal(by, at, old)))
      return { answer: 'behind', by: null, versions: [] };
    return this.#queue.run(at, () => this.#reserve(key, by, request));
  }

  async #reserve(
    key: string,
    by: PeerId,
    { at, seq, id, old, round }: ReserveRequest,
  ): Promise<ReserveAnswer> {
    // A writer that names a round has not stored its version. If that is here, it gets the heads.
    const first = round === undefined ? await this.#firstArrived(at, seq, id) : undefined;
    const heads = await this.#deps.store.topHeads(at, MAX_HEADS);
    const status = localStatusOf(
      { id, old },
      first,
      competing(heads).map((version) => version.id),
    );
    const ballot = await this.#deps.ballots.get(at, seq);
    const accepted = this.#proposalIn(ballot)?.version;
    // A writer without a round would not complete the accepted version, so it has to wait.
    if (round === undefined && status === 'old' && accepted !== undefined && accepted.id !== id)
      return { answer: 'claimed', by: accepted.author, versions: [] };
    const before = this.#reservations.get(key);
    if (before !== undefined && before.by !== by) this.#endIfAbandoned(key, before, heads[0]);
    const now = this.#deps.clock.now();
    const reply = this.#step(key, { type: 'claim', by, id, status, now });
    if (reply === 'claimed') return { answer: reply, by: before?.by ?? null, versions: [] };
    if (reply !== 'yes')
      return { answer: 'other', by: null, versions: heads.map(({ envelope }) => envelope) };
    if (round === undefined) return { answer: reply, by: null, versions: [] };
    // An address has one row, so a ballot for any other number would replace the real one.
    if (seq !== 1 + (heads[0]?.seq ?? 0))
      throw new BzzzError('BAD_MESSAGE', `version ${seq} does not follow the reserved version`);
    const next = promiseRound(ballot, round);
    if (next === undefined)
      return { answer: 'outdated', by: null, versions: [], promised: ballot.promised };
    await this.#deps.ballots.set({ at, seq, owner: accepted?.author ?? by, sinceMs: now }, next);
    return { answer: reply, by: null, versions: [], ...next };
  }

  #endIfAbandoned(key: string, { by, expiresAt }: Reservation, head: Version | undefined): void {
    const { isConnected, speed, clock, leaseTiming } = this.#deps;
    if (clock.now() >= expiresAt) return;
    const ageMs = clock.now() - (expiresAt - RESERVATION_TTL_MS);
    const preempted = this.#preempted.get(key) ?? 0;
    // Exponential back-off, so that writers which are all slow do not preempt each other forever.
    const hasStalled =
      head !== undefined && isLease(head) && ageMs >= leaseTiming().reservationMs * 2 ** preempted;
    if (hasStalled) this.#preempted.set(key, preempted + 1);
    if (hasStalled || !isConnected(by) || (ageMs >= SLOW_RESERVATION_MS && speed.isSlow(by)))
      this.#step(key, { type: 'end', by });
  }

  /**
   * Handles a request to accept a proposal, which the caller has validated.
   * @param voters the hash of the writer's set of voters.
   * @throws BUSY; DISK_FAILED.
   */
  async accept(
    by: PeerId,
    voters: string,
    { round, proposal }: Accepted<Proposal>,
  ): Promise<AcceptAnswer> {
    const { store, ballots, clock, mustAbstain, onAccepted } = this.#deps;
    if (voters !== hashOfVoters(this.#deps.voters()) || mustAbstain()) return 'no';
    const { at, seq, id, parents, author, ttlMs } = proposal.version;
    return this.#queue.run(at, async () => {
      if (await this.#isTaken(at, seq)) return (await store.has(id)) ? 'no' : 'other';
      const next = acceptProposal(await ballots.get(at, seq), {
        round,
        proposal: toWire(proposal),
      });
      // Check the voters again. Once they have changed, others may have copied the ballots.
      if (next === undefined || voters !== hashOfVoters(this.#deps.voters())) return 'no';
      const now = clock.now();
      if (ttlMs !== undefined) this.#acceptedAt.set(id, this.acceptedAt(id) ?? now);
      // The writer gets the reservation even if it lost this vote, so that it can be confirmed.
      this.#step(keyOf(voters, at, parents[0]), { type: 'claim', by, id, status: 'new', now });
      await ballots.set({ at, seq, owner: author, sinceMs: now }, next).finally(onAccepted);
      return 'yes';
    });
  }

  /** When this voter first accepted a recent version that expires, on the monotonic clock. */
  acceptedAt(id: VersionId): number | undefined {
    return this.#acceptedAt.get(id);
  }

  /**
   * Returns the ballots of the addresses that sort after `after`, for a state transfer.
   * @throws DISK_FAILED.
   */
  async page(after: string): Promise<BallotPage> {
    const open = this.#deps.ballots.all.filter(({ at }) => at > after);
    const ballots: WireBallot[] = [];
    let bytes = 0;
    for (const { at, seq } of open.sort((a, b) => compareText(a.at, b.at))) {
      if (ballots.length === MAX_PAGE_BALLOTS || bytes >= MAX_PAGE_BYTES)
        return { ballots, next: ballots.at(-1)?.at ?? after };
      const ballot = await this.#queue.run(at, () => this.#deps.ballots.get(at, seq));
      const { version, content } = ballot.accepted?.proposal ?? {};
      bytes += at.length + (version?.length ?? 0) + (content?.length ?? 0);
      ballots.push({ at, seq, ...ballot });
    }
    return { ballots };
  }

  /**
   * Merges another host's ballot into this host's. The caller has copied that host's versions, so a
   * ballot for a later number is too new to need a transfer.
   * @param open validates the accepted proposal.
   * @throws the errors of `open`, except BUSY; BAD_MESSAGE; DISK_FAILED.
   */
  async adopt(
    { at, seq, ...theirs }: WireBallot,
    open: (proposal: WireProposal) => Promise<Proposal>,
  ): Promise<void> {
    const { store, ballots, clock, onAccepted } = this.#deps;
    const isNext = async (): Promise<boolean> =>
      seq === 1 + ((await store.latest(parseSeries(at)))?.seq ?? 0);
    const merge = async (): Promise<void> => {
      const next = (await isNext()) ? mergeBallots(await ballots.get(at, seq), theirs) : undefined;
      if (next === undefined) return;
      const owner = this.#proposalIn(next)?.version.author ?? ADOPTED_PROMISES;
      await ballots.set({ at, seq, owner, sinceMs: clock.now() }, next);
      if (next.accepted !== undefined) onAccepted();
    };
    if (!(await isNext())) return;
    try {
      const proposed = theirs.accepted && (await open(theirs.accepted.proposal)).version;
      if (proposed !== undefined && (proposed.at !== at || proposed.seq !== seq))
        throw new BzzzError('BAD_MESSAGE', 'the accepted proposal is for another version');
      await this.#queue.run(at, merge);
    } catch (thrown) {
      // An author beyond its limits must not block every transfer. Bare promises are evicted anyway.
      if (!['BUSY', 'TOO_LARGE'].includes(toBzzzError(thrown).code)) throw thrown;
    }
  }

  /**
   * Returns the accepted proposal for a number, unless a version with that number is stored.
   * @throws DISK_FAILED.
   */
  undecided(at: string, seq: number): Promise<Proposal | undefined> {
    const { ballots } = this.#deps;
    return this.#queue.run(at, async () => {
      if (await this.#isTaken(at, seq)) await ballots.deleteUpTo(at, seq);
      return this.#proposalIn(await ballots.get(at, seq));
    });
  }

  /**
   * Deletes the decided ballots that a crash or a failed write has left, and with them any content.
   * @throws DISK_FAILED.
   */
  async deleteDecided(): Promise<void> {
    for (const { at, seq } of this.#deps.ballots.all) await this.undecided(at, seq);
  }

  async #isTaken(at: string, seq: number): Promise<boolean> {
    return ((await this.#deps.store.latest(parseSeries(at)))?.seq ?? 0) >= seq;
  }

  #proposalIn({ accepted }: Ballot<WireProposal>): Proposal | undefined {
    if (accepted === undefined) return undefined;
    const { version, content } = accepted.proposal;
    return { version: openVersion(this.#deps.clusterId, version), content };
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
    // A successor may have dropped the version since it was stored here.
    const isFirst = ((await this.#firstArrived(at, seq, id)) ?? id) === id;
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
    await backfill(by, [id]);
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

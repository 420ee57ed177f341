/**
 * The writer's side of a cluster-wide compare-and-swap. Before a host publishes a conditional
 * write, it needs a *reservation*: the exclusive right to replace the current version. Reservations
 * are granted by a majority of the *voters*, the members that also elect the leader.
 * reservations.ts describes the protocol.
 *
 * Concurrent writers, such as timers that fire on all hosts, can split the vote. The first voter in
 * the membership list then breaks the tie: the writer that this voter accepted retries, and the
 * other writers give up.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError, errorText } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type { Direct, Env } from '../../base/ports.ts';
import { majority } from '../../roster/entry.ts';
import { hashOfVoters, type ReservationVoter } from './reservation-voter.ts';
import { RESERVATION_TTL_MS } from './reservations.ts';
import type { Version } from './version.ts';
import {
  decodeReserveResponse,
  encodeReserveRequest,
  type ReserveRequest,
  type ReserveResponse,
  TOPICS,
} from './wire.ts';

export interface ReservationClientDeps extends Pick<Env, 'clock' | 'log'> {
  readonly self: PeerId;
  /** Casts this host's own vote, without the network. */
  readonly voter: Pick<ReservationVoter, 'vote' | 'confirms'>;
  readonly direct: Pick<Direct, 'request' | 'connected'>;
  readonly voters: () => readonly PeerId[];
  /** The request timeout for a peer. */
  readonly timeoutMs: (peer: PeerId) => number;
  /** Verifies and stores the versions that a voter returned. */
  readonly ingest: (from: PeerId, versions: readonly Uint8Array[]) => Promise<unknown>;
}

/**
 * The writer that won the tie-break retries for one request timeout plus this margin. The other
 * writers may wait that long for an unreachable voter before they release their votes.
 */
const RETRY_MARGIN_MS = 1_000;
/** Linear back-off step between attempts, which gives the other writers time to give up. */
const RETRY_STEP_MS = 25;

/** Obtains reservations for this host's conditional writes. */
export class ReservationClient {
  readonly #deps: ReservationClientDeps;

  constructor(deps: ReservationClientDeps) {
    this.#deps = deps;
  }

  /**
   * Reserves the right to publish `version`.
   * @param isReplicated if false, only this host is asked.
   * @returns the voters, a majority of which granted the reservation and must later confirm the
   * version. Undefined if a voter has different heads (versions without children) at the address;
   * this host has then stored those heads.
   * @throws NO_QUORUM; CONFLICT if another host holds the reservation.
   */
  async reserve(version: Version, isReplicated: boolean): Promise<readonly PeerId[] | undefined> {
    const { clock, timeoutMs } = this.#deps;
    const voters = this.#deps.voters();
    const request = requestFor(version, voters);
    let responses = await this.#askAll(voters, request, isReplicated);
    const heldMs = Math.min(Math.max(...voters.map(timeoutMs)), RESERVATION_TTL_MS);
    const deadline = clock.now() + heldMs + RETRY_MARGIN_MS;
    for (let attempt = 1; clock.now() < deadline && wonTieBreak(voters, responses); attempt++) {
      await pause(clock, attempt * RETRY_STEP_MS);
      responses = await this.#askAll(voters, request, isReplicated);
    }
    if (countYes(responses) >= majority(voters.length)) return voters;
    this.release(version, isReplicated);
    for (const [peer, { answer, versions }] of responses) {
      if (answer !== 'other') continue;
      await this.#deps.ingest(peer, versions);
      return undefined;
    }
    if (isReplicated) throw reservationError(version, voters, responses);
    throw new BzzzError('NO_QUORUM', `cannot write to ${version.at}`, {
      why: 'a conditional write requires the voters, but the sync backend is local (BZZZ_SYNC_BACKEND)',
      hint: 'write without --if-version, or run `bzzz backend set sync hybrid`',
    });
  }

  /**
   * Whether this host is a voter and confirms `version`. A voter confirms a version if it granted
   * the reservation for that version and did not store a competing version first. The write
   * succeeds once a majority of the voters confirm. The caller must store `version` on this host's
   * disk before the call.
   */
  async confirms(version: Version, voters: readonly PeerId[]): Promise<boolean> {
    return voters.includes(this.#deps.self) && this.#deps.voter.confirms(version);
  }

  /** Releases the reservation of a version that will not be published. */
  release(version: Version, isReplicated: boolean): void {
    const voters = this.#deps.voters();
    const request = { ...requestFor(version, voters), ends: true };
    for (const voter of this.#reachable(voters, isReplicated)) void this.#ask(voter, request);
  }

  #reachable(voters: readonly PeerId[], isReplicated: boolean): readonly PeerId[] {
    const { self, direct } = this.#deps;
    const reachable = new Set(isReplicated ? [self, ...direct.connected()] : [self]);
    return voters.filter((voter) => reachable.has(voter));
  }

  /**
   * Asks all reachable voters, and returns as soon as a majority agrees. If a majority has become
   * impossible, it still waits for the first voter that has not failed, which breaks the tie.
   */
  async #askAll(
    voters: readonly PeerId[],
    request: ReserveRequest,
    isReplicated: boolean,
  ): Promise<ReadonlyMap<PeerId, ReserveResponse>> {
    const responses = new Map<PeerId, ReserveResponse>();
    const { promise, resolve } = Promise.withResolvers<void>();
    const queried = this.#reachable(voters, isReplicated);
    const need = majority(voters.length);
    const pending = new Set(queried);
    const check = (): void => {
      const yes = countYes(responses);
      const [next] = pending;
      const first = queried.find((voter) => pending.has(voter) || responses.has(voter));
      const isFirstKnown = next !== first || [...responses.values()].some(isOther);
      const isRefused = responses.size > yes && yes + pending.size < need && isFirstKnown;
      if (yes >= need || isRefused || pending.size === 0) resolve();
    };
    check();
    for (const voter of queried) {
      void this.#ask(voter, request).then((response) => {
        pending.delete(voter);
        if (response !== undefined) responses.set(voter, response);
        check();
      });
    }
    await promise;
    return responses;
  }

  /** Returns undefined if the voter does not respond. */
  async #ask(peer: PeerId, request: ReserveRequest): Promise<ReserveResponse | undefined> {
    const { self, voter, direct, log, timeoutMs } = this.#deps;
    try {
      if (peer === self) return await voter.vote(self, request);
      const body = encodeReserveRequest(request);
      return decodeReserveResponse(
        await direct.request(peer, TOPICS.reserve, body, timeoutMs(peer)),
      );
    } catch (thrown) {
      // This counts as a refusal. The caller reports a missing quorum.
      log.debug(
        { peer, error: errorText(thrown) },
        'voter did not respond to a reservation request',
      );
      return undefined;
    }
  }
}

const isOther = ({ answer }: ReserveResponse): boolean => answer === 'other';

const countYes = (responses: ReadonlyMap<PeerId, ReserveResponse>): number =>
  [...responses.values()].filter(({ answer }) => answer === 'yes').length;

/** Whether the vote is split and this host won the tie-break, so that it should retry. */
function wonTieBreak(
  voters: readonly PeerId[],
  responses: ReadonlyMap<PeerId, ReserveResponse>,
): boolean {
  const votes = voters.flatMap((voter) => responses.get(voter)?.answer ?? []);
  const isContested = votes.includes('claimed') && !votes.includes('other');
  return isContested && votes[0] === 'yes' && countYes(responses) < majority(voters.length);
}

const requestFor = (
  { at, seq, id, parents }: Version,
  voters: readonly PeerId[],
): ReserveRequest => ({
  at,
  seq,
  id,
  old: parents[0] ?? null,
  voters: hashOfVoters(voters),
  ends: false,
});

function reservationError(
  { at, seq }: Version,
  voters: readonly PeerId[],
  responses: ReadonlyMap<PeerId, ReserveResponse>,
): BzzzError {
  const votes = [...responses.values()];
  const writer = votes.find(({ answer }) => answer === 'claimed')?.by ?? undefined;
  if (writer !== undefined) {
    return new BzzzError('CONFLICT', `another host is writing to ${at}`, {
      why: `${writer} has already reserved the next version`,
      hint: 'wait a moment, read the latest version and try again',
      details: { newest: seq - 1, writer },
    });
  }
  const [yes, need] = [countYes(responses), majority(voters.length)];
  const details = { agreed: yes, need, voters };
  if (votes.some(({ answer }) => answer === 'voters')) {
    return new BzzzError('NO_QUORUM', `cannot write to ${at}`, {
      why: 'the set of voters is changing, and some hosts have not received the change yet',
      hint: 'try again in a moment',
      details,
    });
  }
  const agreement = `${yes} of ${voters.length} voters accepted the write, but --if-version requires ${need}`;
  const count = (vote: ReserveResponse['answer']): number =>
    votes.filter(({ answer }) => answer === vote).length;
  const [behind, silent] = [count('behind'), count('silent')];
  if (behind > 0) {
    return new BzzzError('NO_QUORUM', `cannot write to ${at}`, {
      why: `${agreement} (${behind} still syncing this address)`,
      hint: 'try again in a moment, or write without --if-version',
      details,
    });
  }
  if (silent > 0) {
    return new BzzzError('NO_QUORUM', `cannot write to ${at}`, {
      why: `${agreement} (${silent} cannot vote after a restore from backup)`,
      hint: 'run `bzzz status` on the restored hosts to see how to re-enable voting',
      details,
    });
  }
  return new BzzzError('NO_QUORUM', `cannot write to ${at}`, {
    why: agreement,
    hint: 'start more voters, or write without --if-version',
    details,
  });
}

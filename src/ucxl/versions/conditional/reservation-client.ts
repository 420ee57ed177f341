/**
 * The writer's side of a cluster-wide compare-and-swap. Before a host publishes a conditional
 * write, it needs a *reservation*: the exclusive right to replace the current version. Reservations
 * are granted by a majority of the *voters*, the members that also elect the leader.
 * reservations.ts and ballots.ts describe the protocol. This file sends the requests and counts the
 * votes.
 *
 * Concurrent writers, such as timers that fire on all hosts, can split the vote. The first voter in
 * the membership list then breaks the tie: the writer that this voter accepted retries, and the
 * other writers release their votes.
 * @module
 */

import type { PeerId } from '../../../base/brands.ts';
import { BzzzError, errorText } from '../../../base/errors.ts';
import { IF_VERSION_OPTION } from '../../../base/hints.ts';
import { pause } from '../../../base/pause.ts';
import type { Direct, Env } from '../../../base/ports.ts';
import type { PeerSpeed } from '../../../base/slow-peers.ts';
import { Timer } from '../../../base/task.ts';
import { majority } from '../../../roster/entry.ts';
import {
  type Configurations,
  currentOf,
  epochOf,
  isAhead,
  isReadQuorum,
  type SyncStatus,
} from '../../../roster/quorums.ts';
import { awaitVotes, hasMajority, tally } from '../../../roster/tally.ts';
import type { Version } from '../store/version.ts';
import {
  type AcceptAnswer,
  type Accepted,
  decodeAcceptResponse,
  decodeReserveResponse,
  encodeAcceptRequest,
  encodeReserveRequest,
  type ReserveRequest,
  type ReserveResponse,
  TOPICS,
  type WireProposal,
} from '../sync/wire.ts';
import type { Proposal } from './ballots.ts';
import { toWire } from './proposals.ts';
import { hashOfVoters, type ReservationVoter } from './reservation-voter.ts';

export interface ReservationClientDeps extends Pick<Env, 'clock' | 'log'> {
  readonly self: PeerId;
  /** Casts this host's own vote, without the network. */
  readonly voter: Pick<ReservationVoter, 'vote' | 'accept' | 'confirms'>;
  readonly direct: Pick<Direct, 'request' | 'connected'>;
  readonly speed: Pick<PeerSpeed, 'isSlow'>;
  readonly roster: () => Configurations;
  readonly status: () => SyncStatus;
  /** The request timeout for a peer. */
  readonly timeoutMs: (peer: PeerId) => number;
  /** Verifies and stores the versions that a voter returned. */
  readonly ingest: (from: PeerId, versions: readonly Uint8Array[]) => Promise<unknown>;
  /** Validates the proposal that a voter returned. */
  readonly open: (from: PeerId, proposal: WireProposal) => Promise<Proposal>;
}

/** The new version that a reservation is for. Its first parent is the version to replace. */
export type Claim = Pick<Version, 'at' | 'seq' | 'id' | 'parents'>;

export interface ReserveOptions {
  /** If false, only this host is asked. */
  readonly isReplicated: boolean;
  /** The first round to try. Without it, the voters promise nothing. */
  readonly round?: number;
  /** Ends the wait for votes, because the address has changed. */
  readonly signal?: AbortSignal;
  /** Waits for slow and late voters, so that they can outvote one that lies about a competitor. */
  readonly isLastTry?: boolean;
  /** Replaces `CONTESTED_WAIT_MS`. */
  readonly contestedMs?: number | undefined;
}

/** A reservation that a majority of `voters` has granted. */
export interface Granted {
  readonly state: 'granted';
  readonly voters: readonly PeerId[];
  /** The promised round, or 0. */
  readonly round: number;
  readonly accepted: readonly Accepted<Proposal>[];
  readonly responses: Poll['responses'];
}

type ReserveResult =
  | Granted
  /** The address has other heads. This host has tried to store them. */
  | { readonly state: 'changed' }
  /** Another writer has reserved the version. */
  | { readonly state: 'claimed'; readonly by: PeerId | null };

interface Vote extends Omit<ReserveResponse, 'accepted'> {
  readonly accepted?: Accepted<Proposal>;
  /** Why this host could not store its own vote. */
  readonly diskError?: BzzzError;
}
type Votes = ReadonlyMap<PeerId, Vote>;

interface Poll {
  /** The votes received so far. */
  readonly votes: Votes;
  /** One entry for each voter that was asked, including the slow ones. */
  readonly responses: ReadonlyMap<PeerId, Promise<Vote | undefined>>;
  /** Whether the wait ended while a request was pending. */
  readonly isPartial: boolean;
}

/**
 * The writer that won the tie-break retries for one request timeout plus this margin. The other
 * writers may wait that long for an unreachable voter before they release their votes.
 */
const RETRY_MARGIN_MS = 1_000;
/** Linear back-off step between attempts, which gives the other writers time to give up. */
const RETRY_STEP_MS = 25;
/**
 * How long a contested vote waits for the remaining voters once a quorum has responded. It takes
 * seconds to detect a slow voter, and meanwhile the votes that this writer holds block the others.
 */
const CONTESTED_WAIT_MS = 1_000;
/** How long a writer waits for a roster entry that a voter already has. */
const ROSTER_WAIT_MS = 2_000;
/** Limits the rounds that a faulty voter can use up by reporting a false promise. */
const MAX_ROUND_STEP = 1_048_576;

/** Obtains reservations for this host's conditional writes. */
export class ReservationClient {
  readonly #deps: ReservationClientDeps;
  /** For each voter, when the first request since its last response or failure was sent. */
  readonly #waitingSince = new Map<PeerId, number>();

  constructor(deps: ReservationClientDeps) {
    this.#deps = deps;
  }

  /**
   * Reserves the right to publish `version`.
   * @throws NO_QUORUM; DISK_FAILED.
   */
  reserve(version: Claim, options: ReserveOptions): Promise<ReserveResult> {
    return this.#reserve(version, options, this.#deps.clock.now() + ROSTER_WAIT_MS);
  }

  /** @param rosterDeadline until then, the vote starts again if the roster changes. */
  async #reserve(
    version: Claim,
    options: ReserveOptions,
    rosterDeadline: number,
  ): Promise<ReserveResult> {
    const { clock, timeoutMs } = this.#deps;
    const { isReplicated, round, signal } = options;
    const roster = this.#deps.roster();
    const { voters } = currentOf(roster);
    // Without a reachable majority, the votes only explain the error, and should leave no ballots.
    const canWin = hasMajority(voters, new Set(this.#reachable(voters, isReplicated)));
    let request = {
      ...requestFor(version, voters),
      ...(canWin && round !== undefined && { round }),
    };
    // Only the first attempt ends early for an outdated round. A faulty voter could always report one.
    let { votes, responses, isPartial } = await this.#askAll(roster, request, options, isReserved);
    const deadline = clock.now() + Math.max(...voters.map(timeoutMs)) + RETRY_MARGIN_MS;
    for (let attempt = 0; clock.now() < deadline; attempt++) {
      if (!shouldRetry(roster, votes, isPartial)) break;
      // A request without a round yields to writers, one of which may be completing a proposal.
      if (request.round === undefined) break;
      if (attempt > 0) await pause(clock, attempt * RETRY_STEP_MS, signal);
      if (signal?.aborted === true) break;
      request = { ...request, round: nextRound(request.round, votes) };
      ({ votes, responses, isPartial } = await this.#askAll(roster, request, options, isYes));
    }
    if (isQuorum(roster, votes, isYes)) {
      const accepted = [...votes.values()].filter(isYes).flatMap((vote) => vote.accepted ?? []);
      return { state: 'granted', voters, round: request.round ?? 0, accepted, responses };
    }
    const isBehind = [...votes.values()].some(({ status }) => isAhead(roster, status));
    if (isBehind && (await this.#awaitChange(roster, rosterDeadline, signal))) {
      const next = request.round === undefined ? {} : { round: nextRound(request.round, votes) };
      return this.#reserve(version, { ...options, ...next }, rosterDeadline);
    }
    this.release(version, isReplicated);
    const diskError = votes.get(this.#deps.self)?.diskError;
    if (diskError !== undefined) throw diskError;
    if (signal?.aborted === true) return { state: 'changed' };
    for (const [peer, { answer, versions }] of votes) {
      if (answer !== 'other') continue;
      await this.#deps.ingest(peer, versions);
      return { state: 'changed' };
    }
    const claimed = [...votes.values()].find(({ answer }) => answer === 'claimed');
    if (claimed !== undefined && canWin) return { state: 'claimed', by: claimed.by };
    if (isReplicated) throw reservationError(version, roster, votes);
    throw new BzzzError('NO_QUORUM', `cannot write to ${version.at}`, {
      why: 'a conditional write requires the voters, but the sync backend is local (BZZZ_SYNC_BACKEND)',
      hint: `write without ${IF_VERSION_OPTION}, or run \`bzzz backend set sync hybrid\``,
    });
  }

  /** @returns whether this host has received a newer roster before the deadline. */
  async #awaitChange(
    roster: Configurations,
    deadline: number,
    signal: AbortSignal | undefined,
  ): Promise<boolean> {
    const { clock } = this.#deps;
    while (clock.now() < deadline && signal?.aborted !== true) {
      if (epochOf(this.#deps.roster()) > epochOf(roster)) return true;
      await pause(clock, RETRY_STEP_MS, signal);
    }
    return false;
  }

  /**
   * Asks the voters to accept a proposal in the granted round.
   * @param contestedMs how long to wait for the remaining voters once a majority has responded, and
   * one of them has refused. @default until their requests time out
   * @returns `lost` if too many voters have another version for any later round to succeed.
   */
  async accept(
    proposal: Proposal,
    { voters, round, responses }: Granted,
    contestedMs?: number,
  ): Promise<'chosen' | 'lost' | 'unknown'> {
    const { self, voter, direct, timeoutMs, clock } = this.#deps;
    const hash = hashOfVoters(voters);
    const body = encodeAcceptRequest({ voters: hash, round, proposal: toWire(proposal) });
    const ask = async (peer: PeerId): Promise<AcceptAnswer | undefined> => {
      const vote = await responses.get(peer);
      if (vote?.answer === 'voters') return 'no';
      // The voter did not respond, or abstains. Another round would not change that.
      if (vote?.promised === undefined) return undefined;
      if (peer === self) return voter.accept(self, hash, { round, proposal });
      return decodeAcceptResponse(await direct.request(peer, TOPICS.accept, body, timeoutMs(peer)));
    };
    const askOrFail = (peer: PeerId): Promise<AcceptAnswer | undefined> =>
      ask(peer).catch((thrown: unknown) => this.#failed(peer, thrown));
    const asked = voters.filter((peer) => responses.has(peer));
    const timer = new Timer(clock);
    const { promise: interrupted, resolve } = Promise.withResolvers<void>();
    const answers = await awaitVotes(
      new Map(asked.map((peer) => [peer, askOrFail(peer)])),
      (votes, pending) => {
        if (contestedMs !== undefined && hasMajority(voters, votes) && !timer.isPending)
          timer.set(contestedMs, () => resolve());
        return acceptOutcome(voters, votes, pending) !== undefined;
      },
      interrupted,
    );
    timer.clear();
    return acceptOutcome(voters, answers, new Set()) ?? 'unknown';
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
  release(version: Claim, isReplicated: boolean): void {
    const roster = this.#deps.roster();
    const request = { ...requestFor(version, currentOf(roster).voters), ends: true };
    for (const voter of this.#toAsk(roster, isReplicated)) void this.#ask(voter, request);
  }

  /** The reachable voters. Until this host is synced, a quorum may need other members too. */
  #toAsk(roster: Configurations, isReplicated: boolean): readonly PeerId[] {
    const { voters, members } = currentOf(roster);
    const synced = this.#deps.status();
    const isSynced = synced.restored !== true && synced.voters >= epochOf(roster);
    return this.#reachable(isSynced ? voters : [...new Set([...voters, ...members])], isReplicated);
  }

  #reachable(voters: readonly PeerId[], isReplicated: boolean): readonly PeerId[] {
    const { self, direct } = this.#deps;
    const reachable = new Set(isReplicated ? [self, ...direct.connected()] : [self]);
    return voters.filter((voter) => reachable.has(voter));
  }

  /**
   * Asks all reachable voters, and returns as soon as a quorum agrees. If a majority has become
   * impossible, it still waits for the first voter that has not failed, which breaks the tie.
   * If the voters that have responded disagree because of another write or roster, and are a
   * quorum, slow voters count as failed, and so does any voter after `contestedMs`, even if that time passed in
   * an earlier attempt. The others can settle the matter in another attempt. The last try does not skip slow or late voters.
   */
  async #askAll(
    roster: Configurations,
    request: ReserveRequest,
    { isReplicated, signal, isLastTry, contestedMs = CONTESTED_WAIT_MS }: ReserveOptions,
    agrees: (vote: Vote) => boolean,
  ): Promise<Poll> {
    const { speed, clock } = this.#deps;
    const { voters } = currentOf(roster);
    const queried = this.#toAsk(roster, isReplicated);
    const timer = new Timer(clock);
    const { promise: interrupted, resolve } = Promise.withResolvers<void>();
    const interrupt = (): void => resolve();
    const startMs = clock.now();
    const isLate = (voter: PeerId): boolean =>
      speed.isSlow(voter) || startMs - (this.#waitingSince.get(voter) ?? startMs) >= contestedMs;
    const isDecided = (votes: Votes, pending: ReadonlySet<PeerId>): boolean => {
      if (signal?.aborted === true || isQuorum(roster, votes, agrees)) return true;
      const canRetry = !isLastTry && isContested(roster, votes);
      if (canRetry && !timer.isPending) timer.set(contestedMs, interrupt);
      const awaited = [...pending].filter((voter) => !(canRetry && isLate(voter)));
      const voteOf = (voter: PeerId): boolean | undefined => {
        const vote = votes.get(voter);
        return awaited.includes(voter) ? undefined : vote !== undefined && agrees(vote);
      };
      const isRefused = count(votes, agrees) < votes.size && tally(voters, voteOf) === 'lost';
      const first = queried.find((voter) => awaited.includes(voter) || votes.has(voter));
      const isFirstKnown = awaited[0] !== first || count(votes, isOther) > 0;
      return awaited.length === 0 || (isRefused && isFirstKnown);
    };
    const responses = new Map(queried.map((voter) => [voter, this.#ask(voter, request)]));
    signal?.addEventListener('abort', interrupt);
    let settled = 0;
    for (const response of responses.values()) void response.then(() => settled++);
    const votes = await awaitVotes(responses, isDecided, interrupted);
    timer.clear();
    signal?.removeEventListener('abort', interrupt);
    return { votes, responses, isPartial: settled < responses.size };
  }

  /** Returns undefined if the voter does not respond, or returns an invalid proposal. */
  async #ask(peer: PeerId, request: ReserveRequest): Promise<Vote | undefined> {
    const { self, voter, direct, open, timeoutMs, clock } = this.#deps;
    const send = (): Promise<Uint8Array> => {
      this.#waitingSince.getOrInsert(peer, clock.now());
      return direct
        .request(peer, TOPICS.reserve, encodeReserveRequest(request), timeoutMs(peer))
        .finally(() => this.#waitingSince.delete(peer));
    };
    try {
      const { accepted, ...vote } =
        peer === self
          ? { status: this.#deps.status(), ...(await voter.vote(self, request)) }
          : decodeReserveResponse(await send());
      if (accepted === undefined) return vote;
      const proposal = await open(peer, accepted.proposal);
      if (proposal.version.at !== request.at || proposal.version.seq !== request.seq)
        throw new BzzzError('BAD_MESSAGE', 'the accepted proposal is for another version');
      return { ...vote, accepted: { round: accepted.round, proposal } };
    } catch (thrown) {
      if (peer === self && thrown instanceof BzzzError && thrown.code === 'DISK_FAILED')
        return {
          answer: 'silent',
          by: null,
          versions: [],
          status: this.#deps.status(),
          diskError: thrown,
        };
      return this.#failed(peer, thrown);
    }
  }

  /** A failure counts as a refusal. The caller reports a missing quorum. */
  #failed(peer: PeerId, thrown: unknown): undefined {
    this.#deps.log.debug({ peer, error: errorText(thrown) }, 'failed to get a vote on a write');
  }
}

/** @returns undefined while it is worth waiting for the pending voters. */
function acceptOutcome(
  voters: readonly PeerId[],
  answers: ReadonlyMap<PeerId, AcceptAnswer>,
  pending: ReadonlySet<PeerId>,
): 'chosen' | 'lost' | 'unknown' | undefined {
  const isLost = (objects: (voter: PeerId) => boolean): boolean =>
    tally(voters, (voter) => !objects(voter)) === 'lost';
  if (tally(voters, (voter) => answers.get(voter) === 'yes') === 'won') return 'chosen';
  if (isLost((voter) => answers.get(voter) === 'other')) return 'lost';
  // A voter that failed may have stored the proposal, so `no` must never lead to `lost`.
  const hasFailed = (voter: PeerId): boolean =>
    !pending.has(voter) && (answers.get(voter) ?? 'no') === 'no';
  return isLost(hasFailed) ? 'unknown' : undefined;
}

const isOther = ({ answer }: Vote): boolean => answer === 'other';
const isYes = ({ answer }: Vote): boolean => answer === 'yes';
/** A voter grants the reservation even if it needs a higher round for its promise. */
const isReserved = ({ answer }: Vote): boolean => answer === 'yes' || answer === 'outdated';
const isRival = ({ answer }: Vote): boolean => ['claimed', 'other', 'outdated'].includes(answer);
const isCast = (vote: Vote): boolean => isYes(vote) || isRival(vote);

const count = (votes: Votes, matches: (vote: Vote) => boolean): number =>
  [...votes.values()].filter(matches).length;

function isQuorum(roster: Configurations, votes: Votes, agrees: (vote: Vote) => boolean): boolean {
  // The hash of the voters does not reveal a newer roster if the same voters have returned.
  const agreeing = [...votes].filter(([, vote]) => agrees(vote) && !isAhead(roster, vote.status));
  return isReadQuorum(
    roster,
    'voters',
    new Map(agreeing.map(([peer, { status }]) => [peer, status])),
  );
}

/** Whether the voters that have responded disagree, but could decide a later attempt. */
function isContested(roster: Configurations, votes: Votes): boolean {
  const hasOtherRoster = (vote: Vote): boolean =>
    vote.answer === 'voters' || isAhead(roster, vote.status);
  if (count(votes, hasOtherRoster) > 0) return hasMajority(currentOf(roster).voters, votes);
  return count(votes, isRival) > 0 && isQuorum(roster, votes, isCast);
}

/** Whether the only objection is from voters that have not received this host's roster yet. */
function awaitsRoster(roster: Configurations, votes: Votes): boolean {
  const lagging = count(votes, (vote) => vote.answer === 'voters' && !isAhead(roster, vote.status));
  return lagging > 0 && lagging + count(votes, isReserved) === votes.size;
}

/**
 * Whether this host only needs a higher round, has won the tie-break of a split vote, or has not
 * waited for the voters that could replace one with an older roster.
 */
function shouldRetry(roster: Configurations, votes: Votes, isPartial: boolean): boolean {
  const { voters } = currentOf(roster);
  if (isQuorum(roster, votes, isYes)) return false;
  if (isQuorum(roster, votes, isReserved) || (isPartial && awaitsRoster(roster, votes)))
    return true;
  const [first, ...rest] = voters.flatMap((voter) => votes.get(voter) ?? []);
  const isSplit = rest.some(({ answer }) => answer === 'claimed') && !rest.some(isOther);
  return isSplit && first !== undefined && isReserved(first);
}

function nextRound(round: number, votes: Votes): number {
  const promised = Math.max(round, ...[...votes.values()].map((vote) => vote.promised ?? 0));
  return Math.min(promised + 1, round + MAX_ROUND_STEP);
}

const requestFor = (
  { at, seq, id, parents }: Claim,
  voters: readonly PeerId[],
): ReserveRequest => ({
  at,
  seq,
  id,
  old: parents[0] ?? null,
  voters: hashOfVoters(voters),
  ends: false,
});

function reservationError({ at }: Claim, roster: Configurations, all: Votes): BzzzError {
  const { voters } = currentOf(roster);
  const votes = new Map([...all].filter(([peer]) => voters.includes(peer)));
  const countOf = (answer: Vote['answer']): number =>
    count(votes, (vote) => vote.answer === answer);
  const [yes, need] = [count(votes, isReserved), majority(voters.length)];
  const details = { agreed: yes, need, voters };
  if (yes >= need && !isQuorum(roster, all, isReserved)) {
    return new BzzzError('NO_QUORUM', `cannot write to ${at}`, {
      why: 'the voters have changed, and have not copied the data of the earlier voters yet',
      hint: 'try again in a moment; if this persists, start or remove the offline hosts',
      details,
    });
  }
  if (yes >= need) {
    return new BzzzError('NO_QUORUM', `cannot write to ${at}`, {
      why: 'the voters have promised the next version to another writer',
      hint: `try again in a moment, or write once without ${IF_VERSION_OPTION}`,
      details,
    });
  }
  if (countOf('voters') > 0) {
    return new BzzzError('NO_QUORUM', `cannot write to ${at}`, {
      why: 'the set of voters is changing, and some hosts have not received the change yet',
      hint: 'try again in a moment',
      details,
    });
  }
  const agreement = `${yes} of ${voters.length} voters accepted the write, but a conditional write needs ${need} of them`;
  const [behind, silent] = [countOf('behind'), countOf('silent')];
  if (behind > 0) {
    return new BzzzError('NO_QUORUM', `cannot write to ${at}`, {
      why: `${agreement} (${behind} still syncing this address)`,
      hint: 'try again in a moment',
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
    hint: 'start more voters',
    details,
  });
}

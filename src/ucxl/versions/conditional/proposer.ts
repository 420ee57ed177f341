/**
 * Runs a conditional write through the voters (ballots.ts). It waits for a competing writer
 * instead of failing, because the competitor may be an earlier attempt of the same request.
 *
 * In the background, a voter also completes the proposals that their writers have abandoned.
 * Otherwise an interrupted write could take effect months later, at the next conditional write.
 * @module
 */

import type { PeerId, VersionId } from '../../../base/brands.ts';
import { BzzzError, errorText } from '../../../base/errors.ts';
import { REQUEST_OPTION } from '../../../base/hints.ts';
import { pause, unlessAborted } from '../../../base/pause.ts';
import type { Env } from '../../../base/ports.ts';
import type { PeerSpeed } from '../../../base/slow-peers.ts';
import { Task } from '../../../base/task.ts';
import { parseSeries } from '../../parse.ts';
import type { VersionStore } from '../store/store.ts';
import type { Version } from '../store/version.ts';
import type { Pusher } from '../sync/pusher.ts';
import { type BallotStore, type OpenBallot, PROMISE_KEEP_MS } from './ballot-store.ts';
import { type Proposal, proposalFor } from './ballots.ts';
import { isLease, type LeaseTiming } from './lease-timing.ts';
import type { Claim, Granted, ReservationClient, ReserveOptions } from './reservation-client.ts';
import type { ReservationVoter } from './reservation-voter.ts';
import { RESERVATION_TTL_MS, SLOW_RESERVATION_MS } from './reservations.ts';

export interface ProposerDeps extends Pick<Env, 'clock' | 'log'> {
  readonly store: Pick<VersionStore, 'add' | 'has' | 'latest' | 'onAdded'>;
  readonly ballots: Pick<BallotStore, 'all'>;
  readonly client: ReservationClient;
  readonly voter: Pick<ReservationVoter, 'undecided'>;
  readonly pusher: Pick<Pusher, 'push'>;
  readonly speed: Pick<PeerSpeed, 'isSlow'>;
  readonly leaseTiming: () => LeaseTiming;
  readonly voters: () => readonly PeerId[];
  readonly isEnabled: () => boolean;
}

export interface ProposeOptions
  extends Omit<ReserveOptions, 'round' | 'isLastTry' | 'contestedMs'> {
  /** When the write began to wait, on the monotonic clock. */
  readonly sinceMs: number;
  /** Awaited before the voters are asked to accept the version, which others can then complete. */
  readonly beforeAccept?: ((version: Version) => Promise<void>) | undefined;
}

interface VoteOptions extends ProposeOptions, Pick<ReserveOptions, 'round'> {
  /** Set for a value that expires, and for its deletion. */
  readonly timing?: LeaseTiming | undefined;
}

/** No new round starts after this time. It outlasts a paused writer's reservation. */
const WRITE_TIMEOUT_MS = 8_000;
/** The pause between rounds, if the voters promise but do not accept. */
const ROUND_PAUSE_MS = 100;
const MAX_ROUNDS = 3;
const MAX_BACKOFF_MS = 60_000;
const NO_VERSION = '0'.repeat(64) as VersionId;

export class Proposer {
  readonly #deps: ProposerDeps;
  readonly #task: Task;

  constructor(deps: ProposerDeps) {
    this.#deps = deps;
    this.#task = new Task(deps.clock, async ({ signal, sleep, wait }) => {
      for (let backoffMs = 0; !signal.aborted;) {
        const before = deps.ballots.all.filter(({ hasProposal }) => hasProposal);
        if (before.length === 0) {
          backoffMs = 0;
          await wait();
        } else if (await sleep(RESERVATION_TTL_MS)) {
          const isDone = await this.#completeAll(before, signal);
          backoffMs = isDone ? 0 : Math.min(2 * backoffMs + RESERVATION_TTL_MS, MAX_BACKOFF_MS);
          if (!isDone) await wait(backoffMs);
        }
      }
    });
  }

  start(): void {
    this.#task.start();
  }

  stop(): Promise<void> {
    return this.#task.stop();
  }

  /** Call this when the local voter has accepted a proposal, or when a peer has connected. */
  wake(): void {
    this.#task.wake();
  }

  /**
   * Has the voters choose a new version, and stores it. The caller pushes it.
   * @returns the voters, a majority of which must confirm the version. Undefined if the address has
   * changed instead, which includes that another host has published this very version.
   * @throws NO_QUORUM; DISK_FAILED.
   */
  propose(own: Proposal, options: ProposeOptions): Promise<readonly PeerId[] | undefined> {
    return this.#untilTaken(own.version, (claim, taken) => {
      const signal = options.signal ? AbortSignal.any([options.signal, taken]) : taken;
      return this.#runRounds(own, claim, { ...this.#withTiming(own.version, options), signal });
    });
  }

  /**
   * Reserves a version that is already stored, so that the voters confirm it again for a retry.
   * @returns the voters, even if they stored a conflicting version first and will not confirm.
   * @throws NO_QUORUM.
   */
  async reserveStored(version: Version, options: ProposeOptions): Promise<readonly PeerId[]> {
    const granted = await this.#reserve(version, this.#withTiming(version, options));
    return granted?.voters ?? this.#deps.voters();
  }

  #withTiming(version: Version, options: ProposeOptions): VoteOptions {
    return isLease(version) ? { ...options, timing: this.#deps.leaseTiming() } : options;
  }

  /**
   * If the voters may have chosen the next version, `seq`, waits until it is stored here. Voters
   * refuse a reservation without a round for as long as they hold a proposal.
   * @throws NO_QUORUM.
   */
  async awaitChosen(at: string, seq: number): Promise<void> {
    const { client, clock } = this.#deps;
    await this.#untilTaken({ at, seq, id: NO_VERSION }, async (probe, signal) => {
      if (await this.#reserve(probe, { isReplicated: true, signal, sinceMs: clock.now() }))
        client.release(probe, true);
    });
  }

  /** Runs `work` unless a version with this number is stored, and aborts it when one arrives. */
  async #untilTaken<T>(
    { at, seq, id }: Omit<Claim, 'parents'>,
    work: (claim: Claim, taken: AbortSignal) => Promise<T>,
  ): Promise<T | undefined> {
    const { store } = this.#deps;
    const taken = new AbortController();
    const unsubscribe = store.onAdded((other) => {
      if (other.at === at && other.seq >= seq) taken.abort('taken');
    });
    try {
      const latest = await store.latest(parseSeries(at));
      if ((latest?.seq ?? 0) >= seq) return undefined;
      // Claim the latest version, because a duplicate may have replaced an abandoned proposal's parent.
      return await work({ at, seq, id, parents: latest ? [latest.id] : [] }, taken.signal);
    } finally {
      unsubscribe();
    }
  }

  async #runRounds(
    own: Proposal,
    claim: Claim,
    options: VoteOptions,
  ): Promise<readonly PeerId[] | undefined> {
    const { client, clock, store } = this.#deps;
    const { version } = own;
    /** Whether a voter may hold this version, so that another host can still complete it. */
    let isInDoubt = false;
    for (let n = 0, round = 1; n === 0 || (n < MAX_ROUNDS && !this.#isLate(options)); n++) {
      if (n > 0) await pause(clock, ROUND_PAUSE_MS, options.signal);
      const startMs = clock.now();
      const granted = await this.#reserve(claim, { ...options, round }).catch((thrown: unknown) => {
        throw isInDoubt ? undecidedError(version, thrown) : thrown;
      });
      if (granted === undefined) {
        if (isInDoubt && !(await store.has(version.id))) break;
        return undefined;
      }
      await options.beforeAccept?.(version).catch((thrown: unknown) => {
        client.release(claim, options.isReplicated);
        throw thrown;
      });
      // This host was paused, and the voters may have evicted the promises that supersede its own.
      if (clock.now() - startMs > PROMISE_KEEP_MS / 2) break;
      const required = proposalFor(own, granted.accepted);
      const isOwn = required.version.id === version.id;
      const proposal = isOwn ? own : required;
      // The last round waits for a slow voter, or one that always refuses could block every lease.
      const contestedMs = n < MAX_ROUNDS - 1 ? options.timing?.contestedMs : undefined;
      const outcome = await client.accept(proposal, granted, contestedMs);
      if (outcome === 'chosen') {
        await this.#store(proposal);
        if (isOwn) return granted.voters;
        this.#push(proposal);
        return undefined;
      }
      isInDoubt ||= isOwn && outcome === 'unknown';
      round = granted.round + 1;
    }
    client.release(claim, options.isReplicated);
    throw undecidedError(version);
  }

  /** Waits for competing writers. @returns undefined if the address has changed. */
  async #reserve(
    version: Claim,
    { timing, ...options }: VoteOptions,
  ): Promise<Granted | undefined> {
    const { client, clock, speed } = this.#deps;
    while (options.signal?.aborted !== true) {
      const result = await client.reserve(version, {
        ...options,
        isLastTry: this.#isLate(options),
        contestedMs: timing?.contestedMs,
      });
      if (result.state !== 'claimed') return result.state === 'granted' ? result : undefined;
      if (this.#isLate(options)) throw competitorError(version, result.by);
      // Asking sooner would take votes from the competitor. Its version ends the wait.
      for (let ms = 0; ms < RESERVATION_TTL_MS; ms += SLOW_RESERVATION_MS) {
        await pause(clock, timing?.retryMs ?? SLOW_RESERVATION_MS, options.signal);
        if (timing !== undefined || (result.by !== null && speed.isSlow(result.by))) break;
      }
    }
    return undefined;
  }

  #isLate({ sinceMs }: ProposeOptions): boolean {
    return this.#deps.clock.now() >= sinceMs + WRITE_TIMEOUT_MS;
  }

  /** The quota was checked before the vote, so this applies the higher limit of relayed versions. */
  async #store({ version, content }: Proposal): Promise<void> {
    const contents = new Map(version.pin !== null && content ? [[version.pin, content]] : []);
    const [admission] = await this.#deps.store.add([version], () => 'others', contents);
    if (admission?.state === 'refused') throw undecidedError(version, admission.reason);
    if (admission?.state !== 'added' && admission?.state !== 'known') throw undecidedError(version);
  }

  #push({ version, content }: Proposal): void {
    void this.#deps.pusher.push(version, content, () => {});
  }

  /** Completes the ballots that are still undecided. @returns false if one remains. */
  async #completeAll(ballots: readonly OpenBallot[], signal: AbortSignal): Promise<boolean> {
    const { voter, isEnabled, clock, log } = this.#deps;
    let isDone = true;
    for (const { at, seq } of ballots) {
      if (signal.aborted || !isEnabled()) return false;
      try {
        const proposal = await voter.undecided(at, seq);
        if (proposal === undefined) continue;
        const options = { isReplicated: true, signal, sinceMs: clock.now() };
        const voters = await unlessAborted(signal, this.propose(proposal, options));
        if (voters !== undefined) this.#push(proposal);
        isDone &&= (await voter.undecided(at, seq)) === undefined;
      } catch (thrown) {
        log.debug({ at, error: errorText(thrown) }, 'failed to complete a conditional write');
        isDone = false;
      }
    }
    return isDone;
  }
}

const diskNote = (cause: unknown): string =>
  cause instanceof BzzzError && cause.code === 'DISK_FAILED'
    ? ` by a disk error on this host (${cause.why ?? cause.message})`
    : '';

const undecidedError = ({ at }: Claim, cause?: unknown): BzzzError =>
  new BzzzError('NO_QUORUM', `the outcome of the write to ${at} is unknown`, {
    why: `the vote was interrupted${diskNote(cause)}, and the voters may still complete the write`,
    hint: `to get the final result, repeat the write with the same idempotency key, which ${REQUEST_OPTION} sets`,
  });

const competitorError = ({ at, seq }: Claim, writer: PeerId | null): BzzzError =>
  new BzzzError('NO_QUORUM', `cannot write to ${at}`, {
    why: `${writer ?? 'another host'} has reserved the next version, and has not finished its write`,
    hint: 'try again in a moment',
    details: { newest: seq - 1, ...(writer && { writer }) },
  });

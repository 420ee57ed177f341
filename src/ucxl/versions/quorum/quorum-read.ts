/**
 * Quorum reads of one address, as in ABD: fetches the heads that a majority has. Consistent reads
 * use it, and so do quorum writes, which must be numbered above every earlier one.
 *
 * A write is acknowledged by a majority of the members, but a conditional write by a majority of
 * the voters, so a read tries to reach both. After a change of the roster, a majority may not be
 * enough (roster/quorums.ts).
 *
 * Requests are hedged. A read asks only the peers that completed the previous one, and turns to
 * the others if one of those fails, or takes several times as long as recent reads did.
 *
 * Concurrent reads share one round to the quorum, as with etcd's ReadIndex. An address leaves the
 * round if a peer lists a version that is missing here, so that its backfill delays no other.
 * @module
 */
import type { PeerId, VersionId } from '../../../base/brands.ts';
import { type BzzzError, errorText } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import {
  type Configurations,
  currentOf,
  isReadQuorum,
  notAhead,
  type Responders,
  type SyncStatus,
} from '../../../roster/quorums.ts';
import type { VersionStore } from '../store/store.ts';
import type { SyncDeps } from '../sync/sync-client.ts';
import type { ListResponse, WithStatus } from '../sync/wire.ts';
import { HeadRequests, type Heads } from './head-requests.ts';

export interface QuorumReaderDeps extends Pick<SyncDeps, 'clock' | 'log' | 'direct' | 'speed'> {
  /** Yields to the event loop. */
  readonly nextTurn: () => Promise<void>;
  readonly self: PeerId;
  readonly store: Pick<VersionStore, 'has' | 'hasAt'>;
  readonly roster: () => Configurations;
  readonly status: () => SyncStatus;
  /** See `CatchUp.backfillFrom`. */
  readonly backfill: (
    peer: PeerId,
    ids: readonly VersionId[],
    ms: number,
  ) => Promise<BzzzError | undefined>;
  /** Whether this host has completed its first syncs. */
  readonly hasCaughtUp: () => boolean;
  /** Whether this host started so recently that more peers are likely to connect. */
  readonly isConnecting: () => boolean;
}

/** The majorities whose versions of the address are now stored here. */
export interface Majorities {
  readonly ofMembers: boolean;
  readonly ofVoters: boolean;
}

export interface ReadResult extends Majorities {
  /** Returns the peers that listed a version among their heads. */
  holdersOf(id: VersionId): Responders;
  /** Set if a peer did not count because this host has no space for its versions. */
  readonly spaceError?: BzzzError | undefined;
}

/** The hosts that have responded, with what they sent. */
export interface Gathered<R> extends Majorities {
  /** Returns the peers whose responses pass a test. */
  respondersWith(test: (response: R) => boolean): Responders;
}

/**
 * The heads are enough to find the `latest` version. The `history` also has branches that end in a
 * copy of a retried write, and a peer must scan the address to list those.
 */
export type ReadScope = 'latest' | 'history';

interface Round {
  readonly requests: HeadRequests;
  /** By address, the reads that have not left the round. */
  readonly reads: Map<string, PromiseWithResolvers<ReadResult>>;
}

const TIMEOUT_MS = LIMITS.directRequestMs;
/** The delay before hedging, as a multiple of the average duration of a read, and its limits. */
const HEDGE = { factor: 3, minMs: 10, maxMs: 100 };
/** The weight of the latest read in that average. */
const SMOOTHING = 1 / 16;
const POLL_MS = 100;
/**
 * A host that has not caught up also waits this long for the peers beyond a majority. Its disk may
 * be an older copy, which no peer has told it yet.
 */
const STARTUP_WAIT_MS = 500;
/**
 * How long to wait for the voters if the caller needs only the members. The voters may know of a
 * conditional write, but one slow voter of two must not use up a client's timeout.
 */
const OPTIONAL_VOTERS_MS = 1_000;

export class QuorumReader {
  readonly #deps: QuorumReaderDeps;
  /** The round that new reads join, for each value of `votersWaitMs`. */
  readonly #open = new Map<number, Round>();
  /** Resolves when the open rounds start. They start together, so that their requests share a packet. */
  #starting: Promise<void> | undefined;
  #running = 0;
  /** The hosts that completed the last read. */
  #fastest: ReadonlySet<PeerId> = new Set();
  #averageMs = 0;

  constructor(deps: QuorumReaderDeps) {
    this.#deps = deps;
  }

  /** Resolves when both majorities have responded, when no more peers can, or after 5 s. */
  read(at: string, scope: ReadScope = 'latest'): Promise<ReadResult> {
    if (scope === 'latest') return this.#join(at, TIMEOUT_MS);
    const requests = new HeadRequests(this.#deps.direct);
    return this.#readAlone((peer) => requests.withCopies(peer, at));
  }

  /** Like `read`, for a caller that continues without a majority of the voters. */
  readMembers(at: string): Promise<ReadResult> {
    return this.#join(at, OPTIONAL_VOTERS_MS);
  }

  #join(at: string, votersWaitMs: number): Promise<ReadResult> {
    let round = this.#open.get(votersWaitMs);
    if (!round?.requests.add(at)) {
      round = { requests: new HeadRequests(this.#deps.direct), reads: new Map() };
      round.requests.add(at);
      this.#open.set(votersWaitMs, round);
      void this.#run(round, votersWaitMs);
    }
    return round.reads.getOrInsertComputed(at, () => Promise.withResolvers()).promise;
  }

  async #run({ requests, reads }: Round, votersWaitMs: number): Promise<void> {
    const { clock, nextTurn, store } = this.#deps;
    // A lone read does not wait. Reads that began together still share its round.
    this.#starting ??= (this.#running > 0 ? nextTurn() : Promise.resolve()).then(() => {
      this.#starting = undefined;
      // A response could lack a write that was acknowledged just before a later read began (A12).
      this.#open.clear();
    });
    await this.#starting;
    this.#running++;
    const startMs = clock.now();
    const fetch = async (peer: PeerId): Promise<ListResponse> => {
      const response = await requests.all(peer);
      for (const [at, { resolve }] of reads) {
        const ids = requests.headsIn(response, at);
        // After an error, the read of this address reports it.
        if (ids && (await store.hasAt(at, ids).catch(() => false))) continue;
        if (reads.delete(at))
          resolve(this.#readAlone((one) => requests.latest(one, at), votersWaitMs, startMs));
      }
      return response;
    };
    try {
      const { ofMembers, ofVoters, respondersWith } = await this.gather(
        (peer) => this.#unlessFailed(peer, fetch(peer)),
        votersWaitMs,
      );
      for (const [at, { resolve }] of reads) {
        const holdersOf = (id: VersionId) =>
          respondersWith((response) => requests.headsIn(response, at)?.includes(id) === true);
        resolve({ ofMembers, ofVoters, holdersOf });
      }
    } catch (thrown) {
      for (const { reject } of reads.values()) reject(thrown);
    }
    reads.clear();
    this.#running--;
  }

  /** Counts a quorum for one address. A peer counts once all of its heads are stored here. */
  async #readAlone(
    headsOf: (peer: PeerId) => Promise<Heads>,
    votersWaitMs?: number,
    startMs?: number,
  ): Promise<ReadResult> {
    const { store, backfill } = this.#deps;
    const spaceErrors: BzzzError[] = [];
    const fetch = async (peer: PeerId): Promise<Heads | undefined> => {
      const heads = await headsOf(peer);
      if (await hasAll(store, heads.ids)) return heads;
      const spaceError = await backfill(peer, heads.ids, TIMEOUT_MS);
      if (spaceError !== undefined) spaceErrors.push(spaceError);
      return (await hasAll(store, heads.ids)) ? heads : undefined;
    };
    const { respondersWith, ...reached } = await this.gather(
      (peer) => this.#unlessFailed(peer, fetch(peer)),
      votersWaitMs,
      startMs,
    );
    const holdersOf = (id: VersionId) => respondersWith(({ ids }) => ids.includes(id));
    return { ...reached, holdersOf, spaceError: spaceErrors[0] };
  }

  /**
   * Asks peers until both majorities have responded, no more peers can, or 5 s have passed.
   * @param fetch resolves to undefined if the peer does not count. It must not reject.
   */
  async gather<R extends WithStatus>(
    fetch: (peer: PeerId) => Promise<R | undefined>,
    votersWaitMs: number = TIMEOUT_MS,
    startMs: number = this.#deps.clock.now(),
  ): Promise<Gathered<R>> {
    const { self, roster, status, clock, direct, speed, hasCaughtUp, isConnecting } = this.#deps;
    const hedgeMs = Math.min(HEDGE.maxMs, Math.max(HEDGE.minMs, HEDGE.factor * this.#averageMs));
    const synced = new Map<PeerId, SyncStatus>();
    const responses = new Map<PeerId, R>();
    const respondersWith = (test: (response: R) => boolean): Responders => {
      const responders = new Map<PeerId, SyncStatus>();
      for (const [peer, one] of responses) if (test(one)) responders.set(peer, one.status);
      return responders;
    };
    const asked = new Set<PeerId>();
    const pending = new Set<PeerId>();
    let wake = (): void => {};
    const ask = async (peer: PeerId): Promise<void> => {
      if (asked.has(peer)) return;
      asked.add(peer);
      pending.add(peer);
      const response = await fetch(peer);
      if (response !== undefined) {
        synced.set(peer, response.status);
        responses.set(peer, response);
      }
      pending.delete(peer);
      wake();
    };
    const isNew = !hasCaughtUp();
    const isPrompt = (peer: PeerId): boolean => !speed.isSlow(peer);
    for (const peer of direct.connected())
      if (isNew || (this.#fastest.has(peer) && isPrompt(peer))) void ask(peer);
    for (;;) {
      const elapsedMs = clock.now() - startMs;
      const counted = notAhead(roster(), synced.set(self, status()));
      const reached = { ...this.#majoritiesIn(counted), respondersWith };
      if (reached.ofMembers && reached.ofVoters) {
        if (!isNew) {
          this.#fastest = new Set(counted.keys());
          this.#averageMs += SMOOTHING * (Math.min(elapsedMs, HEDGE.maxMs) - this.#averageMs);
        }
        if (!isNew || ![...pending].some(isPrompt) || elapsedMs >= STARTUP_WAIT_MS) return reached;
      }
      if (elapsedMs >= (reached.ofMembers ? votersWaitMs : TIMEOUT_MS)) return reached;
      if (pending.size === 0 || elapsedMs >= hedgeMs)
        for (const peer of direct.connected()) void ask(peer);
      // A peer that is ahead counts once this host has received the new roster entries.
      if (pending.size === 0 && counted.size === synced.size && !isConnecting()) return reached;
      const next = Promise.withResolvers<void>();
      wake = next.resolve;
      const cancel = clock.after(
        elapsedMs < hedgeMs ? Math.ceil(hedgeMs - elapsedMs) : POLL_MS,
        wake,
      );
      await next.promise;
      cancel();
    }
  }

  #majoritiesIn(responders: Responders): Majorities {
    const roster = this.#deps.roster();
    const { members } = currentOf(roster);
    const isMember = members.includes(this.#deps.self);
    return {
      ofMembers: isMember && isReadQuorum(roster, 'members', responders),
      ofVoters: isMember && (members.length < 2 || isReadQuorum(roster, 'voters', responders)),
    };
  }

  #unlessFailed<R>(peer: PeerId, response: Promise<R>): Promise<R | undefined> {
    return response.catch((thrown: unknown) => {
      const { log } = this.#deps;
      log.debug({ peer, error: errorText(thrown) }, 'failed to query host for its versions');
      return undefined;
    });
  }
}

export async function hasAll(
  store: Pick<VersionStore, 'has'>,
  ids: readonly VersionId[],
): Promise<boolean> {
  for (const id of ids) if (!(await store.has(id))) return false;
  return true;
}

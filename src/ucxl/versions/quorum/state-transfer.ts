/**
 * State transfer after a change of the roster. This host copies versions and ballots from other
 * members until it is *synced* up to the current epoch (roster/quorums.ts). A *learner*, which is
 * new or was restored, also copies the small contents.
 *
 * A source counts only if it had the new epoch before the copy began. Whatever it acknowledges
 * after that, the writer has to replicate under the new epoch.
 * @module
 */

import { backoff } from '../../../base/backoff.ts';
import type { PeerId } from '../../../base/brands.ts';
import { BzzzError, errorText } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { Listeners } from '../../../base/listeners.ts';
import { unlessAborted } from '../../../base/pause.ts';
import type { Cancel, Direct, Env } from '../../../base/ports.ts';
import { type PeerSpeed, slowLast } from '../../../base/slow-peers.ts';
import { Task } from '../../../base/task.ts';
import {
  type Configurations,
  coversEpochs,
  currentOf,
  epochOf,
  GROUPS,
  type Group,
  isAhead,
  isLearner,
  type LearnerProgress,
  type SyncStatus,
} from '../../../roster/quorums.ts';
import type { VersionAntiEntropy } from '../sync/anti-entropy.ts';
import type { SmallContentFetcher } from '../sync/content-fetcher.ts';
import { syncDisabled } from '../sync/sync-client.ts';
import { type BallotPage, type SyncReport, transferRpc, type WireBallot } from '../sync/wire.ts';
import type { SyncState } from './sync-state.ts';

export interface StateTransferDeps extends Pick<Env, 'clock' | 'log'> {
  readonly self: PeerId;
  readonly roster: () => Configurations;
  readonly syncState: SyncState;
  readonly direct: Pick<Direct, 'request' | 'handle' | 'connected'>;
  readonly speed: Pick<PeerSpeed, 'isSlow'>;
  readonly antiEntropy: Pick<VersionAntiEntropy, 'pullAll'>;
  readonly fetcher: Pick<SmallContentFetcher, 'fetchAllFrom'>;
  readonly ballots: {
    readonly count: () => number;
    readonly page: (after: string) => Promise<BallotPage>;
    readonly adopt: (from: PeerId, ballot: WireBallot) => Promise<void>;
  };
  /** The size of this host's versions and small contents. */
  readonly storedBytes: () => number;
  /** False while replication is turned off. */
  readonly isEnabled: () => boolean;
}

/** The first retry is soon, because a source often gets the new epoch just after this host. */
const RETRY_MS = { first: 25, last: 30_000 } as const;
/** These attempts take about three seconds, in which the other members normally connect. */
const QUIET_FAILURES = 8;
/** Limits the time for which one source can keep listing ballots. */
const BALLOTS_TIMEOUT_MS = 60_000;
/** In a larger cluster, the voters go first. The others then need only one of them as a source. */
const LARGE_CLUSTER = { members: 8, delayMs: 1_000 } as const;

/** Serves peers from construction on. Background work begins with `start`. */
export class StateTransfer {
  readonly #deps: StateTransferDeps;
  readonly #task: Task;
  readonly #listeners = new Listeners<void>();
  #totalBytes = 0;
  /** The highest epoch that a sync may be working on. */
  #lastEpoch = 0;
  #failures = 0;
  #problem: string | undefined;

  constructor(deps: StateTransferDeps) {
    this.#deps = deps;
    this.#task = new Task(deps.clock, async ({ signal, sleep, wait }) => {
      while (!signal.aborted) {
        if (this.#isDue && this.#mayWait && !(await sleep(LARGE_CLUSTER.delayMs))) return;
        await this.sync(signal).catch((thrown: unknown) => this.#failed(deps.self, thrown));
        const { first, last } = RETRY_MS;
        await wait(this.#isDue ? backoff(this.#failures++, first, last) : undefined);
      }
    });
    transferRpc.handle(deps.direct, async (_from, { after }) => {
      const report = { status: this.status, bytes: deps.storedBytes(), open: deps.ballots.count() };
      if (!deps.isEnabled()) return { ...report, isDisabled: true as const };
      return after === undefined ? report : { ...report, page: await deps.ballots.page(after) };
    });
  }

  start(): void {
    this.wake();
    this.#task.start();
  }

  stop(): Promise<void> {
    return this.#task.stop();
  }

  /** Call this when the roster has changed, a peer has connected, or the disk has recovered. */
  wake(): void {
    const { roster, syncState } = this.#deps;
    const [epoch, synced] = [epochOf(roster()), syncState.current];
    // A rollback of the roster has undone epochs, whose numbers will be used again.
    if (Math.max(this.#lastEpoch, synced.members, synced.voters) > epoch) {
      const [members, voters] = [Math.min(synced.members, epoch), Math.min(synced.voters, epoch)];
      this.#invalidate({ ...synced, members, voters });
    }
    this.#lastEpoch = epoch;
    this.#failures = 0;
    this.#task.wake();
  }

  /** Makes this host a learner, because its disk has turned out to be an older copy. */
  diskRolledBack(): void {
    this.#invalidate({ ...this.#deps.syncState.current, restored: true });
    this.#listeners.emit();
    this.wake();
  }

  #invalidate(synced: SyncState['current']): void {
    const { self, syncState } = this.#deps;
    // The store repeats the write with its next commit.
    syncState.invalidate(synced).catch((thrown: unknown) => this.#failed(self, thrown));
  }

  get status(): SyncStatus {
    return { ...this.#deps.syncState.current, epoch: epochOf(this.#deps.roster()) };
  }

  /**
   * Adds this host's status to a response. The synced epochs must not be newer than the data that
   * `work` reads, and the roster's epoch must not be older than the data that it writes.
   */
  async withStatus<T extends object>(work: () => Promise<T>): Promise<T & { status: SyncStatus }> {
    const synced = this.#deps.syncState.current;
    const response = await work();
    return { ...response, status: { ...synced, epoch: epochOf(this.#deps.roster()) } };
  }

  /** False while replication is turned off. */
  get isEnabled(): boolean {
    return this.#deps.isEnabled();
  }

  /** A host that does not replicate is no learner, because it will never catch up. */
  get isLearner(): boolean {
    const { roster, self, syncState, isEnabled } = this.#deps;
    return isEnabled() && isLearner(roster(), self, syncState.current);
  }

  /** Whether this host is a learner because it was restored. */
  get isRestoring(): boolean {
    return this.isEnabled && this.#deps.syncState.current.restored === true;
  }

  get progress(): LearnerProgress {
    const total = this.#totalBytes;
    return { done: Math.min(this.#deps.storedBytes(), total), total };
  }

  /** Why the sync does not finish, once that has lasted for a few attempts. */
  get problem(): string | undefined {
    return this.#failures >= QUIET_FAILURES ? this.#problem : undefined;
  }

  /** Calls `listener` when `isLearner` may have changed for another reason than a roster change. */
  onChange(listener: () => void): Cancel {
    return this.#listeners.add(listener);
  }

  get #isDue(): boolean {
    const { roster, self, syncState, isEnabled } = this.#deps;
    const [epoch, synced] = [epochOf(roster()), syncState.current];
    const isBehind = synced.restored === true || GROUPS.some((group) => synced[group] < epoch);
    return isBehind && isEnabled() && currentOf(roster()).members.includes(self);
  }

  get #mayWait(): boolean {
    const { members, voters } = currentOf(this.#deps.roster());
    const isNeededSoon = voters.includes(this.#deps.self) || this.isLearner;
    return members.length > LARGE_CLUSTER.members && !isNeededSoon;
  }

  /**
   * Makes one attempt to sync up to the current epoch. Each group advances by itself, so that the
   * voters can change while most of the other members are offline.
   * @throws DISK_FAILED.
   */
  async sync(signal: AbortSignal): Promise<void> {
    if (!this.#isDue) return;
    const { self, syncState, log } = this.#deps;
    const [roster, before, save] = [this.#deps.roster(), this.status, syncState.begin()];
    const { epoch, restored } = before;
    this.#lastEpoch = epoch;
    const wasLearner = this.isLearner;
    const sources = new Map<PeerId, SyncStatus>([[self, before]]);
    // A restored host has also lost its part of the current epoch's writes.
    const isCovered = (group: Group): boolean =>
      coversEpochs(roster, group, sources, restored ? epoch + 1 : epoch);
    let problem = 'too few of the hosts that have the data are online';
    for (const peer of this.#sources()) {
      if (GROUPS.every(isCovered)) break;
      try {
        const status = await this.#copyVersions(peer, epoch, signal);
        // The missing entries may show that this host was a voter (backup/abstention.ts).
        if (restored && isAhead(roster, status))
          throw new BzzzError('BUSY', `${peer} has a newer roster than this host`);
        sources.set(peer, status);
        // Contents that do not fit are read from other hosts. A full store must not block new voters.
        if (wasLearner) await this.#deps.fetcher.fetchAllFrom(peer, signal);
      } catch (thrown) {
        if (signal.aborted) return;
        sources.delete(peer);
        problem = this.#failed(peer, thrown);
      }
    }
    const isComplete = GROUPS.every(isCovered);
    this.#problem = isComplete ? undefined : problem;
    const reached = (group: Group): number => (isCovered(group) ? epoch : before[group]);
    const hasAdvanced = !restored && GROUPS.some((group) => reached(group) > before[group]);
    if (!isComplete && !hasAdvanced) return;
    await save({ members: reached('members'), voters: reached('voters') });
    if (!wasLearner || this.isLearner) return;
    log.info({ epoch }, 'this host has copied the stored files, and is no longer a learner');
    this.#listeners.emit();
  }

  /** The connected members, voters first and slow ones last. Each retry starts with another one. */
  #sources(): readonly PeerId[] {
    const { voters } = currentOf(this.#deps.roster());
    const rank = (peer: PeerId): number => (voters.includes(peer) ? 0 : 1);
    const { direct, speed } = this.#deps;
    const peers = slowLast(
      direct.connected().toSorted((a, b) => rank(a) - rank(b)),
      speed,
    );
    const first = this.#failures % Math.max(1, peers.length);
    return [...peers.slice(first), ...peers.slice(0, first)];
  }

  #failed(peer: PeerId, thrown: unknown): string {
    const error = errorText(thrown);
    this.#deps.log.debug({ peer, error }, 'failed to copy the stored files');
    this.#problem = error;
    return error;
  }

  /**
   * Copies every version, ballot and small content that a member has now.
   * @throws if any is still missing here, because the member failed or this host has no space.
   */
  async copyFrom(peer: PeerId, signal: AbortSignal): Promise<void> {
    await this.#copyVersions(peer, 0, signal);
    if (await this.#deps.fetcher.fetchAllFrom(peer, signal)) return;
    throw new BzzzError('TOO_LARGE', 'this host has no space for the content of some files', {
      hint: 'free disk space, or raise the setting storage.capacity',
    });
  }

  /** @returns the peer's status before the copy. */
  async #copyVersions(peer: PeerId, epoch: number, signal: AbortSignal): Promise<SyncStatus> {
    const { antiEntropy } = this.#deps;
    const report = await unlessAborted(signal, this.#reportOf(peer));
    if (report.isDisabled) throw new BzzzError('BUSY', `the sync backend of ${peer} is local`);
    if (report.status.epoch < epoch)
      throw new BzzzError('BUSY', `${peer} has not received roster epoch ${epoch} yet`);
    this.#totalBytes = Math.max(this.#totalBytes, report.bytes);
    let isWhole = await antiEntropy.pullAll(peer, signal);
    if (report.open > 0) {
      await this.#copyBallots(peer, signal);
      // The peer has deleted the ballots of the versions that it stored in the meantime.
      isWhole = await antiEntropy.pullAll(peer, signal);
    }
    // A damaged copy proves as little as a restored one.
    return isWhole ? report.status : { epoch, members: 0, voters: 0, restored: true };
  }

  async #copyBallots(peer: PeerId, signal: AbortSignal): Promise<void> {
    const { direct, ballots, clock } = this.#deps;
    const endMs = clock.now() + BALLOTS_TIMEOUT_MS;
    for (let after = ''; clock.now() < endMs;) {
      const { page } = await unlessAborted(signal, transferRpc.call(direct, peer, { after }));
      if (page === undefined) throw syncDisabled();
      for (const ballot of page.ballots) await ballots.adopt(peer, ballot);
      if (page.next === undefined) return;
      after = page.next;
    }
    throw new BzzzError('TIMEOUT', `timed out copying the conditional writes of ${peer}`);
  }

  #reportOf(peer: PeerId): Promise<SyncReport> {
    return transferRpc.call(this.#deps.direct, peer, {}, LIMITS.directRequestMs);
  }

  /**
   * Whether a member is synced for the voters up to this host's epoch. True if that cannot happen,
   * because either host does not replicate.
   */
  async isSynced(peer: PeerId): Promise<boolean> {
    const { self, roster, isEnabled, log } = this.#deps;
    if (!isEnabled()) return true;
    try {
      const report = peer === self ? { status: this.status } : await this.#reportOf(peer);
      if ('isDisabled' in report) return true;
      return report.status.restored !== true && report.status.voters >= epochOf(roster());
    } catch (thrown) {
      log.debug({ peer, error: errorText(thrown) }, 'failed to ask whether a host has caught up');
      return false;
    }
  }
}

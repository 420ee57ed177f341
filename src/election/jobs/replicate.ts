/**
 * Replicates snapshots of the leader's table of background jobs to the voters. A snapshot consists
 * of chunks of jobs and a signed manifest that lists them. It is committed once a majority of the
 * current voters has stored it. Replication to the other voters continues in the background.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import { toHex } from '../../base/bytes.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { pause } from '../../base/pause.ts';
import type { Env } from '../../base/ports.ts';
import { tally } from '../../roster/tally.ts';
import type { Requester } from './calls.ts';
import type { Snapshot } from './snapshot.ts';
import { CHUNKS_PER_FRAME, jobRpc } from './wire.ts';

export interface ReplicatorDeps extends Pick<Env, 'clock' | 'log'> {
  readonly voters: () => readonly PeerId[];
  readonly direct: Requester;

  /** Delay between attempts to reach a voter, in ms. */
  readonly retryMs: number;
  /** Aborts at the end of the term. */
  readonly signal: AbortSignal;
}

interface Waiter {
  readonly version: number;
  readonly resolve: () => void;
  readonly reject: (error: BzzzError) => void;
}

/**
 * Replication progress of one voter: the latest version and the chunks that it has acknowledged.
 */
interface VoterProgress {
  version: number;
  chunks: ReadonlySet<string>;
  busy: boolean;
}

/**
 * A voter that still lacks chunks after this many requests for one snapshot is treated as faulty.
 */
const MAX_ROUNDS = 1_024;

/** The leader creates one replicator per term. */
export class JobReplicator {
  readonly #deps: ReplicatorDeps;
  readonly #progress = new Map<PeerId, VoterProgress>();
  #waiters: Waiter[] = [];
  #latest: Snapshot | undefined;
  #failure: BzzzError | undefined;

  constructor(deps: ReplicatorDeps) {
    this.#deps = deps;
    deps.signal.addEventListener('abort', () => this.#fail(leadershipLost()), { once: true });
    if (deps.signal.aborted) this.#failure = leadershipLost();
  }

  /**
   * Resolves once a majority has stored this snapshot or a later one of the same term.
   * @throws STALE_TERM if a voter knows a newer leader; LEADERSHIP_LOST if the term has ended.
   */
  commit(snapshot: Snapshot): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    this.#latest = snapshot;
    const version = snapshot.signed.manifest.stateVersion;
    const committed = new Promise<void>((resolve, reject) => {
      this.#waiters.push({ version, resolve, reject });
    });
    this.sync();
    return committed;
  }

  /**
   * Sends the latest snapshot to all current voters that lack it. Call it when the voters change.
   */
  sync(): void {
    for (const peer of this.#deps.voters()) void this.#replicateTo(peer);
    this.#settle();
  }

  /** Whether a majority of the current voters has the latest snapshot. */
  get isReplicated(): boolean {
    return this.#latest !== undefined && this.#isCommitted(versionOf(this.#latest));
  }

  #isCommitted(version: number): boolean {
    const hasVersion = (peer: PeerId): boolean =>
      (this.#progress.get(peer)?.version ?? -1) >= version;
    return tally(this.#deps.voters(), hasVersion) === 'won';
  }

  #settle(): void {
    const waiting = this.#waiters;
    this.#waiters = waiting.filter((waiter) => !this.#isCommitted(waiter.version));
    for (const waiter of waiting) if (!this.#waiters.includes(waiter)) waiter.resolve();
  }

  #fail(error: BzzzError): void {
    this.#failure ??= error;
    for (const waiter of this.#waiters.splice(0)) waiter.reject(this.#failure);
  }

  #progressOf(peer: PeerId): VoterProgress {
    const known = this.#progress.get(peer);
    if (known !== undefined) return known;
    const progress: VoterProgress = { version: -1, chunks: new Set(), busy: false };
    this.#progress.set(peer, progress);
    return progress;
  }

  /** Sends snapshots until the voter is up to date. At most one such loop runs per voter. */
  async #replicateTo(peer: PeerId): Promise<void> {
    const progress = this.#progressOf(peer);
    if (progress.busy) return;
    progress.busy = true;
    const { signal, clock, retryMs, voters, log } = this.#deps;
    while (!signal.aborted && this.#failure === undefined && voters().includes(peer)) {
      const snapshot = this.#latest;
      if (snapshot === undefined || progress.version >= versionOf(snapshot)) break;
      try {
        await this.#push(peer, progress, snapshot);
        this.#settle();
      } catch (thrown) {
        const error = toBzzzError(thrown);
        if (error.code === 'STALE_TERM') {
          this.#fail(error);
          break;
        }
        log.debug({ peer, err: error }, 'failed to replicate the job table to voter');
        await pause(clock, retryMs, signal);
      }
    }
    progress.busy = false;
  }

  async #push(peer: PeerId, progress: VoterProgress, { signed, chunks }: Snapshot): Promise<void> {
    const { manifest, bytes } = signed;
    let missing = manifest.chunks.map(toHex).filter((name) => !progress.chunks.has(name));
    for (let round = 0; round < MAX_ROUNDS; round++) {
      const bodies = missing.slice(0, CHUNKS_PER_FRAME).flatMap((name) => chunks.get(name) ?? []);
      const request = { v: 1, term: manifest.term, manifest: bytes, chunks: bodies } as const;
      const response = await jobRpc.store.call(this.#deps.direct, peer, request);
      missing = response.missing.map(toHex);
      if (missing.length === 0) {
        progress.version = manifest.stateVersion;
        progress.chunks = new Set(manifest.chunks.map(toHex));
        return;
      }
    }
    throw new BzzzError(
      'BAD_MESSAGE',
      `invalid response from ${peer} while replicating the job table`,
    );
  }
}

const versionOf = ({ signed }: Snapshot): number => signed.manifest.stateVersion;

export const leadershipLost = (): BzzzError =>
  new BzzzError('LEADERSHIP_LOST', 'this host is no longer the leader', {
    hint: 'submit the job again with the same ID, because it may already have been accepted',
  });

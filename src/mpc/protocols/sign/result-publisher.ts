/**
 * Publishes signing results (records of finished signatures) in the DHT in the background, after
 * the client has its response.
 *
 * Only the result's author, the host that made it, writes all replicas. It collects its results in
 * a *pack*, which is replicated as one record. Results that no pack takes are published as single
 * records, in batches that share disk writes and requests. While the author is busy signing it
 * pauses between those batches, unless its queue is filling up.
 *
 * Every other host that has the result is called a witness. After a few seconds, a witness stores a
 * local replica unless the author's replica has arrived. If the author disconnects, it may have
 * lost its latest results, so the witness publishes them. One request can have several results, and
 * readers choose the first in a fixed order. A witness therefore also publishes a result that sorts
 * before those already stored.
 * @module
 */
import { BoundedMap } from '../../../base/bounded-map.ts';
import type { PeerId } from '../../../base/brands.ts';
import { errorText, toBzzzError } from '../../../base/errors.ts';
import { KeyQueue } from '../../../base/key-queue.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { Clock, Logger } from '../../../base/ports.ts';
import { Timer } from '../../../base/task.ts';
import { BATCH_RECORDS } from '../../../dht/kad/replica-batches.ts';
import { refusalOf } from '../../../dht/rules.ts';
import type { RecordsPort, ResultToPublish as Result } from '../../runtime/ports.ts';
import { replacesAll } from './machine/result.ts';

/** A short delay that lets the client's response go out first. */
const PUBLISH_DELAY_MS = 15;
/** The shortest time between two packs, unless they are full. */
const PACK_INTERVAL_MS = 500;
/** This host counts as signing while sessions run, and for this long after a result. */
const SIGNING_MS = 500;
/** The minimum and maximum pause between batches while this host is signing. */
const PAUSE_MS = [200, 3_000] as const;
/** The pause is this multiple of the last batch's duration, so slower machines pause longer. */
const PAUSE_FACTOR = 30;
/** How long a witness waits for the author's replica. On an idle network it arrives much sooner. */
const WITNESS_MS = 3_000;
/** A witness handles the results that become due within this time together. */
const WITNESS_BATCH_MS = 1_000;
/**
 * When this many results are queued, further results go directly to the DHT store, which has its
 * own bounded queue for replication.
 */
export const MAX_BACKLOG = 1_024;
/**
 * Above this many queued results, the author stops pausing and keeps up with signing. With a longer
 * queue, results would leave the cache of `openResult` and have to be verified again.
 */
export const URGENT_BACKLOG = 384;
/** Covers the time that a result waits in its author's queue, and the time to detect a failure. */
const RECENT_MS = 60_000;
/** The delay before a result is published again after a disk error. */
const RETRY_MS = 30_000;

interface Witnessed {
  readonly result: Result;
  readonly at: number;
}

/** `busy` returns true while sessions are running. */
export interface PublisherDeps {
  readonly records: RecordsPort;
  readonly clock: Clock;
  readonly log: Logger;
  readonly busy: () => boolean;
  /**
   * Called when results need no further attempt: the store has accepted them or has no capacity for
   * them.
   */
  readonly done: (results: readonly Result[]) => Promise<void>;
}

/** Failures are only logged, because the DHT store retries by itself. */
export class ResultPublisher {
  readonly #deps: PublisherDeps;
  /** This host's results for the next pack. */
  readonly #packing: Result[] = [];
  #packedAt = Number.NEGATIVE_INFINITY;
  readonly #packTimer: Timer;
  /** The results that wait to be published as single records. */
  readonly #waiting: Result[] = [];
  readonly #watched: Witnessed[] = [];
  /** The latest witnessed results, oldest first. An author's queue is normally no longer. */
  #recent: Witnessed[] = [];
  /** When each peer last disconnected. Its last results may be processed after that. */
  readonly #disconnectedAt = new BoundedMap<PeerId, number>(LIMITS.rosterMembers);
  /** Orders the results at one address, so that each is compared with those before it. */
  readonly #addresses = new KeyQueue();
  #publishing = false;
  #newest = Number.NEGATIVE_INFINITY;
  readonly #pause: Timer;
  readonly #keepTimer: Timer;
  readonly #failed: Result[] = [];
  readonly #retryTimer: Timer;
  #closed = false;

  constructor(deps: PublisherDeps) {
    this.#deps = deps;
    this.#packTimer = new Timer(deps.clock);
    this.#pause = new Timer(deps.clock);
    this.#retryTimer = new Timer(deps.clock);
    this.#keepTimer = new Timer(deps.clock);
  }

  get timers(): number {
    const timers = [this.#packTimer, this.#pause, this.#keepTimer, this.#retryTimer];
    return timers.filter((timer) => timer.isPending).length;
  }

  /** Publishes a result that this host signed. */
  author(result: Result): void {
    const { records, clock } = this.#deps;
    if (this.#packing.length === 0) {
      if (this.#closed || !records.packs.isAvailable()) {
        this.#enqueue(result);
        return;
      }
      const waitMs = Math.max(PUBLISH_DELAY_MS, this.#packedAt + PACK_INTERVAL_MS - clock.now());
      this.#packTimer.set(waitMs, () => void this.#pack());
    }
    if (this.#packing.push(result) === LIMITS.packedResults) void this.#pack();
  }

  /**
   * Publishes the results that were left when the daemon last stopped. That includes witnessed
   * ones, because their authors may have failed meanwhile.
   */
  async resume(results: readonly Result[]): Promise<void> {
    for (const result of await this.#unlessPacked('missing', results)) this.#enqueue(result);
  }

  async #pack(): Promise<void> {
    this.#packTimer.clear();
    this.#packedAt = this.#deps.clock.now();
    const singles = await this.#unlessPacked('publish', this.#packing.splice(0));
    for (const result of singles) this.#enqueue(result);
  }

  /** Reports the results that are in a pack after `step` as done, and returns the others. */
  async #unlessPacked(
    step: 'publish' | 'missing',
    results: readonly Result[],
  ): Promise<Iterable<Result>> {
    const { records, done, log } = this.#deps;
    try {
      const others = new Set(await records.packs[step](results));
      await done(results.filter((result) => !others.has(result)));
      return others;
    } catch (error) {
      log.warn({ error: errorText(error) }, 'failed to pack signatures; using single records');
      return results;
    }
  }

  /** Publishes a result as a single record. */
  #enqueue(result: Result): void {
    if (this.#waiting.length >= MAX_BACKLOG) {
      void this.#publish(result, 'publish');
      return;
    }
    this.#waiting.push(result);
    this.#newest = this.#deps.clock.now();
    if (this.#waiting.length === URGENT_BACKLOG + 1) this.#pause.clear();
    this.#arm(PUBLISH_DELAY_MS);
  }

  /** Backs up a result that another host signed and is expected to publish. */
  witness(result: Result): void {
    const at = this.#deps.clock.now();
    if (at - (this.#disconnectedAt.get(result.author) ?? Number.NEGATIVE_INFINITY) < WITNESS_MS) {
      this.#enqueue(result);
      return;
    }
    const witnessed = { result, at };
    this.#recent.push(witnessed);
    if (this.#recent.length > URGENT_BACKLOG) this.#recent.shift();
    this.#watched.push(witnessed);
    if (!this.#keepTimer.isPending) this.#keepTimer.set(WITNESS_MS, () => void this.#keepDue());
  }

  /**
   * Publishes a peer's recent results, once. After a power failure on that peer, this host may have
   * the only copy, and the other holders would sign the request again.
   */
  onDisconnected(peer: PeerId): void {
    const now = this.#deps.clock.now();
    this.#disconnectedAt.set(peer, now);
    const since = now - RECENT_MS;
    const orphans = this.#recent.filter(({ result, at }) => result.author === peer && at > since);
    this.#recent = this.#recent.filter(({ result }) => result.author !== peer);
    for (const { result } of orphans) this.#enqueue(result);
  }

  /** Stores the queued results locally without waiting for the network. Called at shutdown. */
  async flush(): Promise<void> {
    this.#packTimer.clear();
    const waiting = [...this.#waiting.splice(0), ...this.#packing.splice(0)];
    await Promise.all(waiting.map((result) => this.#publish(result, 'publish')));
  }

  close(): void {
    this.#closed = true;
    this.#packTimer.clear();
    this.#pause.clear();
    this.#keepTimer.clear();
    this.#retryTimer.clear();
    this.#watched.length = 0;
  }

  #arm(ms: number): void {
    if (this.#publishing || this.#pause.isPending || this.#closed) return;
    if (this.#waiting.length === 0) return;
    this.#pause.set(ms, () => {
      const batch = this.#waiting.splice(0, BATCH_RECORDS);
      const { clock, busy } = this.#deps;
      const started = clock.now();
      this.#publishing = true;
      void this.#publishAll(batch, 'complete').then(() => {
        this.#publishing = false;
        const now = clock.now();
        const signing = busy() || now - this.#newest < SIGNING_MS;
        const mayPause = signing && this.#waiting.length <= URGENT_BACKLOG;
        this.#arm(mayPause ? pauseAfter(now - started) : 0);
      });
    });
  }

  /** Stores a local replica of each witnessed result whose author has had time to publish it. */
  async #keepDue(): Promise<void> {
    const since = this.#deps.clock.now() - WITNESS_MS;
    const count = this.#watched.findLastIndex(({ at }) => at <= since + WITNESS_BATCH_MS) + 1;
    const due = this.#watched.splice(0, count).map(({ result }) => result);
    const [next] = this.#watched;
    if (next !== undefined) this.#keepTimer.set(next.at - since, () => void this.#keepDue());
    while (due.length > 0 && !this.#closed) {
      const singles = [
        ...(await this.#unlessPacked('missing', due.splice(0, LIMITS.packedResults))),
      ];
      while (singles.length > 0 && !this.#closed)
        await this.#publishAll(singles.splice(0, BATCH_RECORDS), 'keep');
    }
  }

  async #publishAll(batch: readonly Result[], how: 'complete' | 'keep'): Promise<void> {
    const publish = (result: Result): Promise<void> =>
      this.#addresses.run(result.address, () => this.#publish(result, how));
    await Promise.all(batch.map(publish));
  }

  async #publish(result: Result, how: 'complete' | 'keep' | 'publish'): Promise<void> {
    const { address, record } = result;
    const { records, done } = this.#deps;
    try {
      // The argument 'witness' makes `publish` write locally and replicate in the background. The
      // author uses this mode too, when its queue is full and at shutdown.
      if (how === 'publish') await records.publish(address, record, 'witness');
      else if (how === 'complete') await records.complete(address, record);
      else await this.#keep(result);
      await done([result]);
    } catch (error) {
      this.#deps.log.warn({ error: errorText(error) }, 'failed to publish signature; retrying');
      // A full store keeps only newer results. Give up on this result, or it would be retried and
      // rejected after every restart.
      if (refusalOf(error) === 'quota') await done([result]);
      else if (toBzzzError(error).code === 'DISK_FAILED') this.#retryLater(result);
    }
  }

  /** A result that does not fit stays in the outbox, and is published after the next start. */
  #retryLater(result: Result): void {
    if (this.#closed || this.#failed.length >= MAX_BACKLOG) return;
    this.#failed.push(result);
    if (this.#retryTimer.isPending) return;
    this.#retryTimer.set(RETRY_MS, () => {
      for (const one of this.#failed.splice(0)) this.#enqueue(one);
    });
  }

  /**
   * Stores a local replica, and publishes the result if it sorts before those already stored. The
   * author may have crashed before publishing. Hosts that have this result would then choose it,
   * while all other hosts would choose a different result.
   */
  async #keep({ address, record }: Result): Promise<void> {
    const { records } = this.#deps;
    const existing = await records.keep(address, record);
    if (existing.length === 0 || !replacesAll(record, existing)) return;
    await records.publish(address, record, 'witness');
  }
}

const pauseAfter = (spentMs: number): number =>
  Math.min(PAUSE_MS[1], Math.max(PAUSE_MS[0], PAUSE_FACTOR * spentMs));

/**
 * Fetches missing contents from peers, as in Bitswap. Every host stores the small contents (up to
 * 32 KiB) of all versions, and its want-list has those that it still lacks.
 *
 * After each sync of versions with a peer, the fetcher asks that peer for the most urgent wants,
 * which is enough to catch up after a short outage. The rest is fetched in the background from all
 * peers.
 * @module
 */

import type { PeerId } from '../../../base/brands.ts';
import { contentPin } from '../../../base/codec.ts';
import type { DiskReserve } from '../../../base/disk-reserve.ts';
import { BzzzError, errorText } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { pause, unlessAborted } from '../../../base/pause.ts';
import type { Cancel } from '../../../base/ports.ts';
import { progressDeadline } from '../../../base/progress-deadline.ts';
import { slowLast } from '../../../base/slow-peers.ts';
import { fanOut } from '../../../dht/kad/fan-out.ts';
import type { FetchedContent } from '../../version-reader.ts';
import type { Purges } from '../erase/purges.ts';
import type { ContentStore } from '../store/content-store.ts';
import type { Want, WantList } from '../store/want-list.ts';
import { type SyncDeps, VersionSyncClient } from './sync-client.ts';
import { MAX_WANTS } from './wire.ts';

export interface ContentFetcherDeps extends SyncDeps {
  readonly contents: ContentStore;
  readonly wantList: WantList;
  readonly purges?: Pick<Purges, 'settleContents'>;
  readonly reserve?: Pick<DiskReserve, 'refusal'> | undefined;
}

/** Pause between background batches, which lets other work go first. */
const BATCH_PAUSE_MS = 20;
/** Idle timeout for one peer to deliver one batch. */
const PEER_TIMEOUT_MS = 60_000;
/**
 * Delays before retrying contents that no peer had. The short delay applies if a peer did not
 * respond.
 */
const LONG_RETRY_MS = 3_600_000;
const SHORT_RETRY_MS = 60_000;
/** Timeout and concurrency for a content that a client is waiting for. */
const READ_TIMEOUT_MS = 5_000;
const READ_CONCURRENCY = 3;

/** Fetches missing contents in the background between `start` and `stop`. */
export class SmallContentFetcher {
  readonly #deps: ContentFetcherDeps;
  readonly #stop = new AbortController();
  #work: Promise<void> | undefined;
  #isStarted = false;
  #unsubscribe: Cancel | undefined;
  #retry: { readonly atMs: number; readonly cancel: Cancel } | undefined;
  #rotation = 0;

  constructor(deps: ContentFetcherDeps) {
    this.#deps = deps;
  }

  start(): void {
    this.#isStarted = true;
    // A peer that reconnects may have contents that no other peer had.
    this.#unsubscribe = this.#deps.direct.onPeer((_, live) => {
      if (live) this.#scheduleRetry(SHORT_RETRY_MS);
    });
    this.#scheduleRetry(SHORT_RETRY_MS);
  }

  async stop(): Promise<void> {
    this.#isStarted = false;
    this.#unsubscribe?.();
    this.#retry?.cancel();
    this.#stop.abort(new BzzzError('DRAINING', 'the daemon is shutting down'));
    await this.#work;
  }

  /**
   * Requests the most urgent wants from the peer just synced with, then starts the background
   * fetch.
   */
  async afterSync(client: VersionSyncClient): Promise<void> {
    const { wantList, log } = this.#deps;
    if (!this.#hasDiskRoom) return;
    try {
      await wantList.scan();
      const wants = await wantList.mostUrgent(MAX_WANTS);
      const notFound = await this.#fetchFrom(client, await this.#stillMissing(wants));
      const remaining = new Set(notFound);
      await wantList.remove(wants.filter((want) => !remaining.has(want)));
    } catch (thrown) {
      const error = errorText(thrown);
      log.debug({ peer: client.peer, error }, 'failed to fetch version content from host');
    }
    this.wake();
  }

  /** Starts the background fetch, unless it is running. */
  wake(): void {
    if (!this.#isStarted || this.#work !== undefined) return;
    this.#work = this.#run()
      .catch((thrown: unknown) => {
        // The storage layer reports disk failures itself.
        this.#deps.log.debug({ error: errorText(thrown) }, 'failed to fetch missing content');
        this.#scheduleRetry(SHORT_RETRY_MS);
      })
      .finally(() => {
        this.#work = undefined;
      });
  }

  /**
   * Fetches every missing content that a peer has.
   * @returns false if this host has no space for one of them.
   * @throws the errors of `VersionSyncClient.get`; DISK_FAILED.
   */
  async fetchAllFrom(peer: PeerId, signal: AbortSignal): Promise<boolean> {
    const { wantList, contents } = this.#deps;
    // The background fetch does most of the work, and spreads it over all peers.
    await unlessAborted(signal, this.#work ?? Promise.resolve());
    await wantList.scan();
    let hasFit = true;
    for await (const wants of wantList.batches(MAX_WANTS)) {
      const missing = await this.#stillMissing(wants);
      const left = await unlessAborted(signal, this.#fetchWithTimeout(peer, missing));
      const unfit = left.filter(({ by }) => !this.#hasDiskRoom || !contents.hasCapacity(by));
      hasFit &&= !(await this.#hasAny(peer, unfit, signal));
    }
    return hasFit;
  }

  async #hasAny(peer: PeerId, wants: readonly Want[], signal: AbortSignal): Promise<boolean> {
    const client = new VersionSyncClient(this.#deps, peer, signal);
    const pins = wants.map(({ pin }) => pin);
    for (let at = 0; at < pins.length;) {
      const { contents, done } = await client.get({ ids: [], pins: pins.slice(at) });
      if (contents.some((bytes) => pins.includes(contentPin(bytes)))) return true;
      at += done;
    }
    return false;
  }

  /** Call when the disk has room again. */
  retryNow(): void {
    this.#scheduleRetry(0);
  }

  get #hasDiskRoom(): boolean {
    return this.#deps.reserve?.refusal('replica', 2 * LIMITS.contentBytes) === undefined;
  }

  #scheduleRetry(ms: number): void {
    const { clock, wantList } = this.#deps;
    const atMs = clock.now() + ms;
    if (!this.#isStarted || (this.#retry?.atMs ?? Number.POSITIVE_INFINITY) <= atMs) return;
    this.#retry?.cancel();
    const cancel = clock.after(ms, () => {
      this.#retry = undefined;
      wantList.retryDeferred().then(
        () => this.wake(),
        () => this.#scheduleRetry(SHORT_RETRY_MS),
      );
    });
    this.#retry = { atMs, cancel };
  }

  async #run(): Promise<void> {
    const { wantList, syncPeers, speed, clock } = this.#deps;
    const { signal } = this.#stop;
    while (!signal.aborted && this.#hasDiskRoom) {
      await wantList.scan();
      const wants = await wantList.mostUrgent(MAX_WANTS);
      const peers = syncPeers();
      if (wants.length === 0 || peers.length === 0) return;
      let notFound = await this.#stillMissing(wants);
      let failures = 0;
      // Rotate the first peer to spread the load.
      const first = this.#rotation++ % peers.length;
      for (const peer of slowLast([...peers.slice(first), ...peers.slice(0, first)], speed)) {
        if (notFound.length === 0) break;
        try {
          notFound = await this.#fetchWithTimeout(peer, notFound);
        } catch {
          // The peer may still have the contents, so retry soon.
          failures++;
        }
      }
      if (signal.aborted) return;
      await wantList.remove(wants, new Set(notFound));
      if (notFound.length > 0) this.#scheduleRetry(failures > 0 ? SHORT_RETRY_MS : LONG_RETRY_MS);
      await pause(clock, BATCH_PAUSE_MS, signal);
    }
  }

  /** Filters out wants whose content has since arrived, or is no longer needed. */
  async #stillMissing(wants: readonly Want[]): Promise<readonly Want[]> {
    const { contents, purges } = this.#deps;
    // The versions that just arrived may have purged a content, or made it live again.
    if (purges !== undefined) await purges.settleContents(wants.map(({ pin }) => pin));
    const isResolved = async ({ pin }: Want): Promise<boolean> =>
      (await contents.refuses(pin)) ||
      (await contents.has(pin)) ||
      (await contents.tombstone(pin)) !== undefined;
    const resolved = await Promise.all(wants.map(isResolved));
    return wants.filter((_, i) => resolved[i] === false);
  }

  async #fetchWithTimeout(peer: PeerId, wants: readonly Want[]): Promise<readonly Want[]> {
    const limit = progressDeadline(
      this.#deps.clock,
      { idleMs: PEER_TIMEOUT_MS },
      this.#stop.signal,
    );
    try {
      const client = new VersionSyncClient(this.#deps, peer, limit.signal);
      return await this.#fetchFrom(client, wants, limit.advance);
    } finally {
      limit.end();
    }
  }

  /**
   * @returns the wants that the peer does not have, or that exceed their author's storage quota.
   */
  async #fetchFrom(
    client: VersionSyncClient,
    wants: readonly Want[],
    onReceived?: (bytes: number) => void,
  ): Promise<readonly Want[]> {
    const { contents } = this.#deps;
    const wanted = wants.filter(({ by }) => contents.hasCapacity(by));
    const authors = new Map(wanted.map(({ pin, by }) => [pin, by]));
    const pins = [...authors.keys()];
    const found = new Set<string>();
    for (let at = 0; at < pins.length && this.#hasDiskRoom;) {
      const response = await client.get({ ids: [], pins: pins.slice(at, at + MAX_WANTS) });
      const { overQuota } = await contents.put(response.contents, authors, 'replica');
      for (const bytes of response.contents) {
        const pin = contentPin(bytes);
        if (authors.has(pin) && !found.has(pin)) onReceived?.(bytes.length);
        found.add(pin);
      }
      for (const pin of overQuota) found.delete(pin);
      at += response.done;
    }
    return wants.filter(({ pin }) => !found.has(pin));
  }

  /**
   * Fetches up to `MAX_WANTS` contents without storing them.
   * @param failed peers to skip. Those that fail now are added.
   * @returns the contents that were found, by pin.
   */
  async findAll(
    pins: ReadonlySet<string>,
    failed: Set<PeerId>,
    signal: AbortSignal,
  ): Promise<ReadonlyMap<string, Uint8Array>> {
    const { clock, log, syncPeers, speed } = this.#deps;
    const found = new Map<string, Uint8Array>();
    for (const peer of slowLast(syncPeers(), speed)) {
      const wanted = [...pins].filter((pin) => !found.has(pin));
      if (wanted.length === 0 || failed.has(peer)) continue;
      const limit = progressDeadline(clock, { idleMs: PEER_TIMEOUT_MS }, signal);
      try {
        const client = new VersionSyncClient(this.#deps, peer, limit.signal);
        for (let at = 0; at < wanted.length;) {
          const response = await client.get({ ids: [], pins: wanted.slice(at) });
          for (const bytes of response.contents) {
            const pin = contentPin(bytes);
            if (!pins.has(pin) || found.has(pin) || bytes.length > LIMITS.contentBytes) continue;
            found.set(pin, bytes);
            limit.advance(bytes.length);
          }
          at += response.done;
        }
      } catch (thrown) {
        signal.throwIfAborted();
        log.debug({ peer, error: errorText(thrown) }, 'failed to fetch version content from host');
        failed.add(peer);
      } finally {
        limit.end();
      }
    }
    return found;
  }

  /** Fetches one content for a waiting client, from whichever peer has it. */
  async find(pin: string): Promise<FetchedContent> {
    const { clock, syncPeers, speed } = this.#deps;
    const peers = slowLast(syncPeers(), speed);
    const responses = await fanOut<Uint8Array | undefined>({
      peers,
      width: READ_CONCURRENCY,
      timeoutMs: READ_TIMEOUT_MS,
      graceMs: 0,
      clock,
      signal: this.#stop.signal,
      stragglers: 'abort',
      onError: () => {},
      request: async (peer, signal) => {
        const response = await new VersionSyncClient(this.#deps, peer, signal).get({
          ids: [],
          pins: [pin],
        });
        return response.contents.find((bytes) => contentPin(bytes) === pin);
      },
      counts: () => false,
      decide: (all) => ([...all.values()].some((bytes) => bytes !== undefined) ? 'done' : 'more'),
    });
    for (const [peer, bytes] of responses) if (bytes !== undefined) return [peer, bytes];
    return responses.size === peers.length ? 'absent' : 'unknown';
  }
}

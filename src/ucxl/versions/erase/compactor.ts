/**
 * Drops and deletes the versions that floors cover (store/drops.ts), in the background and in
 * batches of a bounded size.
 * @module
 */
import type { DiskReserve } from '../../../base/disk-reserve.ts';
import { errorText } from '../../../base/errors.ts';
import { CHECK_DISK } from '../../../base/hints.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { Env } from '../../../base/ports.ts';
import { SerialQueue } from '../../../base/serial-queue.ts';
import { Task } from '../../../base/task.ts';
import type { ContentStore } from '../store/content-store.ts';
import { NEARLY_FULL } from '../store/quota.ts';
import type { VersionStore } from '../store/store.ts';
import type { Version } from '../store/version.ts';
import type { Purges } from './purges.ts';

/** Large contents. Only the host that uploaded one may unpin it, which lets all hosts delete it. */
interface LargeContents {
  /** Whether this host has a statement that keeps the content. */
  readonly isWanted: (pin: string) => boolean;
  readonly unpin: (pin: string) => Promise<unknown>;
  /** Whether an upload is in progress. Its pin is not known until it ends, so it could be any. */
  readonly isStoring: () => boolean;
}

export interface CompactorDeps extends Pick<Env, 'clock' | 'log'> {
  readonly store: VersionStore;
  readonly contents: Pick<ContentStore, 'usage' | 'isForVersions' | 'setForVersions'>;
  readonly purges: Pick<Purges, 'beforeDrop' | 'beforeDelete'>;
  readonly large: LargeContents;
  readonly reserve?: Pick<DiskReserve, 'prepareDeletion'> | undefined;
  /** Yields to the event loop. */
  readonly nextTurn: () => Promise<void>;
}

/** How long a dropped version waits for its deletion. It outlasts a client's retries. */
const GRACE_MS = 60_000;
/** The most dropped versions that wait. */
const MAX_WAITING = 16_384;
/** Lets the drops of several writes share a commit. */
const DROP_DELAY_MS = 200;
/** The same for deletions. */
const DELETE_DELAY_MS = 5_000;
const RETRY_MS = 5_000;
const BATCH_SIZE = 256;
/** Bounds how long a write waits for room. */
const HURRIED_BATCHES = 8;

interface Progress {
  readonly hasMore: boolean;
  /** Whether a snapshot or an upload has held back some of the step's work. */
  readonly isHeldBack: boolean;
}

/** Works in the background between `start` and `stop`. */
export class Compactor {
  readonly #deps: CompactorDeps;
  readonly #task: Task;
  readonly #steps = new SerialQueue();

  constructor(deps: CompactorDeps) {
    this.#deps = deps;
    const { clock, log, store, reserve } = deps;
    this.#task = new Task(clock, async ({ signal, sleep, wait }) => {
      while (await sleep(DROP_DELAY_MS)) {
        try {
          await store.indexed(signal);
          while (!signal.aborted && (await this.#step(this.#graceMs)).hasMore);
          const { oldestMs = Infinity, isHeld } = store.drops;
          const dueInMs = Math.max(0, oldestMs + GRACE_MS - clock.now());
          await wait(isHeld ? undefined : dueInMs + DELETE_DELAY_MS);
        } catch (thrown) {
          const fields = { error: errorText(thrown), hint: CHECK_DISK };
          log.warn(fields, 'failed to drop old versions; retrying');
          if (await sleep(RETRY_MS)) await reserve?.prepareDeletion();
        }
      }
    });
    store.drops.changes.add(() => this.#task.wake());
  }

  start(): void {
    this.#task.start();
  }

  async stop(): Promise<void> {
    await this.#task.stop();
    await this.#steps.idle();
  }

  /**
   * Drops and deletes now, without the grace period.
   * @returns false if a snapshot or an upload has held back some of the work.
   * @throws DISK_FAILED.
   */
  async flush(): Promise<boolean> {
    await this.#deps.store.indexed();
    for (let isComplete = true; ;) {
      const { hasMore, isHeldBack } = await this.#step(0);
      isComplete &&= !isHeldBack;
      if (!hasMore) return isComplete;
    }
  }

  /**
   * Does some of the background work now, for a write that needs room.
   * @throws DISK_FAILED.
   */
  async hurry(): Promise<void> {
    for (let n = 0; n < HURRIED_BATCHES && (await this.#step(this.#graceMs)).hasMore; n++);
  }

  /** Only contents wait for their deletion, so a lack of room for records does not shorten the wait. */
  get #graceMs(): number {
    return this.#deps.contents.usage.part >= NEARLY_FULL ? 0 : GRACE_MS;
  }

  #step(graceMs: number): Promise<Progress> {
    const { store, purges, clock, nextTurn } = this.#deps;
    const { drops } = store;
    return this.#steps.run(async () => {
      if (drops.isHeld) return { hasMore: false, isHeldBack: true };
      const batch = drops.hasDue ? await drops.nextBatch(BATCH_SIZE) : undefined;
      if (batch?.versions.length) await purges.beforeDrop(batch.versions);
      const isDropped = (await batch?.commit()) ?? true;
      const expired = await drops.expired(clock.now() - graceMs, MAX_WAITING, 2 * BATCH_SIZE);
      const deleted: Version[] = [];
      for (const version of expired)
        if (await this.#release(version)) deleted.push(version);
        else drops.postpone(version);
      if (deleted.length > 0) await purges.beforeDelete(deleted);
      const isDeleted = deleted.length === 0 || (await drops.delete(deleted));
      await nextTurn();
      return {
        hasMore: batch?.isFull === true || deleted.length === 2 * BATCH_SIZE,
        isHeldBack: !isDropped || !isDeleted || deleted.length < expired.length,
      };
    });
  }

  /**
   * Unpins the large content of a dropped version, if nothing else needs it.
   * @returns false if that must wait.
   */
  async #release(version: Version): Promise<boolean> {
    const { store, contents, large } = this.#deps;
    const { pin, size } = version;
    if (!store.drops.isLastWithContent(version)) return true;
    // Small content that parses as a block list is stored as blocks too.
    if (pin === null || (size <= LIMITS.contentBytes && !large.isWanted(pin))) return true;
    if (large.isStoring()) return false;
    if (!(await contents.isForVersions(pin)) || (await store.isReferenced(pin))) return true;
    // An upload of the same bytes may have started in the meantime.
    if (large.isStoring() || store.drops.isHeld) return false;
    if (large.isWanted(pin)) await large.unpin(pin);
    await contents.setForVersions(pin, false);
    return true;
  }
}

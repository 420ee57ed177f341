/**
 * Group commit for LevelDB: the writes of one turn of the event loop, and those that arrive during
 * a commit, are merged into one commit. A write never fails because of another write in its group.
 *
 * Handing a write to LevelDB's thread costs more than the write itself, especially on a busy
 * machine. One signature causes six writes on each host, most of them at the same time.
 * @module
 */
import { systemCode } from '../base/errors.ts';
import type { WriteOptions } from '../base/ports.ts';
import type { Database } from './reopen-after-failure.ts';
import { WriteBacklog } from './write-backlog.ts';
import { WriteWatchdog } from './write-watchdog.ts';

/** Within a group, the last change to a key wins. */
type Change =
  | { readonly type: 'put'; readonly key: string; readonly value: Uint8Array }
  | { readonly type: 'del'; readonly key: string };

interface Options {
  readonly sync?: boolean;
}

interface Request {
  readonly changes: readonly Change[];
  readonly options: WriteOptions;
  readonly done: () => void;
  readonly failed: (error: unknown) => void;
}

/** Commits writes in groups, in arrival order. */
class GroupCommitter {
  readonly #commit: (changes: readonly Change[], options: Options) => Promise<void>;
  readonly #watchdog: WriteWatchdog;
  readonly #backlog = new WriteBacklog();
  /**
   * The writes with `retry` that a hung disk has refused. They are newer than the pending writes,
   * whereas the backlog is older, so they cannot share it.
   */
  readonly #deferred = new WriteBacklog();
  #pending: Request[] = [];
  #sync = false;
  #running: Promise<void> | undefined;
  /** Ends the wait for more writes, if there is one. */
  #endWait: (() => void) | undefined;

  constructor(
    commit: (changes: readonly Change[], options: Options) => Promise<void>,
    watchdog: WriteWatchdog,
  ) {
    this.#commit = commit;
    this.#watchdog = watchdog;
  }

  /** Resolves when the changes are in the database and, with `sync`, fsynced. */
  write(changes: readonly Change[], options: WriteOptions): Promise<void> {
    const { sync = false, immediate = false } = options;
    const refusal = this.#running && this.#watchdog.refusal();
    if (refusal !== undefined) {
      if (options.retry) this.#deferred.add(changes, sync);
      return Promise.reject(refusal);
    }
    this.#queueDeferred();
    return new Promise((done, failed) => {
      this.#pending.push({ changes, options, done, failed });
      this.#sync ||= sync;
      this.#running ??= this.#run(immediate);
      if (immediate) this.#endWait?.();
    });
  }

  /** Resolves when no write is pending, after one more attempt to write the backlog. */
  async idle(): Promise<void> {
    await this.#running;
    // The callers of these writes have already received an error.
    if (this.#backlog.changes.size > 0) await this.write([], {}).catch(() => {});
  }

  async #run(immediate: boolean): Promise<void> {
    for (let waits = !immediate; this.#pending.length > 0; waits = true) {
      // The writes that one event causes arrive over several microtasks. Wait for all of them, or a
      // caller would wait for two commits.
      if (waits) await this.#waitForMore();
      const group = this.#pending;
      const options = { sync: this.#sync };
      this.#pending = [];
      this.#sync = false;
      await this.#write(group, options);
      this.#queueDeferred();
    }
    this.#running = undefined;
  }

  #queueDeferred(): void {
    if (this.#deferred.changes.size === 0) return;
    const changes = [...this.#deferred.changes.values()];
    this.#deferred.clear();
    // The callers have already received an error. After a failure, the backlog keeps the changes.
    this.#pending.push({ changes, options: { retry: true, sync: true }, done() {}, failed() {} });
    this.#sync = true;
  }

  #waitForMore(): Promise<void> {
    return new Promise((resolve) => {
      this.#endWait = resolve;
      setImmediate(resolve);
    });
  }

  async #write(group: readonly Request[], options: Options): Promise<void> {
    const last = new Map<string, Change>(this.#backlog.changes);
    const hasBacklog = last.size > 0;
    for (const { changes } of group) for (const change of changes) last.set(change.key, change);
    try {
      const commit = this.#commit([...last.values()], hasBacklog ? { sync: true } : options);
      await this.#watchdog.track(commit);
    } catch (error) {
      if (group.length === 1) {
        for (const request of group) this.#fail(request, error);
        return;
      }
      // A single write may have caused the failure, so retry each write separately.
      for (const request of group) await this.#write([request], options);
      return;
    }
    if (hasBacklog) this.#backlog.clear();
    for (const { done } of group) done();
  }

  #fail({ changes, options: { retry, sync = false }, failed }: Request, error: unknown): void {
    // An invalid write in the backlog would fail every later commit.
    if (retry && !systemCode(error).startsWith('LEVEL_INVALID')) this.#backlog.add(changes, sync);
    failed(error);
  }
}

/**
 * Patches `db.put`, `db.del` and `db.batch` to use group commit.
 * @returns a function that waits until no write is pending.
 */
export function commitInGroups(db: Database, watchdog = new WriteWatchdog()): () => Promise<void> {
  const batch = db.batch.bind(db) as (changes: Change[], options: Options) => Promise<void>;
  const committer = new GroupCommitter(
    (changes, options) => batch([...changes], options),
    watchdog,
  );
  db.put = ((key: string, value: Uint8Array, options: WriteOptions = {}) =>
    committer.write([{ type: 'put', key, value }], options)) as Database['put'];
  db.del = ((key: string, options: WriteOptions = {}) =>
    committer.write([{ type: 'del', key }], options)) as Database['del'];
  db.batch = ((changes: readonly Change[], options: WriteOptions = {}) =>
    committer.write(changes, options)) as unknown as Database['batch'];
  return () => committer.idle();
}

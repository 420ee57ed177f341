/**
 * Erases revoked contents (purges.ts) from this host, in rounds. A round deletes every copy, has the
 * database rewrite the files that held them, and only then records the contents as erased. After a
 * crash or a failure, the next round therefore repeats the work.
 *
 * Large content is replicated before its version is written, so a write of revoked bytes is
 * *protected* from erasure until its version has had time to make them live again.
 * @module
 */

import { backoff } from '../../../base/backoff.ts';
import type { DiskReserve } from '../../../base/disk-reserve.ts';
import { errorText } from '../../../base/errors.ts';
import { CHECK_DISK } from '../../../base/hints.ts';
import { unlessAborted } from '../../../base/pause.ts';
import type { Cancel, Env } from '../../../base/ports.ts';
import { SerialQueue } from '../../../base/serial-queue.ts';
import { Task } from '../../../base/task.ts';
import type { ContentStore } from '../store/content-store.ts';
import type { Purges, Revoked } from './purges.ts';

/** The places besides the small content store in which a host can have a content. */
export interface OtherCopies {
  /** @throws DISK_FAILED. */
  delete(pin: string): Promise<void>;
  /**
   * Removes all traces of deleted contents from caches and from the files on disk.
   * @param contents `all` if it is unknown which were deleted.
   * @throws DISK_FAILED.
   */
  sweep(contents: readonly Revoked[] | 'all'): Promise<void>;
}

export interface EraserDeps extends Pick<Env, 'clock' | 'log'> {
  readonly purges: Purges;
  readonly contents: Pick<ContentStore, 'drop'>;
  readonly copies: OtherCopies;
  /** Deletes all versions that floors cover, without their grace period. */
  readonly flush?: () => Promise<boolean>;
  readonly reserve?: Pick<DiskReserve, 'prepareDeletion' | 'onRecovered'> | undefined;
}

/** Contents that are deleted together, so that they share their database commits. */
const BATCH_SIZE = 128;
const RETRY_MS = { first: 1_000, max: 30_000 } as const;
/** How long a replica that another host has sent may wait for its version. */
const REPLICA_GRACE_MS = 600_000;

/** Erases in the background between `start` and `stop`. */
export class Eraser {
  readonly #deps: EraserDeps;
  readonly #task: Task;
  /** Keeps a write from starting while its content is being deleted. */
  readonly #deletions = new SerialQueue();
  /** The number of running writes of each content. */
  readonly #writes = new Map<string, number>();
  /** The timers that end the protection of replicas. */
  readonly #replicas = new Map<string, Cancel>();

  constructor(deps: EraserDeps) {
    this.#deps = deps;
    this.#task = new Task(deps.clock, async ({ signal, sleep, wait }) => {
      for (let failures = 0; !signal.aborted;) {
        try {
          if (failures > 0) await deps.reserve?.prepareDeletion();
          const isDone = await this.#round(signal);
          failures = 0;
          await wait(isDone ? undefined : RETRY_MS.first);
        } catch (thrown) {
          if (signal.aborted) return;
          const fields = { error: errorText(thrown), hint: CHECK_DISK };
          deps.log.warn(fields, 'failed to erase purged content; retrying');
          // A purge or a recovered disk ends the second wait.
          await sleep(RETRY_MS.first);
          if (failures > 0) await wait(backoff(failures, RETRY_MS.first, RETRY_MS.max));
          failures++;
        }
      }
    });
    deps.purges.changes.add(() => this.#task.wake());
    deps.reserve?.onRecovered(() => this.#task.wake());
  }

  start(): void {
    this.#task.start();
  }

  async stop(): Promise<void> {
    for (const cancel of this.#replicas.values()) cancel();
    await this.#task.stop();
  }

  /**
   * Protects the content of a local write.
   * @returns a function to call when the write has ended.
   * @throws DISK_FAILED.
   */
  async protectWrite(pin: string): Promise<() => void> {
    const { purges } = this.#deps;
    const end = (): void => {
      const left = (this.#writes.get(pin) ?? 1) - 1;
      if (left === 0) this.#writes.delete(pin);
      else this.#writes.set(pin, left);
      if (!purges.isIdle) this.#task.wake();
    };
    this.#writes.set(pin, (this.#writes.get(pin) ?? 0) + 1);
    try {
      if (!(await purges.isRevoked(pin))) return end;
      await purges.expectCopy(pin);
    } catch (thrown) {
      end();
      throw thrown;
    }
    await this.#deletions.idle();
    return end;
  }

  /**
   * Protects a replica of revoked content, which another host says that it is writing again.
   * @throws DISK_FAILED.
   */
  async protectReplica(pin: string): Promise<void> {
    const { clock, purges } = this.#deps;
    if (!this.#replicas.has(pin)) {
      const end = (): void => {
        this.#replicas.delete(pin);
        this.#task.wake();
      };
      this.#replicas.set(pin, clock.after(REPLICA_GRACE_MS, end));
    }
    await purges.expectCopy(pin);
  }

  /** @returns false if dropped versions could not be deleted yet. */
  async #round(signal: AbortSignal): Promise<boolean> {
    const { purges, copies, reserve, flush } = this.#deps;
    // A long history takes minutes, and must not delay a shutdown.
    await unlessAborted(signal, purges.settle());
    for await (const page of purges.unerased()) {
      const deleted: Revoked[] = [];
      for (let at = 0; at < page.length && !signal.aborted; at += BATCH_SIZE) {
        await reserve?.prepareDeletion();
        deleted.push(
          ...(await this.#deletions.run(() => this.#delete(page.slice(at, at + BATCH_SIZE)))),
        );
      }
      if (signal.aborted) return true;
      if (deleted.length === 0) continue;
      await copies.sweep(deleted);
      await purges.markErased(deleted);
    }
    return purges.sweepDropped(async () => {
      if ((await flush?.()) === false) return false;
      await copies.sweep('all');
      return true;
    });
  }

  /** @returns the contents of which every copy was deleted. The others must stay for now. */
  async #delete(batch: readonly Revoked[]): Promise<readonly Revoked[]> {
    const { contents, copies } = this.#deps;
    const kept = new Set<string>();
    await contents.drop(
      batch.map(({ pin }) => pin),
      undefined,
      (pin) => {
        if (!this.#isDue(pin)) kept.add(pin);
        return kept.has(pin);
      },
    );
    const dropped = batch.filter(({ pin }) => !kept.has(pin) && this.#isDue(pin));
    // Even after a failure, a write must not start until the other deletions have ended.
    for (const result of await Promise.allSettled(dropped.map(({ pin }) => copies.delete(pin)))) {
      if (result.status === 'rejected') throw result.reason;
    }
    return dropped;
  }

  #isDue(pin: string): boolean {
    return this.#deps.purges.mayErase(pin) && !this.#writes.has(pin) && !this.#replicas.has(pin);
  }
}

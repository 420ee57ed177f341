/**
 * A write-behind buffer for the failed writes that have the option `retry`. The next commit includes
 * them, so no later write reaches the disk before them.
 * @module
 */
import type { KeyValueOp } from '../base/ports.ts';

/** Synced writes may use twice as much, so that routine rows cannot crowd out a revocation. */
export const BACKLOG_BYTES = 2 * 1_048_576;

const sizeOf = (change: KeyValueOp | undefined): number =>
  change === undefined ? 0 : change.key.length + (change.type === 'put' ? change.value.length : 0);

export class WriteBacklog {
  readonly #changes = new Map<string, KeyValueOp>();
  #bytes = 0;

  /** The last change to each key. */
  get changes(): ReadonlyMap<string, KeyValueOp> {
    return this.#changes;
  }

  /** Keeps all changes of a write, or none if they do not fit. */
  add(changes: readonly KeyValueOp[], isSynced: boolean): void {
    const last = new Map(changes.map((change) => [change.key, change]));
    let bytes = this.#bytes;
    for (const [key, change] of last) bytes += sizeOf(change) - sizeOf(this.#changes.get(key));
    if (bytes > Math.max(this.#bytes, isSynced ? 2 * BACKLOG_BYTES : BACKLOG_BYTES)) return;
    for (const [key, change] of last) this.#changes.set(key, change);
    this.#bytes = bytes;
  }

  clear(): void {
    this.#changes.clear();
    this.#bytes = 0;
  }
}

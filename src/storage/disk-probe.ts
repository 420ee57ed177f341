/**
 * Looks at the disk of the data directory. A disk that hangs or has become read-only reports
 * nothing by itself, and an idle node would notice it with the next signature. So a small row is
 * written now and then.
 * @module
 */
import { utf8Bytes } from '../base/bytes.ts';
import type { Clock } from '../base/ports.ts';
import type { Store } from './store.ts';

const KEY = 'probe';
/** Rare, because memory cards wear out. */
const EVERY_MS = 30_000;
/** While the disk is in trouble, so that the node is soon ready again. */
const URGENT_MS = 2_000;

/** Times in ms. */
export interface DiskState {
  /** Infinite until it was read. */
  readonly freeBytes: number;
  /** How long the present write has been waiting; 0 when there is none. */
  readonly waitingMs: number;
  /** Duration of the last two writes, newest first. */
  readonly lastMs: readonly number[];
}

/** The caller calls {@link tick} about once a second. */
export class DiskProbe {
  readonly #store: Pick<Store, 'root' | 'freeBytes'>;
  readonly #clock: Clock;
  #lastMs: readonly number[] = [];
  #freeBytes = Number.POSITIVE_INFINITY;
  #isReading = false;
  #writingSince: number | undefined;
  #wroteAt = Number.NEGATIVE_INFINITY;

  constructor(store: Pick<Store, 'root' | 'freeBytes'>, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  get state(): DiskState {
    const since = this.#writingSince;
    return {
      freeBytes: this.#freeBytes,
      waitingMs: since === undefined ? 0 : this.#clock.now() - since,
      lastMs: this.#lastMs,
    };
  }

  /** Reads the free space, and writes if it is time. */
  tick(isUrgent: boolean): void {
    void this.#readRoom();
    const idleMs = this.#clock.now() - this.#wroteAt;
    if (this.#writingSince !== undefined || idleMs < (isUrgent ? URGENT_MS : EVERY_MS)) return;
    void this.#write();
  }

  async #readRoom(): Promise<void> {
    // On a disk that hangs, each call would take one of this process's few threads.
    if (this.#isReading) return;
    this.#isReading = true;
    try {
      this.#freeBytes = await this.#store.freeBytes();
    } catch {
      // The folder cannot be read: then the next write fails, and the store says why.
    } finally {
      this.#isReading = false;
    }
  }

  async #write(): Promise<void> {
    const since = this.#clock.now();
    this.#writingSince = since;
    try {
      const row = utf8Bytes(String(this.#clock.wallMs()));
      await this.#store.root.sub('fitness').put(KEY, row, { sync: true });
      this.#lastMs = [this.#clock.now() - since, ...this.#lastMs].slice(0, 2);
    } catch {
      // The store keeps the reason, and gives it as its `refusal`.
    } finally {
      this.#writingSince = undefined;
      this.#wroteAt = this.#clock.now();
    }
  }
}

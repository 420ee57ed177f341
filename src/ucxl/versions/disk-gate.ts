/**
 * Decides which versions and small contents a nearly full disk still accepts. A purge frees space,
 * so its marker always passes, and so do the earlier versions without which it cannot be stored.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import type { DiskReserve } from '../../base/disk-reserve.ts';
import type { BzzzError } from '../../base/errors.ts';
import { chargeOf } from './content-store.ts';
import type { Version } from './version.ts';

/** Whether a client's request is waiting for a version, or it arrives in the background. */
export type Demand = 'request' | 'replication';

interface Verdict {
  readonly refusal: BzzzError | undefined;
  readonly isContentDeclined: boolean;
}

/** The approximate size of a version's index rows. */
const INDEX_BYTES = 1_024;
/** An evicted address is added again when its marker arrives again. */
const MAX_ADDRESSES = 16_384;

export class DiskGate {
  /** The number of versions refused so far. */
  declined = 0;
  /** Increases whenever a refused version may have become acceptable. */
  generation = 0;
  readonly #reserve: DiskReserve | undefined;
  /** The number of the highest marker seen, by address. */
  readonly #markers = new BoundedMap<string, number>(MAX_ADDRESSES);
  /** The purges for which this host is about to write a marker. */
  readonly #ownPurges = new Set<{ readonly at: string }>();

  /** @param reserve without it, everything passes. */
  constructor(reserve: DiskReserve | undefined) {
    this.#reserve = reserve;
    reserve?.onRecovered(() => this.generation++);
  }

  noteMarker({ at, seq }: Version): void {
    if (seq <= (this.#markers.get(at) ?? 0)) return;
    this.#markers.set(at, seq);
    this.generation++;
  }

  /** Makes room for a purge, and lets the versions of its address pass while `work` runs. */
  async whilePurging<T>(at: string, work: () => Promise<T>): Promise<T> {
    const purge = { at };
    this.#ownPurges.add(purge);
    try {
      await this.#reserve?.prepareDeletion();
      return await work();
    } finally {
      this.#ownPurges.delete(purge);
    }
  }

  isForPurge({ at, seq, isPurge }: Version): boolean {
    if (seq < (this.#markers.get(at) ?? 0) + Number(isPurge === true)) return true;
    return this.#ownPurges.size > 0 && [...this.#ownPurges].some((purge) => purge.at === at);
  }

  /**
   * Counts the space of whatever passes. A requested version passes only with its content, because
   * the writer counts this host as a replica.
   */
  admit(version: Version, content: Uint8Array | undefined, demand: Demand): Verdict {
    const reserve = this.#reserve;
    const contentBytes = content === undefined ? 0 : chargeOf(content);
    const bytes = version.envelope.length + INDEX_BYTES;
    const isRequest = demand === 'request';
    if (isRequest && content !== undefined)
      return { refusal: reserve?.take('request', bytes + contentBytes), isContentDeclined: false };
    const use = isRequest ? 'request' : 'version';
    const refusal = this.isForPurge(version) ? undefined : reserve?.take(use, bytes);
    if (refusal !== undefined) this.declined++;
    return { refusal, isContentDeclined: reserve?.take('replica', contentBytes) !== undefined };
  }
}

/**
 * Decides which versions and small contents a nearly full disk still accepts. A purge frees space,
 * so its marker may use the reserve, and so may the earlier versions without which it cannot be
 * stored. A compaction record counts as a marker. Any member can sign markers, so each has an
 * allowance until the disk has room again.
 * @module
 */
import { BoundedMap } from '../../../base/bounded-map.ts';
import type { PeerId } from '../../../base/brands.ts';
import type { DiskReserve } from '../../../base/disk-reserve.ts';
import type { BzzzError } from '../../../base/errors.ts';
import { chargeOf } from './content-store.ts';
import type { Version } from './version.ts';

/** Whether a client's request is waiting for a version, or it arrives in the background. */
export type Demand = 'request' | 'replication';

interface Verdict {
  readonly refusal: BzzzError | undefined;
  readonly isContentDeclined: boolean;
  /** Call if the version was not added, so that repeated offers do not use up an allowance. */
  readonly refund?: () => void;
}

/** The approximate size of a version's index rows. */
const INDEX_BYTES = 1_024;
/** An evicted address is added again when its marker arrives again. */
const MAX_ADDRESSES = 16_384;
/** The part of the reserve that one member's purges may use: about 3,000 versions. */
const ALLOWANCE_BYTES = 4 * 1_048_576;

export class DiskGate {
  /** The number of versions refused so far. */
  declined = 0;
  /** Increases whenever a refused version may have become acceptable. */
  generation = 0;
  readonly #reserve: DiskReserve | undefined;
  /** The highest marker seen, by address. */
  readonly #markers = new BoundedMap<string, Pick<Version, 'seq' | 'author'>>(MAX_ADDRESSES);
  /** The used part of each allowance. */
  readonly #spent = new Map<PeerId, { bytes: number }>();
  /** The purges for which this host is about to write a marker. */
  readonly #ownPurges = new Set<{ readonly at: string }>();

  /** @param reserve without it, everything passes. */
  constructor(reserve: DiskReserve | undefined) {
    this.#reserve = reserve;
    reserve?.onRecovered(() => {
      this.generation++;
      if (reserve.refusal('version', INDEX_BYTES) === undefined) this.#spent.clear();
    });
  }

  noteMarker({ at, seq, author }: Version): void {
    if (seq <= (this.#markers.get(at)?.seq ?? 0) || !this.#hasAllowance(author)) return;
    this.#markers.set(at, { seq, author });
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

  isForPurge(version: Version): boolean {
    return this.#purgerOf(version) !== undefined || this.#isPurging(version);
  }

  /** The member whose marker this version is, or may precede. */
  #purgerOf({ at, seq, isPurge, isCompaction }: Version): PeerId | undefined {
    const marker = this.#markers.get(at);
    return marker && seq < marker.seq + Number(isPurge ?? isCompaction ?? false)
      ? marker.author
      : undefined;
  }

  #hasAllowance(member: PeerId): boolean {
    return (this.#spent.get(member)?.bytes ?? 0) < ALLOWANCE_BYTES;
  }

  #isPurging({ at }: Version): boolean {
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
    const refusal = this.#isPurging(version) ? undefined : reserve?.take(use, bytes);
    const isContentDeclined = reserve?.take('replica', contentBytes) !== undefined;
    if (refusal === undefined) return { refusal, isContentDeclined };
    const refund = this.#charge(version, bytes);
    if (refund !== undefined) return { refusal: undefined, isContentDeclined, refund };
    this.declined++;
    return { refusal, isContentDeclined };
  }

  /** @returns a function that undoes the charge, or undefined if no allowance covers the version. */
  #charge(version: Version, bytes: number): Verdict['refund'] {
    const purger = this.#purgerOf(version);
    if (purger === undefined || !this.#hasAllowance(purger)) return undefined;
    const spent = this.#spent.getOrInsertComputed(purger, () => ({ bytes: 0 }));
    spent.bytes += bytes;
    return () => {
      spent.bytes -= bytes;
    };
  }
}

/**
 * Selects the version records of a snapshot from the feed, this host's log of versions. It leaves out
 * those that a reader would reject, because one corrupt row must not make the whole snapshot, with its
 * keys, fail verification. It asks the store's indexes what it has exported, so its memory does not
 * grow with the history.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import type { ClusterId, VersionId } from '../../base/brands.ts';
import { isBadMessage } from '../../base/errors.ts';
import { mayLackParent } from '../../ucxl/versions/store/gaps.ts';
import { ifIntact, isCorruption } from '../../ucxl/versions/store/rows.ts';
import type { FeedEntry, VersionStore } from '../../ucxl/versions/store/store.ts';
import { openVersion, type Version } from '../../ucxl/versions/store/version.ts';
import type { FileItem } from './files.ts';

/** The versions whose small contents are fetched together. */
const BATCH_SIZE = 64;
const RECENT_VERSIONS = 8_192;

/** Covers the records that exist when it is created. None of them is dropped until it is disposed of. */
export class VersionExport implements Disposable {
  readonly #store: VersionStore;
  readonly #clusterId: ClusterId;
  readonly #end: number;
  readonly #hold: Disposable;
  /** The last versions that were exported, which are the likely parents of the next ones. */
  readonly #recent = new BoundedMap<VersionId, true>(RECENT_VERSIONS);
  /** The lowest number that was left out, by address. Any version from there on may be absent. */
  readonly #omitted = new Map<string, number>();
  /** The offset after the last record that `itemFor` has seen, and the number of those records. */
  #next = 0;
  #seen = 0;

  constructor(store: VersionStore, clusterId: ClusterId) {
    this.#store = store;
    this.#clusterId = clusterId;
    this.#end = store.end;
    this.#hold = store.drops.hold();
  }

  /** Yields the records. Pass each of them to `itemFor`, in this order. */
  async *batches(): AsyncGenerator<readonly FeedEntry[]> {
    const batch: FeedEntry[] = [];
    for await (const entry of this.#store.records(0, this.#end))
      if (batch.push(entry) === BATCH_SIZE) yield batch.splice(0);
    yield batch;
  }

  /** The number of records that were lost or could not be decoded. Valid after the last batch. */
  get unreadable(): number {
    const dropped = this.#store.end - this.#store.count;
    return Math.max(0, this.#end - dropped - this.#seen);
  }

  /** Returns undefined if the record is corrupt, or lacks a parent that was not dropped. */
  async itemFor([version, n]: FeedEntry): Promise<FileItem | undefined> {
    const { id, at, seq } = version;
    const hasAllParents = !this.#store.hasFloors && this.#seen === n && this.#omitted.size === 0;
    const lacking = hasAllParents ? -1 : await this.#firstLackingParent(version);
    const item = this.#isIntact(version) ? await this.#withFloor(version, lacking) : undefined;
    if (item === undefined) this.#omitted.set(at, Math.min(seq, this.#omitted.get(at) ?? seq));
    else this.#recent.set(id, true);
    this.#next = n + 1;
    this.#seen++;
    return item;
  }

  /** Yields the readable versions that have this content, with their offsets. */
  async *references(pin: string, signal: AbortSignal): AsyncGenerator<FeedEntry> {
    await this.#store.indexed(signal);
    signal.throwIfAborted();
    for await (const n of this.#store.references(pin)) {
      if (n >= this.#end) return;
      const version = await this.#at(n);
      if (version !== undefined) yield [version, n];
    }
  }

  /** Whether a version has certainly been exported by now. */
  has([{ at, seq }, n]: FeedEntry): boolean {
    return n < this.#next && seq < (this.#omitted.get(at) ?? Number.POSITIVE_INFINITY);
  }

  [Symbol.dispose](): void {
    this.#hold[Symbol.dispose]();
  }

  /** Returns its index, or -1. A parent can also come after its child, if that followed a gap. */
  async #firstLackingParent({ parents }: Version): Promise<number> {
    for (const [i, id] of parents.entries()) {
      if (this.#recent.get(id) !== undefined) continue;
      const n = await this.#store.offsetOfVersion(id);
      const parent = n === undefined ? undefined : await this.#at(n);
      if (n === undefined || parent === undefined || !this.has([parent, n])) return i;
    }
    return -1;
  }

  /** Adds a record whose floor explains the lacking parents, unless the version's own floor does. */
  async #withFloor(version: Version, lacking: number): Promise<FileItem | undefined> {
    const item = { t: 'version', bytes: version.envelope } as const;
    if (lacking < 0 || mayLackParent(version.floor, version, lacking)) return item;
    if (!mayLackParent(await this.#store.floorOf(version.at), version, lacking)) return undefined;
    for await (const record of this.#statements(version)) {
      if (!mayLackParent(record.floor, version, lacking)) continue;
      // The floor of a later write would make a restored host drop the versions of this snapshot.
      const n = (await this.#store.offsetOfVersion(record.id)) ?? this.#end;
      if (n < this.#end && this.#isIntact(record)) return { ...item, floor: record.envelope };
    }
    return undefined;
  }

  /** Yields the records that may state a floor above a version's parents, the likeliest first. */
  async *#statements({ at, seq }: Version): AsyncGenerator<Version> {
    try {
      yield* await this.#store.statementsOf(at);
      yield* this.#store.versionsOf(at, seq);
    } catch (thrown) {
      if (!isCorruption(thrown)) throw thrown;
    }
  }

  #isIntact({ id, envelope }: Version): boolean {
    try {
      return openVersion(this.#clusterId, envelope).id === id;
    } catch (thrown) {
      if (isBadMessage(thrown)) return false;
      throw thrown;
    }
  }

  #at(n: number): Promise<Version | undefined> {
    return ifIntact(this.#store.at(n));
  }
}

/**
 * The state of purges on this host. A purge is a signed marker in the history of an address
 * (purge-rule.ts), so it travels with ordinary replication and is part of every snapshot. All rows
 * here are derived from the feed, the log of versions in arrival order.
 *
 * Contents are shared by hash (*pin*), so a content is *revoked* only while every version that
 * references it, at any address, is purged:
 *
 * | state | this host | next state |
 * | --- | --- | --- |
 * | live | stores and serves it | revoked, when its last version is purged |
 * | revoked | refuses to serve or accept it | erased, by eraser.ts; live |
 * | erased | the same, and has no copy | revoked, when a copy may have arrived; live |
 *
 * A new version that is not purged makes its content live again. Its writer supplies the bytes.
 *
 * The work has three stages, each of which reads its input from disk in pages: a *scan* of the feed
 * finds the addresses whose markers must be applied, applying them marks the purged versions, and a
 * *check* revokes their contents. A reader waits only for the addresses and contents that it needs.
 *
 * | key | value |
 * | --- | --- |
 * | `z` | the offset of the first version not yet scanned |
 * | `z/a/<address>` | the address has a marker: `cleanFrom`, 0 until it is applied, or empty if unknown |
 * | `z/v/<id>` | the offset of the marker that purged this version |
 * | `z/p/<pin>` | a revoked content |
 * | `z/t/<pin>` | empty; the content must be checked |
 * | `z/e/<pin>` | empty; the content must be erased |
 * | `z/s` | empty; the database's files must be rewritten, because a purge covers dropped versions |
 *
 * The rows of a version and of its content go away when the version is dropped and deleted.
 * @module
 */
import { z } from 'zod';
import type { VersionId } from '../../../base/brands.ts';
import { decode, encode, field } from '../../../base/codec.ts';
import { KeyQueue } from '../../../base/key-queue.ts';
import { LAST_INSTANT_MS, LIMITS } from '../../../base/limits.ts';
import { Listeners } from '../../../base/listeners.ts';
import type { KeyValueOp } from '../../../base/ports.ts';
import { SerialQueue } from '../../../base/serial-queue.ts';
import { parseSeries } from '../../parse.ts';
import type { Purged } from '../../version-reader.ts';
import type { ContentStore } from '../store/content-store.ts';
import { covers, firstKept } from '../store/floor.ts';
import { readNumber } from '../store/rows.ts';
import { readBatch, type VersionStore } from '../store/store.ts';
import { byRank, type Version } from '../store/version.ts';
import { applyMarkers } from './purge-rule.ts';
import {
  BATCH_SIZE,
  type HistoryDeps,
  inBatches,
  StoredHistory,
  type StoredVersion,
  versionAt,
} from './stored-history.ts';

export interface PurgesDeps extends HistoryDeps {
  readonly store: VersionStore;
  readonly contents: Pick<ContentStore, 'refuse' | 'has'>;
}

/** A content that is waiting for erasure. */
export interface Revoked {
  readonly pin: string;
  readonly isLarge: boolean;
}

/** What the purges at one address have covered, among its newest `MAX_SUMMARIZED` versions. */
export interface PurgeSummary {
  /** The highest-ranked marker, if there is one. */
  readonly marker: Pick<Version, 'id' | 'seq'> | undefined;
  /** The number of purged versions with content. */
  readonly purged: number;
  /** Whether another marker might purge more. */
  readonly hasRemaining: boolean;
  /** The contents of the purged versions. */
  readonly pins: ReadonlySet<string>;
  /** Whether the address has more versions. The other fields are then estimates. */
  readonly isTruncated: boolean;
}

/** An address with a marker. A version is *clean* if it descends from all its markers. */
interface MarkedAddress {
  /** All versions with this number or a higher one are clean, and so are their children. */
  cleanFrom: number;
  /** A clean version, by which writes are recognized as clean while `cleanFrom` is unknown. */
  tip?: VersionId | undefined;
  /** The lowest number that has made it dirty since they were last applied. 0 for a marker. */
  lowestNew: number;
}

/** `n` is the offset of one of its versions, and `timeMs` the latest time of those or their markers. */
const revocationRow = z.strictObject({ n: field.uint, timeMs: field.uint, isLarge: z.boolean() });
type Revocation = z.output<typeof revocationRow>;

const keys = {
  cursor: 'z',
  address: (at: string) => `z/a/${at}`,
  version: (id: VersionId) => `z/v/${id}`,
  revoked: (pin: string) => `z/p/${pin}`,
  unchecked: (pin: string) => `z/t/${pin}`,
  unerased: (pin: string) => `z/e/${pin}`,
  sweep: 'z/s',
} as const;
const nameIn = (key: string): string => key.slice(keys.address('').length);
const EMPTY = new Uint8Array();
const UNKNOWN = Number.POSITIVE_INFINITY;
const MAX_SUMMARIZED = 10_000;
/** The contents that share one rewrite of the database's files. */
const ERASURE_PAGE = 32_768;

const put = (key: string, value: Uint8Array = EMPTY): KeyValueOp => ({ type: 'put', key, value });
const del = (key: string): KeyValueOp => ({ type: 'del', key });
const isClean = ({ cleanFrom, tip }: MarkedAddress, id: VersionId, seq = 0): boolean =>
  id === tip || seq >= cleanFrom;

export class Purges {
  /** Emits when there is work for `settle` or for the eraser. */
  readonly changes = new Listeners<void>();
  readonly #deps: PurgesDeps;
  /** Serializes all changes of the rows. Long work takes one turn per batch. */
  readonly #queue = new SerialQueue();
  readonly #applying = new KeyQueue();
  readonly #settling = new SerialQueue();
  readonly #addresses = new Map<string, MarkedAddress>();
  /** The addresses whose markers must be applied. */
  readonly #dirty = new Set<string>();
  /** The contents of new clean versions, which the next scan makes live if they are revoked. */
  #newPins: string[] = [];
  /** The contents of the eraser's current page that no version or copy has arrived for. */
  #erasing = new Set<string>();
  /** False only if there is no such row. */
  #hasUnchecked = false;
  #hasUnerased = false;
  /** Counts the markers that need a rewrite of the database's files. */
  #sweepsDue = 0;
  /** The offset of the first version not yet scanned, in memory and as last persisted. */
  #next = 0;
  #stored = 0;
  #isScanning = false;
  /** Until the first scan, any address may have a marker, as after a restore or an upgrade. */
  #hasScanned = false;

  private constructor(deps: PurgesDeps) {
    this.#deps = deps;
  }

  /** @throws DISK_FAILED; BAD_MESSAGE for corrupt rows. */
  static async open(deps: PurgesDeps): Promise<Purges> {
    const purges = new Purges(deps);
    await purges.#load();
    deps.store.onAdded((version, n) => purges.#onAdded(version, n));
    const { store, contents } = deps;
    // A fetch can end after its version was deleted, and no later purge would find that content.
    // This runs inside commits, so a small content that is already stored must not cost a scan.
    const isUnused = async (pin: string): Promise<boolean> =>
      store.hasFloors &&
      store.isIndexed &&
      !(await contents.has(pin)) &&
      !(await store.isReferenced(pin));
    contents.refuse(async (pin) => (await purges.isRevoked(pin)) || isUnused(pin));
    return purges;
  }

  async #load(): Promise<void> {
    for await (const [key, row] of this.#deps.kv.entries(keys.address(''))) {
      const cleanFrom = row.length === 0 ? UNKNOWN : readNumber(row);
      this.#addresses.set(nameIn(key), { cleanFrom: cleanFrom || UNKNOWN, lowestNew: UNKNOWN });
      if (cleanFrom === 0) this.#dirty.add(nameIn(key));
    }
    this.#hasUnchecked = await this.#hasAny(keys.unchecked(''));
    this.#hasUnerased = await this.#hasAny(keys.unerased(''));
    this.#sweepsDue = Number(await this.#has(keys.sweep));
    const cursor = readNumber((await this.#deps.kv.get(keys.cursor)) ?? encode(0));
    // A cursor beyond the end means that the feed lost its tail.
    this.#next = cursor > this.#deps.store.end ? 0 : cursor;
    this.#stored = this.#next;
    this.#hasScanned = this.#isScanned;
  }

  async #has(key: string): Promise<boolean> {
    return (await this.#deps.kv.get(key)) !== undefined;
  }

  async #hasAny(prefix: string): Promise<boolean> {
    for await (const _ of this.#deps.kv.entries(prefix)) return true;
    return false;
  }

  #onAdded(version: Version, n: number): void {
    const { at, pin, isPurge } = version;
    if (pin !== null) this.#erasing.delete(pin);
    const isNext = !this.#isScanning && this.#next === n && this.#newPins.length < BATCH_SIZE;
    if (isNext && isPurge !== true && this.#extendsClean(version)) {
      this.#next++;
      if (pin === null || this.#addresses.size === 0) return;
      this.#newPins.push(pin);
    }
    // Reads of this address must wait for the scan from now on.
    if (isPurge === true) this.#marked(at);
    this.changes.emit();
  }

  #marked(at: string): MarkedAddress {
    return this.#addresses.getOrInsert(at, { cleanFrom: 0, lowestNew: UNKNOWN });
  }

  /** Whether the version is known to descend from all earlier markers. Call it in feed order. */
  #extendsClean({ at, id, seq, parents }: Version): boolean {
    const address = this.#addresses.get(at);
    if (address === undefined) return true;
    if (seq <= address.cleanFrom && !parents.some((parent) => parent === address.tip)) return false;
    address.tip = id;
    return true;
  }

  get #isScanned(): boolean {
    return !this.#isScanning && this.#next === this.#deps.store.end && this.#newPins.length === 0;
  }

  /** Whether every purged content is erased, as far as the versions have been scanned. */
  get isIdle(): boolean {
    return (
      this.#dirty.size === 0 && !this.#hasUnchecked && !this.#hasUnerased && this.#sweepsDue === 0
    );
  }

  /**
   * Applies all versions that have been stored so far. This takes as long as the histories are.
   * @throws DISK_FAILED.
   */
  async settle(): Promise<void> {
    await this.#scan(this.#next - this.#stored >= BATCH_SIZE);
    if (this.#dirty.size === 0 && !this.#hasUnchecked) return;
    await this.#settling.run(async () => {
      for (const at of [...this.#dirty]) await this.#apply(at);
      // `changes` emits before the rows are written.
      await this.#queue.idle();
      for await (const rows of inBatches(this.#deps.kv.entries(keys.unchecked(''))))
        await this.settleContents(rows.map(([key]) => nameIn(key)));
      await this.#queue.run(async () => {
        this.#hasUnchecked = await this.#hasAny(keys.unchecked(''));
      });
    });
  }

  /** Like `settle`, but only as far as these contents depend on it. */
  async settleContents(pins: readonly string[]): Promise<void> {
    await this.#scan();
    if (this.#dirty.size === 0 && !this.#hasUnchecked) return;
    await this.#deps.store.indexed();
    for (let from = 0; from < pins.length;) {
      const awaited = await this.#queue.run(() => this.#check(pins.slice(from, from + BATCH_SIZE)));
      for (const at of awaited) await this.#apply(at);
      if (awaited.size === 0) from += BATCH_SIZE;
    }
  }

  /** It writes only if it finds work or is told to, because a read must not need a writable disk. */
  async #scan(mustSave = false): Promise<void> {
    if (this.#isScanned && !mustSave) return;
    await this.#queue.run(async () => {
      const { kv, store, nextTurn } = this.#deps;
      const { end } = store;
      this.#isScanning = true;
      try {
        do {
          const { entries, next } = await readBatch(store, this.#next, BATCH_SIZE, end);
          const versions = entries.map(([version]) => version);
          const pins = [...this.#newPins, ...versions.flatMap(({ pin }) => pin ?? [])];
          const dirty = new Set(versions.flatMap((one) => (this.#note(one) ? one.at : [])));
          const isRevoked = await Promise.all(pins.map((pin) => this.isRevoked(pin)));
          const ops = [
            ...this.#recheck(pins.filter((_, i) => isRevoked[i])),
            ...dirty.values().map((at) => put(keys.address(at), encode(0))),
          ];
          for (const { at, isPurge } of versions) {
            if (isPurge !== true || !(await this.#hasDropped(at))) continue;
            this.#sweepsDue++;
            ops.push(put(keys.sweep));
          }
          if (ops.length > 0 || mustSave) {
            await kv.batch([...ops, put(keys.cursor, encode(next))]);
            this.#stored = next;
          }
          this.#newPins = [];
          this.#next = next;
          if (next < end) await nextTurn();
        } while (this.#next < end);
        this.#hasScanned = true;
      } finally {
        this.#isScanning = false;
      }
    });
  }

  async #hasDropped(at: string): Promise<boolean> {
    return firstKept(await this.#deps.store.floorOf(at)) > 1;
  }

  /** @returns whether the version is a marker, or may be covered by one. */
  #note(version: Version): boolean {
    const { at, seq, isPurge } = version;
    if (isPurge === true) this.#marked(at);
    const isChild = this.#extendsClean(version);
    if (isChild && isPurge !== true) return false;
    const address = this.#marked(at);
    if (isPurge === true && !isChild) address.tip = undefined;
    address.cleanFrom = isPurge === true ? UNKNOWN : Math.max(address.cleanFrom, seq + 1);
    address.lowestNew = Math.min(address.lowestNew, isPurge === true ? 0 : seq);
    this.#dirty.add(at);
    this.changes.emit();
    return true;
  }

  /** Returns the rows that queue contents for a check. Write them in the same turn of the queue. */
  #recheck(pins: readonly string[]): readonly KeyValueOp[] {
    if (pins.length === 0) return [];
    this.#hasUnchecked = true;
    this.changes.emit();
    return pins.map((pin) => put(keys.unchecked(pin)));
  }

  /** Marks the purged versions of an address, among all that have been stored so far. */
  async #apply(at: string): Promise<void> {
    await this.#scan();
    if (!this.#dirty.has(at)) return;
    await this.#applying.run(at, async () => this.#dirty.has(at) && this.#applyMarkers(at, []));
  }

  /** @returns the markers from which none of the `heads` descends. */
  async #applyMarkers(at: string, heads: readonly Version[]): Promise<readonly Version[]> {
    const address = this.#marked(at);
    const end = await this.#queue.run(async () => {
      address.lowestNew = UNKNOWN;
      return this.#next;
    });
    const history = new StoredHistory(this.#deps, at, end);
    const references = (pin: string) => this.#references(pin);
    const purged: (readonly [Version, marker: StoredVersion])[] = [];
    const floor = await this.#deps.store.floorOf(at);
    await history.clearNotes();
    const { markers, cleanFrom } = await applyMarkers<StoredVersion>({
      descending: () => history.descending(),
      ascending: (fromSeq) => history.ascending(fromSeq),
      seqOf: (id) => history.seqOf(id),
      concurrent: history.concurrent,
      isCovered: (version) => covers(floor, version),
      async *withContent(pin) {
        for await (const one of references(pin)) if (one.at === at && one.n < end) yield one;
      },
      purge: async (version, marker) => {
        if (purged.push([version, marker]) === BATCH_SIZE) await this.#mark(purged.splice(0));
      },
    });
    await this.#mark(purged);
    const masks = await Promise.all(heads.map(({ id }) => history.concurrent.get(id)));
    await history.clearNotes();
    await this.#queue.run(async () => {
      // The versions that have arrived in the meantime may need another pass.
      if (address.lowestNew <= cleanFrom) return;
      await this.#deps.kv.put(keys.address(at), encode(Math.max(1, cleanFrom)));
      address.cleanFrom = cleanFrom;
      this.#dirty.delete(at);
    });
    // A marker that outranks the heads has only just arrived, so it is concurrent with the write.
    return markers.filter(
      (marker, i) =>
        heads.some((head) => byRank(head, marker) < 0) &&
        heads.every((head, j) => byRank(head, marker) > 0 || (masks[j] ?? 0) & (1 << i)),
    );
  }

  #mark(purged: readonly (readonly [Version, marker: { readonly n: number }])[]): Promise<void> {
    return this.#queue.run(async () => {
      const { store } = this.#deps;
      // Nothing would remove the row of a version that has been deleted meanwhile.
      const needsRow = async (id: VersionId): Promise<boolean> =>
        !(await this.#has(keys.version(id))) && (!store.hasFloors || store.has(id));
      const isFresh = await Promise.all(purged.map(([{ id }]) => needsRow(id)));
      const fresh = purged.filter((_, i) => isFresh[i]);
      if (fresh.length === 0) return;
      await this.#deps.kv.batch([
        ...fresh.map(([{ id }, { n }]) => put(keys.version(id), encode(n))),
        ...this.#recheck([...new Set(fresh.flatMap(([{ pin }]) => pin ?? []))]),
      ]);
    });
  }

  /**
   * Revokes each content whose versions are all purged, and makes the others live.
   * @returns the addresses whose markers must be applied before the rest can be decided.
   */
  async #check(pins: readonly string[]): Promise<ReadonlySet<string>> {
    const awaited = new Set<string>();
    /** The time of each marker, by its offset. */
    const times = new Map<number, Promise<number>>();
    const timeOf = async (n: number) => (await versionAt(this.#deps.store, n))?.timeMs ?? 0;
    const rowsOf = async (pin: string): Promise<readonly KeyValueOp[]> => {
      const [before, isQueued] = await Promise.all([
        this.#revocation(pin),
        this.#has(keys.unchecked(pin)),
      ]);
      if (before !== undefined && !isQueued) return [];
      let revocation: Revocation | undefined;
      let isReferenced = false;
      for await (const { at, id, seq, n, size, timeMs } of this.#references(pin)) {
        isReferenced = true;
        const row = await this.#deps.kv.get(keys.version(id));
        if (row === undefined) {
          const address = this.#addresses.get(at);
          if (address && (n >= this.#next || (this.#dirty.has(at) && !isClean(address, id, seq)))) {
            awaited.add(at);
            return [];
          }
          revocation = undefined;
          break;
        }
        const markedMs = await times.getOrInsertComputed(readNumber(row), timeOf);
        revocation = {
          n,
          timeMs: Math.max(timeMs, markedMs, (revocation ?? before)?.timeMs ?? 0),
          isLarge: size > LIMITS.contentBytes || revocation?.isLarge === true,
        };
      }
      const done = isQueued ? [del(keys.unchecked(pin))] : [];
      // A content whose versions were dropped must still be erased.
      if (!isReferenced) revocation = before;
      if (revocation !== undefined)
        return [...done, put(keys.revoked(pin), encode(revocation)), this.#erase(pin)];
      this.#erasing.delete(pin);
      return before ? [...done, del(keys.revoked(pin)), del(keys.unerased(pin))] : done;
    };
    const rows = (await Promise.all(pins.map(rowsOf))).flat();
    if (rows.length > 0) await this.#deps.kv.batch(rows);
    return awaited;
  }

  /** Returns the row that queues a content for erasure. Write it in the same turn of the queue. */
  #erase(pin: string): KeyValueOp {
    this.#hasUnerased = true;
    this.changes.emit();
    return put(keys.unerased(pin));
  }

  async #revocation(pin: string): Promise<Revocation | undefined> {
    const row = this.#addresses.size === 0 ? undefined : await this.#deps.kv.get(keys.revoked(pin));
    return row && decode('revoked content row', revocationRow, row, 128);
  }

  async *#references(pin: string): AsyncGenerator<StoredVersion> {
    const { store } = this.#deps;
    await store.indexed();
    for await (const n of store.references(pin)) {
      const version = await versionAt(store, n);
      if (version?.pin === pin) yield version;
    }
  }

  /** Applies the purges to versions while they are still part of the history. */
  async beforeDrop(versions: readonly Version[]): Promise<void> {
    if (this.#hasScanned && this.#addresses.size === 0) return;
    for (const version of versions) await this.markerOf(version);
    await this.settleContents([...new Set(versions.flatMap(({ pin }) => pin ?? []))]);
  }

  /** Removes the rows of deleted versions. A content keeps its rows until it is erased. */
  async beforeDelete(versions: readonly Version[]): Promise<void> {
    if (this.#addresses.size === 0) return;
    const { kv, store } = this.#deps;
    const rowsOf = async (pin: string): Promise<readonly KeyValueOp[]> => {
      const [isRevoked, isShared] = [await this.isRevoked(pin), await store.isReferenced(pin)];
      // The remaining versions with this content may all be purged.
      if (!isRevoked) return isShared ? this.#recheck([pin]) : [];
      return isShared || (await this.#has(keys.unerased(pin))) ? [] : [del(keys.revoked(pin))];
    };
    await this.#queue.run(async () => {
      const pins = [...new Set(versions.flatMap(({ pin }) => pin ?? []))];
      const marked = versions.filter(({ at }) => this.#addresses.has(at));
      const ops = (await Promise.all(pins.map(rowsOf))).flat();
      ops.push(...marked.map(({ id }) => del(keys.version(id))));
      if (ops.length > 0) await kv.batch(ops);
    });
  }

  /**
   * Runs `sweep` if a purge covers versions that were dropped before it. Their contents are unknown,
   * and may remain in the database's files.
   */
  async sweepDropped(sweep: () => Promise<boolean>): Promise<boolean> {
    const due = this.#sweepsDue;
    if (due === 0) return true;
    if (!(await sweep())) return false;
    await this.#queue.run(async () => {
      if (this.#sweepsDue === due) await this.#deps.kv.del(keys.sweep);
      this.#sweepsDue -= due;
    });
    return true;
  }

  /** Returns the marker that purged a version, or undefined if it is not purged. */
  async markerOf(
    version: Pick<Version, 'at' | 'id'> & { readonly seq?: number; readonly pin?: string | null },
  ): Promise<Version | undefined> {
    const { kv, store } = this.#deps;
    const { at, id, seq, pin } = version;
    if (pin === null || (this.#hasScanned && !this.#addresses.has(at))) return undefined;
    await this.#scan();
    const address = this.#addresses.get(at);
    if (address === undefined || isClean(address, id, seq)) return undefined;
    if (this.#dirty.has(at) && !(await this.#has(keys.version(id)))) await this.#apply(at);
    const row = await kv.get(keys.version(id));
    return row === undefined ? undefined : store.at(readNumber(row));
  }

  /**
   * Returns the markers of an address from which none of these versions descends. A new version needs
   * them as parents, or they could purge it. The heads are not enough: of two duplicates only one is
   * a head, and the marker may be an ancestor of the other.
   */
  async markersMissedBy(at: string, heads: readonly Version[]): Promise<readonly Version[]> {
    if (!this.#addresses.has(at)) return [];
    await this.#scan();
    if (heads.some(({ id, seq }) => isClean(this.#marked(at), id, seq))) return [];
    return this.#applying.run(at, () => this.#applyMarkers(at, heads));
  }

  /** If a content is revoked, returns one of its versions and that version's marker. */
  async purgedContent(pin: string): Promise<Purged | undefined> {
    if (this.#hasScanned && this.#addresses.size === 0) return undefined;
    await this.settleContents([pin]);
    if (!(await this.isRevoked(pin))) return undefined;
    for await (const version of this.#references(pin)) {
      const marker = await this.markerOf(version);
      return marker && { version, marker };
    }
    return undefined;
  }

  async summary(at: string): Promise<PurgeSummary> {
    const { store } = this.#deps;
    const newest: Pick<Version, 'id' | 'seq' | 'pin' | 'request' | 'isPurge'>[] = [];
    const history = new StoredHistory(this.#deps, at, store.end);
    for await (const { id, seq, pin, request, isPurge } of history.descending()) {
      newest.push({ id, seq, pin, ...(request && { request }), ...(isPurge && { isPurge }) });
      if (newest.length > MAX_SUMMARIZED) break;
    }
    const isTruncated = newest.splice(MAX_SUMMARIZED).length > 0;
    const marker = newest.find(({ isPurge }) => isPurge);
    // Applying the markers to a long history can take minutes.
    if (!isTruncated) await this.#apply(at);
    const written = newest.filter(({ pin }) => pin !== null);
    const isPurged = await Promise.all(
      written.map(({ id, seq }) =>
        isTruncated ? seq < (marker?.seq ?? 0) : this.#has(keys.version(id)),
      ),
    );
    const purged = written.filter((_, i) => isPurged[i]);
    const pins = new Set(purged.flatMap(({ pin }) => pin ?? []));
    if (!isTruncated) await this.settleContents([...pins]);
    const latest = await store.latest(parseSeries(at));
    const isIncomplete = isTruncated || (await this.#hasDropped(at));
    const endsWithMarker = latest?.id === marker?.id && latest?.open === 1;
    return {
      marker,
      // The copies of a retried write count once, as in the history.
      purged: new Set(purged.map(({ id, pin, request }) => `${request ?? id} ${pin}`)).size,
      hasRemaining: purged.length < written.length || (isIncomplete && !endsWithMarker),
      pins,
      isTruncated,
    };
  }

  /** Returns up to `limit` addresses that have a content in a version that is not purged. */
  async addressesWith(pin: string, limit: number): Promise<readonly string[]> {
    const found = new Set<string>();
    for await (const version of this.#references(pin)) {
      if (!found.has(version.at) && (await this.markerOf(version)) === undefined)
        found.add(version.at);
      if (found.size === limit) break;
    }
    return [...found];
  }

  /** Whether the stored markers of an address have been applied. */
  hasApplied(at: string): boolean {
    const isScanned = this.#next === this.#deps.store.end;
    // A compaction record advances the feed without an event.
    if (!isScanned) this.changes.emit();
    return isScanned && !this.#dirty.has(at) && this.#sweepsDue === 0;
  }

  async isRevoked(pin: string | null): Promise<boolean> {
    return pin !== null && (await this.#revocation(pin)) !== undefined;
  }

  /** Whether a content is revoked or has lost all its versions, and this host has no copy of it. */
  async isErased(pin: string): Promise<boolean> {
    // In the order in which a content passes through these rows.
    if (!(await this.isRevoked(pin)) && (await this.#deps.store.isReferenced(pin))) return false;
    return !(await this.#has(keys.unchecked(pin))) && !(await this.#has(keys.unerased(pin)));
  }

  /**
   * If a content is revoked, returns a Unix time in ms. Requests to keep the content that were
   * signed until then are void.
   */
  async revokedAt(pin: string): Promise<number | undefined> {
    return (await this.#revocation(pin))?.timeMs;
  }

  /** Raises the result of `revokedAt`. A member chose the time, and a later one must still exist. */
  async voidRequestsUntil(pin: string, untilMs: number): Promise<void> {
    if (untilMs === 0) return;
    await this.#queue.run(async () => {
      const revocation = await this.#revocation(pin);
      const timeMs = Math.min(untilMs, LAST_INSTANT_MS);
      if (revocation === undefined || revocation.timeMs >= timeMs) return;
      await this.#deps.kv.put(keys.revoked(pin), encode({ ...revocation, timeMs }));
    });
  }

  /**
   * Call before storing a revoked content. It is then erased again, unless a version makes it live.
   * @throws DISK_FAILED.
   */
  expectCopy(pin: string): Promise<void> {
    return this.#queue.run(async () => {
      this.#erasing.delete(pin);
      if (await this.isRevoked(pin)) await this.#deps.kv.batch([this.#erase(pin)]);
    });
  }

  /** Yields the revoked contents of which this host may have a copy, in pages, for one eraser. */
  async *unerased(): AsyncGenerator<readonly Revoked[]> {
    if (!this.#hasUnerased) return;
    await this.#queue.idle();
    for await (const rows of inBatches(this.#deps.kv.entries(keys.unerased('')), ERASURE_PAGE)) {
      const pins = rows.splice(0).map(([key]) => nameIn(key));
      // A version that arrives from now on removes its content. An earlier one is applied first.
      this.#erasing = new Set(pins);
      await this.settleContents(pins);
      const page: Revoked[] = [];
      for (const pin of pins) {
        const revocation = await this.#revocation(pin);
        if (revocation !== undefined) page.push({ pin, isLarge: revocation.isLarge });
      }
      yield page;
    }
    this.#erasing = new Set();
    await this.#queue.run(async () => {
      this.#hasUnerased = await this.#hasAny(keys.unerased(''));
    });
  }

  /** Whether a content of the current page of `unerased` is still certain to be revoked. */
  mayErase(pin: string): boolean {
    return this.#erasing.has(pin);
  }

  /**
   * @param contents from the current page of `unerased`.
   * @throws DISK_FAILED.
   */
  markErased(contents: readonly Revoked[]): Promise<void> {
    return this.#queue.run(async () => {
      const { kv, store } = this.#deps;
      const ops: KeyValueOp[] = [];
      for (const { pin } of contents) {
        const isLast = store.hasFloors && !(await store.isReferenced(pin));
        if (!this.mayErase(pin)) continue;
        ops.push(del(keys.unerased(pin)), ...(isLast ? [del(keys.revoked(pin))] : []));
      }
      await kv.batch(ops);
    });
  }
}

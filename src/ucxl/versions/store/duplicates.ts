/**
 * Deduplication of retried writes. Hosts that accept the same client write independently each sign
 * a version for it. All these *copies* are stored and ranked, but clients see the write once:
 *
 * - The history and the response to a retry have the *canonical* copy: the one on the mainline, or
 *   else the highest. That depends only on the set of versions, so all hosts agree.
 * - A watch has the copy that arrived first. It has a later copy only if that copy displaces another
 *   write as the latest version. That depends only on the feed up to the copy, so a replay agrees
 *   with the live stream.
 *
 * Everything is derived from the rows of request-index.ts and admission.ts, so nothing more is stored.
 * @module
 */
import { BoundedMap } from '../../../base/bounded-map.ts';
import type { VersionId } from '../../../base/brands.ts';
import type { KeyValue } from '../../../base/ports.ts';
import { type Address, seriesId } from '../../address.ts';
import { parseSeries } from '../../parse.ts';
import { latestVersion, Mainline, type ReadableVersions } from './mainline.ts';
import { loadCopies } from './request-index.ts';
import { ifIntact, rankInKey, readNumber, rowKeys } from './rows.ts';
import { areDuplicates, byRank, type Rank, type Version } from './version.ts';

export interface DuplicatesDeps {
  readonly kv: Pick<KeyValue, 'get' | 'entries'>;
  readonly store: ReadableVersions & { readonly end: number };
  /** Waits for the store's current commit, whose rows are readable before `noteCopy` is called. */
  readonly settled: () => Promise<unknown>;
  /** Yields to the event loop. */
  readonly nextTurn: () => Promise<void>;
}

/**
 * How a version relates to those before it in the feed. `reinstated` is a later copy that displaced
 * another write as the latest version, and `redundant` is any other later copy.
 */
export type Arrival = 'first' | 'reinstated' | 'redundant';

/** A snapshot of an address, so that a copy that arrives during a read does not affect it. */
export interface AddressView {
  readonly latest: Version;
  readonly mainline: Mainline;
  /** The feed offset from which versions are ignored. */
  readonly end: number;
  /** The canonical copies found so far, by `rowKeys.duplicates`. */
  readonly chosen: Map<string, VersionId | undefined>;
}

/** A version and its feed offset. */
interface Copy extends Rank {
  readonly n: number;
}

/** The copies of one write. */
interface Copies {
  readonly all: Map<VersionId, Copy>;
  /** The first `MAX_WATCHED_COPIES`, in feed order. */
  earliest: readonly Copy[];
}

/** The copies of each write that has several, by `rowKeys.duplicates`. */
type CopyIndex = Map<string, Copies>;

/**
 * A watch treats further copies of a write as separate writes. Classifying a copy scans its siblings,
 * and a faulty member can sign any number of copies.
 */
const MAX_WATCHED_COPIES = 64;
const CACHED_ADDRESSES = 1_024;
const MAX_TRACKED_OFFSETS = 16_384;
/** Rows scanned before yielding to the event loop. */
const YIELD_EVERY = 256;

export class Duplicates {
  readonly #deps: DuplicatesDeps;
  /** By address. An index is built when it is first needed. */
  readonly #indexes = new BoundedMap<string, Promise<CopyIndex>>(CACHED_ADDRESSES);
  /** The offsets of all later copies from `#trackedFrom` on, which saves a live watch a read. */
  readonly #laterCopies = new Set<number>();
  #trackedFrom: number;

  constructor(deps: DuplicatesDeps) {
    this.#deps = deps;
    this.#trackedFrom = deps.store.end;
  }

  /** Records that the version at offset `n` duplicates `earlier`. Call it before watchers see it. */
  noteCopy(version: Version, n: number, earlier: Rank): void {
    if (this.#laterCopies.size === MAX_TRACKED_OFFSETS) {
      this.#laterCopies.clear();
      this.#trackedFrom = n;
    }
    this.#laterCopies.add(n);
    const updated = this.#indexes.get(version.at)?.then(async (index) => {
      await this.#link(index, version, earlier);
      return index;
    });
    if (updated !== undefined) this.#cache(version.at, updated);
  }

  /** Call this when versions of an address have been dropped. */
  forget(at: string): void {
    // Most indexes are empty, and building one again takes a pass over the history.
    const clear = (index: CopyIndex): void => {
      if (index.size > 0) this.#indexes.delete(at);
    };
    // `#cache` handles a failed scan.
    this.#indexes.get(at)?.then(clear, () => {});
  }

  /** Returns undefined if the address has no versions. */
  async viewOf(address: Address): Promise<AddressView | undefined> {
    const { store, nextTurn } = this.#deps;
    const latest = await latestVersion(store, address);
    if (latest === undefined) return undefined;
    const n = await this.#settledOffsetOf(latest.id);
    const end = Math.max(store.end, n + 1);
    return { latest, end, chosen: new Map(), mainline: new Mainline(store, latest, nextTurn) };
  }

  /** Returns the copy that the history shows for a version's write. */
  async canonical(version: Version, given?: AddressView): Promise<Version> {
    if (!(await this.#sharesRequest(version))) return version;
    const view = given ?? (await this.viewOf(parseSeries(version.at)));
    if (view === undefined) return version;
    const key = rowKeys.duplicates(version);
    if (!view.chosen.has(key)) view.chosen.set(key, await this.#choose(version, view));
    const id = view.chosen.get(key);
    return (id && (await this.#load(id))) ?? version;
  }

  async #choose(version: Version, view: AddressView): Promise<VersionId | undefined> {
    const all = [...((await this.#copiesOf(version))?.all.values() ?? [])].sort(byRank);
    const copies = all.filter(({ n, seq }) => n < view.end && seq <= view.latest.seq);
    for (const copy of copies) if (await view.mainline.includes(copy)) return copy.id;
    return copies[0]?.id;
  }

  /**
   * Returns the last `limit` copies that arrived at an address. At most one copy of a write is a head,
   * so the ancestors of the others may not be reachable from the heads.
   */
  async recentAt(at: string, limit: number): Promise<readonly VersionId[]> {
    await this.#deps.settled();
    const copies = [...(await this.#indexOf(at)).values()].flatMap(({ all }) => [...all.values()]);
    copies.sort((a, b) => b.n - a.n);
    return copies.slice(0, limit).map(({ id }) => id);
  }

  /** Returns the canonical copies of the other writes that a version merged, each once. */
  async mergedBy(version: Version, view?: AddressView): Promise<readonly Version[]> {
    const merged = new Map<VersionId, Version>();
    for (const id of version.parents.slice(1)) {
      const parent = await this.#load(id);
      if (parent === undefined || areDuplicates(parent, version)) continue;
      const shown = await this.canonical(parent, view);
      merged.set(shown.id, shown);
    }
    return [...merged.values()];
  }

  /** Classifies the version at feed offset `n`. */
  async arrivalOf(version: Version, n: number): Promise<Arrival> {
    if (this.#isKnownFirst(n)) return 'first';
    const { at, id, seq } = version;
    const copies = await this.#copiesOf(version);
    return this.#classify(at, { id, seq, n }, copies?.earliest ?? []);
  }

  /** Whether the write of a latest version has a watch event at feed offset `from` or later. */
  async hasEventFrom(id: VersionId, from: number): Promise<boolean> {
    const n = await this.#settledOffsetOf(id);
    if (n < from || n >= this.#deps.store.end) return false;
    const version = await this.#load(id);
    if (version === undefined) return false;
    const copies = await this.#copiesOf(version);
    if (copies === undefined) return true;
    const { all, earliest } = copies;
    // The last copy then has an event, and it arrived no earlier than this one.
    if (all.size > MAX_WATCHED_COPIES) return true;
    for (const copy of earliest.filter((one) => one.n >= from))
      if ((await this.#classify(version.at, copy, earliest)) !== 'redundant') return true;
    return false;
  }

  #isKnownFirst(n: number): boolean {
    return n >= this.#trackedFrom && n < this.#deps.store.end && !this.#laterCopies.has(n);
  }

  async #classify(at: string, copy: Copy, copies: readonly Copy[]): Promise<Arrival> {
    const earlier = copies.filter(({ n }) => n < copy.n).length;
    if (earlier === 0 || earlier === MAX_WATCHED_COPIES) return 'first';
    // Parents arrive before their children, so the adjacent numbers show what the copy displaced.
    let displaced: VersionId | undefined;
    for await (const other of this.#ranked(at, copy.seq - 1)) {
      if (other.seq > copy.seq + 1) break;
      if (other.n >= copy.n) continue;
      if (byRank(other, copy) < 0) return 'redundant';
      displaced = other.id;
    }
    return copies.some(({ id }) => id === displaced) ? 'redundant' : 'reinstated';
  }

  /** Returns the copies of a version's write, or undefined if it has no duplicate. */
  async #copiesOf(version: Version): Promise<Copies | undefined> {
    if (!(await this.#sharesRequest(version))) return undefined;
    return (await this.#indexOf(version.at)).get(rowKeys.duplicates(version));
  }

  #indexOf(at: string): Promise<CopyIndex> {
    return this.#indexes.get(at) ?? this.#cache(at, this.#scan(at));
  }

  /** Whether another version has the same request id. */
  async #sharesRequest({ at, request, isPurge }: Version): Promise<boolean> {
    // An honest purge marker has no request id. With that of a deletion, it could hide as its copy.
    if (request === undefined || isPurge === true) return false;
    return (await this.#deps.kv.get(rowKeys.sharedRequest(request, at))) !== undefined;
  }

  #cache(at: string, index: Promise<CopyIndex>): Promise<CopyIndex> {
    this.#indexes.set(at, index);
    // Current readers get the error, and the next reader scans again.
    index.catch(() => this.#indexes.delete(at));
    return index;
  }

  /**
   * Loads only the versions that share their number with another. A version with a unique number is
   * a first-parent ancestor of all higher ones, whose authors therefore did not repeat its write.
   */
  async #scan(at: string): Promise<CopyIndex> {
    const { kv, nextTurn } = this.#deps;
    const concurrent = new Set<VersionId>();
    let previous: Rank | undefined;
    let rows = 0;
    for await (const one of this.#ranked(at, 1)) {
      if (one.seq === previous?.seq) concurrent.add(previous.id).add(one.id);
      previous = one;
      if (++rows % YIELD_EVERY === 0) await nextTurn();
    }
    const index: CopyIndex = new Map();
    for (const id of concurrent) {
      if (++rows % YIELD_EVERY === 0) await nextTurn();
      const version = await this.#load(id);
      if (version?.request === undefined) continue;
      const [highest = version] = await loadCopies(kv, version);
      if (highest.id !== id) await this.#link(index, version, highest);
    }
    return index;
  }

  async #link(index: CopyIndex, version: Version, other: Rank): Promise<void> {
    const key = rowKeys.duplicates(version);
    const copies: Copies = index.get(key) ?? { all: new Map(), earliest: [] };
    for (const { id, seq } of [version, other]) {
      if (copies.all.has(id)) continue;
      const copy = { id, seq, n: await this.#offsetOf(id) };
      const inOrder = [...copies.earliest, copy].sort((a, b) => a.n - b.n);
      copies.all.set(id, copy);
      copies.earliest = inOrder.slice(0, MAX_WATCHED_COPIES);
    }
    index.set(key, copies);
  }

  /** Yields the versions of an address in ascending rank, starting with the number `from`. */
  async *#ranked(at: string, from: number): AsyncGenerator<Copy> {
    const sid = seriesId(at);
    const rows = this.#deps.kv.entries(rowKeys.history(sid), rowKeys.ofSeq(sid, from));
    for await (const [key, row] of rows) yield { ...rankInKey(key), n: readNumber(row) };
  }

  /** Like `#offsetOf`, but waits until all copies up to that offset have been noted. */
  async #settledOffsetOf(id: VersionId): Promise<number> {
    const n = await this.#offsetOf(id);
    if (n >= this.#deps.store.end) await this.#deps.settled();
    return n;
  }

  /** A version whose row is lost counts as not having arrived yet. */
  async #offsetOf(id: VersionId): Promise<number> {
    const row = await this.#deps.kv.get(rowKeys.id(id));
    return row === undefined ? Number.MAX_SAFE_INTEGER : readNumber(row);
  }

  /** Returns undefined for a corrupt version, which must not make the others unreadable. */
  #load(id: VersionId): Promise<Version | undefined> {
    return ifIntact(this.#deps.store.version(id));
  }
}

/**
 * A resumable change stream, like an etcd watch: yields the versions of matching addresses in the
 * order in which this host received them.
 *
 * The stream resumes at the cursor's position in this host's *feed*, its log of versions
 * (watch-cursor.ts). If the disk was replaced by an older copy, it resumes where that copy ends. If
 * the cursor has no position in this feed, the stream starts with a snapshot: the latest version of
 * every matching address. In both cases, and with a cursor from another host, the client may see
 * versions twice.
 *
 * Dropped versions are skipped. The next event of their address has `lagged`, as do the events of a
 * snapshot that replaces a resumption. The latest version of an address is never dropped.
 *
 * A write that several hosts accepted has one event, with the exception in duplicates.ts. The last
 * event of an address is always either its latest write or a `conflict`. A `put` or `rm` outranks
 * every earlier event of its address, so a client that applies them in order never goes back.
 * @module
 */
import { taggedHashHex } from '../../../base/bytes.ts';
import { LIMITS } from '../../../base/limits.ts';
import { BoundedQueue } from '../../../base/queue.ts';
import type { Address } from '../../address.ts';
import { parseSeries } from '../../parse.ts';
import { matchesPattern } from '../../pattern.ts';
import { covers, firstKept } from '../store/floor.ts';
import type { Cursor } from '../store/incarnations.ts';
import { readBatch, type VersionStore } from '../store/store.ts';
import { areDuplicates, type Version } from '../store/version.ts';
import { type SearchOptions, searchLatest } from './search.ts';
import type { Value, ValueRef } from './values.ts';
import {
  BEGINNING,
  formatCursor,
  HOLE,
  INTERRUPTED,
  type PositionSource,
  type Positions,
  parseCursor,
} from './watch-cursor.ts';

/** The event for one new version. */
export interface WatchedVersion extends Value {
  readonly address: string;
  readonly version: number;
  /** The CID of the content, or null for a deletion. */
  readonly pin: string | null;
  /**
   * `conflict` means that this version is concurrent with another, and only a read shows which of
   * them is the latest.
   */
  readonly kind: 'put' | 'rm' | 'conflict';
  /** The user who wrote the version. */
  readonly by?: string;
  /** Identifies a write that has an idempotency key, on every host. */
  readonly writeId?: string;
  /** Set if the write had an earlier event, and has now displaced another as the latest version. */
  readonly repeated?: true;
  /** Set if this deletion ended a TTL. */
  readonly expired?: true;
  /** Set if the client may have missed earlier versions of this address. */
  readonly lagged?: true;
  /** The cursor for resuming after this event. */
  readonly cursor: string;
}

export interface WatchOptions extends Pick<SearchOptions, 'isVisible'> {
  /** A cursor. Without one, only future versions are streamed. */
  readonly from?: string | undefined;
  /** Whether events have their values. */
  readonly values?: boolean;
}

export interface WatchDeps {
  readonly store: Pick<
    VersionStore,
    | 'incarnation'
    | 'end'
    | 'offsetOf'
    | 'records'
    | 'onAdded'
    | 'latest'
    | 'heads'
    | 'isFirstWithNumber'
    | 'scanAddresses'
    | 'version'
    | 'hasFloors'
    | 'floorOf'
    | 'followsGap'
    | 'duplicates'
  >;
  /** Without it, a cursor is valid only on this host. */
  readonly positions?: PositionSource;
  readonly valuesOf?: (versions: readonly ValueRef[]) => Promise<readonly Value[]>;
  readonly nextTurn: () => Promise<void>;
  /** Ends the watch. */
  readonly signal: AbortSignal;
}

/** Versions read per batch, so that a slow client never holds a database iterator open. */
const BATCH_SIZE = 256;

const kindOf = (pin: string | null, isConflict: boolean): WatchedVersion['kind'] =>
  isConflict ? 'conflict' : pin === null ? 'rm' : 'put';

/** Hashes the idempotency key. A watcher that knew it could reuse it, and make a retry fail. */
const writeIdOf = (at: string, request: string): string =>
  taggedHashHex('ucxl/version/write', at, request).slice(0, 32);

/** One client's stream. It can be iterated only once. */
export class Watch implements AsyncIterable<WatchedVersion> {
  readonly #deps: WatchDeps;
  readonly #pattern: Address;
  readonly #options: WatchOptions;
  /** The feed offset of the next version. Undefined until the initial snapshot has been sent. */
  #next: number | undefined;
  readonly #initialCursor: string;
  /** Whether a snapshot without deletions has begun to send events. */
  #hasSentFiles = false;
  /** Positions in other feeds, before which the client has had every version. */
  #peers: readonly Cursor[];
  /** Newer positions, which hold once the client has reached the offset `end` of this feed. */
  #pending: Positions | undefined;

  /** The first offset that was skipped, and the end of the feed when the last one was. */
  #holes: { readonly first: number; readonly end: number } | undefined;
  /** The addresses that the snapshot left to later events, which must have `lagged` instead. */
  readonly #deferred = new Set<string>();

  /** @throws BAD_REQUEST. */
  constructor(deps: WatchDeps, pattern: Address, options: WatchOptions = {}) {
    const { store } = deps;
    const { from } = options;
    const positions =
      from === undefined ? [{ life: store.incarnation, n: store.end }] : parseCursor(from);
    // A faulty member can report a position in another host's feed, so take the lowest.
    const offsets = positions.flatMap((one) => store.offsetOf(one) ?? []);
    this.#deps = deps;
    this.#pattern = pattern;
    this.#options = options;
    this.#initialCursor = formatCursor(positions);
    this.#next = offsets.length === 0 ? undefined : Math.min(...offsets);
    const others = positions.filter((one) => store.offsetOf(one) === undefined);
    this.#peers = offsets.length === 0 ? [] : others.filter(({ life }) => life !== HOLE);
    const hole = others.find(({ life }) => life === HOLE);
    // The offset is in the feed of the first position, and means nothing in another.
    if (hole !== undefined && this.#next !== undefined)
      this.#holes = { first: others[0] === hole ? hole.n : 0, end: store.end };
  }

  /** The cursor for resuming after everything delivered so far. */
  get cursor(): string {
    if (this.#next !== undefined) return this.#cursorAt(this.#next);
    return this.#hasSentFiles ? INTERRUPTED : this.#initialCursor;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<WatchedVersion, void, undefined> {
    const { store, signal } = this.#deps;
    const queue = new BoundedQueue<{ readonly version: Version; readonly n: number }>(
      LIMITS.subscriberQueue,
    );
    const stop = store.onAdded((version, n) => queue.push({ version, n }));
    // Clean up on abort: a client that has left never resumes the generator, so no `finally` would
    // run.
    const end = (): void => {
      stop();
      queue.close();
    };
    signal.addEventListener('abort', end, { once: true });
    if (signal.aborted) return end();
    await this.#deps.positions?.refresh();
    const from = this.#next ?? (yield* this.#snapshot());
    yield* this.#replay(from, store.end);
    for await (const item of queue) {
      if (signal.aborted) return;
      if (item.kind === 'lagged') continue;
      const { version, n } = item.value;
      const next = this.#next ?? from;
      if (n < next) continue;
      // Read from disk any versions that the queue dropped because the client was slow.
      yield* this.#replay(next, n);
      yield* this.#emit(version, n);
    }
  }

  /**
   * Yields the latest version of every match.
   * @returns the feed offset to continue from.
   */
  async *#snapshot(): AsyncGenerator<WatchedVersion, number, undefined> {
    const { store, nextTurn, signal } = this.#deps;
    const { end } = store;
    this.#pending = this.#deps.positions?.current();
    // A new watcher has missed nothing, and has no files to delete.
    const isNew = this.#initialCursor === BEGINNING;
    let last: WatchedVersion | undefined;
    let after: string | undefined;
    do {
      const options = {
        ...this.#options,
        removed: !isNew,
        withUsers: true,
        ...(after && { after }),
      };
      const page = await searchLatest(store, this.#pattern, nextTurn, options);
      const values = await this.#valuesOf(page.entries);
      for (const [i, { id, at, seq, pin, open, by, request, isExpiry }] of page.entries.entries()) {
        // A version that arrived during the snapshot must not precede the events of its ancestors.
        if (await store.duplicates.hasEventFrom(id, end)) {
          if (!isNew) this.#deferred.add(at);
          continue;
        }
        this.#hasSentFiles = isNew;
        if (last !== undefined) yield last;
        // This cursor has no position in the feed, so an interrupted snapshot starts over.
        last = {
          address: at,
          version: seq,
          pin,
          kind: kindOf(pin, open > 1),
          ...(by && { by }),
          ...(request && { writeId: writeIdOf(at, request) }),
          ...(isExpiry && { expired: true }),
          ...(!isNew && { lagged: true }),
          ...values[i],
          cursor: this.cursor,
        };
      }
      after = page.next;
      // An incomplete snapshot must not advance the cursor.
      if (signal.aborted) return end;
    } while (after !== undefined);
    if (last !== undefined) yield { ...last, cursor: this.#cursorAt(end) };
    this.#next = end;
    return end;
  }

  async *#replay(from: number, end: number): AsyncGenerator<WatchedVersion, void, undefined> {
    const { store, nextTurn, signal } = this.#deps;
    for (let n = from; n < end && !signal.aborted;) {
      const { entries, next } = await readBatch(store, n, BATCH_SIZE, end);
      for (const [version, offset] of entries) {
        this.#skipTo(offset);
        yield* this.#emit(version, offset);
      }
      this.#skipTo(next);
      n = next;
      await nextTurn();
    }
  }

  /** Advances over dropped and corrupt versions. */
  #skipTo(n: number): void {
    const { hasFloors, end } = this.#deps.store;
    const from = this.#next ?? n;
    if (hasFloors && from < n) this.#holes = { first: this.#firstHole(from) ?? from, end };
    this.#next = n;
  }

  /** The offset of the first skipped version whose successor may be at offset `n` or later. */
  #firstHole(n: number): number | undefined {
    return this.#holes !== undefined && n < this.#holes.end ? this.#holes.first : undefined;
  }

  async *#emit(version: Version, n: number): AsyncGenerator<WatchedVersion, void, undefined> {
    const { at, seq, pin, by, request, isExpiry } = version;
    const address = parseSeries(at);
    const isMatch =
      matchesPattern(this.#pattern, address) && this.#options.isVisible?.(address) !== false;
    const arrival = isMatch && (await this.#deps.store.duplicates.arrivalOf(version, n));
    if (isMatch && arrival !== 'redundant') {
      const kind = kindOf(pin, await this.#isConflict(version, n));
      const isLagged =
        this.#deferred.delete(at) ||
        (await this.#deps.store.followsGap(version, n, this.#firstHole(n) ?? n));
      const [value] = await this.#valuesOf([version]);
      yield {
        address: at,
        version: seq,
        pin,
        kind,
        ...(by && { by }),
        ...(request && { writeId: writeIdOf(at, request) }),
        ...(arrival === 'reinstated' && { repeated: true }),
        ...(isExpiry && { expired: true }),
        ...(isLagged && { lagged: true }),
        ...value,
        cursor: this.#cursorAt(n + 1),
      };
    }
    // Advance only after the `yield`, when the client has certainly received the event.
    this.#next = n + 1;
  }

  async #isConflict(version: Version, n: number): Promise<boolean> {
    const { store } = this.#deps;
    const latest = await store.latest(parseSeries(version.at));
    if (latest === undefined) return false;
    if (latest.id === version.id) return latest.open > 1;
    // The heads do not show a conflict that has been merged since, or the start of a losing branch.
    // Parents arrive before their children, so this also finds earlier arrivals with higher numbers.
    if (!(await store.isFirstWithNumber(version, n))) return true;
    // The versions that an offline write competes with may have been dropped.
    const floor = await store.floorOf(version.at);
    if (version.seq < firstKept(floor) && !covers(floor, version)) return true;
    if (latest.open < 2) return false;
    for await (const head of store.heads(version.at))
      if (head.id === version.id || areDuplicates(head, version)) return true;
    return false;
  }

  async #valuesOf(versions: readonly ValueRef[]): Promise<readonly Value[]> {
    return (this.#options.values && (await this.#deps.valuesOf?.(versions))) || [];
  }

  #cursorAt(n: number): string {
    const { store, positions } = this.#deps;
    // Keep the pending positions until they hold. A slow client would never reach the newest ones.
    const pending = this.#pending ?? positions?.current();
    const holdsAt = (offset = -1): boolean => pending !== undefined && pending.end <= offset;
    const peers = holdsAt(n) && pending?.peers.length ? pending.peers : this.#peers;
    // The event for `n` may not have been sent yet, so a heartbeat must not get its positions.
    if (holdsAt(this.#next)) this.#peers = peers;
    this.#pending = holdsAt(this.#next) ? undefined : pending;
    const first = this.#firstHole(n);
    const hole = first === undefined ? [] : [{ life: HOLE, n: first }];
    return formatCursor([{ life: store.incarnation, n }, ...hole, ...peers]);
  }
}

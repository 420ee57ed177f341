/**
 * A resumable change stream, like an etcd watch: yields the versions of matching addresses in the
 * order in which this host received them.
 *
 * The cursor `<incarnation>.<n>` points just before offset n in this host's *feed*, its log of all
 * versions. The incarnation is a random id for the run of the daemon that issued the cursor. The
 * feed is never compacted, so a client that resumes from its last cursor misses nothing.
 *
 * If the disk was replaced by an older copy, the stream resumes where that copy ends. If the cursor
 * is unknown, the stream starts with a snapshot: the latest version of every matching address. In
 * both cases the client may see versions twice.
 *
 * A write that several hosts accepted has one event, with the exception in duplicates.ts. The last
 * event of an address is always either its latest write or a `conflict`. A `put` or `rm` outranks
 * every earlier event of its address, so a client that applies them in order never goes back.
 * @module
 */
import { taggedHashHex } from '../../../base/bytes.ts';
import { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { BoundedQueue } from '../../../base/queue.ts';
import type { Address } from '../../address.ts';
import { parseSeries } from '../../parse.ts';
import { matchesPattern } from '../../pattern.ts';
import type { Cursor } from '../store/incarnations.ts';
import { readBatch, type VersionStore } from '../store/store.ts';
import { areDuplicates, type Version } from '../store/version.ts';
import { searchLatest } from './search.ts';

/** The event for one new version. */
export interface WatchedVersion {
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
  /** The cursor for resuming after this event. */
  readonly cursor: string;
}

export interface WatchDeps {
  readonly store: Pick<
    VersionStore,
    | 'incarnation'
    | 'end'
    | 'offsetOf'
    | 'feed'
    | 'onAdded'
    | 'latest'
    | 'heads'
    | 'isFirstWithNumber'
    | 'scanAddresses'
    | 'version'
    | 'duplicates'
  >;
  readonly nextTurn: () => Promise<void>;
  /** Ends the watch. */
  readonly signal: AbortSignal;
}

/** Versions read per batch, so that a slow client never holds a database iterator open. */
const BATCH_SIZE = 256;

/** @throws BAD_REQUEST. */
function parseCursor(text: string): Cursor {
  const [, incarnation, n] = /^([0-9a-f]{1,32})\.(\d{1,15})$/.exec(text) ?? [];
  if (incarnation !== undefined) return { life: incarnation, n: Number(n) };
  throw new BzzzError('BAD_REQUEST', `invalid cursor "${text}"`, {
    hint: 'use a cursor printed by `bzzz watch --json`, or 0.0 to start with the latest versions',
  });
}

const kindOf = (pin: string | null, isConflict: boolean): WatchedVersion['kind'] =>
  isConflict ? 'conflict' : pin === null ? 'rm' : 'put';

/** Hashes the idempotency key. A watcher that knew it could reuse it, and make a retry fail. */
const writeIdOf = (at: string, request: string): string =>
  taggedHashHex('ucxl/version/write', at, request).slice(0, 32);

/** One client's stream. It can be iterated only once. */
export class Watch implements AsyncIterable<WatchedVersion> {
  readonly #deps: WatchDeps;
  readonly #pattern: Address;
  /** The feed offset of the next version. Undefined until the initial snapshot has been sent. */
  #next: number | undefined;
  readonly #initialCursor: string;

  /**
   * @param from a cursor. Without one, only future versions are streamed.
   * @throws BAD_REQUEST.
   */
  constructor(deps: WatchDeps, pattern: Address, from?: string) {
    const { incarnation, end } = deps.store;
    const initial = from === undefined ? { life: incarnation, n: end } : parseCursor(from);
    this.#deps = deps;
    this.#pattern = pattern;
    this.#initialCursor = `${initial.life}.${initial.n}`;
    this.#next = deps.store.offsetOf(initial);
  }

  /** The cursor for resuming after everything delivered so far. */
  get cursor(): string {
    return this.#next === undefined ? this.#initialCursor : this.#cursorAt(this.#next);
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
    let last: WatchedVersion | undefined;
    let after: string | undefined;
    do {
      const options = { removed: true, withUsers: true, ...(after === undefined ? {} : { after }) };
      const page = await searchLatest(store, this.#pattern, nextTurn, options);
      for (const { id, at, seq, pin, open, by, request } of page.entries) {
        // A version that arrived during the snapshot must not precede the events of its ancestors.
        if (await store.duplicates.hasEventFrom(id, end)) continue;
        if (last !== undefined) yield last;
        // Repeat the client's own cursor, so that an interrupted snapshot starts over.
        last = {
          address: at,
          version: seq,
          pin,
          kind: kindOf(pin, open > 1),
          ...(by && { by }),
          ...(request && { writeId: writeIdOf(at, request) }),
          cursor: this.#initialCursor,
        };
      }
      after = page.next;
    } while (after !== undefined && !signal.aborted);
    if (last !== undefined) yield { ...last, cursor: this.#cursorAt(end) };
    this.#next = end;
    return end;
  }

  async *#replay(from: number, end: number): AsyncGenerator<WatchedVersion, void, undefined> {
    const { store, nextTurn, signal } = this.#deps;
    for (let n = from; n < end && !signal.aborted;) {
      const batch = await readBatch(store, n, Math.min(BATCH_SIZE, end - n));
      // Skip a corrupt version, or a resuming client would get stuck on it again.
      if (batch.length === 0) this.#next = ++n;
      for (const version of batch) yield* this.#emit(version, n++);
      await nextTurn();
    }
  }

  async *#emit(version: Version, n: number): AsyncGenerator<WatchedVersion, void, undefined> {
    const { at, seq, pin, by, request } = version;
    const isMatch = matchesPattern(this.#pattern, parseSeries(at));
    const arrival = isMatch && (await this.#deps.store.duplicates.arrivalOf(version, n));
    if (isMatch && arrival !== 'redundant') {
      const kind = kindOf(pin, await this.#isConflict(version, n));
      yield {
        address: at,
        version: seq,
        pin,
        kind,
        ...(by && { by }),
        ...(request && { writeId: writeIdOf(at, request) }),
        ...(arrival === 'reinstated' && { repeated: true }),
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
    if (latest.open < 2) return false;
    for await (const head of store.heads(version.at))
      if (head.id === version.id || areDuplicates(head, version)) return true;
    return false;
  }

  #cursorAt(n: number): string {
    return `${this.#deps.store.incarnation}.${n}`;
  }
}

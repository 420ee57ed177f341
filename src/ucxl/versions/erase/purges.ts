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
 * | key | value |
 * | --- | --- |
 * | `z` | the offset of the first version not yet scanned |
 * | `z/a/<address>` | empty; the address has a marker |
 * | `z/v/<id>` | the offset of the marker that purged this version |
 * | `z/p/<pin>` | a revoked content |
 * | `z/t/<pin>` | empty; the content must be checked, and erased if it is revoked |
 * | `z/r/<pin>/<offset>` | empty; a version references the content |
 * | `z/r` | the offset of the first version not yet in that index, which is built on demand |
 * @module
 */
import { z } from 'zod';
import type { VersionId } from '../../../base/brands.ts';
import { decode, encode, field } from '../../../base/codec.ts';
import { LAST_INSTANT_MS, LIMITS } from '../../../base/limits.ts';
import { Listeners } from '../../../base/listeners.ts';
import type { KeyValue, KeyValueOp } from '../../../base/ports.ts';
import { SerialQueue } from '../../../base/serial-queue.ts';
import type { Purged } from '../../version-reader.ts';
import type { ContentStore } from '../store/content-store.ts';
import { isCorruption, padded, readNumber } from '../store/rows.ts';
import { readBatch, type VersionStore } from '../store/store.ts';
import { byRank, type Version } from '../store/version.ts';
import { coverageOf, type PurgeInput } from './purge-rule.ts';

/** A version with its feed offset. */
type StoredInput = PurgeInput & { readonly n: number; readonly request: string | undefined };

export interface PurgesDeps {
  /** Shared with the version store. */
  readonly kv: KeyValue;
  readonly store: Pick<VersionStore, 'at' | 'end' | 'feed' | 'offsetsOf' | 'onAdded'>;
  readonly contents: Pick<ContentStore, 'refuse'>;
  /** Yields to the event loop. */
  readonly nextTurn: () => Promise<void>;
}

/** A content that is waiting for erasure. A new request for the same pin is a new object. */
export interface Revoked {
  readonly pin: string;
  readonly isLarge: boolean;
}

/** What the purges at one address have covered. */
export interface PurgeSummary {
  /** The highest-ranked marker, if there is one. */
  readonly marker: Pick<Version, 'id' | 'seq'> | undefined;
  /** The numbers of versions with content that are purged, and that are not. */
  readonly purged: number;
  readonly remaining: number;
  /** The contents of the purged versions. */
  readonly pins: ReadonlySet<string>;
}

/** `n` is the offset of one of its versions, and `timeMs` the latest time of those or their markers. */
const revocationRow = z.strictObject({ n: field.uint, timeMs: field.uint, isLarge: z.boolean() });
type Revocation = z.output<typeof revocationRow>;

const keys = {
  cursor: 'z',
  address: (at: string) => `z/a/${at}`,
  version: (id: VersionId) => `z/v/${id}`,
  revoked: (pin: string) => `z/p/${pin}`,
  todo: (pin: string) => `z/t/${pin}`,
  references: (pin: string) => `z/r/${pin}/`,
  indexCursor: 'z/r',
} as const;
const EMPTY = new Uint8Array();
/** Versions or rows per database batch. */
const BATCH_SIZE = 512;

const put = (key: string, value: Uint8Array = EMPTY): KeyValueOp => ({ type: 'put', key, value });

export class Purges {
  /** Emits when there is work for `settle` or for the eraser. */
  readonly changes = new Listeners<void>();
  readonly #deps: PurgesDeps;
  readonly #queue = new SerialQueue();
  /**
   * The addresses with a marker. The value, if known, is a version that descends from all their
   * markers. Its children cannot be purged, so ordinary writes need no look at the history.
   */
  readonly #addresses = new Map<string, VersionId | undefined>();
  readonly #revoked = new Map<string, Revocation>();
  readonly #unchecked = new Set<string>();
  readonly #unerased = new Map<string, Revoked>();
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
    deps.contents.refuse((pin) => purges.isRevoked(pin));
    return purges;
  }

  async #load(): Promise<void> {
    const { kv } = this.#deps;
    const name = (key: string): string => key.slice(keys.todo('').length);
    for await (const [key] of kv.entries(keys.address('')))
      this.#addresses.set(name(key), undefined);
    for await (const [key, row] of kv.entries(keys.revoked('')))
      this.#revoked.set(name(key), decode('revoked content row', revocationRow, row, 128));
    for await (const [key] of kv.entries(keys.todo(''))) this.#unchecked.add(name(key));
    this.#next = await this.#cursor(keys.cursor);
    this.#stored = this.#next;
    this.#hasScanned = this.isSettled;
  }

  async #cursor(key: string): Promise<number> {
    const row = await this.#deps.kv.get(key);
    const n = row === undefined ? 0 : readNumber(row);
    // A cursor beyond the end means that the feed lost its tail.
    return n > this.#deps.store.end ? 0 : n;
  }

  #onAdded(version: Version, n: number): void {
    const isNext = !this.#isScanning && this.#next === n;
    if (isNext && !this.isRevoked(version.pin) && !this.#mayBePurged(version)) {
      this.#next++;
      return;
    }
    // Reads of this address must wait for the scan from now on.
    if (version.isPurge === true) this.#addresses.set(version.at, undefined);
    this.changes.emit();
  }

  /** Whether the version is a marker, or may be covered by one. Call it in feed order. */
  #mayBePurged({ at, id, parents, isPurge }: Version): boolean {
    if (isPurge === true) return true;
    if (!this.#addresses.has(at)) return false;
    const clean = this.#addresses.get(at);
    if (clean === undefined || !parents.includes(clean)) return true;
    this.#addresses.set(at, id);
    return false;
  }

  /** Whether the state reflects every stored version. */
  get isSettled(): boolean {
    return !this.#isScanning && this.#next === this.#deps.store.end && this.#unchecked.size === 0;
  }

  /**
   * Applies all versions that have been stored so far.
   * @throws DISK_FAILED.
   */
  async settle(): Promise<void> {
    const isDone = (): boolean => this.isSettled && this.#next - this.#stored < BATCH_SIZE;
    if (isDone()) return;
    await this.#queue.run(async () => {
      if (isDone()) return;
      this.#isScanning = true;
      try {
        await this.#scan();
        const pins = [...this.#unchecked];
        while (pins.length > 0) await this.#check(pins.splice(0, BATCH_SIZE));
        this.#hasScanned = true;
      } finally {
        this.#isScanning = false;
      }
    });
  }

  async #scan(): Promise<void> {
    const { kv, store } = this.#deps;
    const { end } = store;
    const addresses = new Set<string>();
    const pins = new Set<string>();
    for await (const [version] of this.#feed(this.#next, end)) {
      if (this.#mayBePurged(version)) addresses.add(version.at);
      if (version.pin !== null && this.isRevoked(version.pin)) pins.add(version.pin);
    }
    for (const at of addresses) await this.#applyMarkers(at, end);
    const todo = [...pins].map((pin) => put(keys.todo(pin)));
    await kv.batch([...todo, put(keys.cursor, encode(end))]);
    for (const pin of pins) this.#unchecked.add(pin);
    this.#next = end;
    this.#stored = end;
  }

  /** Yields versions with their offsets, and skips corrupt ones. */
  async *#feed(from: number, end: number): AsyncGenerator<readonly [Version, number]> {
    const { store, nextTurn } = this.#deps;
    for (let n = from; n < end;) {
      const batch = await readBatch(store, n, Math.min(BATCH_SIZE, end - n));
      for (const [i, version] of batch.entries()) yield [version, n + i];
      n += Math.max(1, batch.length);
      if (n < end) await nextTurn();
    }
  }

  /** Marks the purged versions of an address, among those below the offset `end`. */
  async #applyMarkers(at: string, end: number): Promise<void> {
    const { kv, nextTurn } = this.#deps;
    this.#addresses.set(at, undefined);
    const history = await this.#history(at, end);
    let clean = history;
    await kv.put(keys.address(at), EMPTY);
    for (const { marker, purged, later } of coverageOf(history)) {
      if (later !== undefined) clean = clean.filter(({ id }) => later.has(id));
      for (let from = 0; from < purged.length; from += BATCH_SIZE) {
        const ops: KeyValueOp[] = [];
        const pins: string[] = [];
        for (const { id, pin } of purged.slice(from, from + BATCH_SIZE)) {
          if (pin === null || (await kv.get(keys.version(id))) !== undefined) continue;
          ops.push(put(keys.version(id), encode(marker.n)), put(keys.todo(pin)));
          pins.push(pin);
        }
        // Add the pins before the write. If it throws after reaching the disk, a retry skips these
        // versions, and their pins would go unchecked.
        for (const pin of pins) this.#unchecked.add(pin);
        if (ops.length > 0) await kv.batch(ops);
      }
      await nextTurn();
    }
    this.#addresses.set(at, clean.at(-1)?.id);
  }

  /** Returns the versions of an address below the offset `end`, in ascending rank. */
  async #history(at: string, end: number): Promise<readonly StoredInput[]> {
    const history: StoredInput[] = [];
    for await (const n of this.#deps.store.offsetsOf(at)) {
      const version = n < end ? await this.#versionAt(n) : undefined;
      if (version === undefined) continue;
      const { id, seq, parents, pin, timeMs, isPurge, request } = version;
      history.push({ id, seq, parents, pin, timeMs, n, request, ...(isPurge && { isPurge }) });
    }
    return history;
  }

  /** Returns undefined if the version is corrupt. */
  #versionAt(n: number): Promise<Version | undefined> {
    return this.#deps.store.at(n).catch((thrown: unknown) => {
      if (!isCorruption(thrown)) throw thrown;
      return undefined;
    });
  }

  /** Revokes each content whose versions are all purged, and makes the others live. */
  async #check(pins: readonly string[]): Promise<void> {
    await this.#indexReferences();
    const results = await Promise.all(
      pins.map(async (pin) => ({ pin, revocation: await this.#revocationOf(pin) })),
    );
    const rows = results.flatMap(({ pin, revocation }): KeyValueOp[] =>
      revocation === undefined
        ? [keys.revoked(pin), keys.todo(pin)].map((key) => ({ type: 'del', key }))
        : [put(keys.revoked(pin), encode(revocation)), put(keys.todo(pin))],
    );
    await this.#deps.kv.batch(rows);
    for (const { pin, revocation } of results) {
      if (revocation === undefined) {
        this.#revoked.delete(pin);
        this.#unerased.delete(pin);
      } else {
        this.#revoked.set(pin, revocation);
        this.#unerased.set(pin, { pin, isLarge: revocation.isLarge });
      }
      this.#unchecked.delete(pin);
    }
  }

  /** Returns undefined if the content is live. */
  async #revocationOf(pin: string): Promise<Revocation | undefined> {
    let revocation: Revocation | undefined;
    for await (const [version, n] of this.#references(pin)) {
      const row = await this.#deps.kv.get(keys.version(version.id));
      if (row === undefined) return undefined;
      const marker = await this.#versionAt(readNumber(row));
      const timeMs = Math.max(version.timeMs, marker?.timeMs ?? 0, revocation?.timeMs ?? 0);
      const isLarge = version.size > LIMITS.contentBytes || revocation?.isLarge === true;
      revocation = { n, timeMs, isLarge };
    }
    if (revocation) revocation.timeMs = Math.max(revocation.timeMs, this.revokedAt(pin) ?? 0);
    return revocation;
  }

  async #indexReferences(): Promise<void> {
    const { kv, store } = this.#deps;
    const { end } = store;
    const from = await this.#cursor(keys.indexCursor);
    if (from === end) return;
    const ops: KeyValueOp[] = [];
    const write = (next: number) =>
      kv.batch([...ops.splice(0), put(keys.indexCursor, encode(next))]);
    for await (const [{ pin }, n] of this.#feed(from, end)) {
      if (pin !== null) ops.push(put(keys.references(pin) + padded(n)));
      if (ops.length === BATCH_SIZE) await write(n + 1);
    }
    await write(end);
  }

  async *#references(pin: string): AsyncGenerator<readonly [Version, number]> {
    const prefix = keys.references(pin);
    for await (const [key] of this.#deps.kv.entries(prefix)) {
      const n = Number(key.slice(prefix.length));
      const version = await this.#versionAt(n);
      if (version?.pin === pin) yield [version, n];
    }
  }

  /** Returns the marker that purged a version, or undefined if it is not purged. */
  async markerOf({ at, id }: Pick<Version, 'at' | 'id'>): Promise<Version | undefined> {
    if (this.#hasScanned && !this.#addresses.has(at)) return undefined;
    // `settle` may also store its cursor, and a read must not need a writable disk.
    if (!this.isSettled) await this.settle();
    const row = await this.#deps.kv.get(keys.version(id));
    return row === undefined ? undefined : this.#deps.store.at(readNumber(row));
  }

  /**
   * Returns the markers of an address from which none of these versions descends. A new version needs
   * them as parents, or they could purge it. The heads are not enough: of two duplicates only one is
   * a head, and the marker may be an ancestor of the other.
   */
  async markersMissedBy(at: string, heads: readonly Version[]): Promise<readonly Version[]> {
    const { store } = this.#deps;
    const clean = this.#addresses.get(at);
    if (!this.#addresses.has(at) || heads.some(({ id }) => id === clean)) return [];
    const missed: Version[] = [];
    for (const { marker, later } of coverageOf(await this.#history(at, store.end))) {
      if (later === undefined) break;
      // A marker that outranks the heads has only just arrived, so it is concurrent with the write.
      const isOlder = heads.some((head) => byRank(head, marker) < 0);
      if (isOlder && !heads.some(({ id }) => later.has(id))) missed.push(await store.at(marker.n));
    }
    return missed;
  }

  /** If a content is revoked, returns one of its versions and that version's marker. */
  async purgedContent(pin: string): Promise<Purged | undefined> {
    if (this.#hasScanned && !this.isRevoked(pin)) return undefined;
    // A new version may have made the content live again.
    if (!this.isSettled) await this.settle();
    const revocation = this.#revoked.get(pin);
    if (revocation === undefined) return undefined;
    const version = await this.#deps.store.at(revocation.n);
    const marker = await this.markerOf(version);
    return marker && { version, marker };
  }

  async summary(at: string): Promise<PurgeSummary> {
    const { kv, store } = this.#deps;
    const { end } = store;
    await this.settle();
    const history = await this.#history(at, end);
    const pins = new Set<string>();
    // The copies of a retried write count once, as in the history.
    const writes = new Set<string>();
    let remaining = 0;
    for (const { id, pin, request } of history) {
      if (pin === null) continue;
      if ((await kv.get(keys.version(id))) === undefined) remaining++;
      else {
        writes.add(`${request ?? id} ${pin}`);
        pins.add(pin);
      }
    }
    return {
      marker: history.findLast(({ isPurge }) => isPurge),
      purged: writes.size,
      remaining,
      pins,
    };
  }

  /** Returns up to `limit` addresses that have a content in a version that is not purged. */
  async addressesWith(pin: string, limit: number): Promise<readonly string[]> {
    await this.settle();
    await this.#queue.run(() => this.#indexReferences());
    const found = new Set<string>();
    for await (const [{ at, id }] of this.#references(pin)) {
      if (!found.has(at) && (await this.#deps.kv.get(keys.version(id))) === undefined)
        found.add(at);
      if (found.size === limit) break;
    }
    return [...found];
  }

  isRevoked(pin: string | null): boolean {
    return pin !== null && this.#revoked.has(pin);
  }

  /** Whether a content is revoked, and this host has no copy of it. */
  isErased(pin: string): boolean {
    return this.isRevoked(pin) && !this.#unerased.has(pin) && !this.#unchecked.has(pin);
  }

  /**
   * If a content is revoked, returns a Unix time in ms. Requests to keep the content that were
   * signed until then are void.
   */
  revokedAt(pin: string): number | undefined {
    return this.#revoked.get(pin)?.timeMs;
  }

  /** Raises the result of `revokedAt`. A member chose the time, and a later one must still exist. */
  voidRequestsUntil(pin: string, timeMs: number): void {
    const revocation = this.#revoked.get(pin);
    if (revocation === undefined) return;
    revocation.timeMs = Math.max(revocation.timeMs, Math.min(timeMs, LAST_INSTANT_MS));
  }

  /**
   * Call before storing a revoked content. It is then erased again, unless a version makes it live.
   * @throws DISK_FAILED.
   */
  expectCopy(pin: string): Promise<void> {
    return this.#queue.run(async () => {
      const revocation = this.#revoked.get(pin);
      if (revocation === undefined) return;
      this.#unerased.set(pin, { pin, isLarge: revocation.isLarge });
      await this.#deps.kv.put(keys.todo(pin), EMPTY);
    });
  }

  /** The revoked contents of which this host may have a copy. */
  get unerased(): readonly Revoked[] {
    return [...this.#unerased.values()];
  }

  /**
   * @param contents from `unerased`.
   * @throws DISK_FAILED.
   */
  markErased(contents: readonly Revoked[]): Promise<void> {
    return this.#queue.run(async () => {
      const done = contents.filter((one) => this.#unerased.get(one.pin) === one);
      await this.#deps.kv.batch(done.map(({ pin }) => ({ type: 'del', key: keys.todo(pin) })));
      for (const { pin } of done) this.#unerased.delete(pin);
    });
  }
}

/**
 * This host's persistent replica of all version records in the cluster. Versions are appended to a
 * log, the *feed*, and indexed by id, address and request id. Concurrent writes are batched into
 * one fsync (group commit), together with their small contents.
 *
 * The versions of an address form a DAG. A *head* is a version without children, and the *latest*
 * version is the one with the highest sequence number, with ties broken by id.
 * @module
 */

import { z } from 'zod';
import { BoundedMap } from '../../../base/bounded-map.ts';
import type { ClusterId, PeerId, VersionId } from '../../../base/brands.ts';
import { toHex } from '../../../base/bytes.ts';
import { decode, encode, field } from '../../../base/codec.ts';
import type { DiskReserve } from '../../../base/disk-reserve.ts';
import { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { Listeners } from '../../../base/listeners.ts';
import type { KeyValue, KeyValueOp, Random } from '../../../base/ports.ts';
import { type RangeDigests, rootHash } from '../../../base/reconciliation.ts';
import { WriteBatch } from '../../../base/write-batch.ts';
import { DEFAULT_QUOTAS } from '../../../dht/capacity.ts';
import type { Room } from '../../../dht/peer-space.ts';
import { type Address, seriesId } from '../../address.ts';
import { parseSeries } from '../../parse.ts';
import {
  type Admission,
  type AdmissionContext,
  admit,
  type LatestEntry,
  readLatestRow,
  readRequestRow,
  type Totals,
  tryParseAddress,
} from './admission.ts';
import type { Commit, ContentBatch, ContentStore } from './content-store.ts';
import { CounterChanges, type Counters, loadCounters } from './counters.ts';
import { type Demand, DiskGate } from './disk-gate.ts';
import { Duplicates } from './duplicates.ts';
import {
  type Cursor,
  decodeIncarnations,
  encodeIncarnations,
  type Incarnation,
  resumeOffset,
  withIncarnation,
} from './incarnations.ts';
import {
  type Origin,
  type QuotaUsage,
  quotaUsage,
  type RecordLimits,
  recordQuotaError,
  recordRoom,
} from './quota.ts';
import {
  type Content,
  decodeFeedRow,
  encodeFeedRow,
  INCARNATIONS_KEY,
  isCorruption,
  missingVersion,
  readNumber,
  rowKeys,
} from './rows.ts';
import { type Rank, readStoredVersion, type StoredEnvelope, type Version } from './version.ts';

export interface VersionStoreDeps {
  /** A dedicated database namespace. */
  readonly kv: KeyValue;
  /** Must use the same `kv`. */
  readonly contents: Pick<ContentStore, 'transaction' | 'quotaError' | 'refuses'>;
  readonly clusterId: ClusterId;
  readonly random: Random;
  readonly mayWrite: AdmissionContext['mayWrite'];
  /** The number of cluster members. */
  readonly memberCount: () => number;
  /** Yields to the event loop. */
  readonly nextTurn: () => Promise<void>;
  /** Read on every use. @default DEFAULT_QUOTAS.records */
  readonly maxBytes?: number;
  readonly reserve?: DiskReserve | undefined;
}

/** `lacksContent` marks a stored version whose content did not fit, or was deleted. */
export type AddResult = Admission & { readonly lacksContent?: true };

interface PendingWrite {
  readonly version: Version;
  readonly origin: Origin;
  readonly content: Uint8Array | undefined;
  readonly isContentDeclined: boolean;
  readonly done: (result: AddResult) => void;
  readonly failed: (reason: unknown) => void;
}

const cursorRow = z.strictObject({ life: z.string(), n: field.uint });
/** Maximum versions per commit, which bounds write latency. */
const BATCH_SIZE = 1_024;
/** Versions processed before yielding to the event loop. */
const YIELD_EVERY = 32;
/** Size of the cache of recent versions, which are the likely parents of the next ones. */
const RECENT_CACHE_SIZE = 1_024;

export class VersionStore {
  readonly gate: DiskGate;
  readonly #deps: VersionStoreDeps;
  readonly #incarnations: readonly Incarnation[];
  #counters: Counters;
  #duplicates: Duplicates;
  #recent = new BoundedMap<VersionId, Version>(RECENT_CACHE_SIZE);
  /** An offset that `isFirstWithNumber` found, by `rowKeys.ofSeq`. It saves later siblings a scan. */
  readonly #earlierSiblings = new BoundedMap<string, number>(RECENT_CACHE_SIZE);
  readonly #listeners = new Listeners<Version, [n: number, hasContent: boolean]>();
  #pending: PendingWrite[] = [];
  #isWriting = false;
  /** The current or last group commit. */
  #transaction: Promise<readonly AddResult[]> | undefined;
  /** Versions whose rows are corrupt. They count as missing until a peer sends them again. */
  readonly #corrupt = new Set<VersionId>();
  /**
   * Set after a failed write, which may still have reached the disk. Counters must then be
   * reloaded.
   */
  #needsReload = false;

  private constructor(
    deps: VersionStoreDeps,
    incarnations: readonly Incarnation[],
    counters: Counters,
  ) {
    this.#deps = deps;
    this.gate = new DiskGate(deps.reserve);
    this.#incarnations = incarnations;
    this.#counters = counters;
    this.#duplicates = this.#newDuplicates();
  }

  #newDuplicates(): Duplicates {
    const { kv, nextTurn } = this.#deps;
    return new Duplicates({ kv, nextTurn, settled: () => this.committed(), store: this });
  }

  /** Waits for the current group commit. Until then, its rows can be ahead of the digests. */
  committed(): Promise<unknown> {
    return Promise.allSettled([this.#transaction]);
  }

  /**
   * Opens the store and begins a new *incarnation* of its feed. An incarnation is one run of the
   * daemon. Cursors name their incarnation, so that a rollback of this disk can be detected.
   * @throws DISK_FAILED; BAD_MESSAGE for corrupt rows.
   */
  static async open(deps: VersionStoreDeps): Promise<VersionStore> {
    const { kv, random } = deps;
    const counters = await loadCounters(kv);
    const row = await kv.get(INCARNATIONS_KEY);
    const incarnation = { id: toHex(random.bytes(16)), from: counters.end };
    const incarnations = withIncarnation(
      row === undefined ? [] : decodeIncarnations(row),
      incarnation,
    );
    // The incarnation must be durable before any peer learns its id.
    await kv.put(INCARNATIONS_KEY, encodeIncarnations(incarnations), { sync: true });
    return new VersionStore(deps, incarnations, counters);
  }

  /** The random id of the current incarnation. */
  get incarnation(): string {
    return this.#incarnations.at(-1)?.id ?? '';
  }

  /**
   * Returns the offset at which a cursor resumes, or undefined if it does not belong to this feed.
   */
  offsetOf(cursor: Cursor): number | undefined {
    return resumeOffset(this.#incarnations, this.#counters.end, cursor);
  }

  /** The number of versions, which is also the feed offset of the next one. */
  get end(): number {
    return this.#counters.end;
  }

  /** Decides which copy of a retried write clients see. */
  get duplicates(): Duplicates {
    return this.#duplicates;
  }

  get digests(): RangeDigests {
    return this.#counters.digests;
  }

  get hash(): Uint8Array {
    return rootHash('ucxl/version/sums', this.#counters.digests);
  }

  /** The number of addresses, and of addresses in conflict. */
  get total(): Totals {
    return this.#counters.total;
  }

  get usage(): QuotaUsage {
    return quotaUsage(this.#counters.used, this.limits.maxBytes);
  }

  /** Returns the error that a local write by `author` would get if its quota is used up. */
  quotaError(author: PeerId): BzzzError | undefined {
    return recordQuotaError(author, 'own', this.#counters.used, this.limits);
  }

  roomFor(author: PeerId): Room {
    return recordRoom(author, this.#counters.used, this.limits.maxBytes);
  }

  get limits(): RecordLimits {
    const { maxBytes = DEFAULT_QUOTAS.records, memberCount } = this.#deps;
    return { maxBytes, members: memberCount() };
  }

  /** Whether this host knows the version's author, and that author may write at its address. */
  #isAuthorized({ author, at }: Version): boolean {
    const address = tryParseAddress(at);
    return address !== undefined && this.#deps.mayWrite(author, address) === true;
  }

  /** Whether the version at feed offset `n` arrived before all others with its address and number. */
  async isFirstWithNumber({ at, seq }: Version, n: number): Promise<boolean> {
    const prefix = rowKeys.ofSeq(seriesId(at), seq);
    if ((this.#earlierSiblings.get(prefix) ?? n) < n) return false;
    for await (const [, row] of this.#deps.kv.entries(prefix)) {
      const offset = readNumber(row);
      if (offset >= n) continue;
      this.#earlierSiblings.set(prefix, offset);
      return false;
    }
    return true;
  }

  /**
   * Subscribes to new versions. They are reported in feed order, once they are on disk.
   * `hasContent` is true if the version's content came with it and is stored too.
   */
  onAdded(listener: (version: Version, n: number, hasContent: boolean) => void): () => void {
    return this.#listeners.add(listener);
  }

  /**
   * Adds versions. Parents must precede their children.
   * @param contents small contents by pin. Each is stored only if its version is. If it exceeds the
   * quota, a version of the origin `own` is refused, and any other is stored without it.
   * @throws DISK_FAILED, in which case they may still appear later.
   */
  async add(
    versions: readonly Version[],
    originOf: (version: Version) => Origin = () => 'others',
    contents?: ReadonlyMap<string, Uint8Array>,
    demand: Demand = 'request',
  ): Promise<readonly AddResult[]> {
    for (const version of versions) {
      if (version.isPurge === true && this.#isAuthorized(version)) this.gate.noteMarker(version);
    }
    const added = versions.map((version): AddResult | Promise<AddResult> => {
      const content = version.pin === null ? undefined : contents?.get(version.pin);
      const { refusal, isContentDeclined, refund } = this.gate.admit(version, content, demand);
      if (refusal !== undefined) return { state: 'refused', reason: refusal };
      const { promise, resolve: done, reject: failed } = Promise.withResolvers<AddResult>();
      const origin = originOf(version);
      this.#pending.push({ version, origin, content, isContentDeclined, done, failed });
      if (refund) promise.then(({ state }) => state === 'added' || refund(), refund);
      return promise;
    });
    void this.#write();
    return Promise.all(added);
  }

  /**
   * A dry run of `add` for one version, without its content.
   * @throws DISK_FAILED.
   */
  async check(version: Version, origin: Origin): Promise<Admission> {
    const { kv, mayWrite, reserve } = this.#deps;
    const reason =
      recordQuotaError(version.author, origin, this.#counters.used, this.limits) ??
      reserve?.refusal('request', 2 * LIMITS.contentBytes);
    if (reason !== undefined) return { state: 'refused', reason };
    return admit(new WriteBatch(kv), version, this.end, {
      mayWrite,
      addToTotals: () => {},
      version: async (id) => this.#recent.get(id) ?? this.#parent(id, kv),
      versionAt: (row) => this.at(readNumber(row)),
    });
  }

  async #write(): Promise<void> {
    if (this.#isWriting) return;
    this.#isWriting = true;
    const { contents, nextTurn, reserve } = this.#deps;
    while (this.#pending.length > 0) {
      // Let the other requests of this iteration of the event loop join the group.
      await nextTurn();
      const group = this.#pending.splice(0, BATCH_SIZE);
      if (reserve && group.some(({ version }) => this.gate.isForPurge(version)))
        await reserve.prepareDeletion();
      try {
        this.#transaction = contents.transaction((batch, commit) =>
          this.#addGroup(group, batch, commit),
        );
        const admissions = await this.#transaction;
        for (const [i, { done }] of group.entries()) done(admissions[i] ?? { state: 'early' });
      } catch (thrown) {
        this.#needsReload = true;
        for (const { failed } of group) failed(thrown);
      }
    }
    this.#isWriting = false;
  }

  /**
   * Adopts the versions that a failed write has left on the disk. The next write does that too.
   * @throws DISK_FAILED.
   */
  async recover(): Promise<void> {
    if (this.#needsReload) await this.#deps.contents.transaction(() => this.#reload());
  }

  /**
   * Reloads the counters from disk, and reports the versions that are new.
   * @throws DISK_FAILED while the disk is not writable.
   */
  async #reload(): Promise<void> {
    // Write before reading. After a failure the database reopens on the next write, and until then
    // reads may not match the disk.
    await this.#deps.kv.put(INCARNATIONS_KEY, encodeIncarnations(this.#incarnations), {
      sync: true,
    });
    const first = this.end;
    const counters = await loadCounters(this.#deps.kv);
    const found: Version[] = [];
    for (let n = first; n < counters.end; n++) found.push(await this.at(n));
    this.#counters = counters;
    this.#duplicates = this.#newDuplicates();
    this.#recent = new BoundedMap(RECENT_CACHE_SIZE);
    this.#needsReload = false;
    for (const [i, version] of found.entries()) this.#listeners.emit(version, first + i, false);
  }

  async #addGroup(
    group: readonly PendingWrite[],
    batch: ContentBatch,
    commit: Commit,
  ): Promise<readonly AddResult[]> {
    const { mayWrite, nextTurn } = this.#deps;
    const limits = this.limits;
    if (this.#needsReload) await this.#reload();
    const built = new Map<VersionId, Version>();
    const changes = new CounterChanges(this.#counters);
    const rows: AdmissionContext = {
      mayWrite,
      addToTotals: (change) => changes.addToTotals(change),
      version: async (id) => built.get(id) ?? this.#recent.get(id) ?? this.#parent(id, batch),
      versionAt: (row) => this.#versionAt(readNumber(row), batch),
    };
    const added: (readonly [Version, hasContent: boolean, copyOf: Rank | undefined])[] = [];
    const admissions: AddResult[] = [];
    for (const [i, write] of group.entries()) {
      const { version, origin, content } = write;
      if (i % YIELD_EVERY === YIELD_EVERY - 1) await nextTurn();
      if (this.#corrupt.delete(version.id)) await repair(version, batch);
      const quotaError =
        (await this.#contentQuotaError(write, batch)) ??
        recordQuotaError(version.author, origin, changes.used, limits);
      const admission: Admission =
        quotaError === undefined
          ? await admit(batch, version, changes.end, rows)
          : { state: 'refused', reason: quotaError };
      const lacksContent = await this.#addContent(write, admission, batch);
      admissions.push(lacksContent ? { ...admission, lacksContent } : admission);
      if (admission.state !== 'added') continue;
      added.push([version, content !== undefined && !lacksContent, admission.copyOf]);
      built.set(version.id, version);
      changes.addVersion(version);
    }
    if (batch.isEmpty) return admissions;
    changes.writeTo(batch);
    await commit({ sync: true, immediate: true });
    const first = this.end;
    changes.apply();
    for (const [i, [version, hasContent, copyOf]] of added.entries()) {
      if (copyOf !== undefined) this.#duplicates.noteCopy(version, first + i, copyOf);
      this.#recent.set(version.id, version);
      this.#listeners.emit(version, first + i, hasContent);
    }
    return admissions;
  }

  async #contentQuotaError(
    { version: { pin, author }, origin, content }: PendingWrite,
    batch: ContentBatch,
  ): Promise<BzzzError | undefined> {
    if (origin !== 'own' || pin === null || content === undefined) return undefined;
    const isAccepted = await batch.accepts(pin, content, author);
    return isAccepted ? undefined : this.#deps.contents.quotaError(author);
  }

  /** Adds the content of a stored version to the batch. @returns true if it was left out. */
  async #addContent(
    { version, content, isContentDeclined }: PendingWrite,
    { state }: Admission,
    batch: ContentBatch,
  ): Promise<boolean> {
    const { pin, author } = version;
    if (pin === null || state === 'early' || state === 'refused') return false;
    if (state === 'known' && (await this.#deps.contents.refuses(pin))) return true;
    // A replay must not restore a pruned content, or its sender could fill any author's quota.
    if (state === 'known' && ((await batch.isPruned(pin)) || !this.#isAuthorized(version)))
      return true;
    if (isContentDeclined) return !(await batch.hasContent(pin));
    return content !== undefined && (await batch.addContent(pin, content, author)) === 'over quota';
  }

  /**
   * Loads a parent version. A corrupt parent counts as missing, so that it is fetched again and
   * does not fail the whole batch.
   */
  async #parent(id: VersionId, rows: Pick<KeyValue, 'get'>): Promise<Version | undefined> {
    try {
      return await this.#version(id, rows);
    } catch (thrown) {
      if (!isCorruption(thrown)) throw thrown;
      this.#corrupt.add(id);
      return undefined;
    }
  }

  /**
   * Returns undefined if this host does not have the version.
   * @throws DISK_FAILED.
   */
  version(id: VersionId): Promise<Version | undefined> {
    return this.#version(id, this.#deps.kv);
  }

  /**
   * Returns the signed record without decoding it.
   * @throws DISK_FAILED.
   */
  async envelope(id: VersionId): Promise<Uint8Array | undefined> {
    const { kv } = this.#deps;
    const n = await kv.get(rowKeys.id(id));
    return n === undefined ? undefined : (await this.#row(readNumber(n), kv)).envelope;
  }

  async #version(id: VersionId, rows: Pick<KeyValue, 'get'>): Promise<Version | undefined> {
    const row = await rows.get(rowKeys.id(id));
    return row === undefined ? undefined : this.#versionAt(readNumber(row), rows);
  }

  async #versionAt(n: number, rows: Pick<KeyValue, 'get'>): Promise<Version> {
    return readStoredVersion(this.#deps.clusterId, await this.#row(n, rows));
  }

  async #row(n: number, rows: Pick<KeyValue, 'get'>): Promise<StoredEnvelope> {
    const row = await rows.get(rowKeys.feed(n));
    if (row !== undefined) return decodeFeedRow(row);
    throw missingVersion(n);
  }

  /**
   * Returns the version at feed offset `n`.
   * @throws STORE_CORRUPT if it is missing.
   */
  at(n: number): Promise<Version> {
    return this.#versionAt(n, this.#deps.kv);
  }

  /** Yields versions in arrival order, starting at offset `from`. */
  async *feed(from: number): AsyncGenerator<Version> {
    for await (const row of this.#feedRows(from)) {
      yield readStoredVersion(this.#deps.clusterId, row);
    }
  }

  /** Like `feed`, but returns only the ids. */
  async ids(from: number, limit: number): Promise<VersionId[]> {
    const ids: VersionId[] = [];
    for await (const { id } of this.#feedRows(from)) {
      ids.push(id);
      if (ids.length === limit) break;
    }
    return ids;
  }

  async *#feedRows(from: number): AsyncGenerator<StoredEnvelope> {
    const end = this.#counters.end;
    let n = from;
    if (n >= end) return;
    for await (const [key, row] of this.#deps.kv.entries('f/', rowKeys.feed(n))) {
      if (key !== rowKeys.feed(n)) break;
      n++;
      yield decodeFeedRow(row);
      if (n === end) return;
    }
    throw missingVersion(n);
  }

  /** Returns the index entry for the latest version of an address. */
  async latest(address: Address): Promise<LatestEntry | undefined> {
    const row = await this.#deps.kv.get(rowKeys.address(address));
    return row === undefined ? undefined : readLatestRow(row);
  }

  /**
   * Scans the address index, which is sorted by project, task, agent, role and path. Yields each
   * key with a function that decodes its row on demand.
   * @param prefix a prefix of `rowKeys.address`.
   * @param from the key to start at.
   */
  async *scanAddresses(
    prefix: string,
    from = prefix,
  ): AsyncGenerator<readonly [key: string, head: () => LatestEntry]> {
    for await (const [key, row] of this.#deps.kv.entries(prefix, from)) {
      yield [key, () => readLatestRow(row)];
    }
  }

  /** Yields the heads of an address, highest first. The latest version is always included. */
  async *heads(at: string): AsyncGenerator<Version> {
    const head = await this.latest(parseSeries(at));
    const newest = head && (this.#recent.get(head.id) ?? (await this.version(head.id)));
    if (newest === undefined) return;
    yield newest;
    // Skip the slow range scan in the usual case, where there is no conflict.
    if (head?.open === 1) return;
    for await (const version of this.#listed(rowKeys.headsOf(seriesId(at)))) {
      if (version.id !== newest.id) yield version;
    }
  }

  /** Returns up to `limit` heads of an address, highest first. */
  async topHeads(at: string, limit: number): Promise<readonly Version[]> {
    const newest: Version[] = [];
    for await (const version of this.heads(at)) {
      newest.push(version);
      if (newest.length === limit) break;
    }
    return newest;
  }

  /** Counts the versions that conflict with the latest one. See `competing` in version.ts. */
  async conflictsOf({ at, open }: LatestEntry): Promise<number> {
    if (open === 1) return 0;
    for await (const { isOrdered } of this.heads(at)) if (isOrdered !== true) return open - 1;
    return 0;
  }

  /** Yields all versions of an address that have this sequence number, up to feed offset `end`. */
  async *withNumber(at: string, seq: number, end?: number): AsyncGenerator<Version> {
    yield* this.#listed(rowKeys.ofSeq(seriesId(at), seq), end);
  }

  /** Yields the feed offsets of all versions of an address, in ascending rank. */
  async *offsetsOf(at: string): AsyncGenerator<number> {
    for await (const [, row] of this.#deps.kv.entries(rowKeys.history(seriesId(at))))
      yield readNumber(row);
  }

  /** Returns the version that arrived first among those with this address and sequence number. */
  async firstArrived(at: string, seq: number): Promise<Version | undefined> {
    const { kv } = this.#deps;
    let first: number | undefined;
    for await (const [, row] of kv.entries(rowKeys.ofSeq(seriesId(at), seq))) {
      first = Math.min(first ?? Number.MAX_SAFE_INTEGER, readNumber(row));
    }
    return first === undefined ? undefined : this.#versionAt(first, kv);
  }

  async *#listed(prefix: string, end = Number.POSITIVE_INFINITY): AsyncGenerator<Version> {
    const { kv } = this.#deps;
    for await (const [, row] of kv.entries(prefix)) {
      const n = readNumber(row);
      if (n < end) yield await this.#versionAt(n, kv);
    }
  }

  /**
   * Finds the version that a client's request created. Request ids are public, so other members can
   * reuse them. The closest match wins: same address and content, then same address, then any. If
   * disconnected hosts each created a version for the request, the one in the history wins.
   */
  async ofRequest(request: string, at: string, content?: Content): Promise<Version | undefined> {
    const highest = await this.#highestOfRequest(request, at, content);
    if (highest === undefined) return undefined;
    const shown = await this.#duplicates.canonical(highest);
    // Duplicates can differ in their media type, but a retry must find its own.
    return shown.type === highest.type ? shown : highest;
  }

  async #highestOfRequest(
    request: string,
    at: string,
    content?: Content,
  ): Promise<Version | undefined> {
    const versionIn = async (key: string): Promise<Version | undefined> => {
      const row = await this.#deps.kv.get(key);
      return row === undefined ? undefined : this.version(readRequestRow(row).id);
    };
    const highest = await versionIn(rowKeys.request(request));
    if (highest === undefined) return undefined;
    const isHere = highest.at === at;
    if (content !== undefined) {
      if (isHere && highest.pin === content.pin && highest.type === content.type) return highest;
      const same = await versionIn(rowKeys.sharedRequest(request, at, content));
      if (same !== undefined) return same;
    }
    return isHere ? highest : ((await versionIn(rowKeys.sharedRequest(request, at))) ?? highest);
  }

  async has(id: VersionId): Promise<boolean> {
    return !this.#corrupt.has(id) && (await this.#deps.kv.get(rowKeys.id(id))) !== undefined;
  }

  /** Yields the version ids that start with this byte, given in hex. */
  async *idsInRange(byte: string): AsyncGenerator<VersionId> {
    const prefix = rowKeys.id(byte);
    for await (const [key] of this.#deps.kv.entries(prefix)) yield key.slice(2) as VersionId;
  }

  /** Returns this host's cursor in a peer's feed. */
  async cursorFor(peer: PeerId): Promise<Cursor | undefined> {
    const row = await this.#deps.kv.get(rowKeys.cursor(peer));
    return row === undefined ? undefined : decode('cursor', cursorRow, row, 128);
  }

  /** Returns a peer's last checkpoint: the peer's signed statement of how long its feed was. */
  checkpointOf(peer: PeerId): Promise<Uint8Array | undefined> {
    return this.#deps.kv.get(rowKeys.checkpoint(peer));
  }

  async saveCursor(peer: PeerId, cursor: Cursor, checkpoint?: Uint8Array): Promise<void> {
    const ops: KeyValueOp[] = [{ type: 'put', key: rowKeys.cursor(peer), value: encode(cursor) }];
    if (checkpoint !== undefined)
      ops.push({ type: 'put', key: rowKeys.checkpoint(peer), value: checkpoint });
    await this.#deps.kv.batch(ops);
  }

  /**
   * Records that a peer has proved that this host's disk lost versions of an incarnation.
   * @returns false if the peer had proved that before.
   */
  async noteRollback(peer: PeerId, incarnation: string): Promise<boolean> {
    const { kv } = this.#deps;
    const key = rowKeys.rollback(peer, incarnation);
    if ((await kv.get(key)) !== undefined) return false;
    await kv.put(key, new Uint8Array());
    return true;
  }
}

/** Rewrites a corrupt version at its existing feed offset. */
async function repair(version: Version, batch: WriteBatch): Promise<void> {
  const row = await batch.get(rowKeys.id(version.id));
  if (row !== undefined) batch.put(rowKeys.feed(readNumber(row)), encodeFeedRow(version));
}

/**
 * Reads up to `limit` versions from the feed, and stops before a corrupt one. An empty result means
 * that the first version is corrupt and the caller should skip it.
 * @throws DISK_FAILED.
 */
export async function readBatch(
  store: Pick<VersionStore, 'feed'>,
  from: number,
  limit: number,
): Promise<readonly Version[]> {
  const versions: Version[] = [];
  try {
    for await (const version of store.feed(from)) {
      versions.push(version);
      if (versions.length === limit) break;
    }
  } catch (thrown) {
    if (!(thrown instanceof BzzzError) || thrown.code === 'DISK_FAILED') throw thrown;
  }
  return versions;
}

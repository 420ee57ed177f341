/**
 * This host's persistent replica of all version records in the cluster. Versions are appended to a
 * log, the *feed*, and indexed by id, address and request id. Concurrent writes are batched into
 * one fsync (group commit), together with their small contents.
 *
 * The versions of an address form a DAG. A *head* is a version without children, and the *latest*
 * version is the one with the highest sequence number, with ties broken by id. Dropped versions
 * (drops.ts) leave holes in the feed, whose offsets are never used again.
 * @module
 */

import { z } from 'zod';
import { BoundedMap } from '../../../base/bounded-map.ts';
import type { ClusterId, PeerId, VersionId } from '../../../base/brands.ts';
import { toHex } from '../../../base/bytes.ts';
import { decode, encode, field } from '../../../base/codec.ts';
import type { DiskReserve } from '../../../base/disk-reserve.ts';
import type { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { Listeners } from '../../../base/listeners.ts';
import type { Clock, KeyValue, KeyValueOp, Random } from '../../../base/ports.ts';
import { type RangeDigests, rootHash } from '../../../base/reconciliation.ts';
import { SingleFlight } from '../../../base/single-flight.ts';
import { WriteBatch } from '../../../base/write-batch.ts';
import { DEFAULT_QUOTAS } from '../../../dht/capacity.ts';
import type { Room } from '../../../dht/peer-space.ts';
import { type Address, seriesId } from '../../address.ts';
import { parseSeries } from '../../parse.ts';
import { LatestCache, type LatestEntry, readLatestRow, type Totals } from './address-index.ts';
import { type Admission, type AdmissionContext, admit, tryParseAddress } from './admission.ts';
import type { Commit, ContentBatch, ContentStore } from './content-store.ts';
import { CounterChanges, type Counters, loadCounters } from './counters.ts';
import { type Demand, DiskGate } from './disk-gate.ts';
import { Drops, type Edit } from './drops.ts';
import { Duplicates } from './duplicates.ts';
import { covers, type Floor, firstKept, includes, mergeFloors } from './floor.ts';
import { GapReports, type Gaps } from './gaps.ts';
import {
  type History,
  HistoryChanges,
  loadHistory,
  readHistoryRow,
  type Size,
} from './histories.ts';
import {
  type Cursor,
  decodeIncarnations,
  encodeIncarnations,
  type Incarnation,
  resumeOffset,
  withIncarnation,
} from './incarnations.ts';
import { indexNext, readUnindexed, type Unindexed } from './legacy.ts';
import {
  isExempt,
  type Origin,
  type QuotaUsage,
  quotaUsage,
  type RecordLimits,
  recordQuotaError,
  recordRoom,
} from './quota.ts';
import {
  checkContentQuota,
  checkQuotas,
  type QuotaState,
  type VersionWrite,
} from './quota-check.ts';
import { referencesOf } from './references.ts';
import { highestOfRequest } from './request-index.ts';
import {
  type Content,
  decodeFeedRow,
  encodeFeedRow,
  INCARNATIONS_KEY,
  isCorruption,
  missingVersion,
  readIntact,
  readNumber,
  rowKeys,
} from './rows.ts';
import { byRank, readStoredVersion, type StoredEnvelope, type Version } from './version.ts';

export interface VersionStoreDeps {
  /** A dedicated database namespace. */
  readonly kv: KeyValue;
  /** Must use the same `kv`. */
  readonly contents: Pick<
    ContentStore,
    'transaction' | 'quotaError' | 'refuses' | 'roomFor' | 'usage'
  >;
  readonly clusterId: ClusterId;
  readonly random: Random;
  /** Only an import may omit it. */
  readonly clock?: Pick<Clock, 'now' | 'wallMs'>;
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

export interface AddressSize {
  readonly at: string;
  readonly versions: number;
  readonly bytes: number;
}

interface PendingWrite extends VersionWrite {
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
/**
 * After a gap, a version's number cannot be checked, and a faulty member could use up the numbers of an
 * address. They are bounded by the Unix time in ms, which grows about as fast as hosts can write. This is
 * the bound for a host whose clock is not set.
 */
const MIN_MAX_SEQ = 1e12;

export class VersionStore {
  readonly gate: DiskGate;
  readonly drops: Drops;
  readonly #deps: VersionStoreDeps;
  readonly #incarnations: readonly Incarnation[];
  readonly #latest: LatestCache;
  #counters: Counters;
  #duplicates: Duplicates;
  #recent = new BoundedMap<VersionId, Version>(RECENT_CACHE_SIZE);
  /** An offset that `isFirstWithNumber` found, by `rowKeys.ofSeq`. It saves later siblings a scan. */
  readonly #earlierSiblings = new BoundedMap<string, number>(RECENT_CACHE_SIZE);
  readonly #listeners = new Listeners<Version, [n: number, hasContent: boolean]>();
  readonly #gaps: GapReports;
  #unindexed: Unindexed;
  readonly #indexing = new SingleFlight<'', void>();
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
    unindexed: Unindexed,
  ) {
    this.#unindexed = unindexed;
    const now = (): number => deps.clock?.now() ?? 0;
    const { kv, clusterId, nextTurn } = deps;
    this.drops = new Drops({ kv, now, nextTurn, store: this, edit: (work) => this.#edit(work) });
    this.#deps = deps;
    this.#latest = new LatestCache(kv);
    this.#gaps = new GapReports({ kv, clusterId, openedAt: counters.end, store: this });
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
    const unindexed = await readUnindexed(kv, counters.end);
    // The incarnation must be durable before any peer learns its id.
    await kv.put(INCARNATIONS_KEY, encodeIncarnations(incarnations), { sync: true });
    const store = new VersionStore(deps, incarnations, counters, unindexed);
    await store.drops.load();
    return store;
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

  /** The feed offset of the next version. */
  get end(): number {
    return this.#counters.end;
  }

  /** The number of stored versions and compaction records. */
  get count(): number {
    return this.end - (this.#counters.holes ?? 0);
  }

  /** Whether any address has a floor. */
  get hasFloors(): boolean {
    return this.#counters.holes !== undefined;
  }

  get isIndexed(): boolean {
    return this.#unindexed.next >= this.#unindexed.end;
  }

  /**
   * Resolves once the summaries and `references` include all versions (legacy.ts).
   * @throws DISK_FAILED.
   */
  async indexed(signal?: AbortSignal): Promise<void> {
    const step = (): Promise<void> =>
      this.#edit(async (edit) => {
        const rest = await indexNext(this.#deps.kv, this, edit, this.#unindexed);
        return () => {
          this.#unindexed = rest;
        };
      });
    while (!this.isIndexed && signal?.aborted !== true) {
      await this.#indexing.run('', step);
      await this.#deps.nextTurn();
    }
  }

  history(at: string): Promise<Readonly<History>> {
    return loadHistory(this.#deps.kv, at);
  }

  /** Yields the summaries of all addresses, in no useful order. */
  async *histories(): AsyncGenerator<Readonly<History>> {
    const { kv, nextTurn } = this.#deps;
    let rows = 0;
    for await (const [, row] of kv.entries(rowKeys.summary(''))) {
      yield readHistoryRow(row);
      if (++rows % BATCH_SIZE === 0) await nextTurn();
    }
  }

  /**
   * Returns the addresses whose versions take the most space. It reads a row for every address.
   * @param ofLarge whether to count large content, instead of records and small content.
   */
  async largest(limit: number, ofLarge = false): Promise<readonly AddressSize[]> {
    const largest: AddressSize[] = [];
    for await (const { at, versions, records, small, large } of this.histories()) {
      const bytes = ofLarge ? large : records + small;
      if (bytes <= (largest[limit - 1]?.bytes ?? 0)) continue;
      largest.push({ at, versions, bytes });
      largest.sort((a, b) => b.bytes - a.bytes).splice(limit);
    }
    return largest;
  }

  /** The bytes of a user's versions. */
  sizeOfUser(name: string): Promise<Size> {
    return new HistoryChanges(new WriteBatch(this.#deps.kv)).ofUser(name);
  }

  async floorOf(at: string): Promise<Floor | undefined> {
    return this.hasFloors ? (await this.history(at)).floor : undefined;
  }

  async isCovered(version: Version): Promise<boolean> {
    return covers(await this.floorOf(version.at), version);
  }

  /** Returns the versions and compaction records that state the floor of an address. */
  async statementsOf(at: string): Promise<readonly Version[]> {
    const { compactions, floor } = await this.history(at);
    const records = await Promise.all(compactions.map((id) => this.version(id)));
    const all = [...(await this.topHeads(at, LIMITS.versionParents)), ...records];
    const statements = all.flatMap((one) => (one?.floor === undefined ? [] : one));
    let stated = statements.map((one) => one.floor).reduce(mergeFloors, undefined);
    if (floor === undefined || includes(stated, floor)) return statements;
    // A branch that ends in a duplicate has no head, and a merge of many heads states no floor.
    for await (const version of this.versionsOf(at, firstKept(floor))) {
      if (version.floor === undefined || includes(stated, version.floor)) continue;
      statements.push(version);
      stated = mergeFloors(stated, version.floor);
      if (includes(stated, floor)) break;
    }
    return statements;
  }

  /** Returns what another host needs to add these versions without their dropped parents. */
  gapsOf(versions: readonly Version[]): Promise<Gaps> {
    return this.#gaps.reportFor(versions);
  }

  /** Lets the versions that are added next lack these parents. The caller verifies the signatures. */
  noteGaps({ parents, floors }: Gaps): void {
    this.#gaps.note({ parents, floors: floors.filter((one) => this.#isAuthorized(one)) });
  }

  /**
   * Whether a reader that has followed the feed up to offset `from`, and now reads the version at
   * offset `n`, has missed a dropped predecessor of that version.
   */
  followsGap(version: Version, n: number, from: number): Promise<boolean> {
    return this.#gaps.isMissed(version, n, from);
  }

  /** Yields the feed offsets of the versions that have a content. See `indexed`. */
  references(pin: string): AsyncGenerator<number> {
    return referencesOf(this.#deps.kv, pin);
  }

  /** Like `references`, but yields the versions. */
  async *withContent(pin: string): AsyncGenerator<Version> {
    const { kv, clusterId, nextTurn } = this.#deps;
    let rows = 0;
    for await (const n of this.references(pin)) {
      const row = await kv.get(rowKeys.feed(n));
      const version = row && readIntact(clusterId, decodeFeedRow(row));
      if (version !== undefined) yield version;
      if (++rows % BATCH_SIZE === 0) await nextTurn();
    }
  }

  async isReferenced(pin: string): Promise<boolean> {
    for await (const _ of this.references(pin)) return true;
    return false;
  }

  /** Yields the addresses whose latest version has a time to live. */
  async *expiring(): AsyncGenerator<string> {
    const prefix = rowKeys.expiring('');
    for await (const [key] of this.#deps.kv.entries(prefix)) yield key.slice(prefix.length);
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
   * Subscribes to new versions, without compaction records. They are reported in feed order, once they are on disk.
   * `hasContent` is true if the version's content came with it and is stored too.
   */
  onAdded(listener: (version: Version, n: number, hasContent: boolean) => void): () => void {
    return this.#listeners.add(listener);
  }

  /**
   * Adds versions. Parents must precede their children. Concurrent calls may commit in any order.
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
      if ((version.isPurge || version.isCompaction) && this.#isAuthorized(version))
        this.gate.noteMarker(version);
    }
    const writes: PendingWrite[] = [];
    const added = versions.map((version): AddResult | Promise<AddResult> => {
      const content = version.pin === null ? undefined : contents?.get(version.pin);
      const { refusal, isContentDeclined, refund } = this.gate.admit(version, content, demand);
      if (refusal !== undefined) return { state: 'refused', reason: refusal };
      const { promise, resolve: done, reject: failed } = Promise.withResolvers<AddResult>();
      const origin = originOf(version);
      writes.push({ version, origin, content, isContentDeclined, done, failed });
      if (refund) promise.then(({ state }) => state === 'added' || refund(), refund);
      return promise;
    });
    const { reserve } = this.#deps;
    // This takes many system calls, which must not hold up the commits of other writes.
    if (reserve && writes.some(({ version }) => this.gate.isForPurge(version)))
      await reserve.prepareDeletion();
    for (const write of writes) this.#pending.push(write);
    void this.#write();
    return Promise.all(added);
  }

  /**
   * A dry run of `add` for one version, without its content.
   * @throws DISK_FAILED.
   */
  async check(version: Version, origin: Origin): Promise<Admission> {
    const { kv, reserve } = this.#deps;
    const batch = new WriteBatch(kv);
    const histories = new HistoryChanges(batch);
    const reason =
      (await checkQuotas(version, origin, this.#quotaState(this.#counters.used, histories))) ??
      reserve?.refusal('request', 2 * LIMITS.contentBytes);
    if (reason !== undefined) return { state: 'refused', reason };
    return admit(
      batch,
      version,
      this.end,
      this.#context(batch, histories, () => {}),
    );
  }

  /** @param built the versions that the batch has added. */
  #context(
    batch: WriteBatch,
    histories: HistoryChanges,
    addToTotals: AdmissionContext['addToTotals'],
    built?: ReadonlyMap<VersionId, Version>,
  ): AdmissionContext {
    const { mayWrite, clock } = this.#deps;
    return {
      mayWrite,
      histories,
      isIndexed: this.isIndexed,
      addToTotals,
      version: async (id) => built?.get(id) ?? this.#recent.get(id) ?? this.#parent(id, batch),
      versionAt: (row) => this.#versionAt(readNumber(row), batch),
      isInGap: (id) => this.#gaps.isInGap(id),
      reportedFloor: (at) => this.#gaps.reportedFloor(at),
      maxSeq: Math.max(MIN_MAX_SEQ, clock?.wallMs() ?? Number.MAX_SAFE_INTEGER),
    };
  }

  #quotaState(used: Counters['used'], histories: HistoryChanges): QuotaState {
    return { contents: this.#deps.contents, limits: this.limits, used, histories };
  }

  /** Commits changes that add no version. See `DropsDeps.edit`. */
  #edit(work: (edit: Edit) => Promise<() => void>): Promise<void> {
    return this.#deps.contents.transaction(async (batch, commit) => {
      if (this.#needsReload) await this.#reload();
      const counters = new CounterChanges(this.#counters);
      const histories = new HistoryChanges(batch);
      const done = await work({ batch, counters, histories });
      histories.write();
      counters.writeTo(batch);
      this.#needsReload = true;
      await this.#latest.invalidating(batch, commit);
      this.#needsReload = false;
      counters.apply();
      done();
    });
  }

  async #write(): Promise<void> {
    if (this.#isWriting) return;
    this.#isWriting = true;
    const { contents, nextTurn } = this.#deps;
    while (this.#pending.length > 0) {
      // Let the other requests of this iteration of the event loop join the group.
      await nextTurn();
      const group = this.#pending.splice(0, BATCH_SIZE);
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
    const found = await Array.fromAsync(this.records(first, counters.end));
    this.#unindexed = await readUnindexed(this.#deps.kv, counters.end);
    await this.drops.load();
    this.#counters = counters;
    this.#duplicates = this.#newDuplicates();
    this.#recent = new BoundedMap(RECENT_CACHE_SIZE);
    this.#needsReload = false;
    for (const [version, n] of found)
      if (!version.isCompaction) this.#listeners.emit(version, n, false);
  }

  async #addGroup(
    group: readonly PendingWrite[],
    batch: ContentBatch,
    commit: Commit,
  ): Promise<readonly AddResult[]> {
    const { nextTurn } = this.#deps;
    if (this.#needsReload) await this.#reload();
    const built = new Map<VersionId, Version>();
    const changes = new CounterChanges(this.#counters);
    const histories = new HistoryChanges(batch);
    const rows = this.#context(batch, histories, (change) => changes.addToTotals(change), built);
    /** What must follow the commit, in feed order. */
    const effects: (() => void)[] = [];
    const admissions: AddResult[] = [];
    for (const [i, write] of group.entries()) {
      const { version, origin, content } = write;
      if (i % YIELD_EVERY === YIELD_EVERY - 1) await nextTurn();
      if (this.#corrupt.delete(version.id)) await repair(version, batch);
      const quotas = this.#quotaState(changes.used, histories);
      const quotaError =
        (await checkContentQuota(write, batch, quotas)) ??
        (await checkQuotas(version, origin, quotas));
      const admission: Admission =
        quotaError === undefined
          ? await admit(batch, version, changes.end, rows)
          : { state: 'refused', reason: quotaError };
      const lacksContent = await this.#addContent(write, admission, batch, built.has(version.id));
      admissions.push(lacksContent ? { ...admission, lacksContent } : admission);
      if (admission.state === 'known' && admission.isDropped)
        effects.push(() => this.drops.noteDropped(version));
      if (admission.state !== 'added') continue;
      const n = changes.end;
      const { floor, missedUpTo } = await histories.of(version.at);
      if (floor !== undefined) changes.holes ??= 0;
      effects.push(() => {
        if (floor !== undefined) this.drops.noteAdded(version);
        if (version.isCompaction) return;
        if (missedUpTo > n) this.#gaps.noteAfterGap(n);
        if (admission.copyOf) this.#duplicates.noteCopy(version, n, admission.copyOf);
        this.#recent.set(version.id, version);
        this.#listeners.emit(version, n, content !== undefined && !lacksContent);
      });
      built.set(version.id, version);
      changes.addVersion(version);
    }
    if (batch.isEmpty) return admissions;
    histories.write();
    changes.writeTo(batch);
    await this.#latest.invalidating(batch, () => commit({ sync: true, immediate: true }));
    changes.apply();
    for (const effect of effects) effect();
    return admissions;
  }

  /**
   * Adds the content of a stored version to the batch.
   * @param isInBatch whether the batch has added the version. It is then new, although `known`.
   * @returns true if the content was left out.
   */
  async #addContent(
    { version, content, isContentDeclined }: PendingWrite,
    admission: Admission,
    batch: ContentBatch,
    isInBatch: boolean,
  ): Promise<boolean> {
    if ('isDropped' in admission) return false;
    const { state } = admission;
    const { pin, author } = version;
    if (pin === null || state === 'early' || state === 'refused') return false;
    const isReplay = state === 'known' && !isInBatch;
    if (isReplay && (await this.#deps.contents.refuses(pin))) return true;
    // A replay must not restore a pruned content, or its sender could fill any author's quota.
    if (isReplay && ((await batch.isPruned(pin)) || !this.#isAuthorized(version))) return true;
    if (isContentDeclined) return !(await batch.hasContent(pin));
    if (content === undefined) return false;
    return (await batch.addContent(pin, content, author, isExempt(version))) === 'over quota';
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
   * Returns undefined if this host does not have the version. It may have been dropped recently.
   * @throws DISK_FAILED.
   */
  version(id: VersionId): Promise<Version | undefined> {
    return this.#version(id, this.#deps.kv);
  }

  async #version(id: VersionId, rows: Pick<KeyValue, 'get'>): Promise<Version | undefined> {
    const stored = await this.#stored(id, rows);
    return stored && readStoredVersion(this.#deps.clusterId, stored);
  }

  async #stored(id: VersionId, rows: Pick<KeyValue, 'get'>): Promise<StoredEnvelope | undefined> {
    const offset = await rows.get(rowKeys.id(id));
    const live = offset && (await rows.get(rowKeys.feed(readNumber(offset))));
    const row = live ?? (await rows.get(rowKeys.dropped(id)));
    if (row === undefined && offset !== undefined) throw missingVersion(readNumber(offset));
    return row && decodeFeedRow(row);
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
   * @throws STORE_CORRUPT if it is missing, which includes that it was dropped.
   */
  at(n: number): Promise<Version> {
    return this.#versionAt(n, this.#deps.kv);
  }

  /** Yields versions in arrival order, starting at offset `from`. */
  async *feed(from: number): AsyncGenerator<Version> {
    for await (const [version] of this.records(from)) if (!version.isCompaction) yield version;
  }

  /** Like `feed`, with compaction records and offsets. Corrupt rows are skipped. */
  async *records(from: number, end = this.end): AsyncGenerator<FeedEntry> {
    for await (const [row, n] of this.#feedRows(from, end)) {
      const version = readIntact(this.#deps.clusterId, row);
      if (version !== undefined) yield [version, n];
    }
  }

  /** Like `records`, but returns only the ids, and the offset at which to continue. */
  async page(from: number, limit: number): Promise<{ ids: VersionId[]; next: number }> {
    const { end } = this;
    const ids: VersionId[] = [];
    for await (const [{ id }, n] of this.#feedRows(from, end))
      if (ids.push(id) === limit) return { ids, next: n + 1 };
    return { ids, next: end };
  }

  async *#feedRows(from: number, end: number): AsyncGenerator<readonly [StoredEnvelope, number]> {
    if (from >= end) return;
    for await (const [key, row] of this.#deps.kv.entries('f/', rowKeys.feed(from))) {
      const n = Number(key.slice(2));
      if (n < end) yield [decodeFeedRow(row), n];
      if (n >= end - 1) return;
    }
  }

  /** Returns the index entry for the latest version of an address. */
  latest(address: Address): Promise<LatestEntry | undefined> {
    return this.#latest.get(address);
  }

  /**
   * Scans the address index, which is sorted by project, task, agent, role and path. Yields each
   * key with a function that decodes its row on demand.
   * @param prefix a prefix of `rowKeys.address`.
   * @param from the key to start at.
   * @param which until the store `isIndexed`, the live addresses can include deleted ones. The
   * deleted ones include those that were written again, with their last deletion.
   */
  async *scanAddresses(
    prefix: string,
    from = prefix,
    which: 'live' | 'deleted' = 'live',
  ): AsyncGenerator<readonly [key: string, head: () => LatestEntry]> {
    const { kv } = this.#deps;
    const rangeOf = which === 'live' ? (key: string) => key : rowKeys.deleted;
    for await (const [stored, row] of kv.entries(rangeOf(prefix), rangeOf(from))) {
      yield [`a${stored.slice(1)}`, () => readLatestRow(row)];
    }
  }

  /** Yields the heads of an address, highest first. The latest version is always included. */
  async *heads(at: string): AsyncGenerator<Version> {
    const head = await this.latest(parseSeries(at));
    const newest = head && (this.#recent.get(head.id) ?? (await this.version(head.id)));
    if (newest === undefined) return;
    // Skip the slow range scan in the usual case, where there is no conflict.
    if (head?.open === 1) return yield newest;
    await using listed = this.#listed(rowKeys.headsOf(seriesId(at)));
    let { value: next } = await listed.next();
    // A higher version has arrived since the index was read.
    const isOutranked = next !== undefined && byRank(next, newest) < 0;
    if (isOutranked && (await this.latest(parseSeries(at)))?.id !== newest.id)
      return yield* this.heads(at);
    yield newest;
    for (; next !== undefined; { value: next } = await listed.next())
      if (next.id !== newest.id) yield next;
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

  /** Like `topHeads`. Unless the address has a conflict, this reads only the index. */
  async headIds(at: string, limit: number): Promise<readonly VersionId[]> {
    const head = await this.latest(parseSeries(at));
    if (head === undefined) return [];
    return head.open === 1 ? [head.id] : (await this.topHeads(at, limit)).map(({ id }) => id);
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

  /** Returns the version that arrived first among those with this address and sequence number. */
  async firstArrived(at: string, seq: number): Promise<Version | undefined> {
    let first: [key: string, n: number] | undefined;
    for await (const [key, row] of this.#deps.kv.entries(rowKeys.ofSeq(seriesId(at), seq))) {
      const n = readNumber(row);
      if (first === undefined || n < first[1]) first = [key, n];
    }
    return first && this.#indexedBy(...first);
  }

  /** Yields the versions of an address in ascending rank, starting with the number `from`. */
  versionsOf(at: string, from: number): AsyncGenerator<Version> {
    const sid = seriesId(at);
    return this.#listed(rowKeys.history(sid), undefined, rowKeys.ofSeq(sid, from));
  }

  async *#listed(
    prefix: string,
    end = Infinity,
    from = prefix,
  ): AsyncGenerator<Version, undefined> {
    for await (const [key, row] of this.#deps.kv.entries(prefix, from)) {
      const n = readNumber(row);
      const version = n < end ? await this.#indexedBy(key, n) : undefined;
      if (version !== undefined) yield version;
    }
  }

  /** Returns undefined if the version has been dropped since its index row was read. */
  async #indexedBy(key: string, n: number): Promise<Version | undefined> {
    const { kv, clusterId } = this.#deps;
    const row = await kv.get(rowKeys.feed(n));
    if (row === undefined && (await kv.get(key)) !== undefined) throw missingVersion(n);
    return row && readStoredVersion(clusterId, decodeFeedRow(row));
  }

  /**
   * Finds the version that a client's request created. Request ids are public, so other members can
   * reuse them. The closest match wins: same address and content, then same address, then any. If
   * disconnected hosts each created a version for the request, the one in the history wins.
   */
  async ofRequest(request: string, at: string, content?: Content): Promise<Version | undefined> {
    const load = (id: VersionId) => this.version(id);
    const highest = await highestOfRequest(this.#deps.kv, load, request, at, content);
    if (highest === undefined) return undefined;
    const shown = await this.#duplicates.canonical(highest);
    // Duplicates can differ in their media type, but a retry must find its own.
    return shown.type === highest.type ? shown : highest;
  }

  /** Whether `version` would find a version. */
  async has(id: VersionId): Promise<boolean> {
    if (this.#corrupt.has(id)) return false;
    if (await this.isLive(id)) return true;
    return this.hasFloors && (await this.#deps.kv.get(rowKeys.dropped(id))) !== undefined;
  }

  /** Like `has`, for versions of one address. The cached index answers for the latest one. */
  async hasAt(at: string, ids: readonly VersionId[]): Promise<boolean> {
    const latest = await this.latest(parseSeries(at));
    for (const id of ids)
      if (id === latest?.id ? this.#corrupt.has(id) : !(await this.has(id))) return false;
    return true;
  }

  /** Whether a version is stored and not dropped. */
  async isLive(id: VersionId): Promise<boolean> {
    return (await this.#deps.kv.get(rowKeys.id(id))) !== undefined;
  }

  /** Returns the feed offset of a version that `isLive`. */
  async offsetOfVersion(id: VersionId): Promise<number | undefined> {
    const row = await this.#deps.kv.get(rowKeys.id(id));
    return row && readNumber(row);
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

export type FeedEntry = readonly [version: Version, offset: number];

/**
 * Reads up to `limit` versions from the feed, and skips corrupt ones.
 * @returns also the offset at which to continue.
 * @throws DISK_FAILED.
 */
export async function readBatch(
  store: Pick<VersionStore, 'records' | 'end'>,
  from: number,
  limit: number,
  end = store.end,
): Promise<{ readonly entries: readonly FeedEntry[]; readonly next: number }> {
  const entries: FeedEntry[] = [];
  for await (const entry of store.records(from, end))
    if (!entry[0].isCompaction && entries.push(entry) === limit)
      return { entries, next: entry[1] + 1 };
  return { entries, next: Math.max(from, end) };
}

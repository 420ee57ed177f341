/**
 * Removes the versions that a floor covers (floor.ts) from the store, in two steps:
 *
 * 1. *Dropping* takes a version out of the feed, the digests, the indexes and the quota for records.
 *    It can still be loaded by its id, and found by its request id.
 * 2. *Deleting*, a little later, removes the rest, and its content unless another version has it.
 *
 * The time between the steps lets reads, transfers and retries end that began before the drop.
 * erase/compactor.ts decides when each step runs.
 * @module
 */
import type { VersionId } from '../../../base/brands.ts';
import { Listeners } from '../../../base/listeners.ts';
import type { KeyValue } from '../../../base/ports.ts';
import { type Address, seriesId } from '../../address.ts';
import { parseSeries } from '../../parse.ts';
import { type LatestEntry, removeHead } from './address-index.ts';
import { dropDuplicate, isDroppable } from './admission.ts';
import type { ContentBatch } from './content-store.ts';
import type { CounterChanges } from './counters.ts';
import type { Duplicates } from './duplicates.ts';
import { firstKept, includes } from './floor.ts';
import { type HistoryChanges, loadHistory } from './histories.ts';
import { forgetReferences } from './references.ts';
import { unindexRequest } from './request-index.ts';
import { encodeFeedRow, ifIntact, rankInKey, readNumber, rowKeys } from './rows.ts';
import type { Version } from './version.ts';

/** The parts of one commit of the store. */
export interface Edit {
  readonly batch: ContentBatch;
  readonly counters: CounterChanges;
  readonly histories: HistoryChanges;
}

export interface DropsDeps {
  readonly kv: KeyValue;
  readonly now: () => number;
  /** Yields to the event loop. */
  readonly nextTurn: () => Promise<void>;
  readonly store: {
    at(n: number): Promise<Version>;
    version(id: VersionId): Promise<Version | undefined>;
    latest(address: Address): Promise<LatestEntry | undefined>;
    statementsOf(at: string): Promise<readonly Version[]>;
    readonly duplicates: Pick<Duplicates, 'forget'>;
  };
  /** Commits `work`, and then calls the function that it returned, before any other commit. */
  readonly edit: (work: (edit: Edit) => Promise<() => void>) => Promise<void>;
}

/** A pass over the history of one address, which can take many batches. */
interface Sweep {
  /** The index key at which the pass continues. */
  from?: string | undefined;
  /** The lowest number that a later pass must look at again. */
  lowest: number;
  /** Set if the address changed during the pass, so that another must follow. */
  isOutdated: boolean;
}

/** The next versions to drop. */
export interface DropBatch {
  readonly versions: readonly Version[];
  /** Whether more are waiting. */
  readonly isFull: boolean;
  /**
   * @returns false if the versions are held.
   * @throws DISK_FAILED.
   */
  commit(): Promise<boolean>;
}

/** Versions processed before yielding to the event loop. Each takes several reads. */
const YIELD_EVERY = 32;

const newSweep = (): Sweep => ({ lowest: Number.POSITIVE_INFINITY, isOutdated: false });

export class Drops {
  /** Emits when there may be versions to drop or to delete. */
  readonly changes = new Listeners<void>();
  #hasBacklog = false;
  readonly #deps: DropsDeps;
  /** The addresses that may have versions to drop. */
  readonly #due = new Map<string, Sweep>();
  /** When each dropped version was dropped or loaded, oldest first. */
  readonly #dropped = new Map<VersionId, number>();
  /** Of the dropped versions that have a content, the one that was dropped last. */
  readonly #lastWithContent = new Map<string, VersionId>();
  #holds = 0;
  #processed = 0;

  constructor(deps: DropsDeps) {
    this.#deps = deps;
  }

  /** Also call it after a failed write, which may have reached the disk. */
  async load(): Promise<void> {
    const { kv, now } = this.#deps;
    for await (const [key] of kv.entries(rowKeys.due('')))
      this.noteAdded({ at: key.slice(rowKeys.due('').length), seq: 0 });
    for await (const [key] of kv.entries(rowKeys.dropped('')))
      this.#dropped.getOrInsert(key.slice(rowKeys.dropped('').length) as VersionId, now());
    this.changes.emit();
  }

  /** Call this after the commit of a version at an address with a floor. */
  noteAdded({ at, seq }: Pick<Version, 'at' | 'seq'>): void {
    const sweep = this.#due.getOrInsertComputed(at, newSweep);
    sweep.lowest = Math.min(sweep.lowest, seq);
    sweep.isOutdated = true;
    this.changes.emit();
  }

  /** Call this after the commit of a version that was covered when it arrived. */
  noteDropped({ id }: Version): void {
    this.#dropped.getOrInsert(id, this.#deps.now());
    this.changes.emit();
  }

  /** Nothing is dropped or deleted until the result is disposed of. */
  hold(): Disposable {
    this.#holds++;
    let isHeld = true;
    return {
      [Symbol.dispose]: () => {
        if (isHeld) this.#holds--;
        isHeld = false;
        this.changes.emit();
      },
    };
  }

  get isHeld(): boolean {
    return this.#holds > 0;
  }

  /** True while dropping takes a while, so that the digests differ from other hosts'. */
  get isBehind(): boolean {
    return this.hasDue && (this.#hasBacklog || this.isHeld);
  }

  get hasDue(): boolean {
    return this.#due.size > 0;
  }

  /** Finds up to `limit` versions to drop. Only one batch may be open at a time. */
  async nextBatch(limit: number): Promise<DropBatch> {
    const versions: Version[] = [];
    const steps: { at: string; sweep: Sweep; from: string | undefined; reached: number }[] = [];
    for (const [at, sweep] of this.#due) {
      if (sweep.from === undefined) Object.assign(sweep, newSweep());
      steps.push({ at, sweep, ...(await this.#scan(at, sweep, versions, limit)) });
      if (versions.length >= limit || steps.length === limit) break;
    }
    const isFull = versions.length >= limit || steps.length < this.#due.size;
    const commit = (): Promise<boolean> =>
      this.#editUnlessHeld(async (edit) => {
        const dropped: Version[] = [];
        for (const version of versions) {
          await this.#pace();
          if (await drop(edit, version, this.#deps)) dropped.push(version);
        }
        for (const { at, sweep, from, reached } of steps) {
          (await edit.histories.edit(at)).swept = Math.min(sweep.lowest, reached);
          if (from === undefined && !sweep.isOutdated) edit.batch.del(rowKeys.due(at));
        }
        return () => {
          this.#hasBacklog = isFull;
          for (const { id, pin } of dropped) {
            this.#dropped.set(id, this.#deps.now());
            if (pin !== null) this.#lastWithContent.set(pin, id);
          }
          for (const { at, sweep, from } of steps) {
            this.#deps.store.duplicates.forget(at);
            // An unfinished address goes to the back, so that a long history delays no other.
            this.#due.delete(at);
            sweep.from = from;
            if (from !== undefined || sweep.isOutdated) this.#due.set(at, sweep);
          }
        };
      });
    return { versions, isFull, commit };
  }

  /** Call it for each version, so that a batch does not delay signatures. */
  async #pace(): Promise<void> {
    if (++this.#processed % YIELD_EVERY === 0) await this.#deps.nextTurn();
  }

  /** @returns false if the versions are held, in which case `work` does not run. */
  async #editUnlessHeld(work: (edit: Edit) => Promise<() => void>): Promise<boolean> {
    let isHeld = false;
    await this.#deps.edit(async (edit) => {
      isHeld = this.isHeld;
      return isHeld ? () => {} : work(edit);
    });
    return !isHeld;
  }

  /** Appends to `found`. @returns where the pass continues, if it does, and the number it has reached. */
  async #scan(at: string, sweep: Sweep, found: Version[], limit: number) {
    const { kv, store } = this.#deps;
    const { floor, swept, compactions } = await loadHistory(kv, at);
    const latestSeq = (await store.latest(parseSeries(at)))?.seq ?? 0;
    const reached = Math.min(firstKept(floor), latestSeq);
    const sid = seriesId(at);
    const first = sweep.from ?? rowKeys.ofSeq(sid, swept);
    for await (const [key, row] of swept < reached ? kv.entries(rowKeys.history(sid), first) : []) {
      const { seq } = rankInKey(key);
      if (seq >= reached) break;
      if (found.length >= limit) return { from: key, reached: seq };
      const version = await ifIntact(store.at(readNumber(row)));
      if (version && isDroppable(floor, version, latestSeq)) found.push(version);
      else if (version?.isPurge !== true) sweep.lowest = Math.min(sweep.lowest, seq);
    }
    if (compactions.length > 0) found.push(...redundant(await store.statementsOf(at)));
    return { from: undefined, reached };
  }

  /** When the oldest dropped version was dropped. */
  get oldestMs(): number | undefined {
    return this.#dropped.values().next().value;
  }

  /** Returns up to `limit` dropped versions that were dropped by `untilMs`, or exceed `maxWaiting`. */
  async expired(untilMs: number, maxWaiting: number, limit: number): Promise<readonly Version[]> {
    const { kv, store } = this.#deps;
    const versions: Version[] = [];
    for (const [id, atMs] of this.#dropped) {
      const isDue = atMs <= untilMs || this.#dropped.size - versions.length > maxWaiting;
      if (!isDue || versions.length === limit) break;
      await this.#pace();
      const version = await ifIntact(store.version(id));
      if (version !== undefined) versions.push(version);
      else {
        await kv.del(rowKeys.dropped(id));
        this.#dropped.delete(id);
      }
    }
    return versions;
  }

  /** Lets a dropped version wait as if it had been dropped now. */
  postpone({ id }: Version): void {
    if (this.#dropped.delete(id)) this.#dropped.set(id, this.#deps.now());
  }

  /** False while a version that was dropped later has the same content, and may still be read. */
  isLastWithContent({ id, pin }: Version): boolean {
    const last = pin === null ? undefined : this.#lastWithContent.get(pin);
    return last === undefined || last === id || !this.#dropped.has(last);
  }

  /**
   * Deletes dropped versions.
   * @returns false if they are held.
   * @throws DISK_FAILED.
   */
  delete(versions: readonly Version[]): Promise<boolean> {
    return this.#editUnlessHeld(async ({ batch, histories }) => {
      const last = versions.filter((version) => this.isLastWithContent(version));
      const pins = new Set(last.flatMap(({ pin }) => pin ?? []));
      for (const pin of pins) {
        await this.#pace();
        if (await forgetReferences(batch, pin)) await batch.forgetContent(pin);
      }
      for (const version of versions) {
        await this.#pace();
        batch.del(rowKeys.dropped(version.id));
        if (version.isCompaction) continue;
        await unindexRequest(batch, version);
        const history = await histories.edit(version.at);
        history.forgotten = Math.max(history.forgotten, version.seq);
      }
      return () => {
        for (const { id } of versions) this.#dropped.delete(id);
        for (const pin of pins) this.#lastWithContent.delete(pin);
      };
    });
  }
}

/** @returns false if the version was already dropped. */
async function drop(
  { batch, counters, histories }: Edit,
  version: Version,
  { store }: DropsDeps,
): Promise<boolean> {
  const row = await batch.get(rowKeys.id(version.id));
  if (row === undefined) return false;
  const n = readNumber(row);
  batch.del(rowKeys.id(version.id));
  batch.del(rowKeys.feed(n));
  batch.put(rowKeys.dropped(version.id), encodeFeedRow(version));
  counters.removeVersion(version);
  if (version.isCompaction) {
    const history = await histories.edit(version.at);
    history.compactions = history.compactions.filter((id) => id !== version.id);
  } else {
    await histories.remove(version, n);
    batch.del(rowKeys.ranked(seriesId(version.at), version));
    counters.addToTotals(await removeHead(batch, version));
    await dropDuplicate(batch, version, {
      histories,
      version: (id) => ifIntact(store.version(id)),
      addToTotals: (change) => counters.addToTotals(change),
    });
  }
  return true;
}

/** Returns the compaction records whose floor another statement includes. Of equal records, one stays. */
function redundant(statements: readonly Version[]): readonly Version[] {
  return statements.filter(({ id, floor, isCompaction }) => {
    const replaces = (other: Version): boolean =>
      floor !== undefined &&
      other.floor !== undefined &&
      includes(other.floor, floor) &&
      (!other.isCompaction || other.id > id || !includes(floor, other.floor));
    return isCompaction && statements.some(replaces);
  });
}

/**
 * Reads the history of one address from the database in pages, for purge-rule.ts. The rule's notes
 * on concurrent versions are in the rows `z/c/<series id>/<id>`, which exist only while it runs.
 * @module
 */
import { z } from 'zod';
import type { VersionId } from '../../../base/brands.ts';
import { decode, encode, field } from '../../../base/codec.ts';
import type { KeyValue } from '../../../base/ports.ts';
import { seriesId } from '../../address.ts';
import { parseSeries } from '../../parse.ts';
import { ifIntact, rankInKey, readNumber, rowKeys } from '../store/rows.ts';
import type { VersionStore } from '../store/store.ts';
import type { Version } from '../store/version.ts';
import type { History } from './purge-rule.ts';

/** A version with its feed offset. */
export type StoredVersion = Version & { readonly n: number };

export interface HistoryDeps {
  /** Shared with the version store. */
  readonly kv: KeyValue;
  readonly store: Pick<VersionStore, 'at' | 'latest' | 'version'>;
  /** Yields to the event loop. */
  readonly nextTurn: () => Promise<void>;
}

/** Versions or rows per database batch. */
export const BATCH_SIZE = 512;
const noteRow = z.strictObject({ n: field.uint, mask: field.uint });

export async function* inBatches<T>(items: AsyncIterable<T>, size = BATCH_SIZE) {
  const batch: T[] = [];
  for await (const item of items) if (batch.push(item) === size) yield batch.splice(0);
  if (batch.length > 0) yield batch;
}

export async function versionAt(
  store: Pick<VersionStore, 'at'>,
  n: number,
): Promise<StoredVersion | undefined> {
  const version = await ifIntact(store.at(n));
  return version && Object.assign(version, { n });
}

export class StoredHistory {
  readonly #deps: HistoryDeps;
  readonly #at: string;
  readonly #sid: string;
  readonly #notes: string;
  readonly #end: number;
  #hasNotes = false;

  /** @param end only the versions below this feed offset count. */
  constructor(deps: HistoryDeps, at: string, end: number) {
    this.#deps = deps;
    this.#at = at;
    this.#sid = seriesId(at);
    this.#notes = `z/c/${this.#sid}/`;
    this.#end = end;
  }

  ascending(fromSeq: number): AsyncGenerator<StoredVersion> {
    return this.#load(this.#offsets(fromSeq, Number.POSITIVE_INFINITY));
  }

  descending(): AsyncGenerator<StoredVersion> {
    return this.#load(this.#offsetsFromTop());
  }

  async seqOf(id: VersionId): Promise<number | undefined> {
    return (await ifIntact(this.#deps.store.version(id)))?.seq;
  }

  async *#offsets(fromSeq: number, endSeq: number): AsyncGenerator<number> {
    const rows = this.#deps.kv.entries(
      rowKeys.history(this.#sid),
      rowKeys.ofSeq(this.#sid, fromSeq),
    );
    for await (const [key, row] of rows) {
      if (rankInKey(key).seq >= endSeq) return;
      const n = readNumber(row);
      if (n < this.#end) yield n;
    }
  }

  /** The database iterates only forward, so this reverses one window of numbers at a time. */
  async *#offsetsFromTop(): AsyncGenerator<number> {
    let endSeq = ((await this.#deps.store.latest(parseSeries(this.#at)))?.seq ?? 0) + 1;
    for (let width = BATCH_SIZE; endSeq > 1;) {
      const fromSeq = Math.max(1, endSeq - width);
      const window: number[] = [];
      const isTooWide = (): boolean => width > 1 && window.length > 8 * BATCH_SIZE;
      for await (const n of this.#offsets(fromSeq, endSeq)) {
        window.push(n);
        if (isTooWide()) break;
      }
      if (isTooWide()) {
        width /= 2;
        continue;
      }
      yield* window.reverse();
      endSeq = fromSeq;
      // Crosses a gap in a logarithmic number of steps.
      if (window.length < BATCH_SIZE) width *= 2;
    }
  }

  async *#load(offsets: AsyncIterable<number>): AsyncGenerator<StoredVersion> {
    const { store, nextTurn } = this.#deps;
    for await (const batch of inBatches(offsets, 128)) {
      const versions = await Promise.all(batch.map((n) => versionAt(store, n)));
      yield* versions.filter((version) => version !== undefined);
      await nextTurn();
    }
  }

  readonly concurrent: History<StoredVersion>['concurrent'] = {
    get: async (id) => {
      const row = this.#hasNotes ? await this.#deps.kv.get(this.#notes + id) : undefined;
      return row === undefined ? 0 : decode('purge note', noteRow, row, 64).mask;
    },
    set: ({ id, n }, mask) => {
      this.#hasNotes = true;
      return this.#deps.kv.put(this.#notes + id, encode({ n, mask }));
    },
    entries: () => this.#noted(),
  };

  async *#noted(): AsyncGenerator<readonly [StoredVersion, number]> {
    for await (const [, row] of this.#deps.kv.entries(this.#notes)) {
      const { n, mask } = decode('purge note', noteRow, row, 64);
      const version = await versionAt(this.#deps.store, n);
      if (version !== undefined) yield [version, mask];
    }
  }

  async clearNotes(): Promise<void> {
    const { kv } = this.#deps;
    for await (const rows of inBatches(kv.entries(this.#notes)))
      await kv.batch(rows.map(([key]) => ({ type: 'del', key })));
  }
}

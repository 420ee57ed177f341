/**
 * An in-memory index of records, from which anti-entropy computes digests without reading the disk.
 *
 * An *entry* is one flat Latin-1 string, which takes about 110 bytes of memory:
 *
 * | bytes | field       | content                                                       |
 * | ----- | ----------- | ------------------------------------------------------------- |
 * | 4     | position    | the start of the key's Kademlia ID, which selects its holders |
 * | 16    | fingerprint | a hash of the key and the value                               |
 * | rest  | key         |                                                               |
 *
 * The position and the fingerprint form the entry's *id*, which hosts compare. Its first byte is
 * the entry's range.
 * @module
 */
import { sha256, taggedHash } from '../../base/bytes.ts';
import { RANGES } from '../../base/reconciliation.ts';
import { PACKS } from '../store.ts';

const POSITION_BYTES = 4;
export const ID_BYTES = 20;

export type IndexEntry = string & { readonly isIndexEntry: true };

const latin1 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1');

export function entryOf(key: Uint8Array, value: Uint8Array): IndexEntry {
  const entry = Buffer.allocUnsafe(ID_BYTES + key.length);
  const fingerprint = taggedHash('bzzz/record/fingerprint/1', key, value);
  entry.set(sha256(key).subarray(0, POSITION_BYTES));
  entry.set(fingerprint.subarray(0, ID_BYTES - POSITION_BYTES), POSITION_BYTES);
  entry.set(key, ID_BYTES);
  return entry.toString('latin1') as IndexEntry;
}

export const idOf = (entry: IndexEntry): string => entry.slice(0, ID_BYTES);

export const keyOf = (entry: IndexEntry): Uint8Array =>
  new Uint8Array(Buffer.from(entry.slice(ID_BYTES), 'latin1'));

const PACK_KEYS = `/ucxl/${PACKS}/`;

export const isPack = (entry: IndexEntry): boolean => entry.startsWith(PACK_KEYS, ID_BYTES);

export const rangeOf = (id: string): number => id.charCodeAt(0);

/** Returns the position as a 32-bit integer. */
export const positionOf = (id: string): number =>
  (id.charCodeAt(0) << 24) | (id.charCodeAt(1) << 16) | (id.charCodeAt(2) << 8) | id.charCodeAt(3);

/** Has at most one entry for each key. */
export class RecordIndex {
  /** Each range is sorted. */
  readonly #ranges = Array.from({ length: RANGES }, (): IndexEntry[] => []);
  readonly #changedAt = new Array<number>(RANGES).fill(0);
  #version = 0;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Increases with every change. */
  get version(): number {
    return this.#version;
  }

  /** Whether a range has changed since the index had this version. */
  hasChanged(range: number, since: number): boolean {
    return (this.#changedAt[range] ?? 0) > since;
  }

  /** Returns a range's entries in ascending order. Copy the list before awaiting anything. */
  range(range: number): readonly IndexEntry[] {
    return this.#ranges[range] ?? [];
  }

  /** @param id an id, or a whole entry. */
  has(id: string): boolean {
    const entries = this.range(rangeOf(id));
    return entries[lowerBound(entries, id)]?.startsWith(id) === true;
  }

  /** Whether there is an entry with the same key, whatever its value. */
  hasKeyOf(entry: IndexEntry): boolean {
    return this.#find(entry.slice(0, POSITION_BYTES), entry.slice(ID_BYTES)) !== undefined;
  }

  /** Adds an entry, or replaces the one with the same key. */
  set(entry: IndexEntry): void {
    const old = this.#find(entry.slice(0, POSITION_BYTES), entry.slice(ID_BYTES));
    if (old === entry) return;
    if (old !== undefined) this.remove(old);
    const entries = this.#change(entry, 1);
    entries.splice(lowerBound(entries, entry), 0, entry);
  }

  /** Removes an entry, unless one with another value has replaced it. */
  remove(entry: IndexEntry): void {
    if (!this.has(entry)) return;
    const entries = this.#change(entry, -1);
    entries.splice(lowerBound(entries, entry), 1);
  }

  removeKey(key: Uint8Array): void {
    const entry = this.#find(latin1(sha256(key).subarray(0, POSITION_BYTES)), latin1(key));
    if (entry !== undefined) this.remove(entry);
  }

  #find(position: string, key: string): IndexEntry | undefined {
    const entries = this.range(rangeOf(position));
    for (let at = lowerBound(entries, position); entries[at]?.startsWith(position); at++) {
      if (entries[at]?.slice(ID_BYTES) === key) return entries[at];
    }
    return undefined;
  }

  /** Counts a change, and returns the range to which it applies. */
  #change(entry: IndexEntry, added: 1 | -1): IndexEntry[] {
    this.#size += added;
    this.#changedAt[rangeOf(entry)] = ++this.#version;
    return this.#ranges[rangeOf(entry)] ?? [];
  }
}

/** Binary search for the first entry that is not less than `text`. */
function lowerBound(entries: readonly string[], text: string): number {
  let [low, high] = [0, entries.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((entries[middle] ?? '') < text) low = middle + 1;
    else high = middle;
  }
  return low;
}

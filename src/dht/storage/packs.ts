/**
 * Finds the records inside stored packs. A *pack* is an immutable, evictable record that contains
 * many small records of one writer, so that they share one validation, one row and one request.
 *
 * The index is in memory, and is rebuilt from the packs after each start. It trusts a pack's list of
 * contents, which only the writer can falsify. A packed record is validated when it is read.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import { compareText } from '../../base/bytes.ts';
import type { PackEntry, Packing } from '../store.ts';
import type { EvictableRecord } from './evictable.ts';

/**
 * How many of one writer's packs are indexed for one record, which bounds the cost of a read. A
 * writer packs a record again only after it has lost or evicted the first pack.
 */
const PACKS_PER_WRITER = 2;
/** Neighboring records are often read together. */
const CACHED_PACKS = 8;

interface Pack extends EvictableRecord {
  /** Key in the datastore. */
  readonly path: string;
  /** The suffixes of its records. */
  readonly suffixes: readonly string[];
}

type Contents = ReadonlyMap<string, Uint8Array>;

export interface PacksDeps {
  /** Undefined if the store has no namespace for packs. */
  readonly packing: Packing | undefined;
  /** Reads a pack without validating it. */
  readonly read: (path: string) => Promise<Uint8Array | undefined>;
}

export class Packs {
  readonly #deps: PacksDeps;
  readonly #byPath = new Map<string, Pack>();
  /** Nearly every record is in one pack, and an array would double the memory of its entry. */
  readonly #bySuffix = new Map<string, Pack | readonly Pack[]>();
  readonly #cache = new BoundedMap<Pack, Contents>(CACHED_PACKS);

  constructor(deps: PacksDeps) {
    this.#deps = deps;
  }

  /** All packs, by their keys in the datastore. */
  get all(): ReadonlyMap<string, EvictableRecord> {
    return this.#byPath;
  }

  /** Indexes a stored pack, and returns the suffixes of its records. */
  add(path: string, record: EvictableRecord, value: Uint8Array): readonly string[] {
    this.remove(path);
    const suffixes = [...this.#open(value).keys()];
    const pack = { ...record, path, suffixes };
    this.#byPath.set(path, pack);
    for (const suffix of suffixes) {
      if (this.#bySuffix.has(suffix)) this.#bySuffix.set(suffix, including(this.#of(suffix), pack));
      else this.#bySuffix.set(suffix, pack);
    }
    return suffixes;
  }

  remove(path: string): void {
    const pack = this.#byPath.get(path);
    if (pack === undefined) return;
    this.#byPath.delete(path);
    for (const suffix of pack.suffixes) {
      const others = this.#of(suffix).filter((other) => other !== pack);
      if (others.length > 0) this.#bySuffix.set(suffix, others);
      else this.#bySuffix.delete(suffix);
    }
  }

  /** Whether a pack lists the record. */
  has(suffix: string): boolean {
    return this.#bySuffix.has(suffix);
  }

  /**
   * Returns the entries of the packs that list a record, without validating them.
   * @throws DISK_FAILED.
   */
  async entries(suffix: string): Promise<readonly PackEntry[]> {
    const entries: PackEntry[] = [];
    for (const pack of this.#of(suffix)) {
      const contents = this.#cache.get(pack) ?? (await this.#load(pack));
      const [writer, body] = [pack.writers[0], contents.get(suffix)];
      if (writer !== undefined && body !== undefined) entries.push({ writer, suffix, body });
    }
    return entries;
  }

  /**
   * Returns a record's valid values, at most one from each pack.
   * @throws DISK_FAILED.
   */
  async values(suffix: string): Promise<readonly Uint8Array[]> {
    const entries = await this.entries(suffix);
    return entries.flatMap((entry) => this.#deps.packing?.unpack(entry) ?? []);
  }

  async #load(pack: Pack): Promise<Contents> {
    const contents = this.#open(await this.#deps.read(pack.path));
    this.#cache.set(pack, contents);
    return contents;
  }

  #open(value: Uint8Array | undefined): Contents {
    return (value && this.#deps.packing?.contents(value)) ?? new Map();
  }

  #of(suffix: string): readonly Pack[] {
    const found = this.#bySuffix.get(suffix) ?? [];
    return 'path' in found ? [found] : found;
  }
}

/** Adds a pack. Which of its writer's packs remain does not depend on their order of arrival. */
function including(packs: readonly Pack[], pack: Pack): readonly Pack[] {
  const isSameWriter = ({ writers }: Pack): boolean => writers[0] === pack.writers[0];
  const own = [pack, ...packs.filter(isSameWriter)].sort((a, b) => compareText(a.path, b.path));
  return [...packs.filter((other) => !isSameWriter(other)), ...own.slice(0, PACKS_PER_WRITER)];
}

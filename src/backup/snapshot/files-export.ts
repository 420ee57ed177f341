/**
 * Reads the cluster's stored files for a snapshot. Every host has all version records, in a log
 * where parents precede their children. Any prefix of that log is thus consistent, and writes can
 * continue during the export. Content that this host lacks is fetched from the other hosts.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import type { ClusterId, PeerId, VersionId } from '../../base/brands.ts';
import { contentPin, encode } from '../../base/codec.ts';
import { errorText, isBadMessage, toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { SwitchedStore } from '../../dht/backends/switched-store.ts';
import type { Blocks } from '../../dht/blocks/blocks.ts';
import { openStatement } from '../../dht/blocks/keep-statement.ts';
import { asBlockList } from '../../dht/blocks/list.ts';
import { nextTurn } from '../../system/system.ts';
import { isShared } from '../../ucxl/agents.ts';
import { NAMESPACES } from '../../ucxl/namespaces.ts';
import { parseSeries } from '../../ucxl/parse.ts';
import type { Purges } from '../../ucxl/versions/erase/purges.ts';
import type { Exchange } from '../../ucxl/versions/exchange.ts';
import type { ContentStore } from '../../ucxl/versions/store/content-store.ts';
import { readBatch, type VersionStore } from '../../ucxl/versions/store/store.ts';
import { openVersion, type Version } from '../../ucxl/versions/store/version.ts';
import type { Versions } from '../../ucxl/versions/versions.ts';
import {
  entryName,
  FileCounts,
  type FileEntry,
  type FileItem,
  type FilesSummary,
  MISSING_EXAMPLES,
} from './files.ts';

/** A pack ends with the item that exceeds this size. */
const PACK_BYTES = 262_144;
/** An upper bound on an item's framing, and on one keep statement. */
const OVERHEAD_BYTES = 512;
/** The versions whose small contents are fetched together. */
const BATCH_SIZE = 64;
/** 8 GiB of blocks. */
const RECENT_BLOCKS = 32_768;

/** Direct access to the stored files. */
export interface FileSources {
  readonly store: VersionStore;
  readonly contents: ContentStore;
  readonly purges: Purges;
  readonly self: PeerId;
  readonly clusterId: ClusterId;
  readonly isMember: (peer: PeerId) => boolean;
  readonly fetcher: Exchange['fetcher'];
  /** Yields the intact content records and block lists on this host's disk. */
  readonly contentRecords: () => AsyncIterable<Uint8Array>;
}

/** The parts of a node's record and content stores that an export reads. */
export interface ExportedRecords {
  readonly files: FileSources;
  readonly versions: Pick<Versions, 'isStale' | 'unreachable' | 'isDeleted'>;
  readonly content: { readonly blocks: Blocks };
  readonly backends: { readonly store: Pick<SwitchedStore, 'get' | 'usesNetwork'> };
}

/** The fields of a version that decide whether its content is still needed. */
type Reference = Pick<Version, 'at' | 'seq' | 'pin' | 'author' | 'timeMs'>;

/** The versions that refer to a content, and what their authors have stated about it. */
interface Usage {
  readonly references: readonly Reference[];
  /** The versions whose authors have not unpinned the content. */
  readonly kept: readonly Reference[];
  /** Whether there are versions, and each one's author unpinned the content after writing it. */
  readonly isReleased: boolean;
}

/**
 * Exports the versions that exist at the time of this call, even if iteration begins later.
 * An entry's bytes are valid only until the next entry is requested.
 * An error ends the entries early and becomes the summary's `failure`, so that the keys are saved.
 * @throws DRAINING or the reason of `signal`, during iteration.
 */
export const exportFiles = (
  records: ExportedRecords,
  signal: AbortSignal = new AbortController().signal,
): AsyncGenerator<FileEntry, FilesSummary> => new FileExport(records, signal).entries();

class FileExport {
  readonly #records: ExportedRecords;
  readonly #signal: AbortSignal;
  readonly #end: number;
  readonly #summary: Omit<FilesSummary, keyof FileCounts>;
  readonly #versions = new Set<VersionId>();
  readonly #contents = new Set<string>();
  /** The last blocks that were exported. An earlier one is repeated. */
  readonly #blocks = new BoundedMap<string, true>(RECENT_BLOCKS);
  /** Peers that failed a request for small contents, and are not asked again. */
  readonly #failed = new Set<PeerId>();
  /** The result of `#scanUnpinned`, which runs when it is first needed. */
  #unpinned: ReadonlyMap<string, readonly Reference[]> | undefined;
  /** The same for `#scanRequired`. */
  #required: ReadonlyMap<string, Reference> | undefined;

  constructor(records: ExportedRecords, signal: AbortSignal) {
    const { end, total } = records.files.store;
    const { isStale } = records.versions;
    this.#records = records;
    this.#signal = signal;
    this.#end = end;
    this.#summary = { addresses: total.addresses, isStale, missingExamples: [] };
  }

  async *entries(): AsyncGenerator<FileEntry, FilesSummary> {
    const counts = new FileCounts();
    const pack: FileItem[] = [];
    let [n, size] = [0, 0];
    for await (const item of this.#itemsUntilFailure()) {
      this.#signal.throwIfAborted();
      counts.add(item);
      if (item.t === 'block') {
        yield { name: entryName(n++, 'block'), bytes: item.bytes };
        continue;
      }
      pack.push(item);
      size += 'bytes' in item ? item.bytes.length : 0;
      size += OVERHEAD_BYTES * (1 + ('statements' in item ? item.statements.length : 0));
      if (size < PACK_BYTES) continue;
      size = 0;
      yield { name: entryName(n++, 'pack'), bytes: encode(pack.splice(0)) };
    }
    if (pack.length > 0) yield { name: entryName(n, 'pack'), bytes: encode(pack) };
    return { ...this.#summary, ...counts };
  }

  async *#itemsUntilFailure(): AsyncGenerator<FileItem> {
    try {
      yield* this.#items();
    } catch (thrown) {
      this.#signal.throwIfAborted();
      if (toBzzzError(thrown).code === 'DRAINING') throw thrown;
      this.#summary.failure = errorText(thrown);
    }
  }

  async *#items(): AsyncGenerator<FileItem> {
    const { store, purges, contentRecords, self } = this.#records.files;
    await purges.settle();
    for (let n = 0; n < this.#end;) {
      const { entries, next } = await readBatch(store, n, BATCH_SIZE, this.#end);
      if (entries.length < next - n && !store.hasFloors) yield this.#corrupt('a version record');
      yield* this.#batch(entries.map(([version]) => version));
      n = next;
      await nextTurn();
    }
    // Content can exist without a version, for example if it was announced.
    for await (const bytes of contentRecords()) {
      const pin = contentPin(bytes);
      if (await purges.isRevoked(pin)) continue;
      yield { t: 'record', bytes };
      if (this.#contents.has(pin) || asBlockList(bytes) === undefined) continue;
      yield* this.#large(pin, bytes, self);
    }
  }

  async *#batch(versions: readonly Version[]): AsyncGenerator<FileItem> {
    const { purges } = this.#records.files;
    const isRevoked = await Promise.all(versions.map(({ pin }) => purges.isRevoked(pin)));
    const revoked = new Set(versions.map(({ pin }) => pin).filter((_, i) => isRevoked[i]));
    const small = await this.#smallContents(versions.filter(({ pin }) => !revoked.has(pin)));
    for (const version of versions) {
      const { id, pin, envelope } = version;
      if (!this.#isIntact(version)) {
        yield this.#corrupt(labelOf(version));
        continue;
      }
      if (pin !== null && !this.#contents.has(pin)) {
        this.#contents.add(pin);
        const bytes = small.get(pin);
        // A restored host derives the purge from its marker, which is an ordinary version.
        if (revoked.has(pin)) yield { t: 'pruned', pin, statements: [] };
        else if (bytes === undefined) yield* this.#fromRecordStore(pin, version);
        else yield* this.#content(pin, bytes, version);
      }
      this.#versions.add(id);
      yield { t: 'version', bytes: envelope };
    }
  }

  /** One corrupt row must not make the whole snapshot, with its keys, fail verification. */
  #isIntact({ id, envelope, parents }: Version): boolean {
    try {
      if (openVersion(this.#records.files.clusterId, envelope).id !== id) return false;
    } catch (thrown) {
      if (isBadMessage(thrown)) return false;
      throw thrown;
    }
    return parents.every((parent) => this.#versions.has(parent));
  }

  async #smallContents(versions: readonly Version[]): Promise<ReadonlyMap<string, Uint8Array>> {
    const { contents, fetcher } = this.#records.files;
    const found = new Map<string, Uint8Array>();
    const wanted = new Set<string>();
    for (const { pin, size } of versions) {
      if (pin === null || size > LIMITS.contentBytes || this.#contents.has(pin)) continue;
      const bytes = await contents.get(pin);
      if (bytes !== undefined && contentPin(bytes) === pin) found.set(pin, bytes);
      else wanted.add(pin);
    }
    return new Map([...found, ...(await fetcher.findAll(wanted, this.#failed, this.#signal))]);
  }

  async *#fromRecordStore(pin: string, version: Version): AsyncGenerator<FileItem> {
    const { backends, content, files } = this.#records;
    const { list } = content.blocks.describe(pin);
    const localOnly = (await files.contents.tombstone(pin)) !== undefined;
    const found = list
      ? { value: list }
      : await backends.store.get(NAMESPACES.content, pin, { localOnly }).catch((thrown) => {
          if (['DISK_FAILED', 'DRAINING'].includes(toBzzzError(thrown).code)) throw thrown;
          return { value: undefined };
        });
    const bytes = found?.value;
    if (bytes === undefined) yield await this.#absent(pin, found === undefined, version);
    else yield* this.#content(pin, bytes, version);
  }

  /** The bytes decide whether content has blocks, because a version can state any size. */
  async *#content(pin: string, bytes: Uint8Array, version: Version): AsyncGenerator<FileItem> {
    if (asBlockList(bytes) === undefined) yield { t: 'small', bytes, by: version.author };
    else yield* this.#large(pin, bytes, version.author, version);
  }

  async *#large(
    pin: string,
    list: Uint8Array,
    author: PeerId,
    version?: Version,
  ): AsyncGenerator<FileItem> {
    const { blocks } = this.#records.content;
    const { owner, statements, isUnpinned } = blocks.describe(pin);
    // A host without a replica sees only unpin statements, and any member can sign one. They save
    // the search for blocks only for old versions, of which pruning can leave thousands.
    const { references, kept, isReleased } = await this.#usage(pin, version);
    const isObsolete = isReleased && (await this.#findRequired(references)) === undefined;
    const failure = isObsolete ? { isCertain: true } : yield* this.#readBlocks(list);
    if (failure === undefined) {
      // A restored host deletes content whose owner has unpinned it.
      return yield { t: 'large', bytes: list, by: owner ?? kept[0]?.author ?? author, statements };
    }
    // With the list, a read reports that the content was deleted.
    if (isUnpinned && version !== undefined) yield { t: 'record', bytes: list };
    yield await this.#absent(pin, failure.isCertain, version);
  }

  /** @returns undefined if all blocks were read, or else whether every host that was asked lacks one. */
  async *#readBlocks(
    list: Uint8Array,
  ): AsyncGenerator<FileItem, { isCertain: boolean } | undefined> {
    const { blocks } = this.#records.content;
    try {
      const isKnown = (cid: string): boolean => this.#blocks.get(cid) !== undefined;
      for await (const { cid, bytes } of blocks.readBlocks(list, this.#signal, isKnown)) {
        if (!isKnown(cid)) yield { t: 'block', bytes };
        this.#blocks.set(cid, true);
      }
      return undefined;
    } catch (thrown) {
      // `readBlocks` reports any failure on unpinned content as a deletion.
      const error = toBzzzError(thrown);
      const cause = error.details.isGivenUp === true ? error.cause : thrown;
      const { code, details } = toBzzzError(cause);
      if (code !== 'NOT_FOUND') throw cause;
      return { isCertain: details.lacking === details.asked };
    }
  }

  /**
   * Classifies content that could not be read. A host may not know that content was deleted before
   * it joined, so old content that every member lacks is left out. It gets no tombstone, which would
   * make a restored host report it as pruned.
   * @param isCertain whether every host that was asked has responded.
   */
  async #absent(pin: string, isCertain: boolean, version?: Version): Promise<FileItem> {
    const { files, content, versions, backends } = this.#records;
    const { statements, isUnpinned, isRemovedHere } = content.blocks.describe(pin);
    this.#required ??= await this.#scanRequired();
    const { kept, isReleased } = await this.#usage(pin, version);
    // Another file than that of the first version can have the content in its latest version.
    const required = (await this.#findRequired(kept)) ?? this.#required.get(pin);
    if (required === undefined && (await files.contents.tombstone(pin)) !== undefined)
      return { t: 'pruned', pin, statements };
    if (isReleased || isRemovedHere) return { t: 'deleted', pin, statements };
    const isOnline = !versions.isStale && backends.store.usesNetwork;
    const askedAll = isOnline && versions.unreachable.length + this.#failed.size === 0;
    if (isCertain && askedAll && required === undefined)
      return { t: 'deleted', pin, statements: isUnpinned ? statements : [] };
    const example = required ?? kept[0] ?? version;
    this.#addExample(example === undefined ? pin : labelOf(example));
    return { t: 'missing', pin, statements: [] };
  }

  /**
   * Compares the unpin statements about a content with the versions that refer to it. Several hosts
   * can store identical content, and a host can store it again, so one version is not enough.
   * @param first the first version that refers to the content, if there is one.
   */
  async #usage(pin: string, first?: Version): Promise<Usage> {
    const { files, content } = this.#records;
    const { statements, isUnpinned } = content.blocks.describe(pin);
    const known = first === undefined ? [] : [first];
    if (!isUnpinned) return { references: known, kept: known, isReleased: false };
    this.#unpinned ??= await this.#scanUnpinned();
    // The scan lacks content that was unpinned later, which may have versions besides the first.
    const scanned = this.#unpinned.get(pin);
    const references = scanned ?? known;
    const opened = statements.map((bytes) => openStatement(files.clusterId, bytes));
    const unpinnedAt = new Map(opened.map(({ by, at }) => [by, at]));
    // Both times come from the author's clock.
    const isBeforeUnpin = ({ author, timeMs }: Reference): boolean =>
      timeMs <= (unpinnedAt.get(author) ?? -1);
    return {
      references,
      kept: references.filter(({ author }) => !unpinnedAt.has(author)),
      isReleased: scanned?.every(isBeforeUnpin) ?? false,
    };
  }

  /** Returns the exported versions of each unpinned content, by its pin. */
  async #scanUnpinned(): Promise<ReadonlyMap<string, readonly Reference[]>> {
    const { files, content } = this.#records;
    const found = new Map<string, Reference[]>();
    for (let n = 0; n < this.#end;) {
      this.#signal.throwIfAborted();
      const { entries, next } = await readBatch(files.store, n, BATCH_SIZE, this.#end);
      for (const [{ at, seq, pin, author, timeMs }] of entries) {
        if (pin === null || !content.blocks.describe(pin).isUnpinned) continue;
        const references = found.get(pin) ?? [];
        references.push({ at, seq, pin, author, timeMs });
        found.set(pin, references);
      }
      n = next;
      await nextTurn();
    }
    return found;
  }

  /** Returns the required latest versions whose content this host lacks, by its pin. */
  async #scanRequired(): Promise<ReadonlyMap<string, Reference>> {
    const { files, content, versions } = this.#records;
    const found = new Map<string, Reference>();
    let scanned = 0;
    for await (const [, read] of files.store.scanAddresses('a/')) {
      if (++scanned % BATCH_SIZE === 0) await nextTurn();
      this.#signal.throwIfAborted();
      const latest = read();
      const { pin } = latest;
      if (pin === null || content.blocks.has(pin) || versions.isDeleted(latest)) continue;
      if (!(await files.contents.has(pin)) && (await this.#isRequired(latest)))
        found.set(pin, latest);
    }
    return found;
  }

  async #findRequired(references: readonly Reference[]): Promise<Reference | undefined> {
    for (const reference of references) if (await this.#isRequired(reference)) return reference;
    return undefined;
  }

  /**
   * Whether a version has the latest content of its file. A removed host's own files are exempt:
   * nobody can delete them, so they would keep all snapshots incomplete.
   */
  async #isRequired({ at, pin, author }: Reference): Promise<boolean> {
    const { store, isMember } = this.#records.files;
    const address = parseSeries(at);
    return (isShared(address) || isMember(author)) && (await store.latest(address))?.pin === pin;
  }

  #corrupt(label: string): FileItem {
    this.#addExample(`${label} (corrupt on the saving host)`);
    return { t: 'corrupt' };
  }

  #addExample(label: string): void {
    const { missingExamples } = this.#summary;
    if (missingExamples.length < MISSING_EXAMPLES) missingExamples.push(label);
  }
}

const labelOf = ({ at, seq }: Reference): string => `version ${seq} of ${at}`;

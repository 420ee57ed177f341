/**
 * Reads the cluster's stored files for a snapshot. Every host has all version records, in a log
 * where parents precede their children. Any prefix of that log is thus consistent, and writes can
 * continue during the export. Content that this host lacks is fetched from the other hosts.
 * @module
 */
import { BoundedMap } from '../../base/bounded-map.ts';
import type { ClusterId, PeerId } from '../../base/brands.ts';
import { contentPin, encode } from '../../base/codec.ts';
import { errorText, toBzzzError } from '../../base/errors.ts';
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
import type { FeedEntry, VersionStore } from '../../ucxl/versions/store/store.ts';
import type { Version } from '../../ucxl/versions/store/version.ts';
import type { Versions } from '../../ucxl/versions/versions.ts';
import {
  entryName,
  FileCounts,
  type FileEntry,
  type FileItem,
  type FilesSummary,
  MISSING_EXAMPLES,
} from './files.ts';
import { VersionExport } from './versions-export.ts';

/** A pack ends with the item that exceeds this size. */
const PACK_BYTES = 262_144;
/** An upper bound on an item's framing, and on one keep statement. */
const OVERHEAD_BYTES = 512;
/** The addresses that are read before yielding to the event loop. */
const YIELD_EVERY = 64;
const RECENT_CONTENTS = 16_384;
/** Unless it is among the recent contents, content up to this size is repeated. That saves a search. */
const REPEATED_BYTES = 1_024;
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
  /** The first version whose author has not unpinned the content. */
  kept?: Reference;
  /** The first such version that is required. */
  required?: Reference;
  /** Whether there are versions, and each one's author unpinned the content after writing it. */
  isReleased: boolean;
  /** Whether it is released, and no version is required. */
  isObsolete: boolean;
}

/**
 * Exports the versions that exist at the time of this call, even if iteration begins later.
 * The store drops no version until the iteration ends, or the result is disposed of.
 * An entry's bytes are valid only until the next entry is requested.
 * An error ends the entries early and becomes the summary's `failure`, so that the keys are saved.
 * @throws DRAINING or the reason of `signal`, during iteration.
 */
export function exportFiles(
  records: ExportedRecords,
  signal: AbortSignal = new AbortController().signal,
): AsyncGenerator<FileEntry, FilesSummary> {
  const versions = new VersionExport(records.files.store, records.files.clusterId);
  const entries = new FileExport(records, versions, signal).entries();
  return Object.assign(entries, {
    // A generator that has not started runs none of its code when it is closed.
    async [Symbol.asyncDispose]() {
      versions[Symbol.dispose]();
      await entries.return(undefined as never);
    },
  });
}

class FileExport {
  readonly #records: ExportedRecords;
  readonly #signal: AbortSignal;
  readonly #summary: Omit<FilesSummary, keyof FileCounts>;
  readonly #versions: VersionExport;
  /** The last contents that were exported. */
  readonly #contents = new BoundedMap<string, true>(RECENT_CONTENTS);
  /** The last blocks that were exported. An earlier one is repeated. */
  readonly #blocks = new BoundedMap<string, true>(RECENT_BLOCKS);
  /** Peers that failed a request for small contents, and are not asked again. */
  readonly #failed = new Set<PeerId>();
  /** The result of `#scanRequired`, which runs when it is first needed. */
  #required: ReadonlyMap<string, Reference> | undefined;

  constructor(records: ExportedRecords, versions: VersionExport, signal: AbortSignal) {
    const { total } = records.files.store;
    const { isStale } = records.versions;
    this.#records = records;
    this.#signal = signal;
    this.#versions = versions;
    this.#summary = { addresses: total.addresses, isStale, missingExamples: [] };
  }

  async *entries(): AsyncGenerator<FileEntry, FilesSummary> {
    using _versions = this.#versions;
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
      size += item.t === 'version' ? (item.floor?.length ?? 0) : 0;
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
    const { purges, contentRecords, self } = this.#records.files;
    await purges.settle();
    for await (const batch of this.#versions.batches()) {
      yield* this.#batch(batch);
      await nextTurn();
    }
    for (let n = this.#versions.unreadable; n > 0; n--) yield this.#corrupt('a version record');
    // Content can exist without a version, for example if it was announced.
    for await (const bytes of contentRecords()) {
      const pin = contentPin(bytes);
      if (await purges.isRevoked(pin)) continue;
      yield { t: 'record', bytes };
      if (asBlockList(bytes) === undefined || (await this.#isExported(pin))) continue;
      yield* this.#large(pin, bytes, self);
    }
  }

  async *#batch(entries: readonly FeedEntry[]): AsyncGenerator<FileItem> {
    const { purges } = this.#records.files;
    const versions = entries.map(([version]) => version);
    const isRevoked = await Promise.all(versions.map(({ pin }) => purges.isRevoked(pin)));
    const revoked = new Set(versions.map(({ pin }) => pin).filter((_, i) => isRevoked[i]));
    const small = await this.#smallContents(versions.filter(({ pin }) => !revoked.has(pin)));
    for (const entry of entries) {
      const [version] = entry;
      const { pin, size } = version;
      const isNew = pin !== null && !(await this.#isExported(pin, size));
      const item = await this.#versions.itemFor(entry);
      if (item === undefined) {
        yield this.#corrupt(labelOf(version));
        continue;
      }
      if (isNew) {
        const bytes = small.get(pin);
        // A restored host derives the purge from its marker, which is an ordinary version.
        if (revoked.has(pin)) yield { t: 'pruned', pin, statements: [] };
        else if (bytes === undefined) yield* this.#fromRecordStore(pin, version);
        else yield* this.#content(pin, bytes, version);
        this.#contents.set(pin, true);
      }
      yield item;
    }
  }

  /** Whether an earlier version has this content. False in case of doubt, because repeats are valid. */
  async #isExported(pin: string, size = Number.POSITIVE_INFINITY): Promise<boolean> {
    if (this.#contents.get(pin) !== undefined) return true;
    if (size <= REPEATED_BYTES) return false;
    for await (const first of this.#versions.references(pin, this.#signal))
      return this.#versions.has(first);
    return false;
  }

  async #smallContents(versions: readonly Version[]): Promise<ReadonlyMap<string, Uint8Array>> {
    const { contents, fetcher } = this.#records.files;
    const found = new Map<string, Uint8Array>();
    const wanted = new Set<string>();
    const read = async ({ pin, size }: Version): Promise<void> => {
      if (pin === null || size > LIMITS.contentBytes) return;
      const bytes = await contents.get(pin);
      if (bytes !== undefined && contentPin(bytes) === pin) found.set(pin, bytes);
      else if (this.#contents.get(pin) === undefined) wanted.add(pin);
    };
    await Promise.all(versions.map(read));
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
    const { kept, isObsolete } = await this.#usage(pin, version);
    const failure = isObsolete ? { isCertain: true } : yield* this.#readBlocks(list);
    if (failure === undefined) {
      // A restored host deletes content whose owner has unpinned it.
      return yield { t: 'large', bytes: list, by: owner ?? kept?.author ?? author, statements };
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
    const usage = await this.#usage(pin, version);
    // Another file than that of the first version can have the content in its latest version.
    const required = usage.required ?? this.#required.get(pin);
    if (required === undefined && (await files.contents.tombstone(pin)) !== undefined)
      return { t: 'pruned', pin, statements };
    if (usage.isReleased || isRemovedHere) return { t: 'deleted', pin, statements };
    const isOnline = !versions.isStale && backends.store.usesNetwork;
    const askedAll = isOnline && versions.unreachable.length + this.#failed.size === 0;
    if (isCertain && askedAll && required === undefined)
      return { t: 'deleted', pin, statements: isUnpinned ? statements : [] };
    const example = required ?? usage.kept ?? version;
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
    const usage: Usage = { isReleased: false, isObsolete: false };
    if (first === undefined) return usage;
    if (!isUnpinned)
      return { ...usage, kept: first, ...((await this.#isRequired(first)) && { required: first }) };
    const opened = statements.map((bytes) => openStatement(files.clusterId, bytes));
    const unpinnedAt = new Map(opened.map(({ by, at }) => [by, at]));
    let [isReleased, isRequired] = [true, false];
    for await (const [version] of this.#versions.references(pin, this.#signal)) {
      const unpinnedMs = unpinnedAt.get(version.author);
      // Both times come from the author's clock.
      isReleased &&= version.timeMs <= (unpinnedMs ?? -1);
      if (unpinnedMs === undefined) usage.kept ??= version;
      if (!(await this.#isRequired(version))) continue;
      isRequired = true;
      if (unpinnedMs === undefined) usage.required ??= version;
    }
    return { ...usage, isReleased, isObsolete: isReleased && !isRequired };
  }

  /** Returns the required latest versions whose content this host lacks, by its pin. */
  async #scanRequired(): Promise<ReadonlyMap<string, Reference>> {
    const { files, content, versions } = this.#records;
    const found = new Map<string, Reference>();
    let scanned = 0;
    for await (const [, read] of files.store.scanAddresses('a/')) {
      if (++scanned % YIELD_EVERY === 0) await nextTurn();
      this.#signal.throwIfAborted();
      const latest = read();
      const { pin } = latest;
      if (pin === null || content.blocks.has(pin) || versions.isDeleted(latest)) continue;
      if (!(await files.contents.has(pin)) && (await this.#isRequired(latest)))
        found.set(pin, latest);
    }
    return found;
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

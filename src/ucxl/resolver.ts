/**
 * Reads and writes records and content by UCXL address. Operators use the resolver through the API,
 * and the election and threshold protocols publish their records with it. It never returns
 * unverified bytes.
 *
 * An address either belongs to a `RecordKind` and holds a DHT record, or it holds a history of
 * versions. Each version refers to its content by a *pin*, the content's CID.
 *
 * Immutable records and content are cached until evicted. A *candidate set*, which holds one record
 * per author, can grow and so has a TTL. "Not found" is cached for 5 s if enough replicas
 * responded. Mutable records, called *head* records, are never cached: each read queries a majority
 * of their replicas.
 * @module
 */

import type { PeerId } from '../base/brands.ts';
import { contentPin } from '../base/codec.ts';
import { counted } from '../base/counted.ts';
import { BzzzError, toBzzzError } from '../base/errors.ts';
import type { Clock } from '../base/ports.ts';
import { slowestMs } from '../base/progress-deadline.ts';
import { requireExactAddress } from '../base/write-address.ts';
import { asBlockList, type BlockList } from '../dht/blocks/list.ts';
import { requireAck } from '../dht/quorum.ts';
import type { WriteOutcome } from '../dht/refusal.ts';
import type { PutOptions, PutOutcome } from '../dht/store.ts';
import { type Address, type ConcreteAddress, format, series, type UcxlAddress } from './address.ts';
import { expandSelf, requireWritable, selfAgent } from './agents.ts';
import {
  type BlockStorage,
  readAll,
  type SizedContent,
  type Source,
  splitBySize,
  streamOf,
  weakerOutcome,
} from './content.ts';
import type { RecordKind } from './kinds.ts';
import {
  contentLocation,
  pinnedLocation,
  prepareRecord,
  type RecordLocation,
  recordLocation,
} from './locations.ts';
import { parseConcrete } from './parse.ts';
import {
  type ReadCounters,
  type ReaderDependencies,
  type ReadOptions,
  type ReadResult,
  VerifiedReader,
} from './reader.ts';
import { findKind, type RecordRules, requireKind, type VerifiedRecord } from './records.ts';
import {
  addressDeleted,
  contentDeleted,
  contentLost,
  contentMissing,
  contentUnreachable,
  erasedByPurge,
  expired,
  hasPin,
  notFound,
  notFoundUncertain,
  prunedByRetention,
  requireBare,
  requireSamePin,
  requireUsedBase,
  selectReplica,
  tooLargeForRecord,
  versionOf,
} from './select.ts';
import { UCXL_DEFAULTS, type UcxlSettings } from './settings.ts';
import type { VersionMetadata, VersionReader } from './version-reader.ts';

export type ResolverOptions = Partial<UcxlSettings>;

export interface ResolverDependencies extends ReaderDependencies {
  readonly rules: RecordRules;
  /** This node. In an address, `self` as the agent (the first part) is an alias for this node. */
  readonly self: PeerId;
  /** Stores content that is too large for one record. Without it, such content is refused. */
  readonly blocks?: BlockStorage;
  /** Resolves versioned addresses. Without it, content can be read only by its pin. */
  readonly versions?: VersionReader;
}

/** Metadata of the record or content at an address. */
interface ResolvedMeta extends Pick<VersionMetadata, 'keep' | 'ttlMs'> {
  /** The requested address in canonical form, with `self` expanded and the fragment removed. */
  readonly address: string;
  /**
   * The version number. It is 1 for an immutable record, and null for candidates, head records and
   * content read by pin.
   */
  readonly version: number | null;
  /** The CID (v1, raw, sha2-256) of the bytes, or of their block list for large content. */
  readonly pin: string;
  readonly type: string;
  readonly size: number;
  readonly writer: PeerId | null;
  /** The user who wrote the version. */
  readonly by?: string;
  /** ISO 8601 UTC. */
  readonly time: string | null;
  /** Where the value came from. `sync` means that its author was asked directly. */
  readonly source: 'cache' | 'local' | 'dht' | 'sync';
  /**
   * Whether the value may be out of date: a head record that has expired (read with `?stale`) or
   * was read without a majority, or a version read while this host is not in sync with a majority.
   * Always false for immutable records.
   */
  readonly stale: boolean;
  /** The members that returned the value when it was read from the store. */
  readonly holders: readonly PeerId[];
  /** The number of versions that conflict with the latest one. Absent if there are none. */
  readonly conflicts?: number;
  /** The other versions in a conflict, for an address with `?siblings`. */
  readonly siblings?: readonly VersionMetadata[];
}

export interface Resolved extends ResolvedMeta {
  /** A copy that the caller may modify. */
  readonly bytes: Uint8Array;
}

/** Like {@link Resolved}, with the bytes as a stream. */
export interface Opened extends ResolvedMeta {
  /**
   * Verifies each block before yielding it. A block is valid only until the next is requested.
   * @throws NOT_FOUND if no member has a block.
   */
  read(signal?: AbortSignal): AsyncIterable<Uint8Array>;
}

export interface Published extends PutOutcome {
  /**
   * The address for reading it back: the canonical address of a record, or the pinned address of
   * content.
   */
  readonly address: string;
  readonly version: number | null;
  readonly pin: string;
}

export interface StoreOptions extends PutOptions {
  /**
   * Set when the content is for a version. Small content (up to 32 KiB) then gets no DHT record,
   * because every host stores it with that version. The record of large content is left to the
   * caller, because it could not be deleted again if the version is refused.
   */
  readonly isForVersion?: boolean;
  /** Called with the pin before anything is stored. It can throw to refuse the content. */
  readonly accept?: (pin: string, form: SizedContent['form']) => Promise<void>;
  /**
   * Called when large content has been offered to its holders. It can throw to refuse the content.
   * @returns the outcome to report.
   */
  readonly checkReplicas?:
    | ((outcome: WriteOutcome, size: number) => Promise<WriteOutcome>)
    | undefined;
  /** Receives the number of bytes of large content that have been replicated. */
  readonly onProgress?: ((bytes: number) => void) | undefined;
}

/** Content that has been stored under its hash. */
export interface StoredContent {
  /** The destination address in canonical form, with `self` expanded. */
  readonly target: ConcreteAddress;
  readonly pin: string;
  readonly size: number;
  /** The bytes, or undefined if the content was split into blocks. */
  readonly small: Uint8Array | undefined;
  /** Whether the content was split into blocks, and this host did not already have it. */
  readonly isNewHere: boolean;
  readonly outcome: WriteOutcome;
  /** With `isForVersion`, stores the block list of large content, and returns the final outcome. */
  readonly publishList?: () => Promise<WriteOutcome>;
  /** The rate of a transfer to a holder that failed because it was too slow. */
  readonly bytesPerSecond?: number | undefined;
}

/** The result of a read. */
interface FoundContent {
  /** Undefined for content. */
  readonly kind: RecordKind | undefined;
  readonly meta: ResolvedMeta;
  /** The bytes of the record. For large content, this is the encoded block list. */
  readonly bytes: Uint8Array;
  /** The decoded block list, for large content. */
  readonly list: BlockList | undefined;
  /** The version that references the content. */
  readonly version?: VersionMetadata;
}

function readerOptions(options: ResolverOptions) {
  const { cacheEnabled, cacheMaxBytes, cacheTtl } = { ...UCXL_DEFAULTS, ...options };
  return { cacheMaxBytes: cacheEnabled ? cacheMaxBytes : 0, cacheTtlMs: cacheTtl };
}

export class Resolver {
  readonly #rules: RecordRules;
  readonly #reader: VerifiedReader;
  readonly #self: PeerId;
  readonly #own: string;
  readonly #clock: Clock;
  readonly #blocks: BlockStorage | undefined;
  readonly #versions: VersionReader | undefined;

  constructor(options: ResolverOptions, dependencies: ResolverDependencies) {
    this.#rules = dependencies.rules;
    this.#reader = new VerifiedReader(readerOptions(options), dependencies);
    this.#self = dependencies.self;
    this.#own = selfAgent(dependencies.self);
    this.#clock = dependencies.clock;
    this.#blocks = dependencies.blocks;
    this.#versions = dependencies.versions;
  }

  get counters(): ReadCounters {
    return this.#reader.counters;
  }

  /** The current size of the cache. */
  get cached(): VerifiedReader['cached'] {
    return this.#reader.cached;
  }

  clearCache(): void {
    this.#reader.clearCache();
  }

  /** Changes the cache's limits. */
  configure(options: ResolverOptions): void {
    this.#reader.configure(readerOptions(options));
  }

  /**
   * Verifies a record and stores it at `address`.
   * @throws INVALID_ADDRESS; NOT_FOUND if no kind matches the address; BAD_MESSAGE if the kind
   * rejects the record; NO_QUORUM if replication falls short of `options.require`.
   */
  async publish(
    address: Address | string,
    body: Uint8Array,
    options: PutOptions = {},
  ): Promise<Published> {
    const target = this.#target(address, []);
    const { kind, copy, location, value } = prepareRecord(
      this.#rules,
      target,
      new Uint8Array(body),
    );
    const outcome = await this.#reader.write(location, value, options);
    return { address: series(target), version: versionOf(kind), pin: copy.pin, ...outcome };
  }

  /**
   * Stores bytes under their hash, and returns `address` with their pin.
   * @throws the errors of `storeContent`.
   */
  async putContent(
    address: Address | string,
    source: Source,
    options: PutOptions = {},
  ): Promise<Published> {
    const { target, pin, outcome } = await this.storeContent(address, source, options);
    const pinned = format({ ...target, temporal: { form: 'pin', cid: pin } });
    return { address: pinned, version: null, pin, ...outcome };
  }

  /**
   * Stores bytes under their hash, for an address that this host may write to. They can be read
   * only by pin until a version references them.
   * @param source up to 1 GiB. A stream is never buffered in full.
   * @throws the errors of `writable`; BAD_REQUEST if the address pins different bytes; TOO_LARGE;
   * NO_QUORUM as for `publish`.
   */
  async storeContent(
    address: Address | string,
    source: Source,
    {
      isForVersion = false,
      accept: callerAccept,
      checkReplicas,
      onProgress,
      ...options
    }: StoreOptions = {},
  ): Promise<StoredContent> {
    const target = this.writable(address);
    const content = await splitBySize(source);
    const accept = async (pin: string): Promise<void> => {
      requireSamePin(target, pin);
      await callerAccept?.(pin, content.form);
    };
    if (content.form === 'large')
      return this.#putLarge(target, content.parts, accept, options, {
        onProgress,
        checkReplicas,
        isForVersion,
      });
    const small = content.bytes;
    const pin = contentPin(small);
    await accept(pin);
    const outcome = isForVersion
      ? ({ ack: 'local', holders: [this.#self], pending: 0 } as const)
      : await this.#reader.write(contentLocation(pin), small, options);
    return { target, small, pin, size: small.length, isNewHere: false, outcome };
  }

  /**
   * Checks that this host may write content at an address, and returns it with `self` expanded.
   * @throws INVALID_ADDRESS for a query, a fragment, or a version selector other than a pin;
   * REFUSED_BY_POLICY for another writer's agent, or an address that belongs to a record kind.
   */
  writable(address: Address | string): ConcreteAddress {
    const target = this.#target(address, ['pin']);
    requireWritable(target, this.#own);
    this.#requireUnclaimed(target);
    return target;
  }

  /**
   * Reads and verifies the record or content at an address.
   * @throws INVALID_ADDRESS, also for a pattern; NOT_FOUND, also for an expired record unless the
   * address has `?stale`; TEMPORAL_OUT_OF_RANGE; the errors of the store.
   */
  async resolve(address: Address | string, options: ReadOptions = {}): Promise<Resolved> {
    const { read, ...meta } = await this.open(address, options);
    return { ...meta, bytes: await readAll(read(), meta.size) };
  }

  /** Like `resolve`, but fetches large content block by block as the caller reads it. */
  async open(address: Address | string, options: ReadOptions = {}): Promise<Opened> {
    const target = this.#concrete(address);
    const found = await this.#find(target, options);
    const { kind, meta, list } = found;
    if (list !== undefined) return this.#openLarge(target, found, list, options);
    const isHead = kind?.cardinality === 'newest' && target.temporal.form !== 'pin';
    const bytes = (isHead ? await kind.accepted?.(found.bytes) : undefined) ?? found.bytes;
    const replaced =
      bytes === found.bytes
        ? {}
        : { pin: contentPin(bytes), size: bytes.length, source: 'local' as const };
    return { ...meta, ...replaced, read: () => streamOf(new Uint8Array(bytes)) };
  }

  /**
   * Restores missing replicas by reading a record or content and storing it again. For large
   * content, only the block list is read here, and blocks are copied to the members that lack them.
   * @throws the errors of `resolve`, and those of `publish` without `require`.
   */
  async repair(address: Address | string): Promise<PutOutcome> {
    const target = this.#concrete(address);
    const { kind, meta, bytes, list } = await this.#find(target, {});
    if (kind !== undefined) return this.publish(target, bytes);
    const isVersionContent =
      list === undefined && (await this.#versions?.content(meta.pin)) !== undefined;
    if (isVersionContent) return { ack: 'local', holders: meta.holders, pending: 0 };
    // The pin authenticates the content, so the address's agent needs no permission check.
    const written = await this.#reader.write(contentLocation(meta.pin), bytes, {});
    if (list === undefined) return written;
    return weakerOutcome(written, await this.#requireBlocks(target).ensure(meta.pin, bytes));
  }

  async #find(target: ConcreteAddress, options: ReadOptions): Promise<FoundContent> {
    requireUsedBase(target);
    if (this.#versions !== undefined && this.hasVersions(target)) {
      return this.#findVersion(this.#versions, target, options);
    }
    return this.#findRecord(target, options).catch(async (thrown: unknown) => {
      throw await this.#explainFailure(target, undefined, thrown, options);
    });
  }

  /** Reads a record, or content by its pin. */
  async #findRecord(target: ConcreteAddress, options: ReadOptions): Promise<FoundContent> {
    const kind = findKind(this.#rules.kinds, target);
    if (kind === undefined) await this.#requireNotPurged(target);
    const result = await this.#readFor(target, kind, options);
    const hasQuorum = (result.certain ?? result.majority) !== false;
    if (options.strict === true && !hasQuorum) {
      throw new BzzzError('NO_QUORUM', `too few replicas of ${format(target)} are reachable`);
    }
    if (options.consistent === true && result.certain === false) throw contentUnreachable(target);
    if (result.certain === false) throw notFoundUncertain(target);
    if (result.records.length === 0) throw notFound(target, refusalText(result));
    const { copy, version } = selectReplica(target, result.records, kind);
    const isExpired = copy.expires !== null && Date.parse(copy.expires) <= this.#clock.wallMs();
    if (isExpired && target.query.stale !== true) throw expired(target, copy);
    const mayBeStale = result.majority === false || options.localOnly === true;
    const stale = isExpired || (kind?.cardinality === 'newest' && mayBeStale);
    const meta: ResolvedMeta = {
      address: format({ ...target, fragment: '' }),
      version,
      pin: copy.pin,
      type: copy.type,
      size: copy.bytes.length,
      writer: copy.writer,
      time: copy.time,
      source: result.source,
      stale,
      holders: result.holders,
    };
    const list = kind === undefined ? asBlockList(copy.bytes) : undefined;
    return { kind, meta, bytes: copy.bytes, list };
  }

  /** Whether an address resolves through versions, as opposed to a record kind or a pin. */
  hasVersions(address: ConcreteAddress): boolean {
    return address.temporal.form !== 'pin' && findKind(this.#rules.kinds, address) === undefined;
  }

  async #findVersion(
    versions: VersionReader,
    target: ConcreteAddress,
    options: ReadOptions,
  ): Promise<FoundContent> {
    // Check first: a sync that ends during the read does not make its result current.
    const stale = options.consistent !== true && (options.caughtUp === false || versions.isStale);
    const { version, siblings, conflicts, purgedBy } = await versions.find(target);
    const { pin, seq, type, author, by, timeMs, keep, ttlMs } = version;
    if (pin === null) throw addressDeleted(target, version, siblings, { conflicts, stale });
    if (purgedBy !== undefined) throw erasedByPurge(target, { version, marker: purgedBy });
    const pinned: ConcreteAddress = { ...target, query: {}, temporal: { form: 'pin', cid: pin } };
    const found = await this.#findRecord(pinned, options).catch(async (thrown: unknown) => {
      throw await this.#explainFailure(target, version, thrown, options);
    });
    const meta: ResolvedMeta = {
      ...found.meta,
      type,
      version: seq,
      writer: author,
      ...(by && { by }),
      ...(keep && { keep }),
      ...(ttlMs && { ttlMs }),
      stale,
      ...(conflicts > 0 && { conflicts }),
      address: format({ ...target, fragment: '' }),
      time: new Date(timeMs).toISOString(),
      ...(target.query.siblings === true ? { siblings } : {}),
    };
    return { ...found, meta, version };
  }

  /** @throws GONE if the pinned content was purged, even if a host still has it. */
  async #requireNotPurged(target: ConcreteAddress): Promise<void> {
    const purged = await this.#versions?.purgedContent(pinnedLocation(target).suffix);
    if (purged !== undefined) throw erasedByPurge(target, purged);
  }

  /**
   * Says why content could not be read. It is *pruned* or *deleted* only if this host has evidence of
   * that, *lost* if every member has responded without it, and otherwise unreachable.
   * @param selected the version that was read, or undefined if the address has a pin instead.
   * @returns the error to throw.
   */
  async #explainFailure(
    target: ConcreteAddress,
    selected: VersionMetadata | undefined,
    thrown: unknown,
    { consistent, localOnly }: ReadOptions,
  ): Promise<unknown> {
    const versions = this.#versions;
    const { temporal } = target;
    const pin = selected?.pin ?? (temporal.form === 'pin' ? temporal.cid : undefined);
    const { code, details, cause } = toBzzzError(thrown);
    const isAbsent = code === 'NOT_FOUND' || (code === 'NO_QUORUM' && consistent === true);
    if (!isAbsent || !versions || !pin || findKind(this.#rules.kinds, target)) return thrown;
    const at = series(target);
    // The latest version is never pruned, even if it repeats the content of a version that was.
    const isLatest = await versions.isLatestContent(at, pin);
    const pruned = isLatest ? undefined : await versions.prunedVersion(pin);
    if (pruned !== undefined) return prunedByRetention(target, selected ?? pruned);
    // For unpinned content, the block store wraps the error of the transfer.
    const failure = details.isGivenUp === true ? toBzzzError(cause) : toBzzzError(thrown);
    const isBlock = failure.details.piece !== undefined;
    const unreachable = consistent ? contentUnreachable(target) : failure;
    const version = selected ?? (await versions.withContent(at, pin));
    const dropped = version === undefined && (await versions.droppedError(target));
    if (dropped) return dropped;
    if (version === undefined) return isBlock && details.isGivenUp !== true ? unreachable : thrown;
    if (versions.isDeleted(version)) {
      if (selected === undefined) return thrown;
      return (isLatest ? contentDeleted : prunedByRetention)(target, version);
    }
    const { certain, piece, asked, lacking } = failure.details;
    const hasAllAnswers = isBlock ? lacking === asked : code === 'NOT_FOUND' && certain !== false;
    if (localOnly !== true && hasAllAnswers && (await versions.isLost(version))) {
      return isBlock
        ? contentLost(target, version, 'NOT_FOUND', { piece, asked, lacking })
        : contentLost(target, version, selected === undefined ? 'NOT_FOUND' : 'GONE');
    }
    return consistent || isBlock ? unreachable : contentMissing(target, version);
  }

  /**
   * Returns all valid candidates for a record, sorted by CID. The list may be empty.
   * @throws INVALID_ADDRESS; NOT_FOUND if no kind matches the address; the errors of the store.
   */
  async candidates(
    address: Address | string,
    options: ReadOptions = {},
  ): Promise<readonly VerifiedRecord[]> {
    const target = this.#concrete(address);
    requireBare(target, []);
    const location = recordLocation(this.#rules, requireKind(this.#rules, target), target);
    const { records } = await this.#reader.read(location, options);
    return records.map((copy) => ({ ...copy, bytes: new Uint8Array(copy.bytes) }));
  }

  /** Stores the blocks before their list, so that no reader finds a list without its blocks. */
  async #putLarge(
    target: ConcreteAddress,
    parts: AsyncIterable<Uint8Array>,
    accept: (pin: string) => Promise<void>,
    options: PutOptions,
    {
      onProgress,
      checkReplicas,
      isForVersion,
    }: Pick<StoreOptions, 'onProgress' | 'checkReplicas' | 'isForVersion'>,
  ): Promise<StoredContent> {
    const blocks = this.#blocks;
    if (blocks === undefined) throw tooLargeForRecord();
    let isNewHere = false;
    const { root, list, size } = await blocks.add(parts, async (pin) => {
      await accept(pin);
      isNewHere = !blocks.has(pin);
    });
    onProgress?.(0);
    const offered = await blocks.ensure(root, list, onProgress);
    const held = (await checkReplicas?.(offered, size)) ?? offered;
    const { require: required, ...unconditional } = options;
    const publishList = async (): Promise<WriteOutcome> => {
      const put = { ...unconditional, transferMs: slowestMs(list.length) };
      return weakerOutcome(await this.#reader.write(contentLocation(root), list, put), held);
    };
    const { bytesPerSecond } = offered;
    const stored = { target, pin: root, size, small: undefined, isNewHere, bytesPerSecond };
    if (isForVersion === true) return { ...stored, outcome: held, publishList };
    const reached = await publishList();
    const why = `the complete content is stored on ${counted(reached.holders.length, 'host')}`;
    const outcome = requireAck(`content ${root}`, reached, required, why, { bytesPerSecond });
    return { ...stored, outcome };
  }

  #requireBlocks(target: ConcreteAddress): BlockStorage {
    if (this.#blocks !== undefined) return this.#blocks;
    throw notFound(target, 'this host does not store large content');
  }

  #openLarge(
    target: ConcreteAddress,
    { meta, bytes, version }: FoundContent,
    { size }: BlockList,
    options: ReadOptions,
  ): Opened {
    const blocks = this.#requireBlocks(target);
    const isLocal = blocks.has(meta.pin);
    if (options.localOnly === true && !isLocal)
      throw notFound(target, 'the blocks of the content are not stored on this host');
    const source = isLocal ? 'local' : 'dht';
    const explain = (thrown: unknown) => this.#explainFailure(target, version, thrown, options);
    async function* read(signal?: AbortSignal): AsyncGenerator<Uint8Array> {
      try {
        yield* blocks.read(bytes, signal);
      } catch (thrown) {
        throw signal?.aborted ? thrown : await explain(thrown);
      }
    }
    return { ...meta, size, source, read };
  }

  /**
   * Expands the agent `self`.
   * @throws INVALID_ADDRESS.
   */
  expand<A extends Address>(address: A): A {
    return expandSelf(address, this.#own);
  }

  #concrete(address: Address | UcxlAddress | string): ConcreteAddress {
    return this.expand(parseConcrete(typeof address === 'string' ? address : format(address)));
  }

  /**
   * Parses the address of a write.
   * @param allowed the version selectors that it may have.
   */
  #target(address: Address | string, allowed: readonly 'pin'[]): ConcreteAddress {
    requireExactAddress(typeof address === 'string' ? address : format(address));
    const target = this.#concrete(address);
    requireBare(target, allowed);
    return target;
  }

  async #readFor(
    target: ConcreteAddress,
    kind: RecordKind | undefined,
    options: ReadOptions,
  ): Promise<ReadResult> {
    if (kind === undefined) return this.#readContent(target, options);
    const location = recordLocation(this.#rules, kind, target);
    const result = await this.#reader.read(location, options);
    // A cached set may have grown since. If it lacks the requested pin, read it again from the
    // store.
    const mayBeStale = location.changes === 'grows' && result.source === 'cache';
    if (!mayBeStale || hasPin(target, result.records)) return result;
    return this.#reader.read(location, { ...options, fresh: true });
  }

  /**
   * Tries the version store first, because small contents of versions are replicated to every host.
   * A holder of large content likewise has its block list.
   */
  async #readContent(target: ConcreteAddress, options: ReadOptions): Promise<ReadResult> {
    const location = pinnedLocation(target);
    const pin = location.suffix;
    const bytes = (await this.#versions?.content(pin)) ?? this.#blocks?.describe(pin).list;
    if (bytes === undefined) return this.#readElsewhere(location, options);
    const own = { records: location.open(bytes), source: 'local', holders: [this.#self] } as const;
    if (options.strict !== true) return own;
    const result = await this.#reader.read(location, options);
    return result.records.length > 0 || result.certain === false ? result : own;
  }

  /** Looks for content in the DHT and in the peers' version stores. */
  async #readElsewhere(location: RecordLocation, options: ReadOptions): Promise<ReadResult> {
    const inDht = this.#reader.read(location, options);
    if (options.localOnly === true) return inDht;
    // A quorum read fetches versions without their content. Ask the peers for it at once, because
    // a miss in the DHT can wait for an unresponsive host.
    const early =
      options.consistent || options.caughtUp ? this.#readFromPeers(location, options) : undefined;
    const first = await (early === undefined ? inDht : Promise.race([inDht, early]));
    if (first.records.length > 0) return first;
    const result = await inDht;
    if (result.records.length > 0) return result;
    const fetched = await (early ?? this.#readFromPeers(location, options));
    return fetched.records.length > 0 || fetched.certain === false ? fetched : result;
  }

  async #readFromPeers(location: RecordLocation, options: ReadOptions): Promise<ReadResult> {
    const found = await this.#versions?.fetchContent(location.suffix);
    if (typeof found === 'object')
      return { records: location.open(found[1]), source: 'dht', holders: [found[0]] };
    const isAnyOffline = (this.#versions?.unreachable.length ?? 0) > 0;
    const isUncertain = found === 'unknown' || (options.consistent === true && isAnyOffline);
    return { records: [], source: 'local', holders: [], ...(isUncertain && { certain: false }) };
  }

  #requireUnclaimed(address: Address): void {
    const kind = findKind(this.#rules.kinds, address);
    if (kind === undefined) return;
    throw new BzzzError(
      'REFUSED_BY_POLICY',
      `${series(address)} is reserved for a built-in record (${kind.name})`,
      {
        hint: 'choose a different path',
      },
    );
  }
}

const refusalText = ({ refusal }: ReadResult): string | undefined =>
  refusal === undefined ? undefined : `a replica was found but rejected: ${refusal.message}`;

/**
 * Storage for content that is too large for a record. It is split into blocks (docs and messages
 * call them pieces), which several members hold. The list of its blocks is a normal record in the
 * DHT. The resolver (ucxl/resolver.ts) stores and reads content through this service.
 *
 * A pinned content must stay on this node until it is dropped. In the background, its holders fetch
 * the blocks that they lack from each other and look for new holders when some are missing.
 * @module
 */
import { setMaxListeners } from 'node:events';
import type { ClusterId, PeerId } from '../../base/brands.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { contentPin } from '../../base/codec.ts';
import { BzzzError, contentTooLarge } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Clock, KeyValue, Logger, Random, Service, Signer } from '../../base/ports.ts';
import type { TagSupport } from '../../base/tags.ts';
import { Replicator } from '../anti-entropy/replicate.ts';
import { Republisher } from '../anti-entropy/republish.ts';
import { Counters } from '../counters.ts';
import { type Need, needOf, outcomeOf } from '../quorum.ts';
import type { PutOutcome } from '../store.ts';
import { BlockClient, type BlockClientOptions } from './client.ts';
import { BlockCounters } from './counters.ts';
import { ContentFetcher } from './fetcher.ts';
import type { GivenUp } from './give-up.ts';
import { holderOrder } from './holder-order.ts';
import { Holders } from './holders.ts';
import { heldFor } from './keep-statement.ts';
import { decodeBlockList, encodeBlockList, requireList, rootOf, splitIntoBlocks } from './list.ts';
import { LocalRemovals } from './local-removals.ts';
import { OwnContents, type OwnContentsDeps } from './own-contents.ts';
import { Retention, type RetentionDeps } from './retention.ts';
import { BlockServer, type ServerDeps, type ServerOptions } from './server.ts';
import { StatementStore } from './statement-store.ts';
import { type BlockRoom, BlockStore, type BlockStoreOptions } from './store.ts';
import type { BlockNet, BlockRequest, BlockStream } from './wire.ts';

/** All times are in ms. */
export interface BlocksOptions {
  /** Number of members that should hold a content. @default LIMITS.replication */
  readonly replication?: number;
  /** Limits for the disk. */
  readonly store?: BlockStoreOptions;
  readonly ask?: Partial<BlockClientOptions>;
  readonly serve?: Partial<ServerOptions>;
  /** Extra time for slow holders after a quorum has the content. @default 1000 */
  readonly graceMs?: number;
  /** Interval between two checks of all contents. @default 3600000 */
  readonly republishMs?: number;
  /** Time from the start, or a change of the members, to a check. @default 5000 */
  readonly republishSoonMs?: number;
  /** Time to the first retry for missing holders; doubles up to 60 times that. @default 5000 */
  readonly retryMs?: number;
}

export interface BlocksDeps {
  readonly self: PeerId;
  readonly clusterId: ClusterId;
  readonly signer: Signer;
  readonly supports: TagSupport['supports'];
  readonly wasStoredHere: OwnContentsDeps['wasStoredHere'];
  /** The members of the cluster. Only this node while it must not contact others. */
  readonly members: () => readonly PeerId[];
  readonly standing: RetentionDeps['standing'];
  readonly net: BlockNet;
  /** A namespace of the embedded store that nothing else uses. */
  readonly disk: KeyValue;
  /** `Providers` of the same DHT. */
  readonly providers: {
    provide(cid: string, signal?: AbortSignal): Promise<void>;
    find(cid: string, signal?: AbortSignal): AsyncIterable<PeerId>;
    withdraw(cid: string): Promise<void>;
  };
  /** Pieces of messages that are being signed; see spool.ts. */
  readonly loadFor: ServerDeps['loadFor'];
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
}

/** A content that was just stored. */
export interface Added {
  /** The pin of the content: the CID of its list. */
  readonly root: string;
  readonly list: Uint8Array;
  readonly size: number;
}

/** For status and metrics. */
export interface BlocksStatus {
  readonly usedBytes: number;
  readonly contents: number;
  /** Contents with missing blocks. */
  readonly incomplete: number;
  /** Contents that wait for more holders. */
  readonly backlog: number;
  /** Contents dropped from that queue because it was full; the next check adds them again. */
  readonly dropped: number;
  /** Blocks that were damaged on disk. */
  readonly damaged: number;
}

const ASK: BlockClientOptions = { requestMs: 30_000, parallel: 4, holds: 2, waiting: 256 };
const SERVE: ServerOptions = { perPeer: 8, total: 64, serveMs: 60_000 };
/** Contents checked before a pause of `SLICE_PAUSE_MS`. */
const CONTENTS_PER_SLICE = 16;
const SLICE_PAUSE_MS = 100;

/** Call `start` first, and `accept` for every stream of the block protocol. */
export class Blocks implements Service {
  readonly name = 'blocks';
  readonly counters = new BlockCounters();
  /** The contents that an operator stored on this node. */
  readonly own: OwnContents;
  /** Uses `replicated`, `replicateFailed` and `replicateDropped`, for the search for holders. */
  readonly #background = new Counters();
  readonly #options: BlocksOptions;
  readonly #deps: BlocksDeps;
  readonly #store: BlockStore;
  readonly #client: BlockClient;
  readonly #server: BlockServer;
  readonly #holders: Holders;
  readonly #replicator: Replicator;
  readonly #republisher: Republisher;
  readonly #fetcher: ContentFetcher;
  readonly #statements: StatementStore;
  readonly #localRemovals: LocalRemovals;
  readonly #retention: Retention;
  /** Number of missing blocks of each incomplete content at the last check. */
  readonly #stalled = new Map<string, number>();
  #stop = createStopController();

  constructor(options: BlocksOptions, deps: BlocksDeps) {
    const { clock, random, log, self } = deps;
    const { counters } = this;
    this.#options = options;
    this.#deps = deps;
    const { disk } = deps;
    this.#store = new BlockStore(options.store ?? {}, {
      self,
      disk,
      log,
      heldFor: (pin) => this.#retention.heldFor(pin),
      isRelayed: (pin) => this.#retention.isRelayed(pin),
    });
    this.#statements = new StatementStore(deps);
    this.#localRemovals = new LocalRemovals(deps);
    const supportsRemoval = (peer: PeerId): boolean => deps.supports(peer, 'rm/1');
    const shared = { ...deps, supportsRemoval, store: this.#store, statements: this.#statements };
    this.#retention = new Retention({
      ...shared,
      localRemovals: this.#localRemovals,
      client: () => this.#client,
      drop: (root) => this.drop(root),
    });
    this.#client = new BlockClient(
      { ...ASK, ...options.ask },
      {
        net: deps.net,
        clock,
        counters,
        statementsFor: (peer, root) => this.#retention.statementsFor(peer, root),
        onStatements: (root, words) => this.#retention.addStatements(root, words),
      },
    );
    this.own = new OwnContents(options.replication ?? LIMITS.replication, {
      ...shared,
      retention: this.#retention,
      client: this.#client,
    });
    this.#server = new BlockServer(
      { ...SERVE, ...options.serve },
      {
        clock,
        log,
        counters,
        load: (cid) => this.#store.get(cid),
        loadFor: deps.loadFor,
        hold: (peer, request, progress, signal) => this.#hold(peer, request, progress, signal),
        onStatement: (peer, word) => this.#retention.onStatement(peer, word, this.#stop.signal),
      },
    );
    this.#fetcher = new ContentFetcher(
      { homeSize: options.replication ?? LIMITS.replication },
      {
        ...deps,
        counters,
        store: this.#store,
        client: this.#client,
        onComplete: (root) => this.#announce(root),
        onIncomplete: (root) => this.#retry(root),
      },
    );
    this.#holders = new Holders(
      { graceMs: options.graceMs ?? 1_000 },
      { client: this.#client, clock, random, counters },
    );
    this.#replicator = new Replicator(
      { retryMs: options.retryMs ?? 5_000 },
      {
        clock,
        random,
        log,
        counters: this.#background,
        ensure: (key, signal) => this.#ensured(textOf(key), signal),
      },
    );
    this.#republisher = new Republisher(
      {
        intervalMs: options.republishMs ?? 3_600_000,
        soonMs: options.republishSoonMs ?? 5_000,
        pauseMs: SLICE_PAUSE_MS,
      },
      { clock, random, log, slice: (from, signal) => this.#pass(from, signal) },
    );
  }

  /** Reads the stored state. @throws DISK_FAILED. */
  async start(): Promise<void> {
    this.#stop = createStopController();
    await this.#store.open();
    await this.#statements.open();
    await this.#localRemovals.open();
    await this.own.claimOlder();
    this.#server.start();
    this.#replicator.start();
    this.#republisher.start();
  }

  /** Ends all running transfers. */
  async stop(): Promise<void> {
    this.#stop.abort(new BzzzError('DRAINING', 'this node is stopping'));
    this.#server.stop();
    await Promise.all([this.#replicator.stop(), this.#republisher.stop()]);
    await this.#fetcher.settled();
  }

  /** Serves a stream that a member opened. Never throws. */
  accept(peer: PeerId, stream: BlockStream): Promise<void> {
    return this.#server.accept(peer, stream);
  }

  /**
   * To be called when members joined, left or became unreachable. Starts a check of all contents.
   */
  membersChanged(): void {
    this.#republisher.grown();
  }

  status(): BlocksStatus {
    const pins = this.#store.pins();
    return {
      usedBytes: this.#store.usedBytes,
      contents: pins.length,
      incomplete: pins.filter(({ root }) => !this.#store.complete(root)).length,
      backlog: this.#replicator.size,
      dropped: this.#background.get('replicateDropped'),
      damaged: this.#store.damaged,
    };
  }

  /**
   * Stores and pins a content on this node. `ensure` then finds other holders for it.
   * @param accept called with the pin before the content is pinned; it may refuse it by throwing.
   * @throws TOO_LARGE above `LIMITS.chunkedBytes` or without room; DISK_FAILED; BAD_REQUEST for
   * empty content; what `source` or `accept` throw. Nothing is stored then.
   */
  async add(
    source: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
    accept?: (root: string) => Promise<void>,
  ): Promise<Added> {
    const chunks: string[] = [];
    let size = 0;
    try {
      for await (const piece of splitIntoBlocks(source)) {
        size += piece.length;
        if (size > LIMITS.chunkedBytes) throw contentTooLarge();
        const cid = contentPin(piece);
        this.#store.claim(cid, piece.length);
        chunks.push(cid);
        await this.#store.put(cid, piece);
      }
      const list = encodeBlockList({ size, chunks });
      const root = rootOf(list);
      await accept?.(root);
      await this.#store.pin(list, this.#deps.self);
      await this.#statements.add(root, true);
      return { root, list, size };
    } finally {
      await this.#store.release(chunks);
    }
  }

  /**
   * Makes sure that enough members hold a content: `replication` of them, or all in a smaller
   * cluster. If some are missing, the search continues in the background.
   * @param list the block list; required if this node has not pinned the content.
   * @returns the members that hold all of it. If this node has the content, they proved that for
   * every byte, otherwise by samples.
   * @throws NOT_FOUND if the content is not pinned here and `list` is missing; BAD_MESSAGE.
   */
  async ensure(root: string, list?: Uint8Array): Promise<PutOutcome> {
    const outcome = await this.#place(
      root,
      requireList(root, this.#store.pinned(root)?.list ?? list),
      'put',
      this.#stop.signal,
    );
    if (outcome.pending > 0 && this.#store.pinned(root) !== undefined) this.#retry(root);
    return outcome;
  }

  /**
   * The verified bytes of a content in order. Blocks that this node lacks are fetched from others.
   * @throws NOT_FOUND if no member provides a block; BAD_MESSAGE.
   */
  async *read(list: Uint8Array, signal?: AbortSignal): AsyncGenerator<Uint8Array> {
    const blocks = decodeBlockList(list);
    const root = rootOf(list);
    const until = AbortSignal.any([this.#stop.signal, ...(signal === undefined ? [] : [signal])]);
    setMaxListeners(0, until);
    const transfer = this.#fetcher.transfer(root, list, until);
    try {
      for (let at = 0; at < blocks.chunks.length; ) {
        const own = await this.#store.get(blocks.chunks[at] ?? '');
        if (own !== undefined) {
          yield own;
          at++;
          continue;
        }
        // Fetch several consecutive missing blocks with one request.
        const missing = [at];
        while (missing.length < LIMITS.blockWants && this.#lacks(blocks.chunks[++at])) {
          missing.push(at);
        }
        if (missing.length === LIMITS.blockWants) at++;
        yield* transfer.fetch(missing, until);
      }
    } catch (thrown) {
      throw this.#retention.isGone(root) ? givenUp(root, thrown) : thrown;
    } finally {
      await transfer.end();
    }
  }

  /** Whether this node has all of a content. */
  has(root: string): boolean {
    return this.#store.complete(root);
  }

  /** How much of the space for large content is used. */
  get room(): BlockRoom {
    return this.#store.room;
  }

  /** @throws as `OwnContents.giveUp`. */
  giveUp(root: string): Promise<GivenUp> {
    return this.own.giveUp(root, this.#stop.signal);
  }

  /** Deletes a content from this node, with all blocks that no other content uses. */
  async drop(root: string): Promise<void> {
    await this.#deps.providers.withdraw(root);
    await this.#store.unpin(root);
    await this.#statements.dropKeeping(root);
    this.own.forget(root);
  }

  /**
   * Handles the request of a member to hold a content.
   * @returns undefined if this node holds it now; the statements that gave it up if it was removed.
   * @throws the reason if this node does not hold it.
   */
  async #hold(
    peer: PeerId,
    { list, words = [] }: Extract<BlockRequest, { t: 'hold' }>,
    progress: (have: number) => Promise<void>,
    signal: AbortSignal,
  ): Promise<readonly Uint8Array[] | undefined> {
    const root = rootOf(list);
    try {
      await this.#retention.addStatements(root, words, decodeBlockList(list).size);
      if (this.#retention.refuses(root)) return this.#retention.signedStatements(root);
      const [owner = peer] = heldFor(this.#statements.about(root));
      await this.#fetcher.hold(peer, list, owner, progress, signal);
      await this.#localRemovals.delete(root);
    } finally {
      if (this.#store.pinned(root) === undefined) await this.#statements.dropKeeping(root);
    }
    return undefined;
  }

  #lacks(cid: string | undefined): boolean {
    return cid !== undefined && !this.#store.has(cid);
  }

  #retry(root: string): void {
    this.#replicator.add(root, utf8Bytes(root));
  }

  async #place(
    root: string,
    list: Uint8Array,
    during: 'put' | 'pass',
    signal: AbortSignal,
  ): Promise<PutOutcome> {
    const { self, members } = this.#deps;
    const needWithout = (gone: readonly PeerId[]): Need =>
      needOf(this.#options.replication ?? LIMITS.replication, members().length - gone.length);
    const need = needWithout([]);
    const pin = this.#store.pinned(root);
    if (pin !== undefined)
      await this.#fetcher.pull(pin, undefined, this.#stop.signal).catch(ignored);
    const own = this.#store.complete(root) ? [self] : [];
    if (own.length > 0) this.#announce(root);
    const { held, gone } = await this.#holders.find({
      list,
      peers: holderOrder(root, members()).filter((peer) => peer !== self),
      wanted: need.copies - own.length,
      enough: need.quorum - own.length,
      signal,
      check: during === 'pass' ? 'ends' : own.length > 0 ? 'all' : 'samples',
      own: (cid) => this.#store.get(cid),
    });
    // The answers may have contained statements that give the content up.
    await this.#retention.dropIfUnwanted(root, signal);
    const holders = [...own, ...held];
    this.own.setHolders(root, holders);
    // Members that removed an orphaned content are not counted as missing holders.
    const isLeft = pin !== undefined && this.#retention.orphanedBy(pin) !== undefined;
    return outcomeOf(isLeft ? needWithout(gone) : need, self, holders);
  }

  async #ensured(root: string, signal: AbortSignal): Promise<boolean> {
    const pin = this.#store.pinned(root);
    if (pin === undefined) return true;
    const { pending } = await this.#place(root, pin.list, 'pass', signal);
    return pending === 0 || this.#store.pinned(root) === undefined;
  }

  /** Publishes that this node has the content. In the background: readers find it without that. */
  #announce(root: string): void {
    this.#deps.providers.provide(root, this.#stop.signal).catch((err) => {
      this.#deps.log.debug({ err, root }, 'a provider record was not written');
    });
  }

  /** Checks the next contents after `from`, in the order of their pins. */
  async #pass(from: string, signal: AbortSignal): Promise<string | undefined> {
    const roots = this.#store.pins().map(({ root }) => root);
    const slice = roots
      .filter((root) => root > from)
      .sort()
      .slice(0, CONTENTS_PER_SLICE);
    for (const root of slice) {
      if (signal.aborted) return undefined;
      if (!(await this.#ensured(root, signal))) this.#retry(root);
      await this.#giveUp(root);
    }
    return slice.length < CONTENTS_PER_SLICE ? undefined : slice.at(-1);
  }

  /** Drops a content held only for others if no missing block arrived between two checks. */
  async #giveUp(root: string): Promise<void> {
    const pin = this.#store.pinned(root);
    const missing = pin === undefined ? 0 : this.#store.missing(pin).length;
    const stalled = missing > 0 && this.#stalled.get(root) === missing;
    if (missing === 0) this.#stalled.delete(root);
    else this.#stalled.set(root, missing);
    if (!stalled || pin === undefined) return;
    if (this.#retention.heldFor(pin).includes(this.#deps.self)) return;
    this.#stalled.delete(root);
    this.#deps.log.warn(
      { root, missing, hint: 'store it again if it is needed' },
      'large content was deleted here, because no member has all of it',
    );
    await this.drop(root);
  }
}

/** All transfers listen to its signal, so the warning about many listeners is disabled. */
function createStopController(): AbortController {
  const controller = new AbortController();
  setMaxListeners(0, controller.signal);
  return controller;
}

const givenUp = (root: string, cause: unknown): BzzzError =>
  new BzzzError('NOT_FOUND', `the content ${root} was given up`, {
    why: 'the host that stored it ran `bzzz rm`',
    hint: 'store it again',
    details: { isGivenUp: true },
    cause,
  });

const textOf = (key: Uint8Array): string => new TextDecoder().decode(key);

/** For errors that the caller notices by the state of the content. */
const ignored = (): void => {};

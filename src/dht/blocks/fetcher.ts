/**
 * Fetches the missing blocks of large content that this node has *pinned*, that is, undertaken to
 * keep. This happens when another member asks this node to hold a replica, and during periodic
 * checks. The fetcher chooses which members to ask, and runs at most one transfer per content,
 * which is identified by its root CID.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import type { Clock, Random } from '../../base/ports.ts';
import { type PeerSpeed, slowLast } from '../../base/slow-peers.ts';
import { RequestLimiter } from '../kad/request-limiter.ts';
import type { Block } from './block-disk.ts';
import { BlockWriter } from './block-writer.ts';
import type { BlockClient } from './client.ts';
import type { BlockCounters } from './counters.ts';
import { holderOrder, SEARCHED_MEMBERS } from './holder-order.ts';
import { decodeBlockList, rootOf } from './list.ts';
import type { BlockStore, Pin } from './store.ts';
import { Transfer } from './transfer.ts';
import { type Lane, laneOf, REQUEST_BYTES } from './wire.ts';

export interface FetcherOptions {
  /**
   * The replication factor. This many *expected holders*, the members that rendezvous hashing
   * assigns to the content, are tried before provider records are looked up.
   */
  readonly replication: number;
}

export interface FetcherDeps {
  readonly self: PeerId;
  readonly members: () => readonly PeerId[];
  readonly providers: { find(cid: string, signal?: AbortSignal): AsyncIterable<PeerId> };
  readonly store: BlockStore;
  readonly client: BlockClient;
  readonly clock: Clock;
  readonly speed: Pick<PeerSpeed, 'isSlow'>;
  readonly random: Random;
  readonly counters: BlockCounters;
  /** Called when all blocks have arrived. */
  readonly onComplete: (root: string) => void;
  /** Called when some blocks could not be fetched. */
  readonly onIncomplete: (root: string) => void;
}

/** Maximum numbers of running and of queued requests to hold content, in each lane. */
const PARALLEL_CONTENTS = 4;
const WAITING_CONTENTS = 64;
/** A slow transfer can take hours, so one member must not get all the slots. */
const CONTENTS_PER_PEER = 2;

export class ContentFetcher {
  readonly #options: FetcherOptions;
  readonly #deps: FetcherDeps;
  readonly #slots: Readonly<Record<Lane, RequestLimiter>>;
  readonly #slotsByPeer = new Map<`${Lane} ${PeerId}`, RequestLimiter>();
  /** Running transfers by root CID. */
  readonly #running = new Map<string, Promise<void>>();
  /** For each running transfer, returns the number of bytes that have yet to arrive. */
  readonly #remaining = new Map<string, () => number>();

  constructor(options: FetcherOptions, deps: FetcherDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#slots = {
      short: this.#limiter(PARALLEL_CONTENTS),
      long: this.#limiter(PARALLEL_CONTENTS),
    };
  }

  /** Resolves when all running transfers have ended. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#running.values());
  }

  /**
   * Pins and fetches content at another member's request.
   * @param list a valid block list.
   * @param owner the member that stored the content, which may differ from `peer`.
   * @param blocks came with the request, and are committed together with the pin.
   * @throws the reason if this node cannot hold it.
   */
  async hold(
    peer: PeerId,
    list: Uint8Array,
    owner: PeerId,
    blocks: readonly Block[],
    signal: AbortSignal,
  ): Promise<void> {
    const { store, onComplete, onIncomplete } = this.#deps;
    const isNew = store.pinned(rootOf(list)) === undefined;
    const pin = await store.pin(list, owner, { blocks });
    if (store.complete(pin.root)) return isNew ? onComplete(pin.root) : undefined;
    const missing = (): number => store.missing(pin).length;
    const before = missing();
    const lane = laneOf(pin.size);
    const peerSlots = this.#slotsByPeer.getOrInsertComputed(`${lane} ${peer}`, () =>
      this.#limiter(CONTENTS_PER_PEER),
    );
    try {
      await peerSlots.run(signal, () =>
        this.#slots[lane].run(signal, () => this.pull(pin, peer, signal)),
      );
      onComplete(pin.root);
    } catch (thrown) {
      // If this request created the pin and no block arrived, undo the pin. A pin that existed
      // before must stay, because its blocks may be the only replicas.
      if (isNew && missing() === before) await store.unpin(pin.root);
      else onIncomplete(pin.root);
      throw thrown;
    }
  }

  /** Fetches the missing blocks of a pin. Concurrent calls share one transfer. */
  pull(pin: Pin, first: PeerId | undefined, signal: AbortSignal): Promise<void> {
    const running = this.#running.get(pin.root);
    if (running !== undefined) return running;
    const pull = this.#fetchInto(pin, first, signal).finally(() => this.#running.delete(pin.root));
    this.#running.set(pin.root, pull);
    return pull;
  }

  /** Returns how many of a content's bytes have arrived. */
  receivedBytes(root: string): number {
    const { store } = this.#deps;
    const pin = store.pinned(root);
    if (pin === undefined) return 0;
    const remaining = this.#remaining.get(root)?.() ?? store.missingBytes(pin);
    return pin.size - remaining;
  }

  /** Creates a transfer. The caller must call its `end`. */
  transfer(root: string, list: Uint8Array, signal: AbortSignal, first?: PeerId): Transfer {
    const { client, clock, random } = this.#deps;
    const sources = this.#sources(root, signal, first);
    return new Transfer(decodeBlockList(list), sources, { client, clock, random });
  }

  #limiter(parallel: number): RequestLimiter {
    return new RequestLimiter(parallel, WAITING_CONTENTS, () => this.#deps.counters.add('busy'));
  }

  async #fetchInto(pin: Pin, first: PeerId | undefined, signal: AbortSignal): Promise<void> {
    const { store } = this.#deps;
    const missing = store.missing(pin);
    if (missing.length === 0) return;
    const transfer = this.transfer(pin.root, pin.list, signal, first);
    const writer = new BlockWriter((blocks) => store.put(blocks, pin.size));
    const wanted = store.missingBytes(pin);
    this.#remaining.set(pin.root, () => Math.max(0, wanted - transfer.receivedBytes));
    try {
      let next = 0;
      for await (const bytes of transfer.fetch(missing, signal, REQUEST_BYTES)) {
        await writer.add({ cid: pin.chunks[missing[next++] ?? 0] ?? '', bytes });
      }
    } finally {
      this.#remaining.delete(pin.root);
      await transfer.end();
      // After a failure too, so that the next attempt need not fetch these blocks again.
      await writer.flush();
    }
  }

  /**
   * Yields the members to try, in this order: the requester, the expected holders, the members with
   * provider records, and then the rest.
   */
  async *#sources(
    root: string,
    signal: AbortSignal,
    first: PeerId | undefined,
  ): AsyncGenerator<PeerId> {
    const { self, members, providers, speed } = this.#deps;
    const { replication } = this.#options;
    if (first !== undefined) yield first;
    const order = holderOrder(root, members()).filter((peer) => peer !== self);
    yield* slowLast(order.slice(0, replication), speed);
    for await (const peer of providers.find(root, signal)) if (peer !== self) yield peer;
    yield* order.slice(replication, SEARCHED_MEMBERS);
  }
}

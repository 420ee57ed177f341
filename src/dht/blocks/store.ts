/**
 * The on-disk block store for large content, with pins and reference counts as in IPFS. A *pin*
 * records that this node keeps a content, and holds the content's list of blocks. The CID of that
 * list is the content's *root*. A block is kept while a pin, or a write in progress, refers to it.
 * The store enforces a total quota and a quota (*share*) per member.
 *
 * ```
 * b/<cid>      the bytes of a block
 * h/<cid>      its size, 32-bit big-endian; these rows form the index
 * p/<root>     {owner, list}: a pin
 * ```
 *
 * A block and its index row are written in one synced batch. On startup the store reads only the
 * index and the pins, and deletes unreferenced blocks left by a crash during a write.
 * @module
 */

import { z } from 'zod';
import type { PeerId } from '../../base/brands.ts';
import { contentPin, decode, encode, field } from '../../base/codec.ts';
import { BzzzError, toBzzzError } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyValue, KeyValueOp, Logger } from '../../base/ports.ts';
import { DEFAULT_QUOTAS } from '../capacity.ts';
import { type BlockList, chunkSize, decodeBlockList, rootOf } from './list.ts';

/** The byte quotas are read on every use, so they can be getters of a live setting. */
export interface BlockStoreOptions {
  /** @default DEFAULT_QUOTAS.large */
  readonly maxBytes?: number;
  /** The quota of each other member. @default DEFAULT_QUOTAS.largeShare */
  readonly shareBytes?: number;
  /**
   * Maximum number of pins. Another member can take at most half of the free slots. @default
   * LIMITS.blockPins
   */
  readonly maxPins?: number;
}

export interface BlockStoreDeps {
  readonly self: PeerId;
  /** A namespace that nothing else uses. */
  readonly disk: KeyValue;
  readonly log: Logger;
  /**
   * Returns the members for which content is held. Its full size counts against the quota of each
   * of them. @default the pin's `owner`
   */
  readonly heldFor?: (pin: Pick<Pin, 'root' | 'owner'>) => readonly PeerId[];
  /**
   * Whether the pin's `owner` only forwarded the content, and its author is unknown. All such
   * content shares one quota. If the owner were charged instead, an author could use up the quotas
   * of the members that forward its content.
   */
  readonly isRelayed?: (pin: Pick<Pin, 'root' | 'owner'>) => boolean;
}

/** The space that one member uses on this node. */
export interface Share {
  readonly bytes: number;
  readonly contents: number;
}

/** How full the block store is. */
export interface BlockUsage {
  /** The used fraction (0 to 1) of the bytes or of the pins, whichever is higher. */
  readonly part: number;
  /** The member that uses the most bytes. */
  readonly largest: (Share & { readonly owner: PeerId }) | undefined;
}

/** Content that this node holds or is fetching. */
export interface Pin extends BlockList {
  readonly root: string;
  readonly list: Uint8Array;
  /** The member that first asked this node to hold it. */
  readonly owner: PeerId;
}

interface Entry {
  /** 0 while this node does not have the block. */
  size: number;
  /** Number of pins and reservations that refer to the block. */
  refs: number;
  /** Set while the block is being written. Its size already counts, but it cannot be read yet. */
  writing?: Promise<void>;
}

const pinSchema = z.strictObject({
  owner: field.peerId,
  list: field.bytesUpTo(LIMITS.contentBytes),
});
const PIN_BYTES = LIMITS.contentBytes + 256;

/** Call `open` first. */
export class BlockStore {
  readonly #options: BlockStoreOptions;
  readonly #maxPins: number;
  readonly #deps: BlockStoreDeps;
  readonly #entries = new Map<string, Entry>();
  readonly #pins = new Map<string, Pin>();
  #usedBytes = 0;
  #damaged = 0;

  constructor(options: BlockStoreOptions, deps: BlockStoreDeps) {
    this.#options = options;
    this.#maxPins = options.maxPins ?? LIMITS.blockPins;
    this.#deps = deps;
  }

  get #maxBytes(): number {
    return this.#options.maxBytes ?? DEFAULT_QUOTAS.large;
  }

  get #shareBytes(): number {
    return this.#options.shareBytes ?? DEFAULT_QUOTAS.largeShare;
  }

  /** Sum of the sizes of all blocks. */
  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** Number of blocks found corrupt since the start. They are fetched again. */
  get damaged(): number {
    return this.#damaged;
  }

  get usage(): BlockUsage {
    let largest: BlockUsage['largest'];
    for (const [owner, share] of this.#shares()) {
      if (share.bytes > (largest?.bytes ?? 0)) largest = { owner, ...share };
    }
    const part = Math.max(this.#usedBytes / this.#maxBytes, this.#pins.size / this.#maxPins);
    return { part, largest };
  }

  /**
   * Loads the index and the pins.
   * @throws DISK_FAILED.
   */
  async open(): Promise<void> {
    const { disk, log } = this.#deps;
    for await (const [key, value] of disk.entries('p/')) {
      try {
        this.#adopt(pinOf(key.slice(2), value));
      } catch (err) {
        // Other members still have the content and will ask this node to hold it again.
        log.warn({ err, key, hint: CHECK_DISK }, 'dropped corrupt metadata for large content');
        await disk.del(key);
      }
    }
    for await (const [key, value] of disk.entries('h/')) {
      const cid = key.slice(2);
      const entry = this.#entries.get(cid);
      if (entry === undefined) await this.#delete(cid);
      else {
        entry.size = new DataView(value.buffer, value.byteOffset, value.byteLength).getUint32(0);
        this.#usedBytes += entry.size;
      }
    }
  }

  /** Returns all pins, including incomplete ones. */
  pins(): readonly Pin[] {
    return [...this.#pins.values()];
  }

  pinned(root: string): Pin | undefined {
    return this.#pins.get(root);
  }

  has(cid: string): boolean {
    const entry = this.#entries.get(cid);
    return entry !== undefined && entry.size > 0 && entry.writing === undefined;
  }

  /**
   * Returns the indexes of the missing blocks in ascending order. A repeated block is listed once.
   */
  missing({ chunks }: BlockList): readonly number[] {
    const first = new Map<string, number>();
    for (const [i, cid] of chunks.entries()) {
      if (!first.has(cid) && !this.has(cid)) first.set(cid, i);
    }
    return [...first.values()];
  }

  /** Whether the content is pinned and no block is missing. */
  complete(root: string): boolean {
    const pin = this.#pins.get(root);
    return pin !== undefined && this.missing(pin).length === 0;
  }

  /**
   * Pins content, unless it is already pinned. Add its blocks with `put`.
   * @throws BAD_MESSAGE; TOO_LARGE if the store or the owner's quota is full; DISK_FAILED.
   */
  async pin(list: Uint8Array, owner: PeerId): Promise<Pin> {
    const root = rootOf(list);
    const known = this.#pins.get(root);
    if (known !== undefined) return known;
    const pin: Pin = { root, list, owner, ...decodeBlockList(list) };
    this.#requireCapacity(pin);
    this.#adopt(pin);
    try {
      const { key, value } = pinRow(list, owner);
      await this.#deps.disk.put(key, value, { sync: true });
    } catch (thrown) {
      await this.unpin(root);
      throw thrown;
    }
    return pin;
  }

  /**
   * Removes a pin and all blocks that nothing else refers to.
   * @throws DISK_FAILED.
   */
  async unpin(root: string): Promise<void> {
    const pin = this.#pins.get(root);
    if (pin === undefined) return;
    this.#pins.delete(root);
    await this.#deps.disk.del(`p/${root}`, { sync: true });
    await this.release(pin.chunks);
  }

  /**
   * Stores and syncs a block that a pin or a reservation refers to.
   * @throws BAD_MESSAGE if the bytes do not match `cid`; INTERNAL if nothing refers to the block;
   * DISK_FAILED.
   */
  async put(cid: string, bytes: Uint8Array): Promise<void> {
    if (contentPin(bytes) !== cid) {
      throw new BzzzError('BAD_MESSAGE', `received block does not match hash ${cid}`);
    }
    const entry = this.#entries.get(cid);
    if (entry === undefined)
      throw new BzzzError('INTERNAL', `block ${cid} is not referenced by any content`);
    if (entry.size > 0) return entry.writing;
    // Set before the first await, so that concurrent writes of one block count it only once.
    entry.size = bytes.length;
    this.#usedBytes += bytes.length;
    entry.writing = this.#write(cid, bytes);
    try {
      await entry.writing;
    } catch (thrown) {
      this.#forget(entry);
      throw toBzzzError(thrown, 'DISK_FAILED');
    } finally {
      delete entry.writing;
    }
  }

  /** Reads and verifies a block. A corrupt block is deleted and reported as missing. */
  async get(cid: string): Promise<Uint8Array | undefined> {
    const entry = this.#entries.get(cid);
    await entry?.writing;
    if (entry === undefined || entry.size === 0) return undefined;
    const bytes = await this.#deps.disk.get(`b/${cid}`);
    if (bytes !== undefined && contentPin(bytes) === cid) return bytes;
    this.#damaged++;
    this.#forget(entry);
    this.#deps.log.warn(
      { cid, hint: CHECK_DISK },
      'found a corrupt block on disk; fetching it again',
    );
    await this.#delete(cid);
    return undefined;
  }

  /**
   * Adds a temporary reference to a block of content that is not pinned yet. Always call `release`
   * afterwards, even if the content was pinned.
   * @throws TOO_LARGE if the store is full.
   */
  reserve(cid: string, size: number): void {
    if (!this.has(cid) && this.#usedBytes + size > this.#maxBytes)
      throw full(`${this.#maxBytes} bytes`);
    this.#entry(cid).refs++;
  }

  /**
   * Drops one reference to each block, and deletes unreferenced blocks.
   * @throws DISK_FAILED.
   */
  async release(cids: readonly string[]): Promise<void> {
    for (const cid of cids) {
      const entry = this.#entries.get(cid);
      if (entry === undefined || --entry.refs > 0) continue;
      this.#entries.delete(cid);
      if (entry.size === 0) continue;
      this.#forget(entry);
      await this.#delete(cid);
    }
  }

  #requireCapacity(pin: Pin): void {
    if (this.#pins.size >= this.#maxPins) {
      throw full(`${this.#maxPins} items`);
    }
    let wantedBytes = 0;
    for (const i of this.missing(pin)) wantedBytes += chunkSize(pin, i);
    for (const other of this.#pins.values()) {
      for (const i of this.missing(other)) wantedBytes += chunkSize(other, i);
    }
    if (this.#usedBytes + wantedBytes > this.#maxBytes) throw full(`${this.#maxBytes} bytes`);
    if (this.#isRelayed(pin)) {
      const relayed = this.pins().filter((other) => this.#isRelayed(other));
      const bytes = relayed.reduce((sum, { size }) => sum + size, 0);
      if (this.#fits({ bytes, contents: relayed.length }, pin.size)) return;
      throw full(`${this.#shareBytes} bytes for content from unknown authors`);
    }
    if (this.hasShareFor(pin.owner, pin.size)) return;
    throw new BzzzError(
      'TOO_LARGE',
      `${pin.owner} has exceeded its large content quota on this host`,
      {
        why: `each host can use at most ${this.#shareBytes} bytes and half of the maximum number of items`,
        hint: 'on that host, run `bzzz rm --list` and delete unneeded content with `bzzz rm HASH`',
      },
    );
  }

  /** Whether another `size` bytes fit into a member's quota. */
  hasShareFor(peer: PeerId, size: number): boolean {
    return peer === this.#deps.self || this.hasShareForAll((other) => other === peer, size);
  }

  /** Like {@link hasShareFor}, for several peers that share one quota. */
  hasShareForAll(matches: (peer: PeerId) => boolean, size: number): boolean {
    let [bytes, contents] = [0, 0];
    for (const [peer, share] of this.#shares()) {
      if (!matches(peer)) continue;
      bytes += share.bytes;
      contents += share.contents;
    }
    return this.#fits({ bytes, contents }, size);
  }

  #fits({ bytes, contents }: Share, size: number): boolean {
    // A member may add a pin only while it has fewer pins than there are free slots. One member can
    // therefore fill at most half of the slots.
    return bytes + size <= this.#shareBytes && contents < this.#maxPins - this.#pins.size;
  }

  #heldFor(pin: Pin): readonly PeerId[] {
    const peers = this.#deps.heldFor?.(pin) ?? [pin.owner];
    return this.#isRelayed(pin) ? peers.filter((peer) => peer !== pin.owner) : peers;
  }

  #isRelayed(pin: Pin): boolean {
    return this.#deps.isRelayed?.(pin) === true;
  }

  #shares(): ReadonlyMap<PeerId, Share> {
    const shares = new Map<PeerId, Share>();
    for (const pin of this.#pins.values()) {
      for (const peer of this.#heldFor(pin)) {
        const { bytes, contents } = shares.get(peer) ?? { bytes: 0, contents: 0 };
        shares.set(peer, { bytes: bytes + pin.size, contents: contents + 1 });
      }
    }
    return shares;
  }

  #adopt(pin: Pin): void {
    this.#pins.set(pin.root, pin);
    for (const cid of pin.chunks) this.#entry(cid).refs++;
  }

  #entry(cid: string): Entry {
    const entry = this.#entries.get(cid) ?? { size: 0, refs: 0 };
    this.#entries.set(cid, entry);
    return entry;
  }

  #forget(entry: Entry): void {
    this.#usedBytes -= entry.size;
    entry.size = 0;
  }

  async #write(cid: string, bytes: Uint8Array): Promise<void> {
    await this.#deps.disk.batch(blockRows(cid, bytes), { sync: true });
  }

  async #delete(cid: string): Promise<void> {
    await this.#deps.disk.batch([
      { type: 'del', key: `b/${cid}` },
      { type: 'del', key: `h/${cid}` },
    ]);
  }
}

export function blockRows(cid: string, bytes: Uint8Array): [data: KeyValueOp, size: KeyValueOp] {
  const size = new Uint8Array(4);
  new DataView(size.buffer).setUint32(0, bytes.length);
  return [
    { type: 'put', key: `b/${cid}`, value: bytes },
    { type: 'put', key: `h/${cid}`, value: size },
  ];
}

export const pinRow = (list: Uint8Array, owner: PeerId): Extract<KeyValueOp, { type: 'put' }> => ({
  type: 'put',
  key: `p/${rootOf(list)}`,
  value: encode({ owner, list }),
});

function pinOf(root: string, bytes: Uint8Array): Pin {
  const { owner, list } = decode('content metadata', pinSchema, bytes, PIN_BYTES);
  if (rootOf(list) !== root)
    throw new BzzzError('BAD_MESSAGE', `the stored block list for ${root} is corrupt`, {
      why: 'the data directory was modified',
      hint: CHECK_DISK,
    });
  return { root, list, owner, ...decodeBlockList(list) };
}

const full = (limit: string): BzzzError =>
  new BzzzError('TOO_LARGE', 'the large content store on this host is full', {
    why: `the limit is ${limit}`,
    hint: 'find the host that stored the most with `bzzz status`, then run `bzzz rm --list` and `bzzz rm HASH` on it',
  });

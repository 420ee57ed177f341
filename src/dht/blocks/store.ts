/**
 * The on-disk block store for large content, with pins and reference counts as in IPFS. A *pin*
 * records that this node keeps a content, and holds the content's list of blocks. The CID of that
 * list is the content's *root*. A block is kept while a pin, or a write in progress, refers to it.
 * The store enforces a total quota and a quota (*share*) per member.
 *
 * ```
 * p/<root>     {owner, list}: a pin
 * ```
 *
 * block-disk.ts stores the blocks. On startup the store reads only the pins and the index of the
 * blocks, and deletes unreferenced blocks left by a crash during a write.
 * @module
 */

import { z } from 'zod';
import type { PeerId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { throwIfRefused } from '../../base/disk-reserve.ts';
import { BzzzError } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyValue, KeyValueOp, Logger } from '../../base/ports.ts';
import { sizeText } from '../../base/size-text.ts';
import { DEFAULT_QUOTAS } from '../capacity.ts';
import type { Space } from '../peer-space.ts';
import { type Block, BlockDisk, type BlockFiles } from './block-disk.ts';
import { type BlockList, chunkSize, decodeBlockList, rootOf } from './list.ts';
import { type Share, Shares } from './shares.ts';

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
  readonly files: BlockFiles;
  readonly log: Logger;
  /**
   * Returns the members for which content is held. Its full size counts against the quota of each
   * of them. Call `recharge` when the result changes. @default the pin's `owner`
   */
  readonly heldFor?: (pin: Pick<Pin, 'root' | 'owner'>) => readonly PeerId[];
  /**
   * Whether the pin's `owner` only forwarded the content, and its author is unknown. All such
   * content shares one quota. If the owner were charged instead, an author could use up the quotas
   * of the members that forward its content.
   */
  readonly isRelayed?: (pin: Pick<Pin, 'root' | 'owner'>) => boolean;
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

/** What to commit together with a pin. */
interface WithPin {
  /** They are stored in the database. */
  readonly blocks?: readonly Block[];
  readonly rows?: readonly KeyValueOp[];
}

/** The blocks of larger content are stored in files. */
export const DATABASE_CONTENT_BYTES = 1_048_576;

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
  readonly #blocks: BlockDisk;
  /** The number of pins and reservations that refer to each block. */
  readonly #refs = new Map<string, number>();
  readonly #pins = new Map<string, Pin>();
  /** The commit of each pin that is not durable yet. */
  readonly #pinning = new Map<Pin, Promise<void>>();
  /** Includes every pin with missing blocks. `#isComplete` removes the others. */
  readonly #unfinished = new Set<Pin>();
  readonly #shares = new Shares();
  #damaged = 0;
  /** Unpinned roots that may still have a row, because its deletion failed. */
  readonly #strayPins = new Set<string>();

  constructor(options: BlockStoreOptions, deps: BlockStoreDeps) {
    this.#options = options;
    this.#maxPins = options.maxPins ?? LIMITS.blockPins;
    this.#deps = deps;
    const onLost = (cids: ReadonlySet<string>): void => {
      this.#damaged += cids.size;
      for (const pin of this.#pins.values())
        if (pin.chunks.some((cid) => cids.has(cid))) this.#unfinished.add(pin);
    };
    this.#blocks = new BlockDisk({ ...deps, onLost });
  }

  get #maxBytes(): number {
    return this.#options.maxBytes ?? DEFAULT_QUOTAS.large;
  }

  get #shareBytes(): number {
    return this.#options.shareBytes ?? DEFAULT_QUOTAS.largeShare;
  }

  /** Sum of the sizes of all blocks. */
  get usedBytes(): number {
    return this.#blocks.usedBytes;
  }

  /** Number of blocks found corrupt since the start. They are fetched again. */
  get damaged(): number {
    return this.#damaged;
  }

  /** Number of pins. */
  get contents(): number {
    return this.#pins.size;
  }

  get usage(): BlockUsage {
    let largest: BlockUsage['largest'];
    for (const [owner, share] of this.#shares.byPeer) {
      if (share.bytes > (largest?.bytes ?? 0)) largest = { owner, ...share };
    }
    const part = Math.max(this.usedBytes / this.#maxBytes, this.#pins.size / this.#maxPins);
    return { part, largest };
  }

  /**
   * Loads the index and the pins.
   * @throws DISK_FAILED.
   */
  async open(): Promise<void> {
    const { disk, log } = this.#deps;
    let isInDoubt = false;
    for await (const [key, value] of disk.entries('p/')) {
      try {
        this.#adopt(pinOf(key.slice(2), value));
      } catch (err) {
        // Other members still have the content and will ask this node to hold it again.
        log.warn({ err, key, hint: CHECK_DISK }, 'dropped corrupt metadata for large content');
        await disk.del(key);
        isInDoubt = true;
      }
    }
    // The blocks of a corrupt pin stay until the next start, so that pinning it again finds them.
    await this.#blocks.open((cid) => isInDoubt || this.#refs.has(cid));
  }

  /** See {@link BlockDisk.checkFiles}. */
  checkFiles(): Promise<boolean> {
    return this.#blocks.checkFiles();
  }

  /** Returns all pins, including incomplete ones. */
  pins(): readonly Pin[] {
    return [...this.#pins.values()];
  }

  pinned(root: string): Pin | undefined {
    return this.#pins.get(root);
  }

  has(cid: string): boolean {
    return this.#blocks.sizeOf(cid) !== undefined;
  }

  /**
   * Returns the indexes of the missing blocks in ascending order. A repeated block is listed once.
   * A block for which the list states a false size is always missing.
   */
  missing(list: BlockList): readonly number[] {
    const first = new Map<string, number>();
    for (const [i, cid] of list.chunks.entries()) {
      if (!first.has(cid) && this.#blocks.sizeOf(cid) !== chunkSize(list, i)) first.set(cid, i);
    }
    return [...first.values()];
  }

  /** Whether the content is pinned and no block is missing. */
  complete(root: string): boolean {
    const pin = this.#pins.get(root);
    return pin !== undefined && this.#isComplete(pin);
  }

  /** Returns the pins with missing blocks. */
  incomplete(): readonly Pin[] {
    return [...this.#unfinished].filter((pin) => !this.#isComplete(pin));
  }

  /**
   * Pins content, unless it is already pinned. Add its other blocks with `put`. The one synced
   * commit is queued before this returns, so refresh the disk reserve first.
   * @throws BAD_MESSAGE; TOO_LARGE if the store or the owner's quota is full; DISK_FAILED.
   */
  async pin(
    list: Uint8Array,
    owner: PeerId,
    { blocks = [], rows = [] }: WithPin = {},
  ): Promise<Pin> {
    const root = rootOf(list);
    const { reserve } = this.#deps.files;
    const known = this.#pins.get(root);
    if (known !== undefined) {
      throwIfRefused(reserve.refusal('large', this.missingBytes(known)));
      await Promise.all([this.#write(blocks, 'database', rows), this.#pinning.get(known)]);
      return known;
    }
    const pin: Pin = { root, list, owner, ...decodeBlockList(list) };
    this.#requireTrueSizes(pin);
    this.#requireCapacity(pin);
    // Refuse content that would fill the disk before any of it is fetched.
    throwIfRefused(reserve.refusal('large', this.missingBytes(pin) + list.length));
    this.#adopt(pin);
    const commit = this.#write(blocks, 'database', [pinRow(list, owner), ...rows]);
    this.#pinning.set(pin, commit);
    try {
      await commit;
    } catch (thrown) {
      await this.unpin(root);
      throw thrown;
    } finally {
      this.#pinning.delete(pin);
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
    this.#unfinished.delete(pin);
    this.recharge(root);
    try {
      await this.#deps.disk.del(`p/${root}`, { sync: true });
    } catch (thrown) {
      this.#strayPins.add(root);
      throw thrown;
    } finally {
      await this.release(pin.chunks);
    }
  }

  /**
   * Completes the deletions that have failed.
   * @throws DISK_FAILED if deleted content remains on the disk.
   */
  async finishDeletions(): Promise<void> {
    for (const root of [...this.#strayPins]) {
      if (!this.#pins.has(root)) await this.#deps.disk.del(`p/${root}`, { sync: true });
      this.#strayPins.delete(root);
    }
    await this.#blocks.finishDeletions();
  }

  /**
   * Durably stores blocks that a pin or a reservation refers to.
   * @param contentBytes the size of their content, or as much of it as is known.
   * @throws INTERNAL if nothing refers to a block; DISK_FAILED.
   */
  put(blocks: readonly Block[], contentBytes: number): Promise<void> {
    return this.#write(blocks, contentBytes > DATABASE_CONTENT_BYTES ? 'file' : 'database');
  }

  /**
   * Reads and verifies a block. A corrupt block is deleted and reported as missing.
   * @returns bytes that the caller may pass to `recycle`.
   * @throws DISK_FAILED.
   */
  get(cid: string): Promise<Uint8Array | undefined> {
    return this.#blocks.read(cid);
  }

  /**
   * Adds a temporary reference to a block of content that is not pinned yet. Always call `release`
   * afterwards, even if the content was pinned.
   * @throws TOO_LARGE if the store is full.
   */
  reserve(cid: string, size: number): void {
    if (!this.has(cid) && this.usedBytes + size > this.#maxBytes)
      throw full(sizeText(this.#maxBytes));
    this.#refer(cid);
  }

  /**
   * Drops one reference to each block, and deletes unreferenced blocks.
   * @throws DISK_FAILED.
   */
  async release(cids: readonly string[]): Promise<void> {
    for (const cid of cids) {
      const refs = this.#refs.get(cid) ?? 0;
      if (refs > 1) this.#refs.set(cid, refs - 1);
      else this.#refs.delete(cid);
    }
    await this.#deleteUnreferenced(cids);
  }

  /** Updates the quotas after the members for which a content is held have changed. */
  recharge(root: string): void {
    const pin = this.#pins.get(root);
    this.#shares.set(
      root,
      pin && { size: pin.size, peers: this.#heldFor(pin), isRelayed: this.#isRelayed(pin) },
    );
  }

  /** A list that understates the size of stored blocks would keep them outside of any quota. */
  #requireTrueSizes(pin: Pin): void {
    if (!this.missing(pin).some((i) => this.has(pin.chunks[i] ?? ''))) return;
    throw new BzzzError('BAD_MESSAGE', `the block list of ${pin.root} states a false size`);
  }

  missingBytes(pin: Pin): number {
    return this.missing(pin).reduce((sum, i) => sum + chunkSize(pin, i), 0);
  }

  #requireCapacity(pin: Pin): void {
    if (this.#pins.size >= this.#maxPins) {
      throw full(`${this.#maxPins} items`);
    }
    let wantedBytes = 0;
    for (const other of [pin, ...this.incomplete()]) wantedBytes += this.missingBytes(other);
    if (this.usedBytes + wantedBytes > this.#maxBytes) throw full(sizeText(this.#maxBytes));
    if (this.#isRelayed(pin)) {
      if (this.#fits(this.#shares.relayed, pin.size)) return;
      throw full(`${sizeText(this.#shareBytes)} for content from unknown authors`);
    }
    if (this.hasShareFor(pin.owner, pin.size)) return;
    throw new BzzzError(
      'TOO_LARGE',
      `${pin.owner} has exceeded its large content quota on this host`,
      {
        why: `each host can use at most ${sizeText(this.#shareBytes)} and half of the maximum number of items`,
        hint: 'on that host, run `bzzz rm --list` and delete unneeded content with `bzzz rm HASH`',
      },
    );
  }

  /** Returns the bytes and the pins that are left in a member's quota, and the quota's size. */
  spaceFor(peer: PeerId): Space['large'] {
    const { bytes = 0, contents = 0 } = this.#shares.byPeer.get(peer) ?? {};
    return {
      quota: Math.max(0, this.#shareBytes - bytes),
      share: this.#shareBytes,
      count: Math.max(0, this.#maxPins - this.#pins.size - contents),
    };
  }

  /** Whether another `size` bytes fit into a member's quota. */
  hasShareFor(peer: PeerId, size: number): boolean {
    return peer === this.#deps.self || this.hasShareForAll((other) => other === peer, size);
  }

  /** Like {@link hasShareFor}, for several peers that share one quota. */
  hasShareForAll(matches: (peer: PeerId) => boolean, size: number): boolean {
    let [bytes, contents] = [0, 0];
    for (const [peer, share] of this.#shares.byPeer) {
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

  #isComplete(pin: Pin): boolean {
    if (this.#unfinished.has(pin) && this.missing(pin).length > 0) return false;
    this.#unfinished.delete(pin);
    return true;
  }

  #adopt(pin: Pin): void {
    this.#pins.set(pin.root, pin);
    this.#unfinished.add(pin);
    for (const cid of pin.chunks) this.#refer(cid);
    this.recharge(pin.root);
  }

  #refer(cid: string): void {
    this.#refs.set(cid, (this.#refs.get(cid) ?? 0) + 1);
  }

  async #write(
    blocks: readonly Block[],
    target: 'file' | 'database',
    rows?: readonly KeyValueOp[],
  ): Promise<void> {
    const cids = blocks.map(({ cid }) => cid);
    const stray = cids.find((cid) => !this.#refs.has(cid));
    if (stray !== undefined)
      throw new BzzzError('INTERNAL', `block ${stray} is not referenced by any content`);
    try {
      await this.#blocks.write(blocks, target, rows);
    } finally {
      // The content may have been unpinned during the write.
      await this.#deleteUnreferenced(cids);
    }
  }

  #deleteUnreferenced(cids: readonly string[]): Promise<void> {
    return this.#blocks.delete(cids.filter((cid) => !this.#refs.has(cid)));
  }
}

export const pinRow = (list: Uint8Array, owner: PeerId): KeyValueOp => ({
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
    hint: 'raise storage.capacity, or find the host that stored the most with `bzzz status`, then run `bzzz rm --list` and `bzzz rm HASH` on it',
  });

/**
 * Contents of versions of up to 32 KiB. Every host keeps all of them, so that reading takes no
 * network. Nothing goes to make room: a full host takes no more until the operator has old ones
 * dropped (retention.ts).
 *
 * | key | value |
 * | --- | --- |
 * | `c/<pin>` | the content |
 * | `k/<pin>` | its size, and the member whose version brought it |
 * | `g/<pin>` | place of a version whose content this host has dropped |
 * | `b/<author>` | bytes that a member's contents take |
 * | `l/<pin>` | nothing; a larger content, which this host has stored for versions alone |
 * @module
 */
import { z } from 'zod';
import type { PeerId } from '../../base/brands.ts';
import { contentPin, decode, encode, field } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { KeyQueue } from '../../base/key-queue.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyValue, KeyValueOp } from '../../base/ports.ts';
import { authorsToEvict, fits, type RoomUse, roomUse } from './room.ts';
import { readNumber, readUsed } from './rows.ts';

export interface ContentsOptions {
  /** @default LIMITS.versionContentBytes */
  readonly maxBytes?: number;
}

/** What those do with a content that are about to add versions of it. */
interface Use {
  count: number;
  isNew: boolean;
  isNamed: boolean;
}

interface Kept {
  readonly added: readonly string[];
  readonly left: readonly string[];
}

const keptRow = z.strictObject({ size: field.uint, by: field.peerId });
const ROW_BYTES = 256;
/** What the rows of a content take beside it. */
const OVERHEAD = 256;
/** Contents that are deleted in one batch. */
const GROUP = 256;

/** The row of a content that this host has dropped. */
export const goneKey = (pin: string): string => `g/${pin}`;

const keys = {
  content: (pin: string) => `c/${pin}`,
  kept: (pin: string) => `k/${pin}`,
  gone: goneKey,
  author: (peer: PeerId) => `b/${peer}`,
  large: (pin: string) => `l/${pin}`,
} as const;

/** By their pins. */
export class Contents {
  readonly #kv: KeyValue;
  readonly #maxBytes: number;
  readonly #turns = new KeyQueue();
  /** Bytes by author. */
  #used: Map<PeerId, number>;
  /** Of contents that versions are about to name. */
  readonly #uses = new Map<string, Use>();
  /** After a failed write, which may be on the disk all the same. */
  #isUncertain = false;

  private constructor(kv: KeyValue, maxBytes: number, used: Map<PeerId, number>) {
    this.#kv = kv;
    this.#maxBytes = maxBytes;
    this.#used = used;
  }

  /** @param kv shared with the versions, which use other keys. @throws DISK_FAILED. */
  static async open(kv: KeyValue, { maxBytes }: ContentsOptions = {}): Promise<Contents> {
    return new Contents(kv, maxBytes ?? LIMITS.versionContentBytes, await readUsed(kv, 'b/'));
  }

  /** @throws DISK_FAILED. */
  get(pin: string): Promise<Uint8Array | undefined> {
    return this.#kv.get(keys.content(pin));
  }

  /** Not before a version names it: what came for one that is refused goes again. */
  async has(pin: string): Promise<boolean> {
    return (await this.#isStored(pin)) && !this.#mayGo(pin);
  }

  async #isStored(pin: string): Promise<boolean> {
    return (await this.#kv.get(keys.kept(pin))) !== undefined;
  }

  #mayGo(pin: string): boolean {
    const use = this.#uses.get(pin);
    return use?.isNew === true && !use.isNamed;
  }

  /** Place of a version whose content this host has dropped; undefined for any other pin. */
  async goneWith(pin: string): Promise<number | undefined> {
    const row = await this.#kv.get(keys.gone(pin));
    return row === undefined ? undefined : readNumber(row);
  }

  /**
   * Whether this host has stored a larger content for versions alone, so that it may go with them.
   * What it had before, or announces, others may know by the pin.
   */
  async isForVersions(pin: string): Promise<boolean> {
    return (await this.#kv.get(keys.large(pin))) !== undefined;
  }

  /** Says so of a content. @throws DISK_FAILED. */
  async setForVersions(pin: string, is: boolean): Promise<void> {
    const key = keys.large(pin);
    // Without the row it stays, so only the loss of a deletion would lose a content.
    await (is ? this.#kv.put(key, new Uint8Array()) : this.#kv.del(key, { sync: true }));
  }

  get room(): RoomUse {
    return roomUse(this.#used, this.#maxBytes);
  }

  /** The authors that have too much of the room, so that the age of their contents does not count. */
  get authorsToEvict(): ReadonlySet<PeerId> {
    return authorsToEvict(this.#used, this.#maxBytes);
  }

  /**
   * Keeps contents while `add` adds the versions that name them, so that whoever has a version on
   * its disk has its content too. What no version names afterwards goes again.
   * @param authors by pin; content that is not in it is skipped.
   * @param add gets the pins for which there is no room. Its second result says what is named now.
   * @throws DISK_FAILED; what `add` throws.
   */
  async keepFor<T>(
    contents: readonly Uint8Array[],
    authors: ReadonlyMap<string, PeerId>,
    add: (left: readonly string[]) => Promise<readonly [T, isNamed: (pin: string) => boolean]>,
  ): Promise<T> {
    const uses = [...authors.keys()].map((pin) => [pin, this.#use(pin)] as const);
    try {
      const { left } = await this.#keep(contents, authors);
      const [result, isNamed] = await add(left);
      for (const [pin, use] of uses) use.isNamed ||= isNamed(pin);
      return result;
    } finally {
      for (const [, use] of uses) use.count--;
      const over = uses.flatMap(([pin, { count }]) => (count === 0 ? [pin] : []));
      const unnamed = over.filter((pin) => this.#mayGo(pin));
      try {
        if (unnamed.length > 0) await this.drop(unnamed);
      } finally {
        for (const pin of over) if (this.#uses.get(pin)?.count === 0) this.#uses.delete(pin);
      }
    }
  }

  #use(pin: string): Use {
    const use = this.#uses.get(pin) ?? { count: 0, isNew: false, isNamed: false };
    use.count++;
    this.#uses.set(pin, use);
    return use;
  }

  /**
   * Keeps contents of at most 32 KiB that versions name, as far as there is room.
   * @param authors by pin; content that is not in it is skipped.
   * @returns the pins of new ones, and of those for which there is no room. @throws DISK_FAILED.
   */
  keep(contents: readonly Uint8Array[], authors: ReadonlyMap<string, PeerId>): Promise<Kept> {
    for (const pin of authors.keys()) {
      const use = this.#uses.get(pin);
      if (use !== undefined) use.isNamed = true;
    }
    return this.#keep(contents, authors);
  }

  async #keep(
    contents: readonly Uint8Array[],
    authors: ReadonlyMap<string, PeerId>,
  ): Promise<Kept> {
    if (contents.length === 0) return { added: [], left: [] };
    return this.#turns.run('', async () => {
      await this.#recount();
      const ops: KeyValueOp[] = [];
      const used = new Map(this.#used);
      const added = new Set<string>();
      const left: string[] = [];
      for (const bytes of contents) {
        const pin = contentPin(bytes);
        const by = authors.get(pin);
        if (by === undefined || bytes.length > LIMITS.contentBytes || added.has(pin)) continue;
        if (await this.#isStored(pin)) continue;
        if (!this.#take(used, by, bytes.length + OVERHEAD)) {
          left.push(pin);
          continue;
        }
        added.add(pin);
        const use = this.#uses.get(pin);
        if (use !== undefined) use.isNew = true;
        ops.push({ type: 'put', key: keys.content(pin), value: bytes });
        ops.push({ type: 'put', key: keys.kept(pin), value: encode({ size: bytes.length, by }) });
        ops.push({ type: 'del', key: keys.gone(pin) });
      }
      await this.#write(ops, used);
      return { added: [...added], left };
    });
  }

  /** @returns false if there is no room, or the author has its half. */
  #take(used: Map<PeerId, number>, author: PeerId, bytes: number): boolean {
    if (!fits(author, bytes, used, this.#maxBytes)) return false;
    used.set(author, (used.get(author) ?? 0) + bytes);
    return true;
  }

  /**
   * Deletes contents, except for those that versions are about to name.
   * @param gone places of versions whose contents they were, by pin, to be remembered.
   * @param isNamed asked right before each write; what a version names by then stays.
   * @throws DISK_FAILED.
   */
  async drop(
    pins: readonly string[],
    gone: ReadonlyMap<string, number> = new Map(),
    isNamed: (pin: string) => boolean = () => false,
  ): Promise<void> {
    for (let at = 0; at < pins.length; at += GROUP) {
      const group = pins.slice(at, at + GROUP);
      await this.#turns.run('', async () => {
        await this.#recount();
        const rows = await Promise.all(group.map((pin) => this.#kv.get(keys.kept(pin))));
        await this.#drop(group, rows, gone, isNamed);
      });
    }
  }

  /** Nothing is awaited before the write, so that no version can name one of them in between. */
  #drop(
    pins: readonly string[],
    rows: readonly (Uint8Array | undefined)[],
    gone: ReadonlyMap<string, number>,
    isNamed: (pin: string) => boolean,
  ): Promise<void> {
    const ops: KeyValueOp[] = [];
    const used = new Map(this.#used);
    for (const [i, pin] of pins.entries()) {
      const use = this.#uses.get(pin);
      if ((use !== undefined && (use.count > 0 || use.isNamed)) || isNamed(pin)) continue;
      const [row, n] = [rows[i], gone.get(pin)];
      if (n !== undefined) ops.push({ type: 'put', key: keys.gone(pin), value: encode(n) });
      if (row === undefined) continue;
      const { size, by } = decode('row of a content', keptRow, row, ROW_BYTES);
      used.set(by, Math.max(0, (used.get(by) ?? 0) - size - OVERHEAD));
      ops.push({ type: 'del', key: keys.content(pin) }, { type: 'del', key: keys.kept(pin) });
    }
    return this.#write(ops, used);
  }

  async #write(ops: KeyValueOp[], used: Map<PeerId, number>): Promise<void> {
    if (ops.length === 0) return;
    for (const [author, bytes] of used) {
      if (bytes === this.#used.get(author)) continue;
      ops.push({ type: 'put', key: keys.author(author), value: encode(bytes) });
    }
    this.#isUncertain = true;
    await this.#kv.batch(ops);
    this.#used = used;
    this.#isUncertain = false;
  }

  async #recount(): Promise<void> {
    if (this.#isUncertain) this.#used = await readUsed(this.#kv, 'b/');
    this.#isUncertain = false;
  }

  /** Whether the largest small content that `author` may bring has room. */
  hasRoom(author: PeerId): boolean {
    return fits(author, LIMITS.contentBytes + OVERHEAD, this.#used, this.#maxBytes);
  }

  /** The error for a new content of `author` that found no room. */
  full(author: PeerId): BzzzError {
    const own = (this.#used.get(author) ?? 0) + LIMITS.contentBytes + OVERHEAD;
    const what =
      2 * own > this.#maxBytes
        ? 'small contents of this host take their share of the room, half of it'
        : 'this host has no room for more small contents';
    return new BzzzError('BUSY', what, {
      why: `${this.room.largest?.author ?? author} has most of them`,
      hint: '`bzzz config set versions.keep 100` drops those of old versions on this host',
    });
  }
}

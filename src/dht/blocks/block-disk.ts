/**
 * Stores the bytes of blocks, either in the database or in *block files*. A block file is an
 * immutable concatenation of the blocks of one write. LevelDB would rewrite bulk data at each
 * compaction, but a small write is cheaper there, because it shares an fsync with its rows.
 *
 * ```
 * b/<cid>   the bytes of a block that is stored in the database
 * h/<cid>   the index, in big-endian: the block's size (4 bytes), and for a block in a file, the
 *           file's number (6), the block's offset (4) and the file's size (4)
 * ```
 *
 * A file is durable before any row names it, and is deleted after its rows. When some blocks of a
 * file are deleted, the rest move to a new file, so that deleted data takes no space.
 *
 * Every read is verified, but a process computes the SHA-256 hash of a block only once. It then keeps
 * a *fingerprint* in memory: a much faster hash under a random key. Neither the key nor a fingerprint
 * leaves the process, so even a deliberate change on the disk cannot match.
 * @module
 */

import { randomBytes } from 'node:crypto';
import { contentPin } from '../../base/codec.ts';
import { type DiskReserve, throwIfRefused } from '../../base/disk-reserve.ts';
import { toBzzzError } from '../../base/errors.ts';
import { CHECK_DISK } from '../../base/hints.ts';
import type { KeyValue, KeyValueOp, Logger } from '../../base/ports.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { KEY_BYTES, universalHash } from '../../base/universal-hash.ts';
import { blockBuffer } from './block-buffers.ts';

/** A block whose bytes are known to match its CID. */
export interface Block {
  readonly cid: string;
  readonly bytes: Uint8Array;
}

/** A folder of numbered, immutable files. All methods throw DISK_FAILED. */
export interface BlockFiles {
  /** Applies to the blocks in the database too, which is on the same disk. */
  readonly reserve: DiskReserve;
  list(): Promise<readonly number[]>;
  /** Creates a file. It is durable when this resolves. */
  write(id: number, parts: readonly Uint8Array[]): Promise<void>;
  /** Fills `into`. @returns false if the file is too short, and undefined if it is missing. */
  read(id: number, at: number, into: Uint8Array): Promise<boolean | undefined>;
  remove(id: number): Promise<void>;
}

export interface BlockDiskDeps {
  /** A namespace in which nothing else uses the prefixes above. */
  readonly disk: KeyValue;
  readonly files: BlockFiles;
  readonly log: Logger;
  /** Called when blocks are corrupt or their file is gone. They now count as missing. */
  readonly onLost: (cids: ReadonlySet<string>) => void;
}

interface BlockFile {
  readonly id: number;
  readonly size: number;
  /** The blocks in it that have not been deleted. */
  readonly cids: Set<string>;
  isMissing?: boolean;
}

interface Location {
  readonly size: number;
  /** Undefined for a block in the database. */
  readonly file: BlockFile | undefined;
  readonly at: number;
  /** Set once this process has written or read the block. */
  fingerprint?: string;
}

/** The lengths of an index row for a block in the database, and for a block in a file. */
const SHORT_ROW = 4;
const LONG_ROW = 18;

/** Call `open` first. */
export class BlockDisk {
  readonly #deps: BlockDiskDeps;
  readonly #index = new Map<string, Location>();
  /** The files that have blocks in the index. */
  readonly #files = new Set<BlockFile>();
  /** The blocks whose file is missing. Their rows are kept, because the file may be put back. */
  readonly #absent = new Map<string, Location>();
  /** The running write of each block that is not durable yet. */
  readonly #writing = new Map<string, Promise<void>>();
  /** Writes and reads never wait for this queue. */
  readonly #compactions = new SerialQueue();
  /** Blocks outside the index that may still have rows, because a write failed. */
  readonly #strayRows = new Set<string>();
  /** Files that still have deleted blocks, each with the copies that failed rewrites have left. */
  readonly #dirty = new Map<BlockFile, number[]>();
  #lastFile = 0;
  #usedBytes = 0;

  constructor(deps: BlockDiskDeps) {
    this.#deps = deps;
  }

  /** Sum of the sizes of all blocks, including those that are being written. */
  get usedBytes(): number {
    return this.#usedBytes;
  }

  /**
   * Loads the index, and then deletes what a crash left behind. It deletes nothing unless it has
   * read the whole index.
   * @throws DISK_FAILED.
   */
  async open(isWanted: (cid: string) => boolean): Promise<void> {
    const { disk, files, log } = this.#deps;
    const present = new Set(await files.list());
    const named = new Map<number, BlockFile>();
    const unwanted: string[] = [];
    let [corrupt, lost] = [0, 0];
    for await (const [key, value] of disk.entries('h/')) {
      const cid = key.slice(2);
      const location = locationOf(value, named);
      if (location === undefined) corrupt++;
      if (!isWanted(cid)) unwanted.push(cid);
      else if (location?.file !== undefined && !present.has(location.file.id)) lost++;
      else if (location !== undefined) this.#add(cid, location);
    }
    for (const id of [...present, ...named.keys()]) this.#lastFile = Math.max(this.#lastFile, id);
    if (corrupt + lost > 0) {
      const fields = { blocks: corrupt + lost, hint: CHECK_DISK };
      log.warn(fields, 'some blocks of large content are missing on disk; fetching them again');
    }
    if (unwanted.length > 0) await disk.batch(unwanted.flatMap(deletions));
    // A corrupt row may have named any file.
    for (const id of corrupt > 0 ? [] : present) {
      const file = named.get(id);
      if (file === undefined) await files.remove(id);
      else await this.#compact(file);
    }
  }

  /** The size of a block, or undefined unless it is durably stored. */
  sizeOf(cid: string): number | undefined {
    return this.#index.get(cid)?.size;
  }

  /**
   * Durably stores the blocks that are new, with one commit.
   * @param rows are written in the same commit. With `database`, they are queued before this returns,
   * so the caller must have refreshed the {@link DiskReserve}.
   * @throws DISK_FAILED, also if the blocks do not leave the reserve.
   */
  async write(
    blocks: readonly Block[],
    target: 'file' | 'database',
    rows: readonly KeyValueOp[] = [],
  ): Promise<void> {
    const fresh = new Map<string, Block>();
    const writes = new Set<Promise<void>>();
    for (const block of blocks) {
      const running = this.#writing.get(block.cid);
      if (running !== undefined) writes.add(running);
      else if (!this.#index.has(block.cid)) fresh.set(block.cid, block);
    }
    if (fresh.size + rows.length > 0) {
      const isFile = target === 'file' && fresh.size > 0;
      const write = this.#writeNew([...fresh.values()], isFile, rows);
      for (const cid of fresh.keys()) this.#writing.set(cid, write);
      writes.add(write);
    }
    // Wait for all of them, because the caller may free the buffers afterwards.
    for (const result of await Promise.allSettled(writes)) {
      if (result.status === 'rejected') throw toBzzzError(result.reason, 'DISK_FAILED');
    }
  }

  /**
   * Reads and verifies a block. A corrupt block is deleted and reported as missing.
   * @throws DISK_FAILED, which deletes nothing.
   */
  async read(cid: string): Promise<Uint8Array | undefined> {
    await this.#writing.get(cid);
    for (let location = this.#index.get(cid); location !== undefined;) {
      const bytes = await this.#load(cid, location);
      if (bytes !== undefined) return bytes;
      if (location.file !== undefined) await this.#compact(location.file);
      // The block may have moved during the read.
      location = this.#index.get(cid);
    }
    return undefined;
  }

  /**
   * Deletes the blocks that are stored, and ignores those that are still being written.
   * @throws DISK_FAILED.
   */
  async delete(cids: readonly string[]): Promise<void> {
    for (const file of await this.#deleteRows(cids)) await this.#compact(file);
  }

  /**
   * Notices files that were removed or put back. While nothing is missing, it only samples one file,
   * which detects the removal of the folder. Other files are missed when they are read.
   * @returns whether any block has disappeared or returned.
   * @throws DISK_FAILED.
   */
  async checkFiles(): Promise<boolean> {
    const { files, log } = this.#deps;
    const isWhole = ({ id, size }: BlockFile) => files.read(id, size - 1, new Uint8Array(1));
    const [sample] = this.#files;
    if (this.#absent.size === 0 && (sample === undefined || (await isWhole(sample)) !== undefined))
      return false;
    // A file that is created during the listing may not be in it.
    const known = [...this.#files];
    const present = new Set(await files.list());
    const removed = known.filter(({ id }) => !present.has(id));
    this.#setAside(removed);
    let returned = 0;
    for (const [file, blocks] of Map.groupBy(this.#absent, ([, { file }]) => file)) {
      if (file === undefined || !present.has(file.id) || !(await isWhole(file))) continue;
      for (const [cid, location] of blocks)
        if (this.#absent.get(cid) === location) this.#add(cid, location);
      file.isMissing = false;
      await this.#compact(file);
      returned++;
    }
    if (returned > 0) log.info({ files: returned }, 'missing block files are available again');
    return removed.length + returned > 0;
  }

  /** Moves the blocks of missing files out of the index. */
  #setAside(missing: readonly BlockFile[]): void {
    const cids = new Set(missing.flatMap((file) => [...file.cids]));
    if (cids.size === 0) return;
    for (const file of missing) file.isMissing = true;
    for (const cid of cids) {
      const location = this.#forget(cid);
      if (location !== undefined) this.#absent.set(cid, location);
    }
    const fields = {
      blocks: cids.size,
      hint: 'put the files back if no other host has the content',
    };
    this.#deps.log.warn(fields, 'files in db/blocks were removed; fetching their blocks again');
    this.#deps.onLost(cids);
  }

  /**
   * Completes the deletions that have failed.
   * @throws DISK_FAILED if deleted blocks remain on the disk.
   */
  async finishDeletions(): Promise<void> {
    const stray = [...this.#strayRows].filter(
      (cid) => !this.#writing.has(cid) && !this.#absent.has(cid),
    );
    const rows = stray.filter((cid) => !this.#index.has(cid)).flatMap(deletions);
    if (rows.length > 0) await this.#deps.disk.batch(rows);
    for (const cid of stray) this.#strayRows.delete(cid);
    await this.#compactions.run(async () => {
      for (const file of [...this.#dirty.keys()]) await this.#rewrite(file);
    });
  }

  #markDirty(file: BlockFile, ...copies: readonly number[]): void {
    this.#dirty.set(file, [...(this.#dirty.get(file) ?? []), ...copies]);
  }

  /** Writes rows about these blocks. */
  async #commit(cids: readonly string[], rows: readonly KeyValueOp[], sync = false): Promise<void> {
    try {
      await this.#deps.disk.batch(rows, { sync });
    } catch (thrown) {
      for (const cid of cids) this.#strayRows.add(cid);
      throw thrown;
    }
  }

  async #writeNew(
    blocks: readonly Block[],
    isFile: boolean,
    more: readonly KeyValueOp[],
  ): Promise<void> {
    const { files } = this.#deps;
    const size = sizeOfAll(blocks);
    let file: BlockFile | undefined;
    this.#usedBytes += size;
    try {
      if (more.length === 0) await files.reserve.refresh();
      throwIfRefused(files.reserve.take('large', size));
      if (isFile) file = await this.#createFile(blocks);
      const placed = place(blocks, file);
      const cids = blocks.map(({ cid }) => cid);
      await this.#commit(cids, [...placed.flatMap(rowsOf), ...more], true);
      for (const { cid, location } of placed) this.#add(cid, location);
    } catch (thrown) {
      // None of its blocks was acknowledged.
      if (file !== undefined) await this.#compact(file);
      throw thrown;
    } finally {
      this.#usedBytes -= size;
      for (const { cid } of blocks) this.#writing.delete(cid);
    }
  }

  async #createFile(blocks: readonly Block[]): Promise<BlockFile> {
    const id = ++this.#lastFile;
    const parts = blocks.map(({ bytes }) => bytes);
    await this.#deps.files.write(id, parts);
    return { id, size: sizeOfAll(blocks), cids: new Set() };
  }

  /** Deletes the block's rows if it is corrupt and still has this location. */
  async #load(cid: string, location: Location): Promise<Uint8Array | undefined> {
    const { disk, files, log, onLost } = this.#deps;
    const { size, file, at } = location;
    let bytes: Uint8Array | undefined;
    if (file === undefined) bytes = await disk.get(`b/${cid}`);
    else {
      const into = blockBuffer(size);
      const isRead = await files.read(file.id, at, into);
      if (isRead === undefined) this.#setAside([file]);
      if (isRead) bytes = into;
    }
    if (bytes !== undefined && verify({ cid, bytes }, location)) return bytes;
    if (this.#index.get(cid) !== location) return undefined;
    log.warn({ cid, hint: CHECK_DISK }, 'found a corrupt block on disk; fetching it again');
    onLost(new Set([cid]));
    await this.#deleteRows([cid]);
    return undefined;
  }

  /** @returns the files that held any of the blocks. */
  async #deleteRows(cids: readonly string[]): Promise<ReadonlySet<BlockFile>> {
    const rows: KeyValueOp[] = [];
    const files = new Set<BlockFile>();
    for (const cid of cids) {
      const isAbsent = this.#absent.has(cid);
      const location = this.#forget(cid);
      if (location !== undefined || isAbsent) rows.push(...deletions(cid));
      if (location?.file !== undefined) files.add(location.file);
    }
    try {
      if (rows.length > 0) await this.#commit(cids, rows);
    } catch (thrown) {
      for (const file of files) this.#markDirty(file);
      throw thrown;
    }
    return files;
  }

  /** Frees the space of the file's deleted blocks. After a failure, `finishDeletions` tries again. */
  #compact(file: BlockFile): Promise<void> {
    return this.#compactions.run(async () => {
      let used = 0;
      for (const cid of file.cids) used += this.sizeOf(cid) ?? 0;
      if (used === file.size) return;
      await this.#rewrite(file).catch((err: unknown) => {
        const fields = { err, file: file.id, hint: CHECK_DISK };
        this.#deps.log.warn(fields, 'failed to free the disk space of deleted blocks');
      });
    });
  }

  /** Moves the blocks of a file to a new file, and deletes the old one. */
  async #rewrite(old: BlockFile): Promise<void> {
    const { disk, files } = this.#deps;
    this.#markDirty(old);
    const blocks: Block[] = [];
    for (const cid of old.cids) {
      const location = this.#index.get(cid);
      const bytes = location && (await this.#load(cid, location));
      if (bytes !== undefined) blocks.push({ cid, bytes });
    }
    if (blocks.length > 0) {
      const file = await this.#createFile(blocks);
      // Blocks can be deleted at any await, and must not come back.
      const isLive = ({ cid }: Block): boolean => old.cids.has(cid);
      const placed = place(blocks, file).filter(isLive);
      // If this fails, the rows may name either file, so both stay.
      await disk.batch(placed.flatMap(rowsOf), { sync: true }).catch((thrown: unknown) => {
        this.#markDirty(old, file.id);
        throw thrown;
      });
      for (const { cid, location } of placed.filter(isLive)) this.#add(cid, location);
      if (file.cids.size < blocks.length) await this.#rewrite(file);
    }
    if (old.isMissing) return;
    for (const id of [old.id, ...(this.#dirty.get(old) ?? [])]) await files.remove(id);
    this.#dirty.delete(old);
  }

  #add(cid: string, location: Location): void {
    this.#forget(cid);
    this.#index.set(cid, location);
    location.file?.cids.add(cid);
    if (location.file !== undefined) this.#files.add(location.file);
    this.#usedBytes += location.size;
  }

  #forget(cid: string): Location | undefined {
    const location = this.#index.get(cid);
    this.#index.delete(cid);
    this.#absent.delete(cid);
    location?.file?.cids.delete(cid);
    if (location?.file?.cids.size === 0) this.#files.delete(location.file);
    this.#usedBytes -= location?.size ?? 0;
    return location;
  }
}

const fingerprintKey = randomBytes(KEY_BYTES);

function fingerprintOf(bytes: Uint8Array): string {
  const hash = universalHash(fingerprintKey);
  hash.update(bytes);
  return hash.digest().toString('latin1');
}

/** Checks the bytes that were read from a location, and records their fingerprint. */
function verify({ cid, bytes }: Block, location: Location): boolean {
  if (location.fingerprint !== undefined) return fingerprintOf(bytes) === location.fingerprint;
  if (contentPin(bytes) !== cid) return false;
  location.fingerprint = fingerprintOf(bytes);
  return true;
}

interface Placed extends Block {
  readonly location: Location;
}

const sizeOfAll = (blocks: readonly Block[]): number =>
  blocks.reduce((sum, { bytes }) => sum + bytes.length, 0);

function place(blocks: readonly Block[], file: BlockFile | undefined): readonly Placed[] {
  let end = 0;
  return blocks.map(({ cid, bytes }) => {
    end += bytes.length;
    const size = bytes.length;
    const location = { size, file, at: end - size, fingerprint: fingerprintOf(bytes) };
    return { cid, bytes, location };
  });
}

function rowsOf({ cid, bytes, location: { size, file, at } }: Placed): readonly KeyValueOp[] {
  if (file === undefined) return blockRows(cid, bytes);
  const value = Buffer.alloc(LONG_ROW);
  value.writeUInt32BE(size, 0);
  value.writeUIntBE(file.id, 4, 6);
  value.writeUInt32BE(at, 10);
  value.writeUInt32BE(file.size, 14);
  return [{ type: 'put', key: `h/${cid}`, value }];
}

/** The rows of a block that is stored in the database. */
function blockRows(cid: string, bytes: Uint8Array): readonly KeyValueOp[] {
  const size = new Uint8Array(SHORT_ROW);
  new DataView(size.buffer).setUint32(0, bytes.length);
  return [
    { type: 'put', key: `b/${cid}`, value: bytes },
    { type: 'put', key: `h/${cid}`, value: size },
  ];
}

const deletions = (cid: string): readonly KeyValueOp[] => [
  { type: 'del', key: `b/${cid}` },
  { type: 'del', key: `h/${cid}` },
];

/**
 * Parses an index row, and adds its file to `files`.
 * @returns undefined if the row is corrupt.
 */
function locationOf(value: Uint8Array, files: Map<number, BlockFile>): Location | undefined {
  const row = Buffer.from(value.buffer, value.byteOffset, value.length);
  if (row.length === SHORT_ROW) return { size: row.readUInt32BE(0), file: undefined, at: 0 };
  if (row.length !== LONG_ROW) return undefined;
  const id = row.readUIntBE(4, 6);
  const file = files.get(id) ?? { id, size: row.readUInt32BE(14), cids: new Set<string>() };
  files.set(id, file);
  return { size: row.readUInt32BE(0), file, at: row.readUInt32BE(10) };
}

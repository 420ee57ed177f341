/**
 * Verifies the stored files of a snapshot in one pass. The ids that it has seen go to a temporary
 * file, so its memory does not grow with the history.
 * @module
 */
import type { ClusterId, PeerId } from '../../base/brands.ts';
import { contentPin } from '../../base/codec.ts';
import { openStatement } from '../../dht/blocks/keep-statement.ts';
import { decodeBlockList } from '../../dht/blocks/list.ts';
import { mayWriteAs } from '../../ucxl/agents.ts';
import { readersAtStart } from '../../ucxl/encrypted/preamble.ts';
import { ENCRYPTED_TYPE } from '../../ucxl/encrypted/type.ts';
import { tryParseAddress } from '../../ucxl/versions/store/admission.ts';
import { mayLackParent } from '../../ucxl/versions/store/gaps.ts';
import { byRank, openVersion, type Rank, type Version } from '../../ucxl/versions/store/version.ts';
import { DiskMap } from './disk-map.ts';
import {
  FileCounts,
  type FileEntry,
  type FileItem,
  type FilesSummary,
  invalidFiles,
  itemsOf,
} from './files.ts';

/** 16 GiB of blocks. A restore hashes any further blocks again. */
const MAX_BLOCK_CIDS = 65_536;

/** Verifies all signatures, and that every parent, content and block is accounted for. */
export class FilesChecker implements Disposable {
  /** The CIDs of the first blocks, in the order of the archive. */
  readonly blockCids: string[] = [];
  readonly #clusterId: ClusterId;
  readonly #counts = new FileCounts();
  /**
   * Has the keys `version ID`, `content PIN` and `block CID`. If a content or block starts like an
   * encrypted file, its value lists the readers, separated by commas.
   */
  readonly #seen = new DiskMap();
  /** The latest version of each address that has an encrypted version. */
  readonly #encrypted = new Map<string, Rank & { readonly readers: string }>();

  constructor({ clusterId }: { readonly clusterId: ClusterId }) {
    this.#clusterId = clusterId;
  }

  /**
   * Takes the entries in the order of the archive.
   * @throws BAD_MESSAGE, DISK_FAILED.
   */
  add(entry: FileEntry): void {
    for (const item of itemsOf(entry)) {
      this.#counts.add(item);
      if (item.t === 'version') this.#addVersion(item);
      else if (item.t === 'block' || item.t === 'small') {
        const pin = contentPin(item.bytes);
        const isBlock = item.t === 'block';
        if (isBlock && this.blockCids.length < MAX_BLOCK_CIDS) this.blockCids.push(pin);
        const readers = readersAtStart(item.bytes)?.join();
        this.#seen.add(isBlock ? `block ${pin}` : `content ${pin}`, readers);
      } else if ('statements' in item) this.#addContent(item);
    }
  }

  /** The readers of each file whose latest version is encrypted. */
  get readers(): readonly (readonly PeerId[])[] {
    return [...this.#encrypted.values()].flatMap(({ readers }) =>
      readers === '' ? [] : [readers.split(',') as PeerId[]],
    );
  }

  /** @throws BAD_MESSAGE unless the entries match the summary. */
  finish(claimed: FilesSummary): void {
    for (const name of ['versions', 'contents', 'bytes', 'missing'] as const) {
      if (claimed[name] === this.#counts[name]) continue;
      throw invalidFiles(`expected ${claimed[name]} ${name}, but found ${this.#counts[name]}`);
    }
  }

  [Symbol.dispose](): void {
    this.#seen[Symbol.dispose]();
  }

  #open(envelope: Uint8Array): Version {
    const version = openVersion(this.#clusterId, envelope);
    const { id, at, author } = version;
    const address = tryParseAddress(at);
    if (address !== undefined && mayWriteAs(author, address.agent)) return version;
    throw invalidFiles(`${author} was not allowed to write version ${id}`);
  }

  #addVersion(item: Extract<FileItem, { t: 'version' }>): void {
    const version = this.#open(item.bytes);
    const { id, at, seq, parents, pin, type } = version;
    const statement = item.floor === undefined ? version : this.#open(item.floor);
    if (statement.at !== at) throw invalidFiles(`version ${seq} of ${at} has another file's floor`);
    if (version.isCompaction) return;
    const lacking = parents.findIndex((one) => this.#seen.get(`version ${one}`) === undefined);
    if (lacking >= 0 && !mayLackParent(statement.floor, version, lacking))
      throw invalidFiles(`version ${seq} of ${at} lacks a parent`);
    const content = pin === null ? '' : this.#seen.get(`content ${pin}`);
    if (content === undefined) throw invalidFiles(`version ${seq} of ${at} lacks its content`);
    this.#seen.add(`version ${id}`);
    const readers = type === ENCRYPTED_TYPE ? content : '';
    const known = this.#encrypted.get(at);
    if (known === undefined ? readers !== '' : byRank(version, known) < 0)
      this.#encrypted.set(at, { id, seq, readers });
  }

  #addContent(item: Extract<FileItem, { statements: unknown }>): void {
    const pin = item.t === 'large' ? contentPin(item.bytes) : item.pin;
    const chunks = item.t === 'large' ? decodeBlockList(item.bytes).chunks : [];
    const blocks = chunks.map((cid) => this.#seen.get(`block ${cid}`));
    if (blocks.includes(undefined)) throw invalidFiles(`content ${pin} lacks a block`);
    if (item.statements.some((bytes) => openStatement(this.#clusterId, bytes).root !== pin))
      throw invalidFiles(`content ${pin} has a retention statement for other content`);
    this.#seen.add(`content ${pin}`, blocks[0]);
  }
}

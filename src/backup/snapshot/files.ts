/**
 * The stored files in a snapshot: their format, and its verification. An entry is either one block
 * of large content, or a *pack*, a DAG-CBOR array of smaller items. Everything comes after the data
 * that it refers to, so one pass can verify or import it. See src/backup/snapshot/README.md.
 * @module
 */

import { z } from 'zod';
import type { ClusterId, PeerId } from '../../base/brands.ts';
import { sha256, utf8Bytes } from '../../base/bytes.ts';
import { contentPin, decode, field, wireObject } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { openStatement } from '../../dht/blocks/keep-statement.ts';
import { decodeBlockList } from '../../dht/blocks/list.ts';
import { mayWriteAs } from '../../ucxl/agents.ts';
import { readersAtStart } from '../../ucxl/encrypted/preamble.ts';
import { ENCRYPTED_TYPE } from '../../ucxl/encrypted/type.ts';
import { tryParseAddress } from '../../ucxl/versions/store/admission.ts';
import { byRank, openVersion, type Rank, type Version } from '../../ucxl/versions/store/version.ts';

export interface FileEntry {
  readonly name: string;
  readonly bytes: Uint8Array;
  /** The CID of a block, if it has already been computed. */
  readonly cid?: string | undefined;
}

const FILE_ENTRY_BYTES = 2 * 1_048_576;
export const MISSING_EXAMPLES = 20;

export const filesSummarySchema = wireObject({
  addresses: field.uint,
  versions: field.uint,
  contents: field.uint,
  /** The size of all distinct small contents and blocks. */
  bytes: field.uint,
  /** The contents and versions that could not be read. Deleted content is not missing. */
  missing: field.uint,
  missingExamples: z.array(z.string().max(2 * LIMITS.addressBytes)).max(MISSING_EXAMPLES),
  /** Whether the saving host was not in sync with a majority, and may have lacked new versions. */
  isStale: z.boolean(),
});
export type FilesSummary = z.infer<typeof filesSummarySchema>;

const upTo = (max: number): z.ZodType<Uint8Array> => field.bytesUpTo(max);
const small = upTo(LIMITS.contentBytes);
const statements = z.array(upTo(1_024)).max(LIMITS.statementsPerContent);
const itemSchema = z.discriminatedUnion('t', [
  z.strictObject({ t: z.literal('version'), bytes: upTo(2 * LIMITS.versionBytes) }),
  /** The content of a version. `by` is the host whose quota it counts against. */
  z.strictObject({ t: z.literal('small'), bytes: small, by: field.peerId }),
  /** A block list, with the keep statements of its content. */
  z.strictObject({ t: z.literal('large'), bytes: small, by: field.peerId, statements }),
  /** A DHT record that is addressed by its hash alone. */
  z.strictObject({ t: z.literal('record'), bytes: small }),
  z.strictObject({
    t: z.enum(['pruned', 'deleted', 'missing']),
    pin: z.string().regex(/^[a-z2-7]{59}$/),
    statements,
  }),
  /** Stands for a version whose record, or that of an ancestor, was corrupt on the saving host. */
  z.strictObject({ t: z.literal('corrupt') }),
]);
const packSchema = z.array(itemSchema);

export type FileItem =
  z.infer<typeof itemSchema> | { readonly t: 'block'; readonly bytes: Uint8Array };

export const entryName = (n: number, kind: 'block' | 'pack'): string =>
  `files/${String(n).padStart(8, '0')}.${kind}`;

export const isBlockName = (name: string): boolean => name.endsWith('.block');

export const invalidFiles = (problem: string): BzzzError =>
  new BzzzError('BAD_MESSAGE', `the stored files in the snapshot are invalid: ${problem}`, {
    hint: 'use another snapshot',
  });

/** @throws BAD_MESSAGE. */
export function itemsOf({ name, bytes }: FileEntry): readonly FileItem[] {
  if (name.endsWith('.pack')) return decode(name, packSchema, bytes, FILE_ENTRY_BYTES);
  if (isBlockName(name) && bytes.length <= LIMITS.largeChunkBytes) return [{ t: 'block', bytes }];
  throw invalidFiles(`unexpected entry ${name}`);
}

/** A set of strings that stores only 128-bit digests, which take about 60 bytes each. */
export class DigestSet {
  readonly #digests = new Set<string>();

  add(text: string): void {
    this.#digests.add(digestOf(text));
  }

  has(text: string): boolean {
    return this.#digests.has(digestOf(text));
  }
}

const digestOf = (text: string): string =>
  Buffer.from(sha256(utf8Bytes(text))).toString('latin1', 0, 16);

export class FileCounts {
  versions = 0;
  contents = 0;
  bytes = 0;
  missing = 0;

  add(item: FileItem): void {
    if (item.t === 'version') this.versions++;
    if (item.t === 'small' || item.t === 'large') this.contents++;
    if (item.t === 'small' || item.t === 'block') this.bytes += item.bytes.length;
    if (item.t === 'missing' || item.t === 'corrupt') this.missing++;
  }
}

/** Finds the readers of each file whose latest version is encrypted. */
class LatestReaders {
  /** By the hash of a content, or of its first block. */
  readonly #byPin = new Map<string, readonly PeerId[]>();
  /** Only the addresses that have an encrypted version, to save memory. */
  readonly #latest = new Map<string, Rank & { readers: readonly PeerId[] | undefined }>();

  addBytes(pin: string, bytes: Uint8Array): void {
    const readers = readersAtStart(bytes);
    if (readers !== undefined) this.#byPin.set(pin, readers);
  }

  addLarge(pin: string, [first = '']: readonly string[]): void {
    const readers = this.#byPin.get(first);
    if (readers !== undefined) this.#byPin.set(pin, readers);
  }

  addVersion(version: Version): void {
    const { at, id, seq, pin, type } = version;
    const readers = type === ENCRYPTED_TYPE ? this.#byPin.get(pin ?? '') : undefined;
    const known = this.#latest.get(at);
    if (known === undefined ? readers !== undefined : byRank(version, known) < 0)
      this.#latest.set(at, { id, seq, readers });
  }

  list(): (readonly PeerId[])[] {
    return [...this.#latest.values()].flatMap(({ readers }) => (readers ? [readers] : []));
  }
}

/** Verifies all signatures, and that every parent, content and block is accounted for. */
export class FilesChecker {
  /** The CIDs of the blocks, in the order of the archive. */
  readonly blockCids: string[] = [];
  readonly #clusterId: ClusterId;
  readonly #counts = new FileCounts();
  readonly #versions = new DigestSet();
  readonly #contents = new DigestSet();
  readonly #blocks = new DigestSet();
  readonly #readers = new LatestReaders();

  constructor({ clusterId }: { readonly clusterId: ClusterId }) {
    this.#clusterId = clusterId;
  }

  /**
   * Takes the entries in the order of the archive.
   * @throws BAD_MESSAGE.
   */
  add(entry: FileEntry): void {
    for (const item of itemsOf(entry)) {
      this.#counts.add(item);
      if (item.t === 'version') this.#addVersion(item.bytes);
      else if (item.t === 'block' || item.t === 'small') {
        const pin = contentPin(item.bytes);
        (item.t === 'block' ? this.#blocks : this.#contents).add(pin);
        if (item.t === 'block') this.blockCids.push(pin);
        this.#readers.addBytes(pin, item.bytes);
      } else if ('statements' in item) this.#addContent(item);
    }
  }

  /** The readers of each file whose latest version is encrypted. */
  get readers(): readonly (readonly PeerId[])[] {
    return this.#readers.list();
  }

  /** @throws BAD_MESSAGE unless the entries match the summary. */
  finish(claimed: FilesSummary): void {
    for (const name of ['versions', 'contents', 'bytes', 'missing'] as const) {
      if (claimed[name] === this.#counts[name]) continue;
      throw invalidFiles(`expected ${claimed[name]} ${name}, but found ${this.#counts[name]}`);
    }
  }

  #addVersion(envelope: Uint8Array): void {
    const version = openVersion(this.#clusterId, envelope);
    const { id, at, seq, author, parents, pin } = version;
    const address = tryParseAddress(at);
    if (address === undefined || !mayWriteAs(author, address.agent))
      throw invalidFiles(`${author} was not allowed to write version ${id}`);
    if (!parents.every((parent) => this.#versions.has(parent)))
      throw invalidFiles(`version ${seq} of ${at} lacks a parent`);
    if (pin !== null && !this.#contents.has(pin))
      throw invalidFiles(`version ${seq} of ${at} lacks its content`);
    this.#versions.add(id);
    this.#readers.addVersion(version);
  }

  #addContent(item: Extract<FileItem, { statements: unknown }>): void {
    const pin = item.t === 'large' ? contentPin(item.bytes) : item.pin;
    const chunks = item.t === 'large' ? decodeBlockList(item.bytes).chunks : [];
    if (!chunks.every((cid) => this.#blocks.has(cid)))
      throw invalidFiles(`content ${pin} lacks a block`);
    if (item.statements.some((bytes) => openStatement(this.#clusterId, bytes).root !== pin))
      throw invalidFiles(`content ${pin} has a retention statement for other content`);
    this.#contents.add(pin);
    this.#readers.addLarge(pin, chunks);
  }
}

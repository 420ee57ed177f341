/**
 * The container of a snapshot: a canonical ustar archive whose last entry signs the hash of all
 * bytes before it. src/backup/snapshot/README.md is the specification.
 *
 * A tar library accepts many encodings of one archive and hides headers and padding from its caller,
 * so it cannot show that every byte is unchanged. This reader accepts only what the writer produces.
 * @module
 */

import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { z } from 'zod';
import type { ClusterId } from '../../base/brands.ts';
import { equalBytes, toHex } from '../../base/bytes.ts';
import { ChunkReader } from '../../base/chunk-reader.ts';
import { check, encode, field, wireObject } from '../../base/codec.ts';
import { counted } from '../../base/counted.ts';
import { openEnvelope } from '../../base/envelope.ts';
import { assert, BzzzError, errorText, isBadMessage } from '../../base/errors.ts';
import { LAST_INSTANT_MS, LIMITS } from '../../base/limits.ts';
import type { Signer } from '../../base/ports.ts';
import { limitText } from '../../base/size-text.ts';
import { requireKnownFormat } from '../../storage/migrations/migrate.ts';
import { filesSummarySchema, isBlockName } from './files.ts';

/** Version 2 adds managed CAs. A snapshot without them has version 1. */
const VERSION = 2;
const DOMAIN = 'bzzz/snapshot/1';
const HEAD = 'bzzz-snapshot.json';
const MANIFEST = 'manifest.json';
const SIGNATURE = 'manifest.sig';
const BLOCK = 512;
const END = new Uint8Array(2 * BLOCK);
/** A relative path in which no segment starts with a dot, so extracting it is safe. */
const NAME = /^\w[\w.-]*(?:\/\w[\w.-]*)*$/;
const NAME_BYTES = 100;
const ENTRY_BYTES = 4 * 1_048_576;
/** The total size of the entries other than stored files and CAs. A reader keeps these in memory. */
const METADATA_BYTES = 256 * 1_048_576;

export interface Entry {
  readonly name: string;
  readonly bytes: Uint8Array;
}

const headSchema = wireObject({
  clusterId: field.hash<ClusterId>(),
  clusterName: field.text(LIMITS.nameBytes),
  savedBy: field.peerId,
  createdAtMs: field.uint.max(LAST_INSTANT_MS),
  /** The data format of the rows. Without it, they may have any format. */
  dataFormat: field.uint.exactOptional(),
});
const sentences = z.array(z.string()).readonly();
const outcomeSchema = wireObject({
  /** The reasons why the snapshot is incomplete. */
  problems: sentences,
  warnings: sentences,
  keys: field.uint,
  files: filesSummarySchema,
});

/** The part of the manifest that is known before the contents are collected. */
export type Head = Readonly<z.infer<typeof headSchema>>;
export type Outcome = Readonly<z.infer<typeof outcomeSchema>>;

export interface Manifest extends Head, Outcome {
  /** The signed hash in hex, which identifies the snapshot. */
  readonly digest: string;
}

export const isStoredFile = ({ name }: Entry): boolean => name.startsWith('files/');
export const isCaEntry = ({ name }: Entry): boolean => name.startsWith('ca/');

const paddingOf = (size: number): Uint8Array => END.subarray(0, -size & (BLOCK - 1));
const metadataBytes = (entry: Entry): number =>
  isStoredFile(entry) || isCaEntry(entry) ? 0 : BLOCK + entry.bytes.length;
const octal = (value: number, digits: number): string =>
  `${value.toString(8).padStart(digits, '0')}\0`;

/** Encodes the header of a regular file with mode 0600 (POSIX.1-2017, pax, "ustar Header Block"). */
function headerOf(name: string, size: number, seconds: number): Uint8Array {
  const header = Buffer.alloc(BLOCK);
  const numbers = [octal(0o600, 7), octal(0, 7), octal(0, 7), octal(size, 11), octal(seconds, 11)];
  header.write(name);
  // The checksum is computed with spaces in its own field, which precedes the file type.
  header.write(`${numbers.join('')}${' '.repeat(8)}0`, NAME_BYTES);
  header.write('ustar\x0000', 257);
  let checksum = 0;
  for (let i = 0; i < BLOCK; i++) checksum += header[i] ?? 0;
  header.write(octal(checksum, 6), 148);
  return header;
}

const jsonEntry = (name: string, value: object): Entry => ({
  name,
  bytes: Buffer.from(`${JSON.stringify(value, undefined, 2)}\n`),
});

/** Encodes one archive. The caller sends the results of `start`, each `add` and `finish` in order. */
export class ArchiveWriter {
  readonly #head: Head;
  readonly #hash = createHash('sha256');
  #metadataBytes = 0;

  constructor(head: Head) {
    this.#head = head;
  }

  start(hasCa = false): Uint8Array {
    return this.add(jsonEntry(HEAD, { version: hasCa ? VERSION : 1, ...this.#head }));
  }

  /** @throws TOO_LARGE if no reader would accept the archive. */
  add(entry: Entry): Uint8Array {
    return Buffer.concat(this.addParts(entry));
  }

  /** Like `add`, but does not copy the entry's bytes. */
  addParts(entry: Entry): readonly Uint8Array[] {
    const { name, bytes } = entry;
    assert(NAME.test(name) && name.length <= NAME_BYTES, `valid entry name ${name}`);
    assert(bytes.length <= ENTRY_BYTES, `entry ${name} is within the size limit`);
    this.#metadataBytes += metadataBytes(entry);
    if (this.#metadataBytes > METADATA_BYTES) {
      throw new BzzzError('TOO_LARGE', 'the keys and the roster are too large for a snapshot', {
        why: `the limit is ${limitText(METADATA_BYTES)}`,
        hint: 'delete the retired keys that you no longer need with `bzzz key forget NAME` on every host',
      });
    }
    const header = headerOf(name, bytes.length, Math.floor(this.#head.createdAtMs / 1_000));
    const parts = [header, bytes, paddingOf(bytes.length)].filter(({ length }) => length > 0);
    for (const part of parts) this.#hash.update(part);
    return parts;
  }

  finish(outcome: Outcome, signer: Signer): { bytes: Uint8Array; digest: string } {
    const manifest = this.add(jsonEntry(MANIFEST, outcome));
    const digest = new Uint8Array(this.#hash.copy().digest());
    const signature = this.add({ name: SIGNATURE, bytes: signer.seal(DOMAIN, encode(digest)) });
    return { bytes: Buffer.concat([manifest, signature, END]), digest: toHex(digest) };
  }
}

const OTHER_COPY = 'use another copy of the snapshot, or save a new one';

export const damagedSnapshot = (file: string, why: string): BzzzError =>
  new BzzzError('BAD_MESSAGE', `snapshot ${file} is damaged or was modified`, {
    why,
    hint: OTHER_COPY,
  });

/** Decodes one archive. All its errors about the contents are BAD_MESSAGE or SCHEMA_TOO_NEW. */
export class ArchiveReader implements AsyncDisposable {
  readonly #input: ChunkReader;
  readonly #file: string;
  readonly #hash = createHash('sha256');
  #blockBuffer = new Uint8Array();
  #offset = 0;
  #metadataBytes = 0;
  #seconds: number | undefined;
  #head: Head | undefined;
  #manifest: Manifest | undefined;

  /** @param file names the input in errors. */
  constructor(parts: AsyncIterable<Uint8Array>, file: string) {
    this.#input = new ChunkReader(parts);
    this.#file = file;
  }

  /** Whether the input starts like a snapshot of any version. Call it first, or not at all. */
  async isSnapshot(): Promise<boolean> {
    return equalBytes(await this.#input.peek(HEAD.length), Buffer.from(HEAD));
  }

  /** Reads the first entry, which is not authenticated yet. */
  async head(): Promise<Head> {
    if (this.#head !== undefined) return this.#head;
    if (!(await this.isSnapshot())) {
      const isEmpty = await this.#input.isAtEnd();
      throw new BzzzError('BAD_MESSAGE', `${this.#file} is not a bzzz snapshot`, {
        why: isEmpty ? 'it is empty' : 'it does not start with a snapshot header',
        hint: 'specify a file created by `bzzz snapshot save`; if you compressed or encrypted it, undo that first',
      });
    }
    const entry = await this.#next();
    const { version } = this.#parse(entry, wireObject({ version: z.int().min(1) }));
    const hint = 'use the version of bzzz that saved it';
    if (version > VERSION) {
      throw new BzzzError('SCHEMA_TOO_NEW', `snapshot ${this.#file} has an unknown format`, {
        why: `its format version is ${version}, so it is from a newer release or was modified`,
        hint,
      });
    }
    const head = this.#parse(entry, headSchema);
    requireKnownFormat(head.dataFormat ?? 1, `snapshot ${this.#file}`, hint);
    this.#head = head;
    return head;
  }

  /**
   * Yields the contents. They are authenticated only once the iteration has ended.
   * @param lendsBlocks if true, the blocks of large content all share one buffer.
   */
  async *entries(lendsBlocks = false): AsyncGenerator<Entry> {
    const head = await this.head();
    let entry = await this.#next(lendsBlocks);
    for (; entry.name !== MANIFEST; entry = await this.#next(lendsBlocks)) yield entry;
    const digest = new Uint8Array(this.#hash.copy().digest());
    if (!isSigned(await this.#next(), head, digest)) {
      throw damagedSnapshot(this.#file, 'the signature does not match the contents');
    }
    if (!equalBytes(await this.#take(END.length), END) || !(await this.#input.isAtEnd())) {
      throw damagedSnapshot(this.#file, 'unexpected data follows the signature');
    }
    this.#manifest = { ...head, ...this.#parse(entry, outcomeSchema), digest: toHex(digest) };
  }

  /** Reads any remaining entries, and returns the authenticated manifest. */
  async manifest(): Promise<Manifest> {
    if (this.#manifest === undefined) for await (const _entry of this.entries(true));
    assert(this.#manifest !== undefined, 'the last entries are the manifest');
    return this.#manifest;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#input.close();
  }

  async #next(lendsBlocks = false): Promise<Entry> {
    const invalid = `invalid tar entry at byte ${this.#offset}`;
    const header = await this.#take(BLOCK);
    const text = Buffer.from(header).toString('latin1');
    const [name = ''] = text.slice(0, NAME_BYTES).split('\0', 1);
    const size = Number(`0o${text.slice(124, 135)}`);
    this.#seconds ??= Number(`0o${text.slice(136, 147)}`);
    const isCanonical = equalBytes(header, headerOf(name, size, this.#seconds));
    if (!(isCanonical && NAME.test(name) && size <= ENTRY_BYTES)) {
      throw damagedSnapshot(this.#file, invalid);
    }
    const isLent = lendsBlocks && isBlockName(name);
    if (isLent && this.#blockBuffer.length < size) this.#blockBuffer = new Uint8Array(size);
    const entry = { name, bytes: await this.#take(size, isLent ? this.#blockBuffer : undefined) };
    const padding = paddingOf(size);
    if (!equalBytes(await this.#take(padding.length), padding)) {
      throw damagedSnapshot(this.#file, invalid);
    }
    this.#metadataBytes += metadataBytes(entry);
    if (this.#metadataBytes > METADATA_BYTES) {
      throw damagedSnapshot(this.#file, `its keys and roster exceed ${limitText(METADATA_BYTES)}`);
    }
    return entry;
  }

  async #take(size: number, into: Uint8Array = new Uint8Array(size)): Promise<Uint8Array> {
    const bytes = await this.#input.takeInto(into.subarray(0, size));
    this.#offset += bytes.length;
    if (bytes.length < size) {
      throw new BzzzError('BAD_MESSAGE', `snapshot ${this.#file} is truncated`, {
        why: `it ends unexpectedly after ${counted(this.#offset, 'byte')}`,
        hint: OTHER_COPY,
      });
    }
    this.#hash.update(bytes);
    return bytes;
  }

  #parse<T>({ name, bytes }: Entry, schema: z.ZodType<T>): T {
    try {
      return check(name, schema, JSON.parse(Buffer.from(bytes).toString()));
    } catch (thrown) {
      const why = thrown instanceof SyntaxError ? `${name} is not valid JSON` : errorText(thrown);
      throw damagedSnapshot(this.#file, why);
    }
  }
}

/** Whether a file still matches its signature. */
export async function isSnapshotIntact(path: string, signal: AbortSignal): Promise<boolean> {
  await using reader = new ArchiveReader(createReadStream(path, { signal }), path);
  try {
    await reader.manifest();
    return true;
  } catch (thrown) {
    if (thrown instanceof BzzzError) return false;
    throw thrown;
  }
}

function isSigned({ name, bytes }: Entry, { savedBy }: Head, digest: Uint8Array): boolean {
  try {
    const { signer, payload } = openEnvelope(DOMAIN, bytes);
    return name === SIGNATURE && signer === savedBy && equalBytes(payload, encode(digest));
  } catch (thrown) {
    if (isBadMessage(thrown)) return false;
    throw thrown;
  }
}

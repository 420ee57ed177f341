/**
 * The stored files in a snapshot: their format. An entry is either one block
 * of large content, or a *pack*, a DAG-CBOR array of smaller items. Everything comes after the data
 * that it refers to, so one pass can verify or import it. See src/backup/snapshot/README.md.
 * @module
 */

import { z } from 'zod';
import { decode, field, wireObject } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';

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
  /** The size of the small contents and blocks. One that many versions share is usually saved once. */
  bytes: field.uint,
  /** The contents and versions that could not be read. Deleted content is not missing. */
  missing: field.uint,
  missingExamples: z.array(z.string().max(2 * LIMITS.addressBytes)).max(MISSING_EXAMPLES),
  /** Whether the saving host was not in sync with a majority, and may have lacked new versions. */
  isStale: z.boolean(),
  /** Why the export ended early. The entries before that point are valid. */
  failure: z.string().exactOptional(),
});
export type FilesSummary = z.infer<typeof filesSummarySchema>;

const upTo = (max: number): z.ZodType<Uint8Array> => field.bytesUpTo(max);
const small = upTo(LIMITS.contentBytes);
const envelope = upTo(2 * LIMITS.versionBytes);
const statements = z.array(upTo(1_024)).max(LIMITS.statementsPerContent);
const itemSchema = z.discriminatedUnion('t', [
  /** A version or a compaction record. `floor` is another one, whose floor explains lacking parents. */
  z.strictObject({ t: z.literal('version'), bytes: envelope, floor: envelope.exactOptional() }),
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

/**
 * The request index maps a request id (an idempotency key) to the version that it created, so that a
 * retry finds that version. It also groups duplicates (admission.ts). rows.ts has the keys.
 * @module
 */
import { z } from 'zod';
import type { VersionId } from '../../../base/brands.ts';
import { decode, encode, field } from '../../../base/codec.ts';
import type { KeyValue } from '../../../base/ports.ts';
import type { WriteBatch } from '../../../base/write-batch.ts';
import { type Content, rowKeys } from './rows.ts';
import { byRank, type Rank, type Version } from './version.ts';

/** Returns undefined if this host does not have the version. */
type LoadVersion = (id: VersionId) => Promise<Version | undefined>;

const ROW_BYTES = 8_192;
const requestRow = z.strictObject({ id: field.hash<VersionId>(), seq: field.uint });
const copyRow = requestRow.extend({ named: z.boolean() });
const duplicatesRow = copyRow.extend({ lower: z.array(copyRow).exactOptional() });
/** Only a faulty member makes more copies of one write. */
const MAX_LISTED_COPIES = 32;

/** One of a set of duplicates. `named` is true if it has a child. */
export type ListedCopy = z.output<typeof copyRow>;

const readRequestRow = (row: Uint8Array): Rank =>
  decode('request index row', requestRow, row, ROW_BYTES);

/**
 * Returns the copies of a version's write that are not dropped, highest first. The highest can stand
 * for others that are not listed.
 */
export async function loadCopies(
  rows: Pick<KeyValue, 'get'>,
  version: Version,
): Promise<readonly ListedCopy[]> {
  const row =
    version.request === undefined ? undefined : await rows.get(rowKeys.duplicates(version));
  if (row === undefined) return [];
  const { lower = [], ...highest } = decode(
    'duplicate versions row',
    duplicatesRow,
    row,
    ROW_BYTES,
  );
  return [highest, ...lower];
}

export function saveCopies(
  batch: WriteBatch,
  version: Version,
  copies: readonly ListedCopy[],
): void {
  const key = rowKeys.duplicates(version);
  const [highest, ...lower] = copies.toSorted(byRank);
  if (highest === undefined) {
    batch.del(key);
    return;
  }
  const named = [highest, ...lower.splice(MAX_LISTED_COPIES)].some((copy) => copy.named);
  batch.put(key, encode({ ...highest, named, ...(lower.length > 0 && { lower }) }));
}

/**
 * Indexes a version by its request id. If another version has the same request id, both versions
 * are also indexed by address and content, so that neither hides the other.
 */
export async function indexRequest(
  batch: WriteBatch,
  added: Version,
  load: LoadVersion,
): Promise<void> {
  const { request } = added;
  if (request === undefined) return;
  const other = await keepHighest(batch, rowKeys.request(request), added);
  if (other === undefined) return;
  for (const version of [await load(other.id), added]) {
    if (version === undefined) continue;
    await keepHighest(batch, rowKeys.sharedRequest(request, version.at), version);
    await keepHighest(batch, rowKeys.sharedRequest(request, version.at, version), version);
  }
}

/**
 * Keeps the highest-ranked version in an index row, so that all hosts give the same response to a
 * retried request.
 * @returns the row's previous value.
 */
async function keepHighest(
  batch: WriteBatch,
  key: string,
  { id, seq }: Rank,
): Promise<Rank | undefined> {
  const row = await batch.get(key);
  const before = row === undefined ? undefined : readRequestRow(row);
  if (before === undefined || byRank({ id, seq }, before) < 0) {
    batch.put(key, encode({ id, seq }));
  }
  return before;
}

/** Removes the rows by which a retry finds a version. */
export async function unindexRequest(batch: WriteBatch, version: Version): Promise<void> {
  const { id, at, request } = version;
  if (request === undefined) return;
  const remove = async (key: string): Promise<void> => {
    const row = await batch.get(key);
    if (row !== undefined && readRequestRow(row).id === id) batch.del(key);
  };
  await remove(rowKeys.request(request));
  await remove(rowKeys.sharedRequest(request, at));
  await remove(rowKeys.sharedRequest(request, at, version));
}

/** Returns the highest-ranked of the closest matches. See `VersionStore.ofRequest`. */
export async function highestOfRequest(
  kv: Pick<KeyValue, 'get'>,
  load: LoadVersion,
  request: string,
  at: string,
  content?: Content,
): Promise<Version | undefined> {
  const versionIn = async (key: string): Promise<Version | undefined> => {
    const row = await kv.get(key);
    return row === undefined ? undefined : load(readRequestRow(row).id);
  };
  const highest = await versionIn(rowKeys.request(request));
  if (highest === undefined) return undefined;
  const isHere = highest.at === at;
  if (content !== undefined) {
    if (isHere && highest.pin === content.pin && highest.type === content.type) return highest;
    const same = await versionIn(rowKeys.sharedRequest(request, at, content));
    if (same !== undefined) return same;
  }
  return isHere ? highest : ((await versionIn(rowKeys.sharedRequest(request, at))) ?? highest);
}

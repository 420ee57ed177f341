/**
 * Adds one version to the rows of a host, and decides which versions of its address are open.
 *
 * Versions with equal address, content and request are *twins*: one write that two hosts took while
 * they were out of touch. A version is open until another one names it or a twin of it, or a higher
 * twin is there. The highest of an address is the newest, open or not. All of this depends on the
 * set of versions alone, so hosts with equal sets agree, whatever the order of arrival was.
 * @module
 */
import { z } from 'zod';
import type { PeerId, VersionId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import type { WriteBatch } from '../../base/write-batch.ts';
import { type Address, seriesId } from '../address.ts';
import { parseSeries } from '../parse.ts';
import type { VersionFacts } from '../version-reader.ts';
import { encodeArrived, rowKeys, TOTAL_KEY } from './rows.ts';
import { byRank, type Rank, type Version } from './version.ts';

/** What happened to a version that arrived. */
export type Admission =
  /** `forked` is another version of the same author with the same number. */
  | { readonly state: 'added'; readonly forked?: Version }
  | { readonly state: 'known' }
  /** A parent, or the entry of its author in the roster, is not here yet. */
  | { readonly state: 'early' }
  | { readonly state: 'refused'; readonly reason: BzzzError };

/** The newest version of an address, as lists show it. */
export interface Head extends VersionFacts {
  readonly at: string;
  readonly id: VersionId;
  /** Versions that no other was built on, and the newest; more than 1 is a conflict. */
  readonly open: number;
}

/** `marked` counts the rows of open versions, which the newest need not have. */
interface HeadRow extends Head {
  readonly marked: number;
}

export interface Rows {
  /** Undefined if this host does not have it. */
  version(id: VersionId): Promise<Version | undefined>;
  /** The version with the number in the feed that `row` has. */
  arrived(row: Uint8Array): Promise<Version>;
  /** Whether `author` may write there; undefined if this host does not know it yet. */
  mayWrite(author: PeerId, address: Address): boolean | undefined;
}

const ROW_BYTES = 8_192;
const headRow = z.strictObject({
  at: z.string(),
  id: field.hash<VersionId>(),
  seq: field.uint,
  author: field.peerId,
  timeMs: field.uint,
  pin: z.string().nullable(),
  size: field.uint,
  type: z.string(),
  open: field.uint,
  marked: field.uint,
});
const answerRow = z.strictObject({ id: field.hash<VersionId>(), seq: field.uint });
const twinsRow = z.strictObject({
  id: field.hash<VersionId>(),
  seq: field.uint,
  named: z.boolean(),
});

const totalRow = z.strictObject({ addresses: field.uint, conflicts: field.uint });
export type Total = z.output<typeof totalRow>;

export const readHead = (row: Uint8Array): HeadRow =>
  decode('row of an address', headRow, row, ROW_BYTES);
/** The version that a request made. */
export const readAnswer = (row: Uint8Array): Rank =>
  decode('row of a request', answerRow, row, ROW_BYTES);
/** Numbers of addresses, and of those with several open versions. */
export const readTotal = (row: Uint8Array | undefined): Total =>
  row === undefined ? { addresses: 0, conflicts: 0 } : decode('totals', totalRow, row, 64);
const readTwins = (row: Uint8Array) => decode('row of twins', twinsRow, row, ROW_BYTES);

/**
 * @param n the place in the feed that the version gets if it is added.
 * @param draft takes the changes.
 */
export async function admit(
  draft: WriteBatch,
  version: Version,
  n: number,
  rows: Rows,
): Promise<Admission> {
  if ((await draft.get(rowKeys.id(version.id))) !== undefined) return { state: 'known' };
  const address = readAddress(version.at);
  if (address === undefined)
    return refused(`a file version of ${version.author} names no valid address`);
  const parents: Version[] = [];
  for (const id of version.parents) {
    const parent = await rows.version(id);
    if (parent === undefined) return { state: 'early' };
    parents.push(parent);
  }
  const fault = faultOf(version, parents);
  if (fault !== undefined) return refused(`a version of ${version.author} ${fault}`);
  const allowed = rows.mayWrite(version.author, address);
  if (allowed === undefined) return { state: 'early' };
  if (!allowed) return refused(`${version.author} may not write at ${version.at}`);
  return new Adding(draft, version, address, rows).run(n, parents);
}

const refused = (message: string): Admission => ({
  state: 'refused',
  reason: new BzzzError('BAD_MESSAGE', message),
});

/** Undefined for what is no address in canonical form. */
export function readAddress(at: string): Address | undefined {
  try {
    return parseSeries(at);
  } catch {
    // The caller says whose version it is, or leaves it out.
    return undefined;
  }
}

/** What is wrong with it beside its parents, if anything. */
function faultOf({ at, seq }: Version, parents: readonly Version[]): string | undefined {
  if (parents.some((parent) => parent.at !== at)) return 'was built on another address';
  const [highest] = parents;
  if (seq !== 1 + (highest?.seq ?? 0)) return `has number ${seq}, which does not follow`;
  const inOrder = parents.every((parent, i) => {
    const before = parents[i - 1];
    return before === undefined || byRank(before, parent) < 0;
  });
  return inOrder ? undefined : 'names its parents in another order';
}

class Adding {
  readonly #draft: WriteBatch;
  readonly #version: Version;
  readonly #address: Address;
  readonly #rows: Rows;
  readonly #sid: string;
  /** Change of the number of open versions. */
  #opened = 0;

  constructor(draft: WriteBatch, version: Version, address: Address, rows: Rows) {
    this.#draft = draft;
    this.#version = version;
    this.#address = address;
    this.#rows = rows;
    this.#sid = seriesId(version.at);
  }

  async run(n: number, parents: readonly Version[]): Promise<Admission> {
    const draft = this.#draft;
    const version = this.#version;
    const row = await draft.get(rowKeys.place(this.#address));
    const head = row === undefined ? undefined : readHead(row);
    const forked = await this.#sameOfAuthor(head);
    draft.put(rowKeys.feed(n), encodeArrived(version));
    draft.put(rowKeys.id(version.id), encode(n));
    draft.put(rowKeys.ranked(this.#sid, version), encode(n));
    for (const parent of parents) await this.#name(parent);
    if (await this.#joinTwins()) {
      draft.put(rowKeys.open(this.#sid, version), encode(n));
      this.#opened++;
    }
    await this.#keepHead(head);
    return { state: 'added', ...(forked === undefined ? {} : { forked }) };
  }

  /** @returns whether the new version is open: it has no higher twin, and none was built on. */
  async #joinTwins(): Promise<boolean> {
    const { id, seq, request } = this.#version;
    if (request === undefined) return true;
    const draft = this.#draft;
    await this.#keepAnswer(request);
    const key = rowKeys.twins(this.#version);
    const row = await draft.get(key);
    const highest = row === undefined ? undefined : readTwins(row);
    if (highest !== undefined && byRank(highest, this.#version) < 0) return false;
    if (highest !== undefined) await this.#close(highest);
    const named = highest?.named ?? false;
    draft.put(key, encode({ id, seq, named }));
    return !named;
  }

  /**
   * Indexes the version by its request. If another version has the same request, both are also
   * indexed by address and content, so that neither hides the other.
   */
  async #keepAnswer(request: string): Promise<void> {
    const other = await this.#keepHighest(rowKeys.request(request), this.#version);
    if (other === undefined) return;
    for (const version of [await this.#rows.version(other.id), this.#version]) {
      if (version === undefined) continue;
      await this.#keepHighest(rowKeys.sharedRequest(request, version.at), version);
      await this.#keepHighest(rowKeys.sharedRequest(request, version.at, version), version);
    }
  }

  /**
   * A repeated request is answered with its highest version, so by all hosts alike.
   * @returns the version that the row had before.
   */
  async #keepHighest(key: string, { id, seq }: Rank): Promise<Rank | undefined> {
    const row = await this.#draft.get(key);
    const before = row === undefined ? undefined : readAnswer(row);
    if (before === undefined || byRank({ id, seq }, before) < 0) {
      this.#draft.put(key, encode({ id, seq }));
    }
    return before;
  }

  /** Another version was built on this one: neither it nor a twin of it is open any more. */
  async #name(parent: Version): Promise<void> {
    const key = rowKeys.twins(parent);
    const row = parent.request === undefined ? undefined : await this.#draft.get(key);
    if (row === undefined) return this.#close(parent);
    const highest = readTwins(row);
    this.#draft.put(key, encode({ ...highest, named: true }));
    await this.#close(highest);
  }

  async #close(version: Rank): Promise<void> {
    const key = rowKeys.open(this.#sid, version);
    if ((await this.#draft.get(key)) === undefined) return;
    this.#draft.del(key);
    this.#opened--;
  }

  /**
   * Another version of this author with the same number. An honest host never makes two: each of
   * its versions is higher than all that it had before.
   */
  async #sameOfAuthor(head: Head | undefined): Promise<Version | undefined> {
    const { author, seq } = this.#version;
    // Walks over the disk are slow, and most versions are higher than all before them.
    if (head === undefined || seq > head.seq) return undefined;
    for await (const [, row] of this.#draft.entries(rowKeys.ofSeq(this.#sid, seq))) {
      const other = await this.#rows.arrived(row);
      if (other.author === author) return other;
    }
    return undefined;
  }

  async #keepHead(before: HeadRow | undefined): Promise<void> {
    const version = this.#version;
    const key = rowKeys.place(this.#address);
    const marked = (before?.marked ?? 0) + this.#opened;
    const isHigher = before === undefined || byRank(version, before) < 0;
    const { at, id, seq, author, timeMs, pin, size, type } = isHigher ? version : before;
    const isMarked = (await this.#draft.get(rowKeys.open(this.#sid, { seq, id }))) !== undefined;
    const head = { at, id, seq, author, timeMs, pin, size, type };
    const open = marked + (isMarked ? 0 : 1);
    this.#draft.put(key, encode({ ...head, marked, open }));
    const conflicts = Number(open > 1) - Number((before?.open ?? 1) > 1);
    if (before !== undefined && conflicts === 0) return;
    const total = readTotal(await this.#draft.get(TOTAL_KEY));
    const addresses = total.addresses + Number(before === undefined);
    this.#draft.put(TOTAL_KEY, encode({ addresses, conflicts: total.conflicts + conflicts }));
  }
}

/**
 * Validates one version, adds it to the database, and updates the heads of its address.
 *
 * The versions of an address form a DAG, like Git commits. A *head* is a version that no other
 * version has as a parent. Several heads are a conflict (siblings, in Dynamo's terms). Versions are
 * *ranked* by sequence number, and the id breaks ties.
 *
 * *Duplicates* are versions with the same address, content and request id: one client write that
 * two disconnected hosts both accepted. Only the highest-ranked duplicate can be a head, and a
 * child of any duplicate supersedes all of them. The highest-ranked version of an address is its
 * *latest* version, even if that version was superseded through a duplicate. A dropped version is no
 * longer a duplicate of anything, because some hosts have never had it.
 *
 * A version needs its parents, unless a peer has reported that it dropped them, and a signed floor
 * (floor.ts) confirms that versions were dropped. Such a version follows a *gap*. The heads that the
 * floor covers are superseded by versions in the gap.
 *
 * These rules depend only on the set of versions, so hosts with the same set agree regardless of
 * arrival order.
 * @module
 */
import type { PeerId, VersionId } from '../../../base/brands.ts';
import { encode } from '../../../base/codec.ts';
import { BzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { WriteBatch } from '../../../base/write-batch.ts';
import { type Address, seriesId } from '../../address.ts';
import { parseSeries } from '../../parse.ts';
import {
  addHead,
  type LatestRow,
  loadLatest,
  removeHead,
  saveLatest,
  type Totals,
} from './address-index.ts';
import { below, covers, type Floor, firstKept, includes, mergeFloors, reaches } from './floor.ts';
import { mayLackParent, type ReportedFloor } from './gaps.ts';
import type { HistoryChanges } from './histories.ts';
import { indexRequest, loadCopies, saveCopies } from './request-index.ts';
import { encodeFeedRow, rowKeys } from './rows.ts';
import { byRank, type Rank, type Version } from './version.ts';

/** The result of trying to add a version. `known` means that it was already stored. */
export type Admission =
  /**
   * `forked` is another version of this address with the same author and sequence number. `copyOf`
   * is a duplicate that was stored before.
   */
  | { readonly state: 'added'; readonly forked?: Version; readonly copyOf?: Rank }
  /** `isDropped` means that a floor covers the version, so that its content is not needed. */
  | { readonly state: 'known'; readonly isDropped?: true }
  /** A parent has not arrived yet, or this host does not know the author as a member yet. */
  | { readonly state: 'early' }
  | { readonly state: 'refused'; readonly reason: BzzzError };

export interface AdmissionContext {
  /** Returns undefined if this host does not have the version. */
  version(id: VersionId): Promise<Version | undefined>;
  /** Loads a version from the feed, this host's log of versions. `row` encodes the offset. */
  versionAt(row: Uint8Array): Promise<Version>;
  /**
   * Whether `author` may write at `address`. Undefined if this host does not know the author yet.
   */
  mayWrite(author: PeerId, address: Address): boolean | undefined;
  /** The caller stores the totals with the batch. */
  addToTotals(change: Totals): void;
  readonly histories: HistoryChanges;
  /** Whether the histories include all stored versions. See legacy.ts. */
  readonly isIndexed: boolean;
  /** Whether a peer has reported that it dropped a version. */
  isInGap(id: VersionId): boolean;
  /** The floor that came with such reports for an address. */
  reportedFloor(at: string): ReportedFloor | undefined;
  /** The highest plausible number of a version that follows a gap. */
  readonly maxSeq: number;
}

/** The compaction records of one author at an address. The compactor drops all but one of an honest host's. */
const MAX_COMPACTIONS = 64;
const EMPTY = new Uint8Array();

/**
 * Whether a version is no longer needed on a host whose latest version has this number. A purge marker
 * stays, because a host that returns later must still erase the content.
 */
export const isDroppable = (
  floor: Floor | undefined,
  version: Version,
  latestSeq: number,
): boolean => version.seq < latestSeq && version.isPurge !== true && covers(floor, version);

/**
 * Validates a version and, if it is new, adds its rows to `batch`.
 * @param n the feed offset that the version gets if it is added.
 */
export async function admit(
  batch: WriteBatch,
  version: Version,
  n: number,
  context: AdmissionContext,
): Promise<Admission> {
  const address = tryParseAddress(version.at);
  if (address === undefined)
    return refused(`version from ${version.author} has an invalid address`);
  const { histories } = context;
  const latest = await loadLatest(batch, address);
  // In a large database, looking up a missing row opens several tables. The index rules most out.
  if (latest === undefined) histories.noteNew(version.at);
  else if (version.seq <= latest.seq && (await batch.get(rowKeys.id(version.id))) !== undefined)
    return { state: 'known' };
  const { floor } = await histories.of(version.at);
  const isCovered = !version.isCompaction && isDroppable(floor, version, latest?.seq ?? 0);
  const stated = mergeFloors(floor, version.floor);
  const report = context.reportedFloor(version.at);
  // A floor must never cover numbers that this host has not reached, or it would drop later writes.
  const reported = mergeFloors(
    stated,
    report && { ...report.floor, marks: below(report.floor.marks, version.seq) },
  );
  const parents =
    isCovered || version.isCompaction ? [] : await loadParents(version, reported, context);
  if (parents === undefined) return { state: 'early' };
  if (typeof parents === 'string') return refused(`version from ${version.author} ${parents}`);
  const allowed = context.mayWrite(version.author, address);
  if (allowed === undefined) return { state: 'early' };
  if (!allowed) return refused(`${version.author} is not allowed to write to ${version.at}`);
  const problem =
    version.isCompaction && (await checkCompaction(version, latest?.seq ?? 0, context));
  if (problem) return problem;
  const history = await histories.edit(version.at);
  if (isCovered) {
    // Keep the row for a while, because the version may be a peer's head or the parent of one.
    if ((await batch.get(rowKeys.dropped(version.id))) === undefined) {
      batch.put(rowKeys.dropped(version.id), encodeFeedRow(version));
      history.forgotten = Math.max(history.forgotten, version.seq);
    }
    return { state: 'known', isDropped: true };
  }
  const followsGap = !version.isCompaction && parents.length < version.parents.length;
  if (followsGap) {
    history.forgotten = Math.max(history.forgotten, Math.min(version.seq, firstKept(reported)) - 1);
    history.missedUpTo = n + 1;
    for (const [author, statement] of report?.statements ?? [])
      if (statement.floor && !includes(stated, statement.floor))
        batch.put(rowKeys.reported(seriesId(version.at), author), encodeFeedRow(statement));
  }
  const raised = followsGap ? reported : stated;
  if (raised !== undefined) {
    history.floor = raised;
    batch.put(rowKeys.due(version.at), EMPTY);
  }
  batch.put(rowKeys.feed(n), encodeFeedRow(version));
  batch.put(rowKeys.id(version.id), encode(n));
  let admission: Admission = { state: 'added' };
  if (version.isCompaction) history.compactions = [...history.compactions, version.id];
  else admission = await new Insertion(batch, version, address, context).run(n, parents, latest);
  if (followsGap || version.isCompaction)
    await removeCoveredHeads(batch, version.at, raised, context);
  return admission;
}

/** @returns undefined if a compaction record can be added. */
async function checkCompaction(
  record: Version,
  latestSeq: number,
  context: AdmissionContext,
): Promise<Admission | undefined> {
  const { at, author } = record;
  if (record.floor === undefined || record.pin !== null || record.isPurge)
    return refused(`compaction record from ${author} is invalid`);
  if (record.seq > latestSeq) return { state: 'early' };
  const { compactions } = await context.histories.of(at);
  if (compactions.length < MAX_COMPACTIONS) return undefined;
  const stored = await Promise.all(compactions.map((id) => context.version(id)));
  if (stored.filter((one) => one?.author === author).length < MAX_COMPACTIONS) return undefined;
  const reason = new BzzzError('BUSY', `${author} has too many unfinished compactions of ${at}`);
  return { state: 'refused', reason };
}

/** @returns the parents that are not in a gap, undefined if one is missing, or else a problem. */
async function loadParents(
  version: Version,
  floor: Floor | undefined,
  context: AdmissionContext,
): Promise<readonly Version[] | undefined | string> {
  const { seq } = version;
  const parents: Version[] = [];
  for (const [i, id] of version.parents.entries()) {
    const parent = await context.version(id);
    const mayBeDropped = mayLackParent(floor, version, i);
    if (parent !== undefined) parents.push(parent);
    else if (!mayBeDropped || !context.isInGap(id) || seq > context.maxSeq) return undefined;
  }
  return checkParents(version, parents) ?? parents;
}

/** The compactor would do this too, but until then readers would see a conflict. */
async function removeCoveredHeads(
  batch: WriteBatch,
  at: string,
  floor: Floor | undefined,
  context: AdmissionContext,
): Promise<void> {
  const latest = await loadLatest(batch, parseSeries(at));
  if (latest === undefined || latest.open === 1) return;
  const heads: Version[] = [];
  for await (const [, row] of batch.entries(rowKeys.headsOf(seriesId(at))))
    if (heads.push(await context.versionAt(row)) === LIMITS.versionParents) break;
  for (const head of heads)
    if (head.seq < latest.seq && covers(floor, head))
      context.addToTotals(await removeHead(batch, head));
}

/**
 * Takes a dropped version out of its set of duplicates. Another copy can then become a head, as it is
 * on a host that has never had the dropped one.
 */
export async function dropDuplicate(
  batch: WriteBatch,
  version: Version,
  context: Pick<AdmissionContext, 'version' | 'histories' | 'addToTotals'>,
): Promise<void> {
  const copies = await loadCopies(batch, version);
  const others = copies.filter(({ id }) => id !== version.id);
  if (others.length === copies.length) return;
  saveCopies(batch, version, others);
  const [highest] = others;
  if (highest === undefined || others.some(({ named }) => named)) return;
  const head = await context.version(highest.id);
  const { floor } = await context.histories.of(version.at);
  if (head !== undefined && !covers(floor, head)) context.addToTotals(await addHead(batch, head));
}

const refused = (message: string): Admission => ({
  state: 'refused',
  reason: new BzzzError('BAD_MESSAGE', message),
});

/** Parses a canonical address. Returns undefined if it is invalid. */
export function tryParseAddress(at: string): Address | undefined {
  try {
    return parseSeries(at);
  } catch {
    // The caller reports the version's author or skips the version.
    return undefined;
  }
}

/** Checks a version against its known parents. Returns a description of the problem, if any. */
function checkParents(version: Version, parents: readonly Version[]): string | undefined {
  const { at, seq } = version;
  if (parents.some((parent) => parent.at !== at || parent.isCompaction))
    return 'has a parent at a different address';
  const next = 1 + (parents[0]?.seq ?? 0);
  const hasFirst = parents[0]?.id === version.parents[0];
  if (hasFirst ? seq !== next : seq < Math.max(2, next))
    return `has number ${seq}, which is out of sequence`;
  const inOrder = parents.every((parent, i) => {
    const before = parents[i - 1];
    return before === undefined || byRank(before, parent) < 0;
  });
  return inOrder ? undefined : 'lists its parents in the wrong order';
}

class Insertion {
  readonly #batch: WriteBatch;
  readonly #version: Version;
  readonly #address: Address;
  readonly #context: AdmissionContext;
  readonly #sid: string;
  /** The net change in the number of head rows. */
  #headDelta = 0;
  /** The highest duplicate that was stored before. */
  #copyOf: Rank | undefined;

  constructor(batch: WriteBatch, version: Version, address: Address, context: AdmissionContext) {
    this.#batch = batch;
    this.#version = version;
    this.#address = address;
    this.#context = context;
    this.#sid = seriesId(version.at);
  }

  async run(
    n: number,
    parents: readonly Version[],
    latest: LatestRow | undefined,
  ): Promise<Admission> {
    const batch = this.#batch;
    const version = this.#version;
    const forked = await this.#findFork(latest);
    await this.#context.histories.add(version, n);
    const offset = encode(n);
    batch.put(rowKeys.ranked(this.#sid, version), offset);
    for (const parent of parents) await this.#supersede(parent);
    const { floor } = await this.#context.histories.of(version.at);
    // Only a purge marker is stored although it is covered.
    const isCovered = version.seq < (latest?.seq ?? 0) && covers(floor, version);
    const isHead = (await this.#addToDuplicates(latest)) && !isCovered;
    if (isHead) {
      batch.put(rowKeys.head(this.#sid, version), offset);
      this.#headDelta++;
    }
    await this.#updateLatest(latest, isHead);
    return {
      state: 'added',
      ...(forked && { forked }),
      ...(this.#copyOf && { copyOf: this.#copyOf }),
    };
  }

  /**
   * Adds the new version to its set of duplicates.
   * @returns whether it is a head: no duplicate outranks it, and none has a child.
   */
  async #addToDuplicates(latest: LatestRow | undefined): Promise<boolean> {
    const { id, seq, request } = this.#version;
    if (request === undefined) return true;
    const batch = this.#batch;
    await indexRequest(batch, this.#version, (id) => this.#context.version(id));
    const copies = latest === undefined ? [] : await loadCopies(batch, this.#version);
    saveCopies(batch, this.#version, [...copies, { id, seq, named: false }]);
    const [highest] = copies;
    this.#copyOf = highest;
    if (highest !== undefined && byRank(highest, this.#version) < 0) return false;
    if (highest !== undefined) await this.#removeHead(highest);
    return !copies.some(({ named }) => named);
  }

  /** Marks a parent and its duplicates as superseded, so that none of them is a head. */
  async #supersede(parent: Version): Promise<void> {
    const { id, seq } = parent;
    const copies = await loadCopies(this.#batch, parent);
    const [highest] = copies;
    if (highest === undefined) return this.#removeHead(parent);
    const others = copies.filter((copy) => copy.id !== id);
    const isListed = others.length < copies.length;
    if (!isListed && (await this.#batch.get(rowKeys.id(id))) === undefined) return;
    saveCopies(this.#batch, parent, [...others, { id, seq, named: true }]);
    await this.#removeHead(highest);
  }

  async #removeHead(version: Rank): Promise<void> {
    const key = rowKeys.head(this.#sid, version);
    if ((await this.#batch.get(key)) === undefined) return;
    this.#batch.del(key);
    this.#headDelta--;
  }

  /**
   * Detects equivocation: another version with the same author and sequence number. An honest host
   * numbers each new version above all versions that it has. It equivocates only if it makes an
   * unconditional write while the voters are still completing its interrupted conditional one.
   */
  async #findFork(latest: LatestRow | undefined): Promise<Version | undefined> {
    const { at, author, seq } = this.#version;
    // A scan holds up every write on this host for a turn of the event loop. Concurrent writes must not
    // need one, because the slower a host is, the more of them it gets.
    const { histories, isIndexed } = this.#context;
    const mayFork = isIndexed
      ? reaches((await histories.of(at)).seen, this.#version)
      : seq <= (latest?.seq ?? 0);
    if (!mayFork) return undefined;
    for await (const [, row] of this.#batch.entries(rowKeys.ofSeq(this.#sid, seq))) {
      const other = await this.#context.versionAt(row);
      if (other.author === author) return other;
    }
    return undefined;
  }

  async #updateLatest(before: LatestRow | undefined, isHead: boolean): Promise<void> {
    const version = this.#version;
    const marked = (before?.marked ?? 0) + this.#headDelta;
    const isHigher = before === undefined || byRank(version, before) < 0;
    const { at, id, seq, author, timeMs, pin, size, type } = isHigher ? version : before;
    const isMarked =
      id === version.id
        ? isHead
        : (await this.#batch.get(rowKeys.head(this.#sid, { seq, id }))) !== undefined;
    const latest = { at, id, seq, author, timeMs, pin, size, type };
    const open = marked + (isMarked ? 0 : 1);
    saveLatest(this.#batch, this.#address, { ...latest, marked, open });
    if (isHigher && version.ttlMs !== undefined) this.#batch.put(rowKeys.expiring(at), EMPTY);
    else if (isHigher && before && (await this.#batch.get(rowKeys.expiring(at))))
      this.#batch.del(rowKeys.expiring(at));
    const conflicts = Number(open > 1) - Number((before?.open ?? 1) > 1);
    this.#context.addToTotals({ addresses: Number(before === undefined), conflicts });
  }
}

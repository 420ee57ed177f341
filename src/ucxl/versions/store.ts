/**
 * This host's persistent replica of all version records in the cluster. Versions are appended to a
 * log, the *feed*, and indexed by id, address and request id. Concurrent writes are batched into
 * one fsync (group commit).
 *
 * The versions of an address form a DAG. A *head* is a version without children, and the *latest*
 * version is the one with the highest sequence number, with ties broken by id.
 * @module
 */
import { z } from 'zod';
import { BoundedMap } from '../../base/bounded-map.ts';
import type { ClusterId, PeerId, VersionId } from '../../base/brands.ts';
import { toHex } from '../../base/bytes.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyValue, KeyValueOp, Random } from '../../base/ports.ts';
import { WriteBatch } from '../../base/write-batch.ts';
import { type Address, seriesId } from '../address.ts';
import { parseSeries } from '../parse.ts';
import {
  type Admission,
  admit,
  type Head,
  type Rows,
  readAddress,
  readAnswer,
  readHead,
  readTotal,
  type Total,
} from './admission.ts';
import { type Cursor, decodeRuns, encodeRuns, placeIn, type Run, withRun } from './feed-names.ts';
import { type Origin, type RecordLimits, type RoomUse, refusalFor, roomUse } from './room.ts';
import {
  type Content,
  decodeArrived,
  encodeArrived,
  RUNS_KEY,
  readNumber,
  readUsed,
  rowKeys,
  TOTAL_KEY,
} from './rows.ts';
import { decodeSum, encodeSum, hashOfSums, NO_SUM, plus, type Sum, type Sums } from './sums.ts';
import { type Arrived, readStoredVersion, type Version } from './version.ts';

export interface VersionStoreDeps {
  /** A dedicated database namespace. */
  readonly kv: KeyValue;
  readonly clusterId: ClusterId;
  readonly random: Random;
  readonly mayWrite: Rows['mayWrite'];
  /** The number of cluster members. */
  readonly memberCount: () => number;
  /** Yields to the event loop. */
  readonly nextTurn: () => Promise<void>;
  /** @default LIMITS.versionStoreBytes */
  readonly maxBytes?: number;
}

interface Waiting {
  readonly version: Version;
  readonly origin: Origin;
  readonly done: (admission: Admission) => void;
  readonly failed: (reason: unknown) => void;
}

const cursorRow = z.strictObject({ life: z.string(), n: field.uint });
/** Disk usage of a version's index rows in bytes, as measured. */
const ROW_OVERHEAD = 400;
/** Maximum versions per commit, which bounds write latency. */
const GROUP = 1_024;
/** Versions processed before yielding to the event loop. */
const PER_TURN = 32;
/** Size of the cache of recent versions, which are the likely parents of the next ones. */
const RECENT = 1_024;

export class VersionStore {
  readonly #deps: VersionStoreDeps;
  readonly #runs: readonly Run[];
  #end: number;
  #sums: Map<string, Sum>;
  /** Bytes used per author. */
  #used: Map<PeerId, number>;
  #total: Total;
  #recent = new BoundedMap<VersionId, Version>(RECENT);
  readonly #listeners = new Set<(version: Version, n: number) => void>();
  #waiting: Waiting[] = [];
  #isWriting = false;
  /** Versions whose rows are corrupt. They count as missing until a peer sends them again. */
  readonly #damaged = new Set<VersionId>();
  /**
   * Set after a failed write, which may still have reached the disk. Counters must then be
   * reloaded.
   */
  #isUncertain = false;

  private constructor(deps: VersionStoreDeps, runs: readonly Run[], begun: Begun) {
    this.#deps = deps;
    this.#runs = runs;
    this.#end = begun.end;
    this.#sums = begun.sums;
    this.#used = begun.used;
    this.#total = begun.total;
  }

  /**
   * Opens the store and begins a new incarnation of its feed.
   * @throws DISK_FAILED; BAD_MESSAGE for corrupt rows.
   */
  static async open(deps: VersionStoreDeps): Promise<VersionStore> {
    const { kv, random } = deps;
    const begun = await begin(kv);
    const row = await kv.get(RUNS_KEY);
    const run = { life: toHex(random.bytes(16)), from: begun.end };
    const runs = withRun(row === undefined ? [] : decodeRuns(row), run);
    // The incarnation must be durable before any peer learns its id.
    await kv.put(RUNS_KEY, encodeRuns(runs), { sync: true });
    return new VersionStore(deps, runs, begun);
  }

  /** The random id of the feed for this run of the daemon. */
  get life(): string {
    return this.#runs.at(-1)?.life ?? '';
  }

  /**
   * Returns the offset at which a cursor resumes, or undefined if it does not belong to this feed.
   */
  placeOf(cursor: Cursor): number | undefined {
    return placeIn(this.#runs, this.#end, cursor);
  }

  /** The number of versions, which is also the feed offset of the next one. */
  get end(): number {
    return this.#end;
  }

  get sums(): Sums {
    return this.#sums;
  }

  get hash(): Uint8Array {
    return hashOfSums(this.#sums);
  }

  /** The number of addresses, and of addresses in conflict. */
  get total(): Total {
    return this.#total;
  }

  get room(): RoomUse {
    return roomUse(this.#used, this.#deps.maxBytes ?? LIMITS.versionStoreBytes);
  }

  /** Returns the error that a local write by `author` would get if its quota is used up. */
  full(author: PeerId): BzzzError | undefined {
    return refusalFor(author, 'own', this.#used, this.#limits);
  }

  get #limits(): RecordLimits {
    const { maxBytes = LIMITS.versionStoreBytes, memberCount } = this.#deps;
    return { maxBytes, members: memberCount() };
  }

  /** Whether this host knows the version's author, and that author may write at its address. */
  isAuthorized({ author, at }: Version): boolean {
    const address = readAddress(at);
    return address !== undefined && this.#deps.mayWrite(author, address) === true;
  }

  /** Subscribes to new versions. They are reported in feed order, once they are on disk. */
  onAdded(listener: (version: Version, n: number) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /**
   * Adds versions. Parents must precede their children.
   * @throws DISK_FAILED, in which case none was added.
   */
  async add(
    versions: readonly Version[],
    originOf: (version: Version) => Origin = () => 'others',
  ): Promise<readonly Admission[]> {
    const added = versions.map((version) => {
      const { promise, resolve, reject } = Promise.withResolvers<Admission>();
      const origin = originOf(version);
      this.#waiting.push({ version, origin, done: resolve, failed: reject });
      return promise;
    });
    void this.#write();
    return Promise.all(added);
  }

  async #write(): Promise<void> {
    if (this.#isWriting) return;
    this.#isWriting = true;
    while (this.#waiting.length > 0) {
      const group = this.#waiting.splice(0, GROUP);
      try {
        const admissions = await this.#addGroup(group);
        for (const [i, { done }] of group.entries()) done(admissions[i] ?? { state: 'early' });
      } catch (thrown) {
        this.#isUncertain = true;
        for (const { failed } of group) failed(thrown);
      }
    }
    this.#isWriting = false;
  }

  /**
   * Reloads the counters from disk.
   * @throws DISK_FAILED while the disk is not writable.
   */
  async #beginAgain(): Promise<void> {
    // A failed database reopens on the next write, and only then shows its true contents.
    await this.#deps.kv.put(RUNS_KEY, encodeRuns(this.#runs), { sync: true });
    const { end, sums, used, total } = await begin(this.#deps.kv);
    this.#end = end;
    this.#sums = sums;
    this.#used = used;
    this.#total = total;
    this.#recent = new BoundedMap(RECENT);
    this.#isUncertain = false;
  }

  async #addGroup(group: readonly Waiting[]): Promise<readonly Admission[]> {
    const { kv, mayWrite, nextTurn } = this.#deps;
    const limits = this.#limits;
    if (this.#isUncertain) await this.#beginAgain();
    const draft = new WriteBatch(kv);
    const built = new Map<VersionId, Version>();
    const rows: Rows = {
      mayWrite,
      version: async (id) => built.get(id) ?? this.#recent.get(id) ?? this.#parent(id, draft),
      arrived: (row) => this.#arrived(readNumber(row), draft),
    };
    const sums = new Map(this.#sums);
    const used = new Map(this.#used);
    const added: Version[] = [];
    const admissions: Admission[] = [];
    for (const [i, { version, origin }] of group.entries()) {
      if (i % PER_TURN === PER_TURN - 1) await nextTurn();
      if (this.#damaged.delete(version.id)) await mend(version, draft);
      const full = refusalFor(version.author, origin, used, limits);
      const admission: Admission =
        full === undefined
          ? await admit(draft, version, this.#end + added.length, rows)
          : { state: 'refused', reason: full };
      admissions.push(admission);
      if (admission.state !== 'added') continue;
      added.push(version);
      built.set(version.id, version);
      const byte = version.id.slice(0, 2);
      const sum = plus(sums.get(byte) ?? NO_SUM, version.id);
      sums.set(byte, sum);
      draft.put(rowKeys.sum(byte), encodeSum(sum));
      const bytes = (used.get(version.author) ?? 0) + version.envelope.length + ROW_OVERHEAD;
      used.set(version.author, bytes);
      draft.put(rowKeys.author(version.author), encode(bytes));
    }
    if (draft.isEmpty) return admissions;
    await kv.batch(draft.ops, { sync: true });
    const first = this.#end;
    this.#end += added.length;
    this.#sums = sums;
    this.#used = used;
    this.#total = readTotal(await draft.get(TOTAL_KEY));
    for (const [i, version] of added.entries()) {
      this.#recent.set(version.id, version);
      for (const listener of this.#listeners) listener(version, first + i);
    }
    return admissions;
  }

  /**
   * Loads a parent. A corrupt one counts as missing, so it is fetched again and the batch proceeds.
   */
  async #parent(id: VersionId, rows: Pick<KeyValue, 'get'>): Promise<Version | undefined> {
    try {
      return await this.#version(id, rows);
    } catch (thrown) {
      if (!isDamage(thrown)) throw thrown;
      this.#damaged.add(id);
      return undefined;
    }
  }

  /**
   * Returns undefined if this host does not have the version.
   * @throws DISK_FAILED.
   */
  version(id: VersionId): Promise<Version | undefined> {
    return this.#version(id, this.#deps.kv);
  }

  /**
   * Returns the signed record without decoding it.
   * @throws DISK_FAILED.
   */
  async envelope(id: VersionId): Promise<Uint8Array | undefined> {
    const { kv } = this.#deps;
    const n = await kv.get(rowKeys.id(id));
    return n === undefined ? undefined : (await this.#row(readNumber(n), kv)).envelope;
  }

  async #version(id: VersionId, rows: Pick<KeyValue, 'get'>): Promise<Version | undefined> {
    const row = await rows.get(rowKeys.id(id));
    return row === undefined ? undefined : this.#arrived(readNumber(row), rows);
  }

  async #arrived(n: number, rows: Pick<KeyValue, 'get'>): Promise<Version> {
    return readStoredVersion(this.#deps.clusterId, await this.#row(n, rows));
  }

  async #row(n: number, rows: Pick<KeyValue, 'get'>): Promise<Arrived> {
    const row = await rows.get(rowKeys.feed(n));
    if (row !== undefined) return decodeArrived(row);
    throw missing(n);
  }

  /**
   * Returns the version at feed offset `n`.
   * @throws STORE_CORRUPT if it is missing.
   */
  at(n: number): Promise<Version> {
    return this.#arrived(n, this.#deps.kv);
  }

  /** Yields versions in arrival order, starting at offset `from`. */
  async *feed(from: number): AsyncGenerator<Version> {
    for await (const arrived of this.#arrivals(from)) {
      yield readStoredVersion(this.#deps.clusterId, arrived);
    }
  }

  /** Like `feed`, but returns only the ids. */
  async ids(from: number, limit: number): Promise<VersionId[]> {
    const ids: VersionId[] = [];
    for await (const { id } of this.#arrivals(from)) {
      ids.push(id);
      if (ids.length === limit) break;
    }
    return ids;
  }

  async *#arrivals(from: number): AsyncGenerator<Arrived> {
    const end = this.#end;
    let n = from;
    if (n >= end) return;
    for await (const [key, row] of this.#deps.kv.entries('f/', rowKeys.feed(n))) {
      if (key !== rowKeys.feed(n)) break;
      n++;
      yield decodeArrived(row);
      if (n === end) return;
    }
    throw missing(n);
  }

  /** Returns the index entry for the latest version of an address. */
  async head(address: Address): Promise<Head | undefined> {
    const row = await this.#deps.kv.get(rowKeys.place(address));
    return row === undefined ? undefined : readHead(row);
  }

  /**
   * Scans the address index, which is sorted by project, task, agent, role and path. Yields each
   * key with a function that decodes its row on demand.
   * @param prefix a prefix of `rowKeys.address`.
   * @param from the key to start at.
   */
  async *places(
    prefix: string,
    from = prefix,
  ): AsyncGenerator<readonly [key: string, head: () => Head]> {
    for await (const [key, row] of this.#deps.kv.entries(prefix, from)) {
      yield [key, () => readHead(row)];
    }
  }

  /** Yields the heads of an address, highest first. The latest version is always included. */
  async *open(at: string): AsyncGenerator<Version> {
    const head = await this.head(parseSeries(at));
    const newest = head === undefined ? undefined : await this.version(head.id);
    if (newest === undefined) return;
    yield newest;
    for await (const version of this.#listed(rowKeys.openOf(seriesId(at)))) {
      if (version.id !== newest.id) yield version;
    }
  }

  /** Returns up to `limit` heads of an address, highest first. */
  async newest(at: string, limit: number): Promise<readonly Version[]> {
    const newest: Version[] = [];
    for await (const version of this.open(at)) {
      newest.push(version);
      if (newest.length === limit) break;
    }
    return newest;
  }

  /** Yields all versions of an address that have this sequence number. */
  async *withNumber(at: string, seq: number): AsyncGenerator<Version> {
    yield* this.#listed(rowKeys.ofSeq(seriesId(at), seq));
  }

  /** Returns the version that arrived first among those with this address and sequence number. */
  async first(at: string, seq: number): Promise<Version | undefined> {
    const { kv } = this.#deps;
    let first: number | undefined;
    for await (const [, row] of kv.entries(rowKeys.ofSeq(seriesId(at), seq))) {
      first = Math.min(first ?? Number.MAX_SAFE_INTEGER, readNumber(row));
    }
    return first === undefined ? undefined : this.#arrived(first, kv);
  }

  async *#listed(prefix: string): AsyncGenerator<Version> {
    const { kv } = this.#deps;
    for await (const [, row] of kv.entries(prefix)) yield await this.#arrived(readNumber(row), kv);
  }

  /**
   * Finds the version that a client's request created. Request ids are public, so other members can
   * reuse them. The closest match wins: same address and content, then same address, then any. Ties
   * go to the highest rank, because disconnected hosts may each have created a version.
   */
  async ofRequest(request: string, at: string, content?: Content): Promise<Version | undefined> {
    const versionIn = async (key: string): Promise<Version | undefined> => {
      const row = await this.#deps.kv.get(key);
      return row === undefined ? undefined : this.version(readAnswer(row).id);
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

  async has(id: VersionId): Promise<boolean> {
    return !this.#damaged.has(id) && (await this.#deps.kv.get(rowKeys.id(id))) !== undefined;
  }

  /** Yields the version ids that start with this byte, given in hex. */
  async *idsBeginning(byte: string): AsyncGenerator<VersionId> {
    const prefix = rowKeys.id(byte);
    for await (const [key] of this.#deps.kv.entries(prefix)) yield key.slice(2) as VersionId;
  }

  /** Returns this host's cursor in a peer's feed. */
  async followed(peer: PeerId): Promise<Cursor | undefined> {
    const row = await this.#deps.kv.get(rowKeys.followed(peer));
    return row === undefined ? undefined : decode('cursor', cursorRow, row, 128);
  }

  /** Returns the last feed checkpoint that a peer signed. */
  checkpointOf(peer: PeerId): Promise<Uint8Array | undefined> {
    return this.#deps.kv.get(rowKeys.checkpoint(peer));
  }

  async follow(peer: PeerId, cursor: Cursor, checkpoint?: Uint8Array): Promise<void> {
    const ops: KeyValueOp[] = [{ type: 'put', key: rowKeys.followed(peer), value: encode(cursor) }];
    if (checkpoint !== undefined)
      ops.push({ type: 'put', key: rowKeys.checkpoint(peer), value: checkpoint });
    await this.#deps.kv.batch(ops);
  }

  /**
   * Records that a peer proved a rollback of an incarnation.
   * @returns false if it already had.
   */
  async noteRollback(peer: PeerId, life: string): Promise<boolean> {
    const { kv } = this.#deps;
    const key = rowKeys.rollback(peer, life);
    if ((await kv.get(key)) !== undefined) return false;
    await kv.put(key, new Uint8Array());
    return true;
  }
}

/** Rewrites a corrupt version at its existing feed offset. */
async function mend(version: Version, draft: WriteBatch): Promise<void> {
  const row = await draft.get(rowKeys.id(version.id));
  if (row !== undefined) draft.put(rowKeys.feed(readNumber(row)), encodeArrived(version));
}

/**
 * Reads up to `limit` versions from the feed, and stops before a corrupt one. An empty result means
 * that the first version is corrupt and the caller should skip it.
 * @throws DISK_FAILED.
 */
export async function readSome(
  store: Pick<VersionStore, 'feed'>,
  from: number,
  limit: number,
): Promise<readonly Version[]> {
  const versions: Version[] = [];
  try {
    for await (const version of store.feed(from)) {
      versions.push(version);
      if (versions.length === limit) break;
    }
  } catch (thrown) {
    if (!(thrown instanceof BzzzError) || thrown.code === 'DISK_FAILED') throw thrown;
  }
  return versions;
}

/** Whether an error indicates corrupt rows, as opposed to a failed disk. */
export const isDamage = (thrown: unknown): boolean =>
  thrown instanceof BzzzError && ['BAD_MESSAGE', 'STORE_CORRUPT'].includes(thrown.code);

interface Begun {
  readonly end: number;
  readonly sums: Map<string, Sum>;
  readonly used: Map<PeerId, number>;
  readonly total: Total;
}

async function begin(kv: KeyValue): Promise<Begun> {
  const sums = new Map<string, Sum>();
  for await (const [key, row] of kv.entries('s/')) sums.set(key.slice(2), decodeSum(row));
  const used = await readUsed(kv, 'u/');
  const end = [...sums.values()].reduce((sum, { count }) => sum + count, 0);
  return { end, sums, used, total: readTotal(await kv.get(TOTAL_KEY)) };
}

/**
 * The error for a version that is indexed but missing.
 * @param which its id or feed offset.
 */
export const missing = (which: VersionId | number): BzzzError =>
  new BzzzError('STORE_CORRUPT', `a stored file version is gone from the data directory: ${which}`);

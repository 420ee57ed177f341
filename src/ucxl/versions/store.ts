/**
 * The versions of all addresses of a cluster, as this host has them on its disk. Versions that
 * arrive while others are being written wait, and are then written together.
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
  /** A namespace that nothing else uses. */
  readonly kv: KeyValue;
  readonly clusterId: ClusterId;
  readonly random: Random;
  readonly mayWrite: Rows['mayWrite'];
  /** Number of members of the cluster. */
  readonly memberCount: () => number;
  /** Resolves in the next turn of the event loop. */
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
/** What its rows take on the disk beside the record itself, as measured. */
const ROW_OVERHEAD = 400;
/** Versions in one batch, so that nobody waits long for a first answer. */
const GROUP = 1_024;
/** Versions that are looked at before everything else on this host has its turn. */
const PER_TURN = 32;
/** New versions that stay in memory, as the next ones are often built on them. */
const RECENT = 1_024;

/** Every version record of the cluster that this host knows. */
export class VersionStore {
  readonly #deps: VersionStoreDeps;
  readonly #runs: readonly Run[];
  #end: number;
  #sums: Map<string, Sum>;
  /** Bytes by author. */
  #used: Map<PeerId, number>;
  #total: Total;
  #recent = new BoundedMap<VersionId, Version>(RECENT);
  readonly #listeners = new Set<(version: Version, n: number) => void>();
  #waiting: Waiting[] = [];
  #isWriting = false;
  /** Versions whose rows cannot be read any more, until another host sends them again. */
  readonly #damaged = new Set<VersionId>();
  /** After a failed write, whose versions may be on the disk all the same. */
  #isUncertain = false;

  private constructor(deps: VersionStoreDeps, runs: readonly Run[], begun: Begun) {
    this.#deps = deps;
    this.#runs = runs;
    this.#end = begun.end;
    this.#sums = begun.sums;
    this.#used = begun.used;
    this.#total = begun.total;
  }

  /** @throws DISK_FAILED; BAD_MESSAGE for damaged rows. */
  static async open(deps: VersionStoreDeps): Promise<VersionStore> {
    const { kv, random } = deps;
    const begun = await begin(kv);
    const row = await kv.get(RUNS_KEY);
    const run = { life: toHex(random.bytes(16)), from: begun.end };
    const runs = withRun(row === undefined ? [] : decodeRuns(row), run);
    // Before anybody hears the new name.
    await kv.put(RUNS_KEY, encodeRuns(runs), { sync: true });
    return new VersionStore(deps, runs, begun);
  }

  /** Name of the feed in this run. */
  get life(): string {
    return this.#runs.at(-1)?.life ?? '';
  }

  /** Where someone goes on in the feed; see `placeIn`. */
  placeOf(cursor: Cursor): number | undefined {
    return placeIn(this.#runs, this.#end, cursor);
  }

  /** Number of versions; the next one gets it as its place in the feed. */
  get end(): number {
    return this.#end;
  }

  get sums(): Sums {
    return this.#sums;
  }

  get hash(): Uint8Array {
    return hashOfSums(this.#sums);
  }

  /** Numbers of addresses, and of those that have a conflict. */
  get total(): Total {
    return this.#total;
  }

  get room(): RoomUse {
    return roomUse(this.#used, this.#deps.maxBytes ?? LIMITS.versionStoreBytes);
  }

  /** Why `author` can write no more here, if that is so. */
  full(author: PeerId): BzzzError | undefined {
    return refusalFor(author, 'own', this.#used, this.#limits);
  }

  get #limits(): RecordLimits {
    const { maxBytes = LIMITS.versionStoreBytes, memberCount } = this.#deps;
    return { maxBytes, members: memberCount() };
  }

  /** Whether the author of a version is known to this host, and may write at its address. */
  isAuthorized({ author, at }: Version): boolean {
    const address = readAddress(at);
    return address !== undefined && this.#deps.mayWrite(author, address) === true;
  }

  /** Called for each version that is added, in the order of the feed, once it is on the disk. */
  onAdded(listener: (version: Version, n: number) => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /**
   * Adds versions, parents before children.
   * @throws DISK_FAILED: none of them was added.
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

  /** Counts what is on the disk. @throws DISK_FAILED while nothing can be written there. */
  async #beginAgain(): Promise<void> {
    // A database that failed opens again with the next write, and only then shows what it has.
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

  /** One damaged version must not keep away what others build on it, and all that comes with it. */
  async #parent(id: VersionId, rows: Pick<KeyValue, 'get'>): Promise<Version | undefined> {
    try {
      return await this.#version(id, rows);
    } catch (thrown) {
      if (!isDamage(thrown)) throw thrown;
      this.#damaged.add(id);
      return undefined;
    }
  }

  /** Undefined if this host does not have it. @throws DISK_FAILED. */
  version(id: VersionId): Promise<Version | undefined> {
    return this.#version(id, this.#deps.kv);
  }

  /** The signed record alone, as others get it. @throws as `version`. */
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

  /** The version that arrived as number n. @throws STORE_CORRUPT if it is not there. */
  at(n: number): Promise<Version> {
    return this.#arrived(n, this.#deps.kv);
  }

  /** Versions in the order of their arrival. @param from the first one's place in the feed. */
  async *feed(from: number): AsyncGenerator<Version> {
    for await (const arrived of this.#arrivals(from)) {
      yield readStoredVersion(this.#deps.clusterId, arrived);
    }
  }

  /** As `feed`, their ids only. */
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

  /** The newest version of an address. */
  async head(address: Address): Promise<Head | undefined> {
    const row = await this.#deps.kv.get(rowKeys.place(address));
    return row === undefined ? undefined : readHead(row);
  }

  /**
   * Newest versions of many addresses, in the order of project, task, agent, role and path: the key
   * of each row, which is decoded only if it is asked for.
   * @param prefix as `rowKeys.place` begins. @param from the key to begin at.
   */
  async *places(
    prefix: string,
    from = prefix,
  ): AsyncGenerator<readonly [key: string, head: () => Head]> {
    for await (const [key, row] of this.#deps.kv.entries(prefix, from)) {
      yield [key, () => readHead(row)];
    }
  }

  /** Open versions of an address, the highest first. The newest counts as open in any case. */
  async *open(at: string): AsyncGenerator<Version> {
    const head = await this.head(parseSeries(at));
    const newest = head === undefined ? undefined : await this.version(head.id);
    if (newest === undefined) return;
    yield newest;
    for await (const version of this.#listed(rowKeys.openOf(seriesId(at)))) {
      if (version.id !== newest.id) yield version;
    }
  }

  /** The highest open versions of an address. */
  async newest(at: string, limit: number): Promise<readonly Version[]> {
    const newest: Version[] = [];
    for await (const version of this.open(at)) {
      newest.push(version);
      if (newest.length === limit) break;
    }
    return newest;
  }

  /** All versions of an address with that number. */
  async *withNumber(at: string, seq: number): AsyncGenerator<Version> {
    yield* this.#listed(rowKeys.ofSeq(seriesId(at), seq));
  }

  /** Of the versions of an address with that number, the one that came here first. */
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
   * The version that a client's request made. Request ids are public, so other members can reuse
   * them. The closest match counts: same address and content, then same address, then any. Of equal
   * matches it is the highest, as hosts that were out of touch may have made one each.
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

  /** Ids of versions with that first byte, given in hex. */
  async *idsBeginning(byte: string): AsyncGenerator<VersionId> {
    const prefix = rowKeys.id(byte);
    for await (const [key] of this.#deps.kv.entries(prefix)) yield key.slice(2) as VersionId;
  }

  /** How far this host followed a peer. */
  async followed(peer: PeerId): Promise<Cursor | undefined> {
    const row = await this.#deps.kv.get(rowKeys.followed(peer));
    return row === undefined ? undefined : decode('cursor', cursorRow, row, 128);
  }

  /** The last feed checkpoint that a peer signed. */
  checkpointOf(peer: PeerId): Promise<Uint8Array | undefined> {
    return this.#deps.kv.get(rowKeys.checkpoint(peer));
  }

  async follow(peer: PeerId, cursor: Cursor, checkpoint?: Uint8Array): Promise<void> {
    const ops: KeyValueOp[] = [{ type: 'put', key: rowKeys.followed(peer), value: encode(cursor) }];
    if (checkpoint !== undefined)
      ops.push({ type: 'put', key: rowKeys.checkpoint(peer), value: checkpoint });
    await this.#deps.kv.batch(ops);
  }

  /** Records that a peer proved a rollback of the run `life`. @returns false if it did so before. */
  async noteRollback(peer: PeerId, life: string): Promise<boolean> {
    const { kv } = this.#deps;
    const key = rowKeys.rollback(peer, life);
    if ((await kv.get(key)) !== undefined) return false;
    await kv.put(key, new Uint8Array());
    return true;
  }
}

/** Writes a damaged version anew, at its old place. */
async function mend(version: Version, draft: WriteBatch): Promise<void> {
  const row = await draft.get(rowKeys.id(version.id));
  if (row !== undefined) draft.put(rowKeys.feed(readNumber(row)), encodeArrived(version));
}

/**
 * Versions from a place in the feed on, as far as they can be read. None if the first one is
 * damaged: it names nothing, and whoever reads goes on behind it.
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

/** Whether rows are there and make no sense. */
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

/** @param which the id of a version, or its place in the feed. */
export const missing = (which: VersionId | number): BzzzError =>
  new BzzzError('STORE_CORRUPT', `a stored file version is gone from the data directory: ${which}`);

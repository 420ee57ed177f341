/**
 * Garbage collection of old version contents, if the operator has configured it. Version records
 * are never deleted. A content is pruned when every version that references it, at any address:
 *
 * - is not among the newest `versions` of its address,
 * - has a child (a version without children is a *head*), and
 * - is older than `ageMs`. Authors share a limited storage capacity. While an author uses more than
 *   its fair share, age is ignored, and that author's oldest contents are pruned first.
 *
 * Each condition stays true once it holds. The first two can become true only when a version
 * arrives, drops out of the newest versions, or gets a child. Each of these events makes the
 * version's content a candidate for pruning. Candidates are sorted by time, and are checked once
 * they are old enough.
 *
 * Below, a pin is a content's CID, and an offset is a position in the feed, the log of versions in
 * arrival order.
 *
 * | key | value |
 * | --- | --- |
 * | `n/<pin>/<offset>` | the time of a version that references the content |
 * | `x/<time>/<pin>` | a candidate for pruning; the value is the author |
 * | `x` | the first offset not yet scanned, and the `versions` setting used so far |
 * @module
 */

import { z } from 'zod';
import type { PeerId, VersionId } from '../../../base/brands.ts';
import { utf8Bytes } from '../../../base/bytes.ts';
import { decode, encode, field } from '../../../base/codec.ts';
import { errorText, toBzzzError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import type { Env, KeyValue, KeyValueOp } from '../../../base/ports.ts';
import { Task } from '../../../base/task.ts';
import { parseSeries } from '../../parse.ts';
import type { ContentStore } from '../store/content-store.ts';
import { padded, readNumber } from '../store/rows.ts';
import { readBatch, type VersionStore } from '../store/store.ts';
import type { Version } from '../store/version.ts';
import type { WantList } from '../store/want-list.ts';

export interface RetentionRule {
  /** How many of the newest versions of each address keep their contents. Undefined keeps all. */
  readonly versions: number | undefined;
  /** Versions younger than this also keep their contents. */
  readonly ageMs: number;
}

/**
 * Large contents, which are split into blocks. Only the host that uploaded such a content may unpin
 * it, which lets all hosts delete its blocks.
 */
interface LargeContents {
  /** The pins of the large contents that this host uploaded. */
  readonly own: () => ReadonlySet<string>;
  readonly unpin: (pin: string) => Promise<unknown>;
  /**
   * Whether an upload is in progress. Its pin is not known until it ends, so it could be an upload
   * of the very content that is about to be unpinned.
   */
  readonly isStoring: () => boolean;
}

export interface RetentionDeps extends Pick<Env, 'clock' | 'log'> {
  /** Shared with the version store. */
  readonly kv: KeyValue;
  readonly store: Pick<
    VersionStore,
    'at' | 'end' | 'feed' | 'latest' | 'onAdded' | 'heads' | 'version' | 'withNumber'
  >;
  readonly contents: ContentStore;
  /** Called on each run, so that changed settings apply. */
  readonly rule: () => RetentionRule;
  readonly wantList: Pick<WantList, 'scan'>;
  readonly large: LargeContents;
}

const INTERVAL_MS = 600_000;
const FIRST_RUN_MS = 60_000;
/** Versions or contents per batch. */
const BATCH_SIZE = 256;

const rowSchema = z.strictObject({ next: field.uint, versions: field.uint });
const keys = {
  references: (pin: string) => `n/${pin}/`,
  candidate: (timeMs: number, pin: string) => `x/${padded(timeMs)}/${pin}`,
  cursor: 'x',
} as const;
const offsetInKey = (key: string): number => Number(key.slice(key.lastIndexOf('/') + 1));
const pinInKey = (key: string): string => key.slice(key.lastIndexOf('/') + 1);

/** Defines which versions are too young to be pruned. */
interface AgeLimit {
  /** Versions from this time on are too young. */
  readonly fromMs: number;
  /** Authors whose versions are pruned regardless of age. */
  readonly except: ReadonlySet<PeerId>;
}

/** Prunes contents periodically between `start` and `stop`. */
export class VersionRetention {
  readonly #deps: RetentionDeps;
  readonly #task: Task;
  #run: Promise<void> | undefined;
  #isStopped = false;
  /** Pins referenced by versions that arrived during the current batch. */
  #referenced = new Set<string>();

  constructor(deps: RetentionDeps) {
    this.#deps = deps;
    this.#task = new Task(deps.clock, async ({ sleep }) => {
      for (let ms = FIRST_RUN_MS; await sleep(ms); ms = INTERVAL_MS) {
        await this.run().catch((thrown: unknown) => {
          deps.log.warn({ error: errorText(thrown) }, 'failed to prune old content');
        });
      }
    });
  }

  start(): void {
    this.#deps.store.onAdded(({ pin }) => {
      if (this.#run !== undefined && pin !== null) this.#referenced.add(pin);
    });
    this.#task.start();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.allSettled([this.#task.stop(), this.#run]);
  }

  /**
   * Prunes everything that is eligible now.
   * @throws DISK_FAILED.
   */
  run(): Promise<void> {
    this.#run ??= this.#work().finally(() => {
      this.#run = undefined;
    });
    return this.#run;
  }

  async #work(): Promise<void> {
    const { versions } = this.#deps.rule();
    if (versions === undefined) return;
    let after: string | undefined = '';
    while (!this.#isStopped && after !== undefined) {
      // The scans below see all versions stored so far. This set records the pins of any that
      // arrive later.
      this.#referenced = new Set();
      await this.#deps.wantList.scan();
      await this.#scanNewVersions(versions);
      after = await this.#pruneBatch(versions, after);
    }
  }

  async #scanNewVersions(versions: number): Promise<void> {
    const { kv, store } = this.#deps;
    const row = await kv.get(keys.cursor);
    const cursor = row && decode('retention cursor', rowSchema, row, 64);
    const isSame = cursor?.versions === versions && cursor.next <= store.end;
    // The index was built for another `versions` setting or a longer feed, so rebuild it.
    if (!isSame) for (const prefix of ['x/', 'n/']) await this.#clear(prefix);
    let next = isSame ? cursor.next : 0;
    while (next < store.end && !this.#isStopped) {
      const batch = await readBatch(store, next, BATCH_SIZE);
      const ops = await this.#indexOps(batch, next, versions);
      next += Math.max(1, batch.length);
      ops.push({ type: 'put', key: keys.cursor, value: encode({ next, versions }) });
      await kv.batch(ops);
    }
  }

  async #clear(prefix: string): Promise<void> {
    const { kv } = this.#deps;
    const ops: KeyValueOp[] = [];
    for await (const [key] of kv.entries(prefix)) {
      ops.push({ type: 'del', key });
      if (ops.length === BATCH_SIZE) await kv.batch(ops.splice(0));
    }
    await kv.batch(ops);
  }

  async #indexOps(batch: readonly Version[], first: number, keep: number): Promise<KeyValueOp[]> {
    const { store, clock } = this.#deps;
    const now = clock.wallMs();
    const known = new Map<VersionId, Version>(batch.map((version) => [version.id, version]));
    const latestSeqs = new Map<string, number>();
    const ops: KeyValueOp[] = [];
    // Clamp the time, or an author whose clock is ahead could keep a content forever.
    const timeOf = ({ timeMs }: Version): number => Math.min(timeMs, now);
    const addCandidate = (version: Version): void => {
      if (version.pin === null) return;
      const key = keys.candidate(timeOf(version), version.pin);
      ops.push({ type: 'put', key, value: utf8Bytes(version.author) });
    };
    for (const [i, version] of batch.entries()) {
      const { at, seq, pin, parents } = version;
      if (pin !== null) {
        const key = `${keys.references(pin)}${padded(first + i)}`;
        ops.push({ type: 'put', key, value: encode(timeOf(version)) });
      }
      const newest = latestSeqs.get(at) ?? (await store.latest(parseSeries(at)))?.seq ?? seq;
      latestSeqs.set(at, newest);
      if (seq > keep) for await (const old of store.withNumber(at, seq - keep)) addCandidate(old);
      if (seq <= newest - keep) addCandidate(version);
      // Add parents that are no longer among the newest versions. A sole parent has the number `seq
      // - 1`, so it can be checked without loading it. The parents of a merge can be much older.
      if (parents.length === 1 && seq - 1 > newest - keep) continue;
      for (const id of parents) {
        const parent = known.get(id) ?? (await store.version(id));
        if (parent !== undefined && parent.seq <= newest - keep) addCandidate(parent);
      }
    }
    return ops;
  }

  /**
   * Returns the keys of the next batch of candidates, following `after`, that may be old enough.
   */
  async #candidates({ fromMs, except }: AgeLimit, after: string): Promise<readonly string[]> {
    const young = keys.candidate(Math.max(0, fromMs), '');
    const candidates: string[] = [];
    for await (const [key, row] of this.#deps.kv.entries('x/', after === '' ? 'x/' : after)) {
      if (key === after) continue;
      if (key >= young) {
        if (except.size === 0) break;
        if (!except.has(Buffer.from(row).toString() as PeerId)) continue;
      }
      candidates.push(key);
      if (candidates.length === BATCH_SIZE) break;
    }
    return candidates;
  }

  /**
   * Prunes one batch.
   * @returns the key to continue after, or undefined to end the run.
   */
  async #pruneBatch(keep: number, after: string): Promise<string | undefined> {
    const { kv, contents, clock, rule, large } = this.#deps;
    const age = { fromMs: clock.wallMs() - rule().ageMs, except: contents.authorsToEvict };
    const candidates = await this.#candidates(age, after);
    if (candidates.length === 0) return undefined;
    const ops: KeyValueOp[] = candidates.map((key) => ({ type: 'del', key }));
    const own = large.own();
    const tombstones = new Map<string, number>();
    for (const pin of new Set(candidates.map(pinInKey))) {
      const checked = await this.#checkReferences(pin, keep, age);
      ops.push(...checked.ops);
      const { last } = checked;
      if (last === undefined) continue;
      const isPrunable = own.has(pin) ? await contents.isForVersions(pin) : !last.isLarge;
      if (isPrunable) tombstones.set(pin, last.n);
    }
    const toUnpin = [...tombstones.keys()].filter((pin) => own.has(pin));
    // An upload may be storing one of these contents again, so leave the batch for the next run.
    if (toUnpin.length > 0 && large.isStoring()) return undefined;
    await contents.drop([...tombstones.keys()], tombstones, (pin) => this.#referenced.has(pin));
    for (const pin of toUnpin) {
      // An upload of the same bytes may have started in the meantime.
      if (large.isStoring()) return undefined;
      if (!this.#referenced.has(pin)) await large.unpin(pin);
    }
    await kv.batch(ops);
    return candidates.at(-1);
  }

  /**
   * Checks the versions that reference a content, and stops at the first version that still needs
   * it.
   * @returns the index updates and, if the content may be pruned, the last referencing version.
   */
  async #checkReferences(pin: string, keep: number, { fromMs, except }: AgeLimit) {
    const { kv, store } = this.#deps;
    const ops: KeyValueOp[] = [];
    let last: { readonly n: number; readonly isLarge: boolean } | undefined;
    for await (const [key, row] of kv.entries(keys.references(pin))) {
      const n = offsetInKey(key);
      const timeMs = readNumber(row);
      const version = await store.at(n).catch((thrown: unknown) => {
        if (toBzzzError(thrown).code === 'DISK_FAILED') throw thrown;
        // A corrupt version does not prevent pruning.
        return undefined;
      });
      if (version === undefined) continue;
      const isYoung = timeMs >= fromMs && !except.has(version.author);
      if (isYoung)
        ops.push({
          type: 'put',
          key: keys.candidate(timeMs, pin),
          value: utf8Bytes(version.author),
        });
      if (isYoung || !(await this.#isOld(version, keep))) return { ops, last: undefined };
      ops.push({ type: 'del', key });
      last = { n, isLarge: version.size > LIMITS.contentBytes };
    }
    return { ops, last };
  }

  async #isOld({ at, seq, id }: Version, keep: number): Promise<boolean> {
    const { store } = this.#deps;
    const latest = await store.latest(parseSeries(at));
    if (latest === undefined || seq > latest.seq - keep) return false;
    // With a single head, that head is the latest version, so this older version is not a head.
    if (latest.open === 1) return true;
    for await (const open of store.heads(at)) if (open.id === id) return false;
    return true;
  }
}

/**
 * Garbage collection of old version contents, if the operator has configured it. Version records
 * are never deleted. A content is pruned when every version that references it, at any address:
 *
 * - is not among the newest `versions` of its address,
 * - is not a head, which means that it has a child, and
 * - is older than `ageMs`. Age is ignored while the author exceeds its fair share of the quota; the
 *   oldest contents are then pruned first.
 *
 * Each condition stays true once it holds. A version therefore needs checking only when it arrives,
 * when it drops out of the newest ones, and when it gets a child. Below, a pin is a content's CID,
 * and an offset is a position in the feed, the log of versions in arrival order.
 *
 * | key | value |
 * | --- | --- |
 * | `n/<pin>/<offset>` | the time of a version that references the content |
 * | `x/<time>/<pin>` | a candidate for pruning; the value is the author, if known |
 * | `x` | the first offset not yet scanned, and the `versions` setting used so far |
 * @module
 */
import { z } from 'zod';
import type { PeerId, VersionId } from '../../base/brands.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { errorText, toBzzzError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Cancel, Clock, KeyValue, KeyValueOp, Logger } from '../../base/ports.ts';
import { parseSeries } from '../parse.ts';
import type { Contents } from './contents.ts';
import type { Owed } from './owed.ts';
import { padded, readNumber } from './rows.ts';
import { readSome, type VersionStore } from './store.ts';
import type { Version } from './version.ts';

export interface KeepRule {
  /** How many of the newest versions of each address keep their contents. Undefined keeps all. */
  readonly versions: number | undefined;
  /** Versions younger than this also keep their contents. */
  readonly ageMs: number;
}

/** Large contents, which are stored as blocks. Only the host that stored one may unpin it. */
interface LargeContents {
  /** The pins of the contents that this host stored. */
  readonly own: () => ReadonlySet<string>;
  readonly giveUp: (pin: string) => Promise<unknown>;
  /** Whether an upload is in progress. Its pin is not known yet, so it could be any of them. */
  readonly isStoring: () => boolean;
}

export interface RetentionDeps {
  /** Shared with the version store. */
  readonly kv: KeyValue;
  readonly store: Pick<
    VersionStore,
    'at' | 'end' | 'feed' | 'head' | 'onAdded' | 'open' | 'version' | 'withNumber'
  >;
  readonly contents: Contents;
  readonly clock: Clock;
  readonly log: Logger;
  /** Called on each run, so that changed settings apply. */
  readonly rule: () => KeepRule;
  readonly owed: Pick<Owed, 'look'>;
  readonly large: LargeContents;
}

const EVERY_MS = 600_000;
const SOON_MS = 60_000;
/** Versions or contents per batch. */
const GROUP = 256;

const rowSchema = z.strictObject({ next: field.uint, versions: field.uint });
const keys = {
  namedBy: (pin: string) => `n/${pin}/`,
  due: (timeMs: number, pin: string) => `x/${padded(timeMs)}/${pin}`,
  place: 'x',
} as const;
const placeIn = (key: string): number => Number(key.slice(key.lastIndexOf('/') + 1));
const pinIn = (key: string): string => key.slice(key.lastIndexOf('/') + 1);

/** Defines which versions are too young to be pruned. */
interface AgeLimit {
  /** Versions from this time on are too young. */
  readonly fromMs: number;
  /** Authors whose versions are pruned regardless of age. */
  readonly except: ReadonlySet<PeerId>;
}

/** Prunes contents periodically between `start` and `stop`. */
export class Retention {
  readonly #deps: RetentionDeps;
  #run: Promise<void> | undefined;
  #next: Cancel | undefined;
  #isStopped = false;
  /** Pins referenced by versions that arrived during the current batch. */
  #named = new Set<string>();

  constructor(deps: RetentionDeps) {
    this.#deps = deps;
  }

  start(): void {
    const { store, clock, log } = this.#deps;
    store.onAdded(({ pin }) => {
      if (this.#run !== undefined && pin !== null) this.#named.add(pin);
    });
    const after = (ms: number): Cancel =>
      clock.after(ms, () => {
        this.run()
          .catch((thrown: unknown) => log.warn({ error: errorText(thrown) }, 'old contents stay'))
          .finally(() => {
            if (!this.#isStopped) this.#next = after(EVERY_MS);
          });
      });
    this.#next = after(SOON_MS);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#next?.();
    await this.#run?.catch(() => {
      // The run has already logged the error.
    });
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
      // Versions that arrive from now on go into this set, and the scans below cover the rest.
      this.#named = new Set();
      await this.#deps.owed.look();
      await this.#lookAtNew(versions);
      after = await this.#dropSome(versions, after);
    }
  }

  async #lookAtNew(versions: number): Promise<void> {
    const { kv, store } = this.#deps;
    const row = await kv.get(keys.place);
    const place = row && decode('place of retention', rowSchema, row, 64);
    const isSame = place?.versions === versions && place.next <= store.end;
    // The index was built for another `versions` setting or a longer feed, so rebuild it.
    if (!isSame) for (const prefix of ['x/', 'n/']) await this.#clear(prefix);
    let next = isSame ? place.next : 0;
    while (next < store.end && !this.#isStopped) {
      const group = await readSome(store, next, GROUP);
      const ops = await this.#rowsOf(group, next, versions);
      next += Math.max(1, group.length);
      ops.push({ type: 'put', key: keys.place, value: encode({ next, versions }) });
      await kv.batch(ops);
    }
  }

  async #clear(prefix: string): Promise<void> {
    const { kv } = this.#deps;
    const ops: KeyValueOp[] = [];
    for await (const [key] of kv.entries(prefix)) {
      ops.push({ type: 'del', key });
      if (ops.length === GROUP) await kv.batch(ops.splice(0));
    }
    await kv.batch(ops);
  }

  async #rowsOf(group: readonly Version[], first: number, keep: number): Promise<KeyValueOp[]> {
    const { store, clock } = this.#deps;
    const now = clock.wallMs();
    const known = new Map<VersionId, Version>(group.map((version) => [version.id, version]));
    const heads = new Map<string, number>();
    const ops: KeyValueOp[] = [];
    // Clamp the time, or an author whose clock is ahead could keep a content forever.
    const timeOf = ({ timeMs }: Version): number => Math.min(timeMs, now);
    const lookLater = (version: Version): void => {
      if (version.pin === null) return;
      const key = keys.due(timeOf(version), version.pin);
      ops.push({ type: 'put', key, value: utf8Bytes(version.author) });
    };
    for (const [i, version] of group.entries()) {
      const { at, seq, pin, parents } = version;
      if (pin !== null) {
        const key = `${keys.namedBy(pin)}${padded(first + i)}`;
        ops.push({ type: 'put', key, value: encode(timeOf(version)) });
      }
      const newest = heads.get(at) ?? (await store.head(parseSeries(at)))?.seq ?? seq;
      heads.set(at, newest);
      if (seq > keep) for await (const old of store.withNumber(at, seq - keep)) lookLater(old);
      if (seq <= newest - keep) lookLater(version);
      // A single parent has the previous sequence number, but a merged one can be much older.
      if (parents.length === 1 && seq - 1 > newest - keep) continue;
      for (const id of parents) {
        const parent = known.get(id) ?? (await store.version(id));
        if (parent !== undefined && parent.seq <= newest - keep) lookLater(parent);
      }
    }
    return ops;
  }

  /**
   * Returns the keys of the next batch of candidates, following `after`, that may be old enough.
   */
  async #due({ fromMs, except }: AgeLimit, after: string): Promise<readonly string[]> {
    const young = keys.due(Math.max(0, fromMs), '');
    const due: string[] = [];
    for await (const [key, row] of this.#deps.kv.entries('x/', after === '' ? 'x/' : after)) {
      if (key === after) continue;
      if (key >= young) {
        if (except.size === 0) break;
        // Rows written by earlier releases have no author.
        if (row.length > 0 && !except.has(Buffer.from(row).toString() as PeerId)) continue;
      }
      due.push(key);
      if (due.length === GROUP) break;
    }
    return due;
  }

  /**
   * Prunes one batch.
   * @returns the key to continue after, or undefined to end the run.
   */
  async #dropSome(keep: number, after: string): Promise<string | undefined> {
    const { kv, contents, clock, rule, large } = this.#deps;
    const age = { fromMs: clock.wallMs() - rule().ageMs, except: contents.authorsToEvict };
    const due = await this.#due(age, after);
    if (due.length === 0) return undefined;
    const ops: KeyValueOp[] = due.map((key) => ({ type: 'del', key }));
    const own = large.own();
    const gone = new Map<string, number>();
    for (const pin of new Set(due.map(pinIn))) {
      const looked = await this.#look(pin, keep, age);
      ops.push(...looked.ops);
      const { last } = looked;
      if (last === undefined) continue;
      const mayGo = own.has(pin) ? await contents.isForVersions(pin) : !last.isLarge;
      if (mayGo) gone.set(pin, last.n);
    }
    const ownGone = [...gone.keys()].filter((pin) => own.has(pin));
    // The whole batch is retried in the next run.
    if (ownGone.length > 0 && large.isStoring()) return undefined;
    await contents.drop([...gone.keys()], gone, (pin) => this.#named.has(pin));
    for (const pin of ownGone) {
      // An upload of the same bytes may have started in the meantime.
      if (large.isStoring()) return undefined;
      if (!this.#named.has(pin)) await large.giveUp(pin);
    }
    await kv.batch(ops);
    return due.at(-1);
  }

  /**
   * Checks the versions that reference a content, and stops at the first one that must keep it.
   * @returns the index updates and, if the content may be pruned, the last referencing version.
   */
  async #look(pin: string, keep: number, { fromMs, except }: AgeLimit) {
    const { kv, store } = this.#deps;
    const ops: KeyValueOp[] = [];
    let last: { readonly n: number; readonly isLarge: boolean } | undefined;
    for await (const [key, row] of kv.entries(keys.namedBy(pin))) {
      const n = placeIn(key);
      const timeMs = readNumber(row);
      const version = await store.at(n).catch((thrown: unknown) => {
        if (toBzzzError(thrown).code === 'DISK_FAILED') throw thrown;
        // A corrupt version does not keep its content.
        return undefined;
      });
      if (version === undefined) continue;
      const isYoung = timeMs >= fromMs && !except.has(version.author);
      if (isYoung)
        ops.push({ type: 'put', key: keys.due(timeMs, pin), value: utf8Bytes(version.author) });
      if (isYoung || !(await this.#isOld(version, keep))) return { ops, last: undefined };
      ops.push({ type: 'del', key });
      last = { n, isLarge: version.size > LIMITS.contentBytes };
    }
    return { ops, last };
  }

  async #isOld({ at, seq, id }: Version, keep: number): Promise<boolean> {
    const { store } = this.#deps;
    const head = await store.head(parseSeries(at));
    if (head === undefined || seq > head.seq - keep) return false;
    // The only head is the latest version, and this version is older.
    if (head.open === 1) return true;
    for await (const open of store.open(at)) if (open.id === id) return false;
    return true;
  }
}

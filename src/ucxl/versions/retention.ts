/**
 * Drops contents of old versions, where the operator wants that. A content may go when each version
 * that names it, at whatever address,
 *
 * - is not among the newest ones of its address, of which so many stay,
 * - is not open: another version was built on it,
 * - is old enough. Age does not count while its author has too much of the room (room.ts); the
 *   oldest go first then.
 *
 * All of this stays true once it is. So a version is looked at when it arrives, when it leaves the
 * newest ones, and when another one is built on it; not in between.
 *
 * | key | value |
 * | --- | --- |
 * | `n/<pin>/<place>` | time of a version in the feed that names the content |
 * | `x/<time>/<pin>` | when to look whether the content may go; the author, if it is known |
 * | `x` | place of the first version that was not looked at, and for how many newest ones |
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
  /** Newest versions of each address whose contents stay. Undefined: all contents stay. */
  readonly versions: number | undefined;
  /** Contents of younger versions stay as well. */
  readonly ageMs: number;
}

/** Contents in pieces, which only the host that stored them gives up. */
interface LargeContents {
  /** Pins of those that this host has stored. */
  readonly own: () => ReadonlySet<string>;
  readonly giveUp: (pin: string) => Promise<unknown>;
  /** Whether one is being stored here now, which may be any of them. */
  readonly isStoring: () => boolean;
}

export interface RetentionDeps {
  /** Shared with the versions. */
  readonly kv: KeyValue;
  readonly store: Pick<
    VersionStore,
    'at' | 'end' | 'feed' | 'head' | 'onAdded' | 'open' | 'version' | 'withNumber'
  >;
  readonly contents: Contents;
  readonly clock: Clock;
  readonly log: Logger;
  /** Read at each run. */
  readonly rule: () => KeepRule;
  readonly owed: Pick<Owed, 'look'>;
  readonly large: LargeContents;
}

const EVERY_MS = 600_000;
const SOON_MS = 60_000;
/** Versions, or contents, that are looked at together. */
const GROUP = 256;

const rowSchema = z.strictObject({ next: field.uint, versions: field.uint });
const keys = {
  namedBy: (pin: string) => `n/${pin}/`,
  due: (timeMs: number, pin: string) => `x/${padded(timeMs)}/${pin}`,
  place: 'x',
} as const;
const placeIn = (key: string): number => Number(key.slice(key.lastIndexOf('/') + 1));
const pinIn = (key: string): string => key.slice(key.lastIndexOf('/') + 1);

/** Which versions are too young to lose their contents. */
interface AgeLimit {
  /** Versions from this time on are young. */
  readonly fromMs: number;
  /** Authors whose versions never are. */
  readonly except: ReadonlySet<PeerId>;
}

/** Works in the background from `start` to `stop`. */
export class Retention {
  readonly #deps: RetentionDeps;
  #run: Promise<void> | undefined;
  #next: Cancel | undefined;
  #isStopped = false;
  /** Pins that versions named since the present group of contents was begun. */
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
      // The run has logged it.
    });
  }

  /** Drops what may go now. @throws DISK_FAILED. */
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
      // Versions that come from now on are in this set, and all others are looked at before.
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
    // The rows say what may go with another number of newest versions.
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
    // A clock that is ahead would keep a content for ever.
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
      // The usual parent is the number before; a merged one may be far below.
      if (parents.length === 1 && seq - 1 > newest - keep) continue;
      for (const id of parents) {
        const parent = known.get(id) ?? (await store.version(id));
        if (parent !== undefined && parent.seq <= newest - keep) lookLater(parent);
      }
    }
    return ops;
  }

  /** The next group of `x/` rows after the key `after` whose contents may be old enough. */
  async #due({ fromMs, except }: AgeLimit, after: string): Promise<readonly string[]> {
    const young = keys.due(Math.max(0, fromMs), '');
    const due: string[] = [];
    for await (const [key, row] of this.#deps.kv.entries('x/', after === '' ? 'x/' : after)) {
      if (key === after) continue;
      if (key >= young) {
        if (except.size === 0) break;
        // Rows of earlier releases name no author.
        if (row.length > 0 && !except.has(Buffer.from(row).toString() as PeerId)) continue;
      }
      due.push(key);
      if (due.length === GROUP) break;
    }
    return due;
  }

  /** @returns the key after which the run continues; undefined if it is over. */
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
    // The whole group has its turn again in the next run.
    if (ownGone.length > 0 && large.isStoring()) return undefined;
    await contents.drop([...gone.keys()], gone, (pin) => this.#named.has(pin));
    for (const pin of ownGone) {
      // Somebody may have begun meanwhile to store the same bytes.
      if (large.isStoring()) return undefined;
      if (!this.#named.has(pin)) await large.giveUp(pin);
    }
    await kv.batch(ops);
    return due.at(-1);
  }

  /**
   * Looks at the versions that name a content, until one of them keeps it.
   * @returns the last one if none does, and the changes of rows.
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
        // A damaged version keeps nothing.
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
    // The newest is always open.
    if (head.open === 1) return true;
    for await (const open of store.open(at)) if (open.id === id) return false;
    return true;
  }
}

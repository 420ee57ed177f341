/**
 * A local secondary index of the links between decision records, which are JSON documents that
 * state a decision and link to related ones. The index covers the latest version of each address.
 * It is updated lazily, at query time, from the feed (this host's log of versions). Writes
 * therefore cost nothing extra, and a query's cost depends on the writes since the last query.
 * If those outnumber the addresses, it reads the latest version of each live address instead.
 *
 * | key | value |
 * | --- | --- |
 * | `d/<address>` | a decision's version, summary and outgoing links |
 * | `b/<series id>/<address>` | backlinks: the links from `<address>` to the series |
 * | `m/<address>` | empty; the content of the latest version has not arrived |
 * | `at` | the cursor in the feed |
 *
 * A *series* is an address without a version selector, and the series id is its hash.
 * @module
 */
import { z } from 'zod';
import type { VersionId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyValue, KeyValueOp } from '../../base/ports.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { WriteBatch } from '../../base/write-batch.ts';
import { type ConcreteAddress, format, series, seriesId } from '../address.ts';
import { expandSelf, selfAgent } from '../agents.ts';
import { parseConcrete, parseSeries } from '../parse.ts';
import type { LatestEntry } from '../versions/store/address-index.ts';
import { readBatch, type VersionStore } from '../versions/store/store.ts';
import { readDecision } from './decision.ts';
import { DECISION_TYPE, LINK_TYPES, type LinkType } from './names.ts';

export interface LinkIndexDeps {
  /** A dedicated database namespace. */
  readonly kv: KeyValue;
  readonly store: Pick<
    VersionStore,
    'incarnation' | 'offsetOf' | 'end' | 'total' | 'records' | 'latest' | 'scanAddresses'
  >;
  /** Reads the content whose hash the address gives. Returns undefined if it is unavailable. */
  readonly content: (
    address: ConcreteAddress,
    where: 'here' | 'anywhere',
  ) => Promise<Uint8Array | undefined>;
  readonly nextTurn: () => Promise<void>;
}

export interface Link {
  /** The far end of the link, as seen by the query, without a version selector. */
  readonly address: string;
  /** The address of the decision that contains the link. */
  readonly from: string;
  /** The target as the decision gives it, which may select a version. */
  readonly to: string;
  readonly type: LinkType;
}

/** The fields of a decision that listings show. */
export interface DecisionSummary {
  readonly id: string;
  readonly kind: string;
  readonly status: string;
}

/** The target's series, the link type, and the full target if it differs from the series. */
const linkRow = z.tuple([z.string(), z.enum(LINK_TYPES), z.string().nullable()]);
type LinkRow = z.output<typeof linkRow>;
const linkRows = z.array(linkRow);
const rowSchema = z.strictObject({
  version: field.hash<VersionId>(),
  id: z.string(),
  kind: z.string(),
  status: z.string(),
  links: linkRows,
});
type Row = Readonly<z.output<typeof rowSchema>>;

/**
 * A row can be larger than its document, because the alias `self` in a link is replaced by the
 * author's longer name.
 */
const ROW_BYTES = 4 * LIMITS.contentBytes;
const cursorRow = z.tuple([z.string(), field.uint]);
const CURSOR_KEY = 'at';
const EMPTY = new Uint8Array();
const keys = {
  decision: (at: string) => `d/${at}`,
  linksTo: (at: string) => `b/${seriesId(at)}/`,
  missing: (at: string) => `m/${at}`,
} as const;

/** Versions read, or rows deleted, per batch. */
const BATCH_SIZE = 256;
/** Missing contents fetched in parallel, and the number of such batches per query. */
const FETCH_BATCH_SIZE = 64;
const MAX_FETCH_BATCHES = 16;

export class LinkIndex {
  readonly #deps: LinkIndexDeps;
  readonly #queue = new SerialQueue();
  /**
   * The last address whose content was requested. Missing contents are tried in round-robin order.
   */
  #lastRequested = '';

  constructor(deps: LinkIndexDeps) {
    this.#deps = deps;
  }

  /**
   * Indexes everything written since the last update.
   * @returns whether some contents are missing, in which case links may be missing too.
   * @throws DISK_FAILED.
   */
  update(): Promise<boolean> {
    return this.#queue.run(async () => {
      await this.#readFeed();
      return this.#fetchMissing();
    });
  }

  /**
   * Deletes the rows of the decisions that match, and of superseded ones, which the store may have
   * dropped so that they cannot match. The next update indexes their addresses again.
   * @throws DISK_FAILED.
   */
  forget(matches: (version: { at: string; id: VersionId }) => Promise<boolean>): Promise<void> {
    const { kv, store } = this.#deps;
    const prefix = keys.decision('');
    return this.#queue.run(async () => {
      for await (const [key, value] of kv.entries(prefix)) {
        const at = key.slice(prefix.length);
        const { version, links } = decode('decision index row', rowSchema, value, ROW_BYTES);
        const isLatest = (await store.latest(parseSeries(at)))?.id === version;
        if (isLatest && !(await matches({ at, id: version }))) continue;
        const batch = new WriteBatch(kv);
        batch.del(key);
        for (const [to] of links) batch.del(keys.linksTo(to) + at);
        batch.put(keys.missing(at), EMPTY);
        await kv.batch(batch.ops);
      }
    });
  }

  /** Returns undefined if the address holds no decision. */
  async summary(at: string): Promise<DecisionSummary | undefined> {
    return this.#row(this.#deps.kv, at);
  }

  /** Yields the outgoing links of a decision, in document order. */
  async *linksFrom(at: string): AsyncGenerator<Link> {
    const row = await this.#row(this.#deps.kv, at);
    for (const [address, type, to] of row?.links ?? []) {
      yield { address, from: at, to: to ?? address, type };
    }
  }

  /** Yields the incoming links of an address or of any of its versions. */
  async *linksTo(at: string): AsyncGenerator<Link> {
    const prefix = keys.linksTo(at);
    let last = prefix;
    let hasMore = true;
    while (hasMore) {
      // Read in batches, so that a slow consumer never holds a database iterator open.
      const page: (readonly [string, Uint8Array])[] = [];
      for await (const entry of this.#deps.kv.entries(prefix, last)) {
        if (entry[0] !== last && page.push(entry) === BATCH_SIZE) break;
      }
      for (const [key, row] of page) {
        const from = key.slice(prefix.length);
        const links = decode('link index row', linkRows, row, ROW_BYTES);
        for (const [to, type, text] of links) yield { address: from, from, to: text ?? to, type };
        last = key;
      }
      hasMore = page.length === BATCH_SIZE;
    }
  }

  async #row(rows: Pick<KeyValue, 'get'>, at: string): Promise<Row | undefined> {
    const row = await rows.get(keys.decision(at));
    return row === undefined ? undefined : decode('decision index row', rowSchema, row, ROW_BYTES);
  }

  async #readFeed(): Promise<void> {
    const { kv, store, nextTurn } = this.#deps;
    let n = await this.#resumeOffset();
    if (store.end - n > store.total.addresses + BATCH_SIZE) n = await this.#readAddresses();
    while (n < store.end) {
      const { entries, next } = await readBatch(store, n, BATCH_SIZE);
      const page = entries.map(([version]) => version);
      n = next;
      const batch = new WriteBatch(kv);
      for (const at of new Set(page.map((version) => version.at))) {
        const hasDecision = page.some((one) => one.at === at && one.type === DECISION_TYPE);
        if (hasDecision || (await batch.get(keys.decision(at))) !== undefined) {
          await this.#refresh(batch, at, 'here');
        }
      }
      batch.put(CURSOR_KEY, encode([store.incarnation, n]));
      await kv.batch(batch.ops);
      await nextTurn();
    }
  }

  /**
   * Re-indexes every decision, whatever the length of the histories.
   * @returns the feed offset up to which the index is complete.
   */
  async #readAddresses(): Promise<number> {
    const { kv, store, nextTurn } = this.#deps;
    const { end } = store;
    let batch = new WriteBatch(kv);
    let scanned = 0;
    const visit = async (at: string | undefined): Promise<void> => {
      if (at !== undefined) await this.#refresh(batch, at, 'here');
      if (++scanned % BATCH_SIZE > 0) return;
      await kv.batch(batch.ops);
      batch = new WriteBatch(kv);
      await nextTurn();
    };
    const prefix = keys.decision('');
    for await (const [key] of kv.entries(prefix)) await visit(key.slice(prefix.length));
    for await (const [, read] of store.scanAddresses('a/')) {
      const { at, type } = read();
      await visit(type === DECISION_TYPE ? at : undefined);
    }
    batch.put(CURSOR_KEY, encode([store.incarnation, end]));
    await kv.batch(batch.ops);
    return end;
  }

  /**
   * Returns the feed offset to resume from. Clears the index if the feed was reset or rolled back.
   */
  async #resumeOffset(): Promise<number> {
    const { kv, store } = this.#deps;
    const row = await kv.get(CURSOR_KEY);
    if (row === undefined) return 0;
    const [incarnation, n] = decode('link index cursor', cursorRow, row, 128);
    if (store.offsetOf({ life: incarnation, n }) === n) return n;
    const old: KeyValueOp[] = [];
    for await (const [key] of kv.entries()) {
      old.push({ type: 'del', key });
      if (old.length === BATCH_SIZE) await kv.batch(old.splice(0));
    }
    await kv.batch(old);
    return 0;
  }

  /**
   * Re-indexes one address.
   * @returns false if the content of its latest version is missing.
   */
  async #refresh(batch: WriteBatch, at: string, where: 'here' | 'anywhere'): Promise<boolean> {
    const latest = await this.#deps.store.latest(parseSeries(at));
    const before = await this.#row(batch, at);
    if (latest === undefined || latest.id === before?.version) return true;
    const bytes = isDecision(latest) ? await this.#contentOf(latest, where) : undefined;
    if (bytes === undefined && isDecision(latest)) {
      batch.put(keys.missing(at), EMPTY);
      return false;
    }
    batch.del(keys.missing(at));
    for (const [to] of before?.links ?? []) batch.del(keys.linksTo(to) + at);
    const row = bytes === undefined ? undefined : rowOf(latest, bytes);
    if (row === undefined) batch.del(keys.decision(at));
    else batch.put(keys.decision(at), encode(row));
    for (const [to, links] of Map.groupBy(row?.links ?? [], ([address]) => address)) {
      batch.put(keys.linksTo(to) + at, encode(links));
    }
    return true;
  }

  #contentOf(
    { at, pin }: LatestEntry,
    where: 'here' | 'anywhere',
  ): Promise<Uint8Array | undefined> {
    const temporal = { form: 'pin', cid: pin ?? '' } as const;
    const address = { ...parseSeries(at), form: 'concrete', temporal, query: {}, fragment: '' };
    return this.#deps.content(address as ConcreteAddress, where);
  }

  /** @returns whether some contents are still missing. */
  async #fetchMissing(): Promise<boolean> {
    const { kv } = this.#deps;
    for (let round = 0; ; round++) {
      const missing = await this.#nextMissing();
      if (missing.length === 0) return false;
      if (round === MAX_FETCH_BATCHES) return true;
      const found = await Promise.all(
        missing.map(async (at) => {
          const batch = new WriteBatch(kv);
          const isFound = await this.#refresh(batch, at, 'anywhere');
          if (isFound) await kv.batch(batch.ops);
          return isFound;
        }),
      );
      if (!found.includes(true)) return true;
    }
  }

  async #nextMissing(): Promise<readonly string[]> {
    const prefix = keys.missing('');
    const next: string[] = [];
    for (const from of new Set([this.#lastRequested, ''])) {
      for await (const [key] of this.#deps.kv.entries(prefix, prefix + from)) {
        const at = key.slice(prefix.length);
        if (at === this.#lastRequested && from !== '') continue;
        if (next.push(at) === FETCH_BATCH_SIZE) break;
      }
      if (next.length > 0) break;
    }
    this.#lastRequested = next.at(-1) ?? '';
    return next;
  }
}

const isDecision = ({ pin, type, size }: LatestEntry): boolean =>
  pin !== null && type === DECISION_TYPE && size <= LIMITS.contentBytes;

/** Returns undefined if the content is not a valid decision. */
function rowOf({ id: version, author }: LatestEntry, bytes: Uint8Array): Row | undefined {
  const decision = readDecision(bytes);
  if (decision === undefined) return undefined;
  const { id, kind, status, links } = decision;
  const own = selfAgent(author);
  const found = links.flatMap(({ to, type }): LinkRow[] => {
    try {
      const target = expandSelf(parseConcrete(to), own);
      const [at, text] = [series(target), format({ ...target, fragment: '' })];
      return [[at, type, text === at ? null : text]];
    } catch {
      // With `self` expanded, the address is too long to exist, so drop the link.
      return [];
    }
  });
  return { version, id, kind, status, links: found };
}

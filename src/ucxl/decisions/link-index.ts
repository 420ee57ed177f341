/**
 * Which decision links to which, on the disk of this host. It is made from the newest version of
 * each address, and brought up to date when somebody asks. So writes cost nothing more, and a
 * question costs as much as was written since the last one.
 *
 * | key | value |
 * | --- | --- |
 * | `d/<address>` | a decision: its version, its words for lists, and its links |
 * | `b/<series id>/<address>` | the links that the decision at the address has to that series |
 * | `m/<address>` | nothing; the content of its newest version is still missing here |
 * | `at` | how far the feed of versions was read |
 * @module
 */
import { z } from 'zod';
import type { VersionId } from '../../base/brands.ts';
import { decode, encode, field } from '../../base/codec.ts';
import { KeyQueue } from '../../base/key-queue.ts';
import { LIMITS } from '../../base/limits.ts';
import type { KeyValue, KeyValueOp } from '../../base/ports.ts';
import { WriteBatch } from '../../base/write-batch.ts';
import { type ConcreteAddress, format, series, seriesId } from '../address.ts';
import { expandSelf, selfAgent } from '../agents.ts';
import { parseConcrete, parseSeries } from '../parse.ts';
import type { Head } from '../versions/admission.ts';
import { readSome, type VersionStore } from '../versions/store.ts';
import { readDecision } from './decision.ts';
import { DECISION_TYPE, LINK_TYPES, type LinkType } from './names.ts';

export interface LinkIndexDeps {
  /** A namespace that nothing else uses. */
  readonly kv: KeyValue;
  readonly store: Pick<VersionStore, 'life' | 'placeOf' | 'end' | 'feed' | 'head'>;
  /** The bytes at an address with a pin. Undefined if they are not to be had. */
  readonly content: (
    address: ConcreteAddress,
    where: 'here' | 'anywhere',
  ) => Promise<Uint8Array | undefined>;
  readonly nextTurn: () => Promise<void>;
}

export interface Link {
  /** The end that was asked for, as a series. */
  readonly address: string;
  /** The decision that has it. */
  readonly from: string;
  /** As the decision says, so it may name a version. */
  readonly to: string;
  readonly type: LinkType;
}

/** What lists show of a decision. */
export interface DecisionWords {
  readonly id: string;
  readonly kind: string;
  readonly status: string;
}

/** The series that a link leads to, its type, and what the decision says if that is more. */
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

/** The agent `self` in a link takes more room here than in its document. */
const ROW_BYTES = 4 * LIMITS.contentBytes;
const cursorRow = z.tuple([z.string(), field.uint]);
const CURSOR_KEY = 'at';
const NOTHING = new Uint8Array();
const keys = {
  decision: (at: string) => `d/${at}`,
  linksTo: (at: string) => `b/${seriesId(at)}/`,
  missing: (at: string) => `m/${at}`,
} as const;

/** Versions that are read in one go, and rows that are deleted in one. */
const BLOCK = 256;
/** Missing contents that are fetched at once, and how often one question does that. */
const FETCHED = 64;
const ROUNDS = 16;

/** The links between the newest decisions. */
export class LinkIndex {
  readonly #deps: LinkIndexDeps;
  readonly #turns = new KeyQueue();
  /** The last address whose content was looked for, so that each has its turn. */
  #looked = '';

  constructor(deps: LinkIndexDeps) {
    this.#deps = deps;
  }

  /**
   * Takes in what was written since the last time.
   * @returns whether contents are missing, so that links may be too. @throws DISK_FAILED.
   */
  update(): Promise<boolean> {
    return this.#turns.run('', async () => {
      await this.#readFeed();
      return this.#fetchMissing();
    });
  }

  /** Undefined where no decision stands. */
  async words(at: string): Promise<DecisionWords | undefined> {
    return this.#row(this.#deps.kv, at);
  }

  /** The links that the decision at an address has, in its own order. */
  async *linksFrom(at: string): AsyncGenerator<Link> {
    const row = await this.#row(this.#deps.kv, at);
    for (const [address, type, to] of row?.links ?? []) {
      yield { address, from: at, to: to ?? address, type };
    }
  }

  /** The links that lead to an address, or to a version there. */
  async *linksTo(at: string): AsyncGenerator<Link> {
    const prefix = keys.linksTo(at);
    let last = prefix;
    let isMore = true;
    while (isMore) {
      // Read block by block, so that a slow reader keeps no walk over the disk open.
      const block: (readonly [string, Uint8Array])[] = [];
      for await (const entry of this.#deps.kv.entries(prefix, last)) {
        if (entry[0] !== last && block.push(entry) === BLOCK) break;
      }
      for (const [key, row] of block) {
        const from = key.slice(prefix.length);
        const links = decode('links to an address', linkRows, row, ROW_BYTES);
        for (const [to, type, text] of links) yield { address: from, from, to: text ?? to, type };
        last = key;
      }
      isMore = block.length === BLOCK;
    }
  }

  async #row(rows: Pick<KeyValue, 'get'>, at: string): Promise<Row | undefined> {
    const row = await rows.get(keys.decision(at));
    return row === undefined ? undefined : decode('row of a decision', rowSchema, row, ROW_BYTES);
  }

  async #readFeed(): Promise<void> {
    const { kv, store, nextTurn } = this.#deps;
    for (let n = await this.#begin(); n < store.end; ) {
      const block = await readSome(store, n, BLOCK);
      n += Math.max(1, block.length);
      const draft = new WriteBatch(kv);
      for (const at of new Set(block.map((version) => version.at))) {
        const isOne = block.some((one) => one.at === at && one.type === DECISION_TYPE);
        if (isOne || (await draft.get(keys.decision(at))) !== undefined) {
          await this.#refresh(draft, at, 'here');
        }
      }
      draft.put(CURSOR_KEY, encode([store.life, n]));
      await kv.batch(draft.ops);
      await nextTurn();
    }
  }

  /** Where the feed goes on. Begins anew when the versions did, or their disk went back. */
  async #begin(): Promise<number> {
    const { kv, store } = this.#deps;
    const row = await kv.get(CURSOR_KEY);
    if (row === undefined) return 0;
    const [life, n] = decode('how far links were read', cursorRow, row, 128);
    if (store.placeOf({ life, n }) === n) return n;
    const old: KeyValueOp[] = [];
    for await (const [key] of kv.entries()) {
      old.push({ type: 'del', key });
      if (old.length === BLOCK) await kv.batch(old.splice(0));
    }
    await kv.batch(old);
    return 0;
  }

  /** @returns whether it has the newest version now. */
  async #refresh(draft: WriteBatch, at: string, where: 'here' | 'anywhere'): Promise<boolean> {
    const head = await this.#deps.store.head(parseSeries(at));
    const before = await this.#row(draft, at);
    if (head === undefined || head.id === before?.version) return true;
    const bytes = isDecision(head) ? await this.#contentOf(head, where) : undefined;
    if (bytes === undefined && isDecision(head)) {
      draft.put(keys.missing(at), NOTHING);
      return false;
    }
    draft.del(keys.missing(at));
    for (const [to] of before?.links ?? []) draft.del(keys.linksTo(to) + at);
    const row = bytes === undefined ? undefined : rowOf(head, bytes);
    if (row === undefined) draft.del(keys.decision(at));
    else draft.put(keys.decision(at), encode(row));
    for (const [to, links] of Map.groupBy(row?.links ?? [], ([address]) => address)) {
      draft.put(keys.linksTo(to) + at, encode(links));
    }
    return true;
  }

  #contentOf({ at, pin }: Head, where: 'here' | 'anywhere'): Promise<Uint8Array | undefined> {
    const temporal = { form: 'pin', cid: pin ?? '' } as const;
    const address = { ...parseSeries(at), form: 'concrete', temporal, query: {}, fragment: '' };
    return this.#deps.content(address as ConcreteAddress, where);
  }

  /** @returns whether some are missing all the same. */
  async #fetchMissing(): Promise<boolean> {
    const { kv } = this.#deps;
    for (let round = 0; ; round++) {
      const missing = await this.#nextMissing();
      if (missing.length === 0) return false;
      if (round === ROUNDS) return true;
      const found = await Promise.all(
        missing.map(async (at) => {
          const draft = new WriteBatch(kv);
          const isFound = await this.#refresh(draft, at, 'anywhere');
          if (isFound) await kv.batch(draft.ops);
          return isFound;
        }),
      );
      if (!found.includes(true)) return true;
    }
  }

  async #nextMissing(): Promise<readonly string[]> {
    const prefix = keys.missing('');
    const next: string[] = [];
    for (const from of new Set([this.#looked, ''])) {
      for await (const [key] of this.#deps.kv.entries(prefix, prefix + from)) {
        const at = key.slice(prefix.length);
        if (at === this.#looked && from !== '') continue;
        if (next.push(at) === FETCHED) break;
      }
      if (next.length > 0) break;
    }
    this.#looked = next.at(-1) ?? '';
    return next;
  }
}

const isDecision = ({ pin, type, size }: Head): boolean =>
  pin !== null && type === DECISION_TYPE && size <= LIMITS.contentBytes;

/** Undefined for what another host wrote under this type, and is no decision. */
function rowOf({ id: version, author }: Head, bytes: Uint8Array): Row | undefined {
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
      // With the name of its author in it the address is too long for anything to stand there.
      return [];
    }
  });
  return { version, id, kind, status, links: found };
}

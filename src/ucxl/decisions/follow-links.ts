/**
 * Paginated breadth-first search over the links between decision records, which are JSON documents
 * that state a decision and link to related ones by address. Each address is visited once, so
 * cycles terminate.
 *
 * After each page the search state is kept for a minute, so that the request for the next page can
 * resume it. A request that comes later, or to another host, repeats the search up to its page.
 * @module
 */

import { BoundedMap } from '../../base/bounded-map.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Clock } from '../../base/ports.ts';
import type { Address } from '../address.ts';
import { parseSeries } from '../parse.ts';
import { matchesPattern } from '../pattern.ts';
import type { DecisionSummary, Link, LinkIndex } from './link-index.ts';
import type { LinkType } from './names.ts';

export interface LinkQuery {
  /** Follow incoming links instead of outgoing ones. @default false */
  readonly back?: boolean;
  /** Follow only links of this type. */
  readonly type?: LinkType;
  /** The maximum number of hops. @default 1 */
  readonly depth?: number;
  /** The `next` value of the previous page. */
  readonly after?: string;
  /** Visit only the addresses that match one of these patterns. Null matches all. */
  readonly within?: readonly (Address | null)[] | undefined;
}

interface Reached extends Link {
  /** The number of hops from the start. */
  readonly depth: number;
}

/** An address, with the link by which it was first reached. */
interface Linked extends Reached {
  /** The summary of the decision at this address, or undefined if there is no decision. */
  readonly words: DecisionSummary | undefined;
}

export interface LinkedPage {
  readonly found: readonly Linked[];
  /** The cursor for the next page, or undefined at the end. */
  readonly next: string | undefined;
}

export type Links = Pick<LinkIndex, 'summary' | 'linksFrom' | 'linksTo'>;

/** Maximum addresses per page. */
const PAGE_SIZE = 1_000;
/** Maximum addresses per search, which bounds the set of visited addresses. */
const MAX_VISITED = 100_000;
/** How many paused searches are kept, and for how long. */
const MAX_PAUSED = 4;
const PAUSED_MS = 60_000;

/** Runs link queries one page at a time. */
export class LinkWalks {
  readonly #links: Links;
  readonly #clock: Pick<Clock, 'after'>;
  /** Paused searches, keyed by the query for their next page. */
  readonly #paused = new BoundedMap<string, AsyncGenerator<Reached, void>>(MAX_PAUSED);

  constructor(links: Links, clock: Pick<Clock, 'after'>) {
    this.#links = links;
    this.#clock = clock;
  }

  /**
   * Returns one page of the addresses that are linked with `start`.
   * @throws CONFLICT if the links changed and `after` is no longer reachable; TOO_LARGE beyond
   * 100,000 addresses; DISK_FAILED.
   */
  async find(start: string, query: LinkQuery = {}): Promise<LinkedPage> {
    const walk = this.#resume(start, query) ?? (await this.#begin(start, query));
    const found: Linked[] = [];
    while (found.length < PAGE_SIZE) {
      const { value, done } = await walk.next();
      if (done === true) return { found, next: undefined };
      found.push({ ...value, words: await this.#links.summary(value.address) });
    }
    const next = found.at(-1)?.address;
    this.#pause(keyOf(start, { ...query, ...(next === undefined ? {} : { after: next }) }), walk);
    return { found, next };
  }

  async #begin(start: string, query: LinkQuery): Promise<AsyncGenerator<Reached, void>> {
    const { after } = query;
    const walk = follow(this.#links, start, query);
    if (after === undefined) return walk;
    for (;;) {
      const { value, done } = await walk.next();
      if (done !== true && value.address === after) return walk;
      if (done === true) break;
    }
    throw new BzzzError('CONFLICT', `cannot resume the listing: ${after} is no longer linked`, {
      why: 'decision records changed after the previous page was returned',
      hint: 'repeat the request without `after`',
    });
  }

  #resume(start: string, query: LinkQuery): AsyncGenerator<Reached, void> | undefined {
    const key = keyOf(start, query);
    const walk = this.#paused.get(key);
    this.#paused.delete(key);
    return walk;
  }

  #pause(key: string, walk: AsyncGenerator<Reached, void>): void {
    this.#paused.set(key, walk);
    this.#clock.after(PAUSED_MS, () => {
      if (this.#paused.get(key) === walk) this.#paused.delete(key);
    });
  }
}

const keyOf = (start: string, { back, type, depth, after, within }: LinkQuery): string =>
  JSON.stringify([start, back, type, depth, after, within]);

async function* follow(
  links: Links,
  start: string,
  { back = false, type: wanted, depth: maxDepth = 1, within = [null] }: LinkQuery,
): AsyncGenerator<Reached, void> {
  const seen = new Set([start]);
  // This array is the queue: the loop also visits the entries that it appends.
  const reached = [{ at: start, depth: 0 }];
  for (const { at, depth } of reached) {
    if (depth === maxDepth) return;
    for await (const link of back ? links.linksTo(at) : links.linksFrom(at)) {
      const { address, type } = link;
      if (seen.has(address) || (wanted !== undefined && type !== wanted)) continue;
      if (!within.some((one) => !one || matchesPattern(one, parseSeries(address)))) continue;
      if (seen.size > MAX_VISITED) throw tooMany(start);
      seen.add(address);
      reached.push({ at: address, depth: depth + 1 });
      yield { ...link, depth: depth + 1 };
    }
  }
}

const tooMany = (start: string): BzzzError =>
  new BzzzError('TOO_LARGE', `more than ${MAX_VISITED} addresses are linked to ${start}`, {
    hint: 'reduce the depth, or specify a single link type',
  });

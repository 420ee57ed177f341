/**
 * Searches the inventory on all hosts. Signed certificates replicate, but only a certificate's
 * signers know for certain who requested it, and only they have it if its signature was withheld.
 * @module
 */
import { loginNameOf } from '../../access/types.ts';
import type { PeerId } from '../../base/brands.ts';
import { compareText } from '../../base/bytes.ts';
import { encode } from '../../base/codec.ts';
import { BzzzError } from '../../base/errors.ts';
import type { CaState } from '../state/ca-state.ts';
import { blockingQuorum } from '../state/revocations.ts';
import type { Entry } from '../types.ts';
import { type Filter, PAGE } from './messages.ts';
import type { CaDeps } from './ports.ts';
import type { Replication } from './replication.ts';

/** Bounds the memory that one peer's responses take. */
const PEER_BYTES = 8 * 1_048_576;

export interface Search {
  readonly filter: Filter;
  /** The id after which to continue, or an empty string. */
  readonly after: string;
  readonly limit: number;
}

interface Found extends Entry {
  /**
   * A peer reported the entry, but this host or another peer describes its serial differently. One
   * of the hosts involved is faulty, so do not revoke it without asking.
   */
  readonly isDisputed: boolean;
}

export interface SearchResult {
  /** Ascending by id. */
  readonly entries: readonly Found[];
  /** The `after` of the next page, if there is one. */
  readonly next: string | undefined;
  /** The holders that did not respond. */
  readonly silent: readonly PeerId[];
  /** Whether the holders that responded include a signer of every certificate. */
  readonly isComplete: boolean;
}

function matches(entry: Entry, filter: Filter): boolean {
  const { user, serial, expiresAfter = -1, expiresBefore = Infinity } = filter;
  const name = filter.name?.toLowerCase();
  return (
    entry.until > expiresAfter &&
    entry.until <= expiresBefore &&
    (serial === undefined || entry.serial === serial) &&
    (user === undefined || loginNameOf(entry.by) === user) &&
    (name === undefined || entry.names.some((one) => one.toLowerCase() === name))
  );
}

const factsOf = ({ id, subject, names, role, from, until }: Entry): string =>
  JSON.stringify([id, subject, names, role, from, until]);

const select = <T extends Entry>(entries: readonly T[], filter: Filter, after: string): T[] =>
  entries
    .filter((entry) => entry.id > after && matches(entry, filter))
    .sort((a, b) => compareText(a.id, b.id));

/** Serves a peer one page of the matches that replication cannot give it. */
export function searchPage(
  { inventory }: CaState,
  filter: Filter,
  after: string,
): readonly Entry[] {
  const own = inventory.entries().filter(({ isSigned }) => !isSigned || filter.user !== undefined);
  const page: Entry[] = [];
  let [bytes, items] = [0, 0];
  for (const entry of select(own, filter, after)) {
    page.push(entry);
    bytes += encode(entry).length;
    items += entry.names.length;
    if (page.length === PAGE.items || bytes > PAGE.bytes || items > 16 * PAGE.items) break;
  }
  return page;
}

async function searchPeer(
  replication: Replication,
  peer: PeerId,
  search: Search,
): Promise<Entry[]> {
  const { filter, limit } = search;
  const found: Entry[] = [];
  for (let bytes = 0; found.length <= limit;) {
    const after = found.at(-1)?.id ?? search.after;
    const { entries = [] } = await replication.call(peer, { op: 'search', filter, after });
    if (entries.length === 0) break;
    found.push(...entries);
    bytes += encode(entries).length;
    if (bytes > PEER_BYTES) throw new BzzzError('TOO_LARGE', 'the search result is too large');
  }
  // This comes last, so that it includes certificates that were signed during the search.
  // A concurrent revocation can fail one attempt.
  await replication.pull(peer).catch(() => replication.pull(peer));
  return found;
}

export async function searchCluster(
  state: CaState,
  replication: Replication,
  { self, peers }: Pick<CaDeps, 'self' | 'peers'>,
  search: Search,
): Promise<SearchResult> {
  const { key, inventory, format } = state;
  const { filter, after, limit } = search;
  const silentIn = (responses: ReadonlyMap<PeerId, unknown>): PeerId[] =>
    key.parties.map(({ peerId }) => peerId).filter((peer) => peer !== self && !responses.has(peer));
  const responses = await replication.askAll(
    (peer) => searchPeer(replication, peer, search),
    (all) => silentIn(all).length === 0,
  );
  const found = new Map<string, Found>();
  for (const entry of select(inventory.entries(), filter, after).slice(0, limit + 1))
    found.set(`${entry.id} ${entry.serial}`, { ...entry, isDisputed: false });
  const reported = select([...responses.values()].flat(), filter, after);
  for (const [serial, reports] of Map.groupBy(reported, (entry) => entry.serial)) {
    if (!format.isSerial(serial)) continue;
    const isDisputed =
      state.isRootSerial(serial) ||
      inventory.bySerial(serial).length > 0 ||
      new Set(reports.map(factsOf)).size > 1;
    // A faulty peer must not hide an entry by reporting its id with another serial or an early expiry.
    for (const entry of reports.sort((a, b) => b.until - a.until)) {
      const name = `${entry.id} ${serial}`;
      if (!found.has(name)) found.set(name, { ...entry, isSigned: false, isDisputed });
    }
  }
  const all = select([...found.values()], filter, after);
  const next = all.length > limit ? all[limit - 1]?.id : undefined;
  const silent = silentIn(responses);
  // A faulty signer can omit its own rows and make its cosigner's search fail, so discount one holder.
  const isDisrupted = peers().some((peer) => silent.includes(peer));
  return {
    entries: all.filter(({ id }) => next === undefined || id <= next),
    next,
    silent,
    isComplete: key.parties.length - silent.length >= blockingQuorum(key) + Number(isDisrupted),
  };
}

/**
 * The server side of version sync: handlers for the `versions/*` requests of peers.
 * @module
 */

import type { PeerId, VersionId } from '../../base/brands.ts';
import type { Topic } from '../../base/budgets.ts';
import { equalBytes, toHex } from '../../base/bytes.ts';
import { errorText, isBadMessage } from '../../base/errors.ts';
import type { Direct, Logger } from '../../base/ports.ts';
import type { Contents } from './contents.ts';
import type { FeedCheckpoints } from './feed-checkpoints.ts';
import { closed } from './partner.ts';
import { isDamage, type VersionStore } from './store.ts';
import {
  ANSWER_BYTES,
  type Claimed,
  type ClaimWish,
  decodeClaim,
  decodeFollow,
  decodeListWish,
  decodeNews,
  decodeWants,
  encodeClaimed,
  encodeFeed,
  encodeGiven,
  encodeListed,
  encodeTaken,
  type Feed,
  type Follow,
  type Given,
  IDS,
  type Listed,
  type ListWish,
  type News,
  SHOWN,
  type Taken,
  TOPICS,
  WANTS,
  type Wants,
} from './wire.ts';

export interface ServingDeps {
  readonly store: VersionStore;
  readonly contents: Contents;
  readonly direct: Pick<Direct, 'handle'>;
  /** False while replication is turned off. Requests then fail immediately. */
  readonly isOpen: () => boolean;
  /** Ingests versions that a peer pushed. */
  readonly take: (from: PeerId, news: News) => Promise<readonly Taken[]>;
  /** Votes on a reservation for a conditional write. */
  readonly claim: (from: PeerId, wish: ClaimWish) => Promise<Claimed>;
  readonly log: Logger;
  readonly checkpoints: FeedCheckpoints;
  /** Called when a peer proves that this host's disk was rolled back. */
  readonly wentBack: () => void;
}

/** Registers the handlers. Call it once, before the first connection. */
export function serveVersions({ direct, isOpen, take, claim, ...deps }: ServingDeps): void {
  const answer = (topic: Topic, work: (from: PeerId, body: Uint8Array) => Promise<Uint8Array>) =>
    direct.handle(topic, async (from, body) => {
      if (!isOpen()) throw closed();
      return work(from, body);
    });
  answer(TOPICS.news, async (from, body) => encodeTaken(await take(from, decodeNews(body))));
  answer(TOPICS.follow, async (by, body) =>
    encodeFeed(await feedFor(deps, by, decodeFollow(body))),
  );
  answer(TOPICS.ids, async (_, body) => encodeListed(await listFor(deps, decodeListWish(body))));
  answer(TOPICS.get, async (_, body) => encodeGiven(await giveTo(deps, decodeWants(body))));
  answer(TOPICS.claim, async (by, body) => encodeClaimed(await claim(by, decodeClaim(body))));
}

type Held = Pick<ServingDeps, 'store' | 'contents' | 'log' | 'checkpoints' | 'wentBack'>;

/**
 * Returns a page of this host's feed, its log of version ids. If the requester's cursor is in a
 * part that was rolled back, the page starts where the two histories diverge.
 */
async function feedFor(held: Held, peer: PeerId, follow: Follow): Promise<Feed> {
  const { store, checkpoints } = held;
  const { life, from, hash } = follow;
  const begin = (life === null ? undefined : store.placeOf({ life, n: from })) ?? 0;
  if (begin < from && (await provesRollback(held, peer, follow))) held.wentBack();
  const end = { life: store.life, n: store.end };
  const signed = follow.checkpoint === undefined ? {} : { checkpoint: checkpoints.sign(end) };
  const own = { life: end.life, from: begin, end: end.n, hash: store.hash, ...signed };
  if (equalBytes(hash, own.hash)) return { ...own, ids: [] };
  return { ...own, ids: await store.ids(begin, IDS) };
}

/**
 * An invalid checkpoint does not fail the request, because the peer needs the response to replace
 * it.
 */
async function provesRollback(
  { checkpoints, log }: Held,
  peer: PeerId,
  { checkpoint }: Follow,
): Promise<boolean> {
  if (checkpoint === undefined || checkpoint.length === 0) return false;
  try {
    return await checkpoints.provesRollback(peer, checkpoint);
  } catch (thrown) {
    if (!isBadMessage(thrown)) throw thrown;
    log.debug({ peer, error: errorText(thrown) }, 'ignoring an invalid feed checkpoint');
    return false;
  }
}

async function listFor({ store }: Held, { bytes, after, at }: ListWish): Promise<Listed> {
  if (at !== undefined) {
    const newest = await store.newest(at, SHOWN);
    return { sums: new Map(), ids: newest.map(({ id }) => id) };
  }
  if (bytes.length === 0) return { sums: store.sums, ids: [] };
  const last = after === null ? '' : toHex(after);
  const ids: VersionId[] = [];
  for (const byte of [...bytes].sort()) {
    if (byte < last.slice(0, 2)) continue;
    for await (const id of store.idsBeginning(byte)) {
      if (id <= last) continue;
      ids.push(id);
      if (ids.length === IDS) return { sums: new Map(), ids };
    }
  }
  return { sums: new Map(), ids };
}

async function giveTo(held: Held, { ids, pins, past = false }: Wants): Promise<Given> {
  const { contents } = held;
  const given = { done: 0, versions: [] as Uint8Array[], contents: [] as Uint8Array[] };
  const wishes = [
    ...ids.map((id) => () => envelopeOf(held, id)),
    ...pins.map((pin) => () => contents.get(pin)),
  ];
  let size = 0;
  for (const [i, wish] of wishes.entries()) {
    if (size > ANSWER_BYTES) break;
    const bytes = await wish();
    given.done++;
    if (bytes === undefined) continue;
    size += bytes.length;
    (i < ids.length ? given.versions : given.contents).push(bytes);
  }
  if (!past || given.done < ids.length) return given;
  // Add ancestors breadth-first, so that a long history takes few round trips.
  const versionOf = (id: VersionId) => readable(held, id, () => held.store.version(id));
  const seen = new Set(ids);
  const line = await Promise.all(ids.map(versionOf));
  for (const version of line) {
    for (const id of version?.parents ?? []) {
      if (given.versions.length === WANTS || size > ANSWER_BYTES) return given;
      if (seen.has(id)) continue;
      seen.add(id);
      const parent = await versionOf(id);
      if (parent === undefined) continue;
      line.push(parent);
      size += parent.envelope.length;
      given.versions.push(parent.envelope);
    }
  }
  return given;
}

/** Also returns undefined for a corrupt version, which the requester can get from another peer. */
const envelopeOf = (held: Held, id: VersionId): Promise<Uint8Array | undefined> =>
  readable(held, id, () => held.store.envelope(id));

async function readable<T>({ log }: Held, id: VersionId, read: () => Promise<T>) {
  try {
    return await read();
  } catch (thrown) {
    if (!isDamage(thrown)) throw thrown;
    log.debug({ id, error: errorText(thrown) }, 'a version on this host cannot be read');
    return undefined;
  }
}

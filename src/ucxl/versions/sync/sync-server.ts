/**
 * The server side of version sync: handlers for the `versions/*` requests of peers.
 * @module
 */

import type { PeerId, VersionId } from '../../../base/brands.ts';
import type { Topic } from '../../../base/budgets.ts';
import { equalBytes, toHex } from '../../../base/bytes.ts';
import { errorText, isBadMessage } from '../../../base/errors.ts';
import type { Direct, Logger } from '../../../base/ports.ts';
import type { MemberRules } from '../erase/member-rules.ts';
import type { ContentStore } from '../store/content-store.ts';
import { ifIntact, isCorruption } from '../store/rows.ts';
import type { VersionStore } from '../store/store.ts';
import type { Version } from '../store/version.ts';
import type { FeedCheckpoints } from './feed-checkpoints.ts';
import type { PageSizes } from './page-sizes.ts';
import { syncDisabled } from './sync-client.ts';
import {
  type AcceptAnswer,
  type AcceptRequest,
  decodeAcceptRequest,
  decodeFeedRequest,
  decodeGetRequest,
  decodeListRequest,
  decodePush,
  decodeReserveRequest,
  encodeAcceptResponse,
  encodeFeedPage,
  encodeGetResponse,
  encodeListResponse,
  encodePushResponse,
  encodeReserveResponse,
  type FeedPage,
  type FeedRequest,
  type GetRequest,
  type GetResponse,
  type Listing,
  type ListRequest,
  MAX_COPIES,
  MAX_HEADS,
  MAX_IDS,
  MAX_RESPONSE_BYTES,
  MAX_WANTS,
  type Push,
  type PushStatus,
  type ReserveAnswer,
  type ReserveRequest,
  TOPICS,
  type WithStatus,
} from './wire.ts';

export interface SyncServerDeps {
  readonly store: VersionStore;
  readonly contents: ContentStore;
  readonly direct: Pick<Direct, 'handle'>;
  /** False while replication is turned off. Requests then fail immediately. */
  readonly isEnabled: () => boolean;
  /** Ingests versions that a peer pushed. */
  readonly ingest: (from: PeerId, push: Push) => Promise<readonly PushStatus[]>;
  /**
   * Votes on a writer's request to reserve an address for a conditional (compare-and-swap) write.
   */
  readonly vote: (from: PeerId, load: ReserveRequest) => Promise<ReserveAnswer>;
  /** Votes on the version that such a writer then proposes. */
  readonly accept: (from: PeerId, request: AcceptRequest) => Promise<AcceptAnswer>;
  /** Adds this host's sync status to a response that counts toward a quorum. */
  readonly withStatus: <T extends object>(work: () => Promise<T>) => Promise<T & WithStatus>;
  readonly log: Logger;
  readonly pages: PageSizes;
  readonly checkpoints: FeedCheckpoints;
  readonly rules: Pick<MemberRules, 'own'>;
  /** Called when a peer proves that this host's disk was rolled back. */
  readonly onRollback: () => void;
}

/** The encoded size of a version id. */
const ID_BYTES = 34;

/** Registers the handlers. Call it once, before the first connection. */
export function serveVersions({ direct, isEnabled, ingest, vote, ...deps }: SyncServerDeps): void {
  const { withStatus } = deps;
  const handle = (topic: Topic, work: (from: PeerId, body: Uint8Array) => Promise<Uint8Array>) =>
    direct.handle(topic, async (from, body) => {
      if (!isEnabled()) throw syncDisabled();
      return work(from, body);
    });
  handle(TOPICS.push, async (from, body) =>
    encodePushResponse(
      await withStatus(async () => ({ taken: await ingest(from, decodePush(body)) })),
    ),
  );
  handle(TOPICS.feed, (by, body) =>
    deps.pages.next(by, async (maxBytes) =>
      encodeFeedPage(await handleFeed(deps, by, decodeFeedRequest(body), maxBytes)),
    ),
  );
  handle(TOPICS.ids, async (_, body) =>
    encodeListResponse(await withStatus(() => handleList(deps, decodeListRequest(body)))),
  );
  handle(TOPICS.get, (by, body) =>
    deps.pages.next(by, async (pageBytes) => {
      const request = decodeGetRequest(body);
      // A client is waiting for ancestors, so they take as few round trips as possible.
      const maxBytes = request.past ? MAX_RESPONSE_BYTES : pageBytes;
      return encodeGetResponse(await handleGet(deps, request, maxBytes));
    }),
  );
  handle(TOPICS.reserve, async (by, body) =>
    encodeReserveResponse(await withStatus(() => vote(by, decodeReserveRequest(body)))),
  );
  handle(TOPICS.accept, async (by, body) =>
    encodeAcceptResponse(await deps.accept(by, decodeAcceptRequest(body))),
  );
}

type HandlerDeps = Pick<
  SyncServerDeps,
  'store' | 'contents' | 'log' | 'checkpoints' | 'rules' | 'onRollback'
>;

/**
 * Returns a page of this host's feed, its log of version ids. If this host's disk was rolled back
 * and the requester's cursor is in the lost part of the feed, the page starts where the lost part
 * began.
 */
async function handleFeed(
  deps: HandlerDeps,
  peer: PeerId,
  request: FeedRequest,
  maxBytes: number,
): Promise<FeedPage> {
  const { store, checkpoints } = deps;
  const { life, from, hash } = request;
  const begin = (life === null ? undefined : store.offsetOf({ life, n: from })) ?? 0;
  if (begin < from && (await provesRollback(deps, peer, request))) deps.onRollback();
  const rule = await deps.rules.own();
  const end = { life: store.incarnation, n: store.end };
  const signed = request.checkpoint === undefined ? {} : { checkpoint: checkpoints.sign(end) };
  const own = { life: end.life, from: begin, end: end.n, hash: store.hash, rule, ...signed };
  if (equalBytes(hash, own.hash)) return { ...own, ids: [] };
  const { ids, next } = await store.page(begin, Math.min(MAX_IDS, Math.ceil(maxBytes / ID_BYTES)));
  return {
    ...own,
    ids,
    ...(next !== begin + ids.length && { next }),
    ...(store.drops.isBehind && { isDropping: true }),
  };
}

/**
 * Whether the request's checkpoint proves that this host's disk was rolled back. A checkpoint is an
 * earlier feed length that this host signed. An invalid checkpoint does not fail the request,
 * because the peer needs the response to get a valid one.
 */
async function provesRollback(
  { checkpoints, log }: HandlerDeps,
  peer: PeerId,
  { checkpoint }: FeedRequest,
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

/** The next write must inherit `keep` from a compaction record, so those count as heads. */
async function headsAt(store: VersionStore, at: string): Promise<readonly VersionId[]> {
  const heads = await store.headIds(at, MAX_HEADS);
  return store.hasFloors ? [...heads, ...(await store.history(at)).compactions] : heads;
}

async function handleList(
  { store }: HandlerDeps,
  { bytes, after, at, copies, addresses }: ListRequest,
): Promise<Listing> {
  if (addresses !== undefined) {
    const heads: (readonly VersionId[] | null)[] = [];
    for (const one of addresses)
      heads.push((await ifIntact(headsAt(store, one)))?.slice(0, MAX_HEADS) ?? null);
    return { sums: new Map(), ids: [], heads };
  }
  if (at !== undefined) {
    const heads = await headsAt(store, at);
    const more = copies && heads.length > 0 ? await store.duplicates.recentAt(at, MAX_COPIES) : [];
    return { sums: new Map(), ids: [...heads, ...more] };
  }
  if (bytes.length === 0) return { sums: store.digests, ids: [] };
  const last = after === null ? '' : toHex(after);
  const ids: VersionId[] = [];
  for (const byte of [...bytes].sort()) {
    if (byte < last.slice(0, 2)) continue;
    for await (const id of store.idsInRange(byte)) {
      if (id <= last) continue;
      ids.push(id);
      if (ids.length === MAX_IDS) return { sums: new Map(), ids };
    }
  }
  return { sums: new Map(), ids };
}

async function handleGet(
  deps: HandlerDeps,
  { ids, pins, past = false }: GetRequest,
  maxBytes: number,
): Promise<GetResponse> {
  const { store, contents } = deps;
  const response = { done: 0, versions: [] as Uint8Array[], contents: [] as Uint8Array[] };
  const dropped = new Set<VersionId>();
  const floors = new Map<VersionId, Uint8Array>();
  let size = 0;
  const result = (): GetResponse =>
    dropped.size === 0
      ? response
      : { ...response, dropped: [...dropped].slice(0, MAX_IDS), floors: [...floors.values()] };
  const versionOf = (id: VersionId) => unlessCorrupt(deps, id, () => store.version(id));
  const addVersion = async (version: Version): Promise<void> => {
    response.versions.push(version.envelope);
    const gaps = await store.gapsOf([version]);
    for (const id of gaps.parents) dropped.add(id);
    const added = gaps.floors.filter(({ id }) => id !== version.id && !floors.has(id));
    for (const { id, envelope } of added) floors.set(id, envelope);
    size += ID_BYTES * gaps.parents.length;
    for (const { envelope } of [version, ...added]) size += envelope.length;
  };
  for (const id of ids) {
    if (size > maxBytes) return result();
    const version = await versionOf(id);
    response.done++;
    if (version !== undefined) await addVersion(version);
    else if (store.hasFloors && !(await store.isLive(id))) dropped.add(id);
  }
  for (const pin of pins) {
    if (size > maxBytes) return result();
    const bytes = await contents.get(pin);
    response.done++;
    size += bytes?.length ?? 0;
    if (bytes !== undefined) response.contents.push(bytes);
  }
  if (!past) return result();
  // Add ancestors breadth-first, so that a long history takes few round trips.
  const seen = new Set(ids);
  const queue = await Promise.all(ids.map(versionOf));
  for (const version of queue) {
    for (const id of version?.parents ?? []) {
      if (response.versions.length === MAX_WANTS || size > maxBytes) return result();
      if (seen.has(id) || dropped.has(id)) continue;
      seen.add(id);
      const parent = await versionOf(id);
      if (parent === undefined) continue;
      queue.push(parent);
      await addVersion(parent);
    }
  }
  return result();
}

/** Returns undefined for a corrupt version. The requester can then ask another peer. */
async function unlessCorrupt<T>({ log }: HandlerDeps, id: VersionId, read: () => Promise<T>) {
  try {
    return await read();
  } catch (thrown) {
    if (!isCorruption(thrown)) throw thrown;
    log.debug({ id, error: errorText(thrown) }, 'failed to read a stored version');
    return undefined;
  }
}

/**
 * The signed record of one version of an address. Every host stores all records.
 *
 * ```
 * envelope("bzzz/<clusterId>/version/1",
 *          {v: 1, at, seq, parents, time, pin, size, type, request?, purge?, by?, ordered?,
 *           floor?, ttl?, expiry?, compaction?})                                       DAG-CBOR
 * ```
 *
 * Versions form a Merkle DAG, like Git commits. A version's id is a hash of its author and payload,
 * and the payload lists the parents' ids, so an id commits to the whole history. Fields added by
 * later releases are ignored, but they are part of the hash.
 * @module
 */

import { CID } from 'multiformats/cid';
import { z } from 'zod';
import { LOGIN_NAME } from '../../../access/types.ts';
import type { ClusterId, PeerId, VersionId } from '../../../base/brands.ts';
import { compareText, fromHex, taggedHashHex, toBase32, toHex } from '../../../base/bytes.ts';
import { decode, encode, field, wireObject } from '../../../base/codec.ts';
import { openEnvelope, preverifyEnvelopes, readStoredEnvelope } from '../../../base/envelope.ts';
import { LAST_INSTANT_MS, LIMITS } from '../../../base/limits.ts';
import type { Signer } from '../../../base/ports.ts';
import { blockLink } from '../../../dht/blocks/list.ts';
import { below, type Floor, floorSchema } from './floor.ts';

/** The fields that the author signs. */
export interface VersionBody {
  /** The canonical address, without a version selector or query. */
  readonly at: string;
  /** The sequence number: 1 if there are no parents, otherwise the highest parent's plus 1. */
  readonly seq: number;
  /** The heads (versions without children) that the author knew, highest first. */
  readonly parents: readonly VersionId[];
  /**
   * Unix time in ms, by the author's clock. Used for display and to select a version by time (`*@T`
   * in an address), never for ordering. A purge marker's time also bounds what it purges.
   */
  readonly timeMs: number;
  /** The CID of the content, or null for a deletion. */
  readonly pin: string | null;
  /** The size of the content in bytes. */
  readonly size: number;
  /** The media type of the content. */
  readonly type: string;
  /** The client's idempotency key in hex. A retry with the same key creates no second version. */
  readonly request?: string;
  /** Set on a deletion that also erases the content of earlier versions (purge-rule.ts). */
  readonly isPurge?: true;
  /**
   * The user for whom the author wrote the version, according to the author. It can also sign
   * `token NAME` here, which a `Version` has only in `account`.
   */
  readonly by?: string;
  /**
   * Set on an unconditional write whose author first read a quorum. Its rank then puts it after
   * every write that was acknowledged before it began, so two such versions never conflict.
   */
  readonly isOrdered?: true;
  /** The floor of the address, including all floors that the author knew. */
  readonly floor?: Floor;
  /** The time after which the voters delete the address, unless it has a later version. */
  readonly ttlMs?: number;
  /** Set on such a deletion. */
  readonly isExpiry?: true;
  /**
   * Set on a *compaction record*, which only states a floor. It is replicated like a version, but is
   * not part of the history, and has no parents. `seq` is the number of the latest version.
   */
  readonly isCompaction?: true;
}

export interface Version extends VersionBody {
  readonly id: VersionId;
  readonly author: PeerId;
  readonly envelope: Uint8Array;
  /** The user or host token that the version counts against. */
  readonly account?: string;
}

/** A stored envelope with its id, which need not be computed again. */
export type StoredEnvelope = Pick<Version, 'id' | 'envelope'>;

/** The fields that order the versions of one address. */
export type Rank = Pick<Version, 'seq' | 'id'>;

export const DEFAULT_TYPE = 'application/octet-stream';
/**
 * A media type is sent in an HTTP header. Only a faulty author signs one with other characters, but
 * its version is still accepted, because other versions may descend from it.
 */
const PRINTABLE_ASCII = /^[ -~]*$/;
const TYPE_BYTES = 128;
const REQUEST_BYTES = 16;
const ID_TAG = 'ucxl/version/1';

const schema = wireObject({
  v: z.literal(1),
  at: field.text(LIMITS.addressBytes),
  seq: z.int().min(1),
  parents: z.array(field.bytes(32)).max(LIMITS.versionParents),
  time: z.int().min(0).max(LAST_INSTANT_MS),
  pin: blockLink.nullable(),
  size: z.int().min(0).max(LIMITS.chunkedBytes),
  type: field.text(TYPE_BYTES),
  request: field.bytes(REQUEST_BYTES).exactOptional(),
  // A host that does not know a field accepts any value, and all hosts must accept the same versions.
  purge: z.unknown().optional(),
  by: z.unknown().optional(),
  ordered: z.unknown().optional(),
  floor: z.unknown().optional(),
  ttl: z.unknown().optional(),
  expiry: z.unknown().optional(),
  compaction: z.unknown().optional(),
});

const TOKEN_CALLER = /^token [\w.-]{1,64}$/;

/** Returns the `account` for a signed `by`. Tokens of different hosts are unrelated, whatever their names. */
export function accountOf(by: unknown, author: PeerId): string | undefined {
  if (typeof by !== 'string') return undefined;
  if (TOKEN_CALLER.test(by)) return `${by} of ${author}`;
  return LOGIN_NAME.test(by) ? by : undefined;
}

/** Names an account in a message. */
export const accountText = (account: string): string =>
  LOGIN_NAME.test(account) ? `user ${account}` : account;

const domainOf = (clusterId: ClusterId): string => `bzzz/${clusterId}/version/1`;

/** Sorts by sequence number and then by id, highest first. Clocks play no part. */
export const byRank = (a: Rank, b: Rank): number => b.seq - a.seq || compareText(b.id, a.id);

/**
 * Returns the heads that compete for an address, highest first. Concurrent quorum writes do not,
 * because their ranks are a valid order: the last write wins, as if they had been made in turn.
 */
export const competing = (heads: readonly Version[]): readonly Version[] =>
  heads.every(({ isOrdered }) => isOrdered) ? heads.slice(0, 1) : heads;

/** Whether two versions are the same client write, accepted by two disconnected hosts. */
export const areDuplicates = (a: Version, b: Version): boolean =>
  a.request !== undefined && a.request === b.request && a.pin === b.pin && a.at === b.at;

/** @throws BAD_MESSAGE if the record is too large. */
export function signVersion(signer: Signer, clusterId: ClusterId, body: VersionBody): Version {
  const { at, seq, parents, timeMs, pin, size, type, request, isPurge, by, isOrdered } = body;
  const { floor, ttlMs, isExpiry, isCompaction } = body;
  const payload = encode({
    v: 1,
    at,
    seq,
    size,
    type,
    time: timeMs,
    pin: pin === null ? null : CID.parse(pin),
    parents: parents.map((id) => fromHex(id)),
    ...(request === undefined ? {} : { request: fromHex(request) }),
    ...(isPurge && { purge: true }),
    ...(by === undefined ? {} : { by }),
    ...(isOrdered && { ordered: true }),
    ...(floor && { floor }),
    ...(ttlMs !== undefined && { ttl: ttlMs }),
    ...(isExpiry && { expiry: true }),
    // A host that does not know the field would take the record for a deletion.
    ...(isCompaction && { compaction: true, must: ['compaction'] }),
  });
  return read(signer.seal(domainOf(clusterId), payload), { signer: signer.peerId, payload });
}

/**
 * Verifies the signature and the encoding. The store checks the parents and the author's
 * permission.
 * @throws BAD_MESSAGE.
 */
export function openVersion(clusterId: ClusterId, envelope: Uint8Array): Version {
  return read(envelope, openEnvelope(domainOf(clusterId), envelope));
}

/** Verifies signatures on other threads in advance, which speeds up later `openVersion` calls. */
export const verifyVersions = (
  clusterId: ClusterId,
  envelopes: readonly Uint8Array[],
): Promise<void> => preverifyEnvelopes(domainOf(clusterId), envelopes);

/** Like {@link openVersion}, but skips verification. Only for versions from this host's store. */
export function readStoredVersion(clusterId: ClusterId, { id, envelope }: StoredEnvelope): Version {
  return read(envelope, readStoredEnvelope(domainOf(clusterId), envelope), id);
}

function read(
  envelope: Uint8Array,
  { signer, payload }: { readonly signer: PeerId; readonly payload: Uint8Array },
  id = taggedHashHex(ID_TAG, signer, payload) as VersionId,
): Version {
  const body = decode('version', schema, payload, LIMITS.versionBytes);
  const { at, seq, size, type, time, pin, parents, request, purge, by, ordered } = body;
  const { ttl, expiry, compaction } = body;
  const floor = body.floor === undefined ? undefined : floorSchema.safeParse(body.floor).data;
  const hasTtl = typeof ttl === 'number' && ttl >= LIMITS.minTtlMs && ttl <= LIMITS.maxTtlMs;
  const account = accountOf(by, signer);
  return {
    id,
    author: signer,
    envelope,
    at,
    seq,
    size,
    type: PRINTABLE_ASCII.test(type) ? type : DEFAULT_TYPE,
    timeMs: time,
    pin: pin === null ? null : `b${toBase32(pin.bytes)}`,
    parents: parents.map((id) => toHex(id) as VersionId),
    ...(request === undefined ? {} : { request: toHex(request) }),
    ...(purge === true && pin === null && { isPurge: true as const }),
    ...(account !== undefined && { account, ...(account === by && { by: account }) }),
    ...(ordered === true && { isOrdered: true as const }),
    ...(floor && { floor: { ...floor, marks: below(floor.marks, seq) } }),
    ...(hasTtl && pin !== null && { ttlMs: ttl }),
    ...(expiry === true && pin === null && { isExpiry: true as const }),
    ...(compaction === true && { isCompaction: true as const }),
  };
}

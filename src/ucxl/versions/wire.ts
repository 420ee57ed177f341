/**
 * The wire messages of version sync, sent as requests over the direct stream. A *feed* is a host's
 * log of versions in arrival order, a *pin* is a content's CID, and a *head* is a version without
 * children.
 *
 * | topic | request | response |
 * | --- | --- | --- |
 * | `versions/new` | new versions and their small contents | a status for each version |
 * | `versions/follow` | a feed cursor and a root hash | the feed's end, a root hash, ids |
 * | `versions/ids` | id ranges, an address, or neither | ids, head ids, or range digests |
 * | `versions/get` | ids and pins | versions and contents |
 * | `versions/claim` | a compare-and-swap reservation, or its release | a vote |
 * @module
 */
import { z } from 'zod';
import type { PeerId, VersionId } from '../../base/brands.ts';
import { fromHex, toHex } from '../../base/bytes.ts';
import { decode, encode, field, wireObject } from '../../base/codec.ts';
import { LIMITS } from '../../base/limits.ts';
import { plainSum, readSum, type Sums, sumSchema } from './sums.ts';

export const TOPICS = {
  news: 'versions/new',
  follow: 'versions/follow',
  ids: 'versions/ids',
  get: 'versions/get',
  claim: 'versions/claim',
} as const;

/** A response is cut off at about this size, so that it arrives in time on a slow link. */
export const ANSWER_BYTES = 524_288;
/** Maximum ids per response. */
export const IDS = 8_192;
/** Maximum versions or contents per request. */
export const WANTS = 1_024;
const MOST_BYTES = LIMITS.directFrameBytes;

const idBytes = field.bytes(32);
const versionId = idBytes.transform((id) => toHex(id) as VersionId);
const fromId = (id: string): Uint8Array => fromHex(id) ?? new Uint8Array();
const life = z.string().regex(/^[0-9a-f]{32}$/);
const envelope = field.bytesUpTo(LIMITS.versionBytes + 512);
const content = field.bytesUpTo(LIMITS.contentBytes);

const newsSchema = wireObject({
  versions: z.array(envelope).max(WANTS),
  contents: z.array(content).max(WANTS),
});
export interface News {
  /** An empty list asks the receiver to pull from the sender. */
  readonly versions: readonly Uint8Array[];
  /** The small contents of those versions. */
  readonly contents: readonly Uint8Array[];
}
export const encodeNews = (news: News): Uint8Array => encode(news);
export const decodeNews = (bytes: Uint8Array): News =>
  decode('new versions', newsSchema, bytes, MOST_BYTES);

/**
 * The status of a pushed version. `held`: stored, and this voter confirms it as the winner of a
 * conditional write. `bare`: stored, but its content exceeded the quota. `bare held`: both.
 * `early`: a parent or the author is not known yet.
 */
const STATES = ['added', 'known', 'held', 'bare', 'bare held', 'early', 'refused'] as const;
export type Taken = (typeof STATES)[number];
const takenSchema = wireObject({ taken: z.array(z.enum(STATES)).max(WANTS) });
export const encodeTaken = (taken: readonly Taken[]): Uint8Array => encode({ taken });
export const decodeTaken = (bytes: Uint8Array): readonly Taken[] =>
  decode('answer to new versions', takenSchema, bytes, MOST_BYTES).taken;

const checkpoint = field.bytesUpTo(512).exactOptional();

const followSchema = wireObject({
  life: life.nullable(),
  from: field.uint,
  hash: idBytes,
  checkpoint,
});
export interface Follow {
  /** The incarnation id from the requester's cursor, or null if it has no cursor. */
  readonly life: string | null;
  readonly from: number;
  /** The root hash of the requester's range digests. */
  readonly hash: Uint8Array;
  /**
   * The last checkpoint that the requester got from this host, or empty. The response has a
   * checkpoint only if this field is present. Requires the feature tag `checkpoints/1`.
   */
  readonly checkpoint?: Uint8Array;
}
export const encodeFollow = (follow: Follow): Uint8Array => encode(follow);
export const decodeFollow = (bytes: Uint8Array): Follow =>
  decode('question for versions', followSchema, bytes, 1_024);

const feedSchema = wireObject({
  life,
  from: field.uint,
  end: field.uint,
  hash: idBytes,
  checkpoint,
  ids: z.array(versionId).max(IDS),
});
/** A page of a feed. `life` is the wire name of the incarnation id, which changes at each start. */
export interface Feed {
  readonly life: string;
  /** The offset of the first id. */
  readonly from: number;
  readonly end: number;
  readonly hash: Uint8Array;
  /** The responder's signature over `life` and `end`, with which it can later detect a rollback. */
  readonly checkpoint?: Uint8Array;
  /** Empty if both hosts have the same versions. */
  readonly ids: readonly VersionId[];
}
export const encodeFeed = ({ ids, ...feed }: Feed): Uint8Array =>
  encode({ ...feed, ids: ids.map(fromId) });
export const decodeFeed = (bytes: Uint8Array): Feed =>
  decode('part of a feed', feedSchema, bytes, MOST_BYTES);

const firstByte = z.string().regex(/^[0-9a-f]{2}$/);
const listSchema = wireObject({
  bytes: z.array(firstByte).max(256),
  after: idBytes.nullable(),
  at: field.text(LIMITS.addressBytes).exactOptional(),
});
export interface ListWish {
  /**
   * The ranges to list, by the first byte of their ids. An empty list requests the range digests.
   */
  readonly bytes: readonly string[];
  /** List only ids greater than this one. */
  readonly after: Uint8Array | null;
  /** If set, list the heads of this address instead. */
  readonly at?: string;
}
export const encodeListWish = (wish: ListWish): Uint8Array => encode(wish);
export const decodeListWish = (bytes: Uint8Array): ListWish =>
  decode('question for ids', listSchema, bytes, 4_096);

const listedSchema = wireObject({
  sums: z.array(z.tuple([firstByte, sumSchema])).max(256),
  ids: z.array(versionId).max(IDS),
});
/** Either range digests or ids. `sums` is the wire name of the digests. */
export interface Listed {
  readonly sums: Sums;
  readonly ids: readonly VersionId[];
}
export const encodeListed = ({ sums, ids }: Listed): Uint8Array =>
  encode({ sums: [...sums].map(([byte, sum]) => [byte, plainSum(sum)]), ids: ids.map(fromId) });
/** @throws BAD_MESSAGE. */
export function decodeListed(bytes: Uint8Array): Listed {
  const { sums, ids } = decode('ids of versions', listedSchema, bytes, MOST_BYTES);
  return { ids, sums: new Map(sums.map(([byte, sum]) => [byte, readSum(sum)])) };
}

const wantsSchema = wireObject({
  ids: z.array(versionId).max(WANTS),
  pins: z.array(z.string().max(64)).max(WANTS),
  past: z.boolean().exactOptional(),
});
export interface Wants {
  readonly ids: readonly VersionId[];
  readonly pins: readonly string[];
  /** Whether the response may also include ancestors of the requested versions. */
  readonly past?: boolean;
}
export const encodeWants = ({ ids, ...wants }: Wants): Uint8Array =>
  encode({ ...wants, ids: ids.map(fromId) });
export const decodeWants = (bytes: Uint8Array): Wants =>
  decode('wanted versions', wantsSchema, bytes, 262_144);

const givenSchema = wireObject({
  done: field.uint,
  versions: z.array(envelope).max(WANTS),
  contents: z.array(content).max(WANTS),
});
/** The items in request order, without those that the host lacks, followed by any ancestors. */
export interface Given {
  /** How many of the requested ids and pins this response covers. */
  readonly done: number;
  readonly versions: readonly Uint8Array[];
  readonly contents: readonly Uint8Array[];
}
export const encodeGiven = (given: Given): Uint8Array => encode(given);
export const decodeGiven = (bytes: Uint8Array): Given =>
  decode('versions', givenSchema, bytes, MOST_BYTES);

const claimSchema = wireObject({
  at: field.text(LIMITS.addressBytes),
  seq: z.int().min(1),
  id: versionId,
  old: versionId.nullable(),
  voters: idBytes.transform(toHex),
  ends: z.boolean(),
});
/** Asks a voter to reserve the replacement of one version by another. */
export interface ClaimWish {
  /** The canonical address. */
  readonly at: string;
  /** The sequence number of the new version, whose id is `id`. */
  readonly seq: number;
  readonly id: VersionId;
  /** The version to replace, or null if the address is expected to be empty. */
  readonly old: VersionId | null;
  /** The hash of the voter set in the writer's roster, in hex. */
  readonly voters: string;
  /** True to release the reservation after a failed write. */
  readonly ends: boolean;
}
export const encodeClaim = ({ id, old, voters, ...claim }: ClaimWish): Uint8Array =>
  encode({ ...claim, id: fromId(id), old: old && fromId(old), voters: fromId(voters) });
export const decodeClaim = (bytes: Uint8Array): ClaimWish =>
  decode('claim of a version', claimSchema, bytes, 2_048);

/** Maximum heads per response. */
export const SHOWN = 16;
const claimedSchema = wireObject({
  answer: z.enum(['yes', 'other', 'claimed', 'voters', 'behind', 'silent']),
  by: field.peerId.nullable(),
  versions: z.array(envelope).max(SHOWN),
});
/** A voter's response to a reservation request. */
export interface Claimed {
  /**
   * `yes`: granted. `other`: the voter has different heads. `claimed`: another host holds the
   * reservation. `voters`: the voter sets differ. `behind`: the voter lacks the old version.
   * `silent`: the voter abstains, because its disk may have lost earlier votes.
   */
  readonly answer: 'yes' | 'other' | 'claimed' | 'voters' | 'behind' | 'silent';
  /** With `claimed`, the host that holds the reservation. */
  readonly by: PeerId | null;
  /** With `other`, the voter's heads. */
  readonly versions: readonly Uint8Array[];
}
export const encodeClaimed = (claimed: Claimed): Uint8Array => encode(claimed);
export const decodeClaimed = (bytes: Uint8Array): Claimed =>
  decode('answer to a claim', claimedSchema, bytes, 131_072);

/**
 * Messages by which hosts exchange versions, over the direct stream.
 *
 * | topic | request | answer |
 * | --- | --- | --- |
 * | `versions/new` | new versions, with small contents | for each, what became of it |
 * | `versions/follow` | life and place in the feed, hash of the sums | end of the feed, hash, ids |
 * | `versions/ids` | first bytes of ids, or an address | the ids; without a request, the sums |
 * | `versions/get` | ids, or pins | versions, or contents |
 * | `versions/claim` | a version that is to follow another; or the end of that write | yes or no |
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

/** An answer ends when it has this size, so that it is there within its time on a slow line. */
export const ANSWER_BYTES = 524_288;
/** Ids of a feed in one answer. */
export const IDS = 8_192;
/** Versions or contents in one request. */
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
  /** Without any, the sender asks to be followed. */
  readonly versions: readonly Uint8Array[];
  /** Of those that are small. */
  readonly contents: readonly Uint8Array[];
}
export const encodeNews = (news: News): Uint8Array => encode(news);
export const decodeNews = (bytes: Uint8Array): News =>
  decode('new versions', newsSchema, bytes, MOST_BYTES);

/**
 * `held`: the write has this voter's word that it is the only one; see claims.ts. `bare`: the
 * version is there, and its content had no room. `bare held`: both.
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
  /** Null if the asker knows nothing of this feed. */
  readonly life: string | null;
  readonly from: number;
  /** Of the asker's sums. */
  readonly hash: Uint8Array;
  /**
   * The last one that the requester got from this host, or empty. The response has a checkpoint
   * only if this field is present. Needs the tag `checkpoints/1`.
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
/** A part of a feed. */
export interface Feed {
  readonly life: string;
  /** Place of the first id. */
  readonly from: number;
  readonly end: number;
  readonly hash: Uint8Array;
  /** `life` and `end`, signed; see feed-checkpoints.ts. */
  readonly checkpoint?: Uint8Array;
  /** Empty if both have the same versions. */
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
  /** First bytes of the ids; without any, the sums are meant. */
  readonly bytes: readonly string[];
  /** Only ids after this one. */
  readonly after: Uint8Array | null;
  /** Only the open versions of this address are meant. */
  readonly at?: string;
}
export const encodeListWish = (wish: ListWish): Uint8Array => encode(wish);
export const decodeListWish = (bytes: Uint8Array): ListWish =>
  decode('question for ids', listSchema, bytes, 4_096);

const listedSchema = wireObject({
  sums: z.array(z.tuple([firstByte, sumSchema])).max(256),
  ids: z.array(versionId).max(IDS),
});
/** Sums of ids, or ids. */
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
  /** Whether the answer may go on with what the versions were built on. */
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
/** In the order of the wishes, without those that the host does not have; then what is past. */
export interface Given {
  /** How many of the ids and pins this answer covers. */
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
/** Asks a voter to agree that a version follows another. */
export interface ClaimWish {
  /** Series of the address. */
  readonly at: string;
  /** Number and id of the new version. */
  readonly seq: number;
  readonly id: VersionId;
  /** Null if nothing stands at the address. */
  readonly old: VersionId | null;
  /** Hash of the voters by the writer's roster. Hex. */
  readonly voters: string;
  /** The write has failed, and others may go on. */
  readonly ends: boolean;
}
export const encodeClaim = ({ id, old, voters, ...claim }: ClaimWish): Uint8Array =>
  encode({ ...claim, id: fromId(id), old: old && fromId(old), voters: fromId(voters) });
export const decodeClaim = (bytes: Uint8Array): ClaimWish =>
  decode('claim of a version', claimSchema, bytes, 2_048);

/** Open versions in one answer. */
export const SHOWN = 16;
const claimedSchema = wireObject({
  answer: z.enum(['yes', 'other', 'claimed', 'voters', 'behind', 'silent']),
  by: field.peerId.nullable(),
  versions: z.array(envelope).max(SHOWN),
});
/** What a voter says to a claim. */
export interface Claimed {
  /**
   * `voters`: its roster names others than the writer's. `behind`: it does not have the old version
   * yet. `silent`: its disk may have forgotten what it said before.
   */
  readonly answer: 'yes' | 'other' | 'claimed' | 'voters' | 'behind' | 'silent';
  /** Who claimed the version before. */
  readonly by: PeerId | null;
  /** What stands there in place of the old version. */
  readonly versions: readonly Uint8Array[];
}
export const encodeClaimed = (claimed: Claimed): Uint8Array => encode(claimed);
export const decodeClaimed = (bytes: Uint8Array): Claimed =>
  decode('answer to a claim', claimedSchema, bytes, 131_072);

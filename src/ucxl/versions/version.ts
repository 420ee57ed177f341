/**
 * The signed record of one version at an address, which every host keeps.
 *
 * ```
 * envelope("bzzz/<clusterId>/version/1",
 *          {v: 1, at, seq, parents, time, pin, size, type, request?})        DAG-CBOR
 * ```
 *
 * The parents are the versions that this one was built on, so a version fixes its whole history: by
 * their ids, which are hashes of author and payload. Fields that later versions of bzzz add are
 * ignored, but they count for the id.
 * @module
 */
import { CID } from 'multiformats/cid';
import { z } from 'zod';
import type { ClusterId, PeerId, VersionId } from '../../base/brands.ts';
import { compareText, fromHex, taggedHash, toHex, utf8Bytes } from '../../base/bytes.ts';
import { decode, encode, field, wireObject } from '../../base/codec.ts';
import { openEnvelope, preverifyEnvelopes, readStoredEnvelope } from '../../base/envelope.ts';
import { LAST_INSTANT_MS, LIMITS } from '../../base/limits.ts';
import type { Signer } from '../../base/ports.ts';
import { blockLink } from '../../dht/blocks/list.ts';

/** What its author says of a version. */
export interface VersionBody {
  /** Series of the address. */
  readonly at: string;
  /** 1 without parents, else 1 more than the highest of theirs. */
  readonly seq: number;
  /** The open versions that the author knew, the highest first. */
  readonly parents: readonly VersionId[];
  /** By the author's clock, in ms since 1970. For display and `*@T` only. */
  readonly timeMs: number;
  /** CID of the content; null for a deletion. */
  readonly pin: string | null;
  /** Of the content, in bytes. */
  readonly size: number;
  /** Media type. */
  readonly type: string;
  /** By which a client repeats a write without making a second version. Hex. */
  readonly request?: string;
}

export interface Version extends VersionBody {
  readonly id: VersionId;
  readonly author: PeerId;
  readonly envelope: Uint8Array;
}

/** A stored version, whose id is known already. */
export type Arrived = Pick<Version, 'id' | 'envelope'>;

/** What orders the versions of one address. */
export type Rank = Pick<Version, 'seq' | 'id'>;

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
});

const domainOf = (clusterId: ClusterId): string => `bzzz/${clusterId}/version/1`;

/** The higher of two versions first. No clock has a part in it. */
export const byRank = (a: Rank, b: Rank): number => b.seq - a.seq || compareText(b.id, a.id);

/** Whether two versions are one write, which two hosts took while they were out of touch. */
export const areTwins = (a: Version, b: Version): boolean =>
  a.request !== undefined && a.request === b.request && a.pin === b.pin && a.at === b.at;

/** @throws BAD_MESSAGE if it is too large. */
export function sealVersion(signer: Signer, clusterId: ClusterId, body: VersionBody): Version {
  const { at, seq, parents, timeMs, pin, size, type, request } = body;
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
  });
  return openVersion(clusterId, signer.seal(domainOf(clusterId), payload));
}

/**
 * Verifies the signature and the form. Whether it fits to its parents, and whether its author may
 * write there, is for the store to decide.
 * @throws BAD_MESSAGE.
 */
export function openVersion(clusterId: ClusterId, envelope: Uint8Array): Version {
  return read(envelope, openEnvelope(domainOf(clusterId), envelope));
}

/** Makes opening many versions quicker, and lets this thread do other work meanwhile. */
export const verifyVersions = (
  clusterId: ClusterId,
  envelopes: readonly Uint8Array[],
): Promise<void> => preverifyEnvelopes(domainOf(clusterId), envelopes);

/** As {@link openVersion}, for versions of this host's store, whose signatures were verified. */
export function readStoredVersion(clusterId: ClusterId, { id, envelope }: Arrived): Version {
  return read(envelope, readStoredEnvelope(domainOf(clusterId), envelope), id);
}

function read(
  envelope: Uint8Array,
  { signer, payload }: { readonly signer: PeerId; readonly payload: Uint8Array },
  id = toHex(taggedHash(ID_TAG, utf8Bytes(signer), payload)) as VersionId,
): Version {
  const body = decode('version', schema, payload, LIMITS.versionBytes);
  const { at, seq, size, type, time, pin, parents, request } = body;
  return {
    id,
    author: signer,
    envelope,
    at,
    seq,
    size,
    type,
    timeMs: time,
    pin: pin === null ? null : pin.toString(),
    parents: parents.map((id) => toHex(id) as VersionId),
    ...(request === undefined ? {} : { request: toHex(request) }),
  };
}

/**
 * Wire format of the requests with which the participants of `key recover` prepare their reshare.
 * None carries a secret.
 * @module
 */
import { z } from 'zod';
import type { KeyId, PeerId, SessionId } from '../../../base/brands.ts';
import { taggedHash } from '../../../base/bytes.ts';
import { encode, field, wireObject } from '../../../base/codec.ts';
import { LIMITS } from '../../../base/limits.ts';
import { messageCodec, rpc } from '../../../base/rpc.ts';
import { MAX_VOTE_BYTES } from '../../certificate/consents.ts';
import { currentLink, type KeyHistory } from '../../certificate/history.ts';
import { linkRefSchema } from '../../keys/links.ts';
import { PASS_PROOF_BYTES } from '../../protection/pass.ts';
import { type Challenge, NONCE_BYTES } from '../../redundancy/receipt.ts';

/** A host reports its shares of at most this many links, newest first. */
export const MAX_REPORTED_SHARES = 256;
const SMALL_BYTES = 4_096;

const bytesUpTo = (max: number): z.ZodType<Uint8Array> => field.bytesUpTo(max);
const keyId = field.hash<KeyId>();
const sid = field.hash<SessionId>();
const planHash = field.hash<string>();

const state = wireObject({
  certificate: bytesUpTo(LIMITS.recordBytes),
  configHash: field.hash<string>(),
});
export type EncodedState = z.infer<typeof state>;

const inventory = wireObject({
  current: state,
  /** The host's state at the requested link, if it has a share of that link. */
  source: state.nullable(),
  /** A share proof for that link, if the request has a nonce. */
  proof: bytesUpTo(128).exactOptional(),
  shares: z.array(linkRefSchema).max(MAX_REPORTED_SHARES).readonly(),
  /** Includes the epochs of unfinished sessions. */
  highestEpoch: field.uint,
  isRetired: z.boolean(),
  /** Whether the current share is on disk, and does not wait for confirmation after a restore. */
  isUsable: z.boolean(),
  /** The plan to which the host's operator has given a consent that is still unused. */
  consented: planHash.nullable(),
  /** Signs {@link reportDigest} with the host's pass, if it has one and the request has a nonce. */
  passProof: bytesUpTo(PASS_PROOF_BYTES).exactOptional(),
});
export type Inventory = z.infer<typeof inventory>;

const inventoryRequest = wireObject({
  keyId,
  link: sid.nullable(),
  nonce: (field.bytes(NONCE_BYTES) as z.ZodType<Uint8Array>).exactOptional(),
});
export type InventoryRequest = z.infer<typeof inventoryRequest>;

/** Returns the message that an inventory's share proof signs. */
export const inventoryDigest = (
  { clusterId, asker, nonce }: Challenge,
  source: KeyHistory,
  index: number,
): Uint8Array =>
  taggedHash(
    'bzzz/key/inventory/1',
    clusterId,
    currentLink(source).hash,
    String(index),
    asker,
    nonce,
  );

/** Returns the message that an inventory's pass proof signs. */
export const reportDigest = (
  asker: PeerId,
  { keyId, link, nonce }: InventoryRequest,
  { current, source, shares, highestEpoch, isRetired, isUsable, consented }: Inventory,
): Uint8Array =>
  taggedHash(
    'bzzz/key/inventory-report/1',
    encode([asker, keyId, link, nonce ?? null]),
    encode([current, source, shares, highestEpoch, isRetired, isUsable, consented]),
  );

/** Asks a host what it has and knows of a key. */
export const inventoryRpc = rpc(
  'mpc/inventory',
  messageCodec('inventory request', inventoryRequest, SMALL_BYTES),
  messageCodec('inventory', inventory, LIMITS.directFrameBytes),
);

const request = z.discriminatedUnion('type', [
  /** Asks the first participant to propose the session. It responds when the session ends. */
  wireObject({
    type: z.literal('start'),
    keyId,
    planHash,
    ttlMs: z.int().min(1).max(LIMITS.sessionTtlMs),
  }),
  /** Asks a dealer of a running session for its signed consent. */
  wireObject({ type: z.literal('consent'), sid }),
]);
export type RecoverMessage = z.infer<typeof request>;

export const keyRecoveryRpc = rpc(
  'mpc/recover',
  messageCodec('recovery request', request, SMALL_BYTES),
  messageCodec(
    'recovery response',
    wireObject({ consent: bytesUpTo(MAX_VOTE_BYTES).nullable() }),
    SMALL_BYTES,
  ),
);

/**
 * Receipts and their wire format. A receipt is a host's response to a challenge about one key. If
 * the host has its share, the receipt carries a share proof over the challenger's nonce. If it
 * also has a recovery key, the receipt contains the share's seal (seal-set.ts).
 * @module
 */

import { z } from 'zod';
import type { ClusterId, KeyId, PeerId, SessionId } from '../../base/brands.ts';
import { TOPIC_BUDGETS } from '../../base/budgets.ts';
import { taggedHash } from '../../base/bytes.ts';
import { encode, field, wireObject } from '../../base/codec.ts';
import { RECEIPT_WITHOUT_BACKUP } from '../../base/previous-release.ts';
import { type MessageCodec, messageCodec, rpc } from '../../base/rpc.ts';
import { suiteOf } from '../../threshold/suites/index.ts';
import type { Suites } from '../../threshold/types.ts';
import type { KeyEntry } from '../keys/key-entry.ts';
import { linkRefSchema } from '../keys/links.ts';
import { SEAL_BYTES } from '../protection/seal.ts';
import type { KeyInfo } from '../types.ts';

export const KEYS_PER_REQUEST = 64;
export const NONCE_BYTES = 32;
/** The most links that a receipt lists. */
export const MAX_LISTED_LINKS = 16;
const CLAIM_BYTES = 6_144;
/** The latest time that a `Date` can represent. */
const MAX_TIME_MS = 8.64e15;

const links = z.array(linkRefSchema).max(MAX_LISTED_LINKS).readonly();

export const timeSchema = z.int().min(0).max(MAX_TIME_MS);
export const recipientSchema = z.string().regex(/^age1[0-9a-z]{1,124}$/);
/** A receipt names several host seals, because a peer may not have received the newest one. */
export const RECENT_HOST_SEALS = 4;

const sealedSchema = wireObject({
  recipient: recipientSchema,
  seal: field.bytesUpTo(SEAL_BYTES) as z.ZodType<Uint8Array>,
  /** Whether the share may have existed while the key was unprotected on the responder. */
  needsRefresh: z.boolean(),
  /** The hashes of the responder's host seals, newest first. */
  hostSeals: z.array(field.hash<string>()).max(RECENT_HOST_SEALS).readonly(),
});
export type ClaimedSeal = z.infer<typeof sealedSchema>;

const claimSchema = wireObject({
  /** The responder's current link and configuration hash. Null if it does not know the key. */
  state: wireObject({ link: field.hash<SessionId>(), config: field.hash<string>() }).nullable(),
  /** The responder's share of that link. `unreadable` is an I/O error, which may be temporary. */
  share: z.enum(['verified', 'missing', 'damaged', 'outdated', 'unreadable']),
  isStopped: z.boolean(),
  /** The key is protected and the responder was restored, so the receipt has no proof. */
  isUnconfirmed: z.literal(true).exactOptional(),
  sealed: sealedSchema.exactOptional(),
  /** All links of which the responder has a share, newest first. */
  links,
});

/** A host's statement about its shares of one key. */
export type Claim = z.infer<typeof claimSchema>;
export const claimCodec: MessageCodec<Claim> = {
  ...messageCodec('receipt', claimSchema, CLAIM_BYTES),
  encode: (claim) => encode({ ...claim, ...RECEIPT_WITHOUT_BACKUP }),
};

const receiptSchema = wireObject({
  keyId: field.hash<KeyId>(),
  /** Stays encoded, so that the proof also covers fields that this host does not know. */
  claim: field.bytesUpTo(CLAIM_BYTES) as z.ZodType<Uint8Array>,
  proof: (field.bytesUpTo(128) as z.ZodType<Uint8Array>).nullable(),
});
export type Receipt = z.infer<typeof receiptSchema>;

const v = z.literal(1);
const keyIds = z.array(field.hash<KeyId>()).max(KEYS_PER_REQUEST).readonly();

export const receiptsRpc = rpc(
  'mpc/receipts',
  messageCodec(
    'receipt request',
    wireObject({ v, nonce: field.bytes(NONCE_BYTES) as z.ZodType<Uint8Array>, keyIds }),
    TOPIC_BUDGETS['mpc/receipts'].request.bytes,
  ),
  messageCodec(
    'receipt response',
    wireObject({ v, receipts: z.array(receiptSchema).max(KEYS_PER_REQUEST).readonly() }),
    TOPIC_BUDGETS['mpc/receipts'].response.bytes,
  ),
);

/** A one-way hint that the sender's receipts are out of date. Null stands for all keys. */
export const RECHECK_TOPIC = 'mpc/recheck';
export const recheckMessage = messageCodec(
  'receipt hint',
  wireObject({ v, keyIds: keyIds.nullable() }),
  TOPIC_BUDGETS[RECHECK_TOPIC].request.bytes,
);

export interface Challenge {
  readonly clusterId: ClusterId;
  readonly asker: PeerId;
  readonly nonce: Uint8Array;
}

/** Returns the message that a receipt's share proof signs. Its tag states the proof's purpose. */
export const receiptDigest = (
  { clusterId, asker, nonce }: Challenge,
  { key, linkHash }: Pick<KeyEntry, 'key' | 'linkHash'>,
  index: number,
  claim: Uint8Array,
): Uint8Array =>
  taggedHash(
    'bzzz/key/receipt/1',
    clusterId,
    key.keyId,
    linkHash,
    String(index),
    asker,
    nonce,
    claim,
  );

/** A receipt with its proof and its challenge, which anyone can verify later. */
export const signedReceiptSchema = wireObject({
  holder: field.peerId,
  asker: field.peerId,
  nonce: field.bytes(NONCE_BYTES) as z.ZodType<Uint8Array>,
  claim: field.bytesUpTo(CLAIM_BYTES) as z.ZodType<Uint8Array>,
  proof: field.bytesUpTo(128) as z.ZodType<Uint8Array>,
});
export type SignedReceipt = z.infer<typeof signedReceiptSchema>;

/** Whether a receipt was signed with its holder's share of the entry's link. */
export function hasValidProof(
  { holder, asker, nonce, claim, proof }: SignedReceipt,
  entry: Pick<KeyEntry, 'key' | 'linkHash'>,
  { clusterId, suites }: { readonly clusterId: ClusterId; readonly suites?: Suites },
): boolean {
  const { suite, parties, verifyingShares } = entry.key;
  const index = parties.find(({ peerId }) => peerId === holder)?.index ?? 0;
  const point = verifyingShares[index - 1];
  const digest = receiptDigest({ clusterId, asker, nonce }, entry, index, claim);
  return point !== undefined && suiteOf(suite, suites).verifyShareProof(point, digest, proof);
}

/** Shares in memory are expected to disappear. Only a key's first link can have them. */
export const requiredHolders = ({ parties, epoch }: KeyInfo): readonly PeerId[] =>
  parties.flatMap(({ peerId, role }) => (epoch > 0 || role === 'persistent' ? peerId : []));

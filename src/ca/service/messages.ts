/**
 * The peer messages of managed CAs, and the claims that accompany their signing proposals.
 * @module
 */
import { z } from 'zod';
import type { KeyId } from '../../base/brands.ts';
import { field, wireObject } from '../../base/codec.ts';
import { LIMITS } from '../../base/limits.ts';
import { digestsSchema } from '../../base/reconciliation.ts';
import { messageCodec, rpc } from '../../base/rpc.ts';
import { CLAIM_BYTES } from '../../mpc/policy/authority.ts';
import {
  attributionFields,
  certificateField,
  chainField,
  entrySchema,
  serialField,
  timeField,
} from '../state/rows.ts';
import { CA_LIMITS } from '../types.ts';

/** A page ends after this many items, or with the item that exceeds this many bytes. */
export const PAGE = { items: 256, bytes: 256 * 1_024 } as const;

/** A larger range is fetched in parts. */
export const MAX_KNOWN_IDS = 1_024;

const keyId = field.hash<KeyId>();
const id = field.hash<string>();
const jws: z.ZodType<Uint8Array> = field.bytesUpTo(CLAIM_BYTES);
const list: z.ZodType<Uint8Array> = field.bytesUpTo(CA_LIMITS.listBytes);
const serials = z.array(serialField).max(CA_LIMITS.serialsPerRequest).readonly();
/** The revocation leaves the certificates' keys usable (state/revoked-keys.ts). */
const isRoutine = z.boolean().optional();
const certificates = z
  .array(wireObject({ ...attributionFields, certificate: certificateField }))
  .max(PAGE.items)
  .readonly();

const filterSchema = wireObject({
  name: field.text(1_024).optional(),
  user: field.text(256).optional(),
  serial: serialField.optional(),
  expiresAfter: timeField.optional(),
  expiresBefore: timeField.optional(),
});
/** Selects the certificates that match all given fields. */
export type Filter = z.infer<typeof filterSchema>;

const requestSchema = z.discriminatedUnion('op', [
  wireObject({ op: z.literal('summary'), keyId }),
  wireObject({ op: z.literal('chain'), keyId }),
  wireObject({ op: z.literal('list'), keyId, id }),
  wireObject({ op: z.literal('digests'), keyId }),
  wireObject({
    op: z.literal('range'),
    keyId,
    range: field.text(64),
    known: z.array(id).max(MAX_KNOWN_IDS),
  }),
  wireObject({ op: z.literal('search'), keyId, filter: filterSchema, after: field.text(64) }),
  wireObject({ op: z.literal('add-chain'), keyId, chain: chainField }),
  wireObject({ op: z.literal('add-certificates'), keyId, certificates }),
  wireObject({ op: z.literal('add-list'), keyId, list, serials, isRoutine }),
]);
export type SyncRequest = z.infer<typeof requestSchema>;

/** A response has the field for its request, unless the host lacks what was requested. */
const responseSchema = wireObject({
  summary: wireObject({
    chain: field.text(64),
    lists: z.array(id).max(CA_LIMITS.storedLists),
    inventory: id,
    isWaiting: z.boolean(),
  }).optional(),
  chain: chainField.optional(),
  list: list.optional(),
  digests: digestsSchema.optional(),
  certificates: certificates.optional(),
  /** For `search`: ascending by id, and empty at the end. */
  entries: z.array(entrySchema).max(PAGE.items).readonly().optional(),
  /** For `add-list`: the floor of the serials (state/list-store.ts). */
  floor: z
    .string()
    .regex(/^\d{1,32}$/)
    .optional(),
});
export type SyncResponse = z.infer<typeof responseSchema>;

export const caSync = rpc(
  'ca/sync',
  messageCodec('CA request', requestSchema, LIMITS.directFrameBytes),
  messageCodec('CA response', responseSchema, LIMITS.directFrameBytes),
);

const claimSchema = z.discriminatedUnion('kind', [
  /** Without serials, it renews the list. */
  wireObject({ kind: z.literal('list'), from: timeField, serials, isRoutine }),
  wireObject({ kind: z.literal('listener') }),
  /** The client's finalize request. */
  wireObject({ kind: z.literal('acme'), jws }),
]);
export type Claim = z.infer<typeof claimSchema>;

export const claimCodec = messageCodec('CA claim', claimSchema, CLAIM_BYTES);

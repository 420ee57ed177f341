/**
 * Requests of the control API about keys and signatures: the schema of each JSON request, and the
 * type that the party service takes, in which peer ids stand for the names of members.
 * @module
 */
import { z } from 'zod';
import { encoding, reference, text, timeoutMs, type ViewOf } from '../../base/api-schemas.ts';
import { LIMITS } from '../../base/limits.ts';
import type { Content } from '../policy/request.ts';
import { POLICIES } from '../types.ts';
import { limits } from './documents.ts';

/** A request whose path names the key: by its name or its id. */
type OfKey<R> = R & { readonly key: string };
type Optional<R> = { readonly [K in keyof R]?: R[K] | undefined };

/** What a key may sign, as `bzzz key create --allow` takes it. */
const rules = z
  .array(text(1_024))
  .min(1)
  .max(16)
  .meta({ description: 'each FORM[:LIMIT=VALUE,...]; one of them has to allow a message' });

/** The party service checks it, for an error that gives the size in bytes. */
export const meta = z
  .string()
  .optional()
  .meta({ description: `a note for operators: one line of at most ${LIMITS.metaBytes} bytes` });

/**
 * Numbers and names are checked by the party service, which reports bad combinations with the error
 * codes of the catalogue.
 */
export const createKeyRequest = z.strictObject({
  name: text(LIMITS.nameBytes),
  suite: text(32),
  threshold: z.number(),
  parties: z.number().optional(),
  composition: z.record(z.string().max(32), z.number()).optional(),
  participants: z.array(reference).max(LIMITS.rosterMembers).optional(),
  purpose: z.string().max(LIMITS.purposeBytes).optional(),
  requesters: z.array(reference).max(LIMITS.requesters).optional(),
  policy: z.enum(POLICIES).optional(),
  limits: limits.optional(),
  allow: rules.optional(),
  ephemeral: z.boolean().optional(),
  meta,
  timeoutMs: timeoutMs.optional(),
});
export type CreateKeyRequest = ViewOf<typeof createKeyRequest>;

export const refreshRequest = z.strictObject({ timeoutMs: timeoutMs.optional() });
export const reshareRequest = z.strictObject({
  threshold: z.number(),
  participants: z.array(reference).max(LIMITS.rosterMembers),
  timeoutMs: timeoutMs.optional(),
});
/** Without new holders or a new threshold this is a refresh. */
export type ChangeKeyRequest = OfKey<Optional<ViewOf<typeof reshareRequest>>>;

/** Absent fields stay as they are. */
export const rulesRequest = z.strictObject({
  requesters: z
    .array(reference)
    .min(1)
    .max(LIMITS.requesters)
    .nullable()
    .optional()
    .meta({ description: 'null: the holders' }),
  policy: z.enum(POLICIES).optional(),
  limits: z
    .strictObject({
      messageBytes: z.number().nullable().optional(),
      perMinute: z.number().nullable().optional(),
    })
    .optional()
    .meta({ description: 'null takes a limit away' }),
  allow: rules.nullable().optional().meta({ description: 'null takes the rules away' }),
  timeoutMs: timeoutMs.optional(),
});
export type KeyRulesRequest = OfKey<ViewOf<typeof rulesRequest>>;

/** A key package is a few hundred bytes, a public one of 16 parties a few thousand. */
const keyPackage = text(16_384).meta({ description: 'JSON, or hex of the binary form' });

/** Imports this node's share of a key that was made elsewhere. */
export const importKeyRequest = z.strictObject({
  name: text(LIMITS.nameBytes),
  /** Of this node. */
  keyPackage,
  publicKeyPackage: keyPackage,
  /** In the order of the identifiers. */
  participants: z.array(reference).max(LIMITS.parties),
  purpose: z.string().max(LIMITS.purposeBytes).optional(),
  requesters: z.array(reference).max(LIMITS.requesters).optional(),
  policy: z.enum(POLICIES).optional(),
  limits: limits.optional(),
  timeoutMs: timeoutMs.optional(),
});
export type ImportKeyRequest = ViewOf<typeof importKeyRequest>;

/** `peer` is the holder that lost its share. */
export const repairRequest = z.strictObject({ peer: reference, timeoutMs: timeoutMs.optional() });
export type RepairKeyRequest = OfKey<ViewOf<typeof repairRequest>>;

/** `wipe` also destroys the share on this host. */
export const retireRequest = z.strictObject({ wipe: z.boolean().default(false) });
export type RetireKeyRequest = OfKey<Optional<ViewOf<typeof retireRequest>>>;

const configHash = z
  .string()
  .regex(/^[0-9a-f]{64}$/, 'a configuration hash has 64 hexadecimal digits; see `bzzz key show`');

export const resolveRequest = z.strictObject({
  with: reference.meta({ description: 'the host whose holders and rules all hosts shall have' }),
  from: reference.optional().meta({
    description:
      'a host of the other branch; needed only if this host has the chosen configuration and several others differ',
  }),
  configHash: configHash.optional().meta({
    description: 'refuses the request unless that host still has this configuration',
  }),
});
export type ResolveKeyRequest = OfKey<ViewOf<typeof resolveRequest>>;

export const trustRequest = z.strictObject({ configHash });
export type TrustKeyRequest = OfKey<ViewOf<typeof trustRequest>>;

/** Names either `key` or `creator`. */
export const forgetRequest = z.strictObject({
  key: reference.optional(),
  creator: reference.optional().meta({ description: 'all keys that this member proposed' }),
  undo: z.boolean().optional().meta({ description: 'admits the key id or the creator again' }),
});
export type ForgetKeysRequest = ViewOf<typeof forgetRequest>;

export const signRequest = z.strictObject({
  key: reference,
  message: z.string().meta({ description: 'bytes, in `encoding`' }),
  encoding,
  shown: z.string().optional().meta({
    description: 'what the message has the hash of, in `encoding`: holders and operators read it',
  }),
  meta,
  /** Signs again although a result exists. */
  fresh: z.boolean().default(false),
  /** A delegate's share, as `key share` gave it out. */
  share: keyPackage.optional(),
  /** Operators may take a day to answer. */
  timeoutMs: z.int().min(1).max(LIMITS.signRequestMs).optional(),
});
/** A request for a signature, with its bytes decoded. */
export type SignRequest = Omit<ViewOf<typeof signRequest>, 'message' | 'encoding' | 'shown'> &
  Content;

export const verifyRequest = z.strictObject({
  message: z.string().meta({ description: 'bytes, in `encoding`' }),
  encoding,
  signature: z.string().max(1_024).meta({ description: 'hex' }),
});

export const settleShareRequest = z.strictObject({
  receipt: z.string().max(64),
  written: z.boolean(),
});

/** `reason` is the operator's text for the requester. */
export const denyRequest = z.strictObject({
  reason: z
    .string()
    .max(LIMITS.policyReasonBytes)
    .refine((s) => !/\p{C}/u.test(s), 'control characters')
    .default(''),
});

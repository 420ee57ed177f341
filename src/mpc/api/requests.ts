/**
 * Request schemas of the control API for keys and signatures, with the types that the signing
 * service accepts. In those types, member names have already been resolved to peer ids. The field
 * names are public JSON names and must not change.
 * @module
 */

import { z } from 'zod';
import { encoding, reference, text, timeoutMs, type ViewOf } from '../../base/api-schemas.ts';
import { LIMITS } from '../../base/limits.ts';
import { ECDSA_HASHES } from '../../formats/types.ts';
import type { SuppliedShare } from '../keys/supplied-share.ts';
import type { Content } from '../policy/request.ts';
import { reasonSchema } from '../sessions/approver.ts';
import { POLICIES } from '../types.ts';
import { ca, guard, limits } from './responses.ts';

/** A request plus the name or id of the key, which comes from the URL path. */
type WithKey<R> = R & { readonly key: string };
type Optional<R> = { readonly [K in keyof R]?: R[K] | undefined };

/** Allowed message formats, in the syntax of `bzzz key create --allow`. */
const rules = z.array(text(1_024)).min(1).max(16).meta({
  description:
    'Signing rules, each written as FORMAT[:LIMIT=VALUE,...]. A message must match at least one rule.',
});

/** The length is checked later by `checkMeta`, whose error gives the size in bytes. */
export const meta = z
  .string()
  .optional()
  .meta({ description: `Note for operators (a single line of at most ${LIMITS.metaBytes} bytes)` });

const newGuard = guard.nullable().optional().meta({
  description:
    "Require users' signatures, or null for no guard. By default, the key is guarded if the cluster has users.",
});
/** The API has applied the default guard, so an absent one means none. */
type Defaulted<R> = Omit<R, 'guard'> & { readonly guard?: ViewOf<typeof guard> | undefined };

/**
 * The schema checks little more than types. The service validates the numbers and names, so that it
 * can report a bad combination with a specific error code.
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
  guard: newGuard,
  allow: rules.optional(),
  ca: ca.optional(),
  ephemeral: z.boolean().optional(),
  meta,
  timeoutMs: timeoutMs.optional(),
});
export type NewKeyBody = ViewOf<typeof createKeyRequest>;
export type CreateKeyRequest = Defaulted<NewKeyBody>;

/** Every holder applies the defaults itself (protocols/dkg/ownership.ts). */
export const ownedKeyRequest = createKeyRequest
  .omit({ composition: true, ephemeral: true, ca: true })
  .partial({ suite: true, threshold: true })
  .extend({ guard: guard.optional() });
export type OwnedKeyRequest = ViewOf<typeof ownedKeyRequest>;

/** Imports a private key. The other fields are those of a new key. */
export const importPrivateKeyRequest = createKeyRequest.extend({
  privateKey: z
    .string()
    .regex(/^[0-9a-fA-F]{64}$/, '64 hexadecimal digits')
    .meta({ description: 'Ed25519 seed, X25519 private key or big-endian scalar, in hex' }),
});

export const refreshRequest = z.strictObject({ timeoutMs: timeoutMs.optional() });
export const reshareRequest = z.strictObject({
  threshold: z.number(),
  participants: z.array(reference).max(LIMITS.rosterMembers),
  timeoutMs: timeoutMs.optional(),
});
/** Without `participants` and `threshold`, this requests a refresh. */
export type ChangeKeyRequest = WithKey<Optional<ViewOf<typeof reshareRequest>>>;

/** Absent fields are left unchanged. */
export const rulesRequest = z.strictObject({
  requesters: z
    .array(reference)
    .min(1)
    .max(LIMITS.requesters)
    .nullable()
    .optional()
    .meta({ description: 'Hosts that may request signatures, or null to allow the holders' }),
  policy: z.enum(POLICIES).optional(),
  limits: z
    .strictObject({
      messageBytes: z.number().nullable().optional(),
      perMinute: z.number().nullable().optional(),
      namedTokens: z.boolean().nullable().optional(),
      policyProgram: z.boolean().nullable().optional(),
    })
    .optional()
    .meta({ description: 'Signing limits. Set a limit to null to remove it.' }),
  allow: rules
    .nullable()
    .optional()
    .meta({ description: 'Signing rules, or null to remove all rules' }),
  ca: ca.optional(),
  guard: guard.partial().nullable().optional().meta({
    description:
      "Require users' signatures, or null to remove the guard. Without `approvals`, their number is kept.",
  }),
  timeoutMs: timeoutMs.optional(),
});
export type KeyRulesRequest = WithKey<ViewOf<typeof rulesRequest>>;

/**
 * A key file in the format of the Zcash Foundation's FROST library. A key package (one share) takes
 * a few hundred bytes, and a public key package for 16 parties a few thousand.
 */
const keyPackage = text(16_384).meta({ description: 'Key package, as JSON or hex-encoded binary' });

/** Imports this host's share of a key that was generated elsewhere. */
export const importKeyRequest = z.strictObject({
  name: text(LIMITS.nameBytes),
  /** This host's key package. */
  keyPackage,
  publicKeyPackage: keyPackage,
  /** In the order of their FROST identifiers. */
  participants: z.array(reference).max(LIMITS.parties),
  purpose: z.string().max(LIMITS.purposeBytes).optional(),
  requesters: z.array(reference).max(LIMITS.requesters).optional(),
  policy: z.enum(POLICIES).optional(),
  limits: limits.optional(),
  guard: newGuard,
  timeoutMs: timeoutMs.optional(),
});
export type ImportKeyRequest = Defaulted<ViewOf<typeof importKeyRequest>>;

/** `peer` is the host that lost its share. */
export const repairRequest = z.strictObject({ peer: reference, timeoutMs: timeoutMs.optional() });
export type RepairKeyRequest = WithKey<ViewOf<typeof repairRequest>>;

/** `wipe` also destroys the share on this host. */
export const retireRequest = z.strictObject({ wipe: z.boolean().default(false) });
export type RetireKeyRequest = WithKey<Optional<ViewOf<typeof retireRequest>>>;

const configHash = z
  .string()
  .regex(/^[0-9a-f]{64}$/, 'a configuration hash of 64 hexadecimal digits (see `bzzz key show`)');

export const resolveRequest = z.strictObject({
  with: reference.meta({
    description: 'Host whose key configuration all other hosts should adopt',
  }),
  from: reference.optional().meta({
    description:
      'Host on the other branch of the fork. Required only if this host has the chosen configuration and several other configurations exist.',
  }),
  configHash: configHash.optional().meta({
    description:
      'Expected configuration hash. The request fails if the chosen host has a different configuration.',
  }),
});
export type ResolveKeyRequest = WithKey<ViewOf<typeof resolveRequest>>;

export const recoveryReviewRequest = z.strictObject({
  participants: z
    .array(reference)
    .max(LIMITS.parties)
    .meta({ description: 'Hosts that take part and become the holders' }),
  backups: z.array(z.string()).max(64).optional().meta({
    description:
      "This host's shares from its backup files, as `bzzz key recover` encodes them. The daemon keeps them in memory for an hour.",
  }),
});

export const recoverRequest = z.strictObject({
  participants: recoveryReviewRequest.shape.participants,
  planHash: configHash.meta({ description: 'The `planHash` of the review' }),
  timeoutMs: timeoutMs.optional(),
});

export interface RecoverKeyRequest {
  readonly key: string;
  readonly participants: readonly string[];
  /** Without it, the consent is for whatever the plan is now. */
  readonly planHash?: string | undefined;
  readonly timeoutMs?: number | undefined;
  /** The service copies these shares. */
  readonly backups?: readonly SuppliedShare[];
}

export const trustRequest = z.strictObject({ configHash });
export type TrustKeyRequest = WithKey<ViewOf<typeof trustRequest>>;

/** Exactly one of `key` and `creator` must be given. */
export const forgetRequest = z.strictObject({
  key: reference.optional(),
  creator: reference.optional().meta({ description: 'Forget all keys created by this host' }),
  undo: z
    .boolean()
    .optional()
    .meta({ description: 'Accept the forgotten key ID or creator again' }),
});
export type ForgetKeysRequest = ViewOf<typeof forgetRequest>;

/** The fields of signing and verification requests that only some suites accept. */
export const optionFields = {
  hash: z.enum(ECDSA_HASHES).optional().meta({
    description:
      'ECDSA keys only: hash to apply to the message (default: sha256). With `none`, the message is a 32-byte digest.',
  }),
  path: z.string().max(256).optional().meta({
    description:
      'ed25519, secp256k1-tr and ecdsa-secp256k1 keys only: non-hardened derivation path, such as m/0/7',
  }),
};

export const signRequest = z.strictObject({
  key: reference,
  message: z.string().meta({ description: 'Message to sign, encoded as specified by `encoding`' }),
  encoding,
  shown: z.string().optional().meta({
    description:
      'Original content whose hash is in the message, encoded as specified by `encoding`. Holders and approvers use it to review the request.',
  }),
  ...optionFields,
  meta,
  /** Sign again even if a cached result exists. */
  fresh: z.boolean().default(false),
  /**
   * This host's share, if it was exported with `key share` and is now supplied for this one
   * signature.
   */
  share: keyPackage.optional(),
  /** Can be long, because operators may take a day to approve. */
  timeoutMs: z.int().min(1).max(LIMITS.signRequestMs).optional(),
});
/**
 * A signing request whose message and `shown` have been decoded to bytes. `shown` is the content
 * whose hash is in the message, sent along for review.
 */
export type SignRequest = Omit<ViewOf<typeof signRequest>, 'message' | 'encoding' | 'shown'> &
  Content & {
    /** The caller, such as `token ci`. */
    readonly requestedBy?: string | undefined;
    /** Correlates the hosts' audit entries. */
    readonly operationId?: string | undefined;
  };

export const psbtRequest = signRequest.pick({ key: true, meta: true, timeoutMs: true }).extend({
  psbt: z.string().meta({ description: 'A PSBT of version 0, in base64' }),
});

export const verifyRequest = z.strictObject({
  message: z
    .string()
    .meta({ description: 'Message to verify, encoded as specified by `encoding`' }),
  encoding,
  signature: z.string().max(1_024).meta({ description: 'hex' }),
  ...optionFields,
});

export const settleShareRequest = z.strictObject({
  receipt: z.string().max(64),
  written: z.boolean(),
});

/** `reason` is passed on to the host that requested the signature. */
export const denyRequest = z.strictObject({ reason: reasonSchema.default('') });

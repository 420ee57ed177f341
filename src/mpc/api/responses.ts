/**
 * Response schemas of the control API for keys, signatures and sessions (runs of a threshold
 * protocol), with their TypeScript types. The field names are public JSON names and must not
 * change.
 *
 * A key's holders, or parties, are the hosts with a share. Its requesters are the hosts that may
 * request signatures. Its epoch increases with each refresh or reshare.
 * @module
 */

import { z } from 'zod';
import { count, hex, peerId, time, type ViewOf } from '../../base/api-schemas.ts';
import { BACKUP_STATES } from '../../base/previous-release.ts';
import { BITCOIN_NETWORKS, ECDSA_HASHES } from '../../formats/types.ts';
import { ROLES } from '../../roster/types.ts';
import { SUITES } from '../../threshold/suite-names.ts';
import { CA_BYTES, nameConstraints } from '../key-config.ts';
import { VALIDITIES } from '../keys/key-age.ts';
import { PROPOSAL_KINDS } from '../proposal.ts';
import {
  HOLDER_PROBLEMS,
  KEY_STATES,
  PROTECTION_STATES,
  REMEDY_ACTIONS,
} from '../redundancy/states.ts';
import { KEY_EXPORT_FORMATS, POLICIES } from '../types.ts';

const party = z.strictObject({ peerId, index: z.int().min(1), role: z.enum(ROLES) });

/** How this host's operator voted on a key change. `none` means that this host has no vote. */
const vote = z.enum(['waiting', 'approved', 'denied', 'none']);

/** Limits that holders enforce on each requester. Empty if there are none. */
export const limits = z.strictObject({
  messageBytes: z.number().exactOptional(),
  perMinute: z.number().exactOptional(),
  namedTokens: z.boolean().exactOptional(),
  policyProgram: z.boolean().exactOptional().meta({
    description: 'Whether a holder without a policy program refuses to use the key',
  }),
});

/**
 * Summary of a key change that operators were asked to approve. `bzzz session show` has the
 * details.
 */
const pendingChange = z.strictObject({
  sessionId: hex,
  state: z.enum(['open', 'agreed']),
  /** Whether the change retires the key. */
  retires: z.boolean(),
  initiator: peerId,
  answer: vote,
  waitingFor: z.array(peerId),
  /** Number of operator approvals still needed. */
  needs: count,
  /** Why an agreed change has not taken effect yet, or why an approval does not count. */
  reason: z.string().optional(),
});
export type PendingChangeView = ViewOf<typeof pendingChange>;

const ruleWarnings = z.array(z.string()).optional().meta({
  description: 'Ways in which the signing rules may allow more than intended. Absent if none.',
});

export const guard = z.strictObject({ approvals: z.number() }).meta({
  description:
    "Holders require a user's signature on every request, and this many approvals by other users",
});

const hexUpTo = (bytes: number) =>
  z
    .string()
    .max(2 * bytes)
    .regex(/^(?:[0-9a-f]{2})+$/, 'pairs of lowercase hexadecimal digits');

export const ca = z
  .discriminatedUnion('kind', [
    z.strictObject({ kind: z.literal('ssh') }),
    z.strictObject({
      kind: z.literal('x509'),
      subject: hexUpTo(CA_BYTES.subject).meta({ description: "The CA's name in DER, as hex" }),
      url: z.string().max(CA_BYTES.url).optional(),
      root: hexUpTo(32).min(64).optional(),
      keyIdentifier: hexUpTo(CA_BYTES.keyIdentifier).optional(),
      nameConstraints: nameConstraints.optional().meta({
        description: 'The domains, IP addresses, mailboxes and URI hosts that the root permits',
      }),
    }),
  ])
  .meta({ description: 'Makes the key a managed CA. Afterwards, only `url` can change.' });

const keyConfig = z.strictObject({
  threshold: count,
  parties: z.array(party),
  requesters: z.array(peerId),
  policy: z.enum(POLICIES),
  limits: limits.optional(),
  guard: guard.optional(),
  ca: ca.optional(),
  allow: z
    .array(z.strictObject({ form: z.string(), limits: z.array(z.tuple([z.string(), z.string()])) }))
    .optional(),
});

/** A holder whose configuration of a key differs from this host's. */
const conflict = z.strictObject({
  peerId,
  configHash: hex,
  /**
   * This field, `epoch` and `terms` are absent if the holder sent no signed history of the key that
   * proves them.
   */
  configNumber: count.optional(),
  epoch: count.optional(),
  /** The key's configuration on that holder, or null if it is retired there. */
  terms: keyConfig.nullable().optional(),
  /** The configuration on this host, for comparison. */
  localTerms: keyConfig,
});

/** A step for an operator. `Remedy` in redundancy/assessment.ts describes the fields. */
const remedy = z.strictObject({
  action: z.enum(REMEDY_ACTIONS),
  hosts: z.array(peerId),
  on: z.array(peerId).meta({ description: 'The command must run on each of these hosts' }),
  configHash: hex.optional(),
  fromEpoch: count.optional(),
  returning: z.array(peerId).optional(),
  unlock: z.array(peerId).optional().meta({
    description: 'Run `bzzz recovery unlock` on these hosts, and on any new holder, first',
  }),
  command: z.string().optional(),
  text: z.string(),
});

const redundancy = z.strictObject({
  state: z.enum(KEY_STATES),
  verified: count.meta({
    description:
      'Holders that proved their share when last checked. An offline holder keeps its last ' +
      'result until this host restarts.',
  }),
  spare: z.int().meta({
    description:
      'Holders that can use the key now, minus the threshold. Unchecked shares count as intact.',
  }),
  holders: z.array(
    z.strictObject({
      peerId,
      share: z.enum(['verified', 'missing', 'damaged', 'outdated', 'unconfirmed', 'unknown']),
      checkedAt: time.optional(),
      problem: z.enum(HOLDER_PROBLEMS).optional(),
    }),
  ),
  backups: z
    .strictObject({ state: z.enum(BACKUP_STATES), needed: z.array(peerId) })
    .optional()
    .meta({ deprecated: true, description: 'Use `snapshot`' }),
  /** Absent without a recovery list. */
  protection: z
    .strictObject({
      state: z.enum(PROTECTION_STATES),
      unlisted: z.array(peerId).meta({ description: 'Holders that the recovery list lacks' }),
      mismatched: z.array(peerId).meta({ description: 'Holders that use another recovery key' }),
      unsealed: z.array(peerId).meta({ description: 'Holders that send no seal' }),
    })
    .optional(),
  snapshot: z
    .strictObject({
      createdAt: time,
      isCurrent: z
        .boolean()
        .meta({ description: "Whether it has the key's current holders, rules and recovery keys" }),
    })
    .optional(),
  /** This host retains an old share until these holders confirm their new ones. */
  retainedFor: z.array(peerId).optional(),
  /** The next step. Absent if the key is healthy. */
  remedy: remedy.optional(),
  /** The last resort if the remedy needs hosts that cannot return. `remedy.text` has every step. */
  fallback: remedy.optional(),
});
export type RedundancyView = ViewOf<typeof redundancy>;

const total = z.strictObject({
  rule: z.string(),
  user: z.string().optional().meta({ description: "Present if the rule is a user's" }),
  limit: z.string().meta({ description: 'As in the rule, such as total=10ether/24h' }),
  spent: z.string().meta({ description: 'A decimal integer in the smallest unit' }),
  remaining: z.string().meta({ description: 'A decimal integer in the smallest unit' }),
  text: z.string().meta({ description: 'The remaining amount and the limit, for people' }),
});
export type TotalView = z.infer<typeof total>;

export const key = z.strictObject({
  keyId: hex,
  name: z.string(),
  suite: z.enum(SUITES),
  threshold: count,
  parties: z.array(party),
  publicKey: hex,
  epoch: count,
  address: z.string(),
  sessionId: hex,
  /** Null if this host did not take part in creating the key. */
  createdAt: time.nullable(),
  /**
   * The status on this host:
   *
   * - `active`: it has a usable share.
   * - `pending`: it has a share, but not all participants have confirmed the key yet.
   * - `public`: it is not a holder.
   * - `stale`: its share is from an older epoch and cannot sign.
   * - `lost`: its share is missing.
   * - `stopped`: its operator disabled the key.
   * - `retired`: the key is retired, or this host is waiting for other operators to agree to that
   *   (see `waitingFor`).
   */
  status: z.enum(['active', 'pending', 'public', 'stale', 'lost', 'stopped', 'retired']),
  /**
   * Whether the shares are due for a refresh, judging by their age. Absent for a retired or pending
   * key.
   */
  validity: z.enum(VALIDITIES).optional(),
  /** Holders whose operators have not yet voted on the key's retirement. */
  waitingFor: z.array(peerId).optional(),
  /** The state of all holders' shares. Absent for a retired or pending key. */
  redundancy: redundancy.optional(),
  /** Pending changes. Absent if there are none. */
  changes: z.array(pendingChange).optional(),
  /** Hash of the holders, the rules and the number of changes. Absent for a pending key. */
  configHash: hex.optional(),
  /** Number of changes to the holders or rules so far. */
  configNumber: count.optional(),
  /** Present if the latest change is a rule change or the retirement. */
  lastChange: z
    .strictObject({
      confirmed: z.boolean().meta({
        description: 'A threshold of holders have confirmed the change, so it cannot expire',
      }),
      waitingFor: z.array(peerId).meta({
        description: 'Holders that have not confirmed it, and may still enforce the previous rules',
      }),
      /** The key is protected, so a holder can confirm only with its share. */
      needsProofs: z.literal(true).optional(),
    })
    .optional(),
  /**
   * This host signed the result of a reshare that did not complete, and that can still take effect.
   * `recipients` were dealt shares. The list is empty if they are unknown.
   */
  undecidedReshare: z.strictObject({ recipients: z.array(peerId) }).optional(),
  /** How much of the space for rule changes is used. Absent below 75. */
  historyPercent: count.optional(),
  /** Present if another key has the same public key. */
  duplicate: z
    .strictObject({
      /** The other key, or one of them. */
      keyId: hex,
      /** Whether a threshold of this key's holders have proved their shares. A fake key's cannot. */
      proven: z.boolean(),
    })
    .optional(),
  /** The member that proposed the key. */
  creator: peerId.optional(),
  /** Absent if no holder has reported a different configuration. */
  conflicts: z.array(conflict).optional(),
  unconfirmedBy: z.array(peerId).optional().meta({
    description: 'After a refresh or reshare, the holders that have not confirmed their new shares',
  }),
  /**
   * The key was restored from a backup. It is unusable until other holders confirm that its
   * configuration is current, or until `key start` is run.
   */
  restored: z.literal(true).optional(),
  /** The name belongs to another key, so this key can be addressed only by id. */
  shadowed: z.literal(true).optional(),
  /** Whether a generated decryption key had a commitment round. Absent for other keys. */
  commitmentRound: z.boolean().optional(),
  transitVersion: count.optional().meta({
    description: "The key's version in the transit API. Absent if it is 1.",
  }),
  purpose: z.string(),
  requesters: z.array(peerId),
  policy: z.enum(POLICIES),
  limits,
  /**
   * Allowed message formats, in the syntax of `bzzz key create --allow`. Absent if unrestricted.
   */
  allow: z.array(z.string()).optional(),
  ca: ca.optional(),
  guard: guard.optional(),
  owner: z
    .strictObject({
      prefix: z.string(),
      user: z.string().meta({ description: 'The user who created the key' }),
      request: z.string().meta({ description: "Hash of that user's signed request" }),
      holders: z.array(peerId).meta({ description: 'The first holders' }),
      threshold: z.int().meta({ description: 'The first threshold' }),
    })
    .optional()
    .meta({ description: 'Present if the key belongs to the users with keys:PREFIX' }),
  unverifiedHolders: z.array(peerId).optional().meta({
    description:
      'The first holders that left before the cluster was hardened, if one compromised host could have created the key with them',
  }),
  guardWarnings: z.array(z.string()).optional().meta({
    description: "Problems of the key's approvals under this host's access list. Absent if none.",
  }),
  ruleWarnings,
  totals: z.array(total).readonly().optional().meta({
    description: 'What remains of each total. Only a request for one key returns it.',
  }),
  /** The key was generated elsewhere, so someone may have had the full private key. */
  imported: z.boolean(),
  existedInFull: z.literal(true).optional().meta({
    description: "The key was imported from a full private key, which its creator's host has seen",
  }),
  /** BIP 341 output with no script path. Only for secp256k1-tr keys that were not imported. */
  taproot: z.strictObject({ outputKey: hex, scriptPubKey: hex }).optional(),
});
export type KeyView = ViewOf<typeof key>;

/** A key with its `unverifiedHolders`. */
export const unverifiedKey = z.strictObject({
  name: z.string(),
  keyId: hex,
  holders: z.array(peerId),
});
export type UnverifiedKey = ViewOf<typeof unverifiedKey>;

/** What `key recover` would do. */
export const recoveryReview = z.strictObject({
  /** `done` means that the key has already been recovered with these participants. */
  state: z.enum(['needed', 'done']),
  /** The same on every participant. */
  planHash: hex,
  /** The epoch whose shares are used. */
  epoch: count,
  /** The participants that have a share of that epoch. */
  sources: z.array(peerId),
  /** The configuration after the recovery. */
  config: keyConfig,
  localConfig: keyConfig,
  /** Whether the rules differ from those on this host, or come from a snapshot without proof. */
  changesRules: z.boolean(),
  /** The name with which each participant first joined, by peer ID. No voter can change it. */
  firstNames: z.record(z.string(), z.string()).optional(),
});
export type RecoveryReview = ViewOf<typeof recoveryReview>;

/** The result of `key resolve` or `key recover` on this host. */
export const resolution = z.strictObject({
  /** `waiting` means that more of the holders in `waitingFor` must run the same command. */
  state: z.enum(['done', 'waiting']),
  waitingFor: z.array(peerId),
  key,
});
export type ResolveResponse = ViewOf<typeof resolution>;

/** The result of `key forget`, as key ids. */
export const forgotten = z.strictObject({
  forgotten: z.array(hex),
  /** The creator's keys that were not deleted, because this host holds a share of them. */
  kept: z.array(hex),
});
export type ForgetResponse = ViewOf<typeof forgotten>;

/** The result of an import on this host. */
export const imported = z.strictObject({
  /** `waiting`: the hosts in `waitingFor` have not yet imported with the same configuration. */
  state: z.enum(['done', 'waiting']),
  waitingFor: z.array(peerId),
  /** Null until the import is done. */
  key: key.nullable(),
});
export type ImportResponse = ViewOf<typeof imported>;

const keyFormat = z.enum(KEY_EXPORT_FORMATS);
export const exportQuery = z.strictObject({
  format: keyFormat.default('pem'),
  path: z
    .string()
    .max(256)
    .optional()
    .meta({ description: 'Non-hardened path of a derived key, such as m/0/7' }),
  network: z.enum(BITCOIN_NETWORKS).optional().meta({
    description: 'Bitcoin network of the formats taproot, xpub and descriptor (default: mainnet)',
  }),
});
export const exported = z.strictObject({
  format: keyFormat,
  text: z.string(),
});
export type ExportResponse = ViewOf<typeof exported>;
export const exportedShare = z.strictObject({ format: z.literal('zf-json'), text: z.string() });
/**
 * A share that was held only in memory and is being exported to its operator. The client sends the
 * receipt back to confirm that it has written the share to a file.
 */
export const lentShare = exportedShare.extend({ receipt: z.string() });
export type LentShareResponse = ViewOf<typeof lentShare>;

/** A signing request's hash and path. Only ECDSA requests show the empty path. */
const optionFields = { hash: z.enum(ECDSA_HASHES).optional(), path: z.string().optional() };

const caller = z.string().meta({
  description:
    'Client, as reported by its host: `token NAME`, `user NAME`, `mcp`, `owner` or `group`',
});

/** One host's report of who approved or denied a request. */
const decision = z.strictObject({
  peerId,
  state: z.enum(['approved', 'denied']),
  by: caller,
  reason: z.string().optional(),
});
export type DecisionView = ViewOf<typeof decision>;

export const decisions = z.array(decision).optional().meta({
  description: 'Approvals and denials. Absent if there are none.',
});

export const signature = z.strictObject({
  signature: hex,
  /** The derived key, if the request has a path. */
  publicKey: hex,
  suite: z.enum(SUITES),
  /** SHA-256 of the message, whatever `hash` is. */
  messageHash: hex,
  ...optionFields,
  /** ECDSA keys only: the 32 bytes that were signed. */
  digest: hex.optional(),
  signers: z.array(peerId),
  sessionId: hex,
  /**
   * The result's record address. Null for credentials, such as logins, that a key with `allow`
   * rules signed. Those are not published.
   */
  address: z.string().nullable(),
  requestId: hex.meta({ description: 'Identifies the key, the message, `hash` and `path`' }),
  attempts: count,
  cached: z.boolean(),
  elapsedMs: z.number(),
  decisions,
});
export type SignResponse = ViewOf<typeof signature>;

export const psbtSignatures = z.strictObject({
  txid: hex,
  /** SHA-256 of the PSBT. */
  messageHash: hex,
  signatures: z
    .array(z.strictObject({ input: count, signature: hex }))
    .meta({ description: "The key path signature of each of the key's inputs, as in its witness" }),
  decisions,
});
export type PsbtResponse = ViewOf<typeof psbtSignatures>;

export const result = signature
  .pick({
    signature: true,
    publicKey: true,
    suite: true,
    messageHash: true,
    hash: true,
    path: true,
    requestId: true,
  })
  .extend({
    address: z.string(),
    key: z.string().meta({ description: 'Name of the key' }),
    keyId: hex,
    verified: z.boolean().meta({
      description: "Whether the signature was verified. If not, it is only one holder's claim.",
    }),
    record: hex.meta({ description: 'The record, signed by one holder' }),
  });
export type ResultResponse = ViewOf<typeof result>;

export const verified = z.strictObject({ valid: z.boolean() });
export type VerifyResponse = ViewOf<typeof verified>;

/** A proposed change to a key's configuration, and the state of the operators' vote on it. */
const keyChange = z.strictObject({
  state: z.enum(['open', 'agreed', 'done', 'over']),
  /** Name of the key. */
  key: z.string(),
  answer: vote,
  waitingFor: z.array(peerId),
  /** Number of operator approvals still needed. */
  needs: count,
  before: keyConfig,
  /** Null if the change retires the key. */
  after: keyConfig.nullable(),
  ruleWarnings,
  /** Why the change was abandoned, or has not taken effect yet. */
  reason: z.string().optional(),
});
export type KeyChangeView = ViewOf<typeof keyChange>;

const meta = z
  .string()
  .optional()
  .meta({ description: 'Note from the requester. Its content is not verified.' });

/**
 * Labelled rows for an operator to review. Values are complete, with invisible characters escaped.
 */
export const details = z.array(z.strictObject({ name: z.string(), values: z.array(z.string()) }));

export const session = z.strictObject({
  sessionId: hex,
  kind: z.enum([...PROPOSAL_KINDS, 'decrypt']),
  state: z.string(),
  /** Set for a `reshare` that keeps the same holders. */
  refresh: z.literal(true).optional(),
  /**
   * Set if this host did not take part, and relies on other hosts' reports that the session
   * completed.
   */
  reported: z.literal(true).optional(),
  keyId: hex.optional(),
  /** Name of the key. Absent if this host does not know the key. */
  key: z.string().optional(),
  purpose: z.string().optional(),
  meta,
  initiator: peerId,
  /** The host that requested the signature or decryption. */
  requester: peerId.optional(),
  items: z
    .array(z.strictObject({ messageHash: hex, ...optionFields, requestId: hex, meta }))
    .optional()
    .meta({
      description:
        'The requests of a signing session that has several. A session with one request has these fields itself.',
    }),
  /** Signing only: SHA-256 of the message. */
  messageHash: hex.optional(),
  ...optionFields,
  /** Identical for all requests with the same key and the same message or ciphertext. */
  requestId: hex.optional(),
  /** Signing only: identical for all sessions that one client call started. */
  askId: hex.optional(),
  /** The hosts or users that have not yet decided on a request. Absent if there are none. */
  waitingFor: z.array(peerId).optional(),
  /** How many of those in `waitingFor` must still approve. */
  needs: count.optional(),
  /** Signing only: the holders that are known to have refused. */
  refusals: z
    .array(
      z.strictObject({
        peerId,
        rule: z.string().optional().meta({ description: 'Rule that caused the refusal' }),
        reason: z.string().optional(),
      }),
    )
    .optional(),
  parties: z.array(party.extend({ state: z.string() })),
  attempt: count,
  createdAt: time,
  expiresAt: time,
  endedAt: time.optional(),
  error: z.strictObject({ code: z.string(), message: z.string() }).optional(),
  culprits: z.array(peerId).optional(),
  requestedBy: caller.optional(),
  deadline: time.optional().meta({
    description: 'When the client stops waiting. `expiresAt` is the end of this session only.',
  }),
  decisions,
  change: keyChange.optional(),
  events: z.array(
    z.strictObject({
      author: z.string(),
      kind: z.string(),
      time,
      message: z
        .string()
        .optional()
        .meta({ description: 'Reason why the reporting host ended the session' }),
      silent: z
        .array(peerId)
        .optional()
        .meta({ description: 'Hosts that did not respond to the reporting host' }),
    }),
  ),
  /**
   * Record addresses of the session's proposal (the signed request that started it) and of each
   * host's event log.
   */
  addresses: z.strictObject({ proposal: z.string(), events: z.array(z.string()) }).optional(),
});
export type SessionResponse = ViewOf<typeof session>;

/**
 * An enrollment: a key whose creation waits for members to join with a token, because discovery
 * could not find enough participants.
 */
export const enrollment = z.strictObject({
  name: z.string(),
  suite: z.enum(SUITES),
  threshold: count,
  reason: z.string(),
  need: count,
  /** Number of members currently available as participants, capped at `need`. */
  have: count,
  /** Members that joined with the token. */
  joined: z.array(peerId),
  token: z.string(),
  expiresAt: time,
});
export type EnrollmentView = ViewOf<typeof enrollment>;

/** The response to a host that joined an enrollment. */
export const joined = z.strictObject({
  name: z.string(),
  suite: z.enum(SUITES),
  threshold: count,
  /** The host that creates the key once enough members are connected. */
  proposer: peerId,
  need: count,
  have: count,
});
export type JoinEnrollmentResponse = ViewOf<typeof joined>;

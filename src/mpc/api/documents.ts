/**
 * Keys, signatures and sessions as the control socket shows them: the schema of each JSON document
 * and its type.
 * @module
 */
import { z } from 'zod';
import { count, hex, peerId, time, type ViewOf } from '../../base/api-schemas.ts';
import { ROLES } from '../../roster/types.ts';
import { FORMS } from '../formats/types.ts';
import { VALIDITIES } from '../keys/key-age.ts';
import { PROPOSAL_KINDS } from '../proposal.ts';
import { POLICIES, SUITES } from '../types.ts';

const party = z.strictObject({ peerId, index: z.int().min(1), role: z.enum(ROLES) });

/** The answer of this host's operator to a change of a key; `none`: this host has no vote. */
const answer = z.enum(['waiting', 'approved', 'denied', 'none']);

/** What holders let each requester ask for; empty when nothing is limited. */
export const limits = z.strictObject({
  messageBytes: z.number().exactOptional(),
  perMinute: z.number().exactOptional(),
});

/** A change of a key that operators were asked about; `bzzz session show` has the terms. */
const openChange = z.strictObject({
  sessionId: hex,
  state: z.enum(['open', 'agreed']),
  /** Whether the change retires the key. */
  retires: z.boolean(),
  initiator: peerId,
  answer,
  waitingFor: z.array(peerId),
  /** The number of consents that are missing. */
  needs: count,
  /** Why the change is not in force though it was agreed. */
  reason: z.string().optional(),
});
export type OpenChangeDocument = ViewOf<typeof openChange>;

const terms = z.strictObject({
  threshold: count,
  parties: z.array(party),
  requesters: z.array(peerId),
  policy: z.enum(POLICIES),
  limits: limits.optional(),
  allow: z
    .array(z.strictObject({ form: z.string(), limits: z.array(z.tuple([z.string(), z.string()])) }))
    .optional(),
});

/** A holder whose configuration of a key differs from this host's. */
const conflict = z.strictObject({
  peerId,
  configHash: hex,
  /** This and the following fields are absent if the holder's certificate does not prove them. */
  configNumber: count.optional(),
  epoch: count.optional(),
  /** null if the key is retired there. */
  terms: terms.nullable().optional(),
  /** The terms on this host, for comparison. */
  localTerms: terms,
});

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
  /** null on a node that took no part in making it. */
  createdAt: time.nullable(),
  /**
   * `active`: a share is here; `pending`: it waits for the certificate; `public`: no share, and
   * none is due; `stale`: it is of an older epoch and never signs; `lost`: it is gone;
   * `stopped`: its operator stopped it on this host; `retired`: nobody signs with the key any more,
   * or this host does not and waits for the operators of others, see `waitingFor`.
   */
  status: z.enum(['active', 'pending', 'public', 'stale', 'lost', 'stopped', 'retired']),
  /** By the age of its shares; absent for a key that is retired or waits for its certificate. */
  validity: z.enum(VALIDITIES).optional(),
  /** Holders whose operators have not answered to its retirement. */
  waitingFor: z.array(peerId).optional(),
  /** Absent when there is none. */
  changes: z.array(openChange).optional(),
  /** Identifies the holders, the rules and the number of changes; absent for a pending key. */
  configHash: hex.optional(),
  /** The number of changes of holders or rules so far. */
  configNumber: count.optional(),
  /** The member that proposed the key. */
  creator: peerId.optional(),
  /** Absent when no holder has reported another configuration. */
  conflicts: z.array(conflict).optional(),
  /** It comes from a backup, and waits for other holders to confirm it or for `key start`. */
  restored: z.literal(true).optional(),
  /** Another key had the name first; this one is reachable only by its id. */
  shadowed: z.literal(true).optional(),
  purpose: z.string(),
  requesters: z.array(peerId),
  policy: z.enum(POLICIES),
  limits,
  /** What it may sign, as `bzzz key create --allow` takes it; absent for any message. */
  allow: z.array(z.string()).optional(),
  /** Made elsewhere: somebody may have had it in whole. */
  imported: z.boolean(),
  /** Of a secp256k1-tr key that was made here: BIP 341, with no script path. */
  taproot: z.strictObject({ outputKey: hex, scriptPubKey: hex }).optional(),
});
export type KeyDocument = ViewOf<typeof key>;

/** The result of `key resolve` on this host. */
export const resolution = z.strictObject({
  /** `waiting`: more of the holders in `waitingFor` must run the same command. */
  state: z.enum(['done', 'waiting']),
  waitingFor: z.array(peerId),
  key,
});
export type ResolutionDocument = ViewOf<typeof resolution>;

/** The result of `key forget`, as key ids. */
export const forgotten = z.strictObject({
  forgotten: z.array(hex),
  /** Keys of the creator that stay, because this host holds a share of them. */
  kept: z.array(hex),
});
export type ForgetDocument = ViewOf<typeof forgotten>;

/** The result of an import on this host. */
export const imported = z.strictObject({
  /** `waiting`: the hosts in `waitingFor` have not imported their shares under the same terms. */
  state: z.enum(['done', 'waiting']),
  waitingFor: z.array(peerId),
  /** The key, when it is done. */
  key: key.nullable(),
});
export type ImportDocument = ViewOf<typeof imported>;

const keyFormat = z.enum(['pem', 'ssh', 'zf-json', 'minisign', 'signify']);
export const exportFormat = keyFormat.default('pem');
export const exported = z.strictObject({
  format: keyFormat,
  text: z.string(),
});
export type ExportDocument = ViewOf<typeof exported>;
export const exportedShare = z.strictObject({ format: z.literal('zf-json'), text: z.string() });
export type ShareDocument = ViewOf<typeof exportedShare>;
/** A share that was lent to a delegate; the client settles the loan with the receipt. */
export const lentShare = exportedShare.extend({ receipt: z.string() });
export type LentShareDocument = ViewOf<typeof lentShare>;

export const signature = z.strictObject({
  signature: hex,
  publicKey: hex,
  suite: z.enum(SUITES),
  messageHash: hex,
  signers: z.array(peerId),
  sessionId: hex,
  /** null for a login or a token of a key with `allow`, which are not published. */
  address: z.string().nullable(),
  requestId: hex,
  attempts: count,
  cached: z.boolean(),
  elapsedMs: z.number(),
});
export type SignDocument = ViewOf<typeof signature>;

export const verified = z.strictObject({ valid: z.boolean() });
export type VerifyDocument = ViewOf<typeof verified>;

/** New terms of a key: the question to operators, and their answers. */
const keyChange = z.strictObject({
  state: z.enum(['open', 'agreed', 'done', 'over']),
  /** Name of the key. */
  key: z.string(),
  answer,
  waitingFor: z.array(peerId),
  /** The number of consents that are missing. */
  needs: count,
  before: terms,
  /** null: the key is retired. */
  after: terms.nullable(),
  /** Why the change is over, or not in force yet. */
  reason: z.string().optional(),
});
export type ChangeDocument = ViewOf<typeof keyChange>;

/** What a message is, as this host reads it. Texts from outside are cut. */
const what = z.strictObject({
  form: z.enum(FORMS),
  /** One line. */
  text: z.string(),
  fields: z.record(
    z.string(),
    z.union([z.string(), z.number(), z.boolean(), z.null(), z.array(z.string())]),
  ),
});

const meta = z
  .string()
  .optional()
  .meta({ description: "the requester's note; nothing verifies what it says" });

/** The question to this node's operator, for a key with policy `approve`, and the answer. */
const approval = z.strictObject({
  state: z.enum(['waiting', 'approved', 'denied', 'over']),
  /** Name of the key. */
  key: z.string(),
  purpose: z.string(),
  requester: peerId,
  /** SHA-256. */
  messageHash: hex,
  /** Bytes. */
  messageSize: count,
  /** Absent from a daemon that runs on after an upgrade. */
  what: what.optional(),
  meta,
  /** The operator's reason, with `denied`. */
  reason: z.string().optional(),
});
export type ApprovalDocument = ViewOf<typeof approval>;

/** The bytes of a request for a signature, for the operator who is asked. */
export const content = z.strictObject({
  message: hex,
  shown: hex.nullable().meta({ description: 'what the message has the hash of' }),
});
export type ContentDocument = ViewOf<typeof content>;

/** Rows for an operator to read. Values are complete, and invisible characters are escaped. */
export const details = z.array(z.strictObject({ name: z.string(), values: z.array(z.string()) }));

/** The decoded message of a signing request. */
export const review = z.strictObject({
  sessionId: hex.meta({ description: 'the running session of the request' }),
  details,
});
export type ReviewDocument = ViewOf<typeof review>;

export const session = z.strictObject({
  sessionId: hex,
  kind: z.enum(PROPOSAL_KINDS),
  state: z.string(),
  /** A `reshare` that gives the same holders new shares. */
  refresh: z.literal(true).optional(),
  /** Others reported it `completed`: this node takes no part in it and saw no result. */
  reported: z.literal(true).optional(),
  keyId: hex.optional(),
  /** Name of the key; absent for one that this node does not know. */
  key: z.string().optional(),
  purpose: z.string().optional(),
  meta,
  initiator: peerId,
  /** Of a signature: who asked for it. */
  requester: peerId.optional(),
  /** Of a signature: SHA-256 of the message. */
  messageHash: hex.optional(),
  /** Of a signature: the same for equal requests, in all of their sessions. */
  requestId: hex.optional(),
  /** Of a signature: the same in all sessions that one request took. */
  askId: hex.optional(),
  /** Hosts whose operators have been asked and have not answered. Absent when there are none. */
  waitingFor: z.array(peerId).optional(),
  /** Of a signature, with `waitingFor`: how many of them must still say yes. */
  needs: count.optional(),
  /** Of a signature: holders that refused it, as far as this node heard. */
  refusals: z
    .array(
      z.strictObject({
        peerId,
        rule: z.string().optional().meta({ description: '`approval`: its operator said no' }),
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
  approval: approval.optional(),
  change: keyChange.optional(),
  events: z.array(
    z.strictObject({
      author: z.string(),
      kind: z.string(),
      time,
      message: z.string().optional().meta({ description: 'why its author ended the session' }),
      silent: z.array(peerId).optional().meta({ description: 'whom its author did not hear' }),
    }),
  ),
  /** Of one session of a key: where its proposal stands, and what each host saw. */
  addresses: z.strictObject({ proposal: z.string(), events: z.array(z.string()) }).optional(),
});
export type SessionDocument = ViewOf<typeof session>;

/** A key that waits here for its parties, because discovery fails. */
export const gathering = z.strictObject({
  name: z.string(),
  suite: z.enum(SUITES),
  threshold: count,
  reason: z.string(),
  need: count,
  /** Members that could be parties now, at most as many as are needed. */
  have: count,
  /** Members that joined with the token. */
  joined: z.array(peerId),
  token: z.string(),
  expiresAt: time,
});
export type GatheringDocument = ViewOf<typeof gathering>;

/** The answer to a host that joined such a key. */
export const joined = z.strictObject({
  name: z.string(),
  suite: z.enum(SUITES),
  threshold: count,
  /** The host that creates the key once enough members are connected. */
  proposer: peerId,
  need: count,
  have: count,
});
export type JoinedDocument = ViewOf<typeof joined>;

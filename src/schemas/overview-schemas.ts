/**
 * The API schema of the cluster overview, which the web UI and `bzzz top` display. In its JSON,
 * `questions` are the key changes that await the operator's approval, and `asker` is the proposer.
 * @module
 */
import { z } from 'zod';
import { count, hex, peerId, text, time, type ViewOf } from '../base/api-schemas.ts';
import { backendMetrics } from '../base/backend-metrics.ts';
import { SEVERITIES } from '../base/warning-ids.ts';
import { healthStatus } from '../dht/health.ts';
import { details } from '../mpc/api/responses.ts';

export const learner = z.strictObject({ done: count, total: count }).optional().meta({
  description: 'Present while the host is a learner: the bytes that it has copied, and their total',
});

export const overviewQuery = z.strictObject({ find: text(128).optional() });

const host = z.strictObject({
  peerId,
  name: z.string(),
  self: z.boolean(),
  role: z.string(),
  voter: z.boolean(),
  learner,
  state: z.enum(['ready', 'not ready', 'away']),
  address: z.string().nullable().meta({ description: 'IP address or DNS name, if known' }),
  version: z.string().nullable(),
  rttMs: z.number().nullable(),
  lastSeen: time.nullable().meta({
    description:
      'Time of the last contact, or null if there has been none since this daemon started',
  }),
  neededFor: z
    .strictObject({ count, names: z.array(z.string()) })
    .meta({ description: 'Keys that cannot sign without this host' }),
});

const keyRow = z.strictObject({
  name: z.string(),
  keyId: hex,
  decrypts: z
    .literal(true)
    .optional()
    .meta({ description: 'Set if the key decrypts instead of signing' }),
  unverified: z.literal(true).optional().meta({
    description: 'Set if one host could have forged the key before the cluster was hardened',
  }),
  suite: z.string(),
  policy: z.string().optional().meta({ description: '`approve` if the key must be converted' }),
  guard: z.strictObject({ approvals: count }).optional(),
  ruleApprovals: count.optional().meta({
    description: "The most approvals that one of the key's rules asks for. Absent if none does.",
  }),
  ca: z.enum(['x509', 'ssh']).optional().meta({ description: 'Set for a managed CA' }),
  formats: z.array(z.string()).optional().meta({
    description: "Message formats that the key's rules allow. Absent if the key has no rules.",
  }),
  threshold: count,
  spare: z.int().meta({
    description:
      'Number of additional holders that can go offline before the key cannot sign. A negative value is the number of missing holders.',
  }),
  holders: z.array(
    z.strictObject({ peerId, state: z.enum(['signs', 'not ready', 'away', 'no share']) }),
  ),
  remedy: z.string().optional().meta({
    description: 'The next step of an operator, if the key has too few available holders',
  }),
  own: z.enum(['lost', 'stale', 'pending', 'stopped']).nullable(),
  overdue: z.boolean().optional().meta({
    description: "Whether this host's share is overdue for a refresh and cannot be used to sign",
  }),
});

const pendingApproval = z.strictObject({
  sessionId: hex,
  key: z.string(),
  asker: peerId,
  purpose: z.string(),
  since: time,
  until: time,
  /** Approves the change. Only the user that owns the daemon may run it, on the host itself. */
  command: z.string(),
  details: details.meta({ description: 'The full list of differences' }),
  needs: count.meta({ description: 'Number of approvals still required' }),
});

const signatureRow = z.strictObject({
  time,
  key: z.string(),
  asker: z.string(),
  user: z.string().optional().meta({ description: 'User who made the request' }),
  attribution: z.enum(['verified', 'reported']).optional().meta({
    description: "`verified` if this host checked that user's signature",
  }),
  purpose: z.string(),
  what: z
    .string()
    .nullable()
    .meta({ description: 'Human-readable description of the message to sign' }),
  outcome: z.enum(['ok', 'refused', 'failed']),
  reason: z.string().nullable(),
});

const change = z.strictObject({ time, component: z.string(), from: z.string(), to: z.string() });

const warning = z.strictObject({
  id: z.string(),
  severity: z.enum(SEVERITIES),
  text: z.string(),
  command: z.string().nullable(),
});

const memberAction = z.strictObject({
  command: z.string(),
  via: z.enum(['shell', 'token', 'login', 'owner']).meta({
    description:
      'How the caller runs the command, or `owner` if it needs the owner of one of `hosts`',
  }),
  hosts: z.array(peerId),
});

const memberChangeDetails = z.strictObject({
  change: z.enum(['admit', 'remove', 'promote', 'demote', 'harden']),
  host: z
    .strictObject({ peerId, name: z.string().optional(), role: z.string().optional() })
    .optional()
    .meta({ description: 'The affected host. Only a new host has `name` and `role`.' }),
  isMisled: z.boolean().meta({ description: 'The new host has other users or another roster' }),
  isReplacement: z.boolean(),
  isStep: z.boolean().meta({ description: 'Whether `steps` includes its approval' }),
  origin: z.strictObject({
    kind: z.enum(['approval', 'invitation', 'automatic', 'unknown']),
    host: peerId,
    caller: z.string().optional().meta({ description: 'Unverified if `host` is another host' }),
    expiresAt: time.optional(),
  }),
  keys: z.array(
    z.strictObject({
      effect: z.enum(['unusable', 'unavailable', 'no spare', 'spare', 'regained']),
      count,
      names: z.array(z.string()).meta({ description: 'The first few of the keys' }),
    }),
  ),
  approve: memberAction.extend({ condition: z.string() }).optional(),
  cancel: memberAction.optional(),
  recover: z
    .string()
    .optional()
    .meta({ description: 'The command to run first if the affected host is lost' }),
});
export type MemberChangeDetails = ViewOf<typeof memberChangeDetails>;

const memberChange = z.strictObject({
  text: z.string(),
  command: z.string().nullable(),
  details: memberChangeDetails,
});

export const overview = z.strictObject({
  at: time,
  cluster: z.string(),
  self: peerId,
  version: z.string(),
  ready: z.boolean(),
  startedAt: time,
  caller: z
    .strictObject({
      name: z
        .string()
        .meta({ description: '`login NAME`, `token NAME`, `user NAME`, `owner` or `group`' }),
      isOwner: z
        .boolean()
        .meta({ description: "Whether the request came through the owner's socket" }),
      scopes: z
        .array(z.enum(['read', 'replace', 'operate']))
        .optional()
        .meta({ description: "A host token's scopes that apply to no particular key or path" }),
    })
    .optional()
    .meta({ description: 'The client that made this request' }),
  keys: z.strictObject({
    total: count,
    decrypting: count.meta({ description: 'Number of decryption keys' }),
    cannot: count.meta({ description: 'Number of keys with too few available holders' }),
    found: count,
    rows: z.array(keyRow),
  }),
  questions: z.array(pendingApproval),
  userRequests: count.meta({
    description: 'Number of requests on this host that wait for approval by users',
  }),
  hosts: z.array(host),
  /** Former members, which keys and signatures may still mention. */
  removedHosts: z.array(z.strictObject({ peerId, name: z.string() })),
  leader: z.strictObject({ peerId, term: count, since: time }).nullable(),
  warnings: z.array(warning),
  steps: z.array(warning).meta({
    description: 'The warnings that are remaining steps of a restore or a host replacement',
  }),
  memberChanges: z
    .array(memberChange)
    .meta({ description: 'Changes of the members that wait for approval' }),
  signatures: z.array(signatureRow),
  components: z.array(z.strictObject({ health: healthStatus, metrics: backendMetrics.nullable() })),
  changes: z.array(change),
});
export type OverviewResponse = ViewOf<typeof overview>;

/**
 * API schemas for the node, the cluster, records and backends. They validate requests, provide the
 * types of responses, and generate /openapi.json. The schemas for keys and signing are in mpc/api.
 *
 * The roster is the cluster's membership log, and an epoch is its version number. Voters are the
 * members that elect the Raft leader. A pin is a content hash. A component's backend is `mock`
 * (local data only), `real` (the network) or `hybrid` (the network, with a local fallback).
 * @module
 */

import { z } from 'zod';
import { auditRetention } from '../audit/schemas.ts';
import { violations } from '../audit/violations.ts';
import {
  count,
  encoding,
  hex,
  peerId,
  reference,
  text,
  time,
  type ViewOf,
} from '../base/api-schemas.ts';
import { BACKEND_SYNONYMS, BACKENDS } from '../base/backend-names.ts';
import { LIMITS } from '../base/limits.ts';
import { omittedByPreviousRelease } from '../base/previous-release.ts';
import { SEVERITIES } from '../base/warning-ids.ts';
import { healthStatus } from '../dht/health.ts';
import { DATA_KINDS, REFUSAL_REASONS } from '../dht/refusal.ts';
import { jobField } from '../election/jobs/types.ts';
import { DISK_PROBLEMS } from '../net/announcement.ts';
import { LEVELS, REACHES } from '../net/diagnostics/types.ts';
import { ROLES } from '../roster/types.ts';
import { toAddress, toPattern } from '../ucxl/file-paths.ts';
import { learner } from './overview-schemas.ts';
import { recoveryListRequest } from './recovery-schemas.ts';

const role = z.enum(ROLES);
const ack = z.enum(['local', 'one', 'quorum']);

/** An unparsed `ucxl://` address. */
export const address = text(LIMITS.addressBytes);
/** An address, or a plain path, which is converted to its address. */
export const fileAddress = address.transform(toAddress);
/** A pattern, or a plain path, which matches that file and all files below it. */
export const filePattern = address.transform(toPattern);

const backend = z.enum(BACKENDS);

const pendingCounts = z.strictObject({
  users: count.meta({ description: 'Signatures and decryptions that wait for users' }),
  operator: count.meta({ description: "Those that wait for this host's operator" }),
  keys: count.meta({ description: "Key changes that wait for this host's operator" }),
  replacements: count.meta({ description: "Host replacements that wait for this host's operator" }),
  members: count.meta({ description: 'Membership changes that wait for the owner of any host' }),
});
export type PendingCounts = ViewOf<typeof pendingCounts>;

const backupStatus = z.strictObject({
  missing: z.array(z.string()).meta({
    description: 'Keys whose current share or rules on this host are in no snapshot',
  }),
  snapshotAt: time.nullable().optional().meta({
    description: 'When any host last saved a complete snapshot (absent without recovery keys)',
  }),
});

const hardened = z.boolean().meta({
  description: 'Whether two hosts must approve each change of the members.',
});

export const status = z.strictObject({
  version: z.string(),
  versions: z.record(z.string(), count).meta({
    description:
      'Number of hosts that run each version of bzzz, based on their latest announcements',
  }),
  peerId,
  cluster: z.string(),
  clusterId: hex,
  hardened,
  /** null until the node is admitted. */
  role: role.nullable(),
  learner,
  ready: z.boolean(),
  draining: z.boolean(),
  epoch: count,
  leader: z.strictObject({ peerId, term: count }).nullable(),
  /** The highest term this node has seen; 0 before the first election. */
  term: count,
  voters: count,
  /** Connected members other than this node. */
  peers: count,
  keys: count,
  uptimeMs: z.number(),
  /** Log lines that could not be written since the daemon started. */
  logLinesLost: count,
  /** The used fraction of this host's record store. A warning appears from 80 %. */
  recordStoreUsed: z.number(),
  storage: z.strictObject({
    capacity: count.meta({ description: 'The setting storage.capacity, in bytes' }),
    used: count.meta({ description: 'Bytes of stored files on this host' }),
    underReplicated: count.meta({
      description: 'Large content items on this host that have too few replicas online',
    }),
    belowQuorum: count.meta({ description: 'Those of them with fewer replicas than a quorum' }),
    unchecked: count.meta({ description: 'Items whose replicas this host has not checked yet' }),
  }),
  backup: backupStatus,
  pendingApprovals: pendingCounts.optional().meta({ description: 'Absent if nothing waits' }),
  restBlockedBy: z.array(peerId).meta({
    description:
      'Connected hosts, including this one, that keep an idle leader from slowing its heartbeats',
  }),
  components: z.array(healthStatus),
  steps: z
    .array(
      z.strictObject({
        hosts: z.array(z.string()).meta({
          description: 'Host names, or a description such as `the new host`. Empty for a wait',
        }),
        text: z.string(),
        command: z.string().nullable().meta({ description: 'Words in capitals are placeholders' }),
      }),
    )
    .exactOptional()
    .meta({
      description: 'The remaining steps of a restore or host replacement. `warnings` repeats them',
    }),
  /** Conditions that need an operator's attention, one sentence each. */
  warnings: z.array(z.string()),
  warningDetails: z
    .array(
      z.strictObject({
        id: z.string().meta({ description: 'A stable ID. Later releases may add others' }),
        severity: z.enum(SEVERITIES),
        text: z.string(),
        remedy: z.string(),
        command: z.string().optional().meta({ description: 'The main command in the remedy' }),
      }),
    )
    .meta({ description: 'The entries of `warnings` as data, in the same order' }),
});
export type StatusResponse = ViewOf<typeof status>;

/** The status of a daemon whose host has not joined a cluster yet. */
export const setupStatus = status.omit({ hardened: true }).extend({
  peerId: z.null(),
  cluster: z.null(),
  clusterId: z.null(),
});
export type SetupStatusResponse = ViewOf<typeof setupStatus>;

const reach = z.enum(REACHES);

/** The findings of `bzzz doctor`. `bzzz help findings` lists their ids. */
export const diagnosis = z.strictObject({
  /** Most important first. */
  findings: z.array(
    z.strictObject({
      id: z.string(),
      level: z.enum(LEVELS),
      text: z.string(),
      remedy: z.string(),
    }),
  ),
  notes: z
    .array(
      z.strictObject({
        id: z.string(),
        level: z.literal('warning').optional(),
        text: z.string(),
        remedy: z.string(),
      }),
    )
    .optional()
    .meta({
      description:
        'Conditions that may be intended, and do not affect the exit code of `bzzz doctor`',
    }),
  auditLog: auditRetention.optional(),
  /** Reachability of each other member by a fresh dial: `there` is outbound, `back` inbound. */
  ways: z.array(
    z.strictObject({
      peerId,
      name: z.string(),
      connected: z.boolean(),
      detour: z
        .boolean()
        .meta({ description: 'Whether the host is reachable only through a relay' }),
      there: reach
        .nullable()
        .meta({ description: 'Result of dialing the host, or null if its address is unknown' }),
      back: reach.nullable().meta({
        description: 'Result of the host dialing back, or null if it could not run the test',
      }),
      rttMs: z.number().nullable(),
    }),
  ),
});
export type DiagnosisResponse = ViewOf<typeof diagnosis>;

/** Only for the daemon's owner. A line takes effect when the host with that name is a member. */
const setupRecovery = recoveryListRequest.shape.hosts.min(1).optional();

export const initRequest = z.strictObject({
  cluster: text(LIMITS.nameBytes).optional(),
  nodeName: text(LIMITS.nameBytes).optional(),
  /** Only for the daemon's owner. `sshKeys` has fingerprints. */
  admins: z
    .array(z.strictObject({ name: text(256), sshKeys: z.array(text(256)).min(1).max(256) }))
    .min(1)
    .max(256)
    .optional(),
  recovery: setupRecovery,
});
export type InitRequest = z.output<typeof initRequest>;
export const initResponse = z.strictObject({
  peerId,
  cluster: z.string(),
  clusterId: hex,
  dataDir: z.string(),
  /** false if the host had already founded this cluster. */
  created: z.boolean(),
});
export type InitResponse = ViewOf<typeof initResponse>;

export const joinRequest = z.strictObject({
  invitation: z.string().max(65_536),
  /** Only for the daemon's owner. The host refuses a cluster with other administrators. */
  admins: initRequest.shape.admins,
  recovery: setupRecovery,
});
export const joinResponse = z.strictObject({
  peerId,
  cluster: z.string(),
  clusterId: hex,
  role,
  expiresAt: time,
  dataDir: z.string(),
  /**
   * The state of the running node, or null if there was none. A `member` ignores the invitation. A
   * `guest` is a node that has not been admitted, and it restarts with the new invitation.
   */
  running: z.enum(['member', 'guest']).nullable(),
});
export type JoinResponse = ViewOf<typeof joinResponse>;

/**
 * The leader. The signed votes that elected it are at
 * `ucxl://leader:slurp@CLUSTER:election/current`.
 */
export const leader = z.strictObject({
  peerId,
  term: count,
  /** When this node learned of the leader. */
  since: time,
  /** The voters that elected it, as far as this node knows them. */
  votes: z.array(peerId),
  /** Epoch of the roster whose voters elected it. */
  epoch: count,
  self: z.boolean(),
});
export type LeaderResponse = ViewOf<typeof leader>;

/** An election term whose leader this node has seen. */
export const term = z.strictObject({
  term: count,
  leader: peerId,
  since: time,
  /** null for the current term. */
  until: time.nullable(),
  /** Why the election was held: `start`, `timeout`, `closed`, `transfer`, ... */
  trigger: z.string(),
});
export type TermView = ViewOf<typeof term>;

/** Without `to` the best-ranked other voter becomes leader. */
export const transferRequest = z.strictObject({ to: reference.optional() });
export const transferred = z.strictObject({ peerId, term: count });
/** The term that ended. */
export const steppedDown = z.strictObject({ term: count });

export const peer = z.strictObject({
  peerId,
  name: z.string().optional(),
  addrs: z.array(z.string()),
  role,
  voter: z.boolean(),
  learner,
  ready: z.boolean(),
  disk: z.enum(DISK_PROBLEMS).optional().meta({
    description: 'Present while the host reports that its disk is stalled, or is full or failing',
  }),
  connected: z.boolean(),
  rttMs: z.number().nullable(),
  slow: z.boolean().optional().meta({
    description: 'True while the host completes requests much more slowly than the other hosts',
  }),
  version: z.string().nullable(),
  epoch: count.nullable(),
  /** The highest term that the peer has acknowledged or announced; null if none is known. */
  term: count.nullable(),
  /** How many epochs the peer's roster is behind the newest known roster; null if unknown. */
  lag: count.nullable(),
  /**
   * The ciphersuites and protocols that the peer supports. Empty if it has not announced them since
   * this node started.
   */
  capabilities: z.array(z.string()),
  sources: z.array(z.enum(['mdns', 'dht', 'bootstrap', 'announce', 'token'])),
  violations,
});
export type PeerResponse = ViewOf<typeof peer>;

const namedHost = z.strictObject({
  peerId,
  name: z.string().optional(),
  formerName: z.string().optional(),
});
const approvable = z.enum(['admit', 'remove', 'promote', 'demote']);
const pendingChange = z.strictObject({
  change: z.enum([...approvable.options, 'harden']),
  host: namedHost.optional(),
  approvedBy: z.array(peerId),
  waitingFor: z.array(peerId).meta({ description: 'The approval of one of these hosts suffices' }),
  text: z.string(),
  remedy: z.string(),
  /** The command in the remedy. */
  command: z.string(),
});
export type PendingChangeView = ViewOf<typeof pendingChange>;
export const approvedInvitation = z.strictObject({
  id: z.string(),
  from: peerId,
  role,
  hostsLeft: count.meta({ description: 'How many more hosts the approval admits' }),
  expiresAt: time,
});
export type ApprovedInvitation = ViewOf<typeof approvedInvitation>;
export const roster = z.strictObject({
  cluster: z.string(),
  clusterId: hex,
  epoch: count,
  term: count,
  head: hex,
  members: z.array(
    z.strictObject({
      peerId,
      name: z.string().optional(),
      /** The name with which the host was admitted, if it has another one now. */
      formerName: z.string().optional(),
      role,
      voter: z.boolean(),
      since: count,
    }),
  ),
  hardened,
  /** The changes that wait for a second host's approval. */
  pending: z.array(pendingChange),
  approvedPeers: z.array(peerId).optional().meta({
    description: 'New hosts that this host has approved and that have not joined, if any',
  }),
  approvedInvitations: z.array(approvedInvitation).optional().meta({
    description: "Other hosts' invitations that this host has approved, if any",
  }),
  /** Hosts that were removed or have left. */
  removed: z.array(namedHost),
});
export type RosterResponse = ViewOf<typeof roster>;

/** `peer` is a peer id, a name, or an unambiguous prefix of an id. */
export const memberRequest = z.strictObject({ peer: reference });
/** The roster's epoch after the change. */
export const changed = z.strictObject({ epoch: count });
export const force = z
  .boolean()
  .exactOptional()
  .meta({ description: 'Skip the handover, and remove the host even if files or keys are lost' });
const dataLoss = z.strictObject({
  count: count.meta({ description: 'Files whose latest content no remaining online host has' }),
  files: z
    .array(z.strictObject({ address: z.string(), version: count }))
    .meta({ description: 'The first 100 of them' }),
  complete: z.boolean().meta({ description: 'False if the search for these files timed out' }),
  writes: z.enum(['none', 'below-quorum', 'any']).meta({
    description:
      'The acknowledged writes that only removed or offline hosts may have: none, those that had not reached a quorum, or any',
  }),
});
export type DataLoss = ViewOf<typeof dataLoss>;
export const loss = dataLoss.optional().meta({ description: 'Absent if no data is at risk' });
export const removeMemberRequest = memberRequest.extend({ force });
export const left = z.strictObject({ epoch: count, loss });
export const removed = z.strictObject({ epoch: count, keysStillHeld: z.array(z.string()), loss });
export const rosterApprovalRequest = z.strictObject({
  change: approvable,
  peer: reference,
  force,
  role: role
    .exactOptional()
    .meta({ description: 'For `admit`: the only role that the host may have' }),
});
export const rosterApproval = z.strictObject({
  state: z.enum(['done', 'waiting']),
  epoch: count.optional().meta({ description: 'The epoch of the change, once it is done' }),
  pending: pendingChange
    .optional()
    .meta({ description: 'Absent while the new host has not asked to join' }),
  applicant: z
    .strictObject({ name: z.string().optional(), role })
    .optional()
    .meta({ description: 'The request to join to which a waiting approval is bound' }),
  loss,
});
export type RosterApprovalResponse = ViewOf<typeof rosterApproval>;
export const rosterDenialRequest = z.strictObject({
  peer: reference.optional().meta({ description: 'Omit it to withdraw the approval of hardening' }),
});
export const rosterDenial = z.strictObject({ withdrawn: z.array(pendingChange.shape.change) });
export const hardenRequest = z.strictObject({
  head: hex.optional().meta({ description: 'The head of the roster whose members were reviewed' }),
  confirm: text(LIMITS.nameBytes).meta({ description: 'Cluster name, as confirmation' }),
  dryRun: z
    .boolean()
    .optional()
    .meta({ description: 'Only check that the cluster can be hardened' }),
});
export const recoverRequest = z.strictObject({
  voters: z.array(reference).min(1).max(LIMITS.rosterMembers),
  confirm: text(LIMITS.nameBytes).meta({ description: 'Cluster name, as confirmation' }),
});
/**
 * The result on this host of `bzzz roster recover`, which replaces the voters after a majority of
 * them is lost.
 */
export const recovery = z.strictObject({
  /** `waiting` while the operators of the hosts in `waitingFor` have not run the same command. */
  state: z.enum(['done', 'waiting']),
  /** The epoch of the roster entry that installs the new voters. */
  epoch: count,
  voters: z.array(peerId),
  waitingFor: z.array(peerId),
});
export type RecoveryResponse = ViewOf<typeof recovery>;

export const rosterHistoryQuery = z.strictObject({
  after: z.coerce.number().int().min(0).optional().meta({ description: 'Start after this epoch' }),
});
export const rosterEntry = z.strictObject({
  epoch: count,
  /** Hosts with the same hash agree on this entry and all earlier ones. */
  hash: hex,
  term: count,
  /** As claimed by the proposer. */
  time,
  change: z.enum(['admit', 'remove', 'leave', 'promote', 'demote', 'harden', 'recover']),
  /** The affected host, or the voters of a recovery. */
  hosts: z.array(namedHost),
});
export type RosterEntryView = ViewOf<typeof rosterEntry>;
export const rosterRollbackRequest = recoverRequest.extend({
  fromEpoch: count.meta({ description: 'Last roster epoch to keep' }),
  without: z.array(reference).max(LIMITS.rosterMembers).default([]),
  readmit: z.array(reference).max(LIMITS.rosterMembers).default([]),
  dryRun: z.boolean().default(false),
});
export type RollbackBody = ViewOf<typeof rosterRollbackRequest>;
export const rosterRollback = recovery.extend({
  state: z.enum(['planned', 'done', 'waiting']),
  fromEpoch: count,
  without: z.array(peerId),
  readmit: z.array(peerId),
  /** The first 1,000 of the undone entries. */
  undone: z.array(rosterEntry),
  undoneCount: count,
  /** The members after the rollback. */
  members: z.array(namedHost),
  /** The hosts in `without`, and those that the undone entries admitted. */
  excluded: z.array(namedHost),
});
export type RollbackResponse = ViewOf<typeof rosterRollback>;

export const inviteRequest = z.strictObject({
  role: role.default('persistent'),
  noVoter: z.boolean().default(false),
  ttlMs: z.int().min(1).max(LIMITS.invitationTtlMs).default(3_600_000),
  /** The number of hosts that may join with this invitation. */
  hosts: z.int().min(1).max(LIMITS.invitationHosts).default(1),
});
export type InviteRequest = ViewOf<typeof inviteRequest>;
export const invitationApprovalRequest = inviteRequest.pick({ role: true, hosts: true }).extend({
  from: reference.meta({ description: 'The inviting host' }),
  ttlMs: z.int().min(1).max(LIMITS.invitationTtlMs).default(86_400_000),
});
export const inviteResponse = z.strictObject({
  invitation: z.string(),
  expiresAt: time,
  id: z.string(),
  /** Present if this host has a recovery list, which the new hosts need too. */
  hasRecoveryList: z.literal(true).optional(),
  /** Present in a cluster with administrators, whom the new hosts should check. */
  hasAdmins: z.literal(true).optional(),
});
export const invitation = z.strictObject({
  id: z.string(),
  role,
  noVoter: z.boolean(),
  expiresAt: time,
  state: z.enum(['open', 'used', 'expired', 'revoked']),
  usedBy: peerId.optional(),
});

export const revoked = z.strictObject({
  revoked: z.string(),
  isApprovalOnly: z.literal(true).optional().meta({
    description:
      'Another host issued the invitation, and this host has only withdrawn its approval',
  }),
  usedBy: z
    .array(peerId)
    .optional()
    .meta({ description: 'Hosts that joined with it, and remain members' }),
});

export const jobRequest = z.strictObject({
  kind: jobField.kind,
  /** What the job works on, such as the name of a key. Its meaning depends on the kind of job. */
  subject: jobField.subject.min(1),
  /** Submitting the same id again gives the same job. */
  id: jobField.id.optional(),
});
export type JobRequest = ViewOf<typeof jobRequest>;

const by = z.string().optional().meta({
  description: 'User who wrote the version, according to the host that signed it',
});

const keep = z.union([z.int().min(1).max(LIMITS.keptVersions), z.literal('all')]).meta({
  description: 'Number of versions that the address keeps',
});
const ttlMs = count.meta({
  description: 'Time after which the value is deleted unless it is written again, in ms',
});

export const version = z.strictObject({
  version: count,
  pin: z
    .string()
    .nullable()
    .meta({ description: 'Content hash, or null if the content was deleted' }),
  time,
  author: peerId,
  by,
  size: count,
  type: z.string().meta({ description: 'Media type specified by the author' }),
  deleted: z.boolean(),
  keep: keep.optional(),
  ttlMs: ttlMs.optional(),
  dropped: z.literal(true).optional().meta({
    description:
      'Whether this host has pruned or purged the content. Other hosts may still have it.',
  }),
  purged: z.literal(true).optional().meta({
    description:
      'Whether the content was purged, or for a deletion, whether it is the purge itself',
  }),
});
export type VersionResponse = ViewOf<typeof version>;

const linkedVersion = version.extend({
  id: hex.meta({ description: 'Version ID, which is the same on every host' }),
  parents: z.array(hex).meta({ description: 'IDs of the versions that this version replaced' }),
});

/** A version, with the concurrent versions (siblings) that have the same number. */
export const historyEntry = linkedVersion.extend({ siblings: z.array(linkedVersion) });
export type HistoryEntryView = ViewOf<typeof historyEntry>;

/** The latest version of each address that matches a pattern. */
export const discovered = z.strictObject({
  found: z.array(
    z.strictObject({
      address: z.string(),
      version: count
        .nullable()
        .meta({ description: 'Version number, or null for an announcement' }),
      pin: z
        .string()
        .nullable()
        .meta({ description: 'Content hash, or null if the content was deleted' }),
      time,
      writer: peerId,
      by,
      conflicts: count.optional().meta({ description: 'Number of conflicting versions, if any' }),
      path: z.string().optional().meta({ description: 'With `values`: the plain path, if any' }),
      size: count.optional().meta({ description: 'With `values`: the size of the content' }),
      type: z.string().optional().meta({ description: 'With `values`: its media type' }),
      bytes: hex.optional().meta({
        description: 'With `values`: the content, unless it exceeds 32 KiB or is unavailable',
      }),
    }),
  ),
  cursor: omittedByPreviousRelease(z.string()).meta({
    description: "To continue with a watch, pass the first page's cursor as `from`",
  }),
  partial: z.boolean().meta({ description: 'Whether this host may be missing recent versions' }),
  unasked: z
    .array(peerId)
    .meta({ description: 'Hosts that were not queried because they are offline' }),
  next: z.string().nullable().meta({
    description: 'Value to pass as `after` to get the next page, or null on the last page',
  }),
  warnings: z.array(z.string()).optional().meta({
    description: 'Present if the pattern may be meant for built-in records, which are not listed',
  }),
});
export type DiscoverResponse = ViewOf<typeof discovered>;

const metadata = z.strictObject({
  address: z.string(),
  version: count.nullable(),
  pin: z.string().meta({ description: 'Content hash' }),
  type: z.string(),
  size: count,
  writer: peerId.nullable(),
  by,
  time: time.nullable(),
  source: z.enum(['cache', 'local', 'dht', 'sync']),
  stale: z.boolean(),
  conflicts: count.optional().meta({
    description: 'Number of other versions that conflict with the latest version, if any',
  }),
  keep: keep.optional(),
  ttlMs: ttlMs.optional(),
  holders: z.array(peerId),
  siblings: z.array(version).optional().meta({
    description: 'Conflicting versions, included if the address has the `?siblings` parameter',
  }),
});

export const resolved = metadata.extend({
  kind: z
    .enum(['result', 'certificate', 'proposal', 'events', 'membership', 'leader', 'registry'])
    .optional()
    .meta({ description: 'The kind of a built-in record' }),
  fields: z
    .record(z.string(), z.unknown())
    .optional()
    .meta({ description: 'The decoded fields of a built-in record, with bytes in hex' }),
});
export type ResolveResponse = ViewOf<typeof resolved>;

export const record = metadata.extend({ bytes: hex });
export type RecordResponse = ViewOf<typeof record>;

/** An idempotency key, with which a client can retry a write without creating two versions. */
export const writeRequest = z.string().regex(/^[0-9a-f]{32}$/, '32 lowercase hexadecimal digits');

/** Type, subtype and parameters (RFC 9110, section 8.3.1). */
export const mediaType = z
  .string()
  .max(128)
  .regex(/^[\w!#$&^.+-]+\/[\w!#$&^.+-]+(?: *; *[ -~]+)?$/, 'a media type, such as text/plain');
/** Who can read the content. `some` means that it is encrypted for selected members. */
export const readers = z.enum(['some', 'all']);

export const putRequest = z.strictObject({
  address: fileAddress,
  bytes: z.string().meta({ description: 'Content, in the encoding specified by `encoding`' }),
  encoding,
  type: mediaType.optional(),
  ack: ack.optional(),
  ifVersion: count.optional(),
  request: writeRequest.optional(),
  readers: readers.optional(),
  keep: keep.optional(),
  ttlMs: ttlMs.optional(),
});

export const compactRequest = z.strictObject({ address: fileAddress, keep });
export const compacted = z.strictObject({
  address: z.string(),
  version: count.meta({ description: 'Number of the latest version' }),
  keep,
  first: count.meta({ description: 'Number of the oldest version that is kept' }),
});
export type CompactResponse = ViewOf<typeof compacted>;

/** A host that has no space for a replica. */
const storageRefusal = z.strictObject({
  peerId,
  kind: z.enum(DATA_KINDS),
  reason: z.enum(REFUSAL_REASONS),
});

export const put = z.strictObject({
  address: z.string(),
  version: count.nullable(),
  pin: z.string().meta({ description: 'Content hash' }),
  ack,
  holders: z.array(peerId),
  pending: count,
  refusals: z
    .array(storageRefusal)
    .optional()
    .meta({ description: 'Hosts that refused to store a replica, if any' }),
  merged: z
    .array(version)
    .optional()
    .meta({ description: 'Concurrent versions from other hosts that this write replaced, if any' }),
});
export type PutResponse = ViewOf<typeof put>;

export const acknowledgement = ack;

/**
 * Large content that this host may remove, because it was stored by this host or only by former
 * members.
 */
export const content = z.strictObject({
  pin: z.string().meta({ description: 'Content hash' }),
  size: count,
  /** null if unknown. */
  storedAt: time.nullable(),
  /** This host, and the members that had a replica when this host last checked. */
  holders: z.array(peerId),
  storedBy: z
    .array(peerId)
    .meta({ description: 'Hosts that are known to have stored the content' }),
});
export type ContentResponse = ViewOf<typeof content>;

/** The large content on this host that has too few replicas. */
export const underReplicated = z.strictObject({
  contents: z.array(
    z.strictObject({
      pin: z.string().meta({ description: 'Content hash' }),
      size: count,
      holders: z.array(peerId).meta({ description: 'Online hosts that have a replica' }),
      replicas: count.meta({ description: 'The target number of replicas' }),
      belowQuorum: z.boolean(),
      refusals: z.array(storageRefusal),
      files: z.array(z.strictObject({ address: z.string(), version: count })),
    }),
  ),
  unchecked: count.meta({ description: 'Items whose replicas this host has not checked yet' }),
});
export type UnderReplicatedResponse = ViewOf<typeof underReplicated>;

/** The files whose latest version is encrypted only for hosts that have left, or are about to. */
export const unreadable = z.strictObject({
  count,
  files: z
    .array(z.strictObject({ address: z.string(), readers: z.array(peerId) }))
    .meta({ description: 'At most 10,000 of the files' }),
  complete: z.boolean().meta({ description: 'Whether this host could check every encrypted file' }),
});
export type UnreadableResponse = ViewOf<typeof unreadable>;

/** The result of a deletion, which writes a tombstone version. */
export const versionRemoved = put.omit({ pin: true, merged: true });
export type DeleteResponse = ViewOf<typeof versionRemoved>;

/** `content` is a pin, or an address that contains one. */
export const removeRequest = z.strictObject({ content: address });

/** The result of removing content, with the members grouped by outcome. */
export const contentRemoved = z.strictObject({
  pin: z.string().meta({ description: 'Content hash' }),
  gone: z.array(peerId).meta({ description: 'Hosts that deleted the content' }),
  kept: z
    .array(peerId)
    .meta({ description: 'Hosts that keep the content because another host also stored it' }),
  away: z
    .array(peerId)
    .meta({ description: 'Offline hosts, which will delete the content when they reconnect' }),
  held: z
    .array(peerId)
    .meta({ description: 'Hosts on which the content must be deleted separately' }),
});
export type RemoveContentResponse = ViewOf<typeof contentRemoved>;

const percent = z.int().min(0).max(100);

/** One component, as `bzzz backend show` prints it. */
export const backendState = z.strictObject({
  component: z.string(),
  backend,
  /**
   * The backend in use. It is `mock` while `bzzz isolate` is in effect, and while `hybrid` has
   * fallen back.
   */
  active: z.enum(['mock', 'real']),
  percent,
  isolated: z.boolean(),
  /** The number of changes since the daemon started. */
  generation: count,
  /** Earlier choices; `rollback` returns to the last one. */
  previous: z.array(z.strictObject({ backend, percent })),
});
export type BackendView = ViewOf<typeof backendState>;

const SYNONYMS: Readonly<Record<string, (typeof BACKENDS)[number]>> = BACKEND_SYNONYMS;

/** `local` and `dht` are synonyms of `mock` and `real`. */
export const backendRequest = z.strictObject({
  backend: z
    .enum([...BACKENDS, 'local', 'dht'])
    .transform((word) => SYNONYMS[word] ?? word)
    .pipe(backend),
  /** Defaults to 100. */
  percent: percent.optional(),
});
/** Without `component`, the rollback applies to the component that was changed last. */
export const rollbackRequest = z.strictObject({ component: reference.optional() });

/** The response of `/readyz`. Unauthenticated clients get only `ready`. */
export const readiness = z.strictObject({
  ready: z.boolean(),
  reasons: z.array(z.string()).optional(),
  components: z
    .array(healthStatus)
    .optional()
    .meta({ description: 'Health of each component, included only if `verbose` is set' }),
});

/** The body of every error response. */
export const failure = z.strictObject({
  error: z.strictObject({
    code: z.string(),
    message: z.string(),
    details: z.record(z.string(), z.unknown()).optional(),
    source: z.string(),
    path: z.string(),
    request_id: z.string(),
    timestamp: time,
    cause: z.string().optional(),
    why: z.string().optional(),
    try: z.string().optional(),
  }),
});

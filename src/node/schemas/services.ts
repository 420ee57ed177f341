/**
 * The interface between the control API and the node. Routes call it, and node-services.ts
 * implements it. Results are the JSON documents of docs/cli.md.
 * @module
 */

import type { Head } from '../../audit/row.ts';
import type { AuditPage, AuditPart, AuditQuery, AuditVerified } from '../../audit/schemas.ts';
import type { ScoreResponse } from '../../audit/score.ts';
import type { TokenGrant } from '../../auth/scope.ts';
import type { BackendMetrics } from '../../base/backend-meter.ts';
import type { Choice } from '../../base/switch.ts';
import type { SettingChange } from '../../config/change.ts';
import type { HealthStatus } from '../../dht/health.ts';
import type { JobView } from '../../election/jobs/types.ts';
import type { Party } from '../../mpc/service/party.ts';
import type { SessionBook } from '../../mpc/service/session-book.ts';
import type { EventLog } from '../../system/log/events.ts';
import type { LinkQuery } from '../../ucxl/decisions/follow-links.ts';
import type { WatchedVersion } from '../../ucxl/versions/watch.ts';
import type {
  AnnouncedDocument,
  AnnouncersDocument,
  LinkedDocument,
  NavigatedDocument,
} from './operation-schemas.ts';
import type { OverviewDocument } from './overview-schemas.ts';
import type {
  AcceptedDocument,
  BackendDocument,
  BackupDocument,
  ContentResponse,
  DiagnosisDocument,
  DiscoverDocument,
  FoundedDocument,
  HistoryDocument,
  InitRequest,
  InvitationDocument,
  InvitedDocument,
  InviteRequest,
  JobRequest,
  LeaderDocument,
  MemberRemovedDocument,
  PeerDocument,
  PutDocument,
  RecoveryDocument,
  RemovedDocument,
  ResolveDocument,
  RosterChangeDocument,
  RosterDocument,
  StatusBeforeDocument,
  StatusDocument,
  StepDownDocument,
  TermDocument,
  TransferDocument,
  VersionRemovedDocument,
} from './schemas.ts';
import type {
  ChangedSettingDocument,
  SettingDocument,
  SettingsEverywhereDocument,
} from './setting-schemas.ts';
import type {
  CertificateDocument,
  MadeTokenDocument,
  TokenDocument,
  TokenRequest,
} from './token-schemas.ts';

export interface ReadRequest {
  /** Whether the first valid copy is enough for records that can be replaced. @default false */
  readonly fast?: boolean;
}

/** Calls of the party service that any host may make. */
type KeyServices = Pick<
  Party,
  | 'keys'
  | 'key'
  | 'forgetKeys'
  | 'stopKey'
  | 'startKey'
  | 'exportKey'
  | 'takeShare'
  | 'lendShare'
  | 'settleShare'
  | 'exportShare'
  | 'verify'
  | 'gatherings'
>;

/** Calls that only a member may make. */
type MemberServices = Pick<
  Party,
  | 'createKey'
  | 'changeKey'
  | 'repairKey'
  | 'retireKey'
  | 'resolveKey'
  | 'trustKey'
  | 'changeRules'
  | 'importKey'
  | 'sign'
  | 'joinGathering'
>;

/** Implemented by `Backends`. */
interface BackendServices {
  list(): readonly BackendDocument[];
  /** @throws NOT_FOUND for a component without backends. */
  set(component: string, choice: Choice): BackendDocument;
  /** Uses the local backend until the next `set` or `rollback`. @throws NOT_FOUND. */
  isolate(component: string): BackendDocument;
  /** @param component by default the one that was changed last. @throws NOT_FOUND, CONFLICT. */
  rollback(component?: string): BackendDocument;
}

/** Implemented by `AuditReader`, `AuditLog` and the node's posture. */
export interface AuditServices {
  page(query: AuditQuery): Promise<AuditPage>;
  /** @param since leaves out seals that are older. */
  verify(since?: number): Promise<AuditVerified>;
  /** Seals the lines that are older, for an archive. */
  part(beforeMs: number): Promise<AuditPart>;
  /** Deletes lines that are in an archive. @throws CONFLICT if the log has other ones. */
  archived(through: Head): Promise<number>;
  score(): Promise<ScoreResponse>;
}

/** Brings this host into a cluster. */
export interface SetupServices {
  /** @throws BAD_USAGE without a name; BAD_CONFIG, ALREADY_INITIALISED. */
  init(request: InitRequest): Promise<FoundedDocument>;
  /** @throws INVALID_INVITATION, BAD_CONFIG, ALREADY_INITIALISED. */
  join(invitation: string): Promise<AcceptedDocument>;
}

/** Implemented by `tokenServices`. */
export interface TokenServices {
  /** @throws BAD_USAGE; CONFLICT while this host does not listen; NOT_FOUND for a key. */
  create(request: TokenRequest): Promise<MadeTokenDocument>;
  /** By which programs know this host. @throws CONFLICT while it does not listen. */
  certificate(): CertificateDocument;
  /** Those that are valid. */
  list(): readonly TokenDocument[];
  /** @param what its id or name. @throws NOT_FOUND. */
  revoke(what: string): Promise<TokenDocument>;
  /** What the holder of a bearer may do; undefined if it is not valid. */
  check(bearer: string, queuedBy?: readonly string[]): TokenGrant | undefined;
}

/** How a version is written. */
export interface WriteRequest {
  /** The write fails unless this is the newest version. */
  readonly ifVersion?: number;
  /** A version that the client knows, which this host gets first if it lacks it. */
  readonly seen?: number;
  /** 16 bytes in hex, by which the write can be repeated. */
  readonly request?: string;
  readonly require?: 'local' | 'one' | 'quorum';
  /** Whether the answer comes as soon as this host has it. */
  readonly optimistic?: true;
  /** `some`: the content is encrypted for them. */
  readonly readers?: 'some' | 'all';
}

/** Content with its media type, where that is known. It can be read once. */
export interface ContentStream extends AsyncIterable<Uint8Array> {
  readonly type?: string;
  /** Its length in bytes. */
  readonly size?: number;
}

export interface PutRequest extends WriteRequest {
  /** Media type of the content. */
  readonly type?: string;
  /** The only versions that the write may replace. */
  readonly replaces?: readonly { readonly seq: number; readonly pin: string | null }[];
}

interface HistoryPage {
  readonly limit: number;
  /** Only versions with lower numbers. */
  readonly before?: number;
}

interface DiscoverPage {
  /** The `next` of the page before. */
  readonly after?: string;
  /** Whether removed ones count. */
  readonly removed: boolean;
}

/** Implemented by `Watch`. */
export interface WatchServices extends AsyncIterable<WatchedVersion> {
  /** Where a client goes on that has got all so far. */
  readonly cursor: string;
}

/** The calls about addresses. */
export interface AddressServices {
  /** An address that this host may write, in canonical form. @throws INVALID_ADDRESS. */
  seriesOf(address: string): string;
  resolve(address: string): Promise<ResolveDocument>;
  get(
    address: string,
    how?: ReadRequest,
  ): Promise<{ readonly meta: ResolveDocument; readonly bytes: Uint8Array }>;
  /** Streams content of any size. */
  read(address: string, signal: AbortSignal, how?: ReadRequest): Promise<ContentStream>;
  /**
   * The key of content that was encrypted for this host.
   * @param preamble its first bytes; see ucxl/sealed.
   * @throws NOT_A_READER; BAD_MESSAGE, also if it was written for another address.
   */
  unseal(address: string, preamble: Uint8Array): Promise<Uint8Array>;
  /** Makes the next version of an address. @throws BAD_REQUEST also for a faulty decision. */
  put(
    address: string,
    bytes: Uint8Array | AsyncIterable<Uint8Array>,
    options: PutRequest,
  ): Promise<PutDocument>;
  /** Makes a version without content. @throws NOT_FOUND, GONE, CONFLICT. */
  removeVersion(address: string, options: WriteRequest): Promise<VersionRemovedDocument>;
  /** The newest versions of an address, oldest first. @throws NOT_FOUND. */
  history(address: string, page: HistoryPage): Promise<readonly HistoryDocument[]>;
  /**
   * The newest versions of all addresses that match a pattern, as this host knows them.
   * @throws INVALID_ADDRESS.
   */
  discover(pattern: string, page: DiscoverPage): Promise<DiscoverDocument>;
  /**
   * New versions of all addresses that match a pattern, until `signal` aborts.
   * @param from the cursor of the last one that the client got.
   * @throws INVALID_ADDRESS, BAD_REQUEST.
   */
  watch(pattern: string, signal: AbortSignal, from?: string): WatchServices;
  /**
   * Walks along the versions of an address.
   * @param steps how many versions to go on; back if negative.
   * @throws NOT_FOUND; TEMPORAL_OUT_OF_RANGE with the numbers that exist.
   */
  navigate(from: string, steps: number): Promise<NavigatedDocument>;
  /** Takes the content at an address to this host, and tells others that it is here. */
  announce(address: string): Promise<AnnouncedDocument>;
  /** Members that announced the content at an address. @throws as `resolve`. */
  announcers(address: string): Promise<AnnouncersDocument>;
  /**
   * Follows the links of decisions from an address.
   * @throws INVALID_ADDRESS; NOT_FOUND where nothing stands and nobody links to; CONFLICT.
   */
  query(address: string, query: LinkQuery): Promise<LinkedDocument>;
  /** Large content that this host may remove, the largest first. */
  contents(): readonly ContentResponse[];
  /**
   * Removes large content that this host stored.
   * @param what a pin, or an address that contains one.
   * @throws INVALID_ADDRESS, BAD_REQUEST without a pin, NOT_FOUND, REFUSED_BY_POLICY.
   */
  remove(what: string): Promise<RemovedDocument>;
}

/** Everything that an operator can do with a node. Each call may throw a BzzzError. */
export interface NodeServices extends AddressServices {
  readonly events: EventLog;
  readonly setup: SetupServices;
  readonly tokens: TokenServices;
  status(): Promise<StatusDocument | StatusBeforeDocument>;
  health(): Promise<readonly HealthStatus[]>;
  /** What people want to see at a glance. @param find a part of a key's name, or of its id. */
  overview(find?: string): Promise<OverviewDocument>;
  /** Looks for causes of trouble. Takes some seconds where hosts do not answer. */
  diagnose(): Promise<DiagnosisDocument>;
  /** Why the node is not ready; empty when it is. */
  unready(): readonly string[];
  peers(): readonly PeerDocument[];
  roster(): RosterDocument;
  removeMember(peer: string): Promise<MemberRemovedDocument>;
  leave(): Promise<RosterChangeDocument>;
  promoteMember(peer: string): Promise<RosterChangeDocument>;
  demoteMember(peer: string): Promise<RosterChangeDocument>;
  /** Records this operator's consent to `voters`. The caller has checked the confirmation. */
  recoverRoster(voters: readonly string[]): Promise<RecoveryDocument>;
  /** @throws NO_LEADER. */
  leader(): LeaderDocument;
  /** Oldest first. */
  terms(): readonly TermDocument[];
  /** Resolves when the next leader is known. @param to by default the best-ranked other voter. */
  transferLeadership(to?: string): Promise<TransferDocument>;
  /** Makes the leader give up leadership. @returns the term that ended. @throws NO_LEADER. */
  stepDown(): Promise<StepDownDocument>;
  jobs(): readonly JobView[];
  submitJob(request: JobRequest): Promise<JobView>;
  invite(request: InviteRequest): Promise<InvitedDocument>;
  invitations(): Promise<readonly InvitationDocument[]>;
  revokeInvitation(id: string): Promise<void>;
  readonly party: KeyServices;
  readonly sessions: Pick<
    SessionBook,
    'list' | 'get' | 'look' | 'content' | 'review' | 'cancel' | 'approve' | 'deny'
  >;
  /** The party service, for a member. @throws NOT_A_MEMBER, or why this host was not admitted. */
  asMember(): MemberServices;
  /**
   * Makes an encrypted backup of this node, and counts it as safely stored.
   * @param passphrase wiped by the caller.
   * @throws BAD_REQUEST, SHARE_CORRUPT; TOO_LARGE if it does not fit into a JSON document.
   */
  backup(passphrase: Uint8Array): Promise<BackupDocument>;
  /** Streams the file of a new backup. @throws BAD_REQUEST, SHARE_CORRUPT. */
  backupFile(passphrase: Uint8Array): Promise<AsyncIterable<Uint8Array>>;
  /**
   * Confirms that a backup is safely stored.
   * @param createdAt when it was made, in ISO 8601.
   * @throws NOT_FOUND if this run of the daemon made none at that time.
   */
  keepBackup(createdAt: string): Promise<void>;
  /** All settings in force, with their origins. For secrets these are paths, never contents. */
  config(): readonly SettingDocument[];
  /** @throws BAD_CONFIG, CONFLICT, UNAUTHORISED, DISK_FAILED; then nothing is changed. */
  changeSetting(change: SettingChange): Promise<ChangedSettingDocument>;
  /** Settings that should be the same on every host. */
  settingsEverywhere(): SettingsEverywhereDocument;
  readonly backends: BackendServices;
  readonly audit: AuditServices;
  /** @throws NOT_FOUND when metrics are switched off. */
  metrics(): readonly BackendMetrics[];
  /** The same and more in the text format of Prometheus. @throws as `metrics`. */
  metricsText(): Promise<string>;
  /** Stops the daemon in order. */
  shutdown(): void;
}

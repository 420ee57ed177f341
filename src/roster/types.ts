/**
 * Public types of the roster, the cluster's signed membership log. The log starts with the genesis,
 * which created the cluster, and each later entry starts a new epoch. All other layers use a
 * {@link RosterView} to find out who is a member and who may vote for the leader.
 * @module
 */
import type { ClusterId, Epoch, PeerId, Term } from '../base/brands.ts';

/**
 * A member's role decides how it keeps key shares. `persistent` stores them on disk, and only such
 * members can be voters. `delegate` keeps a share in memory briefly, until its operator takes the
 * share off the host. `temporary` keeps shares in memory until the daemon exits. `observer` holds
 * no shares, and serves as a bootstrap peer or only monitors the cluster.
 */
export const ROLES = ['persistent', 'delegate', 'temporary', 'observer'] as const;
export type Role = (typeof ROLES)[number];

export const isRole = (word: string): word is Role => (ROLES as readonly string[]).includes(word);

export interface Member {
  readonly peerId: PeerId;
  readonly role: Role;
  readonly voter: boolean;
  /** If true, the member must not become a voter (`invite --no-voter`). */
  readonly noVoter: boolean;
  /** True if the member was demoted and has not become a voter again. */
  readonly wasDemoted?: boolean;
  /** True if the host was admitted only to be recorded as a former member (exclusions.ts). */
  readonly isPlaceholder?: boolean;
  /** True if a recovery of a hardened cluster did not name the member, and no promotion followed. */
  readonly wasLeftOut?: boolean;
  readonly name?: string;
  /** The epoch that admitted the member, or 0 for the founder. */
  readonly since: Epoch;
}

/**
 * A peer's status in the roster. `stranger` is the wire value for a peer that was never a member.
 */
export type MemberStatus = 'member' | 'removed' | 'stranger';

/** An immutable snapshot of the roster. A new view replaces it when the roster changes. */
export interface RosterView {
  readonly clusterId: ClusterId;
  readonly clusterName: string;
  /** Base32 of the first 15 bytes of the cluster id, short enough for an mDNS label. */
  readonly tag: string;
  readonly founder: PeerId;
  /** Number of entries since the genesis. */
  readonly epoch: Epoch;
  readonly term: Term;
  /** Hash of the latest entry, or of the genesis at epoch 0. */
  readonly head: Uint8Array;
  readonly members: ReadonlyMap<PeerId, Member>;
  /** Hosts that were removed, have left or are excluded by a rollback. The most recent is last. */
  readonly formerMembers: ReadonlyMap<PeerId, Member>;
  /** Empty while a rollback is pending (rollback.ts). */
  readonly voters: readonly PeerId[];
  /** Epochs at which an operator replaced the voters (`roster recover`), oldest first. */
  readonly recoveries: readonly Epoch[];
  /** The epoch since which changes need endorsements (endorsement.ts). Absent before `harden`. */
  readonly hardenedAt?: Epoch | undefined;
  /**
   * The hosts that were members at or after the hardening, even if they have left, without observers.
   * Two hosts have endorsed each of them. Absent before `harden`.
   */
  readonly endorsedHosts?: ReadonlySet<PeerId> | undefined;
  statusOf(peer: PeerId): MemberStatus;
}

/** A stream of frames to one peer. `read` rejects once the peer has closed the stream. */
export interface FrameStream {
  read(): Promise<Uint8Array>;
  write(frame: Uint8Array): Promise<void>;
}

/**
 * The status of another member as the network layer sees it, for `bzzz peers` and for choosing the
 * voters in elections. An announcement is a member's signed report of its state. The direct
 * stream carries point-to-point messages between two members.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { Outlier } from '../base/slow-peers.ts';
import type { Announcement } from './announcement.ts';
import type { Source } from './peering/address-book.ts';
import type { Position } from './positions.ts';

export interface PeerStatus {
  readonly peerId: PeerId;
  /** The member's display name. */
  readonly name: string | undefined;
  readonly addrs: readonly string[];
  /** Whether a direct stream is open. */
  readonly connected: boolean;
  /** The last round-trip time on the direct stream; null if none was measured. */
  readonly rttMs: number | null;
  /** The minimum of the last five round-trip times; null until there are five. */
  readonly minRttMs: number | null;
  /** Time since the last frame on the direct stream; null if there is no stream. */
  readonly silentMs: number | null;
  /** Set while the member is connected, and slow enough to tell the operator. */
  readonly slow?: Outlier | undefined;
  readonly sources: readonly Source[];
  readonly announcement: Announcement | undefined;
  /** The member's roster epoch and term. Those in the announcement may be older. */
  readonly position: Position | undefined;
  /** Whether the announcement was known to be current within the last 30 s. */
  readonly fresh: boolean;
  /** How far the member's clock is ahead of the majority's, in ms; 0 if the skew is tolerable. */
  readonly clockErrorMs: number;
}

/** Whether a member has recently announced that it accepts work, and its clock is correct. */
export const isReady = ({
  announcement,
  fresh,
  clockErrorMs,
}: Pick<PeerStatus, 'announcement' | 'fresh' | 'clockErrorMs'>): boolean =>
  fresh && announcement?.partyReady === true && !announcement.draining && clockErrorMs === 0;

/**
 * Whether an outlier needs the operator's attention. Routing reacts to much smaller and shorter
 * differences, which a busy but healthy cluster has all the time.
 */
export const isNoticeable = ({ latencyMs, othersMs, forMs }: Outlier): boolean =>
  latencyMs - othersMs >= 150 && forMs >= 5_000;

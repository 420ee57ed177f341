/**
 * Combines what the network components know about each member into one status, for `bzzz peers` and
 * for ranking voters.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { Announcement } from './announcement.ts';
import type { Announcer } from './announcer.ts';
import type { ClockSkew } from './clock-skew.ts';
import type { ConnectionMonitor } from './connection-monitor.ts';
import type { DirectService } from './direct/direct.ts';
import type { MemberNames } from './members/names.ts';
import type { Source } from './peering/address-book.ts';
import type { Discovery } from './peering/discovery.ts';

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
  /** Time since the last ping or pong on the direct stream; null if there is no stream. */
  readonly silentMs: number | null;
  readonly sources: readonly Source[];
  readonly announcement: Announcement | undefined;
  /** Whether the announcement is at most 30 s old. */
  readonly fresh: boolean;
  /** How far its clock is ahead of the majority's, in ms; 0 if within the tolerance. */
  readonly clockErrorMs: number;
}

export interface PeerSources {
  readonly direct: Pick<DirectService, 'connected'>;
  readonly announcer: Pick<Announcer, 'latest'>;
  readonly discovery: Pick<Discovery, 'addressBook'>;
  readonly names: Pick<MemberNames, 'of'>;
  readonly clockSkew: Pick<ClockSkew, 'errorsMs'>;
  readonly monitor: Pick<ConnectionMonitor, 'rtt' | 'minRttMs' | 'silentMs'>;
}

export function statusOf(
  peers: readonly PeerId[],
  { direct, announcer, discovery, names, clockSkew, monitor }: PeerSources,
): readonly PeerStatus[] {
  const live = new Set(direct.connected());
  const clockErrors = clockSkew.errorsMs();
  return peers.map((peerId) => {
    const latest = announcer.latest(peerId);
    return {
      peerId,
      name: names.of(peerId).name,
      addrs: discovery.addressBook.addrs(peerId),
      connected: live.has(peerId),
      rttMs: monitor.rtt(peerId),
      minRttMs: monitor.minRttMs(peerId),
      silentMs: monitor.silentMs(peerId),
      sources: discovery.addressBook.sources(peerId),
      announcement: latest?.announcement,
      fresh: latest?.fresh ?? false,
      clockErrorMs: clockErrors.get(peerId) ?? 0,
    };
  });
}

/** Whether a member has recently announced that it accepts work, and its clock is correct. */
export const isReady = ({
  announcement,
  fresh,
  clockErrorMs,
}: Pick<PeerStatus, 'announcement' | 'fresh' | 'clockErrorMs'>): boolean =>
  fresh && announcement?.partyReady === true && !announcement.draining && clockErrorMs === 0;

/**
 * The other members as this node's network knows them, for `bzzz peers` and the ranking of voters.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import type { Announcement } from './announcement.ts';
import type { Announcer } from './announcer.ts';
import type { Clocks } from './clocks.ts';
import type { DirectService } from './direct/direct.ts';
import type { MemberNames } from './members/names.ts';
import type { Source } from './peering/address-book.ts';
import type { Discovery } from './peering/discovery.ts';
import type { Pulse } from './pulse.ts';

export interface PeerStatus {
  readonly peerId: PeerId;
  /** What operators call it; see members/names.ts. */
  readonly name: string | undefined;
  readonly addrs: readonly string[];
  /** Whether a direct stream is open. */
  readonly connected: boolean;
  /** Last round trip over the direct stream; null while there is none. */
  readonly rttMs: number | null;
  /** The shortest of the last round trips; null until there are five. */
  readonly lineMs: number | null;
  /** Time since it was last heard over the direct stream; null while there is none. */
  readonly silentMs: number | null;
  readonly sources: readonly Source[];
  readonly announcement: Announcement | undefined;
  /** Whether the announcement is at most 30 s old. */
  readonly fresh: boolean;
  /** How far its clock is ahead of those of most members, in ms; 0 if it is right. */
  readonly clockErrorMs: number;
}

export interface PeerSources {
  readonly direct: Pick<DirectService, 'connected'>;
  readonly announcer: Pick<Announcer, 'latest'>;
  readonly discovery: Pick<Discovery, 'book'>;
  readonly names: Pick<MemberNames, 'of'>;
  readonly clocks: Pick<Clocks, 'errorsMs'>;
  readonly pulse: Pick<Pulse, 'rtt' | 'lineMs' | 'silentMs'>;
}

/** Collects what the parts of the network know of these members. */
export function statusOf(
  peers: readonly PeerId[],
  { direct, announcer, discovery, names, clocks, pulse }: PeerSources,
): readonly PeerStatus[] {
  const live = new Set(direct.connected());
  const clockErrors = clocks.errorsMs();
  return peers.map((peerId) => {
    const latest = announcer.latest(peerId);
    return {
      peerId,
      name: names.of(peerId).name,
      addrs: discovery.book.addrs(peerId),
      connected: live.has(peerId),
      rttMs: pulse.rtt(peerId),
      lineMs: pulse.lineMs(peerId),
      silentMs: pulse.silentMs(peerId),
      sources: discovery.book.sources(peerId),
      announcement: latest?.announcement,
      fresh: latest?.fresh ?? false,
      clockErrorMs: clockErrors.get(peerId) ?? 0,
    };
  });
}

/** Whether a member says that it takes new work, and its clock is right. */
export const isReady = ({
  announcement,
  fresh,
  clockErrorMs,
}: Pick<PeerStatus, 'announcement' | 'fresh' | 'clockErrorMs'>): boolean =>
  fresh && announcement?.partyReady === true && !announcement.draining && clockErrorMs === 0;

/**
 * Adapters that give the party service (which runs the threshold protocols) its view of the
 * network: which members can take part in a protocol session, and how to reach them. Members report
 * their state to each other in announcements.
 * @module
 */

import type { AnnouncedParty, AnnouncementView } from '../mpc/pool.ts';
import type { ReachPort } from '../mpc/runtime/ports.ts';
import type { Network } from '../net/network.ts';
import type { RosterService } from '../roster/service.ts';
import { SUITE_TABLE } from '../threshold/suites/index.ts';
import { isSoftFailure } from './readiness/checks.ts';
import type { ReadinessMonitor } from './readiness/monitor.ts';

/**
 * A member that has been silent this long is chosen for a session only as a last resort. Connected
 * hosts send a frame at least every 2 s, so the member may be unplugged, but confirming that takes
 * 5 s. One unplugged participant would make a key generation fail.
 */
const SILENT_MS = 3_000;

/** The state that decides whether this node can be a participant. */
export interface OwnStatus {
  readonly roster: Pick<RosterService, 'self' | 'view'>;
  readonly draining: boolean;
  readonly readiness: Pick<ReadinessMonitor, 'failedChecks'>;
  /** Whether this node accepts new sessions. */
  acceptsSessions(): boolean;
}

/**
 * Lists this node and every member that has announced itself.
 * @param node returns undefined until the node is assembled.
 */
export function announcementView(
  node: () => OwnStatus | undefined,
  network: Network,
): AnnouncementView {
  return {
    parties: () => [ownParty(node()), ...announcedParties(network)].flatMap((p) => p ?? []),
    watch: (listener) => network.announcer.onChange(listener),
    discoveryError: () => network.discovery.failure,
  };
}

export const reachPort = (network: Network): ReachPort => ({
  roundTrip: (peer) => network.roundTrip(peer),
  isReady: (peer) => network.announcer.isReady(peer),
  isSlow: (peer) => network.slowPeers.isSlow(peer),
  needsProbe: (peer, topic) => network.slowPeers.needsProbe(peer, topic),
  addresses: () => network.addresses(),
  addAddresses: (peer, addresses) => network.discovery.record('token', peer, addresses),
});

function ownParty(node: OwnStatus | undefined): AnnouncedParty | undefined {
  const role = node?.roster.view.members.get(node.roster.self)?.role;
  if (node === undefined || role === undefined) return undefined;
  return {
    peerId: node.roster.self,
    role,
    ready: node.acceptsSessions(),
    isLastChoice: node.readiness.failedChecks().some(isSoftFailure),
    draining: node.draining,
    suites: [...SUITE_TABLE.keys()],
    fresh: true,
  };
}

/**
 * Lists the other members. A disconnected member is marked as not `fresh` even if its announcement
 * is recent, because choosing it would only delay a session.
 */
function announcedParties(network: Network): readonly AnnouncedParty[] {
  return network.peers().flatMap((peer) => {
    const { peerId, announcement, clockErrorMs } = peer;
    if (announcement === undefined || announcement.role === null) return [];
    const { role, partyReady: ready, draining, capabilities } = announcement;
    const { suites } = capabilities;
    const fresh = peer.fresh && peer.connected;
    const isLastChoice =
      clockErrorMs !== 0 || peer.slow !== undefined || (peer.silentMs ?? 0) > SILENT_MS;
    return [{ peerId, role, ready, draining, suites, fresh, isLastChoice }];
  });
}

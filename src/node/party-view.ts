/**
 * Connects the party service to the network: which hosts could be parties of a key, and how far
 * away they are. `node.ts` passes these ports to the party service.
 * @module
 */

import type { AnnouncedParty, AnnouncementView } from '../mpc/pool.ts';
import type { ReachPort } from '../mpc/runtime/ports.ts';
import { SUITE_TABLE } from '../mpc/suites/index.ts';
import type { Network } from '../net/network.ts';
import type { RosterService } from '../roster/service.ts';
import type { Fitness } from './readiness/fitness.ts';
import { isBearable } from './readiness/troubles.ts';

/**
 * A connected host is heard every second. One that was silent for longer may have been unplugged,
 * which shows for certain only after 5 s; a new key needs all of its parties.
 */
const SILENT_MS = 2_500;

/** The parts of this node that decide whether it can be a party itself. */
export interface OwnStanding {
  readonly roster: Pick<RosterService, 'self' | 'view'>;
  readonly draining: boolean;
  readonly fitness: Pick<Fitness, 'troubles'>;
  /** Whether it takes part in new sessions. */
  takesWork(): boolean;
}

/**
 * This node and all members that announce themselves.
 * @param node returns undefined until the node is assembled.
 */
export function announcementView(
  node: () => OwnStanding | undefined,
  network: Network,
): AnnouncementView {
  return {
    parties: () => [ownParty(node()), ...announcedParties(network)].flatMap((p) => p ?? []),
    watch: (listener) => network.announcer.onChange(listener),
    discoveryError: () => network.discovery.trouble,
  };
}

export const reachPort = (network: Network): ReachPort => ({
  roundTrip: (peer) => network.roundTrip(peer),
  isReady: (peer) => network.announcer.isReady(peer),
  addresses: () => network.addresses(),
  sighted: (peer, addresses) => network.discovery.sighted('token', peer, addresses),
});

function ownParty(node: OwnStanding | undefined): AnnouncedParty | undefined {
  const role = node?.roster.view.members.get(node.roster.self)?.role;
  if (node === undefined || role === undefined) return undefined;
  return {
    peerId: node.roster.self,
    role,
    ready: node.takesWork(),
    isLastChoice: node.fitness.troubles().some(isBearable),
    draining: node.draining,
    suites: [...SUITE_TABLE.keys()],
    fresh: true,
  };
}

/** Members without a connection are not `fresh`: as a party they would only delay a session. */
function announcedParties(network: Network): readonly AnnouncedParty[] {
  return network.peers().flatMap((peer) => {
    const { peerId, announcement, clockErrorMs } = peer;
    if (announcement === undefined || announcement.role === null) return [];
    const { role, partyReady: ready, draining, capabilities } = announcement;
    const { suites } = capabilities;
    const fresh = peer.fresh && peer.connected;
    const isLastChoice = clockErrorMs !== 0 || (peer.silentMs ?? 0) > SILENT_MS;
    return [{ peerId, role, ready, draining, suites, fresh, isLastChoice }];
  });
}

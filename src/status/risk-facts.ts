/**
 * Reads the state of hosts, keys and backups from a running node, as input for the risk report in
 * risks.ts.
 * @module
 */
import type { PeerId } from '../base/brands.ts';
import { shortNameOf } from '../net/members/reference.ts';
import { isReady, type PeerStatus } from '../net/peer-status.ts';
import { keysWithoutBackup } from '../node/backup/last-backup.ts';
import type { OnlineMembers } from '../node/key-availability.ts';
import type { Node } from '../node/node.ts';
import type { RiskFacts, RiskHost } from './risks.ts';

/**
 * After a daemon starts or a host joins, hosts get this long to connect and become ready before
 * they count as a risk.
 */
const SETTLE_MS = 10_000;

/** Returns the current facts. The node must be a member. */
export function riskFacts(node: Node): RiskFacts {
  const { roster, network, party, backups, records } = node;
  const peers = network.peers();
  const names = network.names.list();
  const olderDisks = records.diskRollbacks.list();
  const member = (peerId: PeerId) => ({
    peerId,
    name: shortNameOf(names, peerId),
    isSelf: peerId === roster.self,
    isVoter: roster.view.voters.includes(peerId),
    isTooOld: network.versions.isRefused(peerId),
    hasOlderDisk: olderDisks.includes(peerId),
  });
  const self: RiskHost = {
    ...member(roster.self),
    isDown: false,
    restored: node.abstention?.stage,
    backup: undefined,
  };
  const others = peers.map((peer): RiskHost => {
    // Ignore the last status that a disconnected host announced, because it may no longer be true.
    const announced = peer.connected ? peer.announcement : undefined;
    const outdated = announced?.backupOutdated === true ? 'outdated' : undefined;
    return {
      ...member(peer.peerId),
      isDown: !peer.connected && !isSettling(node, peer),
      restored: announced?.restored,
      backup: announced?.backupMissing === true ? 'missing' : outdated,
    };
  });
  return {
    hosts: [self, ...others],
    keys: node.keyAvailability(party.keySummaries(), roster.self, presentOf(node, peers)).keys,
    backupAtMs: backups.last?.createdAtMs,
    notInBackup: keysWithoutBackup(party.keyAges(), backups.last).map(({ name }) => name),
    ignored: node.liveSettings.current.ignoreWarnings,
  };
}

/**
 * Whether a member is still within its grace period. There is no grace period after a lost
 * connection.
 */
function isSettling({ network, roster, deps }: Node, { peerId, connected }: PeerStatus): boolean {
  const { presence } = network;
  if (connected) return presence.connectedMs(peerId) < SETTLE_MS;
  if (presence.goneMs(peerId) !== null) return false;
  const epoch = roster.view.members.get(peerId)?.since ?? 0;
  const admittedAtMs = roster.chain.links[epoch - 1]?.entry.body.time ?? 0;
  const sinceAdmissionMs = Math.abs(deps.clock.wallMs() - admittedAtMs);
  return Math.min(presence.absentMs(peerId), sinceAdmissionMs) < SETTLE_MS;
}

function presentOf(node: Node, peers: readonly PeerStatus[]): OnlineMembers {
  const present = new Map<string, 'signs' | 'not ready'>();
  const isStarting = node.deps.clock.now() - node.startedAt < SETTLE_MS;
  present.set(node.roster.self, isStarting || node.acceptsSessions() ? 'signs' : 'not ready');
  for (const peer of peers) {
    // A host with a wrong clock still signs.
    const signs = peer.connected && isReady({ ...peer, clockErrorMs: 0 });
    if (signs || isSettling(node, peer)) present.set(peer.peerId, 'signs');
    else if (peer.connected) present.set(peer.peerId, 'not ready');
  }
  return present;
}

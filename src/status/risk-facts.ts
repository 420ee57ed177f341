/**
 * Reads the state of hosts, keys and snapshots from a running node, as input for the risk report in
 * risks.ts.
 * @module
 */

import type { PeerId } from '../base/brands.ts';
import type { CaProblem } from '../ca/health.ts';
import { keysWithoutSnapshot } from '../mpc/keys/key-age.ts';
import type { Naming } from '../mpc/redundancy/remedy-text.ts';
import type { RestoreStage } from '../net/announcement.ts';
import type { Advice } from '../net/diagnostics/types.ts';
import { isReady, type PeerStatus } from '../net/peer-status.ts';
import type { KeyAvailability, OnlineMembers } from '../node/key-availability.ts';
import type { Node } from '../node/node.ts';
import { OLDER_DISK_MS } from '../node/records/disk-rollbacks.ts';
import { shortNameOf } from '../roster/reference.ts';
import { type AccessFacts, accessFacts } from './access-facts.ts';
import { caProblemsOf } from './ca-facts.ts';

/** A member of the cluster, possibly this host. */
export interface RiskHost {
  readonly peerId: string;
  /** The name in a form that commands accept. */
  readonly name: string;
  readonly isSelf: boolean;
  readonly isVoter: boolean;
  readonly isDown: boolean;
  /** Whether the host is refused because its release is too old, which has its own warning. */
  readonly isTooOld: boolean;
  /** Set while the host abstains from elections after a restore. */
  readonly restored: RestoreStage | undefined;
  /**
   * Whether the host's disk was rolled back while it was a voter in leader elections, and it has
   * not been demoted since.
   */
  readonly hasOlderDisk: boolean;
  /** Whether a second machine is using the host's identity. */
  readonly isCopied?: boolean;
  /** Whether it is a persistent member that this host's non-empty recovery list omits. */
  readonly isUnlisted?: boolean;
}

export interface RiskFacts extends Naming {
  readonly wallMs: number;
  /** Whether the daemon started too recently to have heard from the other hosts. */
  readonly isStarting: boolean;
  readonly hosts: readonly RiskHost[];
  readonly keys: readonly KeyAvailability[];
  /** Names of the keys whose current share or rules on this host are in no snapshot. */
  readonly notInSnapshot: readonly string[];
  /** Whether this host has a recovery list, and can therefore save snapshots. */
  readonly hasRecoveryList?: boolean;
  readonly isSnapshotAutomatic?: boolean;
  /** When the newest complete snapshot of any host was saved. */
  readonly snapshotAtMs?: number | undefined;
  /** Why this host's last automatic snapshot failed. */
  readonly snapshotFailure?: Advice | undefined;
  /** Whether this host is about to save an automatic snapshot. */
  readonly isSnapshotDue?: boolean;
  readonly access?: AccessFacts;
  /** The number of files whose latest version is encrypted for no member. */
  readonly unreadableFiles?: number;
  readonly caProblems?: readonly CaProblem[];
  /** The setting `node.ignore_warnings`. */
  readonly ignored: readonly string[];
}

/**
 * After a daemon starts or a host joins, hosts get this long to connect and become ready before
 * they count as a risk.
 */
export const SETTLE_MS = 10_000;

const isStarting = ({ deps, startedAt }: Node): boolean => deps.clock.now() - startedAt < SETTLE_MS;

/** Returns the same array until something changes. */
export const keysOf = (node: Node, peers = node.network.peers()): readonly KeyAvailability[] =>
  node.keyAvailability(node.party.keySummaries(), node.roster.self, presentOf(node, peers)).keys;

/** A starting host may wait ten seconds for the members before it adopts their access list. */
const ACCESS_SETTLE_MS = 15_000;

export function accessOf(node: Node, peers = node.network.peers()): AccessFacts {
  const {
    accessLists,
    roster: { self },
    network,
    deps,
    startedAt,
  } = node;
  const connected = new Set(peers.flatMap((peer) => (peer.connected ? peer.peerId : [])));
  const onlineMs = (host: PeerId): number => {
    if (host === self) return deps.clock.now() - startedAt;
    return connected.has(host) ? network.presence.connectedMs(host) : 0;
  };
  return accessFacts({
    self,
    replica: accessLists.replica,
    isSettled: (host) => onlineMs(host) >= ACCESS_SETTLE_MS,
    hasAddress: (host) =>
      (host === self ? accessLists.ownAddress : accessLists.addressOf(host)) !== undefined,
  });
}

/** Returns the current facts. */
export function riskFacts(node: Node): RiskFacts {
  const { roster, network, party, records } = node;
  const peers = network.peers();
  const names = network.names.list();
  const copied = network.duplicateIdentities.confirmed();
  // A copy has an older disk than its original, and the report of that outlasts the copy.
  const wereCopied = network.duplicateIdentities.confirmed(2 * OLDER_DISK_MS);
  const olderDisks = records.diskRollbacks.list().filter((peer) => !wereCopied.includes(peer));
  const member = (peerId: PeerId) => ({
    peerId,
    name: shortNameOf(names, peerId),
    isSelf: peerId === roster.self,
    isVoter: roster.view.voters.includes(peerId),
    isTooOld: network.versions.isRefused(peerId),
    hasOlderDisk: olderDisks.includes(peerId),
    isCopied: copied.includes(peerId),
    isUnlisted:
      party.protection.list.length > 0 &&
      roster.view.members.get(peerId)?.role === 'persistent' &&
      party.protection.recipientOf(peerId) === undefined,
  });
  const self: RiskHost = {
    ...member(roster.self),
    isDown: false,
    restored: node.abstention?.stage,
  };
  const others = peers.map((peer): RiskHost => {
    // Ignore the last status that a disconnected host announced, because it may no longer be true.
    const announced = peer.connected ? peer.announcement : undefined;
    return {
      ...member(peer.peerId),
      isDown: !peer.connected && !isSettling(node, peer),
      restored: announced?.restored,
    };
  });
  return {
    self: roster.self,
    nameOf: (peer) => network.names.reference(peer),
    wallMs: node.deps.clock.wallMs(),
    isStarting: isStarting(node),
    hosts: [self, ...others],
    keys: keysOf(node, peers),
    notInSnapshot: keysWithoutSnapshot(party.keyAges()),
    hasRecoveryList: party.protection.list.length > 0,
    isSnapshotAutomatic: node.snapshotSchedule.dir !== undefined,
    snapshotAtMs: party.sealSets.newestSnapshotMs,
    snapshotFailure: node.snapshotSchedule.failure,
    isSnapshotDue: node.snapshotSchedule.isDue,
    access: accessOf(node, peers),
    unreadableFiles: records.readers.unreadable,
    caProblems: caProblemsOf(node),
    ignored: node.liveSettings.current.ignoreWarnings,
  };
}

/**
 * Whether a member is still within its grace period. There is no grace period after a lost
 * connection.
 */
function isSettling(node: Node, { peerId, connected }: PeerStatus): boolean {
  const { presence } = node.network;
  if (connected) return presence.connectedMs(peerId) < SETTLE_MS;
  if (presence.goneMs(peerId) !== null) return false;
  return Math.min(presence.absentMs(peerId), sinceAdmissionMs(node, peerId)) < SETTLE_MS;
}

export function sinceAdmissionMs({ roster, deps }: Node, peer: PeerId): number {
  const epoch = roster.view.members.get(peer)?.since ?? 0;
  return Math.abs(deps.clock.wallMs() - (roster.chain.links[epoch - 1]?.entry.body.time ?? 0));
}

function presentOf(node: Node, peers: readonly PeerStatus[]): OnlineMembers {
  const present = new Map<string, 'signs' | 'not ready'>();
  present.set(node.roster.self, isStarting(node) || node.acceptsSessions() ? 'signs' : 'not ready');
  for (const peer of peers) {
    // A host with a wrong clock still signs.
    const signs = peer.connected && isReady({ ...peer, clockErrorMs: 0 });
    if (signs || isSettling(node, peer)) present.set(peer.peerId, 'signs');
    else if (peer.connected) present.set(peer.peerId, 'not ready');
  }
  return present;
}

/**
 * Reads the state of a restore and of host replacements from a running node, as input for
 * remaining-steps.ts.
 * @module
 */
import type { KeyId, PeerId } from '../base/brands.ts';
import { counted } from '../base/counted.ts';
import type { ReplacementView } from '../mpc/api/replacements.ts';
import { needsConfirmation } from '../mpc/keys/usability.ts';
import type { Node } from '../node/node.ts';
import { resumablesOf } from '../node/resumable.ts';
import { majority } from '../roster/entry.ts';
import { shortNameOf } from '../roster/reference.ts';
import {
  isDeclaredLost,
  type RemainingSteps,
  remainingSteps,
  type StepFacts,
} from './remaining-steps.ts';
import { pendingRosterRestore } from './restore-progress.ts';
import { type RiskFacts, riskFacts, SETTLE_MS, sinceAdmissionMs } from './risk-facts.ts';
import type { Explained } from './risks.ts';

export interface Progress extends RemainingSteps, Explained {
  /** The facts behind the steps, which the warnings reuse. Absent unless this host is a member. */
  readonly facts?: RiskFacts;
}

const NONE: Progress = {
  steps: [],
  absent: [],
  arriving: [],
  covered: [],
  risks: [],
  isRestoring: () => false,
};

/** @param lost hosts that the caller declares lost, in addition to those that a recovery left out. */
export function progressOf(node: Node, lost: readonly PeerId[] = []): Progress {
  if (node.roster.status !== 'member') return NONE;
  const facts = riskFacts(node);
  return {
    ...remainingSteps(stepFacts(node, facts, lost)),
    facts,
    isRestoring: (keyId) => node.party.restoration.includes(keyId as KeyId),
  };
}

function stepFacts(node: Node, risks: RiskFacts, declared: readonly PeerId[]): StepFacts {
  const { roster, network, party, endorsements } = node;
  const { self, view } = roster;
  const names = [...network.names.list(), ...network.names.removed()];
  const restore = pendingRosterRestore(node);
  const keys = party.restoration.pending();
  const voters = restore?.voters ?? view.voters;
  const online = new Set([self, ...network.direct.connected()]);
  const holders = new Set<string>(keys?.participants);
  const fellows = new Set(holders);
  for (const key of risks.keys) {
    if (key.health && needsConfirmation(key.health.usability)) continue;
    const isOwn = key.holders.some(({ peerId }) => peerId === self);
    for (const { peerId } of key.holders) {
      holders.add(peerId);
      if (isOwn) fellows.add(peerId);
    }
  }
  const recovery = lastRecovery(node, fellows);
  const lost = [...declared, ...recovery.lost];
  const applicants = endorsements.applicants().filter(({ role }) => role === 'persistent');
  const settledAt = Math.max(
    recovery.epoch,
    ...[...holders, ...lost].map((peer) => view.members.get(peer as PeerId)?.since ?? 0),
  );
  const joined = [...view.members.values()].filter(
    ({ role, since }) => role === 'persistent' && since > settledAt && holders.size > 0,
  );
  // An approval outlives its replacement by up to a day, even if the new host has left again.
  const upcoming = party.replacements
    .upcoming()
    .filter(({ hosts }) =>
      hosts.every(
        ({ new: peer }) => view.members.has(peer) || applicants.some((one) => one.peerId === peer),
      ),
    )
    .map(({ hosts }) => party.replacements.plan(hosts))
    .filter(({ decisions }) => !decisions.some((d) => d.peerId === self && d.state === 'denied'));
  const voting = risks.hosts.filter(({ isVoter, restored }) => isVoter && restored === undefined);
  const stage = node.abstention?.stage;
  const abstention = stage === 'demoted' || voting.length >= majority(voters.length) ? stage : null;
  return {
    self,
    // `roster replace` also looks for the old host among the former members.
    nameOf: (peer) =>
      online.has(peer as PeerId)
        ? network.names.reference(peer as PeerId)
        : shortNameOf(names, peer),
    hasUsers: node.accessLists.current !== undefined,
    hasRecoveryList: risks.hasRecoveryList === true,
    isSnapshotAutomatic: risks.isSnapshotAutomatic === true,
    hosts: [...new Set([self, ...view.members.keys(), ...lost])].map((peerId) => ({
      peerId,
      isVoter: voters.includes(peerId),
      isOnline: online.has(peerId),
      isHolder: holders.has(peerId),
      isLost: lost.includes(peerId),
    })),
    newcomers: [...applicants, ...joined].map(({ peerId }) => peerId),
    ...(restore && { roster: restore }),
    ...(keys && { keys }),
    suspended: resumablesOf(node).flatMap((resumable) => {
      const { length } = resumable.suspended();
      if (length === 0) return [];
      const { kind } = resumable;
      return kind === 'access' ? 'the access list' : counted(length, kind === 'ca' ? 'CA' : kind);
    }),
    suspendedPeers: recovery.restored.filter(
      (peer) =>
        peer !== self &&
        online.has(peer) &&
        node.accessLists.replica.reports.get(peer)?.isSuspended,
    ),
    ...(abstention && { abstention }),
    replacements: [
      ...party.replacements.list().map((one) => withoutEarlyReports(one, node)),
      ...upcoming,
    ],
  };
}

/** The hosts' reports of their recovery lists lag behind the admission of the new host. */
function withoutEarlyReports(view: ReplacementView, node: Node): ReplacementView {
  const isEarly = view.hosts.some((pair) => sinceAdmissionMs(node, pair.new as PeerId) < SETTLE_MS);
  const { preparations = [] } = view;
  if (!isEarly) return view;
  return {
    ...view,
    preparations: preparations.filter(({ command }) => command !== 'recovery set'),
  };
}

/** Describes the last recovery of the roster, including one that a restore has yet to complete. */
function lastRecovery(
  node: Node,
  fellows: ReadonlySet<string>,
): { epoch: number; lost: readonly PeerId[]; restored: readonly PeerId[] } {
  const { self, view, chain } = node.roster;
  const pending = pendingRosterRestore(node);
  const epoch = pending ? view.epoch + 1 : (view.recoveries.at(-1) ?? 0);
  const link = chain.links[epoch - 1];
  const change = link?.entry.body.change;
  const named = pending?.voters ?? (change?.kind === 'recover' ? change.voters : undefined);
  if (named === undefined) return { epoch, lost: [], restored: [] };
  const wasRestored = chain.rollback?.restore !== undefined && chain.rollback.epoch === epoch - 1;
  const own = {
    wasRestored: wasRestored && named.length < chain.genesis.policy.maxVoters,
    holdsKey: fellows.has(self),
  };
  const later = chain.links.slice(epoch).map(({ entry }) => entry.body.change);
  const lost = node.network.peers().flatMap(({ peerId, connected, announcement }) => {
    const member = view.members.get(peerId);
    if (member?.role !== 'persistent' || member.since >= epoch || named.includes(peerId)) return [];
    const host = {
      wasVoter: link?.voters.includes(peerId) === true,
      // The view also marks every host that a rollback did not name.
      noVoter: chain.membership.members.get(peerId)?.noVoter === true,
      hasReturned:
        connected ||
        (announcement?.rosterEpoch ?? 0) >= epoch ||
        later.some((one) => one.kind === 'promote' && one.peer === peerId),
      sharesKey: fellows.has(peerId),
    };
    return isDeclaredLost(host, own) ? peerId : [];
  });
  return { epoch, lost, restored: wasRestored ? named : [] };
}

/**
 * Quorums across changes of the roster, as in RAMBO (Lynch and Shvartsman 2002) and Vertical Paxos
 * (Lamport, Malkhi and Zhou 2009). Pure.
 *
 * A write is acknowledged by a majority of one epoch's members or voters. Two changes later, a
 * majority may consist of hosts that never had it. Each host therefore copies the data after every
 * change, and reports the epoch up to which it is *synced*. A quorum is a majority of the current
 * epoch that also overlaps every majority of the earlier epochs, back to the one up to which one of
 * its hosts is synced. Once the hosts have caught up, that is a plain majority. If too many hosts
 * of an earlier epoch are gone, all members together are a quorum.
 *
 * Safety thus depends neither on the leader nor on the pace of the changes, and the roster needs no
 * record of learners. The leader waits for hosts to sync only to keep the data available.
 * @module
 */

import type { PeerId } from '../base/brands.ts';
import { memoizeWeak } from '../base/memoize.ts';
import type { Chain } from './chain.ts';
import { hasMajority, tally } from './tally.ts';

/** The members acknowledge quorum writes, and the voters decide conditional writes. */
export const GROUPS = ['members', 'voters'] as const;
export type Group = (typeof GROUPS)[number];

/** The members and voters of one epoch. */
export interface Configuration extends Readonly<Record<Group, readonly PeerId[]>> {
  /** Set if a recovery began the epoch. The operators gave up the hosts that it does not name. */
  readonly isRecovery?: true;
}

/** The configuration of each epoch. The last one is current. */
export type Configurations = readonly Configuration[];

/** A host has everything that a majority of each group acknowledged before that group's epoch. */
export interface Synced extends Readonly<Record<Group, number>> {
  /** Set while the host may lack writes that it acknowledged itself. Its epochs then prove nothing. */
  readonly restored?: true;
}

/** What a host adds to its responses. */
export interface SyncStatus extends Synced {
  /** The epoch of its roster, read after it has handled the request. */
  readonly epoch: number;
}

/** The hosts that have responded. */
export type Responders = ReadonlyMap<PeerId, SyncStatus>;

/** The bytes that a learner has, and those of its largest source. `total` is 0 until one responds. */
export interface LearnerProgress {
  readonly done: number;
  readonly total: number;
}

const NOBODY: Configuration = { members: [], voters: [] };

export const configurationsOf = memoizeWeak(({ genesis, links, view }: Chain): Configurations => {
  const all: Configuration[] = [];
  let members: readonly PeerId[] = [genesis.founder];
  let recovery: Pick<Configuration, 'isRecovery'> = {};
  for (const { entry, voters } of links) {
    all.push({ members, voters, ...recovery });
    const { change } = entry.body;
    if (change.kind === 'admit') members = [...members, change.peer];
    if (change.kind === 'remove') members = members.filter((peer) => peer !== change.peer);
    recovery = change.kind === 'recover' ? { isRecovery: true } : {};
  }
  // The view also has the exclusions of a rollback.
  return [...all, { members: [...view.members.keys()], voters: view.voters, ...recovery }];
});

export const currentOf = (roster: Configurations): Configuration => roster.at(-1) ?? NOBODY;

export const epochOf = (roster: Configurations): number => roster.length - 1;

/** Whether a host is a member that has not yet copied the data from before its admission. */
export const isLearner = (roster: Configurations, host: PeerId, synced: Synced): boolean =>
  currentOf(roster).members.includes(host) &&
  (synced.restored === true ||
    roster.slice(synced.voters).some(({ members }) => !members.includes(host)));

/** Whether `hosts` have a host in common with every majority of `group`. */
export const overlapsMajorities = (
  group: readonly PeerId[],
  hosts: Pick<ReadonlySet<PeerId>, 'has'>,
): boolean => tally(group, (host) => !hosts.has(host)) === 'lost';

export const isAhead = (roster: Configurations, status: SyncStatus): boolean =>
  status.epoch > epochOf(roster);

/**
 * Leaves out the hosts with a newer roster. Others may already have copied their data for a later
 * epoch, so their responses say nothing about that epoch's writes, and their acknowledgments come
 * too late for it.
 */
export const notAhead = (roster: Configurations, responders: Responders): Responders =>
  new Map([...responders].filter(([, status]) => !isAhead(roster, status)));

/** Whether the responders together have every write that the group has acknowledged. */
export const isReadQuorum = (roster: Configurations, group: Group, hosts: Responders): boolean =>
  hasMajority(currentOf(roster)[group], hosts) && coversEpochs(roster, group, hosts, roster.length);

/**
 * Whether every later read quorum will include a write that the responders have stored. The earlier
 * epochs matter for a reader whose roster is out of date.
 */
export const isWriteQuorum = (roster: Configurations, group: Group, hosts: Responders): boolean =>
  hasMajority(currentOf(roster)[group], hosts) &&
  coversEpochs(roster, group, hosts, epochOf(roster));

/**
 * Whether the responders have every write that the group acknowledged before epoch `end`, unless it
 * is only on hosts that were removed, given up or restored.
 */
export function coversEpochs(
  roster: Configurations,
  group: Group,
  responders: Responders,
  end: number,
): boolean {
  const intact = new Map([...responders].filter(([, status]) => status.restored !== true));
  const epochsOf = (hosts: Responders): number[] =>
    [...hosts.values()].map((status) => Math.min(status[group], epochOf(roster)));
  const from = intact.size > 0 ? Math.max(...epochsOf(intact)) : Math.min(...epochsOf(responders));
  if (roster.slice(from, end).every((epoch) => overlapsMajorities(epoch[group], intact)))
    return true;
  // If a majority is gone, any member may have the last copy of what it acknowledged.
  return currentOf(roster).members.every((host) => responders.has(host) || isLeftOut(roster, host));
}

/** Whether the last recovery gave up a member, and no promotion has shown since that it is alive. */
function isLeftOut(roster: Configurations, host: PeerId): boolean {
  const at = roster.findLastIndex(({ isRecovery }) => isRecovery);
  const wasMember = roster[at]?.members.includes(host) === true;
  return wasMember && !roster.slice(at).some(({ voters }) => voters.includes(host));
}

/**
 * Opens the components that decide on membership changes: the election with the leader's tasks, and
 * the endorsements that each change requires. Each consults the other.
 * @module
 */
import { isInChain } from '../access/replication/replica.ts';
import { Endorsements } from '../roster/endorsements.ts';
import type { Core } from './core.ts';
import { Leadership } from './leader-tasks/leadership.ts';
import { wouldPlan } from './leader-tasks/voters.ts';
import type { Users } from './open-users.ts';
import { ownTags } from './own-tags.ts';

export async function openLeadership(
  core: Core,
  { accessLists }: Users,
): Promise<{ endorsements: Endorsements; leadership: Leadership }> {
  const { store, signer, roster, invitations, network, records, party } = core;
  const { effective, config, settings, abstention, isElecting, clock, random, logOf, emit } = core;
  const endorsements = new Endorsements({
    roster,
    invitations,
    direct: network.direct,
    signer,
    store: store.root.sub('endorsements'),
    clock,
    log: logOf('roster'),
    wouldPlan: (change) =>
      settings.current.autoPromote &&
      wouldPlan({ roster, network, transfer: records.transfer }, change),
    hasAccessList: (hash) => isInChain(accessLists.replica, { hash }),
    wakeElection: () => void (isElecting && leadership.election.wake()),
  });
  const leadership: Leadership = await Leadership.open({
    isOusted: (voter) => endorsements.isOusted(voter),
    mayRest: ownTags(effective).includes('rest/1'),
    config,
    roster,
    network,
    records,
    signer,
    clock,
    random,
    logOf,
    settings: () => settings.current,
    store: store.root,
    party,
    emit,
    silence: abstention,
  });
  return { endorsements, leadership };
}

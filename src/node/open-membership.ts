/**
 * Opens this host's copy of the roster (the signed membership log) and its invitations.
 * @module
 */
import { loadAbstention } from '../backup/abstention.ts';
import { BzzzError, errorText } from '../base/errors.ts';
import { checkAgainstRoster } from '../config/rules.ts';
import { ownName } from '../net/members/own-name.ts';
import { InvitationStore } from '../roster/invitation-store.ts';
import { pinAnchors, unpinAnchors, withPinnedAnchors } from '../roster/pinned-anchors.ts';
import { RosterService } from '../roster/service.ts';
import { dropInvitation, type NodeFiles } from '../storage/cluster.ts';
import { loadPendingSetup } from '../storage/pending-setup.ts';
import type { LocalCore, Run } from './core.ts';
import { ClusterCheck } from './setup/cluster-check.ts';

/** The store's namespace for the anchors that a joining host has pinned. */
const JOINING = 'joining';

/** @throws NOT_INITIALISED if this host is not in the roster and has no invitation. */
export async function openMembership(run: Run, given: NodeFiles): Promise<LocalCore> {
  const { store, signer, config, clock, random, logOf } = run;
  const joining = store.root.sub(JOINING);
  const pinned = async (): Promise<NodeFiles> => ({
    ...given,
    invitation: await withPinnedAnchors(joining, given.invitation),
  });
  const roster = await openRoster(run, await pinned());
  const isJoining = given.invitation && !(roster.status === 'member' && roster.checkpointReached);
  const expected = isJoining ? (await loadPendingSetup(given.paths))?.expected : undefined;
  // A new host that checks the cluster pins only the anchors that pass.
  if (expected === undefined || roster.status !== 'stranger')
    await pinAnchors(joining, given.invitation, roster);
  const files = await pinned();
  const abstention = await loadAbstention({
    store: store.root.sub('node'),
    roster,
    log: logOf('roster'),
  });
  const isElecting = config.electionEnabled && abstention?.stage === undefined;
  const invitations = new InvitationStore({
    store: store.root.sub('invitations'),
    roster,
    signer,
    random,
    clock,
  });
  const admittedAs = roster.view.members.get(roster.self)?.name;
  const name = await ownName(run.effective, store.root.sub('network'), admittedAs);
  return { ...run, files, name, expected, roster, invitations, abstention, isElecting };
}

/** Returns undefined unless this host is joining with `--admin`. Call it before the network starts. */
export function openClusterCheck(
  { store, roster, files: { invitation }, name, expected, logOf }: LocalCore,
  accessList: () => string | undefined,
): ClusterCheck | undefined {
  if (invitation === undefined || expected === undefined) return undefined;
  const listed = expected.hosts;
  const self = { peerId: roster.self, name, role: invitation.token.role, listed };
  const pin = (): Promise<void> => pinAnchors(store.root.sub(JOINING), invitation, roster);
  return new ClusterCheck(
    { admins: expected.admins, self, invitation },
    { roster, accessList, pin, log: logOf('roster') },
  );
}

async function openRoster(run: Run, { genesis, invitation }: NodeFiles): Promise<RosterService> {
  const { store, signer, clock, logOf, effective } = run;
  const begin = {
    genesis: genesis.bytes,
    ...(invitation === undefined ? {} : { checkpoint: invitation.checkpoint }),
  };
  const roster = await RosterService.open(begin, {
    store: store.root.sub('roster'),
    signer,
    clock,
    log: logOf('roster'),
  });
  if (roster.status === 'stranger' && invitation === undefined) {
    throw new BzzzError(
      'NOT_INITIALISED',
      'this host is not a member of the cluster and has no invitation',
      {
        hint: 'run `bzzz invite` on a voter, then run `bzzz join INVITATION` on this host',
      },
    );
  }
  const { clusterName, members } = roster.view;
  checkAgainstRoster(effective, { clusterName, role: members.get(roster.self)?.role });
  return roster;
}

/** Deletes the invitation file once the node is admitted, because it contains a secret. */
export function forgetInvitationOnceAdmitted({ store, roster, files, log }: LocalCore): void {
  const { paths, invitation } = files;
  const joining = store.root.sub(JOINING);
  const forget = (): void => {
    const isAdmitted = roster.status === 'member' && roster.checkpointReached;
    if (isAdmitted) stop();
    // `bzzz join` may have deleted the file before the admission.
    const dropped = isAdmitted && invitation !== undefined && dropInvitation(paths);
    Promise.all([dropped, unpinAnchors(joining, roster)]).catch((error: unknown) => {
      log.warn(
        { error: errorText(error) },
        'failed to delete the used invitation; retrying at the next start',
      );
    });
  };
  const stop = roster.onChange(forget);
  forget();
}

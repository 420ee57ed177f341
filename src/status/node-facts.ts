/**
 * Collects facts about a running node for `bzzz doctor`. To test reachability in both directions,
 * it dials every member and asks every connected member to dial back. It also challenges the
 * holders of every key.
 * @module
 */

import type { PeerId } from '../base/brands.ts';
import { graceMs } from '../base/overload.ts';
import { WITHOUT_SPENDING } from '../base/previous-release.ts';
import type { WarningId } from '../base/warning-ids.ts';
import { isRefreshable } from '../mpc/keys/delegates.ts';
import { hostPortOf } from '../net/common/host-port.ts';
import { bestOf, dial } from '../net/diagnostics/dial.ts';
import type { DialResult, HostGap, MemberFacts, NodeFacts } from '../net/diagnostics/types.ts';
import type { PeerStatus } from '../net/peer-status.ts';
import { addressesToDial } from '../net/peering/dial-order.ts';
import type { Node } from '../node/node.ts';
import { shortNameOf } from '../roster/reference.ts';
import { pathOfAddress } from '../ucxl/file-paths.ts';
import { type ChecklistFacts, checklistNotes, missingProgramWarnings } from './doctor/checklist.ts';
import { unlimitedKeys } from './doctor/unlimited-keys.ts';
import { restBlockers } from './rest-blockers.ts';
import type { RiskFacts } from './risk-facts.ts';
import { progressOf } from './step-facts.ts';
import { type WarningContext, warningsOf } from './warnings.ts';

const KEPT_FINDINGS: readonly WarningId[] = ['access-suspended', 'ca-restored', 'restored'];
const DIAL_MS = 3_000;
/** The command waits 9 s for the daemon. Keys that are not checked in time keep their last result. */
const CHECK_MS = 5_000;
const LOST_NAMES = 10;

/** Can take as long as a dial timeout plus the dial-back request. */
export async function nodeFacts(context: WarningContext): Promise<NodeFacts> {
  const { node } = context;
  const { network, roster, deps, joinRefusal, missingAddresses } = node;
  const { view, self } = roster;
  const peers = network.peers().filter(({ peerId }) => view.members.has(peerId));
  const givenName = network.names.of(self).name;
  const [members, gaps, lost] = await Promise.all([
    Promise.all(peers.map((peer) => memberFacts(node, peer))),
    node.gaps(),
    lostFiles(context),
    node.party.checkHolders(CHECK_MS),
  ]);
  const progress = progressOf(node);
  const { steps, absent, facts } = progress;
  // Scripts may wait for these findings, and they agree with the steps.
  const risks = progress.risks.filter((id) => !KEPT_FINDINGS.includes(id));
  const checklist = facts && checklistFacts(node, facts, members, gaps);
  return {
    peerId: self,
    version: deps.version,
    standing: roster.status,
    ...(roster.status === 'removed' ? { removalRemedy: node.removalRemedy() } : {}),
    ...(node.network.needsApproval && { needsApproval: true }),
    joinWait: network.joinWait(),
    omittedAddresses: network.own.omitted().map(hostPortOf),
    missingAddresses,
    ...(givenName === undefined ? {} : { givenName }),
    isVoter: view.voters.includes(self),
    ...(joinRefusal === undefined ? {} : { refusal: joinRefusal.toShape() }),
    duplicateIdentities: network.duplicateIdentities.recent(),
    graceMs: graceMs(deps.clock),
    restBlockers: restBlockers(node),
    riskyKeys: node.party
      .candidateKeys(({ allow }) => allow !== undefined)
      .flatMap(({ name, ruleWarnings: warnings }) => (warnings ? { name, warnings } : [])),
    ...lost,
    members,
    steps,
    absent,
    checklistNotes: checklist ? checklistNotes(checklist) : [],
    warnings: [
      ...(await warningsOf(context, { ...progress, risks })),
      ...(checklist ? missingProgramWarnings(checklist) : []),
    ],
  };
}

/** Content counts as lost only if every member responds, so an offline member saves the search. */
async function lostFiles({ node }: WarningContext): Promise<Partial<NodeFacts>> {
  const { versions, lostContent } = node.records;
  if (versions.isStale || versions.unreachable.length > 0) return {};
  try {
    const { lost, isComplete } = await lostContent.find({ limit: LOST_NAMES, timeoutMs: CHECK_MS });
    const names = lost.files.map(({ address }) => pathOfAddress(address) ?? address);
    return { lostFiles: { count: lost.count, names }, isSearchIncomplete: !isComplete };
  } catch (err) {
    // A failing disk must not hide the other findings, one of which reports it.
    node.deps.log.debug({ err }, 'failed to search for lost files');
    return { isSearchIncomplete: true };
  }
}

function checklistFacts(
  { roster, party, network, deps }: Node,
  { hosts, access }: RiskFacts,
  members: readonly MemberFacts[],
  ownGaps: readonly HostGap[],
): ChecklistFacts {
  const gapsOf = new Map(members.map(({ peerId, gaps }) => [peerId, gaps]));
  gapsOf.set(roster.self, ownGaps);
  // A key without `health` is still being generated.
  const keys = party.keySummaries().flatMap(({ key, health }) => (health ? { key, health } : []));
  return {
    isHardened: roster.view.hardenedAt !== undefined,
    accessList: access?.list,
    isListInUse: Boolean(access?.problems.size || access?.isReported),
    keys: keys.map(({ key, health }) => ({
      name: health.reference,
      isGuarded: key.guard !== undefined,
      needsRefresh: health.protection?.state === 'needs-refresh',
      isRefreshable: isRefreshable(key),
      holders: key.parties.map(({ peerId }) => peerId),
      threshold: key.threshold,
      needsProgram: key.limits?.policyProgram === true,
    })),
    unlimitedKeys: unlimitedKeys(party.keysInUse(), access?.list, deps.clock.wallMs()),
    unverifiedKeys: party.unverifiedKeys(),
    hosts: hosts
      .filter(({ peerId }) => roster.view.members.get(peerId as PeerId)?.role === 'persistent')
      .map(({ peerId, name }) => ({
        peerId,
        name,
        gaps: gapsOf.get(peerId),
        isPreviousRelease: !network.tags.supports(peerId as PeerId, WITHOUT_SPENDING.lackedTag),
      })),
  };
}

async function memberFacts(node: Node, peer: PeerStatus): Promise<MemberFacts> {
  const { network, roster, dialBack } = node;
  const { peerId, name, connected, rttMs, announcement } = peer;
  const [there, response] = await Promise.all([
    dialMember(node, peerId),
    connected ? dialBack.request(peerId) : { back: null },
  ]);
  return {
    peerId,
    name: shortNameOf(network.names.list(), peerId),
    rttMs,
    there,
    ...response,
    ...(name === undefined ? {} : { givenName: name }),
    isVoter: roster.view.voters.includes(peerId),
    isConnected: connected,
    ...(network.versions.isRefused(peerId) && { isTooOld: true }),
    isDetour: network.peering.relayed().includes(peerId),
    version: announcement?.version ?? null,
    aheadMs: network.clockSkew.offsetsMs().get(peerId) ?? null,
  };
}

/**
 * Dials the addresses that the node normally uses to connect to this member, and returns the best
 * result.
 */
async function dialMember({ network }: Node, peer: PeerId): Promise<DialResult | null> {
  const known = { ...network.discovery.addressBook.byTrust(peer), listed: [] };
  const addrs = addressesToDial(known, 0, (addr) => network.own.includes(addr));
  return bestOf(await Promise.all(addrs.map((addr) => dial(addr, DIAL_MS))));
}

/**
 * The remaining steps of a restore or a host replacement, in the order in which to take them. They
 * replace the warnings about the same conditions, whose separate remedies would be wrong or redundant.
 * Pure: step-facts.ts collects the input. Nothing is stored, so a step disappears once it has had
 * its effect. A step whose effect this host cannot see stays until a later one has been taken.
 * @module
 */

import type { PeerId } from '../base/brands.ts';
import { counted, joinNames } from '../base/counted.ts';
import { ADD_LINES_COMMAND, UNLOCK_COMMAND } from '../base/hints.ts';
import type { Step } from '../base/step-text.ts';
import type { WarningId } from '../base/warning-ids.ts';
import type { ReplacementView } from '../mpc/api/replacements.ts';
import {
  approvalOptions,
  isUnderway,
  memberChangesOf,
  OWN_LIST,
  replaceCommand,
  replaceCommandWithIds,
} from '../mpc/replacement/underway.ts';
import { ENDORSEMENTS_NEEDED } from '../roster/entry.ts';
import { isPeerId } from '../roster/reference.ts';

interface StepHost {
  readonly peerId: PeerId;
  readonly isVoter: boolean;
  readonly isOnline: boolean;
  /** Whether it holds a key, or will hold one after the restore. */
  readonly isHolder: boolean;
  /** Whether this host's owner has declared it lost. Being offline is not enough. */
  readonly isLost: boolean;
}

export interface StepFacts {
  readonly self: PeerId;
  /** Returns a host's name in a form that commands accept. */
  readonly nameOf: (peer: string) => string;
  readonly hasUsers: boolean;
  readonly hasRecoveryList: boolean;
  readonly isSnapshotAutomatic: boolean;
  /** The members, and any removed host that is declared lost. */
  readonly hosts: readonly StepHost[];
  /** Hosts that have asked to join, or have joined last and hold no key. Unauthenticated. */
  readonly newcomers: readonly PeerId[];
  /** The pending recovery of the roster, after `snapshot restore --hosts`. */
  readonly roster?: { readonly voters: readonly PeerId[]; readonly waitingFor: readonly PeerId[] };
  /** The keys that this host has yet to restore. */
  readonly keys?: {
    /** The hosts that recover them. Empty if this host rejoins a running cluster. */
    readonly participants: readonly PeerId[];
    readonly needsUnlock: boolean;
    /** What they are waiting for. */
    readonly waits: readonly string[];
  };
  /** What the restore has left suspended on this host, such as `3 tokens`. */
  readonly suspended: readonly string[];
  /** The other restored hosts whose access list is suspended. */
  readonly suspendedPeers: readonly PeerId[];
  /** Set while this host abstains from elections, if the other voters can demote it. */
  readonly abstention?: 'voter' | 'demoted';
  /** The approved replacements that have not finished. */
  readonly replacements: readonly ReplacementView[];
}

export interface RemainingSteps {
  readonly steps: readonly Step[];
  /** The hosts whose absence the steps explain. */
  readonly absent: readonly string[];
  /** The hosts that are about to receive keys. */
  readonly arriving: readonly string[];
  /** The changes of the members that the approval of a replacement includes. */
  readonly covered: readonly { readonly change: 'admit' | 'remove'; readonly peerId: string }[];
  /** The risks that the steps make redundant. */
  readonly risks: readonly WarningId[];
}

const NEW_HOST = 'the new host';
/** The machine with the owners' files. No step takes a file from one host to another. */
const TRUSTED = ['a trusted machine'];
/** A compromised host can propose a replacement, and can give a host of its own any name. */
const CHECK_ID = 'if `bzzz join` printed this peer ID on your new host';

const step = (hosts: readonly string[], text: string, command: string | null = null): Step => ({
  hosts,
  text,
  command,
});

const namesOf = (peers: readonly string[], { nameOf }: StepFacts): string[] =>
  [...new Set(peers)].map(nameOf).sort();

/** A host's name as a destination for ssh, or a placeholder if it is not a plain host name. */
const sshName = (host: string): string =>
  /^\w[\w.-]*$/.test(host) && !isPeerId(host) ? host : 'NAME';

/** A terminal lets sudo ask for a password, and bzzz for the recovery key. */
const withTerminal = (host: string, command: string): string =>
  `ssh -t ${sshName(host)} ${command}`;

const copyListStep = (host: string): Step =>
  step(TRUSTED, `copy your own recovery list to ${host}`, `scp hosts.txt ${sshName(host)}:`);

const unlockStep = (host: string, condition = ''): Step =>
  step(
    TRUSTED,
    `${condition}unlock ${host} with its own recovery key, so that it can receive shares`,
    withTerminal(host, UNLOCK_COMMAND),
  );

export function remainingSteps(facts: StepFacts): RemainingSteps {
  const { self, hosts, roster, keys, replacements, abstention } = facts;
  const replaced = replacements.flatMap((view) => view.hosts.map(({ old }) => old));
  const lost = hosts.flatMap(({ peerId, isLost }) => (isLost ? peerId : []));
  const unreplaced = lost.filter((peer) => !replaced.includes(peer));
  const newcomers = facts.newcomers.length === unreplaced.length ? facts.newcomers : [];
  // Any member can report a replacement, so only this owner's approval or the roster hides a warning.
  const confirmed = replacements
    .filter((view) => view.requested || approversOf(view).includes(self))
    .flatMap((view) => view.hosts);
  const changesHolders = lost.length + confirmed.length > 0 || !!keys?.participants.length;
  const restore = [...rosterSteps(facts), ...keySteps(facts), ...resumeSteps(facts)];
  // On its own, the abstention is one warning, which the other hosts show too.
  const voting = restore.length > 0 && abstention !== undefined ? votingSteps(facts) : [];
  return {
    steps: [
      ...restore,
      ...voting,
      ...replacements.flatMap((view) => replacementSteps(view, facts)),
      ...(unreplaced.length > 0 ? newHostSteps(unreplaced, facts) : []),
      ...(changesHolders ? snapshotSteps(facts) : []),
    ],
    absent: [...lost, ...confirmed.map(({ old }) => old), ...(roster?.waitingFor ?? [])],
    arriving: [...confirmed.map((pair) => pair.new), ...newcomers],
    covered: [
      ...replacements.flatMap(memberChangesOf),
      ...newcomers.map((peerId) => ({ change: 'admit', peerId }) as const),
    ],
    risks: [
      ...(changesHolders ? (['no-snapshot'] as const) : []),
      ...(facts.suspended.length + facts.suspendedPeers.length > 0
        ? (['access-suspended', 'ca-restored'] as const)
        : []),
      ...(voting.length > 0 ? (['restored'] as const) : []),
    ],
  };
}

/** This host cannot tell whether another host of `--hosts` is lost or has survived. */
function rosterSteps(facts: StepFacts): readonly Step[] {
  if (!facts.roster?.waitingFor.length) return [];
  const waiting = namesOf(facts.roster.waitingFor, facts);
  const voters = namesOf(facts.roster.voters, facts);
  const all = namesOf([...facts.roster.voters, ...(facts.keys?.participants ?? [])], facts);
  return [
    ...waiting.flatMap((host) => [
      step(
        TRUSTED,
        `the restore of the roster is waiting for ${host}. If the host was lost, copy the same snapshot and your own recovery list to it`,
        `scp FILE hosts.txt ${sshName(host)}:`,
      ),
      step(
        TRUSTED,
        `if the host was lost, restore ${host} (add --force to repeat a restore) and start its daemon; if the addresses have changed, set BZZZ_DHT_BOOTSTRAP_NODES`,
        withTerminal(
          host,
          `sudo bzzz snapshot restore FILE --recovery-list hosts.txt -i - --hosts ${all.join(',')}`,
        ),
      ),
    ]),
    step(
      waiting,
      'if the host survived, accept the restore',
      `sudo bzzz roster recover --voters ${voters.join(',')}`,
    ),
    step([], `wait until ${joinNames(voters)} have connected`),
  ];
}

function keySteps(facts: StepFacts): readonly Step[] {
  const { self, keys, roster, nameOf } = facts;
  if (keys === undefined) return [];
  const others = namesOf(
    keys.participants.filter((peer) => peer !== self),
    facts,
  );
  const recover = `sudo bzzz key recover --all --participants ${namesOf(keys.participants, facts).join(',')}`;
  const survivors = [
    ...others.map((host) => unlockStep(host, 'if the host survived, ')),
    step(others, 'if the host survived, consent to the recovery of the keys', recover),
  ];
  return [
    ...(keys.needsUnlock ? [unlockStep(nameOf(self))] : []),
    ...(others.length > 0 ? survivors : []),
    // Until then, the keys only wait for the steps above.
    ...(roster === undefined && !keys.needsUnlock ? keys.waits.map((text) => step([], text)) : []),
  ];
}

function resumeSteps(facts: StepFacts): readonly Step[] {
  const { self, suspended, suspendedPeers } = facts;
  const hosts = namesOf([...(suspended.length > 0 ? [self] : []), ...suspendedPeers], facts);
  if (hosts.length === 0) return [];
  const what = joinNames(suspended) || 'the access list';
  return [
    step(hosts, `review and resume (the restore left ${what} suspended)`, 'sudo bzzz resume'),
  ];
}

function votingSteps({ self, abstention, nameOf }: StepFacts): readonly Step[] {
  const name = nameOf(self);
  const why = `${name} was salvaged or restored from a backup and does not vote in elections`;
  const restart = step([name], `restart the daemon, because ${why}`);
  if (abstention === 'demoted') return [restart];
  const demote = `demote ${name}, which has forgotten its votes`;
  return [step(['two other hosts'], demote, `sudo bzzz roster demote ${name}`), restart];
}

/** The hosts whose owners approve the replacement of `old`. Its removal needs two. */
function ownersFor(old: readonly string[], facts: StepFacts): readonly PeerId[] {
  const remaining = facts.hosts.filter(
    ({ peerId, isLost }) => !isLost && !old.includes(peerId) && !facts.newcomers.includes(peerId),
  );
  const holders = remaining.filter(({ isHolder }) => isHolder);
  const voters = remaining.filter(({ isHolder, isVoter }) => isVoter && !isHolder);
  const count = Math.max(holders.length, ENDORSEMENTS_NEEDED);
  return [...holders, ...voters].slice(0, count).map(({ peerId }) => peerId);
}

/** The steps before any owner has approved a replacement. */
function newHostSteps(lost: readonly PeerId[], facts: StepFacts): readonly Step[] {
  const { self, nameOf, hosts, newcomers, hasRecoveryList } = facts;
  const old = namesOf(lost, facts);
  const newHost = lost.length === 1 ? NEW_HOST : 'each new host';
  const voter = hosts.find(({ isVoter, isOnline, isLost }) => isVoter && isOnline && !isLost);
  const hasAdmins = facts.hasUsers;
  const keygen = step(
    TRUSTED,
    `create a recovery key for ${newHost}${hasAdmins ? " (which can take a lost host's name only after that host's removal)" : ''}, in a new file KEY, and append its line to your own recovery list, which must have the other hosts' lines. Never take the list from a host; each recovery key file has its line in a comment`,
    'bzzz recovery keygen NAME --out KEY >> hosts.txt',
  );
  const files = [
    { isUsed: hasRecoveryList, file: 'hosts.txt', what: 'that list' },
    { isUsed: hasAdmins, file: 'ADMIN.pub', what: "each administrator's SSH public key" },
  ].filter(({ isUsed }) => isUsed);
  const copy = step(
    TRUSTED,
    `copy ${joinNames(files.map(({ what }) => what))} to ${newHost}`,
    `scp ${files.map(({ file }) => file).join(' ')} NAME:`,
  );
  const joining = [
    ...(hasRecoveryList ? [keygen] : []),
    ...(files.length > 0 ? [copy] : []),
    step(
      [nameOf(voter?.peerId ?? self)],
      `create an invitation for ${newHost}, for the replacement of ${joinNames(old)}`,
      'bzzz invite',
    ),
    step(
      [newHost],
      `join the cluster${hasAdmins ? ' with one --admin for each administrator' : ''}, and start the daemon if it is not running`,
      `sudo bzzz join INVITATION${hasAdmins ? ' --admin ADMIN=ADMIN.pub' : ''}${hasRecoveryList ? OWN_LIST : ''}`,
    ),
  ];
  const hasJoined = newcomers.length === lost.length;
  const ids = hasJoined ? newcomers : lost.map(() => 'PEER-ID');
  const check = hasJoined ? CHECK_ID : 'with the peer ID that the new host printed';
  return [
    ...(hasJoined ? [] : joining),
    ...approvalSteps(
      ownersFor(lost, facts),
      `approve the replacement of ${joinNames(old)}, ${check}`,
      `sudo bzzz roster replace ${old.join(',')} ${ids.join(',')}`,
      facts,
    ),
    ...(hasRecoveryList && hosts.some(({ isHolder }) => isHolder) ? [unlockStep(newHost)] : []),
  ];
}

function approvalSteps(
  owners: readonly string[],
  text: string,
  command: string,
  facts: StepFacts,
): readonly Step[] {
  const hosts = namesOf(owners, facts);
  const approval = step(hosts, text, command + approvalOptions(facts.hasRecoveryList));
  return [...(facts.hasRecoveryList ? hosts.map(copyListStep) : []), approval];
}

const approversOf = ({ decisions }: ReplacementView): readonly string[] =>
  decisions.flatMap(({ peerId, state }) => (state === 'approved' ? peerId : []));

function replacementSteps(view: ReplacementView, facts: StepFacts): readonly Step[] {
  const { nameOf, hasRecoveryList } = facts;
  const { requested, keys, preparations = [] } = view;
  const oldPeers = view.hosts.map((pair) => pair.old);
  const old = joinNames(namesOf(oldPeers, facts));
  const left = keys.filter(isUnderway);
  const unlisted = preparations.filter(({ byApproval }) => byApproval).map(({ peerId }) => peerId);
  const owners = requested
    ? [...left.flatMap((key) => (key.state === 'approval' ? key.waitingFor : [])), ...unlisted]
    : ownersFor(oldPeers, facts).filter((peer) => !approversOf(view).includes(peer));
  // A compromised member can pair a genuine new host with a healthy one.
  const isWanted =
    requested ||
    approversOf(view).includes(facts.self) ||
    oldPeers.every((peer) => facts.hosts.some((one) => one.peerId === peer && one.isLost));
  const doubt = isWanted ? '' : `another host asks to replace ${old}; only if you agree, `;
  const approve = approvalSteps(
    owners,
    `${doubt}approve the replacement of ${old}, ${CHECK_ID}`,
    replaceCommandWithIds(view, nameOf),
    facts,
  );
  const approval = owners.length > 0 ? approve : [];
  if (!requested) {
    const wait = step([], `wait until the roster has removed ${old} and admitted the new host`);
    const unlock = hasRecoveryList && left.length > 0 ? [unlockStep(NEW_HOST)] : [];
    return [...(owners.length > 0 ? approval : [wait]), ...unlock];
  }
  const prepare = preparations.flatMap(
    ({ peerId, command, unlisted: omitted = [], byApproval }) => {
      const host = nameOf(peerId);
      if (command === 'recovery unlock') return unlockStep(host);
      const text = `complete the recovery list, which omits ${joinNames(namesOf(omitted, facts))}`;
      return byApproval ? [] : [copyListStep(host), step([host], text, ADD_LINES_COMMAND)];
    },
  );
  const progress = step(
    [nameOf(facts.self)],
    `the replacement of ${old} has ${counted(left.length, 'key')} left to move; to see why a key is waiting`,
    `${replaceCommand(view, nameOf)} --dry-run`,
  );
  const actions = [...approval, ...prepare];
  return actions.length > 0 ? actions : [progress];
}

function snapshotSteps(facts: StepFacts): readonly Step[] {
  const { self, nameOf, hasRecoveryList, isSnapshotAutomatic } = facts;
  if (!hasRecoveryList || isSnapshotAutomatic) return [];
  const text = 'save a snapshot to a new file, and keep the previous one until then';
  return [step([nameOf(self)], text, 'sudo bzzz snapshot save FILE')];
}

/** The roster's record of a member that the last recovery of the roster did not name. */
export interface LeftOutHost {
  readonly wasVoter: boolean;
  readonly noVoter: boolean;
  /** Whether it is connected, has accepted the recovery, or has been promoted since. */
  readonly hasReturned: boolean;
  /** Whether it is a holder of a key that this host has a working share of, or is recovering. */
  readonly sharesKey: boolean;
}

/**
 * Whether a recovery has declared a host lost. `snapshot restore --hosts` makes every listed host a
 * voter if it can, so the others are lost. `roster recover` also omits hosts that are alive, so a host
 * that was not restored concludes this only once a recovery of the keys has dropped a former voter too.
 */
export const isDeclaredLost = (
  { wasVoter, noVoter, hasReturned, sharesKey }: LeftOutHost,
  self: { readonly wasRestored: boolean; readonly holdsKey: boolean },
): boolean =>
  !hasReturned && !sharesKey && ((self.wasRestored && !noVoter) || (wasVoter && self.holdsKey));

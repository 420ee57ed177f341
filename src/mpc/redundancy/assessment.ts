/**
 * Assesses a key's redundancy from its holders' reports (types.ts): how many holders can
 * use the key, whether it is protected, and what an operator should do next.
 * Every display of a key's health uses this result. remedy-text.ts puts the remedy into words. Pure.
 *
 * A share that has not been checked is presumed to be intact, so that a restart raises no alarm.
 * Only `verified` is limited to proven shares.
 *
 * Any number of hosts that do not hold the key may lie, so no remedy gives them a share or adopts
 * their history merely because they ask for it.
 * @module
 */

import type { PeerId } from '../../base/brands.ts';
import { compareText } from '../../base/bytes.ts';
import type { RosterView } from '../../roster/types.ts';
import { isDelegate } from '../keys/delegates.ts';
import { isHolder } from '../keys/key-entry.ts';
import { type LinkRef, linkId } from '../keys/links.ts';
import type { KeyInfo } from '../types.ts';
import type { SHARE_CONDITIONS } from './health-labels.ts';
import type { HOLDER_PROBLEMS, KEY_STATES, PROTECTION_STATES, REMEDY_ACTIONS } from './states.ts';
import type { HolderReport, Measurement } from './types.ts';

/** The next step for an operator. The assessment after that step may name another one. */
export interface Remedy {
  readonly action: (typeof REMEDY_ACTIONS)[number];
  /** The hosts to start, repair, replace or restore, or the participants of a recovery. */
  readonly hosts: readonly PeerId[];
  /** The command must run on each of these hosts. */
  readonly on: readonly PeerId[];
  /**
   * For a protected key: the hosts that must run `recovery unlock` first. It is empty for `replace`
   * and `reshare`, where the new holders must be listed and unlocked.
   */
  readonly unlock?: readonly PeerId[];
  /** For `trust`. Absent if the key is protected and only peers' unproven reports name the hash. */
  readonly configHash?: string;
  /** For `recover-roster`: the last roster epoch in which the holders were members. */
  readonly fromEpoch?: number;
  /** For `recover-key`: the former holders that would become holders again. */
  readonly returning?: readonly PeerId[];
  /** The step to take if the hosts cannot return, or if a protected key's recovery is refused. */
  readonly otherwise?: Remedy;
}

export interface AssessedHolder extends HolderReport {
  readonly isPersistent: boolean;
  readonly problem: (typeof HOLDER_PROBLEMS)[number] | undefined;
}

export interface Assessment {
  readonly state: (typeof KEY_STATES)[number];
  /** The number of members that proved their share when they were last checked. */
  readonly verified: number;
  /** How many more holders may fail. A negative value is the shortfall below the threshold. */
  readonly spare: number;
  readonly holders: readonly AssessedHolder[];
  /** Absent without a recovery list. */
  readonly protection?: {
    readonly state: (typeof PROTECTION_STATES)[number];
    readonly unlisted: readonly PeerId[];
    /** The holders that seal their share to another recipient than the listed one. */
    readonly mismatched: readonly PeerId[];
    /** The holders that send no seal. */
    readonly unsealed: readonly PeerId[];
  };
  /** The newest snapshot with the key's holders, rules and recipients, or else the newest of all. */
  readonly snapshot?: { readonly createdAtMs: number; readonly isCurrent: boolean };
  /** The holders that must confirm their new shares before old shares are erased. */
  readonly retainedFor: readonly PeerId[];
  /** Undefined if the key is healthy. */
  readonly remedy: Remedy | undefined;
}

export interface KeyFacts {
  readonly self: PeerId;
  readonly key: LinkRef & Pick<KeyInfo, 'parties'>;
  /** The holders of the earlier links that this host has applied, newest first. */
  readonly earlier: readonly Pick<KeyInfo, 'parties' | 'threshold'>[];
  readonly configHash: string;
  readonly measurement: Measurement;
  /** Absent without a recovery list. */
  readonly recovery?: {
    readonly state: (typeof PROTECTION_STATES)[number];
    readonly unlisted: readonly PeerId[];
    readonly snapshot: Assessment['snapshot'];
  };
  readonly roster: Pick<RosterView, 'members' | 'formerMembers'>;
  /** Returns the roster epoch that removed a host. */
  readonly removedAt: (peer: PeerId) => number | undefined;
  /** This host and the hosts that are connected to it. */
  readonly online: ReadonlySet<PeerId>;
  /** The hosts with another configuration. `epoch` and `threshold` need their certificate. */
  readonly conflicts: readonly {
    readonly peer: PeerId;
    readonly configHash: string;
    readonly epoch: number | undefined;
    readonly threshold?: number | undefined;
    /** Set if this host cannot adopt that configuration, because its holders' proofs are missing. */
    readonly isUnproven?: boolean;
  }[];
}

export const lacksShare = ({ share }: { readonly share: keyof typeof SHARE_CONDITIONS }): boolean =>
  share === 'missing' || share === 'damaged' || share === 'outdated';

/** Sorted, so that all hosts print the same command. */
const ids = (hosts: readonly { readonly peerId: PeerId }[]): readonly PeerId[] =>
  hosts.map(({ peerId }) => peerId).sort(compareText);

export function assessKey(facts: KeyFacts): Assessment {
  const { key, measurement, recovery } = facts;
  const holders = measurement.holders.map((report) => assessHolder(report, facts));
  const usable = holders.filter(({ problem }) => problem === undefined).length;
  const spare = usable - key.threshold;
  const isHealthy = usable === holders.length;
  const hasOldShares = [...holders, ...measurement.formerHolders].some(
    ({ peerId, retained }) =>
      peerId === facts.self && retained.some(({ epoch }) => epoch < key.epoch),
  );
  const having = (problem: HolderReport['sealProblem']): readonly PeerId[] =>
    ids(
      holders.filter(
        (one) => one.sealProblem === problem && !recovery?.unlisted.includes(one.peerId),
      ),
    );
  return {
    state: spare < 0 ? 'unusable' : isHealthy ? 'healthy' : 'degraded',
    verified: holders.filter((one) => one.share === 'verified' && one.problem !== 'removed').length,
    spare,
    holders,
    ...(recovery && {
      protection: {
        state: recovery.state,
        unlisted: recovery.unlisted,
        mismatched: having('mismatched'),
        unsealed: having('unsealed'),
      },
    }),
    ...(recovery?.snapshot && { snapshot: recovery.snapshot }),
    retainedFor: hasOldShares ? measurement.waitingFor.filter((peer) => peer !== facts.self) : [],
    remedy: isHealthy ? undefined : withUnlock(remedyOf(holders, spare, facts), facts),
  };
}

function assessHolder(report: HolderReport, facts: KeyFacts): AssessedHolder {
  const { peerId } = report;
  const role = facts.key.parties.find((party) => party.peerId === peerId)?.role;
  const isConflicting = facts.conflicts.some(({ peer }) => peer === peerId);
  // A delegate hands its share to its operator, who can bring it back for a signature. This host
  // reports its own share before it has checked it, when it may just be catching up.
  const isExcused = role === 'delegate' || (!report.isChecked && !isConflicting);
  const share = isExcused && lacksShare(report) ? 'unknown' : report.share;
  const problem = (): AssessedHolder['problem'] => {
    if (!facts.roster.members.has(peerId)) return 'removed';
    if (!facts.online.has(peerId)) return 'offline';
    if (!lacksShare({ share })) return report.isStopped ? 'stopped' : undefined;
    return isConflicting ? 'conflict' : 'no share';
  };
  return { ...report, share, isPersistent: role === 'persistent', problem: problem() };
}

interface Quorum<Host = HolderReport> {
  readonly link: LinkRef;
  readonly hosts: readonly Host[];
}

/**
 * Finds the newest link of which the hosts have a threshold of shares. `key recover` uses this too,
 * so that it chooses the link that the remedy expects.
 * @param unknown the number of further hosts that may have a share of any link.
 */
export function newestQuorum<Host>(
  hosts: readonly Host[],
  linksOf: (host: Host) => readonly LinkRef[],
  unknown = 0,
): Quorum<Host> | undefined {
  const found = new Map<string, { readonly link: LinkRef; readonly hosts: Host[] }>();
  for (const host of hosts) {
    for (const link of linksOf(host)) {
      // Reports are not proven, so a host that misstates a link must not be counted with the others.
      const id = linkId(link);
      const group = found.get(id) ?? { link, hosts: [] };
      if (!group.hosts.includes(host)) group.hosts.push(host);
      found.set(id, group);
    }
  }
  return [...found.values()]
    .filter((group) => group.hosts.length + unknown >= Math.max(2, group.link.threshold))
    .sort((a, b) => b.link.epoch - a.link.epoch || compareText(b.link.sid, a.link.sid))[0];
}

const step = (
  action: Remedy['action'],
  hosts: readonly Pick<HolderReport, 'peerId'>[],
  on: readonly Pick<HolderReport, 'peerId'>[] = [],
): Remedy => ({ action, hosts: ids(hosts), on: ids(on) });

const isProtected = ({ recovery }: KeyFacts): boolean =>
  recovery !== undefined && recovery.state !== 'unprotected';

/** A host needs a pass to receive a share of a protected key, unless it proves its current one. */
function withUnlock(remedy: Remedy, facts: KeyFacts): Remedy {
  if (!isProtected(facts)) return remedy;
  const { action, hosts, on, otherwise } = remedy;
  const receivers: Partial<Record<Remedy['action'], readonly PeerId[]>> = {
    repair: hosts,
    'recover-key': on,
    restore: on,
    replace: [],
    reshare: [],
  };
  const unlock = receivers[action];
  return {
    ...remedy,
    ...(unlock && { unlock }),
    ...(otherwise && { otherwise: withUnlock(otherwise, facts) }),
  };
}

/** A restored holder of a protected key cannot be started. It waits for the others' receipts. */
function startKeys(stopped: readonly HolderReport[], { key, conflicts }: KeyFacts): Remedy {
  const startable = stopped.filter((one) => !one.isUnconfirmed);
  if (startable.length > 0) return step('start-key', startable, startable);
  return step(conflicts.some(({ peer }) => isHolder(key, peer)) ? 'resolve' : 'wait', stopped);
}

function remedyOf(holders: readonly AssessedHolder[], spare: number, facts: KeyFacts): Remedy {
  // No other command works on a removed host.
  if (facts.roster.formerMembers.has(facts.self)) {
    return recoverRoster(holders, facts);
  }
  const own = ownRemedy(holders, spare, facts);
  const other = followOthers(facts);
  if (other === undefined) return own;
  if (other.hosts.some((peer) => isHolder(facts.key, peer))) return other;
  // Only former holders disagree. That matters if the holders are gone.
  if (spare >= 0 || own.action === 'start-key') return own;
  return own.action === 'start-host' ? { ...own, otherwise: other } : other;
}

/** An exported share signs, but cannot help with a repair or reshare. Those need other holders. */
function ownRemedy(holders: readonly AssessedHolder[], spare: number, facts: KeyFacts): Remedy {
  if (spare < 0) return makeUsable(holders, facts);
  const { key } = facts;
  const helpers = holders.filter((one) => one.share === 'verified' || !isDelegate(key, one.peerId));
  const isShort = helpers.filter(({ problem }) => problem === undefined).length < key.threshold;
  const isStored = holders.filter((one) => one.isPersistent).length >= key.threshold;
  return isShort && isStored ? makeUsable(helpers, facts) : addSpare(holders, facts);
}

/**
 * Applies if a threshold of hosts have newer shares under a history that this host rejected. Former
 * holders can forge one, so `key trust` is suggested only if a threshold of the holders report it.
 */
function followOthers(facts: KeyFacts): Remedy | undefined {
  const { conflicts, key, self, online } = facts;
  const newer = conflicts.filter(({ epoch = -1 }) => epoch > key.epoch);
  let disputed: Remedy | undefined;
  for (const [configHash, reports] of Map.groupBy(newer, (report) => report.configHash)) {
    if (reports.every(({ isUnproven }) => isUnproven)) continue;
    const hosts = reports.map(({ peer }) => peer).sort(compareText);
    const vouching = hosts.filter((peer) => isHolder(key, peer));
    if (vouching.length >= key.threshold)
      return { action: 'trust', hosts, on: [self], ...(!isProtected(facts) && { configHash }) };
    // Only a host can withdraw its own report, so an offline one could hide every other remedy.
    const isOpen = hosts.length >= key.threshold && hosts.some((peer) => online.has(peer));
    if (isOpen) disputed = { action: 'resolve', hosts, on: [] };
  }
  return disputed;
}

/** The remedy for a key that a threshold of its holders can still use. */
function addSpare(holders: readonly AssessedHolder[], facts: KeyFacts): Remedy {
  const { key, self, configHash, conflicts } = facts;
  const having = (problem: AssessedHolder['problem']): readonly AssessedHolder[] =>
    holders.filter((holder) => holder.problem === problem);
  const usable = having(undefined);
  const unchecked = usable.filter(({ share }) => share === 'unknown');
  const helpers = usable.filter(
    ({ peerId, share }) => share !== 'unknown' && !conflicts.some(({ peer }) => peer === peerId),
  );
  const broken = [...having('conflict'), ...having('no share')].find((one) => one.isPersistent);
  if (broken !== undefined) {
    if (helpers.length < key.threshold) {
      return unchecked.length > 0 ? step('wait', unchecked) : step('resolve', [broken]);
    }
    if (broken.problem === 'conflict') return { ...step('trust', helpers, [broken]), configHash };
    if (broken.isStopped) return startKeys([broken], facts);
    return step('repair', [broken], [helpers.find(({ peerId }) => peerId === self) ?? broken]);
  }
  const [stopped, offline, removed] = [having('stopped'), having('offline'), having('removed')];
  if (stopped.length > 0) return startKeys(stopped, facts);
  // A reshare needs all remaining holders, so this step comes before a replacement.
  if (offline.length > 0) return step('start-host', offline);
  if (!holders.every((one) => one.isPersistent || one.problem === 'removed')) {
    return step(
      'reshare',
      holders.filter(({ problem }) => problem !== undefined),
    );
  }
  // The operator chooses the successors, because a faulty voter can admit hosts of its own.
  return step('replace', removed, usable);
}

/** The remedy for an unusable key. The least invasive step that can reach the threshold wins. */
function makeUsable(holders: readonly AssessedHolder[], facts: KeyFacts): Remedy {
  // Restored holders of a protected key are confirmed only by a threshold of the others.
  const intact = holders.filter((holder) => !holder.isUnconfirmed && !lacksShare(holder));
  const stopped = intact.filter(({ problem }) => problem === 'stopped');
  const usable = intact.filter(({ problem }) => problem === undefined);
  if (usable.length + stopped.length >= facts.key.threshold)
    return step('start-key', stopped, stopped);
  return isProtected(facts)
    ? recoverProtected(holders, facts)
    : fromReports(holders, intact, facts);
}

/**
 * The one procedure for an unusable protected key: bring the holders back, unlock them, and let
 * `key recover` search for shares. Any listed host may store the seals, so this host cannot know what
 * the search will find, and does not try to predict it. Each step is the fallback of the one before.
 */
function recoverProtected(holders: readonly AssessedHolder[], facts: KeyFacts): Remedy {
  const { key, earlier, roster, online, conflicts, measurement, recovery } = facts;
  const isRival = (host: PeerId): boolean => conflicts.some(({ peer }) => peer === host);
  const hasRival = ({ hosts }: Remedy): boolean => hosts.some(isRival);
  type Hosts = readonly Pick<HolderReport, 'peerId'>[];
  const stepsFor = ({ parties, threshold }: KeyFacts['earlier'][number]): readonly Remedy[] => {
    const stored = parties.filter(({ role }) => role === 'persistent');
    const members = stored.filter(({ peerId }) => roster.members.has(peerId));
    const removed = stored.filter((host) => !members.includes(host));
    const present = members.filter(({ peerId }) => online.has(peerId));
    const offline = members.filter((host) => !present.includes(host));
    // Participants become holders, so they all come from one link. Each link tolerates its own faulty
    // holders, which together could reach the threshold.
    const recover = (hosts: Hosts): readonly Remedy[] => {
      if (hosts.length < Math.max(2, threshold)) return [];
      const returning = ids(hosts).filter((peer) => !isHolder(key, peer));
      return [{ ...step('recover-key', hosts, hosts), ...(returning.length > 0 && { returning }) }];
    };
    const agreeing = present.filter(({ peerId }) => !isRival(peerId));
    const rivals = present.filter(({ peerId }) => isRival(peerId));
    return [
      ...(offline.length > 0 ? [step('start-host', offline)] : []),
      // A faulty holder may have removed the others, so that the recovered key would depend on it.
      ...(removed.length > 0 ? [recoverRoster(removed, facts)] : []),
      ...recover(present),
      // A recovery takes the newest configuration, which a participant may refuse.
      ...(rivals.length > 0 ? [...recover(agreeing), step('resolve', rivals)] : []),
      ...(offline.length > 0 ? [step('restore', offline)] : []),
    ];
  };
  // Former holders are of no use once the old shares are erased and their seals are replaced.
  const mayNeedEarlier =
    recovery?.state === 'unconfirmed' ||
    [...holders, ...measurement.formerHolders].some((host) =>
      host.retained.some(({ epoch }) => epoch < key.epoch),
    );
  const all = [key, ...(mayNeedEarlier ? earlier : [])].flatMap(stepsFor);
  // Fewer participants find no more shares, unless they leave out a rival.
  const repeats = (later: Remedy, first: Remedy): boolean =>
    later.action === first.action &&
    later.hosts.every((peer) => first.hosts.includes(peer)) &&
    !(later.action === 'recover-key' && hasRival(first) && !hasRival(later));
  const steps = all.filter((one, i) => !all.slice(0, i).some((first) => repeats(one, first)));
  // There is no step if too many holders kept their shares only in memory. Those are never sealed.
  if (steps.length === 0) return step('none', []);
  return steps.reduceRight((otherwise, first) => ({ ...first, otherwise }));
}

/** The remedy for an unusable key without seals, whose shares are all in the hosts' reports. */
function fromReports(
  holders: readonly AssessedHolder[],
  intact: readonly AssessedHolder[],
  facts: KeyFacts,
): Remedy {
  const { key, measurement, roster, online } = facts;
  const isMember = ({ peerId }: HolderReport): boolean => roster.members.has(peerId);
  const isOnline = (host: HolderReport): boolean => isMember(host) && online.has(host.peerId);
  const known = [...holders.filter((one) => one.isPersistent), ...measurement.formerHolders];
  const members = known.filter(isMember);
  const offline = members.filter((host) => !isOnline(host));
  const present = members.filter((host) => isOnline(host) && host.isChecked);
  const onDisk = (host: HolderReport): readonly LinkRef[] => [
    ...(isHolder(key, host.peerId) && !lacksShare(host) ? [key] : []),
    ...host.retained,
  ];
  // Participants become holders, so they all come from one link, and from the current one if possible.
  // Each link tolerates its own faulty holders, which together could reach the threshold.
  const groupsOf = (hosts: readonly HolderReport[]): readonly (readonly HolderReport[])[] =>
    [key, ...facts.earlier].map((link) => hosts.filter(({ peerId }) => isHolder(link, peerId)));
  // Current holders take part even without a share, so that the recovered key keeps its spares.
  const participants = (
    group: readonly HolderReport[],
    { hosts }: Quorum,
  ): readonly HolderReport[] =>
    group.filter((host) => isHolder(key, host.peerId) || hosts.includes(host));

  const fromDisks = (group: readonly HolderReport[]): Remedy | undefined => {
    const quorum = newestQuorum(group, onDisk);
    if (quorum === undefined) return undefined;
    // This host is about to fetch a link that the others already have.
    const isBehind = quorum.link.epoch > key.epoch && !ids(quorum.hosts).includes(facts.self);
    // Restored holders of a protected key do not prove their link, so this host may never adopt it.
    const provers = quorum.hosts.filter((host) => !host.isUnconfirmed);
    const canFetch = facts.conflicts.length === 0 && provers.length >= quorum.link.threshold;
    if (isBehind && canFetch) return step('wait', quorum.hosts);
    const on = participants(group, quorum);
    // They already use that link, so a recovery without this host would change nothing.
    const usesLink = ({ peerId }: HolderReport): boolean =>
      facts.conflicts.some(
        ({ peer, epoch, isUnproven }) =>
          peer === peerId && epoch === quorum.link.epoch && !isUnproven,
      );
    return isBehind && on.every(usesLink) ? step('resolve', on) : step('recover-key', on, on);
  };
  // A recovery takes the newest configuration, and this host refuses a plan that lowers its threshold.
  // A participant that would cause that is left out, or else its conflict must be resolved first.
  const fromGroup = (group: readonly HolderReport[]): Remedy | undefined => {
    const remedy = fromDisks(group);
    const lowest = Math.min(key.threshold, remedy?.on.length ?? 0);
    const rivals = facts.conflicts.filter(
      ({ peer, epoch = -1, threshold = lowest }) =>
        remedy?.on.includes(peer) && epoch > key.epoch && threshold < lowest,
    );
    if (rivals.length === 0) return remedy;
    const isRival = ({ peerId }: HolderReport): boolean =>
      rivals.some(({ peer }) => peer === peerId);
    const isResolvable = rivals.some(({ isUnproven }) => !isUnproven);
    return (
      fromGroup(group.filter((host) => !isRival(host))) ??
      (isResolvable ? step('resolve', group.filter(isRival)) : remedy)
    );
  };
  const fromPresent = (): Remedy | undefined => {
    const [remedy] = groupsOf(present).flatMap((one) => fromGroup(one) ?? []);
    if (remedy === undefined || remedy.action === 'wait' || remedy.action === 'resolve')
      return remedy;
    const returning = remedy.on.filter((peer) => !isHolder(key, peer));
    const recovery = { ...remedy, ...(returning.length > 0 && { returning }) };
    // A faulty holder may have removed the others, so that the recovered key would depend on it.
    const omitted = holders.filter((one) => one.isPersistent && !isMember(one));
    if (omitted.length === 0) return recovery;
    return { ...recoverRoster(omitted, facts), otherwise: recovery };
  };
  /** @param otherwise the step to take if the removed hosts are lost, or cannot be trusted. */
  const fromRemoved = (hosts: readonly HolderReport[], otherwise?: Remedy): Remedy | undefined => {
    const quorum = groupsOf(hosts)
      .map((group) => newestQuorum(group, onDisk))
      .find((found) => found?.hosts.every(isMember) === false);
    return quorum && { ...recoverRoster(quorum.hosts, facts), ...(otherwise && { otherwise }) };
  };
  // A removed host no longer reports. Without an earlier report, it may have any share that it held.
  const fromUnreported = (): Remedy | undefined => {
    const older = (host: HolderReport): readonly LinkRef[] =>
      onDisk(host).filter(({ epoch }) => epoch < key.epoch);
    const reported = ids(known.filter(({ isChecked }) => isChecked));
    const links = facts.earlier.map((link) => ({
      threshold: link.threshold,
      others: present.filter(({ peerId }) => isHolder(link, peerId)),
      removed: link.parties.filter(
        ({ peerId, role }) =>
          role === 'persistent' && roster.formerMembers.has(peerId) && !reported.includes(peerId),
      ),
    }));
    // Prefer a link of which members are known to have shares.
    const found =
      links.find(
        ({ others, removed }) => removed.length > 0 && newestQuorum(others, older, removed.length),
      ) ?? links.find(({ threshold, removed }) => removed.length >= threshold);
    return found && recoverRoster(found.removed, facts);
  };
  const startHosts = (hosts: readonly HolderReport[]): Remedy => {
    // Those hosts may have no backup, so a removed holder remains the last resort.
    const readmit = fromUnreported();
    const restore = { ...step('restore', hosts), ...(readmit && { otherwise: readmit }) };
    const survivors = known.filter((host) => !offline.includes(host));
    const otherwise = fromPresent() ?? fromRemoved(survivors, step('restore', hosts)) ?? restore;
    return { ...step('start-host', hosts), otherwise };
  };
  const fromUnheard = (): Remedy | undefined => {
    const unheard = members.filter(({ share }) => share === 'unknown');
    const heard = members.filter((host) => !unheard.includes(host));
    if (newestQuorum(heard, onDisk, unheard.length) === undefined) return undefined;
    return offline.length > 0
      ? startHosts(offline)
      : step(
          'wait',
          members.filter((host) => !host.isChecked),
        );
  };

  if (intact.filter(isMember).length >= key.threshold) {
    return startHosts(intact.filter(({ problem }) => problem === 'offline'));
  }
  const conflicting = holders.filter(({ problem }) => problem === 'conflict');
  // Removed hosts may have erased their shares, so a conflict is resolved before they return.
  const lastResort = (): Remedy => {
    const readmit = fromUnreported();
    const own = step(conflicting.length > 0 ? 'resolve' : 'none', conflicting);
    if (readmit === undefined) return own;
    return own.action === 'resolve'
      ? { ...own, otherwise: readmit }
      : { ...readmit, otherwise: own };
  };
  // A member may have a backup of the share that it has lost.
  const fromBackups = holders.some((one) => isMember(one) && lacksShare(one))
    ? step('none', [])
    : undefined;
  return fromPresent() ?? fromRemoved(known, fromBackups) ?? fromUnheard() ?? lastResort();
}

/**
 * Names no voters, because only the operators know whether a removed host is a victim or stolen.
 * @param hosts the hosts whose shares are needed.
 */
function recoverRoster(hosts: readonly Pick<HolderReport, 'peerId'>[], facts: KeyFacts): Remedy {
  const { self, roster, removedAt } = facts;
  const removed = hosts.filter(({ peerId }) => !roster.members.has(peerId));
  const removals = [self, ...ids(removed)].flatMap((peer) => removedAt(peer) ?? []);
  const remedy = step('recover-roster', removed);
  return removals.length === 0 ? remedy : { ...remedy, fromEpoch: Math.min(...removals) - 1 };
}

/**
 * The rules of `bzzz roster recover --from-epoch`, as pure functions. A rollback undoes the roster's
 * entries after an epoch, and continues from there with a recovery (recovery-rules.ts). Only the
 * host's owner can start one.
 *
 * | state   | input                    | result                                                   |
 * | ------- | ------------------------ | -------------------------------------------------------- |
 * | any     | {@link planRollback}     | pending: the chain ends at the epoch, and has no voters  |
 * | pending | the agreed recovery      | complete: the undone entries are deleted                 |
 * | pending | any other next entry     | rejected (chain.ts)                                      |
 * | pending | the owner cancels        | `chain.abandoned` is the roster again                    |
 *
 * A chain never replaces an entry with a peer's, so the undone branch cannot return, whatever its
 * length. Each plan starts from the roster before any pending rollback, so running the command again
 * corrects its arguments.
 * @module
 */
import type { Epoch, PeerId } from '../base/brands.ts';
import { compareText, equalBytes } from '../base/bytes.ts';
import { BzzzError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { type Chain, type Rollback, rollBack, truncate, withRollback } from './chain.ts';
import { endorsersOf } from './endorsement.ts';
import { type Change, ENDORSEMENTS_NEEDED, type Entry, hashBody } from './entry.ts';
import { applyChange, checkRecover, membershipOf, mutableCopy } from './membership.ts';
import { keptTerm, recoveryBody } from './recovery-rules.ts';
import type { Role } from './types.ts';

export interface RollbackRequest {
  /** The last epoch to keep. */
  readonly fromEpoch: number;
  readonly voters: readonly PeerId[];
  /** Hosts to block, and to remove after the recovery. */
  readonly without: readonly PeerId[];
  /** Removed hosts that become members again, in addition to the voters. */
  readonly readmit: readonly PeerId[];
}

export interface RollbackPlan {
  /** The roster after the rollback. It is pending unless it already contains the recovery. */
  readonly chain: Chain;
  readonly rollback: Rollback;
  /** Oldest first. */
  readonly undone: readonly Entry[];
}

/** The number of undone recoveries that a host remembers. */
export const MAX_RETRACTED = 64;

/** The roster without the effect of a pending rollback. */
export const storedChain = (chain: Chain): Chain => chain.abandoned ?? chain;

const changesOf = ({ links }: Chain): readonly Change[] =>
  links.map(({ entry }) => entry.body.change);

/**
 * Returns the roster as it was in `epoch`.
 * @throws NOT_FOUND if this host has not reached that epoch.
 */
export function chainAt(chain: Chain, epoch: number): Chain {
  const stored = storedChain(chain);
  if (epoch <= stored.view.epoch) return truncate(stored, epoch);
  throw new BzzzError('NOT_FOUND', `roster epoch ${epoch} not found on this host`, {
    why: `its roster ends at epoch ${stored.view.epoch}`,
    hint: 'choose an epoch from `bzzz roster history`. If this host is behind, run the command on the other hosts first',
  });
}

/**
 * Checks a request of the owner of `self`, and returns its effect.
 * @throws NOT_FOUND for an unknown epoch or host; BAD_REQUEST if a host is both kept and excluded,
 * or a removed host is neither; CONFLICT if the recovery cannot be repeated; the errors of
 * {@link checkRecover}.
 */
export function planRollback(chain: Chain, self: PeerId, request: RollbackRequest): RollbackPlan {
  const stored = storedChain(chain);
  const base = chainAt(stored, request.fromEpoch);
  const { epoch, members, clusterId } = base.view;
  const head = { ...base.view, term: keptTerm(base.view.term) };
  const body = recoveryBody(head, base.links.at(-1)?.entry.body.time ?? 0, request.voters);
  checkHosts(stored, base, request);
  checkRecover(base.membership, base.genesis.policy, body.change);
  const hash = hashBody(clusterId, body);
  const later = stored.links.slice(epoch).map(({ entry }) => entry);
  const { serial = 0, retracted = [], dropped = [] } = stored.rollback ?? {};
  const without = [...new Set(request.without)].filter((peer) => members.has(peer));
  const readmit = [...new Set(request.readmit)];
  const agreed = { epoch, voters: body.change.voters, without: without.sort(compareText), readmit };
  const removed = [...members.keys()].filter((peer) => !stored.view.members.has(peer));

  if (later[0] !== undefined && equalBytes(later[0].hash, hash)) {
    // The command was repeated. It can still change which hosts are blocked.
    checkStillInEffect(stored, request);
    const blocked = removed.filter((peer) => stored.membership.members.has(peer));
    checkDecided(blocked, request);
    const rollback: Rollback = { ...agreed, dropped, serial, retracted };
    return { chain: withRollback(stored, rollback), rollback, undone: [] };
  }
  if (retracted.some((one) => equalBytes(one, hash))) {
    throw new BzzzError('CONFLICT', `this recovery from epoch ${epoch} was undone on this host`, {
      why: 'repeating it would make the undone entries valid again',
      hint: 'specify different voters or a different epoch on every host',
    });
  }
  // A faulty voter may have admitted a stolen host again, even before the epoch.
  const returned = changesOf(stored).flatMap((change) =>
    change.kind === 'remove' && members.has(change.peer) ? [change.peer] : [],
  );
  checkDecided([...removed, ...returned], request);
  const recoveries = later.flatMap((one) => (one.body.change.kind === 'recover' ? [one.hash] : []));
  const rollback: Rollback = {
    ...agreed,
    dropped: droppedHosts(stored, base, self),
    serial: serial + 1,
    retracted: [...retracted, ...recoveries].slice(-MAX_RETRACTED),
    ...(chain.abandoned && chain.rollback?.restore && { restore: 'ready' }),
  };
  return { chain: rollBack(stored, rollback), rollback, undone: later };
}

/**
 * Selects the hosts that a recovery may name as voters, in order of preference. In a hardened cluster,
 * only they endorse afterwards. There, `noVoter` only puts a host last, because an inviter sets it
 * alone, and could use it to become the sole endorser.
 */
function candidateVoters({ view, membership }: Chain, hosts: readonly PeerId[]): readonly PeerId[] {
  const sorted = hosts.toSorted(compareText);
  const willing = sorted.filter((peer) => !membership.members.get(peer)?.noVoter);
  return view.hardenedAt === undefined && willing.length > 0
    ? willing
    : [...new Set([...willing, ...sorted])];
}

/**
 * Returns the rollback with which `hosts` restart a lost cluster. It undoes nothing, but suspends the
 * old voters, so the restored hosts never vote in an epoch whose votes they have forgotten.
 * @throws the errors of {@link checkRecover}.
 */
export function planRestore(chain: Chain, self: PeerId, hosts: readonly PeerId[]): Rollback {
  const { view, membership, genesis, rollback } = chain;
  // A limit of one voter fails below, rather than leave a sole endorser.
  const fewest = view.hardenedAt === undefined ? 1 : ENDORSEMENTS_NEEDED;
  const voters = candidateVoters(chain, hosts)
    .slice(0, Math.max(fewest, genesis.policy.maxVoters))
    .sort(compareText);
  checkRecover(membership, genesis.policy, { kind: 'recover', voters });
  const { serial = 0, retracted = [], dropped = [], without = [] } = rollback ?? {};
  return {
    epoch: view.epoch,
    voters,
    without: without.filter((peer) => membership.members.has(peer) && !view.members.has(peer)),
    readmit: [],
    dropped,
    serial: serial + 1,
    retracted,
    restore: voters.length > 1 && voters.includes(self) ? 'waiting' : 'ready',
  };
}

/**
 * Returns the request that rolls back to `base`, and keeps all its members but `excluded`. In a hardened
 * cluster, it names as many endorsers as possible as voters, because the others stop endorsing.
 * @returns undefined if no voter would remain.
 */
export function rollbackWithout(
  base: Chain,
  excluded: readonly PeerId[],
): RollbackRequest | undefined {
  const { hardenedAt, epoch } = base.view;
  const isKept = (peer: PeerId): boolean => !excluded.includes(peer);
  const former = base.view.voters.filter(isKept);
  const spares = candidateVoters(base, endorsersOf(base.view).filter(isKept));
  const needsSpares = hardenedAt !== undefined || former.length === 0;
  const voters = [...new Set([...former, ...(needsSpares ? spares : [])])]
    .slice(0, base.genesis.policy.maxVoters)
    .sort(compareText);
  if (voters.length === 0) return undefined;
  const without = [...new Set(excluded)].sort(compareText);
  // `readmit` stays empty: only the operator knows whether a host that was once removed may stay.
  return { fromEpoch: epoch, voters, without, readmit: [] };
}

function checkHosts(stored: Chain, base: Chain, request: RollbackRequest): void {
  const { fromEpoch, voters, readmit, without } = request;
  for (const peer of [...voters, ...readmit]) {
    if (without.includes(peer)) {
      throw new BzzzError('BAD_REQUEST', `${peer} cannot be both kept and excluded`, {
        hint: 'remove the host from --without, or from --voters and --readmit',
      });
    }
    if (base.view.members.has(peer)) continue;
    throw new BzzzError('NOT_FOUND', `${peer} was not a member in roster epoch ${fromEpoch}`, {
      why: '--from-epoch is the last epoch to keep, not the first to undo',
      hint: 'choose another epoch from `bzzz roster history`, or invite the host after the recovery',
    });
  }
  const unknown = without.find((peer) => stored.view.statusOf(peer) === 'stranger');
  if (unknown === undefined) return;
  throw new BzzzError('NOT_FOUND', `${unknown} is not in this host's roster`, {
    hint: 'check --without. It need not list hosts that joined after the epoch',
  });
}

/** An entry does not show whether a removal was legitimate, so the operator must decide. */
function checkDecided(removed: readonly PeerId[], request: RollbackRequest): void {
  const decided = new Set([...request.voters, ...request.readmit, ...request.without]);
  const undecided = [...new Set(removed)].filter((peer) => !decided.has(peer));
  if (undecided.length === 0) return;
  throw new BzzzError(
    'BAD_REQUEST',
    `the rollback would undo the removal of ${undecided.join(', ')}`,
    {
      why: 'a host that was stolen or lost must not become a member again',
      hint: 'add each host to --without to keep it out, or to --readmit to let it back in',
      details: { undecided },
    },
  );
}

/** A repetition undoes nothing, so it must not succeed if later entries have reversed the recovery. */
function checkStillInEffect(
  { membership, links, rollback }: Chain,
  request: RollbackRequest,
): void {
  const { fromEpoch, voters, readmit, without } = request;
  const { members } = membership;
  const voted = new Set([...links.slice(fromEpoch + 1), membership].flatMap((at) => at.voters));
  const changed =
    voters.find((peer) => !membership.voters.includes(peer)) ??
    readmit.find((peer) => !members.has(peer)) ??
    without.find((peer) => voted.has(peer) || (members.get(peer)?.since ?? 0) > fromEpoch);
  if (changed === undefined && (rollback?.epoch ?? 0) <= fromEpoch) return;
  throw new BzzzError('CONFLICT', `the recovery from epoch ${fromEpoch} is already complete`, {
    why:
      changed === undefined
        ? 'another rollback followed it'
        : `a later entry changed the status of ${changed}`,
    hint: 'to undo later entries, choose a later epoch from `bzzz roster history`',
  });
}

/** A faulty voter can admit any number of hosts. Keeps this host and the earliest ones. */
function droppedHosts({ view }: Chain, base: Chain, self: PeerId): Rollback['dropped'] {
  return [...view.members.values(), ...view.formerMembers.values()]
    .filter(({ peerId }) => base.view.statusOf(peerId) === 'stranger')
    .sort((a, b) => Number(b.peerId === self) - Number(a.peerId === self) || a.since - b.since)
    .slice(0, LIMITS.rosterMembers)
    .map(({ peerId, name }) => (name === undefined ? { peerId } : { peerId, name }));
}

/** Returns the name with which each host first joined. A faulty voter can readmit it under another. */
export function firstNames(chain: Chain): ReadonlyMap<PeerId, string | undefined> {
  const names = new Map([[chain.genesis.founder, chain.genesis.founderName]]);
  for (const change of changesOf(chain)) {
    if (change.kind === 'admit' && !names.has(change.peer)) names.set(change.peer, change.name);
  }
  return names;
}

/**
 * Suggests `--from-epoch` to a removed host: the last epoch in which it and the most holders of its
 * keys were members together, after all had joined. Holders of the same keys usually get the same
 * result, although each may have stopped receiving entries at its own removal. A holder that was
 * admitted again as a placeholder or with a lesser role does not count.
 * @returns undefined if there is no removal to undo.
 */
export function suggestedEpoch(
  { genesis, links }: Chain,
  self: PeerId,
  holders: Iterable<PeerId>,
): Epoch | undefined {
  const hosts = new Set([self, ...holders]);
  const membership = mutableCopy(membershipOf(genesis));
  const firstRoles = new Map<PeerId, Role>();
  const present = new Set<PeerId>();
  let best: Epoch | undefined;
  let most = 0;
  const update = (peer: PeerId, epoch: Epoch): void => {
    const member = hosts.has(peer) ? membership.members.get(peer) : undefined;
    present.delete(peer);
    if (member !== undefined && !member.isPlaceholder) {
      if (!firstRoles.has(peer)) {
        firstRoles.set(peer, member.role);
        most = 0;
      }
      if (member.role === 'persistent' || member.role === firstRoles.get(peer)) present.add(peer);
    }
    if (present.has(self) && present.size >= most) [best, most] = [epoch, present.size];
  };
  update(genesis.founder, 0 as Epoch);
  for (const { entry } of links) {
    const { epoch, change, invitationId } = entry.body;
    applyChange(membership, epoch, change, invitationId);
    update('peer' in change ? change.peer : self, epoch);
  }
  return present.has(self) ? undefined : best;
}

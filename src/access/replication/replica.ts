/**
 * One host's replica of the access list, as a pure state machine. Lists form a hash chain, and a
 * host moves along it only by steps that the administrators of its own list signed.
 *
 * A host that missed changes cannot tell the real successor from one that a since removed
 * administrator signed. It therefore collects every member's *offer*, a valid chain that starts at
 * its own list, and serves users only if the offers agree.
 * @module
 */
import type { PeerId } from '../../base/brands.ts';
import { BzzzError } from '../../base/errors.ts';
import { type SignedList, whyNotSuccessor } from '../list.ts';
import type { ListHash } from '../types.ts';

/** Bounds the memory for one member's offer. A longer history is adopted in parts. */
const OFFERED_LISTS = 256;

/** A list that this host has adopted. */
export interface LogEntry {
  readonly hash: ListHash;
  readonly parents: readonly ListHash[];
  /** Whether it came from the owner or an invitation, and so starts a new chain. */
  readonly isInstalled: boolean;
  /** Set if it came from an invitation. */
  readonly isInherited?: true;
}

/** Set while this host's list may predate a removal that all hosts confirmed. */
type Suspension =
  /** `peers` are the other members in the restored roster. They are set at the first start. */
  | { readonly cause: 'restore'; readonly peers?: readonly PeerId[] }
  | { readonly cause: 'invitation'; readonly hash: ListHash; readonly inviter: PeerId };

/** What a member last said about its own replica. */
export interface Report {
  readonly head: ListHash | null;
  readonly isSuspended: boolean;
  /** The list whose successors this host asked for. */
  readonly after: ListHash | null;
}

export interface Replica {
  readonly current: SignedList | undefined;
  /** Oldest first. The last entry is `current`. */
  readonly log: readonly LogEntry[];
  readonly suspension: Suspension | undefined;
  /** The other members. */
  readonly peers: readonly PeerId[];
  /** The members whose offers must be complete before this host adopts one. */
  readonly awaited: readonly PeerId[];
  readonly reports: ReadonlyMap<PeerId, Report>;
  readonly offers: ReadonlyMap<PeerId, readonly SignedList[]>;
}

export type Input =
  | { readonly type: 'members'; readonly peers: readonly PeerId[] }
  | {
      readonly type: 'report';
      readonly from: PeerId;
      readonly report: Report;
      readonly lists: readonly SignedList[];
    }
  /** Ends the wait for the awaited members. */
  | { readonly type: 'timeout' }
  /** A change from an administrator. */
  | { readonly type: 'submit'; readonly list: SignedList }
  /** The owner replaces the list. */
  | { readonly type: 'install'; readonly list: SignedList; readonly connected: readonly PeerId[] }
  /** The owner supplies an administrator's history, oldest first. Unusable lists are skipped. */
  | { readonly type: 'catch-up'; readonly lists: readonly SignedList[] }
  /** The owner ends a suspension, after reviewing the list with this hash. */
  | { readonly type: 'resume'; readonly hash: ListHash };

/** The shell must store `adopted` and the suspension before it uses the new state. */
export interface Step {
  readonly state: Replica;
  readonly adopted: readonly SignedList[];
}

/**
 * Only a `serving` host accepts users.
 *
 * - `none`: the host has no list.
 * - `starting`: it is asking the members for changes that it missed.
 * - `suspended`: see {@link Suspension}.
 * - `forked`: it has rival offers, or most members have a list that it cannot adopt.
 */
export type Mode = 'none' | 'starting' | 'suspended' | 'forked' | 'serving';

export const createReplica = (
  stored: Pick<Replica, 'current' | 'log' | 'suspension'>,
  peers: readonly PeerId[],
): Replica => ({
  ...stored,
  peers,
  awaited: stored.current === undefined ? [] : peers,
  reports: new Map(),
  offers: new Map(),
});

export function modeOf(state: Replica): Mode {
  if (state.suspension !== undefined) return 'suspended';
  if (state.current === undefined) return 'none';
  if (state.awaited.length > 0) return 'starting';
  return state.offers.size > 0 || isOutvoted(state) ? 'forked' : 'serving';
}

export const hasAdopted = ({ log }: Replica, hash: ListHash): boolean =>
  log.findLast((entry) => entry.hash === hash) !== undefined;

/** Counts the members that vouch for a list that satisfies `test`. */
const votes = ({ reports, peers }: Replica, test: (head: ListHash) => boolean): number =>
  peers
    .flatMap((peer) => reports.get(peer) ?? [])
    .filter(({ head, isSuspended }) => !isSuspended && head && test(head)).length;

/** This stops a host whose list a removed administrator changed during a partition. */
const isOutvoted = (state: Replica): boolean =>
  2 * votes(state, (head) => !hasAdopted(state, head)) > state.peers.length + 1;

/** Returns the list whose successors to request from a member. */
export const tipOf = ({ offers, current }: Replica, peer: PeerId): SignedList | undefined =>
  offers.get(peer)?.at(-1) ?? current;

/** Whether a member must be asked, even though it has announced no change. */
export function needsReport(state: Replica, peer: PeerId): boolean {
  const report = state.reports.get(peer);
  if (report === undefined) return state.current !== undefined || state.suspension !== undefined;
  const tip = tipOf(state, peer)?.hash ?? null;
  const { head, after } = report;
  return head !== null && head !== tip && after !== tip && !hasAdopted(state, head);
}

/** The position of the current chain in the log. The owner has disowned all earlier lists. */
export const chainStart = ({ log }: Replica): number =>
  log.findLastIndex(({ isInstalled }) => isInstalled);

/** Whether an inviter, and not this host's owner, chose the first list of the current chain. */
export const isInherited = (state: Replica): boolean =>
  state.suspension?.cause === 'invitation' || state.log[chainStart(state)]?.isInherited === true;

/** Returns the position in the log of the list that follows `hash`, or the log's length. */
export function positionAfter(state: Replica, hash: ListHash): number {
  const { log } = state;
  const start = chainStart(state);
  const own = log.findLastIndex((entry) => entry.hash === hash);
  if (own >= start) return own + 1;
  const merge = log.findIndex(({ parents }, i) => i >= start && parents.includes(hash));
  return merge < 0 ? log.length : merge;
}

/** @throws CONFLICT, UNAUTHORISED or BUSY for `submit`; CONFLICT for `install` and `resume`. */
export function stepReplica(state: Replica, input: Input): Step {
  const first = apply(state, input);
  const second = chooseOffer(first.state);
  const next = second.state;
  return {
    state: isVouchedFor(next) ? { ...next, suspension: undefined } : next,
    adopted: [...first.adopted, ...second.adopted],
  };
}

const unchanged = (state: Replica): Step => ({ state, adopted: [] });

function apply(state: Replica, input: Input): Step {
  switch (input.type) {
    case 'members': {
      const { peers } = input;
      const isMember = ([peer]: readonly [PeerId, unknown]): boolean => peers.includes(peer);
      const reports = new Map([...state.reports].filter(isMember));
      const offers = new Map([...state.offers].filter(isMember));
      const awaited = state.awaited.filter((peer) => peers.includes(peer));
      return unchanged({ ...state, peers, reports, offers, awaited });
    }
    case 'report':
      return state.peers.includes(input.from) ? receive(state, input) : unchanged(state);
    case 'timeout':
      return unchanged({ ...state, awaited: [] });
    case 'submit':
      return submit(state, input.list);
    case 'install':
      return install(state, input.list, input.connected);
    case 'catch-up':
      return adopt(state, successors(state, state.current, input.lists));
    case 'resume':
      return resume(state, input.hash);
  }
}

function adopt(state: Replica, lists: readonly SignedList[], isInstalled = false): Step {
  if (lists.length === 0) return unchanged(state);
  const isInvited = isInstalled && state.suspension?.cause === 'invitation';
  const source = { isInstalled, ...(isInvited && { isInherited: isInvited }) };
  const added = lists.map(({ hash, list }) => ({ hash, parents: list.parents, ...source }));
  const log = [...state.log, ...added];
  // The dropped offers are requested again, from the new list.
  const reports = new Map([...state.reports].map(([peer, one]) => [peer, { ...one, after: null }]));
  const next = { ...state, current: lists.at(-1), log, reports, offers: new Map() };
  return { state: next, adopted: lists };
}

/** Returns the candidates that form a valid chain from `start`. */
function successors(
  state: Replica,
  start: SignedList | undefined,
  candidates: readonly SignedList[],
): readonly SignedList[] {
  const chain: SignedList[] = [];
  for (const next of candidates) {
    const parent = chain.at(-1) ?? start;
    if (parent && !hasAdopted(state, next.hash) && follows(parent, next)) chain.push(next);
  }
  return chain;
}

const follows = (parent: SignedList, next: SignedList): boolean =>
  next.list.parents.includes(parent.hash) && whyNotSuccessor(parent, next) === undefined;

function receive(state: Replica, { from, report, lists }: Input & { type: 'report' }): Step {
  const { current, suspension } = state;
  const reports = new Map(state.reports).set(from, report);
  if (current === undefined) {
    const invitation = suspension?.cause === 'invitation' ? suspension : undefined;
    const first = lists.filter(({ hash }) => hash === invitation?.hash).slice(0, 1);
    return awaiting(
      adopt({ ...state, reports }, first, true),
      (peer) => peer === invitation?.inviter,
    );
  }
  const added = successors(state, tipOf(state, from), lists);
  const offer = [...(state.offers.get(from) ?? []), ...added].slice(0, OFFERED_LISTS);
  const offers = offer.length === 0 ? state.offers : new Map(state.offers).set(from, offer);
  const next = { ...state, reports, offers };
  const awaited = next.awaited.filter((peer) => peer !== from || needsReport(next, peer));
  return unchanged({ ...next, awaited });
}

/** Naming a list as a parent proves nothing. Its administrators must have signed the merge. */
function supersedes(offer: readonly SignedList[], other: readonly SignedList[]): boolean {
  const tip = other.at(-1);
  return offer.some((list) => tip && (list.hash === tip.hash || follows(tip, list)));
}

/** After a restore or a new list from its owner, a member may have left the branch that it offered. */
function hasSwitched({ reports }: Replica, peer: PeerId, offer: readonly SignedList[]): boolean {
  const report = reports.get(peer);
  return report?.isSuspended === false && report.head === offer.at(-1)?.hash;
}

function chooseOffer(state: Replica): Step {
  if (state.awaited.length > 0) return unchanged(state);
  const offers = [...state.offers];
  // A majority must not decide between rivals, because one voter can admit members of its own.
  const chosen = [...state.offers.values()].find((offer) =>
    offers.every(([peer, other]) => supersedes(offer, other) || hasSwitched(state, peer, offer)),
  );
  const step = adopt(state, chosen ?? []);
  return chosen?.length === OFFERED_LISTS ? awaiting(step, () => true) : step;
}

/** After an adoption that is known to be incomplete, waits for further offers from these members. */
function awaiting({ state, adopted }: Step, isWanted: (peer: PeerId) => boolean): Step {
  if (adopted.length === 0) return unchanged(state);
  const awaited = state.peers.filter((peer) => isWanted(peer) && needsReport(state, peer));
  return { state: { ...state, awaited }, adopted };
}

/** A new host trusts its inviter anyway. Hosts that join together could never form a majority. */
function isVouchedFor(state: Replica): boolean {
  const { suspension, current, reports } = state;
  if (suspension === undefined || current === undefined) return false;
  const inviter = suspension.cause === 'invitation' ? reports.get(suspension.inviter) : undefined;
  if (inviter?.head === current.hash && !inviter.isSuspended) return true;
  // One voter can admit and remove members, and so create a majority of the current ones.
  const restored = suspension.cause === 'restore' ? suspension.peers : undefined;
  return [state.peers, restored ?? state.peers].every(
    (peers) => 2 * votes({ ...state, peers }, (head) => head === current.hash) > peers.length,
  );
}

export const isInChain = (state: Replica, { hash }: { readonly hash: string }): boolean =>
  state.log.slice(chainStart(state)).some((entry) => entry.hash === hash);

function submit(state: Replica, list: SignedList): Step {
  if (isInChain(state, list)) return unchanged(state);
  const { current, suspension, awaited, offers } = state;
  // The administrators of a list that may be outdated must not get to continue it.
  if (current === undefined || suspension !== undefined || awaited.length > 0 || offers.size > 0)
    throw notServing(state);
  const refusal = whyNotSuccessor(current, list);
  if (refusal !== undefined) throw refusal;
  return adopt(state, [list]);
}

function install(state: Replica, list: SignedList, connected: readonly PeerId[]): Step {
  if (list.hash === state.current?.hash) return unchanged(state);
  if (hasAdopted(state, list.hash)) {
    throw new BzzzError('CONFLICT', 'this host has already replaced that access list', {
      why: 'the changes that followed it would be valid again',
      hint: "run `bzzz access export` on an administrator's machine, or on two hosts whose output is equal; edit the result, and install it with `bzzz access init --from FILE`",
    });
  }
  const awaited = state.peers.filter((peer) => connected.includes(peer));
  return adopt({ ...state, suspension: undefined, awaited, reports: new Map() }, [list], true);
}

function resume(state: Replica, hash: ListHash): Step {
  if (hash === state.current?.hash) return unchanged({ ...state, suspension: undefined });
  throw new BzzzError('CONFLICT', 'the access list has changed since it was reviewed', {
    hint: 'run `bzzz resume` again',
  });
}

/** Explains why a host refuses users. The error's code makes clients try the next host. */
export function notServing(state: Replica): BzzzError {
  const mode = modeOf(state);
  const refusal = (message: string, hint: string): BzzzError =>
    new BzzzError(mode === 'none' ? 'NOT_INITIALISED' : 'BUSY', message, {
      why: 'a host serves users only while its access list is known to be current',
      hint,
      details: { access: mode },
    });
  if (mode === 'none')
    return refusal('this host has no access list', 'run `bzzz access init` on the host');
  if (state.suspension?.cause === 'restore') {
    return refusal(
      'this host was restored, and its access list may be outdated',
      'start the other hosts, or run `bzzz resume` on each restored host',
    );
  }
  if (mode === 'forked') {
    return refusal(
      'the hosts have conflicting access lists',
      'an administrator must merge them with `bzzz access apply --merge FILE`',
    );
  }
  return refusal('this host is still fetching the access list', 'retry in a few seconds');
}

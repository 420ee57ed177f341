/**
 * Compares this host's access list with those that the members report. Pure.
 * @module
 */
import {
  chainStart,
  hasAdopted,
  modeOf,
  type Replica,
  type Report,
} from '../access/replication/replica.ts';
import type { AccessList } from '../access/types.ts';
import type { PeerId } from '../base/brands.ts';

/**
 * Why a host cannot serve the same users as the others.
 *
 * - `fork`: it has a rival list. For this host, it means that members offer rival lists.
 * - `missing`: it has no list, although another host does.
 * - `suspended`: it was restored or invited, and its list is not confirmed yet.
 * - `no_listener`: it has a list, but no address for clients.
 */
export const ACCESS_PROBLEMS = ['fork', 'missing', 'suspended', 'no_listener'] as const;
export type AccessProblem = (typeof ACCESS_PROBLEMS)[number];

export interface AccessFacts {
  readonly list: AccessList | undefined;
  readonly isRestored: boolean;
  /** Whether a member reports a list, even if this host has not had time to catch up. */
  readonly isReported: boolean;
  /** By host, including this one. */
  readonly problems: ReadonlyMap<PeerId, AccessProblem>;
}

export interface AccessView {
  readonly self: PeerId;
  readonly replica: Replica;
  /** Whether a host, possibly this one, has been online for long enough to have caught up. */
  isSettled(host: PeerId): boolean;
  hasAddress(host: PeerId): boolean;
}

export function accessFacts(view: AccessView): AccessFacts {
  const { self, replica } = view;
  const isRestored = replica.suspension?.cause === 'restore';
  const problems = new Map<PeerId, AccessProblem>();
  const own = isRestored || view.isSettled(self) ? ownProblem(view) : undefined;
  if (own !== undefined) problems.set(self, own);
  for (const [peer, report] of replica.current ? replica.reports : []) {
    const problem = view.isSettled(peer) ? peerProblem(view, peer, report) : undefined;
    if (problem !== undefined) problems.set(peer, problem);
  }
  return { list: replica.current?.list, isRestored, isReported: isReported(replica), problems };
}

const isReported = ({ reports }: Replica): boolean => reports.values().some(({ head }) => head);

function ownProblem({ self, replica, hasAddress }: AccessView): AccessProblem | undefined {
  const mode = modeOf(replica);
  if (mode === 'none') return isReported(replica) ? 'missing' : undefined;
  if (mode === 'suspended') return 'suspended';
  // Without offers, the mode means that most members differ, and each of those is reported.
  if (mode === 'forked' && replica.offers.size > 0) return 'fork';
  return hasAddress(self) ? undefined : 'no_listener';
}

function peerProblem(view: AccessView, peer: PeerId, report: Report): AccessProblem | undefined {
  if (isRival(view.replica, peer, report)) return 'fork';
  if (report.isSuspended) return 'suspended';
  if (report.head === null) return 'missing';
  return view.hasAddress(peer) ? undefined : 'no_listener';
}

/** Whether a member is neither behind this host nor ahead of it. */
function isRival(replica: Replica, peer: PeerId, { head, after }: Report): boolean {
  const { current, log, offers } = replica;
  if (head === null || head === current?.hash) return false;
  const chain = log.slice(chainStart(replica));
  if (chain.some(({ hash, parents }) => hash === head || parents.includes(head))) return false;
  // Either the owner has replaced that list here, or the member has no successor to offer.
  return hasAdopted(replica, head) || (after === current?.hash && !offers.has(peer));
}

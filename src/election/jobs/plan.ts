/**
 * The scheduling policy for background jobs, as a pure function. A job's owner is the member to
 * which the leader has assigned it. The policy decides which jobs the leader takes back from owners
 * that are gone or silent, and which member gets each open (unassigned) job.
 *
 * Members are ranked per job by rendezvous hashing, and the highest-ranked member gets the job.
 * After a failed attempt, the job goes to the member ranked after the last owner. A member that
 * fails a readiness check (of its disk, clock or network) gets a job only if no ready member can
 * run it, and loses the jobs that it has not begun.
 * @module
 */
import type { Millis, PeerId } from '../../base/brands.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { LIMITS } from '../../base/limits.ts';
import { type Ranking, rankPeers } from '../../base/rendezvous.ts';
import { inFairOrder, Loads, type Submitter } from './submitters.ts';
import type { JobChange } from './table.ts';
import type { Job, JobKind, JobTable } from './types.ts';

const OWNERS: Ranking = { tag: 'bzzz/job/1', first: 'greatest' };

/** The leader's current view of the cluster. */
export interface PlanFacts {
  readonly now: Millis;
  /** Connected members, including this node. */
  readonly present: ReadonlySet<PeerId>;
  readonly members: ReadonlySet<PeerId>;
  /** Returns when a peer was last connected, but no earlier than the start of the term. */
  readonly seenAt: (peer: PeerId) => Millis;
  /** Returns when the owner last confirmed the attempt, or else when the job was assigned. */
  readonly confirmedAt: (job: Job) => Millis;
  /** Returns false for a member that announces a failed readiness check. */
  readonly isReady: (peer: PeerId) => boolean;
  /** Whether the peer reported that it cannot run this kind of job. */
  readonly isUnsupported: (peer: PeerId, kind: JobKind) => boolean;
  /** Returns those of `members` that can run a job. By default, all can. */
  readonly suitedOwners?: ((job: Job, members: readonly PeerId[]) => readonly PeerId[]) | undefined;
  readonly submitter: (id: string) => Submitter;
  /** An owner that stays disconnected for this many ms loses the jobs that it has begun. */
  readonly orphanMs: number;
}

/**
 * Returns the next changes, all valid for this table. Releases, which take a job from its owner,
 * come first. Assignments follow, in an order that is fair among the members that submitted the
 * jobs.
 */
export function planJobs(table: JobTable, facts: PlanFacts): readonly JobChange[] {
  const changes: JobChange[] = [];
  const open: Job[] = [];
  const load = new Loads();
  for (const job of table.jobs.values()) {
    if (job.state === 'open') open.push(job);
    if (job.state !== 'assigned' || job.owner === null) continue;
    if (isLost(job, job.owner, facts)) {
      changes.push({ type: 'release', id: job.id, attempt: job.attempt });
      const last = { peer: job.owner, attempt: job.attempt };
      // Do not reassign a job if losing this attempt brings it to the failure limit.
      if (!job.began || job.failures + 1 < LIMITS.jobFailures) {
        open.push({ ...job, past: [...job.past, last] });
      }
    } else load.add(job.owner, facts.submitter(job.id));
  }
  for (const job of inFairOrder(open, facts.submitter)) {
    const owner = chooseOwner(job, facts, load);
    if (owner === undefined) continue;
    load.add(owner, facts.submitter(job.id));
    changes.push({ type: 'assign', id: job.id, owner });
  }
  return changes;
}

function isLost(job: Job, owner: PeerId, facts: PlanFacts): boolean {
  if (!facts.members.has(owner)) return true;
  if (!facts.present.has(owner)) {
    // A job that has not begun can safely be taken back immediately.
    return !job.began || facts.now - facts.seenAt(owner) >= facts.orphanMs;
  }
  // An owner with a stalled disk still confirms the jobs that wait in its queue.
  if (!job.began && !facts.isReady(owner) && candidates(job, facts).some(facts.isReady))
    return true;
  return facts.now - facts.confirmedAt(job) >= job.leaseMs;
}

/** The members that can run a job, if they have room for it. */
function candidates(job: Job, facts: PlanFacts): readonly PeerId[] {
  const present = [...facts.present];
  const suited = facts.suitedOwners?.(job, present) ?? [];
  // If no suited member is online, another one runs the job and reports why it fails.
  return (suited.length > 0 ? suited : present).filter(
    (peer) => facts.members.has(peer) && !facts.isUnsupported(peer, job.kind),
  );
}

function chooseOwner(job: Job, facts: PlanFacts, load: Loads): PeerId | undefined {
  const all = candidates(job, facts);
  const ready = all.filter(facts.isReady);
  const eligible = (ready.length > 0 ? ready : all).filter((peer) =>
    load.hasCapacity(peer, facts.submitter(job.id)),
  );
  return nextByRank(job.id, eligible, job.past.at(-1)?.peer);
}

/**
 * Returns the peer that should get a job: the highest-ranked one, or the next one after `last`. The
 * ranking wraps around, so `last` is chosen again only if there is no other peer.
 */
export function nextByRank(
  id: string,
  peers: readonly PeerId[],
  last?: PeerId,
): PeerId | undefined {
  const eligible = new Set(peers);
  // Rank the last owner even if it is gone, because the search continues from its position.
  const all = new Set([...peers, ...(last === undefined ? [] : [last])]);
  const ranked = rankPeers(OWNERS, utf8Bytes(id), all);
  const next = last === undefined ? 0 : ranked.indexOf(last) + 1;
  return ranked[next] ?? ranked.find((peer) => eligible.has(peer));
}

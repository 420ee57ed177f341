/**
 * Operations on the elected leader, and on the background jobs that it assigns to members.
 * @module
 */
import { z } from 'zod';
import type { PeerId } from '../../base/brands.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { BzzzError } from '../../base/errors.ts';
import { sentenceOf } from '../../base/warning.ts';
import type { TermRecord } from '../../election/history.ts';
import { jobViewSchema } from '../../election/jobs/types.ts';
import { PROGRAM_NAME } from '../../election/placement.ts';
import { checkRefreshJob } from '../../node/leader-tasks/refreshes.ts';
import { type Node, removedError } from '../../node/node.ts';
import * as s from '../../schemas/schemas.ts';
import { leaderOf } from '../../status/member-views.ts';
import { resolvePeer } from '../core/context.ts';
import { operation, type RouteTable } from '../core/operation.ts';

function termView(record: TermRecord, self: PeerId): s.TermView {
  return {
    term: record.term,
    leader: record.leader,
    // The cause of the election according to its winner. Empty until the winner has reported it.
    trigger: record.leader === self ? record.trigger : (record.reported ?? ''),
    since: new Date(record.since).toISOString(),
    until: record.until === null ? null : new Date(record.until).toISOString(),
  };
}

const getLeader = operation({
  summary: 'Get the current leader (returns 503 NO_LEADER if there is no leader)',
  scope: 'read',
  // The status shows the leader to every user too.
  users: { with: 'any' },
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  response: s.leader,
  run: ({ node }) => leaderOf(node),
});

const listTerms = operation({
  summary: 'List past election terms and their leaders, oldest first',
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  response: z.array(s.term),
  run: ({ node }) =>
    node.leadership.election
      .history()
      .map((record) => termView(record, node.roster.self))
      .reverse(),
});

/** @throws REMOVED_FROM_ROSTER or NOT_A_VOTER if this host can never be elected. */
function checkEligible(node: Node): void {
  const { status, view, self } = node.roster;
  if (status === 'removed') throw removedError(node);
  const role = view.members.get(self)?.role;
  if (role === undefined || role === 'persistent') return;
  throw new BzzzError('NOT_A_VOTER', `this host cannot be the leader because its role is ${role}`, {
    why: 'only hosts with the persistent role can be voters',
  });
}

const leaseStatus = z.strictObject({
  durationMs: z.int(),
  voter: z.boolean(),
  lease: z.strictObject({ term: z.int(), ageMs: z.int(), remainingMs: z.int() }).nullable(),
});

function leaseStatusOf({ leadership: { election }, roster }: Node): z.infer<typeof leaseStatus> {
  const voter = roster.view.voters.includes(roster.self);
  return { durationMs: election.leaseMs, voter, lease: election.lease() };
}

const getLease = operation({
  summary: "Get this host's leader lease (count `remainingMs` from when the request was sent)",
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'same-host',
  trust: { oneHost: 'ownState' },
  response: leaseStatus,
  run: ({ node }) => {
    checkEligible(node);
    node.leadership.programs.reportUnnamed();
    return leaseStatusOf(node);
  },
});

/** It is not audited, because it is called four times per second. The election that it causes is. */
const reportProgram = operation({
  summary:
    "Get this host's leader lease for a program, and take over from a leader that does not run it",
  scope: 'operate',
  budget: API_BUDGETS.work,
  retry: 'same-host',
  trust: { oneHost: 'ownState' },
  body: z.strictObject({
    id: z.string().min(1).max(64),
    name: z.string().min(1).regex(PROGRAM_NAME),
    state: z.enum(['waiting', 'running', 'failed']),
  }),
  response: leaseStatus.extend({ warning: z.string().nullable() }),
  run: ({ node }, { body }) => {
    checkEligible(node);
    const { programs } = node.leadership;
    programs.report(body);
    const found = programs.warnings().get(body.name);
    return { ...leaseStatusOf(node), warning: found ? sentenceOf(found) : null };
  },
});

const transferLeadership = operation({
  summary: 'Transfer leadership to a given voter or, by default, to the highest-ranked voter',
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  audit: 'leader.transfer',
  body: s.transferRequest,
  response: s.transferred,
  run: ({ node }, { body: { to } }) =>
    node.leadership.election.transfer(to === undefined ? undefined : resolvePeer(node, to)),
});

const stepDown = operation({
  summary: 'Make the leader step down and give it the lowest priority in the next election',
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  audit: 'leader.step-down',
  response: s.steppedDown,
  run: ({ node }) => node.leadership.election.stepDown(),
});

const listJobs = operation({
  summary: 'List background jobs',
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  response: z.array(jobViewSchema),
  run: ({ node }) => node.leadership.jobs.list(),
});

const submitJob = operation({
  summary: 'Submit a job to the leader (requests with the same ID refer to the same job)',
  scope: 'operate',
  budget: API_BUDGETS.work,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  audit: 'job.submit',
  body: s.jobRequest,
  response: jobViewSchema,
  run: ({ node }, { body: { kind, subject, id } }) => {
    // The leader runs this check only on jobs from other hosts, which would miss its own jobs.
    if (kind === 'refresh') checkRefreshJob(node.party, node.roster.self, subject);
    return node.leadership.jobs.submit(kind, subject, id);
  },
});

export const leaderRoutes = {
  'GET /v1/leader': { operation: getLeader },
  'GET /v1/leader/history': { operation: listTerms },
  'GET /v1/leader/lease': { operation: getLease },
  'POST /v1/leader/lease': { operation: reportProgram },
  'POST /v1/leader/transfer': { operation: transferLeadership },
  'POST /v1/leader/step-down': { operation: stepDown },
  'GET /v1/jobs': { operation: listJobs },
  'POST /v1/jobs': { operation: submitJob, status: 201 },
} satisfies RouteTable;

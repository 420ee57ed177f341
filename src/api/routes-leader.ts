/**
 * Routes about the leader, and about the background jobs that it gives to members.
 * @module
 */
import { z } from 'zod';
import { jobViewSchema } from '../election/jobs/types.ts';
import { peerOf } from '../net/members/reference.ts';
import * as s from '../node/schemas/schemas.ts';
import type { Route } from './route.ts';
import { route } from './route.ts';

export const leaderRoutes: readonly Route[] = [
  route('GET /v1/leader', {
    scope: 'read',
    doc: 'The leader; 503 NO_LEADER if there is none',
    response: s.leader,
    handle: ({ services }) => services.leader(),
  }),
  route('GET /v1/leader/history', {
    scope: 'read',
    doc: 'The terms whose leaders this node has seen, oldest first',
    response: z.array(s.term),
    handle: ({ services }) => services.terms(),
  }),
  route('POST /v1/leader/transfer', {
    scope: 'operate',
    act: 'leader.transfer',
    doc: 'Hands leadership to another voter: the one named, or the best-ranked',
    body: s.transferRequest,
    response: s.transferred,
    handle: ({ services, body: { to } }) => {
      const peer = to === undefined ? undefined : peerOf(services, to);
      return services.transferLeadership(peer);
    },
  }),
  route('POST /v1/leader/step-down', {
    scope: 'operate',
    act: 'leader.step-down',
    doc: 'Makes the leader give up; it is the last candidate in the next election',
    response: s.steppedDown,
    handle: ({ services }) => services.stepDown(),
  }),
  route('GET /v1/jobs', {
    scope: 'read',
    doc: 'All jobs that this node knows',
    response: z.array(jobViewSchema),
    handle: ({ services }) => services.jobs(),
  }),
  route('POST /v1/jobs', {
    scope: 'operate',
    act: 'job.submit',
    doc: 'Submits a job to the leader; a repeated id refers to the same job',
    body: s.jobRequest,
    response: jobViewSchema,
    status: 201,
    handle: ({ services, body }) => services.submitJob(body),
  }),
];

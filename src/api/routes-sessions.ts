/**
 * Routes about sessions, and about keys that wait for their parties while discovery fails.
 * @module
 */
import { z } from 'zod';
import { checkScope } from '../auth/scope.ts';
import { text } from '../base/api-schemas.ts';
import { toHex } from '../base/bytes.ts';
import * as s from '../mpc/api/documents.ts';
import { denyRequest } from '../mpc/api/requests.ts';
import { GATHERING_TEXT } from '../mpc/protocols/dkg/gathering-token.ts';
import type { Call, Route } from './route.ts';
import { route } from './route.ts';

/**
 * The session that an operator answers. Whoever consents to a change of a key makes it, so that
 * takes the scope of the change.
 * @throws UNAUTHORISED, NOT_FOUND, CONFLICT.
 */
function answered({ services, params, granted }: Call): string {
  const id = params.id ?? '';
  if (granted === 'owner') return id;
  const { sessionId, change } = services.sessions.get(id);
  if (change !== undefined) checkScope('owner', granted, 'the answer to a change of a key');
  return sessionId;
}

/** `gatherings` must stand before `:id`, which matches it too. */
export const sessionRoutes: readonly Route[] = [
  route('GET /v1/sessions/gatherings', {
    scope: 'operate',
    doc: 'Keys that wait here for their parties, because discovery fails',
    response: z.array(s.enrollment),
    handle: ({ services }) => services.party.gatherings(),
  }),
  route('POST /v1/sessions/join', {
    scope: 'operate',
    act: 'session.join',
    doc: 'Takes a seat in a key that waits on another host, with the token printed there',
    body: z.strictObject({ token: text(2 * GATHERING_TEXT) }),
    response: s.joined,
    handle: ({ services, body, signal }) => services.asMember().joinGathering(body.token, signal),
  }),
  route('GET /v1/sessions', {
    scope: 'read',
    doc: 'Present and past sessions of this node',
    response: z.array(s.session),
    handle: ({ services }) => services.sessions.list(),
  }),
  route('GET /v1/sessions/:id', {
    scope: 'read',
    doc: 'One session, by its id or a unique prefix; of a key also one that only others know',
    response: s.session,
    handle: ({ services, params }) => services.sessions.look(params.id ?? ''),
  }),
  route('GET /v1/sessions/:id/message', {
    scope: 'approve',
    doc: 'What a signature is asked for, as long as this node has it',
    response: s.content,
    handle: ({ services, params }) => {
      const { message, shown } = services.sessions.content(params.id ?? '');
      return { message: toHex(message), shown: shown === undefined ? null : toHex(shown) };
    },
  }),
  route('GET /v1/sessions/:id/review', {
    // Not `read`: the details contain the message itself.
    scope: 'approve',
    doc: 'Every decoded field of a message that waits to be signed',
    response: s.review,
    handle: ({ services, params }) => services.sessions.review(params.id ?? ''),
  }),
  route('POST /v1/sessions/:id/cancel', {
    scope: 'operate',
    act: 'session.cancel',
    doc: 'Cancels a session; only its proposer may',
    response: s.session,
    handle: ({ services, params }) => services.sessions.cancel(params.id ?? ''),
  }),
  route('POST /v1/sessions/:id/approve', {
    scope: 'approve',
    act: 'session.approve',
    doc: 'Approves a signature or a change of a key on behalf of this node',
    response: s.session,
    handle: (call) => call.services.sessions.approve(answered(call)),
  }),
  route('POST /v1/sessions/:id/deny', {
    scope: 'approve',
    act: 'session.deny',
    doc: 'Denies a signature or a change of a key; the requester is told the reason',
    body: denyRequest,
    response: s.session,
    handle: (call) => call.services.sessions.deny(answered(call), call.body.reason),
  }),
];

/**
 * Routes about the tokens by which programs reach this host over the network.
 * @module
 */
import { z } from 'zod';
import * as s from '../node/schemas/token-schemas.ts';
import type { Route } from './route.ts';
import { route } from './route.ts';

/** A token that could make tokens would be one for everything. */
export const tokenRoutes: readonly Route[] = [
  route('POST /v1/tokens', {
    scope: 'owner',
    act: {
      action: 'token.make',
      told: (_call, made) => ({
        details: made === undefined ? {} : { id: made.id, name: made.name, may: made.may },
      }),
    },
    doc: 'Makes a token; its text is in no later answer',
    body: s.tokenRequest,
    response: s.madeToken,
    status: 201,
    handle: ({ services, body }) => services.tokens.create(body),
  }),
  route('GET /v1/certificate', {
    scope: 'read',
    doc: 'By what programs know this host over HTTP',
    response: s.certificate,
    handle: ({ services }) => services.tokens.certificate(),
  }),
  route('GET /v1/tokens', {
    scope: 'owner',
    doc: 'The valid tokens of this host, without their secrets',
    response: z.array(s.token),
    handle: ({ services }) => services.tokens.list(),
  }),
  route('DELETE /v1/tokens/:id', {
    scope: 'owner',
    act: 'token.revoke',
    doc: 'Revokes a token, by its id or name, and ends what runs with it',
    response: s.token,
    handle: ({ services, params }) => services.tokens.revoke(params.id ?? ''),
  }),
];

/**
 * Routes that bring the host into a cluster, for the commands `init` and `join`. A node that runs
 * already answers them too: what it is does not change.
 * @module
 */

import * as s from '../node/schemas/schemas.ts';
import type { Route } from './route.ts';
import { route } from './route.ts';

export const setupRoutes: readonly Route[] = [
  route('POST /v1/setup/init', {
    doc: 'Begins a cluster on this host; without a name, that of its settings',
    scope: 'operate',
    act: 'setup.init',
    body: s.initRequest,
    response: s.founded,
    handle: ({ services, body }) => services.setup.init(body),
  }),
  route('POST /v1/setup/join', {
    doc: 'Joins the cluster of an invitation',
    scope: 'operate',
    act: 'setup.join',
    body: s.joinRequest,
    response: s.accepted,
    handle: ({ services, body }) => services.setup.join(body.invitation),
  }),
];

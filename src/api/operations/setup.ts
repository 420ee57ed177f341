/**
 * The operations behind `bzzz init` and `bzzz join`, which bring this host into a cluster. A daemon
 * that already belongs to a cluster accepts these requests too, but never changes its cluster.
 * @module
 */

import { checkScope } from '../../auth/scope.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import * as s from '../../schemas/schemas.ts';
import { operation, type RouteTable } from '../core/operation.ts';

const initCluster = operation({
  summary: 'Create a cluster on this host (the name defaults to the node.cluster setting)',
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  needs: 'daemon',
  audit: 'setup.init',
  body: s.initRequest,
  response: s.initResponse,
  run: ({ setup }, { body, grant }) => {
    if (body.admins ?? body.recovery)
      checkScope('owner', grant, 'choosing administrators or recovery keys');
    return setup.init(body);
  },
});

const joinCluster = operation({
  summary: 'Join a cluster with an invitation',
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'if-unsent',
  trust: { oneHost: 'action' },
  needs: 'daemon',
  audit: 'setup.join',
  body: s.joinRequest,
  response: s.joinResponse,
  run: ({ setup }, { body, grant }) => {
    if (body.recovery) checkScope('owner', grant, 'choosing recovery keys');
    if (body.admins) checkScope('owner', grant, 'choosing administrators');
    const { invitation, ...choices } = body;
    return setup.join(invitation, choices);
  },
});

export const setupRoutes = {
  'POST /v1/setup/init': { operation: initCluster },
  'POST /v1/setup/join': { operation: joinCluster },
} satisfies RouteTable;

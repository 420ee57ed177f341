/**
 * Operations on backends and metrics. A component such as the record store can run on a local
 * backend, on the real networked one, or on a hybrid that uses the network and falls back to the
 * local backend.
 * @module
 */
import { z } from 'zod';
import { backendMetrics } from '../../base/backend-metrics.ts';
import { API_BUDGETS } from '../../base/budgets.ts';
import { BzzzError } from '../../base/errors.ts';
import type { Config } from '../../config/config.ts';
import * as s from '../../schemas/schemas.ts';
import { metricsInput, prometheusText } from '../../status/metrics.ts';
import { operation, type RouteTable } from '../core/operation.ts';

function requireMetrics({ metricsEnabled }: Config): void {
  if (metricsEnabled) return;
  throw new BzzzError('NOT_FOUND', 'metrics are disabled', {
    why: 'BZZZ_METRICS_ENABLED is false',
    hint: 'set BZZZ_METRICS_ENABLED=true and restart the daemon',
  });
}

const listBackends = operation({
  summary: 'List the selected backend of each component',
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  response: z.array(s.backendState),
  run: ({ node }) => node.backends.list(),
});

const rollBackBackend = operation({
  summary: 'Roll back the last backend change',
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'same-host',
  trust: { oneHost: 'action' },
  audit: 'backend.rollback',
  body: s.rollbackRequest,
  response: s.backendState,
  run: ({ node }, { body }) => node.backends.rollback(body.component),
});

const setBackend = operation({
  summary: 'Set the backend of a component, for all records or for a percentage of them',
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'same-host',
  trust: { oneHost: 'action' },
  audit: 'backend.set',
  body: s.backendRequest,
  response: s.backendState,
  run: ({ node }, { params, body: { backend, percent = 100 } }) =>
    node.backends.set(params.component ?? '', { backend, percent }),
});

const isolateBackend = operation({
  summary: 'Switch a component to its local backend until the next change or rollback',
  scope: 'operate',
  budget: API_BUDGETS.admin,
  retry: 'same-host',
  trust: { oneHost: 'action' },
  audit: 'backend.isolate',
  response: s.backendState,
  run: ({ node }, { params }) => node.backends.isolate(params.component ?? ''),
});

const getBackendMetrics = operation({
  summary: 'Get request counts, latencies, errors and fallbacks for each backend',
  description:
    "`mock` counts requests served from this host's own data, and `real` those served over " +
    'the network.',
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  response: z.array(backendMetrics),
  run: ({ node, settings }) => {
    requireMetrics(settings.effective.config);
    return node.backends.metrics();
  },
});

/** Returns all metrics in the Prometheus text format. */
export const getPrometheusMetrics = operation({
  scope: 'read',
  budget: API_BUDGETS.read,
  retry: 'always',
  trust: { oneHost: 'ownState' },
  run: ({ node, settings }) => {
    requireMetrics(settings.effective.config);
    return prometheusText(metricsInput(node));
  },
});

export const backendRoutes = {
  'GET /v1/backends': { operation: listBackends },
  'POST /v1/backends/rollback': { operation: rollBackBackend },
  'POST /v1/backends/:component': { operation: setBackend },
  'POST /v1/backends/:component/isolate': { operation: isolateBackend },
  'GET /v1/metrics': { operation: getBackendMetrics },
} satisfies RouteTable;

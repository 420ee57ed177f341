/**
 * Routes that show and choose the backends of components, and show their metrics.
 * @module
 */
import { z } from 'zod';
import { backendMetrics } from '../base/backend-metrics.ts';
import * as s from '../node/schemas/schemas.ts';
import type { Route } from './route.ts';
import { route } from './route.ts';

export const backendRoutes: readonly Route[] = [
  route('GET /v1/backends', {
    scope: 'read',
    doc: 'The chosen backend of each component',
    response: z.array(s.backendState),
    handle: ({ services }) => services.backends.list(),
  }),
  route('POST /v1/backends/rollback', {
    scope: 'operate',
    act: 'backend.rollback',
    doc: 'Undoes the last change of a backend',
    body: s.rollbackRequest,
    response: s.backendState,
    handle: ({ services, body }) => services.backends.rollback(body.component),
  }),
  route('POST /v1/backends/:component', {
    scope: 'operate',
    act: 'backend.set',
    doc: 'Chooses the backend of a component, for all keys or for a share of them',
    body: s.backendRequest,
    response: s.backendState,
    handle: ({ services, params, body: { backend, percent = 100 } }) =>
      services.backends.set(params.component ?? '', { backend, percent }),
  }),
  route('POST /v1/backends/:component/isolate', {
    scope: 'operate',
    act: 'backend.isolate',
    doc: 'Uses the local backend of a component until the next change or rollback',
    response: s.backendState,
    handle: ({ services, params }) => services.backends.isolate(params.component ?? ''),
  }),
  route('GET /v1/metrics', {
    scope: 'read',
    doc: 'Requests, latencies, errors and fallbacks of each component with backends',
    response: z.array(backendMetrics),
    handle: ({ services }) => services.metrics(),
  }),
];

/**
 * The API schema for the metrics of a component with several backends: `mock` (local), `real` (the
 * network) and `hybrid` (the network, with a local fallback). backend-meter.ts counts the requests.
 * The schema has its own file so that the browser client does not have to bundle zod.
 * @module
 */
import { z } from 'zod';
import { count, type ViewOf } from './api-schemas.ts';

const rate = z.number().min(0).max(1);

export const backendMetrics = z.strictObject({
  component: z.string(),
  mock_requests: count.meta({ description: "Requests served from this host's own data" }),
  real_requests: count.meta({ description: 'Requests served over the network' }),
  /** How often `hybrid` switched from the network to the local backend. */
  fallback_events: count,
  /** How often `hybrid` switched back to the network. */
  recovery_events: count,
  avg_latency_mock: z
    .number()
    .meta({ description: 'Mean latency of local requests in milliseconds' }),
  avg_latency_real: z
    .number()
    .meta({ description: 'Mean latency of network requests in milliseconds' }),
  error_rate_mock: rate.meta({ description: 'Fraction of local requests that failed' }),
  error_rate_real: rate.meta({ description: 'Fraction of network requests that failed' }),
});
export type BackendMetrics = ViewOf<typeof backendMetrics>;

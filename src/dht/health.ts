/**
 * The health status that a component reports through the API: its schema and a constructor.
 * @module
 */
import { z } from 'zod';
import { count, time, type ViewOf } from '../base/api-schemas.ts';
import { BACKENDS } from '../base/backend-names.ts';

export const healthStatus = z.strictObject({
  component: z.string(),
  backend: z.enum(BACKENDS),
  status: z.enum(['healthy', 'degraded', 'failed']),
  last_check: time,
  error_count: count,
  latency_ms: z.number(),
  reason: z.string().optional(),
});
export type HealthStatus = ViewOf<typeof healthStatus>;

export interface HealthCheck {
  readonly component: string;
  readonly backend: HealthStatus['backend'];
  readonly status: HealthStatus['status'];
  readonly reason?: string | undefined;
  /** When the check ran, as Unix time in ms. */
  readonly wallMs: number;
  /** Duration of the check. @default 0 */
  readonly ms?: number | undefined;
  /** @default 0 */
  readonly errors?: number;
}

/** Converts a check to its API form, with the latency rounded to 0.1 ms. */
export function toHealthStatus(check: HealthCheck): HealthStatus {
  const { component, backend, status, reason, wallMs, ms = 0, errors = 0 } = check;
  return {
    component,
    backend,
    status,
    last_check: new Date(wallMs).toISOString(),
    error_count: errors,
    latency_ms: Math.round(ms * 10) / 10,
    ...(reason === undefined ? {} : { reason }),
  };
}

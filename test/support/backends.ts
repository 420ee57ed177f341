/** Helpers that switch a daemon's backends, write and read records, and query backend health. */
import type { BackendMetrics } from '../../src/base/backend-meter.ts';
import { LIMITS } from '../../src/base/limits.ts';
import type { HealthStatus } from '../../src/dht/health.ts';
import type { BackendView, PutResponse, ResolveResponse } from '../../src/schemas/schemas.ts';
import { type TestNode, until } from './cluster.ts';

export const COMPONENTS = ['dht', 'discovery', 'resolver', 'sync'] as const;
export type Component = (typeof COMPONENTS)[number];
export type BackendName = 'local' | 'dht' | 'hybrid';

/** Settings that make a fallback and the recovery from it happen within seconds. */
export const FAST_FALLBACK = {
  BZZZ_ELECTION_ENABLED: 'false',
  BZZZ_FALLBACK_THRESHOLD_ERRORS: '2',
  BZZZ_FALLBACK_BACKOFF: '300ms',
  BZZZ_HEALTH_CHECK_INTERVAL: '1s',
  BZZZ_DISCOVERY_REFRESH: '1s',
} as const;

export const setBackend = (node: TestNode, component: Component, backend: BackendName) =>
  node.post<BackendView>(`/v1/backends/${component}`, { backend });

export async function backendOf(node: TestNode, component: Component): Promise<BackendView> {
  const all = await node.get<BackendView[]>('/v1/backends');
  return found(all.find((one) => one.component === component));
}

export async function metricsOf(node: TestNode, component: Component): Promise<BackendMetrics> {
  const all = await node.get<BackendMetrics[]>('/v1/metrics');
  return found(all.find((one) => one.component === component));
}

/** Returns the result of the last health check, without triggering a new one. */
export async function healthOf(node: TestNode, component: Component): Promise<HealthStatus> {
  const { components } = await node.get<{ components: HealthStatus[] }>('/v1/status');
  return found(components.find((one) => one.component === component));
}

let written = 0;

/**
 * Padding that makes content too large to be inlined in a version, so it goes to the record store.
 */
const PADDING = '.'.repeat(LIMITS.contentBytes);

/** Stores content that is unique to this call. */
export const put = (node: TestNode, ack: 'local' | 'quorum' = 'local'): Promise<PutResponse> =>
  node.post<PutResponse>('/v1/records/put', {
    address: `ucxl://self:test@lab:backends/${written}`,
    bytes: `text ${written++} ${process.pid} ${PADDING}`,
    encoding: 'utf8',
    ack,
  });

/** Reads content by its hash alone, which needs only the record store. */
export function resolve(node: TestNode, given: string): Promise<ResolveResponse> {
  const address = /\*=(\w+)/.exec(given)?.[1] ?? given;
  return node.get<ResolveResponse>(`/v1/records/resolve?${new URLSearchParams({ address })}`);
}

/** Whether the node can resolve the address, locally or from a peer. */
export async function resolves(node: TestNode, address: string): Promise<boolean> {
  return resolve(node, address).then(
    () => true,
    (thrown: { code?: string }) => {
      if (thrown.code === 'NOT_FOUND') return false;
      throw thrown;
    },
  );
}

/** Waits until `node` can read every record. */
export const reads = (node: TestNode, all: readonly PutResponse[], timeoutMs = 180_000) =>
  until(
    `${node.name} reads ${all.length} records`,
    async () => {
      for (const { address } of all) if (!(await resolves(node, address))) return false;
      return true;
    },
    timeoutMs,
    200,
  );

function found<T>(value: T | undefined): T {
  if (value === undefined) throw new Error('there is no such component');
  return value;
}

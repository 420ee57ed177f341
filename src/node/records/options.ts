/**
 * Maps settings to the options of the DHT and of the resolver, which looks up `ucxl://` addresses.
 * Both are in lower layers than `src/config` and may not import it. These options are applied at
 * startup and again on every configuration reload.
 * @module
 */
import type { Config } from '../../config/config.ts';
import type { HybridOptions } from '../../dht/backends/hybrid-options.ts';
import type { ResolverOptions } from '../../ucxl/resolver.ts';

/** Maximum interval between probes while the DHT's circuit breaker is open. */
const OPEN_INTERVAL_MS = 2_000;

/** The options of the resolver cache. */
export const cacheOptions = (config: Config): ResolverOptions => ({
  cacheEnabled: config.cacheEnabled,
  cacheMaxBytes: config.cacheMaxBytes,
  cacheTtlMs: config.cacheTtl,
});

/** The options of the record store's `hybrid` backend: the DHT behind a circuit breaker. */
export const hybridOptions = (config: Config): HybridOptions => ({
  thresholdErrors: config.fallbackThresholdErrors,
  backoffMs: config.fallbackBackoff,
  intervalMs: config.healthCheckInterval,
  openIntervalMs: Math.min(OPEN_INTERVAL_MS, config.healthCheckInterval),
});

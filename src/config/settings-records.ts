/**
 * Definitions of the settings for storing records in the DHT, replicating their versions and
 * looking them up by address (`resolver.*`). Pure.
 * @module
 */
import type { Backend } from '../base/backend-names.ts';
import { LIMITS } from '../base/limits.ts';
import { D, defineSetting, H, M, optional, S } from './setting.ts';
import * as is from './values.ts';

export const RECORDS = {
  dhtBackend: defineSetting<Backend>(
    'dht.backend',
    'BZZZ_DHT_BACKEND',
    is.backend,
    'hybrid',
    'where records go: local (the embedded store), dht (the network) or hybrid',
    { live: true, shared: true },
  ),
  useRealDht: defineSetting(
    'dht.enabled',
    'BZZZ_USE_REAL_DHT',
    optional(is.bool),
    undefined,
    'older name: false is backend local; true is dht, or hybrid with the fallback on',
    { live: true },
  ),
  fallbackOnError: defineSetting(
    'dht.fallback.enabled',
    'BZZZ_FALLBACK_ON_ERROR',
    is.bool,
    true,
    'fall back to the local store when the network fails: hybrid, else dht',
    { live: true },
  ),
  fallbackThresholdErrors: defineSetting(
    'dht.fallback.threshold_errors',
    'BZZZ_FALLBACK_THRESHOLD_ERRORS',
    is.integer(1, 1_000),
    3,
    'failures in a row after which hybrid falls back',
    { live: true },
  ),
  fallbackBackoff: defineSetting(
    'dht.fallback.backoff_ms',
    'BZZZ_FALLBACK_BACKOFF',
    is.duration(1, H),
    S,
    'wait before the network is tried again',
    { defaultText: '1000ms', live: true },
  ),
  healthCheckInterval: defineSetting(
    'dht.health_check_interval',
    'BZZZ_HEALTH_CHECK_INTERVAL',
    is.duration(100, D),
    30 * S,
    'how often backends are probed',
    { defaultText: '30s', live: true },
  ),
  rolloutPercent: defineSetting(
    'dht.rollout_percent',
    'BZZZ_ROLLOUT_PERCENT',
    is.integer(0, 100),
    100,
    'share of the records that use the network',
    { live: true, shared: true },
  ),
  replication: defineSetting(
    'dht.replication',
    'BZZZ_REPLICATION',
    is.integer(1, 20),
    LIMITS.replication,
    'copies of a record, at most one for each member',
    { shared: true },
  ),
  republishInterval: defineSetting(
    'dht.republish_interval',
    'BZZZ_REPUBLISH_INTERVAL',
    is.duration(S, 7 * D),
    H,
    'how often records are published again',
    { defaultText: '1h' },
  ),

  syncBackend: defineSetting<Backend>(
    'sync.backend',
    'BZZZ_SYNC_BACKEND',
    is.backend,
    'hybrid',
    'who gets versions: local (this host), dht (a majority, or writes fail) or hybrid',
    { live: true, shared: true },
  ),
  keepVersions: defineSetting(
    'versions.keep',
    'BZZZ_KEEP_VERSIONS',
    optional(is.integer(1, 1_000_000)),
    undefined,
    'newest versions of each address whose content stays here; without it, all',
    { live: true },
  ),
  keepAge: defineSetting(
    'versions.keep_age',
    'BZZZ_KEEP_AGE',
    is.duration(S, 3_650 * D),
    90 * D,
    'younger content stays as well, while there is room',
    { defaultText: '90d', live: true },
  ),
  resolverBackend: defineSetting<Backend>(
    'resolver.backend',
    'BZZZ_RESOLVER_BACKEND',
    is.backend,
    'hybrid',
    "what is read: local (this host's disk), dht (what a majority has) or hybrid",
    { live: true },
  ),
  cacheEnabled: defineSetting(
    'resolver.cache_enabled',
    'BZZZ_CACHE_ENABLED',
    is.bool,
    true,
    'keep resolved records in memory',
    { live: true },
  ),
  cacheTtl: defineSetting(
    'resolver.cache_ttl',
    'BZZZ_CACHE_TTL',
    is.duration(1, 7 * D),
    5 * M,
    'longest life of a cached head; immutable records never expire',
    { defaultText: '5m', live: true },
  ),
  cacheMaxBytes: defineSetting(
    'resolver.cache_max_bytes',
    'BZZZ_CACHE_MAX_BYTES',
    is.size(16 * 1_073_741_824),
    64 * 1_048_576,
    'size of the cache',
    { defaultText: '64MiB', live: true },
  ),
  useDistributedResolver: defineSetting(
    'resolver.distributed',
    'BZZZ_USE_DISTRIBUTED_RESOLVER',
    is.bool,
    true,
    'older name: false is resolver backend local, true is hybrid',
    { live: true },
  ),
} as const;

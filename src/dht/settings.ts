/**
 * The settings `dht.*` and `storage.*`. The options of the backends and of the block store include
 * them.
 * @module
 */

import type { Backend } from '../base/backend-names.ts';
import { LIMITS } from '../base/limits.ts';
import { D, defaultsOf, defineSetting, H, optional, S, type ValuesOf } from '../base/setting.ts';
import * as is from '../base/setting-values.ts';
import { DEFAULT_CAPACITY } from './capacity.ts';

export const DHT_SETTINGS = {
  dhtBackend: defineSetting<Backend>(
    'dht.backend',
    'BZZZ_DHT_BACKEND',
    is.backend,
    'hybrid',
    'Record storage backend: local (embedded store), dht (network) or hybrid. auto is hybrid, unless dht.enabled or dht.fallback.enabled is set',
    { defaultWord: 'auto', live: true, shared: true },
  ),
  useRealDht: defineSetting(
    'dht.enabled',
    'BZZZ_USE_REAL_DHT',
    optional(is.bool),
    undefined,
    'Alias for dht.backend: false selects local, true selects dht (hybrid with fallback)',
    { live: true },
  ),
  fallbackOnError: defineSetting(
    'dht.fallback.enabled',
    'BZZZ_FALLBACK_ON_ERROR',
    optional(is.bool),
    undefined,
    'With true, files work without a quorum, and records fall back to the local store when the network fails (hybrid). With false, neither does (dht). With auto, files need a quorum, and records follow dht.backend',
    { defaultWord: 'auto', live: true },
  ),
  fallbackThresholdErrors: defineSetting(
    'dht.fallback.threshold_errors',
    'BZZZ_FALLBACK_THRESHOLD_ERRORS',
    is.integer(1, 1_000),
    3,
    'Number of consecutive failures before the hybrid backend falls back to the local store',
    { live: true },
  ),
  fallbackBackoff: defineSetting(
    'dht.fallback.backoff_ms',
    'BZZZ_FALLBACK_BACKOFF',
    is.duration(1, H),
    S,
    'Delay before retrying the network after a fallback',
    { defaultText: '1000ms', live: true },
  ),
  healthCheckInterval: defineSetting(
    'dht.health_check_interval',
    'BZZZ_HEALTH_CHECK_INTERVAL',
    is.duration(100, D),
    300 * S,
    'Interval between backend health checks; a check also runs when a host disconnects',
    { defaultText: '5m', live: true },
  ),
  rolloutPercent: defineSetting(
    'dht.rollout_percent',
    'BZZZ_ROLLOUT_PERCENT',
    is.integer(0, 100),
    100,
    'Percentage of records that use the network backend',
    { live: true, shared: true },
  ),
  replication: defineSetting(
    'dht.replication',
    'BZZZ_REPLICATION',
    is.integer(1, 20),
    LIMITS.replication,
    'Number of replicas of each record (at most one per host)',
    { shared: true },
  ),
  republishInterval: defineSetting(
    'dht.republish_interval',
    'BZZZ_REPUBLISH_INTERVAL',
    is.duration(S, 7 * D),
    H,
    'Interval at which hosts compare their replicas and send the missing ones',
    { defaultText: '1h' },
  ),
  dhtCapacity: defineSetting(
    'dht.capacity',
    'BZZZ_DHT_CAPACITY',
    is.size(2 ** 26, 2 ** 32),
    LIMITS.recordStoreBytes,
    'Size of the record store, beyond which the oldest signing results are evicted',
    { defaultText: '256MiB' },
  ),
  storageCapacity: defineSetting(
    'storage.capacity',
    'BZZZ_STORAGE_CAPACITY',
    is.size(2 ** 20, 2 ** 50),
    DEFAULT_CAPACITY,
    'Disk space for stored files on this host, from which all their quotas are derived',
    { defaultText: '32GiB', live: true },
  ),
} as const;

export type DhtSettings = ValuesOf<typeof DHT_SETTINGS>;
export const DHT_DEFAULTS = defaultsOf(DHT_SETTINGS);

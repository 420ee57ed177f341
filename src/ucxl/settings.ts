/**
 * The settings for replicating versions (`sync.*`), dropping old ones (`versions.*`) and
 * looking up addresses (`resolver.*`).
 * @module
 */
import type { Backend } from '../base/backend-names.ts';
import { LIMITS } from '../base/limits.ts';
import { D, defaultsOf, defineSetting, M, optional, S, type ValuesOf } from '../base/setting.ts';
import * as is from '../base/setting-values.ts';

export const UCXL_SETTINGS = {
  syncBackend: defineSetting<Backend>(
    'sync.backend',
    'BZZZ_SYNC_BACKEND',
    is.backend,
    'hybrid',
    'Version replication backend: local (this host only), dht (writes need a majority) or hybrid',
    { live: true, shared: true },
  ),
  keepVersions: defineSetting(
    'versions.keep',
    'BZZZ_KEEP_VERSIONS',
    optional(is.integer(1, LIMITS.keptVersions)),
    undefined,
    'Number of recent versions to keep per address, if every host sets it (all if unset)',
    { live: true, shared: true },
  ),
  keepAge: defineSetting(
    'versions.keep_age',
    'BZZZ_KEEP_AGE',
    is.duration(S, 3_650 * D),
    90 * D,
    'Also keep versions newer than this age, as long as there is enough space',
    { defaultText: '90d', live: true, shared: true },
  ),
  resolverBackend: defineSetting<Backend>(
    'resolver.backend',
    'BZZZ_RESOLVER_BACKEND',
    is.backend,
    'hybrid',
    "Read backend: local (this host's disk), dht (a majority of hosts) or hybrid. auto is hybrid, unless resolver.distributed is false",
    { defaultWord: 'auto', live: true },
  ),
  cacheEnabled: defineSetting(
    'resolver.cache_enabled',
    'BZZZ_CACHE_ENABLED',
    is.bool,
    true,
    'Cache resolved records in memory',
    { live: true },
  ),
  cacheTtl: defineSetting(
    'resolver.cache_ttl',
    'BZZZ_CACHE_TTL',
    is.duration(1, 7 * D),
    5 * M,
    "Maximum time to cache a record's latest version (immutable records never expire)",
    { defaultText: '5m', live: true },
  ),
  cacheMaxBytes: defineSetting(
    'resolver.cache_max_bytes',
    'BZZZ_CACHE_MAX_BYTES',
    is.size(0, 16 * 1_073_741_824),
    64 * 1_048_576,
    'Maximum size of the record cache',
    { defaultText: '64MiB', live: true },
  ),
  useDistributedResolver: defineSetting(
    'resolver.distributed',
    'BZZZ_USE_DISTRIBUTED_RESOLVER',
    is.bool,
    true,
    'On/off switch for resolver.backend: false selects local, true selects hybrid, and auto has no effect',
    { defaultWord: 'auto', live: true },
  ),
} as const;

export type UcxlSettings = ValuesOf<typeof UCXL_SETTINGS>;
export const UCXL_DEFAULTS = defaultsOf(UCXL_SETTINGS);

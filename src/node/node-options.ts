/**
 * Maps settings to the options of the node's components.
 * @module
 */
import { loadPeers } from '../../bootstrap/loader.ts';
import type { Logger } from '../base/ports.ts';
import type { Config, EffectiveConfig } from '../config/config.ts';
import type { PartyOptions } from '../mpc/runtime/ports.ts';
import type { NodeFiles } from '../storage/cluster.ts';
import type { RetentionRule } from '../ucxl/versions/retention.ts';
import { cacheOptions, hybridOptions, type LiveSettings } from './config-reload.ts';

interface OptionsDeps {
  readonly effective: EffectiveConfig;
  readonly version: string;
  readonly log: Logger;
}

/** The options of the record store, the resolver and version replication. */
export function recordsOptions(config: Config) {
  return {
    dht: { replication: config.replication, republishMs: config.republishInterval },
    hybrid: hybridOptions(config),
    choice: { backend: config.dhtBackend, percent: config.rolloutPercent },
    resolver: cacheOptions(config),
    resolverBackend: config.resolverBackend,
    syncBackend: config.syncBackend,
  };
}

/** The retention rule for the content of old versions. */
export const keepRule = ({ keepVersions, keepAge }: Config): RetentionRule => ({
  versions: keepVersions,
  ageMs: keepAge,
});

/** The party service's options. Live settings are getters, so that a reload takes effect. */
export const partyOptions = (
  live: LiveSettings,
  more: Partial<PartyOptions> & Pick<PartyOptions, 'boot'>,
): PartyOptions => ({
  get sessionTimeoutMs() {
    return live.current.sessionTimeout;
  },
  get signPolicy() {
    return live.current.signPolicy;
  },
  get keyRefreshMs() {
    return live.current.keyRefresh;
  },
  get keyMaxAgeMs() {
    return live.current.keyMaxAge;
  },
  ...more,
});

/**
 * The network's options, including bootstrap peers.
 * @throws BAD_CONFIG for a bad peer list.
 */
export async function networkOptions({ key, invitation }: NodeFiles, deps: OptionsDeps) {
  const { effective, version, log } = deps;
  const { config } = effective;
  const { peers: entrances, services } = await loadPeers(
    { nodes: config.bootstrapNodes, file: config.bootstrapFile },
    { log: log.child({ component: 'bootstrap' }) },
  );
  return {
    key,
    version,
    invitation,
    bootstrapPeers: entrances,
    srvNames: services,
    listen: config.listen,
    announce: config.announceAddrs,
    maxConnections: config.maxConnections,
    mdns: config.mdnsEnabled,
    discoveryRefreshMs: config.discoveryRefresh,
    discoveryBackend: config.discoveryBackend,
    announceIntervalMs: config.announceInterval,
  };
}

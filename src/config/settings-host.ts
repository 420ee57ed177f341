/**
 * Definitions of the host's own settings: files, sockets, addresses, logging and peer discovery.
 * Pure.
 * @module
 */
import type { Backend } from '../base/backend-names.ts';
import { LIMITS } from '../base/limits.ts';
import type { LogOptions } from '../system/log/log.ts';
import { defineSetting, H, optional, S } from './setting.ts';
import * as is from './values.ts';

/** The `bzzz doctor` findings that an operator may choose to ignore. */
const IGNORABLE_WARNINGS = ['key-needs-all', 'no-backup', 'backup'] as const;
export type IgnorableWarning = (typeof IGNORABLE_WARNINGS)[number];

/** Turns the system's host name into a valid node name. */
const plainHostName = (text: string): string =>
  text
    .replaceAll(/[^A-Za-z0-9._-]/g, '-')
    .replace(/^[^A-Za-z0-9]+/, '')
    .slice(0, 63) || 'node';

export const HOST = {
  dataDir: defineSetting(
    'node.data_dir',
    'BZZZ_DATA_DIR',
    is.path,
    (context) => context.dataDir,
    'directory of identity, roster, shares and database, mode 0700',
    { defaultText: '$XDG_DATA_HOME/bzzz (~/.local/share/bzzz)' },
  ),
  configFile: defineSetting(
    'node.config',
    'BZZZ_CONFIG',
    is.path,
    (context) => `${context.dataDir}/config.yaml`,
    'the configuration file',
    { defaultText: '<data dir>/config.yaml' },
  ),
  controlSocket: defineSetting(
    'control.socket',
    'BZZZ_CONTROL_SOCKET',
    is.path,
    (context) => `${context.dataDir}/control.sock`,
    'the control socket, at most 107 bytes long',
    { flag: '--socket', defaultText: '<data dir>/control.sock' },
  ),
  groupSocket: defineSetting(
    'control.group_socket',
    'BZZZ_GROUP_SOCKET',
    is.pathOrOff,
    'off',
    "a second control socket, for members of the daemon's group",
  ),
  agentEnabled: defineSetting(
    'agent.enabled',
    'BZZZ_AGENT_ENABLED',
    is.bool,
    true,
    'serve ssh and git on agent.sock, beside each control socket',
  ),
  nodeName: defineSetting(
    'node.name',
    'BZZZ_NODE_NAME',
    is.hostName,
    (context) => plainHostName(context.hostName),
    'what people call this node',
    { defaultText: 'host name' },
  ),
  cluster: defineSetting(
    'node.cluster',
    'BZZZ_CLUSTER',
    optional(is.name),
    undefined,
    'name of the cluster; must agree with the roster',
  ),
  invitationFile: defineSetting(
    'node.invitation_file',
    'BZZZ_INVITATION_FILE',
    optional(is.path),
    undefined,
    'file with an invitation that `daemon --wait` joins with, as soon as it is there',
  ),
  httpListen: defineSetting(
    'http.listen',
    'BZZZ_HTTP_LISTEN',
    is.httpListen,
    'off',
    'where programs reach the control API with a token; TLS off loopback',
    { flag: '--http' },
  ),
  httpNames: defineSetting(
    'http.names',
    'BZZZ_HTTP_NAMES',
    is.listOf(is.hostName, 16),
    [],
    'further names of this host, for programs and browsers',
  ),
  httpCertificate: defineSetting(
    'http.cert',
    'BZZZ_HTTP_CERT',
    optional(is.path),
    undefined,
    'certificate in PEM for http.listen, in place of the one that this host makes',
  ),
  httpKey: defineSetting(
    'http.key',
    'BZZZ_HTTP_KEY',
    optional(is.path),
    undefined,
    'private key of that certificate, in PEM',
    { secret: true },
  ),
  keyPassphraseFile: defineSetting(
    'keys.passphrase_file',
    'BZZZ_KEY_PASSPHRASE_FILE',
    optional(is.path),
    undefined,
    'file with the passphrase that the shares are encrypted under',
    { secret: true },
  ),
  listen: defineSetting(
    'node.listen',
    'BZZZ_LISTEN',
    is.listOf(is.listenAddress, 16),
    ['/ip4/0.0.0.0/tcp/4750', '/ip6/::/tcp/4750'],
    'addresses to listen on',
  ),
  announceAddrs: defineSetting(
    'node.announce_addrs',
    'BZZZ_ANNOUNCE_ADDRS',
    is.listOf(is.announceAddress, LIMITS.addressesPerPeer),
    [],
    'addresses to announce in place of the ones listened on',
  ),
  logLevel: defineSetting<LogOptions['level']>(
    'log.level',
    'BZZZ_LOG_LEVEL',
    is.oneOf(['error', 'warn', 'info', 'debug', 'silent'], { warning: 'warn' }),
    'info',
    'least level that is logged',
    { live: true },
  ),
  logFormat: defineSetting<LogOptions['format']>(
    'log.format',
    'BZZZ_LOG_FORMAT',
    is.oneOf(['json', 'pretty']),
    (context) => (context.terminal ? 'pretty' : 'json'),
    'form of the log on stderr',
    { defaultText: 'json (pretty on a terminal)' },
  ),
  ignoreWarnings: defineSetting(
    'node.ignore_warnings',
    'BZZZ_IGNORE_WARNINGS',
    is.listOf(is.oneOf(IGNORABLE_WARNINGS), 16),
    [],
    `accepted risks that status and doctor do not report: ${IGNORABLE_WARNINGS.join(', ')}`,
    { live: true },
  ),
  maxConnections: defineSetting(
    'node.max_connections',
    'BZZZ_MAX_CONNECTIONS',
    is.integer(1, 10_000),
    300,
    'most connections with members at once',
  ),
  auditReads: defineSetting(
    'audit.reads',
    'BZZZ_AUDIT_READS',
    is.bool,
    false,
    'also record reads of content in the audit log',
    { live: true },
  ),
  metricsEnabled: defineSetting(
    'metrics.enabled',
    'BZZZ_METRICS_ENABLED',
    is.bool,
    true,
    'answer with metrics when asked for them',
    { live: true },
  ),

  forbidMock: defineSetting(
    'node.forbid_mock',
    'BZZZ_FORBID_MOCK',
    is.bool,
    false,
    'refuse settings that select the local (mock) backend for a component',
  ),
  mdnsEnabled: defineSetting(
    'discovery.mdns_enabled',
    'BZZZ_MDNS_ENABLED',
    is.bool,
    true,
    'find peers by multicast DNS',
  ),
  bootstrapNodes: defineSetting(
    'dht.bootstrap_nodes',
    'BZZZ_DHT_BOOTSTRAP_NODES',
    is.listOf(is.bootstrapAddress, 64),
    [],
    'peers to begin with: multiaddrs, host:port, or srv:NAME',
  ),
  bootstrapFile: defineSetting(
    'discovery.bootstrap_file',
    'BZZZ_BOOTSTRAP_FILE',
    optional(is.path),
    undefined,
    'file with a list of peers to begin with',
  ),
  discoveryRefresh: defineSetting(
    'discovery.refresh',
    'BZZZ_DISCOVERY_REFRESH',
    is.duration(S, H),
    30 * S,
    'how often all sources of peers are swept',
    { defaultText: '30s' },
  ),
  announceInterval: defineSetting(
    'discovery.announce_interval',
    'BZZZ_ANNOUNCE_INTERVAL',
    // Each host periodically announces itself to its peers. The next announcement must arrive
    // before the previous one expires.
    is.duration(100, LIMITS.announceAgeMs - S),
    10 * S,
    'how often this node announces itself',
    { defaultText: '10s', live: true },
  ),

  discoveryBackend: defineSetting<Backend>(
    'discovery.backend',
    'BZZZ_DISCOVERY_BACKEND',
    is.backend,
    'hybrid',
    'how peers are found: local (bootstrap list and known addresses), dht or hybrid',
    { live: true },
  ),
} as const;

/**
 * Definitions of the host's own settings: files, sockets, addresses, logging and peer discovery.
 * Pure.
 * @module
 */
import type { Backend } from '../base/backend-names.ts';
import { LIMITS } from '../base/limits.ts';
import { defineSetting, H, optional, S } from '../base/setting.ts';
import { NOTE_IDS, WARNING_IDS, WARNINGS } from '../base/warning-ids.ts';
import type { LogOptions } from '../system/log/log.ts';
import * as is from './values.ts';

const NOTIFY_FORMATS = ['auto', 'json', 'discord', 'teams', 'google-chat', 'text'] as const;
export type NotifyFormat = (typeof NOTIFY_FORMATS)[number];

const IGNORABLE_WARNINGS = WARNING_IDS.filter((id) => WARNINGS[id].ignorable);
const IGNORABLE_ID = is.oneOf([...IGNORABLE_WARNINGS, ...NOTE_IDS]);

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
    'Directory for the identity, roster, key shares and database (mode 0700)',
    { defaultText: '$XDG_DATA_HOME/bzzz (~/.local/share/bzzz)', selectsHost: true },
  ),
  configFile: defineSetting(
    'node.config',
    'BZZZ_CONFIG',
    is.path,
    (context) => `${context.dataDir}/config.yaml`,
    'Path to the configuration file',
    { defaultText: '<data dir>/config.yaml', selectsHost: true },
  ),
  controlSocket: defineSetting(
    'control.socket',
    'BZZZ_CONTROL_SOCKET',
    is.path,
    (context) => `${context.dataDir}/control.sock`,
    'Path to the control socket (at most 107 bytes)',
    { flag: '--socket', defaultText: '<data dir>/control.sock', selectsHost: true },
  ),
  groupSocket: defineSetting(
    'control.group_socket',
    'BZZZ_GROUP_SOCKET',
    is.pathOrOff,
    'off',
    "Path to a second control socket for users in the daemon's Unix group, or off. With auto, a daemon has none, and commands try that of the system service",
    { defaultWord: 'auto' },
  ),
  agentEnabled: defineSetting(
    'agent.enabled',
    'BZZZ_AGENT_ENABLED',
    is.bool,
    true,
    'Provide an ssh-agent socket (agent.sock) next to each control socket',
  ),
  nodeName: defineSetting(
    'node.name',
    'BZZZ_NODE_NAME',
    is.hostName,
    (context) => plainHostName(context.hostName),
    'Display name of this host. (auto) is its name in the roster, or else the host name',
    { defaultWord: '(auto)' },
  ),
  cluster: defineSetting(
    'node.cluster',
    'BZZZ_CLUSTER',
    optional(is.name),
    undefined,
    'Cluster name, which must match the roster',
  ),
  invitationFile: defineSetting(
    'node.invitation_file',
    'BZZZ_INVITATION_FILE',
    optional(is.path),
    undefined,
    'Invitation file that `daemon --wait` waits for and uses to join a cluster',
  ),
  httpListen: defineSetting(
    'http.listen',
    'BZZZ_HTTP_LISTEN',
    is.httpListen,
    'auto',
    'Listen address for the HTTP API (requires a token, and uses TLS except on loopback), or off. With auto, a host with users, an SSH CA or a CA with a URL serves it on the peer port',
    { defaultWord: 'auto', flag: '--http' },
  ),
  httpNames: defineSetting(
    'http.names',
    'BZZZ_HTTP_NAMES',
    is.listOf(is.hostName, 16),
    [],
    'Additional host names that API clients and browsers use to reach this host. The generated ' +
      "certificate omits any name that is not a valid DNS name, even the machine's own",
  ),
  httpCertificate: defineSetting(
    'http.cert',
    'BZZZ_HTTP_CERT',
    optional(is.path),
    undefined,
    'PEM certificate for http.listen, used instead of the self-signed certificate',
  ),
  httpKey: defineSetting(
    'http.key',
    'BZZZ_HTTP_KEY',
    optional(is.path),
    undefined,
    'PEM private key for http.cert',
    { secret: true },
  ),
  keyPassphraseFile: defineSetting(
    'keys.passphrase_file',
    'BZZZ_KEY_PASSPHRASE_FILE',
    optional(is.path),
    undefined,
    'File with the passphrase that encrypts the key shares and, optionally, the identity key',
    { defaultWord: 'off', secret: true },
  ),
  keyNewPassphraseFile: defineSetting(
    'keys.new_passphrase_file',
    'BZZZ_KEY_NEW_PASSPHRASE_FILE',
    optional(is.path),
    undefined,
    'File with a passphrase that replaces the current one at startup, and also encrypts the identity key',
    { secret: true },
  ),
  listen: defineSetting(
    'node.listen',
    'BZZZ_LISTEN',
    is.listOf(is.listenAddress, 16),
    ['/ip4/0.0.0.0/tcp/4750', '/ip6/::/tcp/4750'],
    'Addresses to listen on for connections from other hosts',
  ),
  announceAddrs: defineSetting(
    'node.announce_addrs',
    'BZZZ_ANNOUNCE_ADDRS',
    is.listOf(is.announceAddress, LIMITS.addressesPerPeer),
    [],
    'Addresses to advertise instead of the listen addresses. Links, invitations and join tokens ' +
      'list them in the same order',
  ),
  logLevel: defineSetting<LogOptions['level']>(
    'log.level',
    'BZZZ_LOG_LEVEL',
    is.oneOf(['error', 'warn', 'info', 'debug', 'silent'], { warning: 'warn' }),
    'info',
    'Minimum level of messages to log',
    { live: true },
  ),
  logFormat: defineSetting<LogOptions['format']>(
    'log.format',
    'BZZZ_LOG_FORMAT',
    is.oneOf(['json', 'pretty']),
    (context) => (context.terminal ? 'pretty' : 'json'),
    'Format of the log output on stderr: json, pretty, or auto for pretty only on a terminal',
    { defaultWord: 'auto' },
  ),
  ignoreWarnings: defineSetting(
    'node.ignore_warnings',
    'BZZZ_IGNORE_WARNINGS',
    is.listOf(
      { ...IGNORABLE_ID, expects: `an ID that can be ignored, ${IGNORABLE_ID.expects}` },
      64,
    ),
    [],
    `Warnings to suppress in status, doctor, the web UI and notifications: ${IGNORABLE_WARNINGS.join(', ')}, or the ID of any note`,
    { live: true },
  ),
  maxConnections: defineSetting(
    'node.max_connections',
    'BZZZ_MAX_CONNECTIONS',
    is.integer(1, 10_000),
    300,
    'Maximum number of connections to other hosts',
  ),
  auditReads: defineSetting(
    'audit.reads',
    'BZZZ_AUDIT_READS',
    is.bool,
    false,
    'Add an audit log entry whenever a client reads content',
    { live: true },
  ),
  auditCapacity: defineSetting(
    'audit.capacity',
    'BZZZ_AUDIT_CAPACITY',
    is.size(2 ** 20, 2 ** 40),
    LIMITS.auditLogBytes,
    'Size of the hash chain of the audit log; the whole log can take three times as much',
    { defaultText: '256MiB', live: true },
  ),
  notifyUrl: defineSetting(
    'notify.url',
    'BZZZ_NOTIFY_URL',
    optional(is.webhookUrl),
    undefined,
    'Webhook that receives notifications about pending approvals, outages and keys at risk',
    { live: true },
  ),
  notifyFormat: defineSetting<NotifyFormat>(
    'notify.format',
    'BZZZ_NOTIFY_FORMAT',
    is.oneOf(NOTIFY_FORMATS, { slack: 'json', ntfy: 'text' }),
    'auto',
    'Body of a notification: json, discord, teams, google-chat, text, or auto to choose by the URL',
    { live: true },
  ),
  notifyProxy: defineSetting(
    'notify.proxy',
    'BZZZ_NOTIFY_PROXY',
    optional(is.webhookUrl),
    undefined,
    'HTTP proxy through which notifications are sent',
    { live: true },
  ),
  notifyDelay: defineSetting(
    'notify.delay',
    'BZZZ_NOTIFY_DELAY',
    is.duration(S, H),
    30 * S,
    'How long an outage or a recovery must last before a notification is sent',
    { defaultText: '30s', live: true },
  ),
  snapshotDir: defineSetting(
    'snapshot.dir',
    'BZZZ_SNAPSHOT_DIR',
    is.autoOrOff(is.path),
    'auto',
    'Directory in which this host saves a snapshot of the cluster daily and after key changes, ' +
      'off, or auto for snapshots/ in the data directory if the host has a recovery ' +
      'list and otherwise off. Between two snapshots, the host waits at least 50 seconds for ' +
      'every 1,000 keys. Within an hour, it retries a failed snapshot, and replaces one that is ' +
      'gone or truncated. The files are named CLUSTER-TIME-ID.snap, with the time in UTC. The ' +
      'host notices an unmounted disk within a minute, or within an hour with an automounter ' +
      'or in a container',
    { live: true },
  ),
  snapshotKeep: defineSetting(
    'snapshot.keep',
    'BZZZ_SNAPSHOT_KEEP',
    is.integer(1, 1_000),
    14,
    'Number of complete automatic snapshots to keep, preferring the last of each day. Old ones ' +
      'are deleted only after a complete one is saved. Until then, the first and last ' +
      'incomplete ones also stay. A host deletes only its own snapshots',
    { live: true },
  ),
  acme: defineSetting(
    'acme.enabled',
    'BZZZ_ACME',
    is.bool,
    true,
    'Validate ACME challenges for the managed CAs whose keys this host holds',
    { live: true },
  ),
  acmeDnsServers: defineSetting(
    'acme.dns_servers',
    'BZZZ_ACME_DNS_SERVERS',
    is.listOf(is.dnsServer, 8),
    [],
    'DNS servers for ACME validation, each as IP or IP:port, instead of those in /etc/resolv.conf',
    { live: true },
  ),
  acmeAllowedAddresses: defineSetting(
    'acme.allowed_addresses',
    'BZZZ_ACME_ALLOWED_ADDRESSES',
    is.listOf(is.subnet, 64),
    [],
    'Addresses or subnets that ACME validation may connect to although they are reserved, such as loopback',
    { live: true },
  ),
  metricsEnabled: defineSetting(
    'metrics.enabled',
    'BZZZ_METRICS_ENABLED',
    is.bool,
    true,
    'Enable the metrics endpoints',
    { live: true },
  ),

  forbidMock: defineSetting(
    'node.forbid_mock',
    'BZZZ_FORBID_MOCK',
    is.bool,
    false,
    'Reject settings that select the local (mock) backend for a component',
  ),
  mdnsEnabled: defineSetting(
    'discovery.mdns_enabled',
    'BZZZ_MDNS_ENABLED',
    is.bool,
    true,
    'Discover hosts on the local network with multicast DNS',
  ),
  bootstrapNodes: defineSetting(
    'dht.bootstrap_nodes',
    'BZZZ_DHT_BOOTSTRAP_NODES',
    is.listOf(is.bootstrapAddress, 64),
    [],
    'Bootstrap hosts, each given as a multiaddr, host:port or srv:NAME',
  ),
  bootstrapFile: defineSetting(
    'discovery.bootstrap_file',
    'BZZZ_BOOTSTRAP_FILE',
    optional(is.path),
    undefined,
    'File with a list of bootstrap hosts',
  ),
  discoveryRefresh: defineSetting(
    'discovery.refresh',
    'BZZZ_DISCOVERY_REFRESH',
    is.duration(S, H),
    30 * S,
    'Interval between host discovery runs',
    { defaultText: '30s' },
  ),
  announceInterval: defineSetting(
    'discovery.announce_interval',
    'BZZZ_ANNOUNCE_INTERVAL',
    is.duration(100, 120 * S),
    120 * S,
    'Interval at which this host announces itself to the cluster if nothing has changed (at most 2m)',
    { defaultText: '2m', live: true },
  ),

  discoveryBackend: defineSetting<Backend>(
    'discovery.backend',
    'BZZZ_DISCOVERY_BACKEND',
    is.backend,
    'hybrid',
    'Discovery backend: local (bootstrap list and known addresses), dht or hybrid',
    { live: true },
  ),
} as const;

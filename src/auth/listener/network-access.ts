/**
 * Assembles the parts that serve API clients over the network: host names, TLS identity, connection
 * rate limit and listener. The listener may share the port of the libp2p node.
 * @module
 */
import { BzzzError } from '../../base/errors.ts';
import type { Clock, Logger } from '../../base/ports.ts';
import type { Warning } from '../../base/warning.ts';
import type { Config } from '../../config/config.ts';
import { parseHttpListen, sharesPort } from '../../config/http-listen.ts';
import type { KeySource } from '../../mpc/keys/keyfile.ts';
import type { NetworkCallers } from './callers.ts';
import { ConnectionRateLimiter, type ConnectionRateLimits } from './connection-rate.ts';
import { HostNames } from './host-names.ts';
import { TlsIdentityWatcher } from './identity-watcher.ts';
import { HttpListener } from './listener.ts';
import type { TlsIdentity } from './tls-identity.ts';

export interface NetworkAccess extends NetworkCallers {
  readonly listener: HttpListener;
  readonly identity: () => TlsIdentity;
  readonly reloadOwnKey: TlsIdentityWatcher['reloadOwnKey'];
  /** Warnings for `bzzz status`. */
  readonly warnings: () => readonly Warning[];
  /** Takes over API connections from the libp2p port. Undefined unless the port is shared. */
  readonly acceptShared: HttpListener['acceptShared'] | undefined;
}

export interface NetworkAccessDeps
  extends Pick<NetworkCallers, 'check' | 'hostsDigest' | 'caSites'> {
  readonly clock: Clock;
  readonly log: Logger;
  /** Needed if the host's keys are encrypted. */
  readonly source?: KeySource;
  readonly limits?: ConnectionRateLimits;
  readonly setupMs?: number | undefined;
  /** Returns the IP addresses at which members have seen this host. */
  readonly reached?: () => ReadonlySet<string> | undefined;
  /** Returns libp2p's multiaddrs. If it is given, the API is served there, whatever the setting. */
  readonly peerAddresses?: (() => readonly string[]) | undefined;
}

/** Accepts every connection that libp2p hands over. */
const PEER_PORTS = { host: '', port: 0, isPlain: false };

const tcpAddresses = (multiaddrs: readonly string[]) =>
  multiaddrs.flatMap((text) => {
    const [, host, port] =
      /^\/(?:ip[46]|dns[46]?)\/([^/]+)\/tcp\/(\d+)(?:\/p2p\/\w+)?$/.exec(text) ?? [];
    if (host === undefined) return [];
    return { host, endpoint: `${host.includes(':') ? `[${host}]` : host}:${port}` };
  });

/**
 * Returns undefined if `BZZZ_HTTP_LISTEN` is off.
 * @throws the errors of `loadTlsIdentity`.
 */
export async function openNetworkAccess(
  config: Pick<
    Config,
    'dataDir' | 'httpListen' | 'httpNames' | 'httpCertificate' | 'httpKey' | 'listen'
  >,
  deps: NetworkAccessDeps,
): Promise<NetworkAccess | undefined> {
  const { clock, log, check, hostsDigest, caSites, source, limits, setupMs, peerAddresses } = deps;
  const listenAddress = peerAddresses ? PEER_PORTS : parseHttpListen(config.httpListen);
  if (listenAddress === undefined) return undefined;
  const watch = await TlsIdentityWatcher.open(
    {
      dataDir: config.dataDir,
      source,
      certificate: config.httpCertificate,
      key: config.httpKey,
    },
    { clock, log },
  );
  const identity = (): TlsIdentity => watch.current;
  const shared = () => tcpAddresses(peerAddresses?.() ?? []);
  const endpoints = peerAddresses && (() => shared().map(({ endpoint }) => endpoint));
  const names = new HostNames(
    () => [...config.httpNames, ...(identity().names ?? []), ...shared().map(({ host }) => host)],
    () => clock.now(),
    deps.reached,
  );
  const rateLimiter = new ConnectionRateLimiter(limits);
  const isShared = peerAddresses !== undefined || sharesPort(listenAddress, config.listen);
  const listener = new HttpListener(
    { listen: listenAddress, isShared, endpoints, setupMs },
    { identity, names, caSites, rateLimiter, clock, log },
  );
  return {
    names,
    rateLimiter,
    listener,
    check,
    hostsDigest,
    caSites,
    identity,
    reloadOwnKey: (current) => watch.reloadOwnKey(current),
    acceptShared: isShared ? listener.acceptShared.bind(listener) : undefined,
    warnings: () => [...listener.warnings, ...watch.warnings],
  };
}

/**
 * What a client needs to reach and authenticate this host. `pin` is the hash of its TLS public key.
 */
export interface AccessPoint {
  readonly pin: string;
  /** The CA certificate, in PEM. */
  readonly authority: string;
  /** `host:port` addresses. There is at least one. */
  readonly endpoints: readonly string[];
}

/** @throws CONFLICT if the HTTP listener is off, has failed, or has no address yet. */
export function accessPointOf(access: NetworkAccess | undefined): AccessPoint {
  if (access === undefined) {
    throw notListening('the HTTP listener is off (BZZZ_HTTP_LISTEN), so tokens cannot be used', {
      hint: 'set http.listen to :8750 in the configuration file, then restart the daemon',
    });
  }
  const { failure, endpoints } = access.listener;
  if (failure !== undefined) {
    throw notListening(failure, {
      hint: 'the daemon retries automatically; run `bzzz status` for details',
    });
  }
  if (endpoints.length === 0) {
    throw notListening('this host has no network address yet', {
      hint: 'check the network interfaces with `ip addr`',
    });
  }
  const { pin, authority } = access.identity();
  return { pin, authority, endpoints };
}

const notListening = (why: string, { hint }: { readonly hint: string }): BzzzError =>
  new BzzzError('CONFLICT', 'this host is not listening for API clients', { why, hint });

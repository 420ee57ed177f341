/**
 * All value types for settings. This file adds network addresses, which need `node:net`, to the
 * types in `src/base`. Pure.
 * @module
 */
import { isIP, isIPv4, isIPv6 } from 'node:net';
import { stringType, text, type ValueType } from '../base/setting-values.ts';
import { hostAndPort, isPort } from './host-and-port.ts';
import { parseHttpListen } from './http-listen.ts';

export * from '../base/setting-values.ts';

const isHost = (s: string): boolean =>
  isIP(s) !== 0 || (s.length <= 253 && /^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$/i.test(s));

const isPeerId = (s: string): boolean => /^[1-9A-HJ-NP-Za-km-z]{46,64}$/.test(s);

function isAddress(protocol: string | undefined, value: string): boolean {
  if (protocol === 'ip4') return isIPv4(value);
  if (protocol === 'ip6') return isIPv6(value);
  return /^dns(4|6)?$/.test(protocol ?? '') && isHost(value) && isIP(value) === 0;
}

/**
 * Matches `/ip4/H/tcp/P` and `/ip6/H/tcp/P`, and optionally `/dns` hosts and a `/p2p/ID` suffix.
 */
function isTcpMultiaddr(
  s: string,
  allow: { dns: boolean; peer: boolean; minPort: number },
): boolean {
  const [empty, protocol, host = '', tcp, port, p2p, id, ...rest] = s.split('/');
  if (empty !== '' || tcp !== 'tcp' || !isPort(port, allow.minPort) || rest.length > 0)
    return false;
  if (!isAddress(protocol, host) || (!allow.dns && protocol?.startsWith('dns'))) return false;
  return p2p === undefined || (allow.peer && p2p === 'p2p' && isPeerId(id ?? ''));
}

/** A value type that accepts a multiaddr, or `host:port`, which it converts to multiaddrs. */
const multiaddrType = (
  expects: string,
  accept: (multiaddr: string) => boolean,
  hosts: (host: string) => readonly string[],
): ValueType<readonly string[]> => ({
  expects,
  parse(raw) {
    const s = text(raw) ?? '';
    const parsed = hostAndPort(s);
    const addrs =
      parsed === undefined ? [s] : hosts(parsed.host).map((host) => `${host}/tcp/${parsed.port}`);
    return addrs.length > 0 && addrs.every(accept) ? addrs : undefined;
  },
});

const ipPrefixes = (host: string): readonly string[] =>
  isIPv4(host) ? [`/ip4/${host}`] : isIPv6(host) ? [`/ip6/${host}`] : [];

/** The multiaddr hosts to listen on for an empty host, `*` and `localhost`. */
const LISTEN_HOSTS: ReadonlyMap<string, readonly string[]> = new Map([
  ['', ['/ip4/0.0.0.0', '/ip6/::']],
  ['*', ['/ip4/0.0.0.0', '/ip6/::']],
  ['localhost', ['/ip4/127.0.0.1']],
]);

/** A local address to listen on. Port 0 lets the system choose. */
export const listenAddress = multiaddrType(
  'IP:port, :port, or a multiaddr such as /ip4/0.0.0.0/tcp/4750',
  (s) => isTcpMultiaddr(s, { dns: false, peer: false, minPort: 0 }),
  (host) => LISTEN_HOSTS.get(host) ?? ipPrefixes(host),
);

/** An address at which others can reach this host. */
export const announceAddress = multiaddrType(
  'host:port, or a multiaddr such as /ip4/192.168.1.7/tcp/4750 or /dns4/host.lan/tcp/4750',
  (s) => isTcpMultiaddr(s, { dns: true, peer: true, minPort: 1 }),
  (host) => (isIP(host) === 0 ? [`/dns/${host}`] : ipPrefixes(host)),
);

/**
 * A bootstrap peer: a multiaddr with or without a peer id, `host:port`, or `srv:NAME` for the peers
 * in that name's DNS SRV records.
 */
export const bootstrapAddress: ValueType<string> = stringType(
  'a multiaddr such as /ip4/192.168.1.7/tcp/4750/p2p/12D3KooW..., host:port or srv:NAME',
  (s) =>
    isTcpMultiaddr(s, { dns: true, peer: true, minPort: 1 }) ||
    isHostPort(s) ||
    (s.startsWith('srv:') && isHost(s.slice(4))),
);

function isHostPort(s: string): boolean {
  const { host, port } = hostAndPort(s) ?? {};
  return host !== undefined && isPort(port) && isHost(host);
}

/** `off`, or a local address in the syntax of {@link parseHttpListen}. */
export const httpListen: ValueType<string> = {
  expects: '"off" or a local address and port, such as 127.0.0.1:8750 or :8750',
  parse(raw) {
    if (raw === false || raw === 'off') return 'off';
    const s = text(raw) ?? '';
    const { host } = parseHttpListen(s) ?? {};
    const isOwn = host !== undefined && (host === '' || host === 'localhost' || isIP(host) !== 0);
    return isOwn ? s : undefined;
  },
};

const isUnscopedIp = (s: string): boolean => isIP(s) !== 0 && !s.includes('%');

export const dnsServer: ValueType<string> = stringType(
  'an IP address with an optional port, such as 192.168.1.1 or [fd00::1]:5353',
  (s) => {
    const { host = s, port = '53' } = hostAndPort(s) ?? {};
    return isUnscopedIp(host) && isPort(port);
  },
);

export const subnet: ValueType<string> = stringType(
  'an IP address or a subnet, such as ::1 or 127.0.0.0/8',
  (s) => {
    const [, address = '', bits = 0] = /^([^/]+)(?:\/(\d+))?$/.exec(s) ?? [];
    return isUnscopedIp(address) && Number(bits) <= (isIPv4(address) ? 32 : 128);
  },
);

/** A daemon address for the client library: a socket path, `unix:PATH` or an http(s) URL. */
export const endpoint: ValueType<string> = stringType(
  'a socket path, unix:PATH, or an http or https URL',
  (s) => /^(unix:)?\/[^\0]+$/.test(s) || (/^https?:\/\/[^\s@]+$/.test(s) && URL.canParse(s)),
);

/** The URL of a webhook. Chat services put the access token in its path. */
export const webhookUrl: ValueType<string> = {
  ...stringType('an http or https URL', (s) => /^https?:\/\/\S+$/i.test(s) && URL.canParse(s)),
  isSecret: true,
};

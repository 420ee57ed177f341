/**
 * Parses `BZZZ_HTTP_LISTEN`, the TCP address of the control API. Pure.
 *
 * | Value | The API listens |
 * | --- | --- |
 * | `auto` | on the peer port, once the host has users or a CA |
 * | `off` | on no TCP port |
 * | `127.0.0.1:8750` | on loopback only |
 * | `192.168.1.7:8750`, `:8750` | on the network, with TLS |
 * | `http://192.168.1.7:8750` | on the network, with or without TLS |
 * @module
 */
import { isIPv4 } from 'node:net';
import { hostAndPort } from './host-and-port.ts';

export interface HttpListenAddress {
  /** Empty means all interfaces. */
  readonly host: string;
  readonly port: number;
  /** Whether remote clients may connect without TLS. */
  readonly isPlain: boolean;
}

const SYNTAX = /^(http:\/\/)?(.*?)\/?$/i;
/** Host names that mean "all interfaces". */
const WILDCARD_HOSTS: readonly string[] = ['*', '0.0.0.0', '::'];

/** Returns undefined if the value is not an address, for example `off`. */
export function parseHttpListen(value: string): HttpListenAddress | undefined {
  const [, plain, address = ''] = SYNTAX.exec(value) ?? [];
  const found = hostAndPort(address);
  if (found === undefined) return undefined;
  const { host, port } = found;
  return {
    host: WILDCARD_HOSTS.includes(host) ? '' : host,
    port: Number(port),
    isPlain: plain !== undefined,
  };
}

/** Whether a socket address is a loopback address. Accepts IPv4-mapped IPv6 addresses. */
export const isLoopback = (address: string): boolean => {
  const ip4 = address.replace(/^::ffff:/i, '');
  return address === '::1' || address === 'localhost' || (isIPv4(ip4) && ip4.startsWith('127.'));
};

/**
 * Whether the API can share a libp2p port: one of the multiaddrs in `listen` has the API's port,
 * and either the same IP address or a wildcard that includes it.
 */
export const sharesPort = ({ host, port }: HttpListenAddress, listen: readonly string[]): boolean =>
  port !== 0 &&
  listen.some((address) => {
    const [, , peers = '', , peerPort] = address.split('/');
    return Number(peerPort) === port && covers(peers, host);
  });

function covers(listenHost: string, host: string): boolean {
  if (host === '' || host === listenHost) return true;
  if (host === 'localhost') return listenHost === '0.0.0.0' || isLoopback(listenHost);
  return listenHost === (isIPv4(host) ? '0.0.0.0' : '::');
}

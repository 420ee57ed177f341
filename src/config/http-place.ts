/**
 * Where the control API listens on the network, as `BZZZ_HTTP_LISTEN` says. Pure.
 *
 * | value | means |
 * | --- | --- |
 * | `off` | nowhere |
 * | `127.0.0.1:8750` | on this host |
 * | `192.168.1.7:8750`, `:8750` | on the network, with TLS |
 * | `http://192.168.1.7:8750` | the same, and also without TLS |
 * @module
 */
import { isIPv4 } from 'node:net';
import { hostAndPort } from './host-and-port.ts';

export interface HttpPlace {
  /** Empty for all addresses of the host. */
  readonly host: string;
  readonly port: number;
  /** Whether clients on the network may do without TLS. */
  readonly isPlain: boolean;
}

const FORM = /^(http:\/\/)?(.*?)\/?$/i;
/** Names for all addresses. */
const ALL: readonly string[] = ['*', '0.0.0.0', '::'];

/** Undefined for what is no place. */
export function readPlace(value: string): HttpPlace | undefined {
  const [, plain, place = ''] = FORM.exec(value) ?? [];
  const found = hostAndPort(place);
  if (found === undefined) return undefined;
  const { host, port } = found;
  return { host: ALL.includes(host) ? '' : host, port: Number(port), isPlain: plain !== undefined };
}

/** Of an address as sockets name it. */
export const isLoopback = (address: string): boolean => {
  const ip4 = address.replace(/^::ffff:/i, '');
  return address === '::1' || address === 'localhost' || (isIPv4(ip4) && ip4.startsWith('127.'));
};

/** Whether peers are listened for on the same port, at an address that takes in this place. */
export const sharesPort = ({ host, port }: HttpPlace, listen: readonly string[]): boolean =>
  port !== 0 &&
  listen.some((address) => {
    const [, , peers = '', , peerPort] = address.split('/');
    return Number(peerPort) === port && takesIn(peers, host);
  });

function takesIn(wide: string, host: string): boolean {
  if (host === '' || host === wide) return true;
  if (host === 'localhost') return wide === '0.0.0.0' || isLoopback(wide);
  return wide === (isIPv4(host) ? '0.0.0.0' : '::');
}

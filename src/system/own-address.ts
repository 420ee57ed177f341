/**
 * Checks whether a listen address is currently assigned to this host.
 * @module
 */
import { createSocket } from 'node:dgram';

/** The errors from binding an address that the host does not have, or does not have yet. */
const MISSING: readonly unknown[] = ['EADDRNOTAVAIL', 'EAFNOSUPPORT'];

/**
 * Probes by binding a UDP socket to an ephemeral port, which accepts no connections.
 * @param address a multiaddr.
 */
export function hasAddress(address: string): Promise<boolean> {
  const [, protocol, host = ''] = address.split('/');
  // The IPv6 wildcard always counts as present, so that a host without IPv6 does not wait for it.
  if (host === '::') return Promise.resolve(true);
  const socket = createSocket(protocol === 'ip6' ? 'udp6' : 'udp4');
  return new Promise((done) => {
    socket.once('error', (error: NodeJS.ErrnoException) => {
      socket.close();
      done(!MISSING.includes(error.code));
    });
    socket.bind({ address: host, port: 0 }, () => socket.close(() => done(true)));
  });
}

/**
 * Whether this host has an address that it is to listen on.
 * @module
 */
import { createSocket } from 'node:dgram';

/** The error of a system that does not have the address (yet). */
const MISSING: readonly unknown[] = ['EADDRNOTAVAIL', 'EAFNOSUPPORT'];

/**
 * Binds a UDP socket, which nobody can connect to, on a port that the system chooses.
 * @param address multiaddr.
 */
export function hasAddress(address: string): Promise<boolean> {
  const [, protocol, host = ''] = address.split('/');
  // Any address will do, and a host without IPv6 starts without it.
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

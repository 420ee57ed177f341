/**
 * Probes whether a bzzz daemon listens at a TCP address. The probe exchanges the multistream-select
 * header, which precedes authentication, and then disconnects. It therefore works with every
 * release and never counts as a libp2p connection.
 *
 * The header is small enough to pass a path MTU black hole. To detect one, the probe then proposes
 * long unknown protocol names that fill a 1,500-byte packet, and waits for the rejection `na`.
 * @module
 */

import { connect, isIP, type Socket } from 'node:net';
import { systemCode } from '../../base/errors.ts';
import { hostPortOf } from '../common/host-port.ts';
import type { DialResult, Reach } from './types.ts';
import { REACHES } from './types.ts';

const HELLO = Buffer.from('\u0013/multistream/1.0.0\n');
const NOT_AVAILABLE = Buffer.from('\u0003na\n');
/** multistream-select allows length-prefixed names of up to 1,024 bytes. */
const NAME_BYTES = 1_000;
const NAME = Buffer.concat([
  Buffer.from([(NAME_BYTES & 0x7f) | 0x80, NAME_BYTES >> 7]),
  Buffer.from(`/${'x'.repeat(NAME_BYTES - 2)}\n`),
]);
const LARGE = Buffer.concat([NAME, NAME, NAME]);
/**
 * The most bytes read from the peer. A daemon sends fewer. Without a bound, a long response would
 * be expensive, because the whole buffer is searched again for each received chunk.
 */
const MAX_RESPONSE_BYTES = 4_096;

/** Maps socket errors to results. Any other error, such as EHOSTUNREACH, counts as `silent`. */
const ERRORS: Readonly<Record<string, Reach>> = {
  ECONNREFUSED: 'refused',
  ECONNRESET: 'foreign',
  ENETUNREACH: 'no-route',
  EADDRNOTAVAIL: 'no-route',
  EINVAL: 'no-route',
  EACCES: 'no-route',
  EAFNOSUPPORT: 'no-route',
  ENOTFOUND: 'no-name',
  EAI_AGAIN: 'no-name',
};

/**
 * Probes a TCP multiaddr with a timeout of `limitMs`. If the peer accepts but then stalls, as a
 * busy host may, retries once with half the timeout. Never throws.
 */
export async function dial(addr: string, limitMs: number): Promise<DialResult> {
  const first = await dialOnce(addr, limitMs);
  if (first.reach !== 'narrow' && first.reach !== 'mute') return first;
  return bestOf([first, await dialOnce(addr, limitMs / 2)]) ?? first;
}

function dialOnce(addr: string, limitMs: number): Promise<DialResult> {
  const [, , host = '', , port = ''] = addr.split('/');
  const socket = connect({ host, port: Number(port) });
  const address = hostPortOf(addr);
  const isName = isIP(host) === 0;
  return probe(socket, isName, limitMs).then((reach) => ({ address, reach }));
}

function probe(socket: Socket, isName: boolean, limitMs: number): Promise<Reach> {
  return new Promise((done) => {
    let received = Buffer.alloc(0);
    // Until the lookup succeeds, a timeout means that DNS did not respond.
    let onTimeout: Reach = isName ? 'no-name' : 'silent';
    socket.on('lookup', (error) => {
      if (error === null) onTimeout = 'silent';
    });
    const end = (reach: Reach): void => {
      clearTimeout(timer);
      socket.destroy();
      done(reach);
    };
    const timer = setTimeout(() => end(onTimeout), limitMs);
    socket.on('error', (error) => end(ERRORS[systemCode(error)] ?? 'silent'));
    socket.on('close', () => end(onTimeout === 'mute' ? 'foreign' : onTimeout));
    socket.on('connect', () => {
      onTimeout = 'mute';
      socket.write(HELLO);
    });
    socket.on('data', (bytes: Buffer) => {
      received = Buffer.concat([received, bytes]);
      const header = received.subarray(0, HELLO.length);
      const isHello = header.equals(HELLO.subarray(0, header.length));
      if (!isHello || received.length > MAX_RESPONSE_BYTES) end('foreign');
      else if (onTimeout === 'mute' && header.length === HELLO.length) {
        onTimeout = 'narrow';
        socket.write(LARGE);
      } else if (received.subarray(HELLO.length).includes(NOT_AVAILABLE)) end('open');
    });
  });
}

/** The best result in the order of `REACHES`, or null if the list is empty. */
export const bestOf = (all: readonly DialResult[]): DialResult | null =>
  [...all].sort((a, b) => REACHES.indexOf(a.reach) - REACHES.indexOf(b.reach))[0] ?? null;

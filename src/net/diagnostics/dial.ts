/**
 * Dials an address as a stranger would, to see whether a bzzz daemon answers there. It says hello
 * in multistream-select, which every libp2p host answers before it knows who is there, and hangs
 * up. So it makes no connection that libp2p would count, and works with hosts of all versions.
 *
 * A path that loses large packets lets the hello pass. So a list of protocols follows that no host
 * has: they fill a packet of 1,500 bytes, and each is answered with `na`.
 * @module
 */
import { connect, isIP, type Socket } from 'node:net';
import { systemCode } from '../../base/errors.ts';
import type { Dialled, Reach } from './types.ts';
import { REACHES } from './types.ts';

const HELLO = Buffer.from('\u0013/multistream/1.0.0\n');
const NOT_KNOWN = Buffer.from('\u0003na\n');
/** The longest names that multistream-select allows have 1,024 bytes; each has a length before. */
const NAME_BYTES = 1_000;
const NAME = Buffer.concat([
  Buffer.from([(NAME_BYTES & 0x7f) | 0x80, NAME_BYTES >> 7]),
  Buffer.from(`/${'x'.repeat(NAME_BYTES - 2)}\n`),
]);
const LARGE = Buffer.concat([NAME, NAME, NAME]);
/** A daemon answers with fewer bytes. All of them are searched each time that more arrive. */
const ANSWER_BYTES = 4_096;

/** Errors of a dial. All others, such as EHOSTUNREACH, mean that nothing answers. */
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

/** @param addr a TCP multiaddr. @returns it as people write it: `10.0.0.1:4750`. */
export function hostPortOf(addr: string): string {
  const [, kind, host = '', , port = ''] = addr.split('/');
  return kind === 'ip6' ? `[${host}]:${port}` : `${host}:${port}`;
}

/**
 * Dials a TCP multiaddr and gives up after `limitMs`; once more for half that time where the first
 * answer broke off, as that of a busy host does. Never throws.
 */
export async function dial(addr: string, limitMs: number): Promise<Dialled> {
  const first = await dialOnce(addr, limitMs);
  if (first.reach !== 'narrow' && first.reach !== 'mute') return first;
  return bestOf([first, await dialOnce(addr, limitMs / 2)]) ?? first;
}

function dialOnce(addr: string, limitMs: number): Promise<Dialled> {
  const [, , host = '', , port = ''] = addr.split('/');
  const socket = connect({ host, port: Number(port) });
  const address = hostPortOf(addr);
  const isName = isIP(host) === 0;
  return converse(socket, isName, limitMs).then((reach) => ({ address, reach }));
}

function converse(socket: Socket, isName: boolean, limitMs: number): Promise<Reach> {
  return new Promise((done) => {
    let heard = Buffer.alloc(0);
    // Name servers may be as silent as hosts.
    let sofar: Reach = isName ? 'no-name' : 'silent';
    socket.on('lookup', (error) => {
      if (error === null) sofar = 'silent';
    });
    const end = (reach: Reach): void => {
      clearTimeout(timer);
      socket.destroy();
      done(reach);
    };
    const timer = setTimeout(() => end(sofar), limitMs);
    socket.on('error', (error) => end(ERRORS[systemCode(error)] ?? 'silent'));
    socket.on('close', () => end(sofar === 'mute' ? 'foreign' : sofar));
    socket.on('connect', () => {
      sofar = 'mute';
      socket.write(HELLO);
    });
    socket.on('data', (bytes) => {
      heard = Buffer.concat([heard, bytes]);
      const greeting = heard.subarray(0, HELLO.length);
      const isHello = greeting.equals(HELLO.subarray(0, greeting.length));
      if (!isHello || heard.length > ANSWER_BYTES) end('foreign');
      else if (sofar === 'mute' && greeting.length === HELLO.length) {
        sofar = 'narrow';
        socket.write(LARGE);
      } else if (heard.subarray(HELLO.length).includes(NOT_KNOWN)) end('open');
    });
  });
}

/** The best of several results; null if there is none. */
export const bestOf = (all: readonly Dialled[]): Dialled | null =>
  [...all].sort((a, b) => REACHES.indexOf(a.reach) - REACHES.indexOf(b.reach))[0] ?? null;

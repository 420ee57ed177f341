/** Tests links on which the handshake takes longer than the initial dial timeout. */
import { createServer, connect as open, type Socket } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import type { PeerId } from '../../src/base/brands.ts';
import { sentenceOf } from '../../src/base/warning.ts';
import { networkWarnings } from '../../src/net/warnings.ts';
import { freePort } from '../support/free-port.ts';
import {
  bootstrapPeerOf,
  genesisOf,
  meshed,
  peerIdOf,
  recordingLog,
  TestNetwork,
  until,
} from './support.ts';

const lab = new TestNetwork(await genesisOf('ada'));
const chain = await lab.entries('ada', ['ben']);
const cleanups: (() => void)[] = [];

afterEach(async () => {
  for (const end of cleanups.splice(0)) end();
  await lab.close();
});

/** Starts a TCP server that passes each connection to `onConnection`. */
async function port(onConnection: (socket: Socket) => void): Promise<string> {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on('error', () => socket.destroy());
    onConnection(socket);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  cleanups.push(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  const address = server.address();
  if (address === null || typeof address === 'string') throw new Error('no port');
  return `/ip4/127.0.0.1/tcp/${address.port}`;
}

/** Starts a TCP proxy that adds `ms` of latency in each direction. */
function delayingProxy(to: string, ms: number): Promise<string> {
  const target = Number(to.split('/').at(-1));
  return port((near) => {
    const far = open(target, '127.0.0.1');
    far.on('error', () => far.destroy());
    cleanups.push(() => far.destroy());
    const later = (from: Socket, into: Socket): void => {
      from.on('data', (bytes) => void setTimeout(() => into.write(bytes), ms));
      from.on('close', () => void setTimeout(() => into.destroy(), ms));
    };
    later(near, far);
    later(far, near);
  });
}

describe('two members', () => {
  it('finish a handshake that outlasts the timeout for connecting, without dialing again', async () => {
    const lines: { level: string; message: string; fields: object }[] = [];
    const ada = await lab.start('ada', chain);
    const target = Number(bootstrapPeerOf(ada).addr.split('/').at(-1));
    const addr = await port((near) => {
      const far = open(target, '127.0.0.1').on('error', () => near.destroy());
      cleanups.push(() => far.destroy());
      setTimeout(() => near.pipe(far).pipe(near), 1_200);
    });
    const bootstrapPeers = [{ addr, peerId: ada.peerId }];
    const ben = await lab.start('ben', chain, { log: recordingLog(lines), bootstrapPeers });
    await until('they are connected', () => meshed([ada, ben]), 60_000);
    expect(lines.filter(({ message }) => message === 'dial failed')).toEqual([]);
  });

  it('connect over a link with a round-trip time of 500 ms', async () => {
    const ada = await lab.start('ada', chain);
    const addr = await delayingProxy(bootstrapPeerOf(ada).addr, 250);
    const ben = await lab.start('ben', chain, { bootstrapPeers: [{ addr, peerId: ada.peerId }] });
    await until('they are connected', () => meshed([ada, ben]), 60_000);
    await until('the latency is measured', () => networkWarnings(ben.network).length > 0, 60_000);
    expect(networkWarnings(ben.network).map(sentenceOf)[0]).toMatch(
      /^high latency to ada \(\d+ ms\).*; run `bzzz peers` /,
    );
  });
});

describe('a member that accepts connections but never completes the handshake', () => {
  it('gets a growing timeout and is reported, unlike a dead member', async () => {
    const lines: { level: string; message: string; fields: object }[] = [];
    const silent = await port(() => undefined);
    const dead = `/ip4/127.0.0.1/tcp/${await freePort()}`;
    const three = await lab.entries('ada', ['ben', 'cyd']);
    const [ben, cyd] = [await peerIdOf('ben'), await peerIdOf('cyd')];
    const ada = await lab.start('ada', three, {
      log: recordingLog(lines),
      bootstrapPeers: [
        { addr: silent, peerId: ben },
        { addr: dead, peerId: cyd },
      ],
    });
    const timeouts = (peer: PeerId) =>
      lines.flatMap(({ message, fields }) => {
        const { key, patienceMs } = fields as { key?: string; patienceMs?: number };
        return message === 'dial failed' && key === `peer:${peer}` ? [patienceMs] : [];
      });
    await until('the peer is reported', () => networkWarnings(ada.network).length > 0, 60_000);
    expect(networkWarnings(ada.network).map(sentenceOf)).toEqual([
      expect.stringContaining(`${ben} accepts connections`),
    ]);
    expect(timeouts(ben).slice(0, 2)).toEqual([1_000, 2_000]);
    expect(new Set(timeouts(cyd))).toEqual(new Set([1_000]));
  });
});

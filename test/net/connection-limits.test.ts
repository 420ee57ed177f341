/**
 * Tests that members can still connect while non-members and idle sockets fill the connection
 * limits.
 */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { Libp2p } from '@libp2p/interface';
import { multiaddr } from '@multiformats/multiaddr';
import { afterEach, describe, expect, it } from 'vitest';
import { ConnectionLimit } from '../../src/net/members/connection-limit.ts';
import {
  bareHost,
  bootstrapPeerOf,
  genesisOf,
  meshed,
  type Node,
  sleep,
  TestNetwork,
  until,
} from './support.ts';

const lab = new TestNetwork(await genesisOf('ada'));
const chain = await lab.entries('ada', ['ben']);
const cleanups: (() => Promise<unknown>)[] = [];

afterEach(async () => {
  await Promise.all(cleanups.splice(0).map((end) => end()));
  await lab.close();
});

/** Starts non-members that reconnect whenever they are disconnected. */
async function startNonMembers(count: number, node: Node): Promise<readonly Libp2p[]> {
  const names = Array.from({ length: count }, (_, i) => `stranger${i}`);
  const hosts = await Promise.all(names.map(bareHost));
  const address = multiaddr(node.network.addresses()[0] ?? '');
  let isOver = false;
  const stay = async (host: Libp2p): Promise<void> => {
    while (!isOver) {
      // Reconnect after being refused or evicted.
      if (host.getConnections().length === 0) await host.dial(address).catch(() => undefined);
      await sleep(300);
    }
  };
  const staying = hosts.map(stay);
  cleanups.push(async () => {
    isOver = true;
    await Promise.all(staying);
    await Promise.all(hosts.map((host) => host.stop()));
  });
  return hosts;
}

describe('a starting member', () => {
  it('connects although non-members exceed the connection limit', async () => {
    const ada = await lab.start('ada', chain, { maxConnections: 8, timing: { maxNonMembers: 4 } });
    await startNonMembers(16, ada);
    const nonMembers = () => ada.network.host.getConnections().length;
    await until('the limit is reached', () => nonMembers() >= 4);
    const ben = await lab.start('ben', chain, { bootstrapPeers: [bootstrapPeerOf(ada)] });
    await until('the members are connected', () => meshed([ada, ben]), 30_000);
    await until('four non-members are connected', () => nonMembers() <= 5);
  });

  it('connects although a hundred idle sockets are open', async () => {
    const ada = await lab.start('ada', chain);
    const [, , host = '', , port = ''] = (ada.network.addresses()[0] ?? '').split('/');
    const silent: Socket[] = [];
    cleanups.push(async () => silent.forEach((socket) => void socket.destroy()));
    for (let i = 0; i < 100; i++) {
      const socket = connect(Number(port), host);
      socket.on('error', () => socket.destroy());
      silent.push(socket);
      await once(socket, 'connect');
    }
    await sleep(1_100);
    const ben = await lab.start('ben', chain, { bootstrapPeers: [bootstrapPeerOf(ada)] });
    await until('the members are connected', () => meshed([ada, ben]));
    expect(silent.filter((socket) => !socket.closed).length).toBeGreaterThan(30);
  });
});

describe('ConnectionLimit', () => {
  it('evicts the oldest connection of the address that has the most', () => {
    const limit = new ConnectionLimit<string>(3);
    for (const connection of ['a1', 'b1', 'a2'])
      expect(limit.add(connection, connection[0] ?? '')).toBe(undefined);
    expect(limit.add('b2', 'b')).toBe('a1');
    expect(limit.add('b3', 'b')).toBe('b1');
    limit.remove('b2');
    expect(limit.add('c1', 'c')).toBe(undefined);
    expect(limit.size).toBe(3);
  });
});

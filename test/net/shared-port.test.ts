/** Tests sharing one TCP port between libp2p and the HTTP API. */
import { connect, type Socket } from 'node:net';
import type { CreateListenerOptions, Listener } from '@libp2p/interface';
import { tcp } from '@libp2p/tcp';
import { multiaddr } from '@multiformats/multiaddr';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { sharedPort } from '../../src/net/shared-port.ts';

const line = Object.assign(() => undefined, { error: () => undefined, trace: () => undefined });
const components = { logger: { forComponent: () => line } } as unknown as Parameters<
  ReturnType<typeof tcp>
>[0];

let listener: Listener;
let port: number;
const met: string[] = [];
const clients: Socket[] = [];

beforeEach(async () => {
  met.length = 0;
  const transport = sharedPort(tcp(), () => (connection, protocol) => {
    connection
      .on('error', () => undefined)
      .once('data', (first) => met.push(`${protocol} ${first}`));
  })(components);
  const upgrader = { upgradeInbound: async () => void met.push('peer') };
  listener = transport.createListener({ upgrader } as unknown as CreateListenerOptions);
  await listener.listen(multiaddr('/ip4/127.0.0.1/tcp/0'));
  port = Number(listener.getAddrs()[0]?.toString().split('/').at(-1));
});
afterEach(async () => {
  for (const client of clients.splice(0)) client.destroy();
  await listener.close();
});

async function say(first: string): Promise<Socket> {
  const socket = connect(port, '127.0.0.1');
  clients.push(socket.on('error', () => undefined).resume());
  await new Promise((done) => socket.once('connect', done));
  if (first !== '') socket.write(first);
  return socket;
}

it('routes each connection by its first bytes, and preserves them', async () => {
  await say('GET /');
  await expect.poll(() => met).toEqual(['http GET /']);
  await say('\x16\x03');
  await expect.poll(() => met.at(-1)).toBe('tls \x16\x03');
  await say('\x13/multistream/1.0.0\n');
  await expect.poll(() => met.at(-1)).toBe('peer');
  const odd = await say('\0');
  await new Promise((done) => odd.once('close', done));
  expect(met).toHaveLength(3);
});

it('accepts peers while many idle connections are open', async () => {
  for (let i = 0; i < 200; i++) await say('');
  await say('\x13/multistream/1.0.0\n');
  await expect.poll(() => met).toEqual(['peer']);
});

it('closes although HTTP clients and idle connections are still open', async () => {
  await say('GET /v1/events');
  await say('');
  await expect.poll(() => met).toHaveLength(1);
  await listener.close();
});

/** Tests the TCP probe of `bzzz doctor`, and how it finds the program that holds a port. */

import { createServer, type Server, type Socket } from 'node:net';
import { afterEach, expect, it } from 'vitest';
import { hostPortOf } from '../../../src/net/common/host-port.ts';
import { bestOf, dial } from '../../../src/net/diagnostics/dial.ts';
import {
  conflictsWith,
  findListener,
  listenersIn,
  programName,
} from '../../../src/status/doctor/listeners.ts';
import { freePort } from '../../support/free-port.ts';

const servers: Server[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) server.close();
});

async function listening(serve: (socket: Socket) => void): Promise<string> {
  const port = await freePort();
  const server = createServer((socket) => {
    socket.on('error', () => {});
    serve(socket);
  });
  servers.push(server);
  await new Promise<void>((done) => server.listen(port, '127.0.0.1', done));
  return `/ip4/127.0.0.1/tcp/${port}`;
}

const HELLO = '\u0013/multistream/1.0.0\n';
/**
 * A server that speaks multistream-select but loses everything beyond `maxBytes` after the
 * header.
 */
const multistreamServer = (maxBytes: number) => (socket: Socket) => {
  let got = 0;
  socket.on('data', (bytes) => {
    if (got === 0) socket.write(HELLO);
    got += bytes.length;
    if (got - HELLO.length > 1_000 && got - HELLO.length <= maxBytes) socket.write('\u0003na\n');
  });
};

it.each([
  ['open', multistreamServer(10_000)],
  ['narrow', multistreamServer(0)],
  ['mute', () => {}],
  ['foreign', (socket: Socket) => socket.end('SSH-2.0-OpenSSH_9.2\r\n')],
] as const)('reports %s', async (reach, serve) => {
  expect((await dial(await listening(serve), 1_000)).reach).toBe(reach);
});

it('reports a server that sends too much as foreign', async () => {
  const address = await listening((socket) => socket.write(HELLO + 'x'.repeat(5_000)));
  expect((await dial(address, 1_000)).reach).toBe('foreign');
});

it('detects a closed port and an unresolvable name', async () => {
  expect((await dial(`/ip4/127.0.0.1/tcp/${await freePort()}`, 1_000)).reach).toBe('refused');
  expect((await dial('/dns4/nobody.invalid/tcp/1', 1_000)).reach).toBe('no-name');
});

it('picks the best of several results', () => {
  const [good, bad] = [
    { address: 'a', reach: 'open' },
    { address: 'b', reach: 'silent' },
  ] as const;
  expect([bestOf([bad, good]), bestOf([])]).toEqual([good, null]);
  expect(hostPortOf('/ip6/fd00::1/tcp/4750')).toBe('[fd00::1]:4750');
});

it.runIf(process.platform === 'linux')('names the program that holds a port', async () => {
  const address = await listening(() => {});
  expect(await findListener(address)).toContain(`(pid ${process.pid})`);
  expect(await findListener(address.replace('127.0.0.1', '0.0.0.0'))).toBeDefined();
  expect(await findListener(address.replace('127.0.0.1', '127.0.0.2'))).toBeUndefined();
});

it('names a Node.js program by its script, and recognizes a bzzz daemon', () => {
  const words = ['node', '--x', '/opt/bzzz/bin/start.mjs', 'dist/main.js'];
  expect(programName('MainThread', [...words, 'daemon'])).toBe('another bzzz daemon');
  expect(programName('MainThread', ['node', '/srv/app.js'])).toBe('app.js');
  expect(programName('nginx', ['nginx: master'])).toBe('nginx');
});

it('finds the listener that conflicts with an address', () => {
  const row = '  0: 00000000000000000000000000000000:128E 00:0 0A 0:0 0:0 0 0 0 4711 1';
  const [any] = listenersIn(`  sl  local_address\n${row}\n`);
  expect(any).toMatchObject({ port: 4_750, inode: '4711' });
  if (any === undefined) return;
  expect(conflictsWith(any, '/ip4/10.0.0.1/tcp/4750')).toBe(true);
  expect(conflictsWith(any, '/ip6/::/tcp/4751')).toBe(false);
});

/** The transports against a scripted server: resends, TCP keepalive and `Retry-After`. */
import { once } from 'node:events';
import { createServer, type RequestListener, type ServerResponse } from 'node:http';
import { type AddressInfo, Socket } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { FetchHost } from '../../src/client/browser/fetch-host.ts';
import { dial } from '../../src/client/node/dial.ts';
import { type Endpoint, readEndpoints } from '../../src/client/node/endpoints.ts';
import { HttpHost } from '../../src/client/node/http-host.ts';
import { readText } from '../../src/client/responses.ts';

const { signal } = new AbortController();
const GET = { method: 'GET', path: '/', signal, isRepeatable: true } as const;

async function start(listener: RequestListener) {
  const server = createServer(listener);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const host = new HttpHost(readEndpoints([url], [], [])[0] as Endpoint, { dial });
  onTestFinished(() => {
    host.close();
    server.close().closeAllConnections();
  });
  return { url, host, get: () => host.send(GET).then(readText) };
}

it('does not resend a request whose response has begun', async () => {
  let partial: ServerResponse | undefined;
  const { host, get } = await start(({ url }, response) => {
    if (url === '/') return void response.end('ok');
    partial = response;
    response.write('half');
  });
  await get();
  const onResend = vi.fn();
  const response = await host.send({ ...GET, path: '/large', onResend });
  partial?.socket?.resetAndDestroy();
  await expect(readText(response)).rejects.toMatchObject({ details: { sent: true } });
  expect(onResend).not.toHaveBeenCalled();
});

it('resends on a new connection if all idle ones are dead', async () => {
  const used = new Set<Socket>();
  const { get } = await start(({ socket }, response) => {
    // A firewall that has lost its state resets each old connection at its next use.
    if (used.has(socket)) return void socket.resetAndDestroy();
    used.add(socket);
    response.end('ok');
  });
  await Promise.all([get(), get(), get()]);
  expect(used.size).toBe(3);
  expect(await get()).toBe('ok');
});

it('keeps the delay of TCP keepalive when it reuses a connection', async () => {
  const setKeepAlive = vi.spyOn(Socket.prototype, 'setKeepAlive');
  onTestFinished(() => setKeepAlive.mockRestore());
  const { get } = await start((_, response) => response.end('ok'));
  await get();
  await get();
  expect(new Set(setKeepAlive.mock.calls.map(String))).toEqual(new Set(['true,30000']));
});

it('passes Retry-After to the dispatcher in Node.js and in browsers', async () => {
  const { url, host } = await start((_, response) =>
    response.writeHead(503, { 'retry-after': '3' }).end(),
  );
  for (const one of [host, new FetchHost(url, undefined)])
    expect((await one.send(GET)).headers).toMatchObject({ 'retry-after': '3' });
});

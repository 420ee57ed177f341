/** Binary responses whose blocks come from reused buffers. */
import { once } from 'node:events';
import type { Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { serve } from '@hono/node-server';
import { Hono } from 'hono';
import { expect, it, onTestFinished } from 'vitest';
import { LIMITS } from '../../src/base/limits.ts';
import { ReadAhead } from '../../src/dht/blocks/read-ahead.ts';
import type { HttpEnv } from '../../src/frontends/http/request.ts';
import { sendBytes } from '../../src/frontends/http/send-bytes.ts';
import { quietLogger } from '../support/world.ts';

/** Block n is filled with the byte n. Together they exceed the buffers of a socket. */
const chunks = Array.from({ length: 128 }, (_, n) => String(n));

async function request(method: string, unreadable?: string) {
  const seen = { reads: 0, isClosed: false };
  const get = async (cid: string) => {
    if (cid === unreadable) throw new Error('unreadable');
    seen.reads++;
    return new Uint8Array(LIMITS.chunkBytes).fill(Number(cid));
  };
  async function* blocks(): AsyncGenerator<Uint8Array> {
    const size = chunks.length * LIMITS.chunkBytes;
    const local = new ReadAhead({ get, has: () => true }, { chunks, size });
    try {
      for (const at of chunks.keys()) {
        const block = (await local.get(at)) as Uint8Array;
        yield block;
        block.fill(255);
      }
    } finally {
      seen.isClosed = true;
    }
  }
  const { signal } = new AbortController();
  const app = new Hono<HttpEnv>().get('/', (c) => sendBytes(c, blocks(), signal, quietLogger));
  const options = { hostname: '127.0.0.1', port: 0, overrideGlobalObjects: false };
  const server = serve({ ...options, fetch: app.fetch }) as Server;
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  return { seen, response: await fetch(`http://127.0.0.1:${port}/`, { method }) };
}

it('sends intact blocks to a slow client, and reads each block once', async () => {
  const { seen, response } = await request('GET');
  await sleep(100);
  const expected = Buffer.concat(chunks.map((_, n) => Buffer.alloc(LIMITS.chunkBytes, n)));
  expect(expected.equals(Buffer.from(await response.arrayBuffer()))).toBe(true);
  expect(seen.reads).toBe(chunks.length);
});

it.each(['GET', 'HEAD'])('closes the source of a %s whose body is not read', async (method) => {
  const { seen, response } = await request(method);
  await response.body?.cancel();
  await expect.poll(() => seen.isClosed).toBe(true);
  expect(seen.reads).toBeLessThan(chunks.length);
});

it('cuts the connection if a later block is unreadable', async () => {
  const { response } = await request('GET', '5');
  await expect(response.arrayBuffer()).rejects.toThrow('terminated');
});

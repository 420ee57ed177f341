/** Timeouts of binary downloads in the command line's client. */
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type Server, type ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, it } from 'vitest';
import { ControlClient } from '../../src/cli/terminal/client.ts';
import { parseDuration } from '../../src/config/values.ts';

const PART_MS = 150;
const LIMIT_MS = 500;
const PARTS = 6;

let folder: string;
let server: Server;
afterEach(async () => {
  server.closeAllConnections();
  await new Promise((done) => server.close(done));
  await rm(folder, { recursive: true });
});

async function serve(answer: (response: ServerResponse) => Promise<void>): Promise<ControlClient> {
  folder = await mkdtemp(join(tmpdir(), 'bzzz-octets-'));
  const socketPath = join(folder, 's');
  server = createServer((_request, response) => {
    response.setHeader('content-type', 'application/octet-stream');
    void answer(response);
  });
  await new Promise<void>((done) => server.listen(socketPath, done));
  return new ControlClient({ socketPath, timeoutMs: LIMIT_MS });
}

async function read(client: ControlClient): Promise<number> {
  let parts = 0;
  for await (const part of client.octets('GET', '/v1/records/content')) parts += part.length;
  return parts;
}

describe('a download', () => {
  it('may outlast the timeout as long as data keeps arriving', async () => {
    const client = await serve(async (response) => {
      for (let i = 0; i < PARTS; i++) {
        response.write('x');
        await sleep(PART_MS);
      }
      response.end();
    });
    const started = performance.now();
    expect(await read(client)).toBe(PARTS);
    expect(performance.now() - started).toBeGreaterThan(LIMIT_MS);
  });

  it.each(['600h', '2000h'])('accepts a timeout of %s', async (text) => {
    const timeoutMs = parseDuration(text) ?? 0;
    const client = await serve(async (response) => {
      await sleep(PART_MS);
      response.end('{}');
    });
    expect(await client.call('GET', '/v1/status', { timeoutMs })).toEqual({});
  });

  it('fails with TIMEOUT when the data stops', async () => {
    const client = await serve(async (response) => void response.write('x'));
    await expect(read(client)).rejects.toMatchObject({ code: 'TIMEOUT' });
  });
});

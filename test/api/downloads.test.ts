/** Timeouts, buffers and resumption of binary downloads in the command line's client. */
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type Server, type ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { ControlClient } from '../../src/cli/terminal/client.ts';
import { resumed } from '../../src/cli/terminal/resume-download.ts';
import { parseDuration } from '../../src/config/values.ts';

const PART_MS = 150;
const LIMIT_MS = 500;
const PARTS = 6;

let folder: string;
let server: Server;
afterEach(async () => {
  if (!server?.listening) return;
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

it.each([
  [['ab', 'abcd', 'abcdef'], 'abcdef'],
  [['abcd', 'ab', 'abcdef'], 'abcdef'],
  [['ab', 'abcd', 'abcXef'], 'abcd failed'],
  [['abcd', 'Xb', 'Xbcdef'], 'abcd failed'],
])('resumes from hosts that send %j with the result %s', async (responses, expected) => {
  const left = [...responses];
  async function* respond(): AsyncGenerator<Uint8Array> {
    for (const part of left.shift()?.match(/.{1,3}/g) ?? []) yield Buffer.from(part);
    if (left.length > 0) throw new BzzzError('DAEMON_UNREACHABLE', 'failed');
  }
  const start = async () => {
    const rest = respond();
    return { first: await rest.next(), rest };
  };
  let text = '';
  try {
    for await (const part of resumed(start, 2)) text += part;
  } catch (thrown) {
    text += ` ${(thrown as Error).message}`;
  }
  expect(text).toBe(expected);
});

describe('a download', () => {
  it('keeps each part intact and small while a slow consumer uses it', async () => {
    const content = randomBytes(12 << 20);
    const client = await serve(async (response) => void response.end(content));
    const copies: Buffer[] = [];
    for await (const part of client.octets('GET', '/v1/records/content', { timeoutMs: 10_000 })) {
      await sleep(20);
      expect(part.length).toBeLessThan(2 << 20);
      copies.push(Buffer.from(part));
    }
    expect(Buffer.concat(copies).equals(content)).toBe(true);
  });

  it('fails if the connection closes early', async () => {
    const client = await serve(
      async (response) => void response.write('x', () => response.destroy()),
    );
    await expect(read(client)).rejects.toMatchObject({ code: 'DAEMON_UNREACHABLE' });
  });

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

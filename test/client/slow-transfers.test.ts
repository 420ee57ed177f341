/** The timeouts of the library and the CLI on a slow link, with a fake clock. */
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer, type RequestListener } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { LIMITS } from '../../src/base/limits.ts';
import { pause } from '../../src/base/pause.ts';
import { slowestMs } from '../../src/base/progress-deadline.ts';
import { PROGRESS_TYPE, progressLine } from '../../src/base/progress-lines.ts';
import { ControlClient } from '../../src/cli/terminal/client.ts';
import type { Dispatcher } from '../../src/client/dispatcher.ts';
import { download, downloadTimeout } from '../../src/client/download.ts';
import { readBytes } from '../../src/client/responses.ts';
import type { ConnectorOptions } from '../../src/client/types.ts';
import { timeoutOf, type Upstream } from '../../src/frontends/api-agent/relay.ts';
import type { AgentRequest } from '../../src/frontends/api-agent/request.ts';
import { testClock } from '../support/world.ts';
import { clientFixture, type Mode } from './support.ts';

const ADDRESS = 'ucxl://shared:files@lab:a/film';
const CONTENT = new Uint8Array(1_200_000);

describe('the library at 256 kbit/s', () => {
  function slowClient(options: ConnectorOptions = {}) {
    const fixture = clientFixture(1, { backend: 'real', ...options });
    const host = fixture.hosts[0]!;
    const send = host.send.bind(host);
    async function* slowly(bytes: Uint8Array, signal: AbortSignal) {
      for (let at = 0; at < bytes.length; at += 32_000) {
        if (at > 0) await pause(fixture.clock, 1_000, signal);
        yield bytes.subarray(at, at + 32_000);
      }
    }
    host.send = async (request) => {
      const { body, signal, onSent } = request;
      if (body instanceof Uint8Array)
        for await (const { byteOffset } of slowly(body, signal)) onSent?.(byteOffset);
      const response = await send(request);
      return { ...response, chunks: slowly(await readBytes(response), signal) };
    };
    onTestFinished(() => fixture.bzzz.close());
    return fixture;
  }

  it('extends the default timeout of put and get', async () => {
    const { bzzz, during } = slowClient();
    expect(await during(bzzz.put(ADDRESS, CONTENT))).toMatchObject({ version: 1 });
    expect((await during(bzzz.get(ADDRESS))).bytes.length).toBe(CONTENT.length);
    await expect(during(bzzz.get(ADDRESS, { timeoutMs: 5_000 }))).rejects.toThrow('5000 ms');
  });

  it('waits for a daemon to fetch a large block, unless the timeout is explicit', async () => {
    const clock = testClock();
    async function* blocks() {
      const small = new Uint8Array(LIMITS.chunkBytes);
      for (let at = 0; at <= LIMITS.smallChunksBytes; at += small.length) {
        const block = at < LIMITS.smallChunksBytes ? small : new Uint8Array(LIMITS.largeChunkBytes);
        clock.advance(block.length / 32);
        yield block;
      }
    }
    const dispatcher = { run: () => [blocks(), () => {}] } as unknown as Dispatcher;
    const read = async (isDefault: boolean): Promise<void> => {
      for await (const _ of download({ dispatcher, clock }, '/', 30_000, undefined, isDefault));
    };
    await read(true);
    await expect(read(false)).rejects.toMatchObject({
      why: expect.stringMatching(/30\.\d KiB\/s/),
    });
  });

  it('does not wait longer for a block than it takes at the minimum rate', () => {
    const clock = testClock();
    const errors: Error[] = [];
    const wait = downloadTimeout(clock, 30_000, true, (error) => errors.push(error));
    clock.advance(24 * 3_600_000);
    wait(LIMITS.smallChunksBytes);
    const limitMs = 30_000 + slowestMs(2 * LIMITS.largeChunkBytes);
    clock.advance(limitMs);
    expect(errors).toMatchObject([{ message: expect.stringContaining(`for ${limitMs} ms`) }]);
  });

  it("keeps a program's total timeout", async () => {
    const { bzzz, during } = slowClient({ timeoutMs: 5_000 });
    await expect(during(bzzz.put(ADDRESS, CONTENT))).rejects.toMatchObject({
      code: 'TIMEOUT',
      why: expect.stringMatching(/too slow.*KiB\/s/),
    });
  });
});

describe("a put that fits into the socket's buffer", () => {
  async function put(mode: Mode) {
    const { bzzz, hosts, clock, during } = clientFixture(3, { backend: 'hybrid' });
    onTestFinished(() => bzzz.close());
    const tried = new Set<string>();
    for (const host of hosts) {
      const send = host.send.bind(host);
      host.mode = mode;
      host.send = async (request) => {
        if (request.body instanceof Uint8Array) {
          tried.add(host.id);
          request.onSent?.(request.body.length);
          await pause(clock, 10_000, request.signal);
        }
        return send(request);
      };
    }
    const since = clock.now();
    const { queued } = await during(bzzz.put(ADDRESS, CONTENT.subarray(0, 200_000)));
    return { queued, tried: tried.size, seconds: Math.round((clock.now() - since) / 1_000) };
  }

  it('is queued after the default timeout if all hosts hang', async () => {
    expect(await put('unresponsive')).toEqual({ queued: true, tried: 3, seconds: 5 });
  });

  it('waits for a live host to receive it', async () => {
    expect(await put('up')).toEqual({ queued: false, tried: 1, seconds: 10 });
  });
});

it('the API agent allows an upload the time that it takes at 8 KiB/s, except with --timeout', () => {
  const upstream = { client: { dispatcher: { hosts: [{}] } } } as unknown as Upstream;
  const request = { query: {}, binary: new Blob([CONTENT]) } as unknown as AgentRequest;
  expect(timeoutOf(upstream, request, 'write')).toBeGreaterThan(CONTENT.length / 8);
  expect(timeoutOf({ ...upstream, timeoutMs: 5_000 }, request, 'write')).toBe(5_000);
});

describe('the CLI', () => {
  /** The server sends `text` every second for a minute, and then an empty object. */
  async function slowCall(path: string, text: string, isIdleTimeout: boolean): Promise<unknown> {
    const clock = testClock();
    const respond: RequestListener = async ({ headers }, response) => {
      if (headers.accept?.includes(PROGRESS_TYPE))
        response.setHeader('content-type', PROGRESS_TYPE);
      for (let second = 0; second < 60; second++) {
        response.write(text);
        await setImmediate();
        clock.advance(1_000);
      }
      response.end('{}');
    };
    const dir = await mkdtemp(join(tmpdir(), 'bzzz-'));
    const socketPath = join(dir, 'socket');
    const server = createServer(respond).listen(socketPath);
    onTestFinished(async () => {
      server.close();
      await rm(dir, { recursive: true, force: true });
    });
    await once(server, 'listening');
    const client = new ControlClient({ socketPath, timeoutMs: 30_000, isIdleTimeout, clock });
    return client.call('POST', path).catch(({ message }: Error) => message);
  }

  it.each([
    ['a response', '/v1/large', ' '.repeat(32_000)],
    ['the replication of any write', '/v1/records/put', progressLine(1)],
  ])('waits for %s, except with --timeout', async (_, path, text) => {
    expect(await slowCall(path, text, true)).toEqual({});
    expect(await slowCall(path, text, false)).toMatch('did not respond within');
  });

  it('states the rate of a response that is too slow', async () => {
    expect(await slowCall('/v1/large', ' '.repeat(2_048), true)).toMatch(/too slow: .*KiB\/s/);
  });
});

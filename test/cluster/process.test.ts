/**
 * Process-level failures of a daemon: unhandled errors, a flood of streams and too many open files.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { multiaddr } from '@multiformats/multiaddr';
import { afterAll, afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { HealthStatus } from '../../src/dht/health.ts';
import { decodeGenesis } from '../../src/roster/genesis.ts';
import type { StatusResponse } from '../../src/schemas/schemas.ts';
import { bareHost } from '../net/support.ts';
import { projectRoot, TestNode, until } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';

let home: string;
let node: TestNode;

beforeEach(async () => {
  home = mkdtempSync(join(tmpdir(), 'bzzz-process-'));
  node = new TestNode('solo', home, await freePort(), {});
  await node.json(['init', '--cluster', 'lab']);
});
afterEach(async () => {
  if (node.running) await node.kill();
  rmSync(home, { recursive: true, force: true });
});

it.each(['exception', 'rejection'])(
  'P4: an unhandled %s is logged and ends the daemon with code 1',
  async (kind) => {
    const preload = join(projectRoot, 'test/support/unhandled.mjs');
    await node.start({ NODE_OPTIONS: `--import ${preload}`, UNHANDLED: kind });
    expect(await node.kill('SIGUSR2')).toBe(1);
    const last = JSON.parse((await node.log()).trim().split('\n').at(-1) ?? '');
    expect(last).toMatchObject({
      level: 'error',
      msg: expect.stringContaining(`a planted ${kind}`),
    });
    expect(last.stack).toContain('unhandled.mjs');
  },
);

describe('a daemon that dies', () => {
  const errors: string[] = [];
  // An assertion inside `it.fails` would count as the expected failure.
  afterAll(() => expect(errors).toEqual([expect.stringMatching(/solo exited.*a planted/s)]));

  it.fails('fails the running test at once, with the end of its log', async ({ onTestFailed }) => {
    onTestFailed(({ task }) => {
      errors.push(...(task.result?.errors ?? []).map(({ message }) => message));
    });
    const preload = join(projectRoot, 'test/support/unhandled.mjs');
    await node.start({ NODE_OPTIONS: `--import ${preload}`, UNHANDLED: 'exception' });
    process.kill(node.pid, 'SIGUSR2');
    await sleep(30_000, undefined, { ref: false });
  });
});

interface Answer<T> {
  readonly status: number | undefined;
  readonly body: T;
}

/**
 * A keep-alive connection to the control socket. A daemon without free descriptors accepts no new
 * one.
 */
class KeepAliveConnection {
  readonly #agent = new Agent({ keepAlive: true, maxSockets: 1 });

  call<T>(method: string, path: string, json: object = {}): Promise<Answer<T>> {
    const headers = { 'content-type': 'application/json' };
    const options = { agent: this.#agent, socketPath: node.socketPath, method, path, headers };
    return new Promise((done, fail) => {
      const outgoing = request(options, (response) => {
        let text = '';
        response.on('data', (chunk) => (text += chunk));
        response.once('end', () => done({ status: response.statusCode, body: JSON.parse(text) }));
      });
      outgoing.once('error', fail);
      outgoing.end(method === 'GET' ? undefined : JSON.stringify(json));
    });
  }

  close(): void {
    this.#agent.destroy();
  }
}

const limitFiles = (count: number): void =>
  void execFileSync('prlimit', ['--pid', `${node.pid}`, `--nofile=${count}:`]);

// bench/streams.ts measures the delay that the streams cause.
it('1,000 concurrent streams from a non-member do not block other clients', async () => {
  const { tag } = decodeGenesis(readFileSync(join(node.dataDir, 'genesis.cbor')));
  const protocol = `/bzzz/${tag}/roster/1.0.0`;
  await node.start();
  const outsider = await bareHost('stranger');
  try {
    const address = multiaddr(`/ip4/127.0.0.1/tcp/${node.port}`);
    const connection = await until('it listens', () => outsider.dial(address));
    const streams = Array.from({ length: 1_000 }, () => connection.newStream(protocol));
    const opened = Promise.allSettled(streams);
    for (let i = 0; i < 20; i++) {
      expect(await node.get('/v1/status')).toMatchObject({ cluster: 'lab' });
    }
    await opened;
  } finally {
    await outsider.stop();
  }
  expect((await node.get<StatusResponse>('/v1/status')).ready).toBe(true);
});

it('P5: with too many open files, the node warns, refuses writes, and loses no acknowledged write', async () => {
  const CREATED = 201;
  /** A descriptor limit below what any daemon already uses, so that every open fails. */
  const LOW_FILE_LIMIT = 10;
  await node.start();
  const line = new KeepAliveConnection();
  const kept: string[] = [];
  const put = async (): Promise<boolean> => {
    const bytes = `${'ab'.repeat(200_000)}${kept.length.toString(16).padStart(8, '0')}`;
    const body = { address: `ucxl://self:test@lab:files/${kept.length}`, bytes, encoding: 'hex' };
    type Put = { readonly response: { readonly data: { readonly address: string } } };
    const response = await line.call<Put>('POST', '/v1/records/put', body);
    if (response.status === CREATED) kept.push(response.body.response.data.address);
    return response.status === CREATED;
  };
  const status = async () => (await line.call<StatusResponse>('GET', '/v1/status')).body;

  expect(await put()).toBe(true);
  limitFiles(LOW_FILE_LIMIT);
  // Writes succeed until the store needs to open a new file.
  while (await put()) expect(kept.length).toBeLessThan(100);
  expect((await status()).warnings.join()).toMatch(
    /cannot write to the data directory.*too many open files/i,
  );
  expect((await status()).ready).toBe(false);
  const { body: parts } = await line.call<readonly HealthStatus[]>('GET', '/v1/health');
  expect(parts.find(({ component }) => component === 'dht')?.status).toBe('failed');

  limitFiles(1_024);
  await until('it writes again', put);
  // The daemon counts its free descriptors once a second, so the warning can outlast the shortage.
  await until('the warnings end', async () => {
    return !/too many open files/i.test((await status()).warnings.join());
  });
  expect((await status()).ready).toBe(true);
  line.close();
  await node.kill('SIGKILL');
  await node.start();
  for (const address of kept) {
    const { size } = await node.json<{ size: number }>(['resolve', address]);
    expect(size, address).toBe(200_004);
  }
});

/** The agent's listener, with a stand-in for the cluster. */

import { once } from 'node:events';
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';
import { BzzzError } from '../../../src/base/errors.ts';
import { LIMITS } from '../../../src/base/limits.ts';
import type { CallOptions, Connector } from '../../../src/client/types.ts';
import { listen, tokenCheck } from '../../../src/frontends/http-agent/listener.ts';
import { openAgentState } from '../../../src/frontends/http-agent/state.ts';
import { agentApp } from '../../../src/frontends/transit-agent/app.ts';
import { clusterCalls } from '../../../src/frontends/transit-agent/cluster-calls.ts';
import { until } from '../../support/cluster.ts';
import { askAgent } from '../../support/transit-agent.ts';
import { testClock } from '../../support/world.ts';

const DECRYPT = '/v1/transit/db/decrypt/k';
const body = { ciphertext: 'vault:v1:AAAA' };

function directory(): string {
  const dir = mkdtempSync(join(tmpdir(), 'bzzz-agent-test-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  return dir;
}

async function start(
  respond = async (): Promise<object> => ({ plaintext: 'aGk=' }),
  dir = directory(),
) {
  const state = await openAgentState(dir);
  const sent: CallOptions[] = [];
  const call = (_route: string, input: CallOptions) => {
    sent.push(input);
    return respond();
  };
  const clock = testClock(Date.now());
  const deps = { clock, report: () => {}, hasToken: tokenCheck(state.token) };
  const calls = clusterCalls({ version: '1' }, { clock, connector: { call } as Connector });
  const serve = agentApp({ ...deps, calls, metrics: async (host) => `up{host="${host}"} 1` });
  const { url, close } = await listen(
    { host: '127.0.0.1', port: 0, key: state.key, maxConnections: 4 },
    { ...deps, serve },
  );
  onTestFinished(close);
  return { ...state, address: url, sent, clock };
}

it('requires its own token for keys and metrics', async () => {
  const agent = await start();
  for (const token of ['', agent.token.slice(1), `${agent.token}0`]) {
    const headers = { 'x-vault-token': token };
    expect((await askAgent(agent, DECRYPT, body, { headers })).status).toBe(401);
    for (const path of ['/metrics/a', '/v1/auth/token/lookup-self', '/other'])
      expect((await askAgent(agent, path, undefined, { headers })).status).toBe(401);
  }
  expect(agent.sent).toEqual([]);
  expect(await askAgent(agent, DECRYPT, body)).toMatchObject({
    data: { plaintext: 'aGk=' },
    headers: { 'cache-control': 'no-store' },
  });
  expect(agent.sent).toMatchObject([
    { timeoutMs: 57_000, body: { label: 'db', timeoutMs: 55_000 } },
  ]);
  const headers = { authorization: `Bearer ${agent.token}` };
  expect((await askAgent(agent, '/metrics/a', undefined, { headers })).text).toBe('up{host="a"} 1');
});

it('does not forward the native API', async () => {
  const agent = await start();
  expect((await askAgent(agent, '/v1/sign', {})).status).toBe(404);
});

it('describes a token that never expires', async () => {
  const agent = await start();
  expect((await askAgent(agent, '/v1/auth/token/lookup-self')).data).toMatchObject({
    ttl: 0,
    expire_time: null,
  });
  expect((await askAgent(agent, '/v1/auth/token/renew-self', {})).status).toBe(400);
});

it('answers 503 while no host responds, and shares one health probe', async () => {
  let isDown = true;
  const agent = await start(async () => {
    if (isDown) throw new BzzzError('TIMEOUT', 'frozen', { details: { silent: true } });
    return {};
  });
  const health = async () =>
    (await askAgent(agent, '/v1/sys/health', undefined, { headers: {} })).status;
  expect([await health(), await health(), agent.sent.length]).toEqual([503, 503, 1]);
  expect((await askAgent(agent, DECRYPT, body)).status).toBe(503);
  isDown = false;
  agent.clock.advance(1_000);
  expect(await health()).toBe(200);
});

it('refuses a body over the limit', async () => {
  const agent = await start();
  const large = { ...body, name: 'A'.repeat(LIMITS.controlBodyBytes) };
  expect((await askAgent(agent, DECRYPT, large)).status).toBe(413);
});

it('cancels the request of a client that disconnects', async () => {
  const agent = await start(() => new Promise(() => {}));
  const client = new AbortController();
  const asked = askAgent(agent, DECRYPT, body, { signal: client.signal });
  const { signal } = await until('the call', () => agent.sent[0]);
  expect(signal?.aborted).toBe(false);
  client.abort();
  await expect(asked).rejects.toThrow();
  await until('it is canceled', () => signal?.aborted, 10_000);
});

it('closes connections without the token to stay within its limit', async () => {
  const result = Promise.withResolvers<object>();
  const agent = await start(() => result.promise);
  const running = askAgent(agent, DECRYPT, body);
  await until('the call', () => agent.sent[0]);
  const idle = Array.from({ length: 8 }, () =>
    connect(Number(new URL(agent.address).port), '127.0.0.1').resume(),
  );
  await Promise.all(idle.map((socket) => once(socket, 'connect')));
  await until('three are left', () => idle.filter(({ closed }) => !closed).length === 3, 10_000);
  expect((await askAgent(agent, '/metrics/a')).status).toBe(200);
  result.resolve({ plaintext: '' });
  expect((await running).status).toBe(200);
});

it('limits pipelined requests', { timeout: 90_000 }, async () => {
  const agent = await start(() => new Promise(() => {}));
  const socket = connectTls(Number(new URL(agent.address).port), '127.0.0.1', {
    ca: readFileSync(agent.certificateFile),
  });
  onTestFinished(() => void socket.destroy());
  socket.write(
    `GET /v1/transit/keys/k HTTP/1.1\r\nHost: a\r\nX-Vault-Token: ${agent.token}\r\n\r\n`.repeat(
      LIMITS.agentRequests,
    ),
  );
  await until('all are running', () => agent.sent.length === LIMITS.agentRequests, 60_000);
  expect(await askAgent(agent, '/metrics/a')).toMatchObject({
    status: 503,
    headers: { 'retry-after': '1' },
  });
});

it('keeps its token and CA across restarts, and cannot be impersonated', async () => {
  const dir = directory();
  const [first, rival] = await Promise.all([openAgentState(dir), openAgentState(dir)]);
  expect(rival.token).toBe(first.token);
  const saved = {
    ca: readFileSync(first.certificateFile),
    headers: { 'x-vault-token': first.token },
  };
  expect((await askAgent(await start(undefined, dir), DECRYPT, body, saved)).status).toBe(200);
  await expect(askAgent(await start(), DECRYPT, body, saved)).rejects.toThrow('certificate');
});

it('refuses a damaged or public state directory', async () => {
  const dir = directory();
  for (const name of ['tls.key', 'token']) {
    writeFileSync(join(dir, name), '', { mode: 0o600 });
    await expect(openAgentState(dir)).rejects.toThrow(`${name} is damaged`);
  }
  chmodSync(dir, 0o755);
  await expect(openAgentState(dir)).rejects.toMatchObject({ code: 'LOOSE_PERMISSIONS' });
});

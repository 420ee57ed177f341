/** Shares, tokens and other secrets reach only the host that they are meant for. */
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer as createHttpsServer, type Server } from 'node:https';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { ROUTES } from '../../src/api/routes.ts';
import { hostCertificate, pinOf } from '../../src/auth/listener/certificate.ts';
import { formatToken } from '../../src/base/token-text.ts';
import { ControlClient } from '../../src/cli/terminal/client.ts';
import { connect } from '../../src/client/node/connect.ts';
import { dial } from '../../src/client/node/dial.ts';
import { readEndpoints } from '../../src/client/node/endpoints.ts';
import { HttpHost } from '../../src/client/node/http-host.ts';
import { NetworkHarness } from '../auth/harness.ts';
import { inProcess } from '../cli/harness.ts';
import { clientFixture } from './support.ts';

const REFUSED = { code: 'BAD_REQUEST', message: expect.stringContaining('refusing to send') };

describe('with two endpoints', () => {
  it.each(['hybrid', 'real'] as const)('a share goes to neither (%s)', async (backend) => {
    const { bzzz, hosts, during } = clientFixture(2, { backend });
    if (hosts[0]) hosts[0].mode = 'down';
    await expect(during(bzzz.sign('release', 'a', { share: 's' }))).rejects.toMatchObject(REFUSED);
    expect(hosts.flatMap(({ requests: asked }) => asked)).toEqual([]);
    await bzzz.close();
  });

  const SOUNDS_SECRET = /share|^keyPackage|pass|secret|token|invitation|receipt|private/i;
  const secrets = ROUTES.flatMap(({ method, path, operation: { body } }) =>
    Object.keys(body instanceof z.ZodObject ? body.shape : {})
      .filter((field) => SOUNDS_SECRET.test(field))
      .map((field) => [`${method} ${path}`, field] as const),
  );

  it.each(secrets)('%s is not sent with a %s', async (route, field) => {
    const { bzzz, hosts, during } = clientFixture(2);
    const call = bzzz.call(route as never, { body: { [field]: 's', guard: null } } as never);
    await expect(during(call)).rejects.toMatchObject(REFUSED);
    expect(hosts.flatMap(({ requests: asked }) => asked)).toEqual([]);
    await bzzz.close();
  });
});

it.each([0, 2])('a share goes to the host of the only token (%i endpoints)', async (count) => {
  const daemon = await NetworkHarness.start();
  onTestFinished(() => daemon.stop());
  const may = [{ scope: 'sign', key: null, name: '' }] as const;
  const made = await daemon.tokens.create({ name: 'delegate', may, ttlMs: 3_600_000 });
  const { identity, listener } = daemon.access;
  const token = formatToken({ ...made, pin: identity().pin, endpoints: listener.endpoints });
  const endpoints = ['http', 'https']
    .slice(0, count)
    .map((scheme) => `${scheme}://${listener.endpoints[0]}`);
  const bzzz = connect({ tokens: [token], endpoints, outbox: `${daemon.dir}/outbox` });
  await bzzz.sign('release', 'hello', { share: 'the share' });
  await bzzz.close();
  expect(daemon.node.calls.at(-1)).toMatchObject(['sign', { share: 'the share' }]);
});

describe('with two hosts that take turns at one address', () => {
  /** A TLS server with its own key, which records the token ids that it receives. */
  function standIn(id: string) {
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    const names = ['localhost'];
    const serial = randomBytes(16);
    const cert = hostCertificate({ key: privateKey, names, nowMs: Date.now(), serial });
    const key = privateKey.export({ type: 'pkcs8', format: 'pem' });
    const received: string[] = [];
    const server: Server = createHttpsServer({ key, cert }, ({ headers }, response) => {
      received.push(/ (\w+)\./.exec(headers.authorization ?? '')?.[1] ?? '');
      response.end('{}');
    });
    const pin = pinOf(privateKey);
    const token = formatToken({ id, secret: 's'.repeat(43), pin, endpoints: ['127.0.0.1:1'] });
    return { id, server, received, token };
  }

  async function setUp() {
    const [a, b] = [standIn('a'.repeat(16)), standIn('b'.repeat(16))];
    const address = { owner: a };
    const front = createServer((socket) => address.owner.server.emit('connection', socket));
    await once(front.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void front.close());
    const url = `https://127.0.0.1:${(front.address() as AddressInfo).port}`;
    const [endpoint = expect.unreachable()] = readEndpoints([url], [a.token, b.token], []);
    return { a, b, address, url, endpoint };
  }

  it('neither the client library nor the CLI sends a share', async () => {
    const { a, b, url, endpoint } = await setUp();
    const bzzz = connect({ endpoints: [url], tokens: [a.token, b.token], backend: 'real' });
    await expect(bzzz.sign('release', 'a', { share: 's' })).rejects.toMatchObject(REFUSED);
    await bzzz.close();
    const cli = new ControlClient({ socketPath: '', endpoint, timeoutMs: 20_000 });
    const signing = cli.call('POST', '/v1/sign', { json: { share: 's' } });
    await expect(signing).rejects.toMatchObject(REFUSED);
    expect(a.received).toEqual([]);
  });

  it('a token in the environment attracts neither a share nor a setting', async () => {
    const { a, url } = await setUp();
    const home = mkdtempSync(join(tmpdir(), 'secrets-'));
    onTestFinished(() => rmSync(home, { recursive: true }));
    const share = join(home, 'share');
    writeFileSync(share, '{}', { mode: 0o600 });
    const env = { BZZZ_TOKEN: a.token, BZZZ_ENDPOINT: url };
    const bzzz = async (line: string) => (await inProcess(line.split(' '), { home, env })).stderr;
    expect(await bzzz(`sign k --message m --share ${share}`)).toContain('did not name');
    expect(await bzzz('config set notify.url https://hooks.test/SECRET')).toContain('not sent');
    expect(a.received).toEqual([]);
  });

  it('each host receives only its own token', async () => {
    const { a, b, address, endpoint } = await setUp();
    const host = new HttpHost(endpoint, { dial });
    onTestFinished(() => host.close());
    const { signal } = new AbortController();
    const send = async (isRepeatable: boolean): Promise<void> => {
      const { chunks: parts } = await host.send({ method: 'GET', path: '/', signal, isRepeatable });
      for await (const _part of parts);
    };
    // Leaves a connection to the first host open for reuse.
    await send(true);
    address.owner = b;
    await expect(send(false)).rejects.toThrow(/the identity of the host at .* has changed/);
    await send(true);
    expect([a.received, b.received]).toEqual([[a.id], [b.id]]);
  });
});

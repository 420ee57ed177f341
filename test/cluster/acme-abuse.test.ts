/**
 * ACME on real daemons, with a modified holder, mutated requests and a flood of orders. The CA allows
 * only dns-01, and the daemons query only this test's DNS server.
 */
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { Agent, request } from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { AcmeClient, csrPayload, digest, succeeded, type Transport } from '../ca/acme/client.ts';
import { mutator } from '../ca/acme/mutator.ts';
import { testKey } from '../ca/support.ts';
import { createRng } from '../sim/random.ts';
import { Cluster, until } from '../support/cluster.ts';
import { startDnsServer } from '../support/dns-server.ts';
import { addPatchedDaemon, patchedLaunchOptions } from '../support/patched-daemon.ts';

const ORIGIN = 'https://ca.lab:4750';
const FORGER = 2;
const records = new Map<string, { TXT: string[] }>();
let dns: Awaited<ReturnType<typeof startDnsServer>>;
let cluster: Cluster;
let agent: Agent;
let ports: readonly number[];

const via =
  (node: number): Transport =>
  async ({ url, method, contentType, body }) => {
    const { host, pathname: path } = new URL(url);
    const headers = { host, 'content-type': contentType, 'content-length': body.length };
    const sent = request({ agent, host: '127.0.0.1', port: ports[node], method, path, headers });
    const [response] = await once(sent.end(body), 'response');
    return { status: response.statusCode, headers: response.headers, body: await text(response) };
  };

const register = (node: number) =>
  new AcmeClient(via(node)).register(`${ORIGIN}/acme/tls/directory`);

async function validated(client: AcmeClient, name: string) {
  const order = await client.order(name);
  const { url, keyAuthorization } = await client.challenge(order.authorizations[0], 'dns-01');
  records.set(`_acme-challenge.${name}`, { TXT: [digest(keyAuthorization)] });
  let reply = succeeded(await client.post(url, {}));
  // During the flood, a validation can take longer than the host holds the response.
  while (reply.json.status === 'processing') {
    await sleep(1_000 * Number(reply.headers['retry-after']));
    reply = succeeded(await client.post(url));
  }
  expect(reply.outcome).toBe('200 valid');
  records.delete(`_acme-challenge.${name}`);
  return order;
}

beforeAll(async () => {
  dns = await startDnsServer((name) => records.get(name));
  const launch = await patchedLaunchOptions();
  const env = { BZZZ_ACME_DNS_SERVERS: dns.address };
  cluster = await Cluster.start(2, env, (i) => (i === FORGER ? launch : undefined));
  await addPatchedDaemon(cluster, 'faulty/acme-forger.ts', ['--role', 'persistent']);
  ports = [cluster.node(0).port, cluster.node(1).port, Number(launch.listen!.split('/').pop())];
  const ca = { name: 'tls', names: ['*.lab'], url: ORIGIN, acme: '7d', challenges: ['dns-01'] };
  const { chain } = await cluster.founder.post<{ chain: { pem: string } }>('/v1/ca', ca);
  // Close idle connections before the server does, which would reset a request that reuses one.
  agent = new Agent({ keepAlive: true, timeout: 2_000, ca: chain.pem });
  for (const node of ports.keys())
    await until('the listener has its certificate', () => register(node).catch(() => undefined));
});

afterAll(async () => {
  agent?.destroy();
  await cluster?.stop();
  await dns?.stop();
});

it('gives a modified daemon no certificate for an unvalidated name or another key', async () => {
  const client = await register(FORGER);
  const key = testKey();
  const csr = csrPayload(['wiki.lab'], key);
  const forge = async (finalize: string, wanted: object) => {
    const body = Buffer.from(JSON.stringify({ ...wanted, jws: [...client.jws(finalize, csr)] }));
    const { json } = await client.send({ url: `${ORIGIN}/acme/forge`, body });
    return `${json.status} ${json.detail}`;
  };
  const order = await validated(client, 'wiki.lab');
  const unvalidated = await client.order('wiki.lab');
  expect(await forge(unvalidated.finalize, csr)).toMatch(/^refused.*not validated wiki\.lab/);
  expect(await forge(order.finalize, csrPayload(['wiki.lab']))).toMatch(/^refused.*not the one/);
  expect(await forge(order.finalize, csr)).toMatch(/^signed/);

  client.transport = via(0);
  const { json } = await client.post(order.url);
  const leaf = new X509Certificate((await client.post(json.certificate)).body!);
  expect(leaf.checkPrivateKey(key.privateKey)).toBe(true);
  expect(await cluster.founder.get('/v1/ca/tls/certificates?name=wiki.lab')).toMatchObject({
    entries: [{ serial: leaf.serialNumber.toLowerCase() }],
  });
});

it('survives seeded mutations without a server error or a flood of log lines', async () => {
  const client = await register(0);
  const next = mutator(createRng(8_555), client, (await validated(client, 'db.lab')).url, 'db.lab');
  const logLines = async () => (await cluster.founder.log()).split('\n').length;
  const before = await logLines();
  for (let i = 0; i < 600; i++) {
    const { status, headers, body } = await client.send(next());
    expect(status, `mutation ${i}: ${body}`).toBeLessThan(500);
    if (status >= 400) expect(headers['content-type']).toBe('application/problem+json');
  }
  const huge = await client.send({ url: client.kid, body: Buffer.alloc(40_000) });
  expect(huge.outcome).toBe('413 malformed');
  expect((await logLines()) - before).toBeLessThan(30);
  expect(cluster.nodes.map(({ running }) => running)).toEqual([true, true, true]);
});

it('keeps signing with other keys during a flood of orders', async () => {
  await cluster.founder.json([
    'key',
    'create',
    'release',
    '--suite',
    'ed25519',
    '--threshold',
    '2',
    '--parties',
    '3',
  ]);
  let [orders, issued, isFlooding] = [0, 0, true];
  const flood = Array.from({ length: 24 }, async (_, i) => {
    const client = await register(i % 2);
    while (isFlooding) {
      const name = `host${orders++}.lab`;
      try {
        succeeded(await client.post((await validated(client, name)).finalize, csrPayload([name])));
        issued++;
      } catch (error) {
        expect(String(error)).toMatch(/429 rateLimited|503 serverInternal/);
      }
    }
  });
  const signing = async () => {
    await until('the flood is being signed', async () => issued > 0);
    for (let i = 0; i < 10 || issued < 10; i++) {
      const signed = await cluster.founder.post('/v1/sign', {
        key: 'release',
        message: `${1_000 + i}`,
      });
      expect(signed).toHaveProperty('signature');
    }
  };
  const stop = () => {
    isFlooding = false;
  };
  await Promise.all([...flood, signing().finally(stop)]);
});

/** Two real daemons get an access list, and serve users on their peer ports. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { HOSTS_HEADER, hostsDigest } from '../../src/access/hosts-digest.ts';
import { nextList, type SignedList } from '../../src/access/list.ts';
import type { ClusterId } from '../../src/base/brands.ts';
import type { AccessResponse } from '../../src/schemas/access-schemas.ts';
import { admin, firstList, signedBy, user } from '../access/support.ts';
import { type ApiHost, clientOf, listBody, logIn, tryLogIn } from '../auth/user-client.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';

let cluster: Cluster;
let [a, b] = [] as unknown as [TestNode, TestNode];
let first: SignedList;

const accessOf = (node: TestNode) => node.get<AccessResponse>('/v1/access');

async function hostOf(node: TestNode): Promise<ApiHost> {
  const { clusterId, host, hosts } = await accessOf(node);
  const { pin = '', endpoints = [] } = hosts.find(({ peerId }) => peerId === host) ?? {};
  return { clusterId, peerId: host, pin, port: Number(endpoints[0]?.split(':')[1]) };
}

beforeAll(async () => {
  cluster = await Cluster.start(2);
  [a, b] = [cluster.node(0), cluster.node(1)];
  const clusterId = (await accessOf(a)).clusterId as ClusterId;
  first = firstList([admin('ann'), user('bob')], { clusterId });
});
afterAll(() => cluster?.stop());

test('the first list starts the listener on the peer port, without a restart', async () => {
  expect(await accessOf(a)).toMatchObject({ mode: 'none', link: null, hosts: [] });
  await expect(clientOf(a).call('GET /livez')).rejects.toThrow();
  expect(existsSync(join(a.dataDir, 'http.key'))).toBe(false);
  await a.post('/v1/access/init', listBody(first));
  const { hosts, warnings } = await b.post<AccessResponse>('/v1/access/init', listBody(first));
  expect(warnings).toEqual([]);
  expect(hosts.map(({ endpoints }) => endpoints)).toEqual(
    [a, b].map(({ port }) => [`127.0.0.1:${port}`]),
  );
  const { json, headers } = await (await logIn(await hostOf(b), 'bob')).call('GET /v1/whoami');
  expect(json).toMatchObject({ caller: 'login bob', host: b.peerId, hosts });
  expect(headers[HOSTS_HEADER]).toBe(hostsDigest(json.hosts));
});

test('a token of one host is not valid on another', async () => {
  const { json } = await tryLogIn(await hostOf(a), 'bob');
  expect(await clientOf(a, json.token).status('GET /v1/whoami')).toBe(200);
  expect(await clientOf(b, json.token).status('GET /v1/whoami')).toBe(401);
});

test('300 jobs from one address log in at once', async () => {
  const host = await hostOf(a);
  const job = async () => (await logIn(host, 'bob')).status('GET /v1/whoami');
  expect(new Set(await Promise.all(Array.from({ length: 300 }, job)))).toEqual(new Set([200]));
});

test('a host that missed a removal applies it after a restart, also on port 0', async () => {
  const { pin } = await hostOf(b);
  await b.post('/v1/tokens', { name: 'bob', may: ['read'], ttlMs: 3_600_000 });
  await b.kill();
  const next = signedBy(nextList([first], { users: [admin('ann')] }), 'ann');
  expect((await clientOf(a).call('POST /v1/access', listBody(next))).json).toEqual({
    hash: next.hash,
  });
  await b.start({ BZZZ_LISTEN: '/ip4/127.0.0.1/tcp/0' });
  const host = await hostOf(b);
  expect(host.pin).toBe(pin);
  expect((await tryLogIn(host, 'bob')).json.error.details).toEqual({ login: 'unknown' });
  await logIn(host, 'ann');
  await until('the revocation', async () => (await b.get<unknown[]>('/v1/tokens')).length === 0);
});

test('an explicit BZZZ_HTTP_LISTEN=off stays off, with a warning', async () => {
  await b.kill();
  await b.start({ BZZZ_HTTP_LISTEN: 'off' });
  await expect(clientOf(b).call('GET /livez')).rejects.toThrow();
  const { warnings } = await b.get<{ warnings: string[] }>('/v1/status');
  expect(warnings.join()).toContain('users cannot log in to this host: BZZZ_HTTP_LISTEN is off');
});

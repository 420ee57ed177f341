/** `dht peers` and `dht find` on six hosts, of which five hold each record. */
import { randomBytes } from 'node:crypto';
import { beforeAll, expect, it } from 'vitest';
import type { ContactResponse, ReplicasResponse } from '../../src/schemas/dht-schemas.ts';
import { type Cluster, type TestNode, until } from '../support/cluster.ts';
import { type } from '../support/doc-shell.ts';
import { steps } from '../support/pages.ts';
import { sharedCluster } from '../support/shared-cluster.ts';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await sharedCluster();
});

const find = (node: TestNode, address: string): Promise<ReplicasResponse> =>
  node.get(`/v1/dht/find?${new URLSearchParams({ address })}`);

const complete = (address: string): Promise<ReplicasResponse> =>
  until(`all replicas of ${address}`, async () => {
    const found = await find(cluster.founder, address);
    const { parts } = found;
    return parts.every((part) => part.expected.every((p) => part.actual.includes(p))) && found;
  });

const put = async (path: string, bytes: Uint8Array | string): Promise<string> =>
  (await cluster.founder.json<{ address: string }>(['put', path, '-'], bytes)).address;

it('lists the other members in the routing table', async () => {
  const [a, b] = await until('full tables', async () => {
    const asked = [cluster.node(0), cluster.node(1)];
    const tables = await Promise.all(asked.map((n) => n.get<ContactResponse[]>('/v1/dht/peers')));
    return tables.every(({ length }) => length === 5) && tables;
  });
  const { bucket } = b!.find(({ peerId }) => peerId === cluster.founder.peerId)!;
  expect(a).toContainEqual(expect.objectContaining({ peerId: cluster.node(1).peerId, bucket }));
  expect(await type(cluster.founder, steps('dht:peers'))).toMatch(/ n2 +\d+ +connected +\/ip4\//);
});

it('finds a small file on all members, and tells a silent member from a missing replica', async () => {
  await complete(await put('inspected/page.md', 'hello'));
  const observer = cluster.node(5);
  await observer.kill('SIGSTOP');
  try {
    const lines = steps('dht:find', { 'handbook/page.md': 'inspected/page.md' });
    const text = await type(cluster.founder, lines);
    expect(text).toMatch(/^content: 6 expected, \d present, \d no answer$/m);
    expect(text).toMatch(/^n6 +yes +no answer$/m);
  } finally {
    await observer.kill('SIGCONT');
  }
});

it('finds a large file, also by its hash, and a record', async () => {
  await cluster.meshed();
  const address = await put('inspected/large', randomBytes(600_000));
  const { pin, parts } = await complete(address);
  expect(parts.map(({ kind, expected }) => [kind, expected.length])).toEqual([
    ['block-list', 5],
    ['blocks', 5],
  ]);
  expect(await find(cluster.node(5), pin!)).toMatchObject({ pin, parts: { length: 2 } });
  const record = await complete('ucxl://leader:slurp@lab:election/current');
  expect(record).toMatchObject({ pin: null, parts: [{ kind: 'record', expected: { length: 5 } }] });
});

it.each([
  [`bafkrei${'a'.repeat(52)}`, 4, /content: 5 expected, 0 present/],
  ['inspected/absent', 4, /^error: /],
  ['ucxl://self:node@lab:registry/self', 2, /has no replicas in the DHT/],
  ['ucxl://any:b@lab:d/**', 2, /^error: /],
])('fails for %s', async (address, code, text) => {
  const ran = await cluster.founder.cli(['dht', 'find', address]);
  expect([ran.code, ran.stdout + ran.stderr]).toEqual([code, expect.stringMatching(text)]);
});

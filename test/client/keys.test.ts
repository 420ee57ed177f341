/** The library's key and leader methods with a login, on hosts that fail, lie or run 0.7. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { validate } from '../../src/base/api-input.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { createWithDefaults } from '../../src/client/checks/create-key.ts';
import type { HostClient } from '../../src/client/host-client.ts';
import { pageOf } from '../../src/client/key-pages.ts';
import { type ConnectOptions, connect, type Key } from '../../src/client/node/connect.ts';
import { loginFromTokens } from '../../src/client/node/login-file.ts';
import { sendKeyRequest } from '../../src/client/send-key-request.ts';
import { keyHintOf } from '../../src/threshold/decrypt/tdh2.ts';
import { KEY } from '../api/fake-node.ts';
import { type FakeHost, fakeCluster, loginText } from './login-hosts.ts';

const keyOf = (name: string) => ({ ...KEY, name, keyId: `id of ${name}` }) as Key;
const NAMES = ['k1', 'k2', 'k3', 'k4', 'k5'];
const KEYS = ['a', ...NAMES, 'z'].map(keyOf);

const listing =
  (keys: readonly Key[]): FakeHost['serve'] =>
  ({ fields }) =>
    pageOf(keys, { ...fields, limit: fields.limit ? Number(fields.limit) : undefined });

async function setUp(options: ConnectOptions = {}) {
  const cluster = await fakeCluster();
  const warnings: string[] = [];
  const bzzz = connect({
    backend: 'real',
    login: loginFromTokens([loginText(cluster.link)], { HOME: cluster.home }, {}),
    outbox: `${cluster.home}/outbox`,
    onWarning: (text) => warnings.push(text),
    ...options,
  });
  onTestFinished(() => bzzz.close());
  const serve = (handler: FakeHost['serve']): void => {
    for (const host of cluster.hosts) host.serve = handler;
  };
  serve(listing(KEYS));
  const names = () => Array.fromAsync(bzzz.keys({ prefix: 'k', pageSize: 2 }), ({ name }) => name);
  return { ...cluster, bzzz, warnings, serve, names };
}

it('decrypt() sends no ciphertext of another key', async () => {
  const { bzzz, hosts, serve } = await setUp();
  serve(({ path }) => (path === '/v1/decrypt' ? { key: KEY.name, plaintext: btoa('text') } : KEY));
  const decrypt = (publicKey: string) => {
    const hint = keyHintOf(Buffer.from(publicKey, 'hex'));
    return bzzz.decrypt(KEY.name, Uint8Array.of(1, ...hint, ...new Uint8Array(200)));
  };
  await expect(decrypt('07')).rejects.toMatchObject({ code: 'NOT_DECRYPTABLE' });
  expect(hosts.flatMap((host) => host.requests('/v1/decrypt'))).toEqual([]);
  expect(Buffer.from(await decrypt(KEY.publicKey)).toString()).toBe('text');
});

describe('keys()', () => {
  const LIES: Record<string, FakeHost['serve']> = {
    'ends the list': () => [],
    'hides a key': listing(KEYS.filter(({ name }) => name !== 'k3')),
    "falsifies a key's Bitcoin output": listing(
      KEYS.map((key) => ({ ...key, taproot: { outputKey: '00', scriptPubKey: '00' } })),
    ),
    'repeats a page': () => KEYS.slice(1, 3),
    'invents keys without end': ({ fields }) =>
      [0, 1].map((n) => keyOf(`${fields.after || 'k'}${n}`)),
  };

  it.each(Object.keys(LIES))('is complete or fails if a host %s', async (lie) => {
    const { a, c, names } = await setUp();
    a.serve = LIES[lie]!;
    expect(await names()).toEqual(NAMES);
    c.mode = 'down';
    await expect(names()).rejects.toMatchObject({ code: 'CONFLICT' });
  });

  it('needs two hosts, and asks each only for pages', async () => {
    const { a, b, c, names } = await setUp();
    a.mode = 'down';
    expect(await names()).toEqual(NAMES);
    expect(b.requests('/v1/keys').map(({ fields }) => fields.limit)).toEqual(['2', '2', '2']);
    c.mode = 'down';
    await expect(names()).rejects.toMatchObject({ code: 'NO_QUORUM' });
  });

  it('votes on each key if all hosts differ', async () => {
    const { a, b, names, warnings } = await setUp();
    a.serve = () => [];
    b.serve = listing([...KEYS, keyOf('k0')]);
    expect(await names()).toEqual(NAMES);
    expect(warnings).toEqual(['omitted 1 key that no second host confirms']);
  });

  it('keeps keys of one name on one page', async () => {
    const { serve, names } = await setUp();
    serve(listing([...KEYS, { ...keyOf('k2'), keyId: 'twin' }]));
    expect(await names()).toEqual([...NAMES, 'k2'].sort());
  });
});

describe('a new key on hosts that run 0.7', () => {
  async function creating() {
    const cluster = await setUp();
    const members = cluster.link.hosts.map(({ peerId }) => ({ peerId, role: 'persistent' }));
    const requesters = members.map(({ peerId }) => peerId).sort();
    let key: object | undefined;
    cluster.serve(({ path, fields: { name, suite, threshold, guard } }) => {
      if (path === '/v1/roster') return { members };
      validate('body', z.object({ guard: z.object({}).optional() }), { guard });
      if (path === '/v1/keys')
        key = {
          ...KEY,
          name,
          suite,
          threshold,
          guard,
          parties: members,
          requesters,
          purpose: '',
          limits: {},
        };
      if (key === undefined || !['/v1/keys', `/v1/keys/${Object(key).name}`].includes(path))
        throw new BzzzError('NOT_FOUND', 'no such key');
      return key;
    });
    return cluster;
  }

  it('is guarded by default, also with a host down', async () => {
    const { a, bzzz, warnings } = await creating();
    a.mode = 'down';
    expect(await bzzz.createKey('k')).toMatchObject({ threshold: 2, guard: { approvals: 0 } });
    expect((await bzzz.createKey('open', { guard: false })).guard).toBeUndefined();
    expect(warnings).toEqual([]);
  });

  it('from call() is guarded too, unless the guard is null', async () => {
    const { bzzz } = await creating();
    const body = { name: 'k', suite: 'ed25519', threshold: 2, parties: 3 };
    expect((await bzzz.call('POST /v1/keys', { body })).guard).toEqual({ approvals: 0 });
    const open = { ...body, name: 'open', guard: null };
    expect((await bzzz.call('POST /v1/keys', { body: open })).guard).toBeUndefined();
  });

  it.each([
    ['AQ==', { approvals: 0 }],
    [null, undefined],
  ])('of a token follows the access list %s', async (list, guard) => {
    const unchecked = async () => ({ user: null, list });
    const cluster = { unchecked } as unknown as HostClient;
    const sent = await sendKeyRequest(
      cluster,
      'POST /v1/keys/import',
      { body: {} },
      async (one) => one,
    );
    expect(sent.body).toEqual({ guard });
  });
});

it("createKey() keeps an agent's refusal of an existing key", async () => {
  const refusal = new BzzzError('CONFLICT', 'a key named k already exists');
  const unchecked = async (route: string) => (route === 'GET /v1/whoami' ? { user: {} } : KEY);
  const agent = { unchecked } as unknown as HostClient;
  const post = () => Promise.reject(refusal);
  const options = { guard: true, parties: 3 };
  await expect(createWithDefaults(agent, post, 'k', options)).rejects.toBe(refusal);
});

it('leaders() ignores a liar, outlasts an election and a lost host, and ends on close', async () => {
  const { a, b, bzzz, serve } = await setUp();
  serve(() => ({ peerId: 'a', term: 1 }));
  a.serve = () => ({ peerId: 'a', term: 99 });
  const leaders = bzzz.leaders();
  expect((await leaders.next()).value).toEqual({ peerId: 'a', term: 1 });
  a.mode = 'down';
  b.serve = () => {
    serve(() => ({ peerId: 'b', term: 2 }));
    throw new BzzzError('NO_LEADER', 'the cluster has no leader');
  };
  expect((await leaders.next()).value).toEqual({ peerId: 'b', term: 2 });
  b.mode = 'down';
  await expect(bzzz.leaders({ patienceMs: 0 }).next()).rejects.toMatchObject({ code: 'NO_QUORUM' });
  const last = leaders.next();
  await bzzz.close();
  expect((await last).done).toBe(true);
});

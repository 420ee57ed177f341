/** Users' permissions on every route, against three real nodes in this process. */
import { once } from 'node:events';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ALL_ROUTES } from '../../scripts/generate/all-routes.ts';
import { nextList, type SignedList } from '../../src/access/list.ts';
import { signStatement } from '../../src/access/statements.ts';
import type { User } from '../../src/access/types.ts';
import type { KeyId } from '../../src/base/brands.ts';
import { toHex } from '../../src/base/bytes.ts';
import { withFlags } from '../../src/base/hints.ts';
import { bearerOf, parseToken } from '../../src/base/token-text.ts';
import { sshFingerprint, sshKeyBlob } from '../../src/formats/ssh-key.ts';
import { DECISION_TYPE } from '../../src/ucxl/decisions/names.ts';
import { newEncryptionKey } from '../../src/ucxl/encrypted/keys.ts';
import { FILE_ROOT } from '../../src/ucxl/file-paths.ts';
import { admin, firstList, loginKeyOf, signedBy, user } from '../access/support.ts';
import { ROUTE_ROWS } from '../budget/clients.ts';
import { World } from '../budget/world.ts';
import { until } from '../net/support.ts';
import { type ApiHost, clientOf, listBody, logIn } from './user-client.ts';

const DECISION = { id: 'why', kind: 'design', status: 'accepted', reasons: [], refs: [] };

const world = new World();
let host: ApiHost;
let list: SignedList;

const at = (path: string) => `${FILE_ROOT}/${path}`;
const as = (name: string) => logIn(host, name);
const get = (verb: string, address: string) =>
  `GET /v1/records/${verb}?${new URLSearchParams({ address })}`;
const file = (path: string, bytes = path) => ({ address: at(path), bytes, encoding: 'utf8' });
const addressesIn = (data: { found: { address: string }[] }) =>
  data.found.map((one) => one.address);

async function put(body: object) {
  type Written = { response: { data: { pin: string } } };
  return (await world.target.call<Written>('POST', '/v1/records/put', body)).response.data;
}

async function submit(users: readonly User[], to = world.target) {
  list = signedBy(nextList([list], { users }), 'ann');
  expect((await clientOf(to).call('POST /v1/access', listBody(list))).json).toEqual({
    hash: list.hash,
  });
}

beforeAll(async () => {
  await world.start();
  const { node, peerId, port, call } = world.target;
  const { clusterId } = node.roster.view;
  host = { clusterId, peerId, port, pin: node.accessLists.ownAddress?.pin ?? '' };
  await call('POST', '/v1/keys', { name: 'vault', suite: 'tdh2', threshold: 2, parties: 3 });
  const keys = node.party.keys().map(({ name, keyId }) => [name, keyId as KeyId] as const);
  const everything = ['read', 'write', 'unseal:/', 'sign:release', 'approve:release', 'audit'];
  const users = [
    admin('ann'),
    admin('leaver'),
    admin('everything', { may: everything }),
    user('nobody'),
    user('reader', { may: ['read:docs/'] }),
    user('writer', { may: ['write:*.md', 'write:docs/'] }),
    user('any-writer', { may: ['write'] }),
    user('opener', { may: ['unseal:docs/', 'read:private/'] }),
    user('auditor', { may: ['audit'] }),
    user('signer', { may: ['sign:release'] }),
    user('limited', { allow: [['release', 'raw']] }),
    user('approver', { may: ['approve:release'] }),
    user('revoker', { may: ['revoke:release'] }),
    user('labeled', { may: ['decrypt:vault/db'] }),
  ];
  list = firstList(users, { clusterId, keys });
  for (const one of [world.target, world.honest, world.mallory])
    await one.call('POST', '/v1/access/init', listBody(list));
  await put(file('docs/a'));
  await put(file('private/b'));
}, 240_000);
afterAll(() => world.stop());

describe('access/init', () => {
  it("refuses the cluster's own key as a credential", async () => {
    const { publicKey } = world.target.node.party.key('release');
    const fingerprint = sshFingerprint(sshKeyBlob(Buffer.from(publicKey, 'hex')));
    const users = [admin('eve', { credentials: [{ type: 'ssh', fingerprint }] })];
    const body = listBody(firstList(users, { clusterId: list.list.clusterId }));
    await expect(world.target.call('POST', '/v1/access/init', body)).rejects.toThrow(
      'own key release',
    );
  });
});

/** Returns the routes that do not refuse the user. No request is about a file in `docs/`. */
async function admitted(
  name: string,
  isWanted = (scope: string) => scope !== 'open',
  key = 'release',
) {
  const client = await as(name);
  const routes: string[] = [];
  for (const { name: route, operation } of ALL_ROUTES) {
    if (!isWanted(operation.scope) || route === 'POST /v1/logout') continue;
    const { query = {}, body, param = key } = ROUTE_ROWS[route]?.request(0) ?? {};
    const line = `${route.replace(/:\w+/, param)}?${new URLSearchParams(query)}`;
    if ((await client.status(line, body)) !== 403) routes.push(route);
  }
  return routes.sort();
}

/** Each of these shows a user only the hosts, or what concerns that user. */
const FOR_ALL = [
  'GET /v1/approvals',
  'GET /v1/approvals/:id/message',
  'POST /v1/approvals/:id/approve',
  'POST /v1/approvals/:id/deny',
  // Each request of a batch is checked like a single one.
  'POST /v1/batch',
  'DELETE /v1/batch/:id',
  'GET /v1/overview',
  'GET /v1/leader',
  'GET /v1/roster',
  'GET /v1/status',
  'GET /v1/whoami',
];
// These check the key once they have found the result.
const RESULTS = ['GET /v1/results', 'POST /v1/results/verify'];
const KEY_READS = [
  ...RESULTS,
  'GET /v1/ca',
  'GET /v1/ca/:key',
  'GET /v1/ca/:key/certificates',
  'GET /v1/ca/:key/lists',
  'GET /v1/keys',
  'GET /v1/keys/:name',
  'GET /v1/keys/:name/export',
  'POST /v1/keys/:name/verify',
  'POST /v1/keys/:name/encrypt',
];

describe('on every route', () => {
  it.each([
    ['nobody', []],
    ['reader', ['GET /v1/records/discover', 'GET /v1/records/watch']],
    ['auditor', ['GET /v1/audit', 'GET /v1/audit/score', 'GET /v1/audit/verify']],
    ['approver', KEY_READS],
    [
      'signer',
      [
        ...KEY_READS,
        'POST /v1/sign',
        'POST /v1/sign/psbt',
        'POST /v1/ca/:key/certificates',
        'POST /v1/ca/:key/renew',
      ],
    ],
    ['revoker', [...KEY_READS, 'POST /v1/ca/:key/revoke', 'POST /v1/ca/:key/lists']],
    [
      'labeled',
      [...RESULTS, 'GET /v1/ca', 'GET /v1/keys', 'POST /v1/decrypt', 'POST /v1/decrypt/age'],
    ],
  ])('%s is refused by default', async (name, more) => {
    expect(await admitted(name)).toEqual([...FOR_ALL, ...more].sort());
  });

  it('no user can act for a host', async () => {
    const isHostScope = (scope: string) => ['owner', 'replace'].includes(scope);
    expect(await admitted('everything', isHostScope)).toEqual([]);
  });

  it('the status hides warnings from a user without read', async () => {
    expect((await (await as('ann')).call('GET /v1/status')).json.warnings).not.toEqual([]);
    expect((await (await as('nobody')).call('GET /v1/status')).json.warnings).toEqual([]);
  });
});

it("counts a host token's files and locks against that token", async () => {
  const { call, node, peerId } = world.target;
  const { token } = await call<{ token: string }>('POST', '/v1/tokens', {
    name: 'ci',
    may: ['write'],
  });
  const client = clientOf(host, bearerOf(parseToken(token)));
  await client.call('POST /v1/records/put', file('ci/file'));
  await client.call('POST /v1/locks/acquire', {
    address: 'ci/lock',
    owner: 'o'.repeat(16),
    ttlMs: 600_000,
  });
  for (const path of ['ci/file', 'ci/lock'])
    expect(await node.records.files.store.topHeads(at(path), 1)).toMatchObject([
      { account: `token ci of ${peerId}` },
    ]);
});

describe('a path permission', () => {
  it.each(['reader', 'writer'])('lets %s read only its files', async (name) => {
    const client = await as(name);
    for (const verb of ['get', 'content', 'resolve', 'history', 'navigate', 'query']) {
      expect([verb, await client.status(get(verb, at('docs/a')))]).toEqual([verb, 200]);
      const { text } = await client.call(get(verb, at('private/b')));
      expect(text).toContain(`bzzz user edit ${name} --add read:private/b`);
    }
    const { json } = await client.call(get('discover', 'ucxl://any:any@any:any/**'));
    expect(addressesIn(json.response.data)).toEqual([at('docs/a')]);
    const exact = await client.call(get('discover', at('private/b')));
    expect(exact.json.response.data.found).toEqual([]);
  });

  it('does not read other content by its hash', async () => {
    const client = await as('reader');
    const [own, other] = [await put(file('docs/a')), await put(file('private/b'))];
    expect(await client.status(get('get', at(`*=${own.pin}/docs/a`)))).toBe(200);
    expect(await client.status(get('get', at(`*=${other.pin}/docs/a`)))).toBe(403);
    expect(await client.status(get('get', other.pin))).toBe(403);
  });

  it("does not read the cluster's records, even if it covers every address", async () => {
    const client = await as('any-writer');
    expect(await client.status(get('get', at('private/b')))).toBe(200);
    expect(await client.status(get('get', world.target.node.party.key('release').address))).toBe(
      403,
    );
  });

  it('lists values by plain path, and continues with a watch', async () => {
    const client = await as('reader');
    for (const address of ['docs/values/ä', 'private/values/b'])
      await put({ address, bytes: '6869', type: 'text/plain' });
    const { json } = await client.call(`${get('discover', '*/values')}&values=true`);
    const { found, cursor } = json.response.data;
    const value = { path: 'docs/values/ä', bytes: '6869', size: 2, type: 'text/plain' };
    expect(found).toMatchObject([value]);
    await put({ address: 'docs/values/c', bytes: '0a0b' });
    const stream = await client.open(`${get('watch', 'docs/values')}&values=true&from=${cursor}`);
    let text = '';
    for await (const chunk of stream) {
      text += chunk;
      if (text.includes('event: put')) break;
    }
    expect(text).toMatch(/"path":"docs\/values\/c".*"bytes":"0a0b"/);
    expect(await client.status(get('get', 'docs/../private/values/b'))).toBe(403);
  });

  it('drops history only with the permission operate', async () => {
    const client = await as('writer');
    const write = (path: string, more = {}) =>
      client.call('POST /v1/records/put', { ...file(path), ...more });
    const read = async (verb: string, path: string) =>
      (await client.call(get(verb, path))).json.response.data;
    for (let n = 0; n < 4; n++) await write('docs/long');
    expect((await write('docs/long', { keep: 1 })).json.error.code).toMatch('UNAUTHORISED');
    const compact = { address: 'docs/long', keep: 2 };
    expect((await client.call('POST /v1/records/compact', compact)).status).toBe(403);
    expect(await world.target.call('POST', '/v1/records/compact', compact)).toMatchObject({
      response: { data: { address: at('docs/long'), version: 4, keep: 2, first: 3 } },
    });
    expect(await read('get', 'docs/long')).toMatchObject({ version: 4, keep: 2 });
    await put({ ...file('docs/long'), keep: 1 });
    expect(await read('history', 'docs/long')).toMatchObject([{ version: 5, keep: 1 }]);
    await client.call('POST /v1/records/put?ttlMs=600000&keep=1', file('docs/brief'));
    expect(await read('resolve', 'docs/brief')).toMatchObject({ ttlMs: 600_000, keep: 1 });
    expect(await read('history', 'docs/brief')).toMatchObject([{ ttlMs: 600_000 }]);
  });

  it('is suggested for the path of a refused request', async () => {
    const client = await as('nobody');
    const hintOf = async (route: string) =>
      /--add '?([^`']+)/.exec((await client.call(route)).text)?.[1];
    expect(await hintOf(`POST /v1/records/put?address=${at('docs/a')}`)).toBe('write:docs/a');
    for (const verb of ['discover', 'watch'])
      expect(await hintOf(get(verb, at('docs/**')))).toBe('read:docs/**');
    expect(await hintOf(get('watch', 'ucxl://invalid'))).toBe('read:PATH');
  });

  it("refuses a TTL or a cursor in the library's terms, which the command converts", async () => {
    const client = await as('writer');
    const lock = { address: 'docs/lock', owner: 'o'.repeat(16), ttlMs: 10 };
    expect((await client.call('POST /v1/locks/acquire', lock)).text).toContain('a TTL of 10 ms');
    const { text } = await client.call(`${get('watch', at('docs/**'))}&from=x`);
    expect(text).toContain('the field `cursor`');
    for (const [more, option, flag] of [
      [{ ttlMs: 5_000 }, '`keep: 1`', 'add --keep 1'],
      [{ ttlMs: 5_000, ack: 'local' }, "`ack: 'quorum'`", 'use --ack quorum'],
      [{ keep: 2, ack: 'local' }, "`ack: 'quorum'`", 'use --ack quorum'],
    ] as const) {
      const { text } = await client.call('POST /v1/records/put', { ...file('docs/a'), ...more });
      expect(text).toContain(option);
      expect(withFlags(text)).toContain(flag);
    }
  });

  it('filters a watch', async () => {
    const stream = await (await as('reader')).open(get('watch', at('**')));
    await put(file('private/watched'));
    await put(file('docs/watched'));
    let text = '';
    for await (const chunk of stream) {
      text += chunk;
      if (text.includes('docs/watched')) break;
    }
    expect(text).toContain('docs/watched');
    expect(text).not.toContain('private');
  });

  it('does not follow links to hidden files', async () => {
    const links = [{ to: at('docs/a'), type: 'depends-on' }];
    for (const path of ['docs/why', 'private/why'])
      await put({ ...file(path, JSON.stringify({ ...DECISION, links })), type: DECISION_TYPE });
    const { json } = await (await as('reader')).call(`${get('query', at('docs/a'))}&back=1`);
    expect(addressesIn(json.response.data)).toEqual([at('docs/why')]);
  });

  it('is needed to unseal, even by an administrator', async () => {
    const unseal = async (name: string, path: string) => {
      const { preamble } = newEncryptionKey(list.list.clusterId, at(path), [world.target.peerId]);
      const body = { address: at(path), preamble: toHex(preamble) };
      return (await as(name)).status('POST /v1/records/unseal', body);
    };
    expect(await unseal('opener', 'docs/a')).toBe(200);
    expect(await unseal('opener', 'private/b')).toBe(403);
    expect(await unseal('ann', 'docs/a')).toBe(403);
  });
});

describe('a key permission', () => {
  it.each(['signer', 'limited'])('shows %s only its key', async (name) => {
    const client = await as(name);
    for (const route of ['GET /v1/keys', 'GET /v1/keys?signable=1'])
      expect((await client.call(route)).json).toMatchObject([{ name: 'release' }]);
    expect(await client.status('GET /v1/keys/release/export?format=ssh')).toBe(200);
    expect(await client.status('GET /v1/transit/keys/release')).toBe(200);
    expect(await client.status('GET /v1/transit/keys/vault')).toBe(403);
    expect(await client.status('POST /v1/sign', { key: 'release', message: 'ab' })).toBe(200);
  });

  it('with a label decrypts only that label', async () => {
    const client = await as('labeled');
    const roundTrip = async (label: string) => {
      const { json } = await client.call('POST /v1/keys/vault/encrypt', {
        plaintext: 'AQ==',
        label,
      });
      return client.call('POST /v1/decrypt', { key: 'vault', ciphertext: json.ciphertext, label });
    };
    expect((await roundTrip('db')).json).toMatchObject({ plaintext: 'AQ==' });
    const { error } = (await roundTrip('mail')).json;
    expect(error.code).toBe('UNAUTHORISED');
    expect(JSON.stringify(error)).toContain('--add decrypt:vault/mail');
  });
});

it("a synced removal ends the user's streams, host tokens and invitations, and no others", async () => {
  const { node, auditEvents } = world.target;
  const [leaver, ann] = [await as('leaver'), await as('ann')];
  const token = await node.tokens.create({ name: 'leaver', may: [{ scope: 'read' }], ttlMs: 1e6 });
  const invited = [
    await leaver.call('POST /v1/invitations', {}),
    await ann.call('POST /v1/invitations', {}),
  ];
  const ended = once((await leaver.open('GET /v1/events')).resume(), 'close');
  const events = await ann.open('GET /v1/events?kind=access.');
  let text = '';
  events.on('data', (chunk) => (text += chunk));
  await submit(
    list.list.users.filter(({ name }) => name !== 'leaver'),
    world.honest,
  );
  await ended;
  await until('the event', () => text.includes('"removed":["leaver"]'));
  events.destroy();
  expect(await leaver.status('GET /v1/whoami')).toBe(401);
  expect(await clientOf(host, bearerOf(token)).status('GET /v1/whoami')).toBe(401);
  const all = await node.invitations.list();
  expect(invited.map(({ json }) => all.find(({ id }) => id === json.id)?.state)).toEqual([
    'revoked',
    'open',
  ]);
  expect(auditEvents.filter(({ action }) => action === 'user.removed')).toMatchObject([
    { details: { name: 'leaver', signedBy: ['ann'] } },
  ]);
  expect((await ann.call('GET /v1/access/history')).json.lists).toHaveLength(2);
  expect((await ann.call(`GET /v1/access/history?after=${list.hash}`)).json.lists).toEqual([]);
});

describe('a prefix', () => {
  const hosts = () => [world.target, world.honest, world.mallory];
  const withPrefixes = () => [
    ...list.list.users,
    user('shop', { may: ['keys:rel'] }),
    user('reading-shop', { may: ['keys:rel', 'read'] }),
    user('granted-shop', { may: ['keys:rel', 'sign:release'] }),
    admin('admin-shop', { may: ['keys:rel'] }),
    user('rival', { may: ['keys:other-'] }),
  ];

  async function create(name: string, key: string) {
    const options = JSON.stringify({ name: key });
    const body = { options, via: world.target.peerId, expires: Date.now() + 60_000 };
    const loginKey = loginKeyOf(name, Date.now(), list.list.clusterId);
    const evidence = signStatement('creation', body, loginKey).toBase64();
    return (await as(name)).call('POST /v1/owned-keys', { name: key, evidence });
  }

  it('reaches every host', async () => {
    await submit(withPrefixes());
    await until('the list', () =>
      hosts().every(({ node }) => node.accessLists.current?.hash === list.hash),
    );
  });

  it('lets only its users create a key, and the holders audit who did', async () => {
    expect((await create('shop', 'rel-1')).json).toMatchObject({ owner: { user: 'shop' } });
    for (const name of ['rival', 'ann']) expect((await create(name, 'rel-1')).status).toBe(403);
    await until('the audit event', () =>
      world.honest.auditEvents.some(
        ({ action, details }) => action === 'key.created' && details?.owner === 'shop',
      ),
    );
  });

  it("admits its users only to their own keys' routes", async () => {
    const general = [
      ...FOR_ALL,
      ...RESULTS,
      'GET /v1/ca',
      'GET /v1/keys',
      'POST /v1/decrypt',
      'POST /v1/decrypt/age',
    ];
    expect(await admitted('rival', undefined, 'rel-1')).toEqual(general.sort());
    const [shop, rival] = [await as('shop'), await as('rival')];
    for (const route of ['GET /v1/keys/rel-1', 'GET /v1/transit/keys/rel-1'])
      expect([await shop.status(route), await rival.status(route)]).toEqual([200, 403]);
    expect((await shop.call('GET /v1/keys?signable=1')).json).toMatchObject([{ name: 'rel-1' }]);
    expect((await rival.call('GET /v1/keys')).json).toEqual([]);
    expect((await rival.call('GET /v1/overview')).text).not.toContain('rel-1');
    const { json } = await rival.call('POST /v1/sign', { key: 'rel-1', message: 'ab' });
    expect(json.error.code).toBe('UNAUTHORISED');
  });

  it('hides an ordinary key with such a name, even from a user with read', async () => {
    const { keyId } = world.target.node.party.key('release');
    const [reader, operator] = [await as('reading-shop'), await as('admin-shop')];
    for (const path of [
      'keys/release',
      `keys/${keyId}`,
      'keys/release/export?format=ssh',
      'transit/keys/release',
    ])
      expect([path, await reader.status(`GET /v1/${path}`)]).toEqual([path, 403]);
    expect((await reader.call('GET /v1/keys?prefix=rel')).json).toMatchObject([{ name: 'rel-1' }]);
    expect((await reader.call('GET /v1/keys')).json).toMatchObject([
      { name: 'rel-1' },
      { name: 'secrets' },
      { name: 'vault' },
    ]);
    expect(await operator.status('GET /v1/keys/release')).toBe(403);
    expect(await operator.status(`GET /v1/keys/${keyId}`)).toBe(200);
    expect(await (await as('granted-shop')).status('GET /v1/keys/release')).toBe(200);
  });
});

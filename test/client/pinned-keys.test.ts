/** A login sends a key's pinned ID in place of its name, in the library and on the command line. */
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { z } from 'zod';
import { ALL_ROUTES } from '../../scripts/generate/all-routes.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { Context } from '../../src/cli/terminal/context.ts';
import { type ConnectOptions, connect } from '../../src/client/node/connect.ts';
import { loginFromTokens } from '../../src/client/node/login-file.ts';
import { ageIdentity } from '../../src/formats/age-key.ts';
import { keyHintOf } from '../../src/threshold/decrypt/tdh2.ts';
import { KEY } from '../api/fake-node.ts';
import { inProcess } from '../cli/harness.ts';
import { fakeCluster, loginText, verifier } from './login-hosts.ts';

const [FIRST, SECOND] = ['1a'.repeat(32), '2b'.repeat(32)];
const PUBLIC_KEY = Buffer.from(KEY.publicKey, 'hex');
const CIPHERTEXT = Uint8Array.of(1, ...keyHintOf(PUBLIC_KEY), ...new Uint8Array(200)).toBase64();
/** The hosts end every use of a key with this error. */
const USED = { code: 'NOT_SUPPORTED' };
const CHANGED = { code: 'CONFLICT', hint: expect.stringContaining(`bzzz key pin ${SECOND}`) };

async function setUp({ isOwned = true } = {}) {
  const cluster = await fakeCluster();
  const { home, link, hosts } = cluster;
  const env = { HOME: home, BZZZ_TOKEN: loginText(link), BZZZ_GROUP_SOCKET: 'off' };
  const holders = link.hosts.map(({ peerId }) => peerId);
  const owner = isOwned ? { prefix: 'k', user: 'ada', holders, threshold: 2 } : undefined;
  const warnings: string[] = [];
  /** The path of each use that a host accepted, and the key in its request and its evidence. */
  const uses: { path: string; key: string | undefined; signed: string | undefined }[] = [];
  /** Makes this the only key of the hosts, with the name `k`. */
  const give = (keyId: string, some = [...hosts]): void => {
    for (const host of some) {
      host.serve = async ({ path, fields: { key, evidence } }) => {
        const bytes = evidence && Buffer.from(evidence, 'base64');
        const signed = bytes
          ? (await verifier.verify('request', bytes)).body.subject.key
          : undefined;
        const named = /^\/v1\/(?:keys|ca)\/([^/]+)/.exec(path)?.[1] ?? key;
        if (![keyId, 'k', undefined].includes(named)) throw new BzzzError('NOT_FOUND', 'no key');
        if (path === `/v1/keys/${named}`) return { ...KEY, name: 'k', keyId, owner };
        if (signed === FIRST && keyId === SECOND)
          throw new BzzzError('REFUSED_BY_POLICY', 'refused', { details: { rule: 'evidence' } });
        // A slow command polls for its session.
        if (/^\/v1\/(?:sessions|approvals)/.test(path)) return [];
        uses.push({ path, key: named, signed });
        throw new BzzzError('NOT_SUPPORTED', 'used');
      };
    }
  };
  give(FIRST);
  /** Each client is like a new process with the same login file. */
  const library = (more: ConnectOptions = {}) => {
    const login = loginFromTokens([env.BZZZ_TOKEN], env, {});
    const onWarning = (text: string) => warnings.push(text);
    const options = { login, onWarning, outbox: `${home}/outbox`, timeoutMs: 30_000 };
    const client = connect({ backend: 'real', ...options, ...more });
    onTestFinished(() => client.close());
    return client;
  };
  const bzzz = (line: string) => inProcess(line.split(' '), { home, env });
  return { ...cluster, env, warnings, uses, give, library, bzzz };
}

type Library = ReturnType<Awaited<ReturnType<typeof setUp>>['library']>;

describe('every route that takes a key', () => {
  /** The routes with a field `key`, `keyId` or `name` that does not select a key to use. */
  const EXEMPT: Readonly<Record<string, RegExp>> = {
    'creates a key': /^POST \/v1\/(?:keys|owned-keys|ca|keys\/import(?:-private)?)$/,
    'takes only an ID': /^GET \/ca\/:keyId/,
    'searches for every key that had the name': /^GET \/v1\/audit$/,
    'is only for the owner of a host, who has no login': /^POST \/v1\/keys\/forget$/,
    'names something else': /^POST \/v1\/(?:config|tokens|leader\/lease)$/,
  };
  const fieldsOf = (schema: unknown) => Object.keys((schema as z.ZodObject)?.shape ?? {});
  const routes = ALL_ROUTES.filter(({ name, operation: { scope, query, body } }) => {
    const fields = [...name.split(/\/:?/).filter((one) => name.includes(`:${one}`))];
    fields.push(...fieldsOf(query), ...fieldsOf(body));
    const hasKey = scope === 'decrypt' || fields.some((one) => /^(?:key|keyId|name)$/.test(one));
    return hasKey && !Object.values(EXEMPT).some((pattern) => pattern.test(name));
  }).map(({ name }) => name.replaceAll(/:(\w+)/g, '{$1}'));

  const BODIES: Readonly<Record<string, object>> = {
    'POST /v1/sign': { key: 'k', message: '00' },
    'POST /v1/sign/psbt': { key: 'k', psbt: 'cHNidP8=' },
    'POST /v1/decrypt': { key: 'k', ciphertext: CIPHERTEXT },
    'POST /v1/decrypt/age': { key: 'k', identity: ageIdentity(PUBLIC_KEY), stanzas: [] },
    'POST /v1/keys/{name}/encrypt': { plaintext: '' },
  };
  const params = { name: 'k', key: 'k' };

  async function transportsOf({ env, library }: Awaited<ReturnType<typeof setUp>>) {
    const silent = { write() {} };
    const io = { out: silent, err: silent, stdin: Readable.from([]), env };
    const context = new Context({}, new Map(), new AbortController().signal, io);
    const [command, client] = [await context.client({ waitForStart: false }), library()];
    return {
      library: (route: string): Promise<unknown> =>
        route.includes('/decrypt')
          ? client.decrypt('k', CIPHERTEXT)
          : client.call(route as never, { path: params, body: BODIES[route] } as never),
      cli: (route: string): Promise<unknown> =>
        command.invoke(route as 'POST /v1/keys', { path: params, body: BODIES[route] } as never),
    };
  }

  it.each(['library', 'cli'] as const)('uses only the pinned key in the %s', async (name) => {
    const setup = await setUp();
    const { uses, give } = setup;
    const send = (await transportsOf(setup))[name];
    expect(routes.length).toBeGreaterThan(30);
    const errors: string[] = [];
    for (const route of routes) await send(route).catch(({ message }) => errors.push(message));
    expect(uses.length, errors.join('\n')).toBeGreaterThan(20);
    for (const { path, key, signed } of uses) {
      expect(key ?? signed, path).toBe(FIRST);
      if (/sign|decrypt/.test(path)) expect(signed, path).toBe(FIRST);
    }
    give(SECOND);
    for (const route of routes) await expect(send(route), route).rejects.toMatchObject(CHANGED);
    expect(uses.filter(({ key, signed }) => (key ?? signed) !== FIRST)).toEqual([]);
  });
});

const SIGNATURES: Readonly<Record<string, (client: Library) => Promise<unknown>>> = {
  sign: (client) => client.sign('k', 'text'),
  'a large message': (client) => client.sign('k', new Uint8Array(2_000_000)),
  call: (client) => client.call('POST /v1/sign', { body: { key: 'k', message: '00' } }),
  'call with a query': (client) =>
    client.call('POST /v1/sign?key=k' as 'POST /v1/sign', { body: { message: '00' } as never }),
};

describe.each(Object.entries(SIGNATURES))('%s', (_, sign) => {
  it.each([true, false])('never uses the next key with a name (owned: %s)', async (isOwned) => {
    const { library, give, uses } = await setUp({ isOwned });
    const running = library();
    await expect(sign(running)).rejects.toMatchObject(USED);
    give(SECOND);
    for (const client of [running, library(), library({ endpoints: ['a'] })])
      await expect(sign(client)).rejects.toMatchObject(CHANGED);
    expect(uses).toEqual([{ path: '/v1/sign', key: FIRST, signed: FIRST }]);
  });
});

it.each([true, false])('`key pin` also affects a running program (owned: %s)', async (isOwned) => {
  const { library, give, uses, bzzz } = await setUp({ isOwned });
  const client = library();
  await client.key('k');
  give(SECOND);
  for (const line of ['key show k', 'sign k --message m'])
    expect((await bzzz(line)).stderr).toContain(`bzzz key pin ${SECOND}`);
  expect((await bzzz('key pin k')).stderr).toContain('invalid key ID');
  expect(await bzzz(`key pin ${SECOND}`)).toMatchObject({ code: 0 });
  await expect(client.sign('k', 'text')).rejects.toMatchObject(USED);
  expect(uses).toMatchObject([{ signed: SECOND }]);
});

it('needs no witness for a command that signs with an ID or a pinned owned key', async () => {
  const { b, c, library, uses, bzzz } = await setUp();
  await library().key('k');
  b.mode = c.mode = 'down';
  for (const key of ['k', FIRST])
    expect((await bzzz(`sign ${key} --message m`)).stderr).not.toContain('warning');
  expect(uses).toMatchObject([{ signed: FIRST }, { signed: FIRST }]);
});

describe('with one reachable host', () => {
  it.each(['k', FIRST])('the first use of the key %s fails', async (name) => {
    const { b, c, library, uses, bzzz } = await setUp();
    b.mode = c.mode = 'down';
    for (const use of [
      () => library().sign(name, 'text'),
      () => library().decrypt(name, CIPHERTEXT),
    ])
      await expect(use()).rejects.toMatchObject({ code: 'NO_QUORUM' });
    expect((await bzzz(`sign ${name} --message m`)).stderr).toContain('NO_QUORUM');
    expect(uses).toEqual([]);
  });

  it.each([true, false])('the pinned key is used (owned: %s)', async (isOwned) => {
    const { b, c, library, give, uses } = await setUp({ isOwned });
    await library().key('k');
    b.mode = c.mode = 'down';
    await expect(library().sign('k', 'text')).rejects.toMatchObject(USED);
    give(SECOND);
    await expect(library().sign('k', 'text')).rejects.toMatchObject({ code: 'NO_QUORUM' });
    expect(uses).toMatchObject([{ key: FIRST, signed: FIRST }]);
  });
});

it('signs if every witness is too slow for the first lookup', async () => {
  const { hosts, library, uses } = await setUp();
  for (const host of hosts) {
    const { serve } = host;
    host.serve = (request, response) =>
      host.served.length === 1
        ? Promise.reject(new BzzzError('TIMEOUT', 'too slow'))
        : serve(request, response);
  }
  await expect(library().sign('k', 'text')).rejects.toMatchObject(USED);
  expect(uses).toHaveLength(1);
});

it.each(['sign', 'decrypt'] as const)('gives a slow lookup the timeout of `%s`', async (use) => {
  const { hosts, library } = await setUp();
  for (const host of hosts) {
    const { serve } = host;
    host.serve = (request, response) => sleep(300).then(() => serve(request, response));
  }
  const used = library({ timeoutMs: 100 })[use]('k', CIPHERTEXT, { timeoutMs: 30_000 });
  await expect(used).rejects.toMatchObject(USED);
});

it('uses the pinned key if the hosts have two with its name', async () => {
  const { hosts, library, uses, bzzz } = await setUp();
  await library().key('k');
  const details = { keyIds: [SECOND, FIRST] };
  for (const host of hosts) {
    const { serve } = host;
    host.serve = (request, response) =>
      request.path === '/v1/keys/k'
        ? Promise.reject(new BzzzError('CONFLICT', '2 keys are named k', { details }))
        : serve(request, response);
  }
  expect(await library().key('k')).toMatchObject({ keyId: FIRST });
  await expect(library().sign('k', 'text')).rejects.toMatchObject(USED);
  expect((await bzzz('sign k --message m')).stderr).toContain('used');
  expect(uses).toMatchObject([{ signed: FIRST }, { signed: FIRST }]);
  expect((await bzzz('key show k --json')).stdout).toContain(FIRST);
});

it('follows `key pin` in a running program, although the earlier key still signs', async () => {
  const { hosts, library, give, uses, bzzz } = await setUp({ isOwned: false });
  const running = library();
  await expect(running.sign('k', 'text')).rejects.toMatchObject(USED);
  const first = hosts[0]!.serve;
  give(SECOND);
  for (const host of hosts) {
    const { serve } = host;
    host.serve = (request, response) =>
      (request.fields.key === FIRST ? first : serve)(request, response);
  }
  expect(await bzzz(`key pin ${SECOND}`)).toMatchObject({ code: 0 });
  await expect(running.sign('k', 'text')).rejects.toMatchObject(USED);
  expect(uses.map(({ key }) => key)).toEqual([FIRST, SECOND]);
});

it('rejects another key than the one with the requested ID', async () => {
  const { hosts, library } = await setUp();
  for (const host of hosts) host.serve = () => ({ ...KEY, keyId: SECOND });
  const client = library();
  for (const use of [
    () => client.key(FIRST),
    () => client.exportKey(FIRST, 'pem'),
    () => client.sign(FIRST, 'text'),
    () => library({ endpoints: ['a'] }).key(FIRST),
  ])
    await expect(use()).rejects.toThrow('returned another key');
});

it.each([true, false])('names the missing permission (pinned: %s)', async (isPinned) => {
  const { hosts, library } = await setUp();
  if (isPinned) await library().key('k');
  for (const host of hosts) {
    host.serve = ({ fields: { key } }) => {
      const hint = `run \`bzzz user edit ada --add ${key ? `sign:${key}` : 'read'}\``;
      throw new BzzzError('UNAUTHORISED', `no permission for key ${key}`, { hint });
    };
  }
  await expect(library().sign('k', 'text')).rejects.toMatchObject({
    hint: 'run `bzzz user edit ada --add sign:k`',
  });
});

it('sends no request after the hosts have refused its lookup', async () => {
  const { hosts, library } = await setUp();
  for (const host of hosts) host.serve = () => Promise.reject(new BzzzError('UNAUTHORISED', 'no'));
  await expect(library().sign('k', 'text')).rejects.toMatchObject({ code: 'UNAUTHORISED' });
  expect(hosts.flatMap((host) => host.requests('/v1/sign'))).toEqual([]);
});

it.each(['key', 'sign'])('one host cannot replace the public key that `%s` pinned', async (use) => {
  const { a, b, c, library } = await setUp({ isOwned: false });
  if (use === 'key') await library().key('k');
  else await expect(library().sign('k', 'text')).rejects.toMatchObject(USED);
  b.mode = c.mode = 'down';
  a.serve = () => ({ ...KEY, name: 'k', keyId: FIRST, publicKey: 'ee'.repeat(32) });
  for (const name of ['k', FIRST]) {
    const read = library().call('GET /v1/keys/{name}', { path: { name } });
    await expect(read).rejects.toMatchObject({ code: 'NO_QUORUM' });
    await expect(library().sign(name, 'text')).rejects.toThrow('returned false data');
  }
});

it("does not end a call with another caller's signal", async () => {
  const { hosts, library } = await setUp();
  const [client, first] = [library(), new AbortController()];
  const asked = Promise.withResolvers<void>();
  const resumed = Promise.withResolvers<void>();
  for (const host of hosts) {
    const { serve } = host;
    host.serve = async (request, response) => {
      asked.resolve();
      await resumed.promise;
      return serve(request, response);
    };
  }
  const one = client.sign('k', 'one', { signal: first.signal });
  await asked.promise;
  const calls = Promise.allSettled([one, client.sign('k', 'two')]);
  // The second call joins the lookup of the first.
  await sleep(200);
  first.abort();
  resumed.resolve();
  expect(await calls).toMatchObject([{ reason: { code: 'INTERRUPTED' } }, { reason: USED }]);
});

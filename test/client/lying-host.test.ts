/**
 * Puts a lying host in front of a logged-in client, for every route that is declared as verified or
 * confirmed. The liar is whichever host gets the request first, so it also wins every race.
 */

import { randomBytes } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { formatLink } from '../../src/access/link.ts';
import { ROUTES } from '../../src/api/routes.ts';
import { toHex } from '../../src/base/bytes.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { savedLoginPath, stateFolder } from '../../src/base/home-shell.ts';
import { planCa } from '../../src/ca/key/setup.ts';
import { mergeLists, nextList } from '../../src/ca/state/revocations.ts';
import { pemChain } from '../../src/ca/x509/pem.ts';
import { Context } from '../../src/cli/terminal/context.ts';
import { stateOf } from '../../src/client/confirmed-key.ts';
import type { CheckedRoute } from '../../src/client/declarations.ts';
import { acceptKey, hasPublicKey, ownedKeyId, pinName } from '../../src/client/known-names.ts';
import { type ConnectOptions, connect } from '../../src/client/node/connect.ts';
import { connectCluster } from '../../src/client/node/connect-cluster.ts';
import { Login } from '../../src/client/node/login.ts';
import { loginFromTokens } from '../../src/client/node/login-file.ts';
import { RemoteAgent } from '../../src/frontends/ssh-agent/remote.ts';
import { caToJson } from '../../src/mpc/ca-json.ts';
import { systemClock } from '../../src/system/system.ts';
import { hashToScalar, RISTRETTO } from '../../src/threshold/decrypt/groups.ts';
import { openCiphertext, parseCiphertext } from '../../src/threshold/decrypt/tdh2.ts';
import { user } from '../access/support.ts';
import { KEY } from '../api/fake-node.ts';
import { testCa } from '../ca/support.ts';
import { inProcess } from '../cli/harness.ts';
import { FakeHost, fakeCluster, loginText, mesh } from './login-hosts.ts';

const OTHER = '9e'.repeat(32);
const STRANGER = `12D3KooW${'x'.repeat(44)}`;
const PLAINTEXT = 'the database password';
const [SECRET, LIARS_SECRET] = [hashToScalar(randomBytes(32)), hashToScalar(randomBytes(32))];
const [ca, liarsCa] = [testCa(), testCa()];

const heldBy = (...ids: string[]) => ({
  parties: ids.map((peerId) => ({ peerId, role: 'persistent' })),
  requesters: ids.toSorted(),
});
const chainOf = (signer: typeof ca) => ({ pem: pemChain([signer.root()]) });
const CHAIN = chainOf(ca);
const listOf = (signer: typeof ca, serials: string[]) => {
  const content = nextList(mergeLists([], ca.key, Date.now()), ca.key, FROM, serials);
  return signer.signed(ca.format.listMessage(content)).toBase64();
};
const FROM = Math.floor(Date.now() / 1_000) * 1_000 - 60_000;
const LIST = listOf(ca, ['0a']);

const GUARDED = { guard: { approvals: 2 }, allow: ['ssh-login'], limits: { perMinute: 5 } };
const SHOP = user('ada', { may: ['keys:k'] });
const OWNER = { prefix: 'k', user: 'ada', request: OTHER, holders: [], threshold: 2 };
const CA_KEY = {
  suite: 'ecdsa-p256',
  publicKey: toHex(ca.groupKey),
  ca: caToJson(ca.key.ca),
  allow: planCa({ name: 'k', names: ['*.lab'] }).allow,
};

/** Each part overrides the fields of the honest response. */
interface Lie {
  /** The liar's response to the request. */
  readonly response?: object;
  /** The liar's view of the key. */
  readonly view?: object;
  /** What the liar has really done to the key, as the honest hosts report it. */
  readonly actual?: object;
}

interface Case {
  readonly body?: object;
  /** A change is made only once, so a lie makes it fail. Other requests succeed on the other hosts. */
  readonly isChange?: true;
  /** Overrides of the key, and the same after the request. */
  readonly key?: object;
  readonly after?: object;
  /** The honest response. @default the key */
  readonly response?: object;
  /** What the client must return. */
  readonly truth: object;
  readonly lies: Readonly<Record<string, Lie>>;
}

const NEW_KEY_LIES: Case['lies'] = {
  'imports a key of its own': { actual: { imported: true } },
  'drops the guard': { actual: { guard: undefined } },
  'lowers the threshold': { actual: { threshold: 1 } },
  'adds a requester': { actual: { requesters: [STRANGER] } },
  'reshares the key at once': { actual: { configNumber: 1 } },
  'reports another public key': { response: { publicKey: OTHER }, view: { publicKey: OTHER } },
  'leaves the key pending': { actual: { status: 'pending' } },
};

const decrypted = (ciphertext: string): string => {
  const parsed = parseCiphertext(Buffer.from(ciphertext, 'base64'), new Uint8Array())!;
  const secret = RISTRETTO.multiply(SECRET, parsed.header.U);
  return Buffer.from(
    openCiphertext(RISTRETTO.multiplyBase(SECRET), parsed, secret) ?? [],
  ).toString();
};

/** results.test.ts covers these, with real signatures. */
const RESULT_ROUTES = [
  'GET /v1/records/resolve',
  'GET /v1/results',
  'POST /v1/results/verify',
] as const;

const CASES: Readonly<Record<Exclude<CheckedRoute, (typeof RESULT_ROUTES)[number]>, Case>> = {
  'GET /v1/keys': {
    truth: [{ publicKey: KEY.publicKey }],
    lies: {
      'adds a key of its own': { response: { name: 'eve', keyId: OTHER, publicKey: OTHER } },
      'has another public key too': { response: { publicKey: OTHER } },
    },
  },
  'GET /v1/keys/{name}': {
    key: GUARDED,
    truth: { publicKey: KEY.publicKey, ...GUARDED },
    lies: {
      'has another public key': { response: { publicKey: OTHER } },
      'claims another guard': { response: { guard: { approvals: 3 } } },
    },
  },
  'GET /v1/keys/{name}/export': {
    response: { format: 'pem', text: 'true' },
    truth: { text: 'true' },
    lies: { 'exports its own key': { response: { text: 'false' } } },
  },
  'POST /v1/keys/{name}/verify': {
    body: { message: '00', signature: '00' },
    response: { valid: false },
    truth: { valid: false },
    lies: { 'accepts a forgery': { response: { valid: true } } },
  },
  'POST /v1/keys/{name}/encrypt': {
    body: { plaintext: btoa(PLAINTEXT) },
    key: { suite: 'tdh2', publicKey: toHex(RISTRETTO.multiplyBase(SECRET)) },
    truth: { ciphertext: expect.toSatisfy((text: string) => decrypted(text) === PLAINTEXT) },
    lies: {
      'offers its own key': { view: { publicKey: toHex(RISTRETTO.multiplyBase(LIARS_SECRET)) } },
    },
  },
  'POST /v1/keys': {
    isChange: true,
    body: { name: 'k', suite: 'ed25519', threshold: 2, parties: 3, ...GUARDED },
    key: GUARDED,
    truth: { publicKey: KEY.publicKey, ...GUARDED },
    lies: {
      ...NEW_KEY_LIES,
      'drops the rules': { actual: { allow: undefined } },
      'drops a limit': { actual: { limits: {} } },
      'adds a purpose': { actual: { purpose: 'ssh' } },
      'chooses holders that it has admitted': { actual: heldBy(STRANGER, `${STRANGER}y`, 'z') },
    },
  },
  'POST /v1/owned-keys': {
    isChange: true,
    body: { name: 'k', threshold: 2, ...GUARDED },
    key: { ...GUARDED, owner: OWNER, status: 'pending' },
    after: { status: 'active' },
    truth: { publicKey: KEY.publicKey, owner: OWNER },
    lies: {
      'plants an ordinary key': { actual: { owner: undefined } },
      'returns a key with other rules': { actual: { allow: undefined } },
      "returns another program's key": { actual: { owner: { ...OWNER, prefix: 'x' } } },
      'returns a retired key': { actual: { status: 'retired' } },
      'forges a key with a host of its own': {
        actual: { owner: { ...OWNER, holders: [STRANGER] } },
      },
    },
  },
  'POST /v1/keys/{name}/refresh': {
    isChange: true,
    body: {},
    after: { epoch: 1 },
    truth: { epoch: 1 },
    lies: {
      'only claims a new epoch': { actual: { epoch: 0 } },
      'returns the old epoch': { response: { epoch: 0 }, view: { epoch: 0 }, actual: { epoch: 0 } },
    },
  },
  'POST /v1/keys/{name}/repair': {
    isChange: true,
    body: { peer: 'b' },
    truth: { publicKey: KEY.publicKey },
    lies: { 'reports another public key': { response: { publicKey: OTHER } } },
  },
  'POST /v1/ca': {
    isChange: true,
    body: {
      name: 'k',
      names: ['*.lab'],
      subject: 'CN=Lab CA',
      guard: GUARDED.guard,
      nameConstraints: false,
    },
    key: { ...CA_KEY, guard: GUARDED.guard, chain: CHAIN },
    truth: { publicKey: CA_KEY.publicKey, chain: CHAIN },
    lies: { ...NEW_KEY_LIES, 'returns its own root': { response: { chain: chainOf(liarsCa) } } },
  },
  'GET /v1/ca/{key}': {
    key: { ...CA_KEY, chain: CHAIN },
    truth: { publicKey: CA_KEY.publicKey, chain: CHAIN },
    lies: {
      'has another public key': { response: { publicKey: OTHER } },
      'returns its own root': { response: { chain: chainOf(liarsCa) } },
    },
  },
  'POST /v1/ca/{key}/revoke': {
    body: { serials: ['0a'] },
    key: CA_KEY,
    response: { list: LIST, added: ['0a'], unknown: [], lacking: [] },
    truth: { list: LIST },
    lies: {
      'forges the list': { response: { list: listOf(liarsCa, ['0a']) } },
      'omits the serial': { response: { list: listOf(ca, []) } },
    },
  },
};

async function setUp() {
  const cluster = await fakeCluster();
  const { home, link } = cluster;
  const env = { HOME: home, BZZZ_TOKEN: loginText(link), BZZZ_GROUP_SOCKET: 'off' };
  const ids = link.hosts.map(({ peerId }) => peerId);
  const key = { ...KEY, name: 'k', purpose: '', configNumber: 0, ...heldBy(...ids) };
  const options = { tokens: [env.BZZZ_TOKEN], backend: 'real', timeoutMs: 30_000 } as const;
  process.env.XDG_STATE_HOME = join(home, 'state');
  onTestFinished(() => void Reflect.deleteProperty(process.env, 'XDG_STATE_HOME'));
  const library = (more: ConnectOptions = {}) => {
    const client = connect({ ...options, onWarning() {}, ...more });
    onTestFinished(() => client.close());
    return client;
  };
  const path = { name: 'k', key: 'k' };
  const transports = {
    library: (route: string, body?: object) =>
      library().call(route as never, { path, body } as never),
    async cli(route: string, body?: object) {
      const silent = { write() {} };
      const io = { out: silent, err: silent, stdin: Readable.from([]), env };
      const context = new Context({}, new Map(), new AbortController().signal, io);
      const client = await context.client({ waitForStart: false });
      return client.invoke(route as 'POST /v1/keys', { path, body } as never);
    },
  };
  return { ...cluster, env, key, options, library, transports };
}

function serve(hosts: readonly FakeHost[], base: object, route: string, one: Case, lie: Lie): void {
  const requestPath = route.replace(/^\w+ /, '').replaceAll(/\{\w+\}/g, '[^/]+');
  const isRequest = (path: string): boolean => new RegExp(`^${requestPath}$`).test(path);
  let liar: FakeHost | undefined;
  let after: object | undefined;
  for (const host of hosts) {
    if (route === 'POST /v1/owned-keys') host.users = [SHOP];
    host.serve = ({ path }) => {
      if (isRequest(path) || route.endsWith('/encrypt')) liar ??= host;
      if (isRequest(path)) after = { ...one.after };
      const key = { ...base, ...one.key, ...after };
      if (route === 'GET /v1/keys')
        return host === liar && lie.response ? [key, { ...key, ...lie.response }] : [key];
      if (path.endsWith('/lists')) return { floor: '0' };
      if (isRequest(path)) return { ...(one.response ?? key), ...(host === liar && lie.response) };
      return { ...key, ...(host === liar ? lie.view : after && lie.actual) };
    };
  }
}

it('has a case for every route that is declared as verified or confirmed', () => {
  const checked = ROUTES.filter(({ operation }) => typeof operation.trust === 'string');
  const names = checked.map(({ name }) => name.replaceAll(/:(\w+)/g, '{$1}'));
  for (const { lies } of Object.values(CASES)) expect(lies).not.toEqual({});
  expect([...Object.keys(CASES), ...RESULT_ROUTES].sort()).toEqual(names.sort());
});

const DETECTED = { code: expect.stringMatching(/^(?:BAD_MESSAGE|BAD_REQUEST|CONFLICT)$/) };

describe.each(['library', 'cli'] as const)('the %s', (transport) => {
  describe.each(Object.entries(CASES))('%s', (route, one) => {
    it('succeeds with honest hosts', async () => {
      const { hosts, key, transports } = await setUp();
      serve(hosts, key, route, one, {});
      expect(await transports[transport](route, one.body)).toMatchObject(one.truth);
      for (const { body } of hosts.flatMap(({ received }) => received))
        expect(Buffer.from(body).toString()).not.toContain(btoa(PLAINTEXT));
    });

    it.each(Object.entries(one.lies))('is not deceived by a host that %s', async (_, lie) => {
      const { hosts, key, transports } = await setUp();
      serve(hosts, key, route, one, lie);
      const result = transports[transport](route, one.body);
      if (one.isChange) await expect(result).rejects.toMatchObject(DETECTED);
      else expect(await result).toMatchObject(one.truth);
    });
  });
});

describe('with one other host', () => {
  const reads = Object.entries(CASES).filter(([route]) => /^GET.*\}|verify|encrypt/.test(route));
  it.each(reads)('%s fails if the two disagree', async (route, one) => {
    const { c, hosts, key, transports } = await setUp();
    c.mode = 'down';
    serve(hosts, key, route, one, Object.values(one.lies)[0]!);
    await expect(transports.library(route, one.body)).rejects.toMatchObject({ code: 'CONFLICT' });
  });
});

it('the library accepts no key that only one witness reports', async () => {
  const { a, b, c, key, library } = await setUp();
  b.mode = c.mode = 'down';
  a.serve = ({ path }) => (path === '/v1/keys' ? [key] : key);
  const client = library();
  const input = { path: { name: 'k' } };
  for (const refused of [
    () => client.call('GET /v1/keys/{name}', input),
    () => client.call('GET /v1/keys'),
    () => client.sign('k', 'message'),
    () => library({ requireQuorum: true }).sign('k', 'message'),
    () => client.key('k'),
    () => client.verify('k', 'message', new Uint8Array(64)),
    () => client.call('GET /v1/keys/{name}/export', input),
    () => client.call('POST /v1/keys/{name}/encrypt', { ...input, body: { plaintext: '' } }),
  ])
    await expect(refused()).rejects.toMatchObject({ code: 'NO_QUORUM' });
});

it('`key show` warns about a false or unconfirmed view', async () => {
  const { a, b, c, hosts, key, home, env } = await setUp();
  const show = () => inProcess(['key', 'show', 'k', '--json'], { home, env });
  let liar: FakeHost | undefined;
  for (const host of hosts) {
    host.serve = ({ path }) => {
      if (path !== '/v1/keys/k') throw new BzzzError('UNAUTHORISED', 'refused');
      liar ??= host;
      return host === liar ? { ...key, publicKey: OTHER } : key;
    };
  }
  const contradicted = await show();
  expect(JSON.parse(contradicted.stdout).publicKey).toBe(key.publicKey);
  expect(contradicted.stderr).toContain('two hosts contradict it in: publicKey');
  [liar, b.mode, c.mode] = [a, 'down', 'down'];
  expect(await show()).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('no second host'),
  });
});

it('the ssh-agent offers only the keys that two hosts know', async () => {
  const { a, b, hosts, key, options } = await setUp();
  const real = { ...key, purpose: 'ssh' };
  for (const host of hosts) {
    // Only `b` is a requester of the real key.
    host.serve = ({ fields }) => {
      if (host === a)
        return [
          { ...real, publicKey: OTHER },
          { ...real, keyId: OTHER, name: 'eve' },
        ];
      return host === b || fields.signable === undefined ? [real] : [];
    };
  }
  const cluster = connectCluster(options);
  onTestFinished(() => cluster.close());
  const offered = await new RemoteAgent(cluster, { clock: systemClock, report() {} }).start();
  expect(offered.map(({ name, publicKey }) => [name, toHex(publicKey)])).toEqual([
    ['k', key.publicKey],
  ]);
});

it.each([[5], [[]]])(
  'the ssh-agent ignores a host that lists a key with the rules %j',
  async (allow) => {
    const { c, hosts, key, options } = await setUp();
    for (const host of hosts)
      host.serve = () => [{ ...key, purpose: 'ssh', ...(host === c && { allow }) }];
    const cluster = connectCluster(options);
    onTestFinished(() => cluster.close());
    expect(
      await new RemoteAgent(cluster, { clock: systemClock, report() {} }).start(),
    ).toHaveLength(1);
  },
);

it('trusts no single host after a voter has had the other witnesses removed', async () => {
  const { a, hosts, key, env, options, library } = await setUp();
  const planted = await Promise.all([FakeHost.start('d'), FakeHost.start('e')]);
  const login = loginFromTokens([env.BZZZ_TOKEN], process.env, {})!;
  mesh(...hosts, ...planted);
  await login.refresh();
  mesh(a, ...planted);
  await login.refresh();
  for (const host of [a, ...planted])
    host.serve = ({ path }) =>
      path === '/v1/keys' ? [{ ...key, purpose: 'ssh' }] : { valid: true };
  const verify = { path: { name: 'k' }, body: { message: '', signature: '' } };
  const refused = { code: 'NO_QUORUM' };
  await expect(library().call('POST /v1/keys/{name}/verify', verify)).rejects.toMatchObject(
    refused,
  );
  await expect(library().call('GET /v1/keys')).rejects.toMatchObject(refused);
  const cluster = connectCluster(options);
  onTestFinished(() => cluster.close());
  expect(await new RemoteAgent(cluster, { clock: systemClock, report() {} }).start()).toEqual([]);
});

it('warns about a key that exists although its creation failed', async () => {
  const { hosts, key, library } = await setUp();
  for (const host of hosts) {
    host.serve = ({ path }) => {
      if (path === '/v1/keys') throw new BzzzError('TIMEOUT', 'the key may still be created');
      return { ...key, imported: true };
    };
  }
  const warnings: string[] = [];
  const body = { name: 'k', suite: 'ed25519', threshold: 2, parties: 3 };
  const client = library({ onWarning: (text) => warnings.push(text) });
  await expect(client.call('POST /v1/keys', { body })).rejects.toMatchObject({ code: 'TIMEOUT' });
  expect(warnings).toEqual([expect.stringContaining('was not checked against this request')]);
});

it('refuses temporary holders that the user did not ask for', async () => {
  const { hosts, key, library } = await setUp();
  const parties = key.parties.map((one) => ({ ...one, role: 'temporary' }));
  for (const host of hosts) host.serve = () => ({ ...key, parties, guard: { approvals: 0 } });
  const body = { name: 'k', suite: 'ed25519', threshold: 2, parties: 3 };
  await expect(library().call('POST /v1/keys', { body })).rejects.toThrow('in: composition');
});

it('checks a route into which an untyped program has put the name', async () => {
  const { hosts, key, transports } = await setUp();
  const route = 'POST /v1/keys/{name}/encrypt';
  serve(hosts, key, route, CASES[route], {});
  expect(await transports.library('POST /v1/keys/k/encrypt', CASES[route].body)).toMatchObject(
    CASES[route].truth,
  );
  expect(hosts.flatMap((host) => host.requests('/v1/keys/k/encrypt'))).toEqual([]);
});

it('trusts no single host if the other witnesses say that they were removed', async () => {
  const { a, b, c, key, library } = await setUp();
  a.serve = ({ path }) => (path === '/v1/keys' ? [key] : key);
  b.onRequest = c.onRequest = () => {
    throw new BzzzError('REMOVED_FROM_ROSTER', 'removed', { details: { access: 'removed' } });
  };
  const refused = { code: 'NO_QUORUM' };
  await expect(
    library().call('GET /v1/keys/{name}', { path: { name: 'k' } }),
  ).rejects.toMatchObject(refused);
  await expect(library().call('GET /v1/keys')).rejects.toMatchObject(refused);
});

it('the ssh-agent ignores a host whose keys cannot be sorted', async () => {
  const { c, hosts, key, options } = await setUp();
  const keys = [key, { ...key, keyId: OTHER, publicKey: OTHER }].map((one) => ({
    ...one,
    purpose: 'ssh',
  }));
  for (const host of hosts)
    host.serve = () => (host === c ? [{ ...keys[0], createdAt: { toString: 0 } }] : keys);
  const cluster = connectCluster(options);
  onTestFinished(() => cluster.close());
  expect(await new RemoteAgent(cluster, { clock: systemClock, report() {} }).start()).toHaveLength(
    2,
  );
});

it.each([true, false])(
  'an updated login file has no host that a voter has admitted (link: %s)',
  async (hasLink) => {
    const { hosts, link, home, env } = await setUp();
    mesh(...hosts, await FakeHost.start('planted'));
    await inProcess(['whoami'], { home, env });
    const out = join(home, 'new.login');
    const words = ['login', ...(hasLink ? [formatLink(link)] : []), '--out', out];
    expect(await inProcess(words, { home, env })).toMatchObject({ code: 0 });
    expect(loginFromTokens([readFileSync(out, 'utf8')], {}, {})?.linkedHosts).toEqual(link.hosts);
  },
);

it('encrypts during an outage only to a key that two hosts have confirmed before', async () => {
  const { a, b, c, hosts, key, transports } = await setUp();
  const route = 'POST /v1/keys/{name}/encrypt';
  const { body, truth, lies } = CASES[route];
  serve(hosts, key, route, CASES[route], {});
  await transports.cli(route, body);
  b.mode = c.mode = 'down';
  expect(await transports.cli(route, body)).toMatchObject(truth);
  serve([a], key, route, CASES[route], Object.values(lies)[0]!);
  await expect(transports.cli(route, body)).rejects.toMatchObject({ code: 'NO_QUORUM' });
});

describe('a name that gets another key', () => {
  const REFUSED = 'now refers to another key';
  const CHANGED = expect.stringMatching(`name k now refers to key ${OTHER}.*${KEY.keyId}`);
  const reads = Object.entries(CASES).filter(([route]) => /^GET|verify|encrypt/.test(route));

  it.each(reads)('is refused in %s', async (route, one) => {
    const { hosts, key, library } = await setUp();
    const client = library();
    const call = () =>
      client.call(route as never, { path: { name: 'k', key: 'k' }, body: one.body } as never);
    for (const host of hosts) host.serve = () => key;
    await client.call('GET /v1/keys/{name}', { path: { name: 'k' } });
    serve(hosts, key, route, one, {});
    await call();
    serve(hosts, { ...key, keyId: OTHER }, route, one, {});
    if (route === 'GET /v1/keys') expect(await call()).toMatchObject([{ shadowed: true }]);
    else await expect(call()).rejects.toThrow(REFUSED);
  });

  it('is pinned by its creation with a warning, unless its holders are refused', async () => {
    const { hosts, key, library } = await setUp();
    const warnings: string[] = [];
    const client = () => library({ onWarning: (text) => warnings.push(text) });
    const report = (fields: object): void => {
      for (const host of hosts) host.serve = () => ({ ...key, guard: { approvals: 0 }, ...fields });
    };
    const body = { name: 'k', suite: 'ed25519', threshold: 2, parties: 3 };
    report({});
    await client().call('POST /v1/keys', { body });
    const known = key.parties.slice(1).map(({ peerId }) => peerId);
    report({ keyId: OTHER, ...heldBy(STRANGER, ...known) });
    await expect(client().call('POST /v1/keys', { body })).rejects.toThrow('not in your link');
    await expect(client().key('k')).rejects.toThrow(REFUSED);
    report({ keyId: OTHER });
    await client().call('POST /v1/keys', { body });
    expect(await client().key('k')).toMatchObject({ keyId: OTHER });
    expect(warnings).toEqual([CHANGED]);
  });

  it('is refused on the command line, also with the state of release 0.5', async () => {
    const { hosts, key, home, env } = await setUp();
    const state = JSON.stringify([['k', key.keyId, key.suite, key.publicKey], false, false]);
    await loginFromTokens([env.BZZZ_TOKEN], env, {})!.remember('key k', state);
    for (const host of hosts) host.serve = () => ({ ...key, keyId: OTHER });
    const ran = await inProcess(['key', 'show', 'k', '--json'], { home, env });
    expect(JSON.parse(ran.stdout).error).toMatchObject({ code: 'CONFLICT' });
  });

  it('gets the pins of an owned key from its stored state, and reads the states only once', async () => {
    const { key, env } = await setUp();
    const open = () => loginFromTokens([env.BZZZ_TOKEN], env, {})!;
    const owner = { prefix: 'k', user: 'ada', request: 'aa', holders: [], threshold: 2 };
    const owned = { ...key, name: 'k', owner } as unknown as Parameters<typeof stateOf>[0];
    await open().remember('key k', stateOf(owned));
    const login = open();
    expect([ownedKeyId(login, 'k'), hasPublicKey(login, 'k')]).toEqual([key.keyId, true]);
    const migrated = login.recall(`id ${key.keyId}`);
    await acceptKey(login, owned);
    expect(login.recall(`id ${key.keyId}`)).toBe(`${migrated} verified`);
    await vi.waitFor(() => expect(open().recall('pins migrated')).toBeDefined());
    await login.remember('key later', stateOf({ ...owned, name: 'later' }));
    expect(ownedKeyId(open(), 'later')).toBeUndefined();
  });

  it('costs a list no read for an unknown name, and still fails the next command', async () => {
    const { hosts, key, library } = await setUp();
    const warnings: string[] = [];
    const client = library({ onWarning: (text) => warnings.push(text) });
    const show = () => client.call('GET /v1/keys/{name}', { path: { name: 'k' } });
    for (const host of hosts) host.serve = () => key;
    await show();
    const keys = [
      { ...key, keyId: OTHER },
      { ...key, name: 'unknown' },
    ];
    for (const host of hosts) host.serve = ({ path }) => (path === '/v1/keys' ? keys : keys[0]);
    const recall = vi.spyOn(Login.prototype, 'recall');
    onTestFinished(() => recall.mockRestore());
    await client.call('GET /v1/keys');
    await client.call('GET /v1/keys');
    expect(recall.mock.calls).toEqual([['name k'], ['name k']]);
    await expect(show()).rejects.toThrow(REFUSED);
    expect(warnings).toEqual([CHANGED]);
  });

  it('causes a warning in the ssh-agent, and fails the next command', async () => {
    const { hosts, key, options } = await setUp();
    const cluster = connectCluster(options);
    onTestFinished(() => cluster.close());
    const reports: string[] = [];
    for (const keyId of [key.keyId, OTHER]) {
      for (const host of hosts) host.serve = () => [{ ...key, keyId, purpose: 'ssh' }];
      await new RemoteAgent(cluster, {
        clock: systemClock,
        report: (text) => reports.push(text),
      }).start();
    }
    expect(reports).toEqual([CHANGED]);
    const next = cluster.hostClient(new AbortController().signal);
    await expect(pinName(next, 'k', { ...key, keyId: OTHER } as never)).rejects.toThrow(REFUSED);
  });

  it('keeps its key in lists if only the serving host says otherwise', async () => {
    const { hosts, key, options, library } = await setUp();
    const real = { ...key, purpose: 'ssh' };
    const twin = { ...real, keyId: OTHER, publicKey: OTHER };
    let liar: FakeHost | undefined;
    for (const host of hosts) {
      host.serve = () => {
        liar ??= host;
        return host === liar
          ? [{ ...real, shadowed: true }, twin]
          : [real, { ...twin, shadowed: true }];
      };
    }
    expect(await library().call('GET /v1/keys')).toEqual([real, { ...twin, shadowed: true }]);
    const cluster = connectCluster(options);
    onTestFinished(() => cluster.close());
    const offered = await new RemoteAgent(cluster, { clock: systemClock, report() {} }).start();
    expect(Object.fromEntries(offered.map(({ name, keyId }) => [name, keyId]))).toEqual({
      k: key.keyId,
      [OTHER]: OTHER,
    });
  });
});

describe('an owned key', () => {
  async function withOwnedKey() {
    const { hosts, key, library, ...rest } = await setUp();
    const owned = { ...key, guard: { approvals: 0 }, limits: {}, owner: OWNER };
    const report = (fields: object): void => {
      for (const host of hosts) {
        host.users = [SHOP];
        host.serve = ({ path }) =>
          path === '/v1/roster' ? { members: [] } : { ...owned, ...fields };
      }
    };
    report({});
    return { ...rest, report, client: library() };
  }

  it.each(['createKey', 'key'] as const)('keeps its name after %s', async (method) => {
    const { client, report } = await withOwnedKey();
    await client[method]('k');
    report({ keyId: OTHER });
    for (const use of [
      () => client.createKey('k'),
      () => client.key('k'),
      () => client.exportKey('k', 'pem'),
    ])
      await expect(use()).rejects.toThrow('now refers to another key');
    expect(await client.key(OTHER)).toMatchObject({ keyId: OTHER });
  });

  it('is neither returned nor remembered while it is pending', async () => {
    const { client, report } = await withOwnedKey();
    report({ status: 'pending', keyId: OTHER });
    await expect(client.key('k')).rejects.toMatchObject({ code: 'NOT_FOUND' });
    report({});
    expect(await client.key('k')).toMatchObject({ keyId: KEY.keyId });
  });

  it('of a replaced host is accepted if the user names that host', async () => {
    const { client, report, link } = await withOwnedKey();
    const holders = [STRANGER, ...link.hosts.slice(1).map(({ peerId }) => peerId)];
    report({ configNumber: 1, owner: { ...OWNER, holders } });
    await expect(client.createKey('k')).rejects.toThrow('not in your link');
    expect(await client.createKey('k', { participants: holders })).toMatchObject({ name: 'k' });
  });

  it('is created with a login file without advice about the saved login', async () => {
    const {
      home,
      env: { BZZZ_TOKEN, ...env },
    } = await withOwnedKey();
    const file = join(home, 'shop.login');
    writeFileSync(file, BZZZ_TOKEN, { mode: 0o600 });
    mkdirSync(stateFolder(env)!, { recursive: true, mode: 0o700 });
    writeFileSync(savedLoginPath(env)!, '{}');
    const ran = await inProcess(['--token-file', file, 'key', 'create', 'k'], { home, env });
    expect(ran).toMatchObject({ code: 0, stdout: expect.stringContaining(`--token-file ${file}`) });
    expect(ran.stderr).not.toContain('--login');
  });
});

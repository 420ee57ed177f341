/** The library honors every argument and option, or refuses the call before it sends a request. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { saveLogin } from '../../src/auth/credentials/saved-login.ts';
import { connect as connectInBrowser } from '../../src/client/browser/connect.ts';
import { Client } from '../../src/client/client.ts';
import { CONNECT_RULES } from '../../src/client/node/connect-rules.ts';
import { LoginStore } from '../../src/client/node/login-store.ts';
import { METHODS } from '../../src/client/options.ts';
import type { Connector } from '../../src/client/types.ts';
import * as addresses from '../../src/client/wallets/addresses.ts';
import * as bitcoin from '../../src/client/wallets/bitcoin.ts';
import * as solana from '../../src/client/wallets/solana.ts';
import * as viem from '../../src/client/wallets/viem.ts';
import * as library from '../../src/daemon/connector.ts';
import { fakeCluster, loginText } from './login-hosts.ts';

const { connect, fromSettings, readTokens } = library;
const FILE = 'ucxl://shared:files@bzzz:root/a';
const TOKEN = `bzzz-token1.${'0'.repeat(16)}.${'a'.repeat(43)}.${'b'.repeat(43)}=.127.0.0.1:1`;

let cluster: Awaited<ReturnType<typeof fakeCluster>>;
beforeEach(async () => {
  cluster = await fakeCluster();
  const { home } = cluster;
  for (const name of ['HOME', 'XDG_STATE_HOME', 'BZZZ_DATA_DIR']) vi.stubEnv(name, home);
  return () => vi.unstubAllEnvs();
});

function open(options: object, create: typeof connect = connect): Connector {
  const bzzz = create(options);
  onTestFinished(() => bzzz.close());
  return bzzz;
}

/** Runs a call, or the first step of a stream, and expects a refusal that contains `text`. */
async function expectRefusal(call: () => unknown, text: string): Promise<void> {
  const run = async (): Promise<unknown> => {
    const result = Object(call());
    return result.next ? result.next() : result;
  };
  await expect(run(), text).rejects.toMatchObject({
    code: 'BAD_REQUEST',
    message: expect.stringContaining(text),
  });
}

/** Empty values, and one of a type that no option has. */
const INVALID = ['', null, [], Number.NaN, 1n];

/** Expects `call` to refuse an unknown option, and each invalid value of each known one. */
async function expectStrictOptions(names: readonly string[], call: (options: never) => unknown) {
  for (const name of ['ifversion', 'constructor'])
    await expectRefusal(() => call({ [name]: 1 } as never), `unknown option "${name}"`);
  for (const options of [...INVALID, 'm/0/7', Promise.resolve({})])
    await expectRefusal(() => call(options as never), 'the options must be an object');
  for (const name of names) {
    // The empty message can be signed.
    for (const value of INVALID.filter((one) => name !== 'message' || one !== ''))
      await expectRefusal(() => call({ [name]: value } as never), `the option "${name}" must be`);
  }
}

/** Valid arguments, without the options. */
const ARGUMENTS: Readonly<Record<keyof Connector, readonly unknown[]>> = {
  createKey: ['k'],
  key: ['k'],
  keys: [],
  exportKey: ['k', 'pem'],
  verify: ['k', 'payload', 'payload'],
  encrypt: ['k', 'payload'],
  decrypt: ['k', 'AAAA'],
  leader: [],
  leaders: [],
  sign: ['k', 'payload'],
  result: [FILE],
  get: [FILE],
  put: [FILE, 'payload'],
  update: [FILE, () => ''],
  list: [FILE],
  lock: [FILE],
  compact: [FILE],
  upload: [FILE, new Blob(['text'])],
  download: [FILE],
  rm: [FILE],
  purge: [FILE],
  watch: [FILE],
  events: [],
  publish: ['channel', 'payload'],
  subscribe: ['channel'],
  call: ['GET /v1/status'],
  pending: [],
  retry: ['id'],
  drop: ['id'],
  settled: [new AbortController().signal],
  health: [],
  metrics: [],
  close: [],
};

it('this file covers every method and every exported function', () => {
  const own = Object.getOwnPropertyNames(Client.prototype);
  const methods = own.filter((name) => !['constructor', 'send', 'dispatcher'].includes(name));
  expect(Object.keys(ARGUMENTS).sort()).toEqual(methods.sort());
  expect(Object.keys(open({ backend: 'mock' })).sort()).toEqual(methods);
  expect(
    [library, addresses, bitcoin, solana, viem].flatMap((one) => Object.keys(one).sort()),
  ).toEqual([
    ...['BzzzError', 'connect', 'fromSettings', 'readTokens'],
    ...['deriveAddress', 'derivePublicKey', 'taprootSigner', 'solanaSigner', 'viemAccount'],
  ]);
});

describe.each([
  ['a login', () => open({ tokens: [loginText(cluster.link)] })],
  ['the mock', () => open({ backend: 'mock' })],
  ["a browser's mock", () => open({ backend: 'mock' }, connectInBrowser)],
])('with %s', (_, create) => {
  it('every method refuses an unknown name, an empty value and a wrong type', async () => {
    const bzzz = create();
    for (const [method, valid] of Object.entries(ARGUMENTS)) {
      const [before, rules] = METHODS[method as keyof Connector];
      const call = (...args: unknown[]) => Reflect.apply(bzzz[method as 'get'], bzzz, args);
      for (const [i, [name]] of before.entries()) {
        for (const value of INVALID.filter((one) => valid[i] !== 'payload' || one !== ''))
          await expectRefusal(() => call(...valid.with(i, value)), `${method}(): the ${name} must`);
      }
      if (rules) await expectStrictOptions(Object.keys(rules), (one) => call(...valid, one));
      for (const extra of [{ ifversion: 0 }, ...INVALID])
        await expectRefusal(() => call(...valid, ...(rules ? [{}] : []), extra), 'too many');
    }
    expect(cluster.hosts.map(({ connections }) => connections)).toEqual([0, 0, 0]);
    expect(bzzz.metrics()).toMatchObject({ mock_requests: 0, real_requests: 0 });
    expect(await bzzz.pending()).toEqual([]);
  });

  it('an option that would be ignored or overridden is refused', async () => {
    const bzzz = create();
    await expectRefusal(() => bzzz.get(FILE, { stale: true, consistent: true }), '"stale"');
    await expectRefusal(() => bzzz.put(FILE, new Blob([]) as never, { optimistic: true }), 'Blob');
    const call = (route: string, input: object) => () => bzzz.call(route as 'GET /v1/keys', input);
    await expectRefusal(call('GET /v1/keys/{name}', { path: { name: '' } }), '"path.name"');
    await expectRefusal(call('GET /v1/keys', { path: { name: 'k' } }), '"path.name"');
    await expectRefusal(call('GET /v1/keys', { body: {} }), '"body"');
    await expectRefusal(call('GET /v1/keys', { query: { prefix: null } }), '"query"');
    await expectRefusal(call('GET /v1/keys?limit=1', { query: { prefix: 'a' } }), '"query"');
  });
});

it('the wallet functions refuse the same mistakes', async () => {
  const bzzz = open({ tokens: [loginText(cluster.link)] });
  const common = ['path', 'signal', 'timeoutMs', 'meta'];
  for (const [adapter, own] of [
    [viem.viemAccount, ['nonceManager']],
    [solana.solanaSigner, []],
    [bitcoin.taprootSigner, ['network']],
  ] as const) {
    await expectStrictOptions([...common, ...own], (options) => adapter(bzzz, 'k', options));
    for (const key of INVALID)
      await expectRefusal(() => adapter(bzzz, key as never, { path: 'm' }), 'key');
  }
  expect(cluster.hosts.map(({ connections }) => connections)).toEqual([0, 0, 0]);

  const key = await open({ backend: 'mock' }).createKey('k', { suite: 'secp256k1-tr' });
  const valid = ['taproot', key, 'm/0'] as const;
  const { deriveAddress, derivePublicKey } = addresses;
  await expectStrictOptions(['network'], (options) => deriveAddress(...valid, options));
  await expectRefusal(() => derivePublicKey(...valid, { network: 'testnet' } as never), 'too many');
  for (const derive of [deriveAddress, derivePublicKey]) {
    for (const [i, name] of ['chain', 'key', 'path'].entries()) {
      for (const value of INVALID)
        await expectRefusal(() => Reflect.apply(derive, null, valid.with(i, value as never)), name);
    }
  }
});

it('connect, readTokens and fromSettings refuse the same mistakes', async () => {
  await expectStrictOptions(Object.keys(CONNECT_RULES), connect);
  const inBrowser = ['backend', 'timeoutMs', 'retryAttempts', 'tokens', 'onWarning'];
  await expectStrictOptions(inBrowser, connectInBrowser);
  for (const value of [...INVALID, { path: 'a' }]) {
    await expectRefusal(() => readTokens(value as never), 'the path');
    await expectRefusal(() => fromSettings(value as never), 'the argument');
  }
  await expectRefusal(() => readTokens(undefined), 'the path');
});

it.each([
  [{ token: TOKEN }, 'unknown option "token"'],
  [{ tokens: TOKEN }, '"tokens" must be a non-empty array'],
  [{ tokens: [''] }, '"tokens" must be a non-empty array'],
  [{ tokens: undefined }, '"tokens" is undefined'],
  [{ backend: 'Mock' }, '"backend" must be one of mock, real, hybrid'],
  [{ backend: 'mock', tokens: [TOKEN] }, '"tokens" has no effect with the mock'],
])('connect(%j) is refused on both platforms', async (options, text) => {
  for (const create of [connect, connectInBrowser]) {
    await expectRefusal(() => create(options as never), text);
    expect(() => create(options as never)).not.toThrow(TOKEN);
  }
});

it('connect refuses an option that another overrides', async () => {
  const tokens = [`# shop\n${loginText(cluster.link)}`];
  const credential = { type: 'command', command: 'true' } as const;
  const profile = { id: '0'.repeat(32), link: cluster.link, credential };
  await saveLogin(process.env, profile, new LoginStore());
  for (const [options, name] of [
    [{ tokens: [TOKEN], requireQuorum: true }, 'requireQuorum'],
    [{ tokens, requireQuorum: true, endpoints: ['a'] }, 'requireQuorum'],
    [{ tokens, anyHost: false }, 'anyHost'],
    [{ tokens, login: true }, 'tokens'],
    [{ login: undefined }, 'login'],
    [{ login: { id: 'shop' } }, 'login'],
    [{ backend: 'mock', outbox: cluster.home }, 'outbox'],
  ] as const)
    await expectRefusal(() => connect(options), `"${name}"`);
  await expectRefusal(() => connectInBrowser({ tokens: [TOKEN, TOKEN] }), 'only one');
  open({ tokens, requireQuorum: true });
  open({ login: true });
  open({ tokens: [TOKEN], anyHost: false, outbox: undefined });
});

it('connect refuses to ignore an account that the environment names', async () => {
  open(await fromSettings());
  const file = join(cluster.home, 'tokens');
  writeFileSync(file, `${TOKEN}\n`, { mode: 0o600 });
  for (const [name, value] of Object.entries({
    BZZZ_ENDPOINT: 'http://127.0.0.1:1',
    RUSTLE_TOKEN_FILE: file,
    BZZZ_TOKEN_FILE: file,
    BZZZ_TOKEN: TOKEN,
  })) {
    vi.stubEnv(name, value);
    await expectRefusal(connect, `${name} is set but not read`);
    open(await fromSettings());
    open({ login: false });
    vi.stubEnv(name, undefined);
  }
  for (const name of ['BZZZ_TOKEN', 'BZZZ_TOKEN_FILE', 'BZZZ_ENDPOINT']) {
    vi.stubEnv(name, '');
    expect(connect).toThrow(`${name} is set but empty`);
    await expect(fromSettings()).rejects.toThrow(`${name} is set but empty`);
    vi.stubEnv(name, undefined);
  }
  writeFileSync(file, '# none\n');
  vi.stubEnv('BZZZ_TOKEN_FILE', file);
  const settings = await fromSettings();
  await expectRefusal(() => connect(settings), '"tokens"');
});

it('refuses too high a `keep` by the name of the option', async () => {
  const bzzz = open({ backend: 'mock' });
  await expectRefusal(() => bzzz.put(FILE, '', { keep: 1_000_001 }), 'the option "keep"');
});

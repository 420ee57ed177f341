/** The library's warnings about options that it would otherwise ignore in silence. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { saveLogin } from '../../src/auth/credentials/saved-login.ts';
import { connect as connectInBrowser } from '../../src/client/browser/connect.ts';
import { LoginStore } from '../../src/client/node/login-store.ts';
import { connect, fromSettings } from '../../src/daemon/connector.ts';
import { fakeCluster, loginText } from './login-hosts.ts';

const FILE = 'ucxl://shared:files@bzzz:root/a';
const TOKEN = `bzzz-token1.${'0'.repeat(16)}.${'a'.repeat(43)}.${'b'.repeat(43)}=.127.0.0.1:1`;

let cluster: Awaited<ReturnType<typeof fakeCluster>>;
beforeEach(async () => {
  cluster = await fakeCluster();
  const { home } = cluster;
  for (const name of ['HOME', 'XDG_STATE_HOME', 'BZZZ_DATA_DIR']) vi.stubEnv(name, home);
  return () => vi.unstubAllEnvs();
});

function open(options: object, create: typeof connect = connect) {
  const warnings: string[] = [];
  const bzzz = create({ ...options, onWarning: (text) => warnings.push(text) });
  onTestFinished(() => bzzz.close());
  return { bzzz, warnings };
}

const warningsOf = (options: object): string => open(options).warnings.join('\n');

it.each([
  [{ token: TOKEN }, /^connect\(\): unknown option "token"; use \{.* tokens,/],
  [{ constructor: 1 }, /unknown option "constructor"/],
  [{ backend: 'Mock' }, /"backend" must be one of real, hybrid, mock$/],
  [{ timeoutMs: Number.NaN }, /"timeoutMs" must be a number/],
  [{ login: { id: 'shop' } }, /"login" must be a boolean$/],
  [{ backend: 'mock', tokens: [TOKEN] }, /the mock backend ignores "tokens"$/],
  [{ tokens: [TOKEN], requireQuorum: true }, /"requireQuorum" has no effect without a login$/],
  [{ tokens: [] }, /"tokens" is empty, so the client uses the local daemon$/],
  [{ tokens: undefined }, /"tokens" is undefined, so the client uses the local daemon$/],
  [{}, /^$/],
  [{ tokens: [TOKEN], anyHost: false, outbox: undefined, backend: 'real' }, /^$/],
  [{ tokens: [], login: false }, /^$/],
])('connect(%j) warns %s', (options, expected) => {
  const text = warningsOf(options);
  expect(text).toMatch(expected);
  expect(text).not.toContain(TOKEN);
});

it('warns about the options that a login overrides', async () => {
  const tokens = [`# shop\n${loginText(cluster.link)}`];
  expect(warningsOf({ tokens, requireQuorum: true })).toBe('');
  expect(warningsOf({ tokens, requireQuorum: true, endpoints: ['a'] })).toMatch('"requireQuorum"');
  expect(warningsOf({ tokens, anyHost: false })).toMatch('"anyHost: false" has no effect');
  const credential = { type: 'command', command: 'true' } as const;
  const profile = { id: '0'.repeat(32), link: cluster.link, credential };
  await saveLogin(process.env, profile, new LoginStore());
  expect(warningsOf({ login: true })).toBe('');
  expect(warningsOf({ tokens, login: true })).toMatch('"login" overrides "tokens"');
  vi.stubEnv('BZZZ_LOGIN', '1');
  expect(warningsOf({ tokens: [] })).toMatch('so the client uses the saved login');
});

it('warns if the environment names an account that the client does not use', async () => {
  expect(warningsOf(await fromSettings())).toBe('');
  vi.stubEnv('BZZZ_ENDPOINT', 'http://127.0.0.1:1');
  expect(warningsOf({})).toMatch('BZZZ_ENDPOINT is not read');
  vi.stubEnv('BZZZ_ENDPOINT', '');
  const file = join(cluster.home, 'tokens');
  writeFileSync(file, '', { mode: 0o600 });
  vi.stubEnv('BZZZ_TOKEN_FILE', file);
  expect(warningsOf(await fromSettings())).toMatch('"tokens" is empty');
  expect(warningsOf({})).toMatch('BZZZ_TOKEN_FILE are not read, so the client uses the local');
  vi.stubEnv('BZZZ_TOKEN', TOKEN);
  expect(warningsOf(await fromSettings())).toBe('');
});

it('warns the process once about a forgotten await', async () => {
  const emit = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => emit.mockRestore());
  for (let i = 0; i < 2; i++) await connect(Promise.resolve({}) as never).close();
  expect(emit.mock.calls).toEqual([[expect.stringContaining('add `await`'), 'BzzzWarning']]);
});

it.each([
  ['Node.js', connect],
  ['a browser', connectInBrowser],
])('a method in %s warns once about each option, and still runs', async (_, create) => {
  const { bzzz, warnings } = open({ backend: 'mock' }, create);
  await bzzz.put(FILE, 'first', { ifVersion: 0, ack: 'one', signal: AbortSignal.timeout(60_000) });
  await bzzz.sign('release', 'text', { fresh: true });
  expect(warnings).toEqual([]);
  for (const text of ['a', 'b']) await bzzz.put(FILE, text, { ifversion: 0 } as object);
  expect((await bzzz.get(FILE, { consistent: 0 } as object)).text()).toBe('b');
  await bzzz.sign('release', 'text', 'fresh' as never);
  bzzz.watch(FILE, { timeoutMs: 1 } as object);
  await expect(bzzz.result(FILE, { mesage: '' } as object)).rejects.toThrow('unknown option');
  expect(warnings.map((text) => text.split(';')[0])).toEqual([
    'put(): unknown option "ifversion"',
    'get(): the option "consistent" must be a boolean',
    'sign(): the options must be an object',
    'watch(): unknown option "timeoutMs"',
  ]);
});

it('a browser warns about the options of Node.js, and about a second token', () => {
  const options = { backend: 'mock', outbox: '/tmp', tokens: [TOKEN, TOKEN] };
  expect(open(options, connectInBrowser).warnings.join()).toMatch(/"outbox".*only the first/);
});

it('an onWarning that throws prevents every such call', async () => {
  const onWarning = (text: string): never => {
    throw new Error(text);
  };
  const bzzz = connect({ backend: 'mock', onWarning });
  onTestFinished(() => bzzz.close());
  for (const text of ['a', 'b'])
    expect(() => bzzz.put(FILE, text, { ifversion: 0 } as object)).toThrow('ifversion');
  await expect(bzzz.get(FILE)).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

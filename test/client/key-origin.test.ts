/** A login's check of the hosts that created an owned key. test/sim/owned.test.ts has the hosts' side. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { ownedKeyId } from '../../src/client/known-names.ts';
import { connectCluster } from '../../src/client/node/connect-cluster.ts';
import { Login } from '../../src/client/node/login.ts';
import { loginFromTokens } from '../../src/client/node/login-file.ts';
import { LoginStore } from '../../src/client/node/login-store.ts';
import { RemoteAgent } from '../../src/frontends/ssh-agent/remote.ts';
import { systemClock } from '../../src/system/system.ts';
import { user } from '../access/support.ts';
import { KEY } from '../api/fake-node.ts';
import { inProcess } from '../cli/harness.ts';
import { type FakeHost, fakeCluster, loginText } from './login-hosts.ts';

const FORMER = `12D3KooW${'x'.repeat(44)}`;
const REFUSED = { code: 'CONFLICT', message: expect.stringContaining('not in your link') };
const WARNING = expect.stringContaining(FORMER);
/** The hosts end every signature with this error. */
const USED = { code: 'NOT_SUPPORTED' };

/** The key `k`, whose first holders were two hosts of the link and a former member. */
async function setUp(hardened: boolean, endpoints: readonly string[] = []) {
  const { hosts, link, home } = await fakeCluster();
  const ids = link.hosts.map(({ peerId }) => peerId);
  const holders = [FORMER, ...ids.slice(1)];
  const owner = { prefix: 'k', user: 'ada', request: KEY.keyId, holders, threshold: 2 };
  const key = { ...KEY, name: 'k', purpose: '', configNumber: 1, guard: { approvals: 0 }, owner };
  const report = (fields: object, by: readonly FakeHost[] = hosts): void => {
    for (const host of by) {
      host.serve = ({ path }) => {
        if (path === '/v1/sign') throw new BzzzError('NOT_SUPPORTED', 'used');
        if (path.endsWith('/export')) return { format: 'pem', text: 'exported' };
        if (path === '/v1/roster') return { members: [] };
        if (/^\/v1\/(?:sessions|approvals)/.test(path)) return [];
        return path === '/v1/keys' ? [{ ...key, ...fields }] : { ...key, ...fields };
      };
    }
  };
  for (const host of hosts) {
    host.users = [user('ada', { may: ['keys:k'] })];
    if (hardened) host.removed = [FORMER];
  }
  report(hardened ? { unverifiedHolders: [FORMER] } : {});
  const warnings: string[] = [];
  const env = {
    HOME: home,
    BZZZ_TOKEN: loginText({ ...link, hardened }),
    BZZZ_GROUP_SOCKET: 'off',
  };
  const { credential } = loginFromTokens([env.BZZZ_TOKEN], env, {})!;
  const state = join(home, 'saved');
  mkdirSync(state);
  /** Each client is like a new process with the same saved login. */
  const library = (isHardened = hardened) => {
    const saved = { id: 'ada', link: { ...link, hardened: isHardened }, credential };
    const client = connectCluster({
      login: new Login(saved, new LoginStore(state), {}),
      ...(endpoints.length > 0 && { endpoints }),
      outbox: join(home, 'outbox'),
      timeoutMs: 30_000,
      onWarning: (text) => warnings.push(text),
    });
    onTestFinished(() => client.close());
    return client;
  };
  const bzzz = (line: string) => inProcess(line.split(' '), { home, env });
  return { client: library(), library, bzzz, hosts, holders, report, warnings };
}

/** Makes a host claim that it does not have the key, when it is asked by this name or ID. */
function deny(host: FakeHost, name: string): void {
  const { serve } = host;
  host.serve = (request, response) =>
    request.path === `/v1/keys/${name}`
      ? Promise.reject(new BzzzError('NOT_FOUND', 'no key'))
      : serve(request, response);
}

it('refuses a key from before the hardening, although one host vouches for it', async () => {
  const { client, hosts, report } = await setUp(true);
  report({}, [hosts[0]]);
  for (const host of hosts.slice(1)) host.delay = () => new Promise((done) => setTimeout(done, 20));
  for (const use of [
    () => client.createKey('k'),
    () => client.key('k'),
    () => client.exportKey('k', 'pem'),
    () => client.sign('k', 'withdraw'),
  ])
    await expect(use()).rejects.toMatchObject(REFUSED);
  expect(hosts.flatMap((host) => host.requests('/v1/sign'))).toEqual([]);
  expect(await client.key(KEY.keyId)).toMatchObject({ name: 'k' });
  await expect(client.key('k')).rejects.toMatchObject(REFUSED);
});

it('refuses an ordinary key from before the hardening, until it is pinned', async () => {
  const { client, library, hosts, report } = await setUp(true);
  const forged = { owner: undefined, unverifiedHolders: [FORMER] };
  report(forged);
  report({ owner: undefined }, [hosts[0]]);
  for (const host of hosts.slice(1)) host.delay = () => new Promise((done) => setTimeout(done, 20));
  for (const use of [
    () => client.key('k'),
    () => client.exportKey('k', 'pem'),
    () => client.sign('k', 'withdraw'),
  ])
    await expect(use()).rejects.toMatchObject(REFUSED);
  await expect(client.sign(KEY.keyId, 'withdraw')).rejects.toMatchObject(USED);
  // A key that was in use before the hardening keeps signing.
  await library(false).key('k');
  await expect(library().sign('k', 'withdraw')).rejects.toMatchObject(USED);
});

it('marks such a key in every list, even if the serving host does not', async () => {
  const { client, hosts, report } = await setUp(true);
  report({}, [hosts[0]]);
  for (const host of hosts) {
    const { serve } = host;
    host.serve = async (request, response) => {
      if (request.path !== '/v1/keys') return serve(request, response);
      const key = await serve({ ...request, path: '/v1/keys/k' }, response);
      return [{ ...Object(key), unverifiedHolders: undefined }];
    };
  }
  const marked = [{ name: 'k', shadowed: true, unverifiedHolders: [FORMER] }];
  expect(await Array.fromAsync(client.keys())).toMatchObject(marked);
  expect(await client.call('GET /v1/keys')).toMatchObject(marked);
});

it('warns when it reads such a key with an ordinary link, and still refuses to create it', async () => {
  const { client, warnings } = await setUp(false);
  await client.key('k');
  expect(warnings).toEqual([expect.stringContaining(FORMER)]);
  await expect(client.createKey('k')).rejects.toMatchObject(REFUSED);
});

it('refuses it on the word of a host that the user has chosen', async () => {
  const { client, report } = await setUp(true, ['b']);
  await expect(client.createKey('k')).rejects.toMatchObject(REFUSED);
  await expect(client.key('k')).rejects.toMatchObject(REFUSED);
  await expect(client.exportKey('k', 'pem')).rejects.toMatchObject(REFUSED);
  report({});
  expect(await client.createKey('k')).toMatchObject({ keyId: KEY.keyId });
});

it('does not advise forgetting a key on the word of one host', async () => {
  const { client, hosts, report } = await setUp(true);
  report({}, hosts.slice(1));
  deny(hosts[2]!, KEY.keyId);
  const refusal = { ...REFUSED, hint: expect.stringContaining('only one host') };
  await expect(client.key('k')).rejects.toMatchObject(refusal);
});

it('accepts the key of a former host if two witnesses of a hardened cluster vouch for it', async () => {
  const { client, hosts, report, warnings } = await setUp(true);
  report({}, hosts.slice(1));
  for (const host of hosts) host.removed = undefined;
  await expect(client.createKey('k')).rejects.toMatchObject(REFUSED);
  for (const host of hosts) host.removed = [FORMER];
  expect(await client.createKey('k')).toMatchObject({ keyId: KEY.keyId });
  // A pinned key stays usable if new hosts no longer vouch for it.
  report({ unverifiedHolders: [FORMER] });
  for (const method of ['createKey', 'key'] as const)
    expect(await client[method]('k')).toMatchObject({ keyId: KEY.keyId });
  expect(warnings).toEqual([]);
});

it.each([true, false])(
  'accepts the holders that the user names (hardened: %s)',
  async (hardened) => {
    const { client, holders } = await setUp(hardened);
    await expect(client.createKey('k')).rejects.toMatchObject(REFUSED);
    expect(await client.createKey('k', { participants: holders })).toMatchObject({ name: 'k' });
  },
);

it.each(['k', KEY.keyId])('refuses it if one host is down, and one denies %s', async (name) => {
  const { client, hosts } = await setUp(true);
  hosts[2].mode = 'down';
  deny(hosts[0], name);
  const refusal = name === 'k' ? { code: 'NOT_FOUND' } : REFUSED;
  await expect(client.sign('k', 'withdraw')).rejects.toMatchObject(refusal);
  const verify = client.call('POST /v1/keys/{name}/verify', { path: { name: 'k' } } as never);
  await expect(verify).rejects.toThrow();
  await expect(client.exportKey('k', 'pem')).rejects.toThrow();
  expect(hosts.flatMap(({ served }) => served).join()).not.toMatch(/export|sign|verify/);
});

it('exports nothing after a lookup that only one host has answered', async () => {
  const { client, hosts, report } = await setUp(true);
  report({ owner: undefined }, [hosts[0]]);
  for (const host of hosts.slice(1)) {
    const { serve } = host;
    host.serve = (request, response) =>
      request.path === '/v1/keys/k' ? void response.destroy() : serve(request, response);
  }
  await expect(client.exportKey('k', 'pem')).rejects.toMatchObject({ code: 'NO_QUORUM' });
});

it('signs with the key of a former host through one host only after two have vouched', async () => {
  const { library, hosts, report } = await setUp(true);
  report({});
  for (const outcome of [{ code: 'NO_QUORUM' }, USED]) {
    hosts[1].mode = hosts[2].mode = 'down';
    await expect(library().sign('k', 'pay')).rejects.toMatchObject(outcome);
    hosts[1].mode = hosts[2].mode = 'up';
    await library().key('k');
  }
});

it.each(['an ordinary link', 'release 0.6'])('checks a key that %s has pinned', async (source) => {
  const { client, library, hosts, warnings } = await setUp(true);
  if (source === 'release 0.6') await client.login?.remember('name k', `${KEY.keyId} owned`);
  else await library(false).key('k');
  warnings.length = 0;
  await expect(client.sign('k', 'pay')).rejects.toMatchObject(USED);
  expect(warnings).toEqual([WARNING]);
  await expect(client.createKey('k')).rejects.toMatchObject(REFUSED);
  await expect(client.key('k')).rejects.toMatchObject(REFUSED);
  await expect(client.exportKey('k', 'pem')).rejects.toMatchObject(REFUSED);
  hosts[1].mode = hosts[2].mode = 'down';
  await expect(client.exportKey('k', 'pem')).rejects.toMatchObject({ code: 'NO_QUORUM' });
  expect(hosts[0].served.join()).not.toContain('export');
});

it('warns in a list and for an ID, although one host hides the unverified holders', async () => {
  const { library, hosts, report, warnings } = await setUp(true);
  report({}, [hosts[0]]);
  hosts[0].delay = () => new Promise((done) => setTimeout(done, 20));
  hosts[2].mode = 'down';
  for (const read of [
    () => library().keys({ prefix: 'k' }).next(),
    () => library().call('GET /v1/keys'),
    () => library().key(KEY.keyId),
    () => library().exportKey(KEY.keyId, 'pem'),
  ]) {
    await read();
    expect(warnings.splice(0)).toContainEqual(WARNING);
  }
});

it('does not list the key as an ordinary one if the serving host hides its owner', async () => {
  const { client, hosts, report, warnings } = await setUp(true);
  for (const host of hosts)
    host.onRequest = () => {
      if (host.received.at(-1)?.path !== '/v1/keys') return;
      report({ owner: undefined }, [host]);
      for (const one of hosts) one.onRequest = () => undefined;
    };
  expect(await client.call('GET /v1/keys')).toEqual([]);
  expect(warnings).toEqual([expect.stringContaining('omitted 1 key')]);
});

it('`key show` refuses the name, also with one host, until `key pin` accepts the key', async () => {
  const { bzzz, hosts } = await setUp(true);
  for (const mode of ['down', 'up'] as const) {
    hosts[1].mode = hosts[2].mode = mode;
    expect(await bzzz('key show k --json')).toMatchObject({ code: 8, stderr: WARNING });
  }
  expect(await bzzz(`key pin ${KEY.keyId}`)).toMatchObject({ code: 0 });
  expect(await bzzz('key show k --json')).toMatchObject({ code: 0, stderr: '' });
});

it.each([true, false])('the ssh-agent pins only a verified key (%s)', async (isVerified) => {
  const { client, report } = await setUp(true);
  report({ purpose: 'ssh', ...(!isVerified && { unverifiedHolders: [FORMER] }) });
  const reports: string[] = [];
  await new RemoteAgent(client, {
    clock: systemClock,
    report: (text) => reports.push(text),
  }).start();
  expect(reports).toEqual(isVerified ? [] : [WARNING]);
  expect(ownedKeyId(client.login, 'k')).toBe(isVerified ? KEY.keyId : undefined);
  if (!isVerified) await expect(client.sign('k', 'pay')).rejects.toMatchObject(REFUSED);
});

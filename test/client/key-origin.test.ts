/** A login's check of the hosts that created an owned key. test/sim/owned.test.ts has the hosts' side. */
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/node/connect.ts';
import { user } from '../access/support.ts';
import { KEY } from '../api/fake-node.ts';
import { type FakeHost, fakeCluster, loginText } from './login-hosts.ts';

const FORMER = `12D3KooW${'x'.repeat(44)}`;
const REFUSED = { code: 'CONFLICT', message: expect.stringContaining('not in your link') };

/** The key `k`, whose first holders were two hosts of the link and a former member. */
async function setUp(hardened: boolean, endpoints: readonly string[] = []) {
  const { hosts, link, home } = await fakeCluster();
  const ids = link.hosts.map(({ peerId }) => peerId);
  const holders = [FORMER, ...ids.slice(1)];
  const owner = { prefix: 'k', user: 'ada', request: KEY.keyId, holders, threshold: 2 };
  const key = { ...KEY, name: 'k', purpose: '', configNumber: 1, guard: { approvals: 0 }, owner };
  const report = (fields: object, by: readonly FakeHost[] = hosts): void => {
    for (const host of by)
      host.serve = ({ path }) => (path === '/v1/roster' ? { members: [] } : { ...key, ...fields });
  };
  for (const host of hosts) {
    host.users = [user('ada', { may: ['keys:k'] })];
    if (hardened) host.removed = [FORMER];
  }
  report(hardened ? { unverifiedHolders: [FORMER] } : {});
  process.env.XDG_STATE_HOME = join(home, 'state');
  onTestFinished(() => void Reflect.deleteProperty(process.env, 'XDG_STATE_HOME'));
  const warnings: string[] = [];
  const client = connect({
    tokens: [loginText({ ...link, hardened })],
    ...(endpoints.length > 0 && { endpoints }),
    backend: 'real',
    timeoutMs: 30_000,
    onWarning: (text) => warnings.push(text),
  });
  onTestFinished(() => client.close());
  return { client, hosts, holders, report, warnings };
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

it('warns when it reads such a key with an ordinary link, and still refuses to create it', async () => {
  const { client, warnings } = await setUp(false);
  await client.key('k');
  expect(warnings).toEqual([expect.stringContaining(FORMER)]);
  await expect(client.createKey('k')).rejects.toMatchObject(REFUSED);
});

it('refuses it on the word of a host that the user has chosen', async () => {
  const { client, report } = await setUp(true, ['b']);
  await expect(client.createKey('k')).rejects.toMatchObject(REFUSED);
  report({});
  expect(await client.createKey('k')).toMatchObject({ keyId: KEY.keyId });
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

/**
 * Tests what the audit log records about API calls: every change and its outcome, but no secrets.
 */
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { BzzzError } from '../../src/base/errors.ts';
import { PEER_B } from '../api/fake-node.ts';
import { Harness } from '../api/harness.ts';

let h: Harness;
beforeAll(async () => {
  h = await Harness.withGroup();
});
afterAll(() => h.stop());
beforeEach(() => {
  h.auditEvents.length = 0;
});

it('records the caller, the subject and the outcome', async () => {
  const key = { name: 'release', suite: 'ed25519', threshold: 2, parties: 3 };
  await h.call('POST', '/v1/keys', key);
  await h.call('POST', '/v1/keys/release/retire', { wipe: true }, {}, h.groupPath);
  await h.call('POST', '/v1/roster/remove', { peer: PEER_B });
  await h.call('POST', '/v1/backends/dht', { backend: 'local' }, {}, h.groupPath);
  expect(h.auditEvents).toMatchObject([
    { actor: 'owner', action: 'key.create', key: 'release', outcome: 'ok' },
    { actor: 'group', action: 'key.retire', key: 'release', outcome: 'refused' },
    { actor: 'owner', action: 'roster.remove', peer: PEER_B, outcome: 'ok' },
    { actor: 'group', action: 'backend.set', details: { component: 'dht', backend: 'mock' } },
  ]);
  expect(h.auditEvents[0]?.details).toEqual({ suite: 'ed25519', threshold: 2, parties: 3 });
  expect(h.auditEvents[1]?.details).toEqual({ code: 'UNAUTHORISED' });
});

it('records the message hash even if signing failed', async () => {
  const { sign } = h.node;
  h.node.set('sign', async () => {
    throw new BzzzError('INSUFFICIENT_PARTIES', 'too few');
  });
  const body = { key: 'release', message: 'hello', encoding: 'utf8' };
  await h.call('POST', '/v1/sign', body);
  h.node.set('sign', sign);
  const messageHash = '2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824';
  expect(h.auditEvents).toMatchObject([
    { action: 'key.sign', key: 'release', outcome: 'failed', details: { messageHash } },
  ]);
});

it("records a token's permissions but not its secret", async () => {
  await h.call('POST', '/v1/tokens', { may: ['read'] });
  expect(h.auditEvents).toMatchObject([
    { action: 'token.make', details: { name: 'ci', may: ['read'] } },
  ]);
  expect(JSON.stringify(h.auditEvents)).not.toContain('bzzz-token1');
});

it("records a setting's name, and its value unless the change was refused", async () => {
  const set = (value: string | null) => h.call('POST', '/v1/config', { key: 'log.level', value });
  const { changeSetting } = h.node;
  await set('debug');
  await set(null);
  h.node.set('changeSetting', async () => {
    throw new BzzzError('BAD_CONFIG', 'no level');
  });
  await set('sesame');
  h.node.set('changeSetting', changeSetting);
  expect(h.auditEvents.map(({ action, details }) => [action, details])).toEqual([
    ['config.set', { setting: 'log.level', value: 'debug' }],
    ['config.unset', { setting: 'log.level' }],
    ['config.set', { setting: 'log.level', code: 'BAD_CONFIG' }],
  ]);
});

it('records a verification only if the signature is invalid', async () => {
  const verify = (signature: string) =>
    h.call('POST', '/v1/keys/release/verify', { message: '00', signature });
  await verify('11');
  expect(h.auditEvents).toEqual([]);
  await verify('22');
  expect(h.auditEvents).toMatchObject([
    { action: 'key.verify', outcome: 'failed', key: 'release' },
  ]);
  await h.call('POST', '/v1/keys/release/verify', { message: 7 });
  expect(h.auditEvents).toHaveLength(1);
});

it('records no secrets from requests or responses, and no read-only calls', async () => {
  const secret = 'sesame';
  const privateKey = '5e'.repeat(32);
  const peers = { participants: [PEER_B] };
  const requests: readonly [path: string, body: object][] = [
    ['/v1/setup/join', { invitation: secret }],
    ['/v1/sessions/join', { token: secret }],
    ['/v1/sign', { key: 'k', message: secret, encoding: 'utf8', share: secret }],
    ['/v1/keys/import', { name: 'k', keyPackage: secret, publicKeyPackage: secret, ...peers }],
    ['/v1/keys/import-private', { name: 'k', suite: 'ed25519', threshold: 2, privateKey }],
    ['/v1/records/put', { address: 'ucxl://a:b@c:d/x', bytes: secret, encoding: 'utf8' }],
    ['/v1/keys/release/share/settle', { receipt: secret, written: true }],
  ];
  for (const [path, body] of requests) {
    expect((await h.call('POST', path, body)).status, path).toBeLessThan(300);
  }
  expect(h.auditEvents).toHaveLength(requests.length);
  expect(JSON.stringify(h.auditEvents)).not.toContain(secret);
  expect(JSON.stringify(h.auditEvents)).not.toContain(privateKey);
  for (const path of ['/v1/status', '/v1/keys', '/v1/audit', '/livez']) await h.get(path);
  expect(h.auditEvents).toHaveLength(requests.length);
});

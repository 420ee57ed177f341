/** The commands and routes that read built-in records, against three real nodes in this process. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import type { KeyId } from '../../../src/base/brands.ts';
import { compareText, toHex } from '../../../src/base/bytes.ts';
import { contentPin } from '../../../src/base/codec.ts';
import { openResult, signResult } from '../../../src/mpc/protocols/sign/machine/result.ts';
import { series } from '../../../src/ucxl/address.ts';
import { eventsAddress, proposalAddress } from '../../../src/ucxl/protocol-addresses.ts';
import { admin, firstList, user } from '../../access/support.ts';
import { listBody, logIn } from '../../auth/user-client.ts';
import { World } from '../../budget/world.ts';
import { inProcess } from '../../cli/harness.ts';

const world = new World();
let cluster: string;
let signed: { address: string; signature: string; messageHash: string; publicKey: string };

const bzzz = (...args: string[]) =>
  inProcess(args, { home: world.honest.dir, env: { BZZZ_DATA_DIR: world.honest.dir } });
const json = async (...args: string[]) => JSON.parse((await bzzz(...args, '--json')).stdout);

beforeAll(async () => {
  await world.start();
  const { node, call } = world.target;
  cluster = node.roster.view.clusterName;
  await call('POST', '/v1/keys', {
    name: 'wallet',
    suite: 'ecdsa-secp256k1',
    threshold: 2,
    parties: 3,
  });
  signed = await call('POST', '/v1/sign', {
    key: 'wallet',
    message: 'pay',
    encoding: 'utf8',
    hash: 'keccak256',
    path: 'm/7',
    // The holder that does not sign then verifies the result too.
    fresh: true,
  });
}, 240_000);
afterAll(() => world.stop());

it('results that are signed together are replicated in packs, and resolve on every host', async () => {
  const { target, honest, mallory } = world;
  const publish = vi.spyOn(target.node.records.packs, 'publish');
  const results = await Promise.all(
    Array.from({ length: 24 }, (_, i) =>
      target.call<typeof signed>('POST', '/v1/sign', {
        key: 'release',
        message: `packed ${i}`,
        encoding: 'utf8',
      }),
    ),
  );
  for (const { node, call } of [target, honest, mallory]) {
    await vi.waitFor(async () => {
      const offered = publish.mock.calls.flatMap(([batch]) => batch);
      expect((await node.records.packs.missing(offered)).length).toBeLessThan(offered.length);
    }, 60_000);
    for (const { address, signature } of results) {
      const query = new URLSearchParams({ address });
      expect(await call('GET', `/v1/results?${query}`)).toMatchObject({ signature });
      expect(await call('GET', `/v1/records/resolve?${query}`)).toMatchObject({
        response: { data: { fields: { signature } } },
      });
    }
  }
});

it('resolve decodes every kind of record', async () => {
  const { node, peerId } = world.target;
  const { address, keyId, publicKey, sessionId } = node.party.key('wallet');
  const { signature, messageHash } = signed;
  for (const [at, kind, fields] of [
    [signed.address, 'result', { key: 'wallet', keyId, signature, messageHash, verified: true }],
    [address, 'certificate', { name: 'wallet', keyId, publicKey, threshold: 2 }],
    [series(proposalAddress(cluster, sessionId)), 'proposal', { sessionId, proposer: peerId }],
    [series(eventsAddress(cluster, sessionId, peerId)), 'events', { sessionId, author: peerId }],
    [`ucxl://roster:chain@${cluster}:membership/0`, 'membership', { name: cluster }],
    [`ucxl://roster:chain@${cluster}:membership/2`, 'membership', { change: { kind: 'admit' } }],
    [`ucxl://leader:slurp@${cluster}:election/current`, 'leader', { leader: expect.any(String) }],
    [`ucxl://self:node@${cluster}:registry/self`, 'registry', { peerId: world.honest.peerId }],
  ] as const)
    await vi.waitFor(
      async () => expect(await json('resolve', at)).toMatchObject({ kind, fields }),
      20_000,
    );
  expect((await bzzz('resolve', signed.address)).stdout).toContain(signature);
});

it('verify accepts the address and the saved record', async () => {
  const { address } = signed;
  const file = join(world.honest.dir, 'record');
  await bzzz('get', address, '--out', file);
  for (const [valid, ...args] of [
    [true, address],
    [true, address, '--message', 'pay'],
    [true, 'wallet', '--signature', address, '--message', 'pay', '--path', 'm/7'],
    [true, 'wallet', '--signature-file', file, '--message', 'pay', '--path', 'm/7'],
    [false, 'wallet', '--signature', address, '--message', 'pay'],
    [false, address, '--message', 'other'],
    [false, address, '--path', 'm/8'],
    [false, 'release', address],
    [false, 'wallet', '--signature-file', file, '--message', 'other', '--path', 'm/7'],
  ] as const)
    expect(await json('verify', ...args), args.join(' ')).toMatchObject({ valid });
});

it("verify does not accept a derived key's result as that of the key", async () => {
  const { call } = world.target;
  await call('POST', '/v1/keys', { name: 'solana', suite: 'ed25519', threshold: 2, parties: 3 });
  const request = { key: 'solana', message: 'pay', encoding: 'utf8', path: 'm/7', fresh: true };
  const { address } = await call<{ address: string }>('POST', '/v1/sign', request);
  const file = join(world.honest.dir, 'derived');
  await vi.waitFor(async () => expect((await bzzz('get', address, '--out', file)).code).toBe(0));
  for (const source of [[address], ['--signature-file', file]]) {
    const args = ['verify', 'solana', ...source, '--message', 'pay'];
    expect(await bzzz(...args)).toMatchObject({ code: 1, stderr: expect.stringContaining('m/7') });
    expect(await bzzz(...args, '--path', 'm/7')).toMatchObject({
      code: 0,
      stdout: 'valid: key solana at path m/7 signed this message\n',
    });
  }
});

it('get does not return a false signature that a holder has published', async () => {
  const { call, node } = world.target;
  const request = { key: 'wallet', message: 'refund', encoding: 'utf8', fresh: true };
  const { address, signature } = await call<typeof signed>('POST', '/v1/sign', request);
  const { clusterId } = node.roster.view;
  const read = async () => {
    const file = join(world.honest.dir, 'refund');
    expect((await bzzz('get', address, '--out', file)).code).toBe(0);
    return readFileSync(file);
  };
  const { record } = openResult(await vi.waitFor(read, 30_000), clusterId);
  const { resolver } = world.honest.node.records;
  // The resolver prefers the record with the smallest hash.
  const [forged] = Array.from({ length: 256 }, (_, i) =>
    signResult(
      { ...record, signature: record.signature.with(5, i).with(6, 255 - record.signature[6]!) },
      world.mallory.signer,
    ),
  ).sort((a, b) => compareText(contentPin(a), contentPin(b)));
  await resolver.publish(address, forged!);
  expect(toHex(openResult(await read(), clusterId).record.signature)).toBe(signature);
});

it('a search for built-in records says how to read them', async () => {
  const { address } = world.target.node.party.key('wallet');
  for (const command of ['discover', 'ls', 'watch', 'history']) {
    for (const at of [signed.address, address, `ucxl://roster:chain@${cluster}:membership/1`])
      expect((await bzzz(command, at)).stderr, `${command} ${at}`).toContain(
        'are built-in records',
      );
  }
  expect(await bzzz('discover', 'ucxl://any:sign@any:any/**')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('bzzz resolve ADDRESS'),
  });
  expect((await json('discover', 'ucxl://any:any@any:any/**')).found).not.toEqual([]);
});

it("a user reads a key's results with the permission to sign or to read", async () => {
  const { node, peerId, port, call } = world.target;
  const { clusterId } = node.roster.view;
  const keys = node.party.keys().map(({ name, keyId }) => [name, keyId as KeyId] as const);
  const cases = [
    ['sign:wallet', 200],
    ['read', 200],
    ['sign:release', 403],
    ['write', 403],
    ['audit', 403, 'wallet'],
    ['sign:wallet', 200, 'release'],
  ] as const;
  const users = [
    admin('ann'),
    ...cases.map(([may, , limited], i) =>
      user(`u${i}`, { may: [may], allow: limited ? [[limited, 'jwt']] : [] }),
    ),
  ];
  await call('POST', '/v1/access/init', listBody(firstList(users, { clusterId, keys })));
  const host = { clusterId, peerId, port, pin: node.accessLists.ownAddress?.pin ?? '' };
  const { address } = signed;
  for (const [i, [may, status]] of cases.entries()) {
    const client = await logIn(host, `u${i}`);
    for (const route of ['results', 'records/resolve', 'records/get', 'records/content'])
      expect(
        await client.status(`GET /v1/${route}?${new URLSearchParams({ address })}`),
        `${may} ${route}`,
      ).toBe(status);
    expect(await client.status('POST /v1/results/verify', { address, message: '00' })).toBe(
      status === 200 ? 400 : 403,
    );
  }
});

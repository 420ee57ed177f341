/** A login reads and creates signatures on three real holders, of which one lies or is lost. */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { toHex, utf8Bytes } from '../../src/base/bytes.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { acceptKey } from '../../src/client/known-names.ts';
import { connect } from '../../src/client/node/connect.ts';
import { loginFromTokens } from '../../src/client/node/login-file.ts';
import type { SignOptions } from '../../src/client/types.ts';
import { relaySignature } from '../../src/frontends/api-agent/sign.ts';
import { openResult, signResult } from '../../src/mpc/protocols/sign/machine/result.ts';
import { requestIdOf } from '../../src/mpc/request-id.ts';
import { noResult } from '../../src/node/records/results.ts';
import { parseResultAddress } from '../../src/ucxl/result-address.ts';
import { clusterId, forever, TestCluster, until } from '../mpc/service/cluster.ts';
import { type FakeHost, fakeCluster, loginText, mesh } from './login-hosts.ts';

type Options = Pick<SignOptions, 'hash' | 'path'>;
const CASES: readonly (readonly [string, Options])[] = [
  ['ed25519', {}],
  ['secp256k1-tr', {}],
  ['ed25519', { path: 'm/0/7' }],
  ['secp256k1-tr', { path: 'm/0/7' }],
  ['ecdsa-secp256k1', { hash: 'keccak256', path: 'm/0/7' }],
  ['ecdsa-secp256k1', {}],
];
const QUORUM = { code: 'NO_QUORUM' };

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await TestCluster.start(3);
  // Every holder then receives each result with its message, as it does for a user's request.
  cluster.records.reachesAllMembers = false;
  for (const suite of new Set(CASES.map(([name]) => name)))
    await cluster
      .node(0)
      .party.createKey({ name: suite, suite, threshold: 2, parties: 3 }, forever());
  await until('all keys', () => cluster.nodes.every(({ party }) => party.keys().length === 3));
}, 120_000);
afterAll(() => cluster.stop());

async function sign(key: string, text: string, options: Options) {
  const request = { key, message: utf8Bytes(text), fresh: false, ...options };
  const signed = await cluster.node(0).party.sign(request, forever());
  const target = parseResultAddress(signed.address!);
  const read = (i: number) => cluster.node(i).party.results.read(target, []);
  await vi.waitFor(async () => expect((await read(1)) && (await read(2))).toBeDefined(), 20_000);
  return { signed, target, truth: (await read(0))! };
}

/** Host `a` is the author of every result. */
async function setUp(key = 'ed25519', options: Options = {}) {
  const { signed, target, truth } = await sign(key, 'pay', options);
  const { record } = openResult(Buffer.from(truth.record, 'hex'), clusterId);
  const signature = record.signature.map((byte, i) => (i === 40 ? byte ^ 1 : byte));
  const envelope = signResult({ ...record, signature }, cluster.node(0).signer);
  const forged = { ...truth, signature: toHex(signature), record: toHex(envelope) };
  const { a, b, c, hosts, link, home } = await fakeCluster();
  const serve = (host: FakeHost, result: object | undefined, response: object = signed): void => {
    host.serve = ({ path }, outgoing) => {
      outgoing.setHeader('content-type', 'application/json');
      if (path.startsWith('/v1/keys/')) return cluster.node(0).party.key(path.slice(9));
      if (path === '/v1/sign') return response;
      if (result === undefined) throw noResult(target);
      return path === '/v1/records/resolve' ? { fields: result } : result;
    };
  };
  for (const [i, host] of hosts.entries()) {
    const { peerId, party } = cluster.node(i);
    host.address = { ...host.address, peerId };
    // The DHT has only the forgery.
    serve(host, await party.results.read(target, [envelope]));
  }
  // Host `a` wins every race.
  b.delay = c.delay = () => new Promise((done) => setTimeout(done, 20));
  mesh(...hosts);
  vi.stubEnv('XDG_STATE_HOME', join(home, 'state'));
  const warnings: string[] = [];
  const tokens = [loginText({ ...link, hosts: a.view })];
  const bzzz = connect({
    tokens,
    backend: 'real',
    timeoutMs: 30_000,
    onWarning: (text) => warnings.push(text),
  });
  onTestFinished(() => bzzz.close().finally(vi.unstubAllEnvs));
  return {
    a,
    b,
    c,
    hosts,
    bzzz,
    tokens,
    serve,
    signed,
    target,
    truth,
    forged,
    envelope,
    warnings,
    address: truth.address,
  };
}

describe.each(CASES)('%s %j', (key, options) => {
  it('result ignores every lie of one host', async () => {
    const { a, bzzz, serve, signed, truth, forged, address } = await setUp(key, options);
    const { signature, publicKey, messageHash } = signed;
    expect(truth).toMatchObject({ key, signature, publicKey, messageHash, verified: true });
    const other = (await sign(key, 'other', options)).truth;
    for (const lie of [forged, other, undefined, {}, { ...truth, publicKey: '00', key: 'eve' }]) {
      serve(a, lie);
      expect(await bzzz.result(address)).toEqual(truth);
      expect(await bzzz.result(address, { message: 'pay' })).toEqual(truth);
      expect((await bzzz.call('GET /v1/records/resolve', { query: { address } })).fields).toEqual(
        truth,
      );
    }
    await expect(bzzz.result(address, { message: 'other' })).rejects.toThrow('different message');
  });

  it('sign rejects a false signature, key or address', async () => {
    const { c, hosts, bzzz, serve, signed, forged } = await setUp(key, options);
    const other = (await sign(key, 'other', options)).signed;
    const body = { key, message: 'pay', encoding: 'utf8', ...options } as const;
    const call = () => bzzz.call('POST /v1/sign', { body } as never);
    for (const lie of [
      other,
      { signature: forged.signature },
      { publicKey: '00' },
      { path: 'm/9' },
      { address: other.address },
    ]) {
      for (const host of hosts) serve(host, undefined, { ...signed, ...lie });
      await expect(bzzz.sign(key, 'pay', options)).rejects.toThrow('false signature');
      await expect(call()).rejects.toThrow('false signature');
      serve(c, undefined);
      expect(await call()).toEqual(signed);
      expect(await bzzz.sign(key, 'pay', options)).toEqual(signed);
    }
  });
});

it('confirms a key once for many signatures', async () => {
  const { a, bzzz } = await setUp();
  await Promise.all([1, 2, 3].map(() => bzzz.sign('ed25519', 'pay')));
  expect(a.requests('/v1/keys/ed25519').length).toBeLessThanOrEqual(1);
});

it('needs no other request for a signature with a pinned key', async () => {
  const { b, c, hosts, bzzz } = await setUp();
  b.delay = c.delay = async () => undefined;
  await bzzz.sign('ed25519', 'pay');
  const count = (path: string) => hosts.flatMap((host) => host.requests(path)).length;
  await until('all lookups', () => count('/v1/keys/ed25519') >= 2);
  for (let i = 0; i < 5; i++) await bzzz.sign('ed25519', 'pay');
  expect(count('/v1/sign')).toBe(6);
  expect(count('/v1/keys/ed25519')).toBeLessThanOrEqual(hosts.length);
});

it.each([true, false])('compares a result with the pinned key (owned: %s)', async (isOwned) => {
  const { bzzz, tokens, address, truth, warnings } = await setUp();
  const owner = isOwned ? {} : undefined;
  const pin = (keyId: string) =>
    acceptKey(loginFromTokens(tokens, process.env, {})!, {
      name: 'ed25519',
      keyId,
      owner,
    } as never);
  await pin(truth.keyId);
  expect(await bzzz.result(address)).toEqual(truth);
  expect(warnings).toEqual([]);
  await pin('9e'.repeat(32));
  if (isOwned) await expect(bzzz.result(address)).rejects.toThrow('now refers to another key');
  else expect(await bzzz.result(address)).toEqual({ ...truth, key: truth.keyId });
});

it.each([
  ['down', 'NO_QUORUM'],
  ['lagging', 'NOT_FOUND'],
])('signs with one host only for a known key, if the second is %s', async (state, code) => {
  const { b, c, bzzz, signed, warnings } = await setUp();
  const { serve } = b;
  const loseSecond = (): void => {
    if (state === 'down') b.mode = 'down';
    b.serve = () => Promise.reject(new BzzzError('NOT_FOUND', 'no such key'));
  };
  c.mode = 'down';
  loseSecond();
  await expect(bzzz.sign('ed25519', 'pay')).rejects.toMatchObject({ code });
  [b.mode, b.serve] = ['up', serve];
  const { keyId } = await bzzz.key('ed25519');
  loseSecond();
  // The ID is not cached, so it is looked up.
  expect(await bzzz.sign(keyId, 'pay')).toEqual(signed);
  expect(warnings).toContainEqual(expect.stringContaining('no second host'));
});

it("the API agent does not accept one host's key", async () => {
  const { b, c, bzzz, signed } = await setUp();
  const request = { route: 'POST /v1/sign', path: {}, query: {}, headers: {}, signal: forever() };
  const body = { key: 'ed25519', message: '706179' };
  const relay = () => relaySignature({ client: bzzz as never }, { ...request, body } as never);
  b.mode = c.mode = 'down';
  await expect(relay()).rejects.toMatchObject(QUORUM);
  b.mode = 'up';
  expect(await relay()).toEqual(signed);
});

it('keeps a signature if every witness is too busy for the first lookup', async () => {
  const { hosts, bzzz, signed } = await setUp();
  for (const host of hosts) {
    const { serve } = host;
    host.serve = (request, response) =>
      request.path !== '/v1/sign' && host.requests(request.path).length === 1
        ? Promise.reject(new BzzzError('BUSY', 'busy'))
        : serve(request, response);
  }
  expect(await bzzz.sign('ed25519', 'pay')).toEqual(signed);
});

it('rejects a genuine signature at an address with an invented purpose', async () => {
  const { hosts, bzzz, serve, truth } = await setUp();
  const { party, signer } = cluster.node(0);
  const record = {
    ...openResult(Buffer.from(truth.record, 'hex'), clusterId).record,
    purpose: 'x',
  };
  const requestId = requestIdOf(record);
  const alias = party.results.address(requestId);
  const envelope = signResult({ ...record, requestId }, signer);
  expect(await party.results.read(parseResultAddress(alias), [envelope])).toBeUndefined();
  for (const host of hosts) serve(host, { ...truth, record: toHex(envelope) });
  await expect(bzzz.result(alias, { message: 'pay' })).rejects.toThrow('false result');
});

it('reads a result that only one host has received from its lost author', async () => {
  const { a, c, bzzz, serve, truth, address } = await setUp();
  a.mode = 'down';
  serve(c, undefined);
  expect(await bzzz.result(address)).toEqual(truth);
});

it('does not count hosts that have only read a record in the DHT', async () => {
  const { a, hosts, bzzz, serve, forged, address, warnings } = await setUp();
  for (const host of hosts) serve(host, { ...forged, verified: host === a });
  await expect(bzzz.result(address)).rejects.toMatchObject(QUORUM);
  expect(await bzzz.call('GET /v1/records/resolve', { query: { address } })).toEqual({
    kind: 'result',
  });
  expect(warnings).toEqual([expect.stringContaining('unconfirmed fields')]);
});

it('has two hosts confirm the fields of other records', async () => {
  const { a, hosts, bzzz, serve } = await setUp();
  for (const host of hosts) serve(host, { leader: host === a ? 'a' : 'b' });
  const query = { address: 'ucxl://leader:slurp@lab:election/current' };
  expect(await bzzz.call('GET /v1/records/resolve', { query })).toEqual({
    fields: { leader: 'b' },
  });
});

it('a host vouches only for what it has verified, also after a restart', async () => {
  const { target, truth, envelope } = await setUp();
  const holder = cluster.node(1);
  await until('the result has left the outbox', () =>
    [...holder.disk.keys()].some((row) => /answers/.test(row) && row.includes(truth.requestId)),
  );
  await cluster.kill(holder);
  await cluster.boot(holder);
  expect(await holder.party.results.read(target, [envelope])).toMatchObject({
    signature: truth.signature,
    verified: true,
  });
  await cluster.kill(holder);
  for (const row of holder.disk.keys()) if (/answers|results/.test(row)) holder.disk.delete(row);
  await cluster.boot(holder);
  expect(await holder.party.results.read(target, [envelope])).toMatchObject({ verified: false });
  expect(await holder.party.results.read(target, [envelope], utf8Bytes('pay'))).toBeUndefined();
});

it('the mock returns its own results', async () => {
  const bzzz = connect({ backend: 'mock' });
  onTestFinished(() => bzzz.close());
  const { address, signature, messageHash } = await bzzz.sign('k', 'pay');
  expect(address).toBe(`ucxl://mpc:sign@mock:${messageHash.slice(0, 52)}/result`);
  const other = await bzzz.call('POST /v1/sign', { body: { key: 'other', message: '706179' } });
  expect(await bzzz.result(other.address!)).toMatchObject({ key: 'other', messageHash });
  expect(await bzzz.result(address!, { message: 'pay' })).toMatchObject({ key: 'k', signature });
  await expect(bzzz.result(address!, { message: '' })).rejects.toThrow('different message');
  await expect(bzzz.watch(address!).next()).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
});

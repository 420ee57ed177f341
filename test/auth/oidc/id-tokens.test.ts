import { generateKeyPairSync, subtle } from 'node:crypto';
import { setImmediate as settled } from 'node:timers/promises';
import { SignJWT, UnsecuredJWT } from 'jose';
import { expect, it, onTestFinished, vi } from 'vitest';
import { IdTokens } from '../../../src/auth/oidc/id-tokens.ts';
import { user } from '../../access/support.ts';
import { memoryKeyValue, quietLogger, testClock } from '../../support/world.ts';

const iss = 'https://sso.test';
const MINUTE = 60_000;
const LIST = {
  users: [user('ci', { credentials: [{ type: 'oidc', issuer: iss, claims: [['sub', 'a']] }] })],
};

function keyOf(kid: string) {
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  return {
    jwk: { ...publicKey.export({ format: 'jwk' }), kid },
    sign: (claims = {}, header: object = { kid }) =>
      new SignJWT({ iss, sub: 'a', ...claims })
        .setProtectedHeader({ alg: 'ES256', ...header })
        .sign(privateKey),
  };
}
const [first, second] = [keyOf('first'), keyOf('second')];
const token = await first.sign();

async function setUp(keys: object[] = [first.jwk]) {
  const provider = { keys, isDown: false, fetched: [] as string[] };
  const [clock, rows] = [testClock(), new Map<string, Uint8Array>()];
  async function fetchKeySet(issuer: string): Promise<string> {
    provider.fetched.push(issuer);
    if (provider.isDown) throw new Error('down');
    return JSON.stringify({ keys: provider.keys });
  }
  async function start(): Promise<IdTokens> {
    const started = new IdTokens({
      clock,
      kv: memoryKeyValue(rows),
      log: quietLogger,
      fetchKeySet,
    });
    started.follow(LIST);
    await settled();
    return started;
  }
  const pass = (ms: number) => settled(clock.advance(ms));
  return { provider, clock, rows, start, pass, tokens: await start() };
}

it('returns the claims of a token, even after its own expiry', async () => {
  const { tokens } = await setUp();
  expect(await tokens.verify(await first.sign({ exp: 1 }))).toEqual({ iss, sub: 'a', exp: 1 });
});

it('refuses forged, unsigned, symmetric and malformed tokens', async () => {
  const secret = Buffer.alloc(32, 1);
  const { tokens } = await setUp([first.jwk, { kty: 'oct', k: secret.toString('base64url') }]);
  await tokens.verify(token);
  const otherClaims = (await first.sign({ sub: 'b' })).split('.')[1] ?? '';
  for (const forged of [
    await second.sign({}, { kid: 'first' }),
    token.split('.').with(1, otherClaims).join('.'),
    new UnsecuredJWT({ iss }).encode(),
    await new SignJWT({ iss }).setProtectedHeader({ alg: 'HS256' }).sign(secret),
    'a.b.c',
  ]) {
    // The second attempt would find a cached verdict.
    for (const _ of [1, 2]) await expect(tokens.verify(forged)).rejects.toThrow('invalid ID token');
  }
});

it('tries every key for a token without a key ID', async () => {
  const { tokens } = await setUp([first.jwk, second.jwk]);
  await expect(tokens.verify(await second.sign({}, {}))).resolves.toBeDefined();
  await expect(tokens.verify(await keyOf('third').sign({}, {}))).rejects.toThrow('invalid');
});

it('contacts only the issuers of the current list', async () => {
  const { tokens, provider, rows, pass } = await setUp();
  await expect(tokens.verify(await first.sign({ iss: 'https://other.test' }))).rejects.toThrow(
    'no user',
  );
  await tokens.verify(token);
  tokens.follow({ users: [] });
  await pass(60 * MINUTE);
  await expect(tokens.verify(token)).rejects.toThrow('no user');
  expect([provider.fetched, rows.size]).toEqual([[iss], 0]);
});

it('fetches an unknown key, at most every ten seconds', async () => {
  const { tokens, provider, pass } = await setUp();
  const rotated = await second.sign();
  provider.keys = [second.jwk];
  await expect(tokens.verify(rotated)).rejects.toThrow('invalid');
  await pass(10_000);
  await Promise.all(Array.from({ length: 20 }, () => tokens.verify(rotated)));
  expect(provider.fetched).toHaveLength(2);
});

it('verifies a signature once, and forgets that when the key is withdrawn', async () => {
  const { tokens, provider, pass } = await setUp();
  const verify = vi.spyOn(subtle, 'verify');
  onTestFinished(() => verify.mockRestore());
  for (const _ of [1, 2, 3]) await tokens.verify(token);
  expect(verify).toHaveBeenCalledTimes(1);
  provider.keys = [];
  await pass(15 * MINUTE);
  await expect(tokens.verify(token)).rejects.toThrow('invalid');
});

it('keeps keys for 24 hours of an outage, without a login before it and across a restart', async () => {
  const { tokens, provider, pass, start } = await setUp();
  provider.isDown = true;
  await pass((24 * 60 - 1) * MINUTE);
  tokens.stop();
  const restarted = await start();
  await expect(restarted.verify(token)).resolves.toBeDefined();
  await pass(MINUTE);
  await expect(restarted.verify(token)).rejects.toMatchObject({ code: 'PEER_UNREACHABLE' });
  provider.isDown = false;
  await pass(MINUTE);
  await expect(restarted.verify(token)).resolves.toBeDefined();
});

it('replaces damaged stored keys', async () => {
  const { tokens, rows, start } = await setUp();
  tokens.stop();
  for (const name of rows.keys()) rows.set(name, Uint8Array.of(0xff));
  await expect((await start()).verify(token)).resolves.toBeDefined();
});

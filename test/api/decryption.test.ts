/** Scopes and audit events of the decryption operations, on in-process party services. */
import { expect, it } from 'vitest';
import { signStatement } from '../../src/access/statements.ts';
import { Api } from '../../src/api/api.ts';
import type { NodeContext } from '../../src/api/core/context.ts';
import type { Operation } from '../../src/api/core/operation.ts';
import { decryptionRoutes } from '../../src/api/operations/decryption.ts';
import { keyRoutes } from '../../src/api/operations/keys.ts';
import type { AuditEvent } from '../../src/audit/row.ts';
import { parsePermissions } from '../../src/auth/permissions.ts';
import type { KeyId, PeerId } from '../../src/base/brands.ts';
import { ageIdentity } from '../../src/formats/age-key.ts';
import { systemClock } from '../../src/system/system.ts';
import { loginKeyOf } from '../access/support.ts';
import { forever } from '../mpc/service/cluster.ts';
import { label, SECRET, start } from '../mpc/service/decryption-fixture.ts';
import { idsOf, key } from '../mpc/service/key-fixture.ts';
import { ageFile } from '../threshold/decrypt/support.ts';
import { PEER_B } from './fake-node.ts';

const ROUTES = { ...decryptionRoutes, ...keyRoutes };
const base64 = (bytes: Uint8Array | string): string => Buffer.from(bytes).toString('base64');
const plaintext = base64(SECRET);
const unauthorized = { code: 'UNAUTHORISED' };

/** Starts a cluster with the tdh2 key `release` and the x25519 key `files`. */
async function setUp() {
  const { a, b, c } = await start();
  const { party } = a;
  const participants = idsOf([a, b, c]);
  await party.createKey({ name: 'files', suite: 'x25519', threshold: 2, participants }, forever());
  const audited: AuditEvent[] = [];
  const api = new Api({
    clock: systemClock,
    context: async () => ({ node: { party, roster: { status: 'member' } } }) as NodeContext,
    record: (event) => audited.push(event),
    auditsReads: () => false,
  });
  const resolveKey = (name: string) => party.key(name).keyId as KeyId;
  const call = async (permissions: string, name: keyof typeof ROUTES, value: object) => {
    const may = parsePermissions(permissions.split(','), { resolveKey, expand: (one) => one });
    const grant = { token: 'app', actor: 'token app', may, ended: forever() };
    const request = { grant, sender: 'token app', name, label: name, signal: forever() };
    return api.invoke(
      ROUTES[name].operation as Operation<Record<string, unknown>>,
      {
        ...request,
        params: name.includes(':name') ? { name: key } : {},
        readBody: async () => ({ value }),
        peekBody: async () => value,
      },
      (result) => result,
    );
  };
  const { ciphertext } = await call('read', 'POST /v1/keys/:name/encrypt', { plaintext, label });
  return { party, call, audited, ciphertext };
}

it('requires decrypt:KEY for the named key', async () => {
  const { call, ciphertext } = await setUp();
  const decrypt = (may: string) => call(may, 'POST /v1/decrypt', { key, ciphertext, label });
  expect(await decrypt('decrypt:release')).toMatchObject({ plaintext, key });
  expect(await decrypt('decrypt:*')).toMatchObject({ plaintext, key });
  for (const may of ['read,sign,write,replace,operate', 'sign,sign:release,decrypt:files']) {
    await expect(decrypt(may)).rejects.toMatchObject(unauthorized);
  }
  await expect(decrypt('decrypt')).rejects.toMatchObject({ code: 'BAD_USAGE' });
  const signing = call('decrypt:release,decrypt:*,sign:files', 'POST /v1/sign', {
    key,
    message: '00',
  });
  await expect(signing).rejects.toMatchObject(unauthorized);
});

it('decrypts only with the named key', async () => {
  const { party, call, ciphertext } = await setUp();
  const participants = party.key(key).parties.map(({ peerId }) => peerId);
  await party.createKey({ name: 'other', suite: 'tdh2', threshold: 2, participants }, forever());
  const decrypt = (named: object) =>
    call('decrypt:*', 'POST /v1/decrypt', { ...named, ciphertext, label });
  for (const [named, code] of [
    [{}, 'BAD_REQUEST'],
    [{ key: '' }, 'BAD_REQUEST'],
    [{ key: 'missing' }, 'NOT_FOUND'],
  ] as const)
    await expect(decrypt(named)).rejects.toMatchObject({ code });
  const error = await decrypt({ key: 'other' }).catch((thrown) => thrown);
  expect(error.message).toBe('the ciphertext was not encrypted to key other');
  expect(await decrypt({ key: party.key(key).keyId })).toMatchObject({ plaintext });
});

it('requires read or decrypt:KEY to encrypt, and limits the plaintext to 64 KiB', async () => {
  const { call } = await setUp();
  const encrypt = (may: string, bytes = 1) =>
    call(may, 'POST /v1/keys/:name/encrypt', { plaintext: base64(new Uint8Array(bytes)) });
  for (const may of ['sign', 'decrypt:files'])
    await expect(encrypt(may)).rejects.toMatchObject(unauthorized);
  await expect(encrypt('read,decrypt:files', 65_537)).rejects.toMatchObject({ code: 'TOO_LARGE' });
  const { ciphertext } = await encrypt('decrypt:release', 65_536);
  const decrypted = await call('decrypt:release', 'POST /v1/decrypt', { key, ciphertext });
  expect(decrypted.plaintext).toBe(base64(new Uint8Array(65_536)));
});

it('unwraps an age file key only with decrypt:KEY for the identity', async () => {
  const { party, call } = await setUp();
  const recipient = Buffer.from(party.key('files').publicKey, 'hex');
  const file = await ageFile(recipient);
  const stanzas = file.stanzas.map(({ share, body }) => ({
    share: base64(share),
    body: base64(body),
  }));
  const unwrap = (may: string, change = {}) =>
    call(may, 'POST /v1/decrypt/age', { identity: ageIdentity(recipient), stanzas, ...change });
  expect(await unwrap('decrypt:files')).toMatchObject({ fileKey: base64(file.fileKey) });
  expect(await unwrap('decrypt:files', { stanzas: [] })).toEqual({ fileKey: null });
  await expect(unwrap('decrypt:*', { key })).rejects.toMatchObject({ code: 'NOT_DECRYPTABLE' });
  await expect(unwrap('decrypt:release')).rejects.toMatchObject(unauthorized);
  await expect(unwrap('decrypt:files', { identity: 'age1' })).rejects.toMatchObject({
    code: 'BAD_REQUEST',
  });
});

it('audits the token, the key and the label, but not the plaintext', async () => {
  const { party, call, audited, ciphertext } = await setUp();
  const { keyId } = party.key(key);
  const { requestId } = await call('decrypt:release', 'POST /v1/decrypt', {
    key,
    ciphertext,
    label,
  });
  await expect(
    call('decrypt:files', 'POST /v1/decrypt', { key, ciphertext, label }),
  ).rejects.toThrow();
  const event = { actor: 'token app', action: 'key.decrypt' };
  expect(audited).toMatchObject([
    { ...event, key, outcome: 'ok', details: { keyId, requestId, label } },
    { ...event, outcome: 'refused', details: { keyId, label } },
  ]);
  expect(JSON.stringify(audited)).not.toContain(plaintext);
});

it('audits the key and the operation ID of a caller who may not decrypt at all', async () => {
  const { party, call, audited, ciphertext } = await setUp();
  const files = party.key('files');
  const identity = ageIdentity(Buffer.from(files.publicKey, 'hex'));
  const subject = { action: 'decrypt-age', identity, shares: [] } as const;
  const request = {
    user: 'ada',
    subject,
    via: PEER_B as PeerId,
    nonce: new Uint8Array(16),
    expires: 1,
  };
  const evidence = base64(signStatement('request', request, loginKeyOf('ada', 0)));
  for (const [route, body] of [
    ['POST /v1/decrypt', { key, ciphertext, label }],
    ['POST /v1/decrypt/age', { identity, evidence }],
    ['POST /v1/decrypt', { ciphertext: 7 }],
  ] as const)
    await expect(call('read', route, body)).rejects.toMatchObject(unauthorized);
  expect(audited.map(({ details }) => details?.keyId)).toEqual([
    party.key(key).keyId,
    files.keyId,
    undefined,
  ]);
  expect(audited[1]?.details?.operationId).toBe('00'.repeat(16));
});

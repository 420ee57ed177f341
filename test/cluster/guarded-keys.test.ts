/** Guarded 2-of-3 keys on real daemons, of which one is modified (support/faulty/eavesdropper.ts). */
import { mkdtempSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { deserialize, serialize } from 'node:v8';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { z } from 'zod';
import { parseLink } from '../../src/access/link.ts';
import { type Subject, signStatement } from '../../src/access/statements.ts';
import type { ClusterId, PeerId } from '../../src/base/brands.ts';
import { sha256, utf8Bytes } from '../../src/base/bytes.ts';
import { decode } from '../../src/base/codec.ts';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { decryptRpc } from '../../src/mpc/protocols/decrypt/wire.ts';
import { evidenceSchema } from '../../src/mpc/runtime/users.ts';
import { DETAILS_BYTES, TOPICS, wire } from '../../src/mpc/runtime/wire.ts';
import { parseCiphertext } from '../../src/threshold/decrypt/tdh2.ts';
import { loginKeyOf } from '../access/support.ts';
import { clientOf } from '../auth/user-client.ts';
import { refusedBy } from '../mpc/service/decryption-fixture.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import type { Commands } from '../support/faulty/eavesdropper.ts';
import { addPatchedDaemon, patchedLaunchOptions } from '../support/patched-daemon.ts';
import { Users } from '../support/users.ts';

const folder = mkdtempSync(join(tmpdir(), 'bzzz-guard-'));
const socket = join(folder, 'socket');
const requestedBy = 'login dev';
let cluster: Cluster;
let users: Users;
let honest: [TestNode, TestNode];
let modified: TestNode;

async function command<Name extends keyof Commands>(
  name: Name,
  ...args: Parameters<Commands[Name]>
): Promise<Awaited<ReturnType<Commands[Name]>>> {
  const parts = await connect(socket)
    .end(serialize([name, ...args]))
    .toArray();
  const { value, error } = deserialize(Buffer.concat(parts));
  if (error !== undefined) throw error;
  return value;
}

const received = (topic: string) =>
  until(`the modified daemon has received ${topic}`, async () => {
    const frames = (await command('received')).filter(
      (one) => one.topic === topic && Buffer.from(one.body).includes('evidence'),
    );
    return frames.length > 0 && frames.map(({ body }) => body);
  });

/** Logs the user in, and returns everything that the host gets to see. */
async function logIn({ peerId }: TestNode) {
  const { clusterId, hosts } = parseLink(users.link);
  const { pin, endpoints } = hosts.find((host) => host.peerId === peerId)!;
  const host = { port: Number(endpoints[0]?.split(':').at(-1)) };
  const key = loginKeyOf('dev', Date.now(), clusterId as ClusterId);
  const [via, expires] = [peerId as PeerId, Date.now() + 300_000];
  const login = signStatement('login', { peerId: via, pin, expires }, key).toBase64();
  const { token } = (await clientOf(host).call('POST /v1/login', { login })).json;
  async function use(route: string, fields: object, subject: Subject) {
    const request = signStatement(
      'request',
      { user: 'dev', subject, via, nonce: new Uint8Array(16), expires },
      key,
    );
    const body = { ...fields, evidence: request.toBase64() };
    const { status, text } = await clientOf(host, token).call(route, body);
    expect(status, text).toBe(200);
    return { body, evidence: { request, approvals: [] } };
  }
  return {
    host,
    login,
    token,
    sign: (message: string) =>
      use(
        'POST /v1/sign',
        { key: 'release', message, encoding: 'utf8' },
        { action: 'sign', key: 'release', messageHash: sha256(message) },
      ),
    decrypt: ({ ciphertext, label, associatedData }: Awaited<ReturnType<typeof encrypt>>) =>
      use(
        'POST /v1/decrypt',
        { key: 'vault', ciphertext: ciphertext.toBase64() },
        { action: 'decrypt', label, point: parseCiphertext(ciphertext, associatedData)!.header.U },
      ),
  };
}

async function encrypt(text: string) {
  const { ciphertext } = await honest[0].post<{ ciphertext: string }>('/v1/keys/vault/encrypt', {
    plaintext: btoa(text),
  });
  return {
    ciphertext: new Uint8Array(Buffer.from(ciphertext, 'base64')),
    label: '',
    associatedData: new Uint8Array(),
  };
}

beforeAll(async () => {
  const launch = await patchedLaunchOptions();
  cluster = await Cluster.start(2, { EAVESDROPPER_SOCKET: socket }, (i) =>
    i === 2 ? launch : undefined,
  );
  modified = await addPatchedDaemon(cluster, 'faulty/eavesdropper.ts');
  honest = [cluster.node(0), cluster.node(1)];
  for (const [name, suite] of [
    ['release', 'ed25519'],
    ['vault', 'tdh2'],
  ])
    await honest[0].post('/v1/keys', { name, suite, threshold: 2, parties: 3 });
  users = await Users.init(cluster, { dev: { may: ['sign:release', 'decrypt:vault'] } });
  for (const name of ['release', 'vault'])
    await Promise.all(honest.map((node) => node.json(['key', 'rules', name, '--guard'])));
});
afterAll(async () => {
  await cluster?.stop();
  rmSync(folder, { recursive: true });
});

it('refuses the logins, tokens and API requests that another host received', async () => {
  const seen = await logIn(modified);
  const { body } = await seen.sign('requested');
  for (const node of honest) {
    const { host, token } = await logIn(node);
    const { json } = await clientOf(host).call('POST /v1/login', { login: seen.login });
    expect(JSON.stringify(json)).toContain('wrong-host');
    expect(await clientOf(host, seen.token).status('POST /v1/sign', body)).toBe(401);
    expect((await clientOf(host, token).call('POST /v1/sign', body)).text).toContain(
      'another host',
    );
  }
});

it('G1: signs nothing for a modified holder that users did not request through it', async () => {
  const sign = (text: string, caller: object) =>
    command('sign', { key: 'release', message: utf8Bytes(text), fresh: true, ...caller });
  const { evidence } = await (await logIn(modified)).sign('requested');
  await sign('requested', { requestedBy, evidence });
  await expect(sign('forged', {})).rejects.toEqual(refusedBy('guard'));
  await expect(sign('forged', { requestedBy })).rejects.toEqual(refusedBy('guard'));
  await expect(sign('forged', { requestedBy, evidence })).rejects.toEqual(refusedBy('evidence'));

  await (await logIn(honest[0])).sign('overheard');
  const proposals = (await received(TOPICS.propose)).map((body) => wire.readPropose(body));
  const statements = proposals.flatMap(
    ({ details }) =>
      decode('details', z.object({ evidence: z.array(evidenceSchema) }), details!, DETAILS_BYTES)
        .evidence,
  );
  expect(statements).not.toEqual([]);
  for (const overheard of statements)
    await expect(sign('overheard', { requestedBy, evidence: overheard })).rejects.toEqual(
      refusedBy('evidence'),
    );
  // A holder merely acknowledges a copy of a session that it still has in memory.
  for (const node of honest) await node.kill('SIGTERM');
  await Promise.all(honest.map((node) => node.start()));
  await cluster.meshed();
  for (const { peerId } of honest) {
    for (const body of proposals.flatMap((one) => [
      one,
      { ...one, messages: [utf8Bytes('forged')] },
    ])) {
      const response = await command(
        'request',
        peerId as PeerId,
        TOPICS.propose,
        wire.propose(body),
      );
      expect(wire.readProposeResponse(response)?.message).toContain('the session has ended');
    }
  }
});

it('G1: decrypts nothing for a modified holder that users did not request through it', async () => {
  const [requested, secret] = [await encrypt('requested'), await encrypt('secret')];
  const { evidence } = await (await logIn(modified)).decrypt(requested);
  const { plaintext } = await command('decrypt', requested, { requestedBy, evidence });
  expect(Buffer.from(plaintext).toString()).toBe('requested');
  await expect(command('decrypt', secret, { requestedBy })).rejects.toEqual(refusedBy('guard'));
  await expect(command('decrypt', secret, { requestedBy, evidence })).rejects.toEqual(
    refusedBy('evidence'),
  );

  await (await logIn(honest[0])).decrypt(secret);
  for (const body of await received(decryptRpc.topic)) {
    for (const { peerId } of honest)
      await expect(command('request', peerId as PeerId, decryptRpc.topic, body)).rejects.toEqual(
        refusedBy('evidence'),
      );
  }
});

it('does not let one host remove the guard', async () => {
  await expect(
    modified.post('/v1/keys/release/rules', { guard: null, timeoutMs: 500 }),
  ).rejects.toThrow('waiting for approval');
  await modified.post('/v1/keys/release/refresh');
  const { code, stderr } = await honest[0].cli(['sign', 'release', '--message', 'requested']);
  expect([code, stderr]).toEqual([7, expect.stringMatching(/release is guarded.*bzzz login/s)]);
  await users.get('dev').json(['sign', 'release', '--message', 'after the refresh']);
});

it('creates a key with approvals, and removes its guard', async () => {
  const { stdout } = await honest[0].cli(
    'key create team --threshold 2 --parties 3 --approvals 2'.split(' '),
  );
  expect(stdout).toMatch(
    /2 other users must approve.*0 users can approve.*one administrator alone/s,
  );
  const remove = ['key', 'rules', 'team', '--no-guard'];
  expect((await honest[0].cli([...remove, '--approvals', '1'])).code).toBe(2);
  for (const key of await Promise.all(honest.map((node) => node.json<KeyView>(remove))))
    expect(key.guard).toBeUndefined();
});

/**
 * A differential test of the transit API: Vault in dev mode and two daemons get the same requests,
 * and their responses must have the same status and shape. It also runs the `vault` command against
 * bzzz, and covers rate limits and timeouts, which Vault lacks.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { transitTimeoutMs } from '../../src/api/operations/transit.ts';
import type { AuditPage } from '../../src/audit/schemas.ts';
import {
  BOUND,
  CIPHERTEXT,
  type Client,
  DIFFERENCES,
  EC_SIGNATURE,
  ED_SIGNATURE,
  type Request,
  SAME,
  TEXT,
} from '../frontends/transit/requests.ts';
import { Cluster, run, type TestNode, until } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { whileFrozen } from '../support/frozen.ts';
import { lacks } from '../support/programs.ts';

interface Server {
  address: string;
  readonly tokens: Partial<Record<Client, string>>;
  /** The values of the placeholders in request bodies. */
  readonly values: Map<string, string>;
}

interface Body {
  readonly data: Record<string, string>;
  readonly auth: { readonly client_token: string };
  readonly warnings: readonly string[] | null;
  readonly errors: readonly string[];
}

const newServer = (): Server => ({ address: '', tokens: { invalid: 'wrong' }, values: new Map() });
const bzzz = newServer();
const vault = newServer();
const lacksVault = lacks('vault');
let cluster: Cluster;
let host: TestNode;
let vaultProcess: ChildProcess | undefined;

async function send(server: Server, { line, body, as = 'app', headers }: Request) {
  const [method = '', path = ''] = line.split(' ');
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  const filled = text?.replaceAll(/(<[a-z ]+>)( as version 2)?/g, (_, name: string, isV2) =>
    (server.values.get(name) ?? name).replace(':v1:', isV2 ? ':v2:' : ':v1:'),
  );
  const token = server.tokens[as];
  const response = await fetch(`${server.address}/v1/${path}`, {
    method,
    headers: { ...(token && { 'x-vault-token': token }), ...headers },
    // Bytes, because Vault's clients send no content type.
    ...(filled !== undefined && { body: Buffer.from(filled) }),
  });
  const json = JSON.parse((await response.text()) || '{}') as Body;
  return { status: response.status, retryAfter: response.headers.get('retry-after'), json };
}

const write = (path: string, body: object, server = bzzz) =>
  send(server, { line: `PUT transit/${path}`, body });

async function fillValues(server: Server): Promise<void> {
  for (const [name, path, body] of [
    [CIPHERTEXT, 'encrypt/data', { plaintext: TEXT }],
    [BOUND, 'encrypt/data', { plaintext: TEXT, associated_data: TEXT }],
    [ED_SIGNATURE, 'sign/ed', { input: TEXT }],
    [EC_SIGNATURE, 'sign/ec', { input: TEXT }],
  ] as const) {
    const { data } = (await write(path, body, server)).json;
    server.values.set(name, data.ciphertext ?? data.signature ?? '');
  }
}

/** The developer's own settings must not direct the command to a real server. */
const vaultEnv = () => ({
  ...Object.fromEntries(
    Object.keys(process.env)
      .filter((name) => /^VAULT_|_proxy$/i.test(name))
      .map((name) => [name, undefined]),
  ),
  HOME: cluster.home,
  CHECKPOINT_DISABLE: '1',
  DBUS_SESSION_BUS_ADDRESS: 'disabled:',
});

async function startVault(): Promise<void> {
  const address = `127.0.0.1:${await freePort()}`;
  const flags = ['-dev', '-dev-root-token-id=root', `-dev-listen-address=${address}`];
  vaultProcess = spawn('vault', ['server', ...flags], {
    env: { ...process.env, ...vaultEnv() },
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  let log = '';
  vaultProcess.stdout?.on('data', (chunk) => (log += chunk));
  await until('Vault has started', () => log.includes('Root Token'), 60_000);
  vault.address = `http://${address}`;
  const root = { ...vault, tokens: { app: 'root' } };
  const configure = (path: string, body: object) => send(root, { line: `PUT ${path}`, body });
  await configure('sys/mounts/transit', { type: 'transit' });
  const types = { data: 'aes256-gcm96', other: 'aes256-gcm96', ed: 'ed25519', ec: 'ecdsa-p256' };
  for (const [name, type] of Object.entries(types))
    await configure(`transit/keys/${name}`, { type });
  const paths = {
    app: ['*'],
    decrypter: ['keys', 'encrypt', 'decrypt', 'rewrap', 'datakey/+'].map((verb) => `${verb}/data`),
    signer: ['+/ed'],
    bystander: ['none'],
  };
  for (const [name, allowed] of Object.entries(paths)) {
    const policy = allowed
      .map(
        (path) => `path "transit/${path}" { capabilities = ["read", "update", "delete", "list"] }`,
      )
      .join('\n');
    await configure(`sys/policy/${name}`, { policy });
    const token = { policies: [name], ttl: '1h', renewable: false };
    vault.tokens[name as Client] = (
      await configure('auth/token/create', token)
    ).json.auth.client_token;
  }
  await fillValues(vault);
}

beforeAll(async () => {
  cluster = await Cluster.start(1);
  const address = `127.0.0.1:${await freePort()}`;
  host = await cluster.add('persistent', { BZZZ_HTTP_LISTEN: address });
  await cluster.meshed();
  bzzz.address = `http://${address}`;
  const keys = {
    data: { suite: 'tdh2' },
    other: { suite: 'tdh2' },
    ed: { suite: 'ed25519' },
    ec: { suite: 'ecdsa-p256' },
    'slow-data': { suite: 'tdh2', limits: { perMinute: 1 } },
    'slow-ed': { suite: 'ed25519', limits: { perMinute: 1 } },
  };
  for (const [name, options] of Object.entries(keys))
    await host.post('/v1/keys', { name, threshold: 2, parties: 2, ...options });
  const permissions = {
    app: ['read', 'sign', ...['data', 'other', 'slow-data'].map((k) => `decrypt:${k}`)],
    decrypter: ['decrypt:data'],
    signer: ['sign:ed'],
    bystander: ['write'],
  };
  for (const [name, may] of Object.entries(permissions)) {
    const { token } = await host.post<{ token: string }>('/v1/tokens', { name, may });
    bzzz.tokens[name as Client] = token;
  }
  await fillValues(bzzz);
  if (!lacksVault) await startVault();
});
afterAll(async () => {
  if (vaultProcess?.kill('SIGKILL')) await once(vaultProcess, 'exit');
  await cluster?.stop();
});

/** These fields must also have the same value. */
const EXACT = /\.(valid|reference|key_version|renewable|sealed|initialized)$/;

/** Returns the type of each field by its path. The texts of errors and warnings are left out. */
function shapeOf(value: unknown, path = ''): readonly string[] {
  if (/^\.(errors|warnings|data\.policies)$/.test(path)) return [`${path} ${Array.isArray(value)}`];
  if (typeof value === 'object' && value !== null)
    return Object.entries(value).flatMap(([name, one]) => shapeOf(one, `${path}.${name}`));
  if (EXACT.test(path) || value === null) return [`${path} ${value}`];
  return [`${path} ${path.endsWith('.plaintext') ? String(value).length : typeof value}`];
}

/** Returns both statuses if they differ, and otherwise the fields that differ. */
async function compare(request: Request): Promise<string> {
  const [theirs, ours] = await Promise.all([send(vault, request), send(bzzz, request)]);
  if (theirs.status !== ours.status) return `${theirs.status}, ${ours.status}`;
  const [a, b] = [shapeOf(theirs.json), shapeOf(ours.json)];
  const different = [...a, ...b].filter((field) => a.includes(field) !== b.includes(field));
  return [...new Set(different.map((field) => field.slice(1).split(' ')[0]))].sort().join(' ');
}

describe.skipIf(lacksVault)('compared with Vault', () => {
  const cases = [{ topic: 'no difference', seen: '', requests: SAME }, ...DIFFERENCES].flatMap(
    ({ topic, seen, requests }) =>
      requests.map(({ line, ...rest }) => {
        const title = `${topic}: ${line} ${JSON.stringify(rest).slice(0, 160)}`;
        return [title, { line, ...rest }, seen] as const;
      }),
  );
  it.each(cases)('%s', async (_title, request, seen) => {
    expect(await compare(request)).toBe(seen);
  });
});

it('the reference lists exactly the known differences', () => {
  const page = readFileSync(
    new URL('../../docs/reference/transit-api.md', import.meta.url),
    'utf8',
  );
  const rows = page.slice(page.indexOf('## Differences from Vault')).matchAll(/^\| (.+?) \|/gm);
  const topics = [...rows].slice(2).map(([, topic]) => topic);
  expect(topics).toEqual([...new Set(DIFFERENCES.map(({ topic }) => topic))]);
});

it.skipIf(lacksVault)('serves the vault command', async () => {
  const env = { ...vaultEnv(), VAULT_ADDR: bzzz.address, VAULT_TOKEN: bzzz.tokens.decrypter };
  const ciphertext = `ciphertext=${bzzz.values.get(CIPHERTEXT)}`;
  for (const [command, code, output] of [
    ['status', 0, /Sealed +false/],
    ['token lookup', 0, /creation_ttl +\d+h[\s\S]*decrypt:data/],
    ['token renew', 2, /lease is not renewable/],
    ['read transit/keys/data', 0, /keys +map\[1:\d{10}\]/],
    [`write transit/rewrap/data ${ciphertext}`, 0, /ciphertext +vault:v1:/],
    [`write -wrap-ttl=60s transit/decrypt/data ${ciphertext}`, 2, /wrapping is not supported/],
  ] as const) {
    const result = await run('vault', command.split(' '), { env });
    expect([result.code, result.stdout + result.stderr]).toEqual([
      code,
      expect.stringMatching(output),
    ]);
  }
});

describe('key versions', () => {
  it('rewrap moves a ciphertext to the new key and its version', async () => {
    const { transitVersion } = await host.get<{ transitVersion: number }>('/v1/keys/other');
    const body = { ciphertext: BOUND, associated_data: TEXT };
    const { ciphertext = '' } = (await write('rewrap/other,data', body)).json.data;
    expect(ciphertext).toMatch(new RegExp(`^vault:v${transitVersion}:`));
    const native = { key: 'other', ciphertext: ciphertext.split(':')[2], associatedData: TEXT };
    expect(await host.post('/v1/decrypt', native)).toMatchObject({ key: 'other', plaintext: TEXT });
    const back = { line: 'PUT transit/rewrap/data,other', body: { ...body, ciphertext } };
    expect((await send(bzzz, { ...back, as: 'decrypter' })).status).toBe(403);
  });

  it('a path decrypts only with the keys that it lists', async () => {
    const body = { ciphertext: BOUND, associated_data: TEXT };
    for (const path of [
      'decrypt/other',
      'decrypt/missing',
      'decrypt/other,missing',
      'rewrap/other',
    ]) {
      expect((await write(path, body)).status, path).toBe(400);
      const { json } = await write(path, { batch_input: [body] });
      expect(json.data, path).toMatchObject({ batch_results: [{ error: expect.any(String) }] });
    }
    for (const path of ['decrypt/other,data', 'decrypt/other%2Cdata', 'decrypt/data,missing'])
      expect((await write(path, body)).json.data, path).toEqual({ plaintext: TEXT });
    const encrypted = (await write('encrypt/other,data', { plaintext: TEXT })).json.data;
    expect((await write('decrypt/other', encrypted)).json.data).toEqual({ plaintext: TEXT });
    for (const path of ['sign/ed,ec', 'decrypt/data,'])
      expect((await write(path, body)).status, path).toBe(404);
  });

  it('the native route takes its key from the header too', async () => {
    const { ciphertext = '' } = (await write('encrypt/data', { plaintext: TEXT })).json.data;
    const statusOf = async (key: string | undefined, fields = {}) => {
      const headers = { 'content-type': 'application/json', ...(key && { 'x-bzzz-key': key }) };
      const body = { ciphertext: ciphertext.split(':')[2], ...fields };
      return (await send(bzzz, { line: 'POST decrypt', headers, body })).status;
    };
    expect(await statusOf('data')).toBe(200);
    for (const key of ['other', undefined]) expect(await statusOf(key)).toBe(400);
    expect(await statusOf('other', { key: 'data' })).toBe(400);
  });

  it('a key with its own version also answers to version 1', async () => {
    const { data } = (await send(bzzz, { line: 'GET transit/keys/other' })).json;
    expect(Object.keys(data.keys ?? {})).toEqual(['1', `${data.latest_version}`]);
    const encrypted = (await write('encrypt/other', { plaintext: TEXT, key_version: 1 })).json.data;
    expect(encrypted).toEqual({ ciphertext: expect.stringMatching(/^vault:v1:/), key_version: 1 });
    expect((await write('decrypt/other', encrypted)).json.data).toEqual({ plaintext: TEXT });
  });
});

it('audits each item of a batch', async () => {
  const { ciphertext } = (await write('batch/encrypt/data', { plaintext: TEXT })).json.data;
  await write('batch/decrypt/data', { batch_input: Array(3).fill({ ciphertext }) });
  await until('three decryptions are audited', async () => {
    const { rows } = await host.get<AuditPage>('/v1/audit?action=key.decrypt&limit=1000');
    return rows.filter(({ details }) => details?.label === 'batch').length === 3;
  });
});

it("answers 503 with Retry-After if a key's rate limit outlasts the timeout", async () => {
  const { ciphertext } = (await write('encrypt/slow-data', { plaintext: TEXT })).json.data;
  const limited = { status: 503, retryAfter: expect.stringMatching(/^[1-6]\d$/) };
  await host.json(['config', 'set', 'sessions.timeout', '20s']);
  const batch = { batch_input: [{ ciphertext }, { ciphertext }] };
  expect(await write('decrypt/slow-data', batch)).toMatchObject({
    ...limited,
    json: {
      data: {
        batch_results: [{ plaintext: TEXT }, { error: expect.stringContaining('rate limit') }],
      },
    },
  });
  expect(await write('decrypt/slow-data', { ciphertext })).toMatchObject(limited);
  expect((await write('sign/slow-ed', { input: TEXT })).status).toBe(200);
  expect(await write('sign/slow-ed', { input: '' })).toMatchObject(limited);
  const native = { line: 'POST sign', headers: { 'content-type': 'application/json' } };
  expect(
    await send(bzzz, { ...native, body: { key: 'slow-ed', message: 'x', encoding: 'utf8' } }),
  ).toMatchObject({
    ...limited,
    status: 403,
    json: { error: { code: 'REFUSED_BY_POLICY' } },
  });
});

it('answers a stalled request before the client gives up, with its session id', async () => {
  expect([60_000, 2_000, 300_000].map(transitTimeoutMs)).toEqual([55_000, 2_000, 300_000]);
  await host.json(['config', 'set', 'sessions.timeout', '3s']);
  const { status, json } = await whileFrozen([cluster.founder], () =>
    write('sign/ed', { input: btoa('stalled') }),
  );
  expect(status).toBe(504);
  const [, sessionId] = /\(session (\w+)\)$/.exec(json.errors[0] ?? '') ?? [];
  expect(await host.get(`/v1/sessions/${sessionId}`)).toMatchObject({ sessionId });
});

/**
 * Threshold decryption with real daemons. Hosts `a` and `b` hold the keys, and `c` holds none. The
 * tests are consecutive stages of one cluster.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Level } from 'level';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { AuditPage } from '../../src/audit/schemas.ts';
import { bearerOf, parseToken } from '../../src/base/token-text.ts';
import { ageIdentity } from '../../src/formats/age-key.ts';
import type { KeyView } from '../../src/mpc/api/responses.ts';
import { Cluster, type TestNode, until } from '../support/cluster.ts';
import { tapped } from '../support/frames/frames.ts';
import { freePort } from '../support/free-port.ts';
import { ageFile } from '../threshold/decrypt/support.ts';

const MARKER = Buffer.from('a marker that only the client may see');
const DECRYPTIONS = 1_000;
const CLIENTS = 4;
const label = 'prod/db';
const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64');

const frames = mkdtempSync(join(tmpdir(), 'bzzz-frames-'));
let cluster: Cluster;
let a: TestNode;
let b: TestNode;
let c: TestNode;
let port: number;

beforeAll(async () => {
  cluster = await Cluster.start(2, { ...tapped(frames), FRAMES_ALL: '1', BZZZ_LOG_LEVEL: 'debug' });
  port = await freePort();
  c = await cluster.prepare();
  c.setEnv({ BZZZ_HTTP_LISTEN: `127.0.0.1:${port}` });
  await c.start();
  c.peerId = (await c.json<{ peerId: string }>(['status'])).peerId;
  await cluster.meshed();
  [a, b] = [cluster.node(0), cluster.node(1)];
});
afterAll(async () => {
  await cluster?.stop();
  rmSync(frames, { recursive: true, force: true });
});

async function createKey(name: string, suite: string, rules: object): Promise<KeyView> {
  const participants = [a.peerId, b.peerId];
  await a.post('/v1/keys', { name, suite, threshold: 2, participants, ...rules });
  return until(`c knows ${name}`, () => c.get<KeyView>(`/v1/keys/${name}`));
}

/** Encrypts the marker, and returns the request that decrypts it. */
async function encrypted(key: string) {
  const request = { plaintext: base64(MARKER), label };
  const { ciphertext } = await a.post<{ ciphertext: string }>(`/v1/keys/${key}/encrypt`, request);
  return { key, ciphertext, label, timeoutMs: 120_000 };
}

const createToken = async (name: string, may: string): Promise<string> =>
  (await c.post<{ token: string }>('/v1/tokens', { name, may: [may], ttlMs: 86_400_000 })).token;

const callWith = (token: string, path: string, body?: object): Promise<Response> =>
  fetch(`http://127.0.0.1:${port}${path}`, {
    headers: {
      authorization: `Bearer ${bearerOf(parseToken(token))}`,
      'content-type': 'application/json',
    },
    ...(body && { method: 'POST', body: JSON.stringify(body) }),
  });

const auditOf = async (node: TestNode, query: string) =>
  (await node.get<AuditPage>(`/v1/audit?${query}&limit=1000`)).rows;

/** Raw, hex, and base64 at each of the three offsets at which it can be embedded. */
const encodingsOf = (secret: Buffer): readonly (Buffer | string)[] => [
  secret,
  secret.toString('hex'),
  ...[0, 1, 2].map((offset) => base64(secret.subarray(offset)).slice(0, -4)),
];

/** Everything that a host shows to operators or has written to disk. Stops the daemon. */
async function tracesOf(node: TestNode): Promise<Buffer> {
  const bundle = join(node.home, 'bundle.tar.gz');
  await node.json(['bundle', '--out', bundle]);
  const unpacked = execFileSync('tar', ['-xzOf', bundle], { maxBuffer: 2 ** 28 });
  expect(unpacked.includes('bzzz_partial_decryptions_total'), 'the bundle has metrics').toBe(true);
  const { stdout: events } = await node.cli(['events', '--json']);
  expect(events).toContain('"kind"');
  await node.kill('SIGTERM');
  const files = readdirSync(node.home, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => readFileSync(join(entry.parentPath, entry.name)));
  // LevelDB compresses its files, so read the rows too.
  const db = new Level<Buffer, Buffer>(join(node.dataDir, 'db'), {
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
  });
  const rows = await db.iterator().all();
  await db.close();
  return Buffer.concat([unpacked, Buffer.from(events), ...files, ...rows.flat()]);
}

it('1,000 decryptions leave the plaintext and the file key on no disk, log, event, metric, bundle or frame', async () => {
  const limits = { perMinute: 60_000 };
  await createKey('secrets', 'tdh2', { limits });
  const recipient = Buffer.from((await createKey('files', 'x25519', { limits })).publicKey, 'hex');
  const request = await encrypted('secrets');
  const { fileKey, stanzas } = await ageFile(recipient);
  const ageRequest = {
    identity: ageIdentity(recipient),
    stanzas: stanzas.map(({ share, body }) => ({ share: base64(share), body: base64(body) })),
  };
  const client = async (): Promise<void> => {
    for (let i = 0; i < DECRYPTIONS / CLIENTS / 2; i++) {
      expect(await a.post('/v1/decrypt', request)).toMatchObject({ plaintext: base64(MARKER) });
      expect(await a.post('/v1/decrypt/age', ageRequest)).toMatchObject({
        fileKey: base64(fileKey),
      });
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, client));

  const rows = await until('every decryption is audited', async () => {
    const found = await auditOf(b, 'action=key.decrypted');
    return found.length === DECRYPTIONS && found;
  });
  expect(rows.find(({ key }) => key === 'secrets')).toMatchObject({
    actor: a.peerId,
    outcome: 'ok',
    details: { count: 1, label, requestId: expect.any(String) },
  });
  const [onA, onB, onC] = await Promise.all([tracesOf(a), tracesOf(b), tracesOf(c)]);
  await Promise.all(cluster.nodes.map((node) => node.start()));
  await cluster.meshed();
  const sent = readdirSync(frames)
    .flatMap((file) => readFileSync(join(frames, file), 'utf8').trim().split('\n'))
    .map((line) => line.split(' '));
  const bodies = Buffer.concat(sent.map(([, body = '']) => Buffer.from(body, 'hex')));
  for (const [place, traces] of Object.entries({ onA, onB, onC, bodies })) {
    for (const form of [MARKER, fileKey].flatMap(encodingsOf)) {
      expect(traces.includes(form), place).toBe(false);
    }
    // The label is not secret, so it shows that the search works. The third host does not see it.
    expect(traces.includes(label), place).toBe(place !== 'onC');
  }
  const recipients = sent.flatMap(([topic, , to]) => (topic === 'mpc/decrypt' ? [to] : []));
  expect(new Set(recipients)).toEqual(new Set([b.peerId]));
}, 600_000);

let unseal: string;

it('a token on a host without a share decrypts', async () => {
  await createKey('vault', 'tdh2', { requesters: [c.peerId] });
  unseal = await createToken('unseal', 'decrypt:vault');
  const refused = await callWith(unseal, '/v1/decrypt', await encrypted('secrets'));
  expect(refused.status).toBe(403);
  const response = await callWith(unseal, '/v1/decrypt', await encrypted('vault'));
  expect(response.headers.get('cache-control')).toBe('no-store');
  expect(await response.json()).toMatchObject({ plaintext: base64(MARKER), key: 'vault' });
  expect(await auditOf(c, 'key=vault&action=key.decrypt')).toMatchObject([
    {
      actor: 'token unseal',
      outcome: 'ok',
      details: { label },
    },
  ]);
  expect(JSON.stringify(await c.get('/v1/status'))).toContain('decryption token unseal expires in');
});

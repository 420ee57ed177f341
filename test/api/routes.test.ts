import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { ROUTES } from '../../src/api/routes.ts';
import { BzzzError, ERRORS, type ErrorCode } from '../../src/base/errors.ts';
import { LIMITS } from '../../src/base/limits.ts';
import { ageIdentity } from '../../src/formats/age-key.ts';
import { RAW_ROUTES } from '../../src/frontends/http/raw-routes.ts';
import { failure } from '../../src/schemas/schemas.ts';
import {
  ENROLLMENT,
  JOB,
  KEY,
  LEADER,
  PEER_A,
  PEER_B,
  SESSION,
  SIGNED,
  signed,
  TERMS,
} from './fake-node.ts';
import { Harness, type HttpResponse } from './harness.ts';

let h: Harness;
beforeAll(async () => {
  h = await Harness.withGroup();
});
afterAll(() => h.stop());
beforeEach(() => {
  h.node.calls.length = 0;
});

const KEYS = { name: 'release', suite: 'ed25519', threshold: 2, parties: 3 };
const ADDRESS = encodeURIComponent('ucxl://a:b@c:d/x');
const LOCK = { address: 'ucxl://a:b@c:d/x', owner: 'ab'.repeat(16) };

/** One valid request for each JSON route. */
const VALID_REQUESTS: Record<string, [path: string, body?: unknown]> = {
  'GET /v1/status': ['/v1/status'],
  'POST /v1/setup/init': ['/v1/setup/init', { cluster: 'lab' }],
  'POST /v1/setup/join': ['/v1/setup/join', { invitation: 'bzzz1abc' }],
  'GET /v1/doctor': ['/v1/doctor'],
  'GET /v1/health': ['/v1/health'],
  'GET /v1/peers': ['/v1/peers'],
  'GET /v1/roster': ['/v1/roster'],
  'POST /v1/roster/remove': ['/v1/roster/remove', { peer: PEER_B }],
  'POST /v1/roster/promote': ['/v1/roster/promote', { peer: PEER_B }],
  'POST /v1/roster/demote': ['/v1/roster/demote', { peer: PEER_B }],
  'GET /v1/roster/history': ['/v1/roster/history?after=1'],
  'POST /v1/roster/rollback': [
    '/v1/roster/rollback',
    { voters: [PEER_A], fromEpoch: 1, confirm: 'lab' },
  ],
  'DELETE /v1/roster/rollback': ['/v1/roster/rollback'],
  'POST /v1/roster/recover': ['/v1/roster/recover', { voters: [PEER_A], confirm: 'lab' }],
  'POST /v1/roster/approve': ['/v1/roster/approve', { change: 'admit', peer: PEER_B }],
  'POST /v1/invitations/:id/approve': [
    `/v1/invitations/${'aa'.repeat(16)}/approve`,
    { from: PEER_B },
  ],
  'POST /v1/roster/deny': ['/v1/roster/deny', { peer: PEER_B }],
  'POST /v1/roster/harden': ['/v1/roster/harden', { confirm: 'lab' }],
  'GET /v1/replacements': ['/v1/replacements'],
  'GET /v1/replacements/plan': ['/v1/replacements/plan?old=office&new=shed'],
  'POST /v1/replacements': ['/v1/replacements', { old: 'office', new: 'shed', changes: [] }],
  'POST /v1/replacements/:id/approve': ['/v1/replacements/aa/approve', { changes: [] }],
  'POST /v1/replacements/:id/deny': ['/v1/replacements/aa/deny', {}],
  'POST /v1/leave': ['/v1/leave'],
  'GET /v1/leader': ['/v1/leader'],
  'GET /v1/leader/history': ['/v1/leader/history'],
  'GET /v1/leader/lease': ['/v1/leader/lease'],
  'POST /v1/leader/lease': ['/v1/leader/lease', { id: 'a', name: 'worker', state: 'waiting' }],
  'POST /v1/leader/transfer': ['/v1/leader/transfer', { to: PEER_B }],
  'POST /v1/leader/step-down': ['/v1/leader/step-down'],
  'POST /v1/notifications/test': ['/v1/notifications/test'],
  'POST /v1/channels/publish': ['/v1/channels/publish', { channel: 'deploy', message: 'now' }],
  'GET /v1/jobs': ['/v1/jobs'],
  'POST /v1/jobs': ['/v1/jobs', { kind: 'refresh', subject: 'release' }],
  'POST /v1/invitations': ['/v1/invitations', {}],
  'GET /v1/invitations': ['/v1/invitations'],
  'DELETE /v1/invitations/:id': ['/v1/invitations/aa'],
  'POST /v1/tokens': ['/v1/tokens', { may: ['read'] }],
  'GET /v1/access': ['/v1/access'],
  'POST /v1/access': ['/v1/access', { list: 'AA==' }],
  'GET /v1/access/history': ['/v1/access/history'],
  'POST /v1/access/init': ['/v1/access/init', { list: 'AA==' }],
  'GET /v1/approvals': ['/v1/approvals'],
  'GET /v1/approvals/:id/message': ['/v1/approvals/ab/message'],
  'POST /v1/approvals/:id/approve': ['/v1/approvals/ab/approve', { approval: 'AA==' }],
  'POST /v1/approvals/:id/deny': ['/v1/approvals/ab/deny', {}],
  'POST /v1/login': ['/v1/login', { login: 'AA==' }],
  'POST /v1/logout': ['/v1/logout'],
  'GET /v1/whoami': ['/v1/whoami'],
  'GET /v1/resume': ['/v1/resume'],
  'POST /v1/resume': ['/v1/resume', { items: [{ kind: 'token', id: '01' }] }],
  'POST /v1/resume/lists': ['/v1/resume/lists', { lists: ['AAAA'] }],
  'GET /v1/tokens': ['/v1/tokens'],
  'POST /v1/tokens/:id/rotate': ['/v1/tokens/ci/rotate', {}],
  'GET /v1/overview': ['/v1/overview?find=release'],
  'GET /v1/certificate': ['/v1/certificate'],
  'DELETE /v1/tokens/:id': ['/v1/tokens/ci'],
  'POST /v1/config': ['/v1/config', { key: 'log.level', value: 'debug' }],
  'GET /v1/dht/peers': ['/v1/dht/peers'],
  'GET /v1/dht/find': [`/v1/dht/find?address=${ADDRESS}`],
  'GET /v1/config/diff': ['/v1/config/diff'],
  'GET /v1/config': ['/v1/config'],
  'POST /v1/shutdown': ['/v1/shutdown'],
  'GET /v1/audit': ['/v1/audit?action=key.&limit=10'],
  'GET /v1/audit/verify': ['/v1/audit/verify'],
  'GET /v1/audit/score': ['/v1/audit/score'],
  'GET /v1/audit/part': ['/v1/audit/part?before=2026-01-01T00:00:00.000Z'],
  'POST /v1/audit/archived': ['/v1/audit/archived', { seq: 1, hash: 'ab'.repeat(32) }],
  'GET /v1/ca': ['/v1/ca'],
  'POST /v1/ca': ['/v1/ca', { name: 'tls', names: ['*.lab'] }],
  'POST /v1/ca/:key/revoke': ['/v1/ca/release/revoke', { serials: ['0a'] }],
  'GET /v1/ca/:key/lists': ['/v1/ca/release/lists'],
  'POST /v1/ca/:key/lists': ['/v1/ca/release/lists', { list: 'AA==' }],
  'GET /v1/ca/:key': ['/v1/ca/release'],
  'POST /v1/ca/:key/adopt': ['/v1/ca/release/adopt', { ca: { kind: 'ssh' } }],
  'POST /v1/ca/:key/chain': ['/v1/ca/release/chain', { certificates: ['AA=='] }],
  'POST /v1/ca/:key/certificates': ['/v1/ca/release/certificates', { csr: 'AA==' }],
  'POST /v1/ca/:key/renew': ['/v1/ca/release/renew', { certificate: 'AA==' }],
  'POST /v1/ca/:key/import': ['/v1/ca/release/import', { certificates: ['AA=='] }],
  'GET /v1/ca/:key/certificates': ['/v1/ca/release/certificates?name=wiki.lab'],
  'GET /livez': ['/livez'],
  'POST /v1/keys': ['/v1/keys', KEYS],
  'POST /v1/owned-keys': ['/v1/owned-keys', { name: 'customer-1', evidence: 'AA==' }],
  'GET /v1/keys': ['/v1/keys'],
  'GET /v1/keys/:name': ['/v1/keys/release'],
  'POST /v1/keys/:name/repair': ['/v1/keys/release/repair', { peer: PEER_B }],
  'POST /v1/keys/:name/retire': ['/v1/keys/release/retire', { wipe: true }],
  'POST /v1/keys/:name/refresh': ['/v1/keys/release/refresh', {}],
  'POST /v1/keys/:name/reshare': [
    '/v1/keys/release/reshare',
    { threshold: 2, participants: [PEER_A, PEER_B] },
  ],
  'POST /v1/keys/:name/rules': [
    '/v1/keys/release/rules',
    { requesters: null, policy: 'approve', limits: { perMinute: null } },
  ],
  'POST /v1/keys/:name/stop': ['/v1/keys/release/stop'],
  'POST /v1/keys/:name/start': ['/v1/keys/release/start'],
  'GET /v1/keys/:name/usage': ['/v1/keys/release/usage'],
  'GET /v1/keys/:name/export': ['/v1/keys/release/export?format=ssh'],
  'POST /v1/keys/:name/verify': [
    '/v1/keys/release/verify',
    { message: '00', signature: SIGNED.signature },
  ],
  'GET /v1/results': [`/v1/results?address=${ADDRESS}`],
  'POST /v1/results/verify': ['/v1/results/verify', { address: ADDRESS, message: '00' }],
  'POST /v1/sign': ['/v1/sign', { key: 'release', message: '00ff' }],
  'POST /v1/sign/psbt': ['/v1/sign/psbt', { key: 'release', psbt: 'cHNidP8=' }],
  'POST /v1/keys/:name/encrypt': ['/v1/keys/release/encrypt', { plaintext: 'aGk=' }],
  'POST /v1/decrypt': ['/v1/decrypt', { key: 'release', ciphertext: 'AQ==' }],
  'POST /v1/decrypt/age': [
    '/v1/decrypt/age',
    { identity: ageIdentity(new Uint8Array(32)), stanzas: [] },
  ],
  'POST /v1/snapshot/kept': ['/v1/snapshot/kept', { digest: 'ab'.repeat(32) }],
  'GET /v1/sessions': ['/v1/sessions'],
  'GET /v1/sessions/gatherings': ['/v1/sessions/gatherings'],
  'POST /v1/sessions/join': ['/v1/sessions/join', { token: ENROLLMENT.token }],
  'GET /v1/sessions/:id': ['/v1/sessions/efef'],
  'POST /v1/keys/:name/share/lend': ['/v1/keys/release/share/lend'],
  'POST /v1/keys/:name/share/settle': [
    '/v1/keys/release/share/settle',
    { receipt: 'ab', written: true },
  ],
  'POST /v1/keys/:name/share-export': ['/v1/keys/release/share-export'],
  'POST /v1/keys/:name/recover/review': [
    '/v1/keys/release/recover/review',
    { participants: [PEER_B] },
  ],
  'POST /v1/keys/:name/recover': [
    '/v1/keys/release/recover',
    { participants: [PEER_B], planHash: 'ab'.repeat(32) },
  ],
  'GET /v1/recovery': ['/v1/recovery'],
  'POST /v1/recovery': ['/v1/recovery', { hosts: [] }],
  'POST /v1/recovery/add': [
    '/v1/recovery/add',
    { hosts: [{ host: 'shed', recipient: 'a', passKey: 'b' }] },
  ],
  'POST /v1/recovery/unlock': ['/v1/recovery/unlock', { pass: '', oneTimeSecret: 'ab'.repeat(32) }],
  'GET /v1/keys/:name/seals': ['/v1/keys/release/seals'],
  'POST /v1/keys/:name/seals': ['/v1/keys/release/seals', { shares: ['AA=='] }],
  'POST /v1/keys/:name/resolve': ['/v1/keys/release/resolve', { with: PEER_B }],
  'POST /v1/keys/:name/trust': ['/v1/keys/release/trust', { configHash: 'ab'.repeat(32) }],
  'POST /v1/keys/forget': ['/v1/keys/forget', { key: 'release' }],
  'POST /v1/keys/import': [
    '/v1/keys/import',
    { name: 'release', keyPackage: '{}', publicKeyPackage: '{}', participants: ['ann'] },
  ],
  'POST /v1/keys/import-private': [
    '/v1/keys/import-private',
    { name: 'release', suite: 'ed25519', threshold: 2, privateKey: 'ab'.repeat(32) },
  ],
  'POST /v1/sessions/:id/cancel': ['/v1/sessions/efef/cancel'],
  'POST /v1/sessions/:id/approve': ['/v1/sessions/efef/approve'],
  'POST /v1/sessions/:id/deny': ['/v1/sessions/efef/deny', { reason: 'no' }],
  'GET /v1/records/resolve': [`/v1/records/resolve?address=${ADDRESS}`],
  'GET /v1/records/history': [`/v1/records/history?address=${ADDRESS}`],
  'GET /v1/records/discover': ['/v1/records/discover?address=ucxl%3A%2F%2Fany%3Ab%40c%3Ad&removed'],
  'DELETE /v1/records': [`/v1/records?address=${ADDRESS}`],
  'GET /v1/records/get': [`/v1/records/get?address=${ADDRESS}`],
  'POST /v1/records/post': ['/v1/records/post', { address: 'ucxl://a:b@c:d/x', bytes: '00' }],
  'GET /v1/records/navigate': [`/v1/records/navigate?address=${ADDRESS}`],
  'POST /v1/records/announce': ['/v1/records/announce', { address: 'ucxl://a:b@c:d/x' }],
  'GET /v1/records/announcers': [`/v1/records/announcers?address=${ADDRESS}`],
  'GET /v1/records/query': [`/v1/records/query?address=${ADDRESS}`],
  'GET /v1/records/under-replicated': ['/v1/records/under-replicated'],
  'GET /v1/roster/loss': ['/v1/roster/loss?hosts=attic'],
  'GET /v1/records/unreadable': ['/v1/records/unreadable'],
  'GET /v1/records/contents': ['/v1/records/contents'],
  'POST /v1/records/compact': ['/v1/records/compact', { address: ADDRESS, keep: 1 }],
  'POST /v1/records/purge': ['/v1/records/purge', { address: ADDRESS }],
  'POST /v1/records/rm': ['/v1/records/rm', { content: 'bafkreia' }],
  'POST /v1/locks/acquire': ['/v1/locks/acquire', { ...LOCK, ttlMs: 5_000 }],
  'POST /v1/locks/renew': ['/v1/locks/renew', { ...LOCK, token: 1 }],
  'POST /v1/locks/release': ['/v1/locks/release', { ...LOCK, token: 1 }],
  'GET /v1/backends': ['/v1/backends'],
  'POST /v1/backends/rollback': ['/v1/backends/rollback', {}],
  'POST /v1/backends/:component': ['/v1/backends/dht', { backend: 'local' }],
  'POST /v1/backends/:component/isolate': ['/v1/backends/dht/isolate'],
  'GET /v1/metrics': ['/v1/metrics'],
  'POST /v1/records/unseal': [
    '/v1/records/unseal',
    { address: 'ucxl://a:b@c:d/x', preamble: '00' },
  ],
  'POST /v1/records/put': ['/v1/records/put', { address: 'ucxl://a:b@c:d/x', bytes: '00' }],
};

describe('the route table', () => {
  it('has a valid test request for every route', () => {
    expect(Object.keys(VALID_REQUESTS).sort()).toEqual(
      ROUTES.map((r) => `${r.method} ${r.path}`).sort(),
    );
  });

  for (const route of ROUTES) {
    it(`${route.method} ${route.path} returns a response that matches its schema`, async () => {
      const [path, body] = VALID_REQUESTS[`${route.method} ${route.path}`] ?? [''];
      const response = await h.call(route.method, path, body);
      expect(response.status, response.text).toBe(route.status);
      const document: unknown =
        route.envelope === 'ucxi'
          ? (response.json as unknown as { response: { data: unknown } }).response.data
          : response.json;
      expect(route.operation.response?.safeParse(document)).toMatchObject({ success: true });
    });
  }

  it('matches /openapi.json', async () => {
    const { json } = await h.get('/openapi.json');
    const { openapi, paths } = json as unknown as {
      openapi: string;
      paths: Record<string, Record<string, { requestBody?: object; responses: object }>>;
    };
    expect(openapi).toBe('3.1.0');
    for (const route of ROUTES) {
      const path = route.path.replaceAll(/:(\w+)/g, '{$1}');
      const operation = paths[path]?.[route.method.toLowerCase()];
      expect(operation, path).toBeDefined();
      expect(operation?.requestBody === undefined).toBe(route.operation.body === undefined);
      expect(operation?.responses).toHaveProperty(String(route.status));
    }
    expect(paths).toHaveProperty(['/v1/events']);
    expect(paths).toHaveProperty(['/v1/records/watch']);
    expect(paths).toHaveProperty(['/readyz']);
    expect(paths).toHaveProperty(['/metrics']);
  });
});

describe('a route refuses what it would ignore, names it, and does nothing', () => {
  const RAW_QUERIES: Record<string, string> = {
    '/v1/records/watch': `?address=${ADDRESS}`,
    '/v1/records/content': `?address=${ADDRESS}`,
    '/v1/channels/subscribe': '?channel=deploy',
  };
  const DATA = /^(?:message|bytes|plaintext|shown|label|associatedData|value|pass)$/;
  const FREE_TEXT = /^(?:reason|meta|purpose|prefix|after)$/;
  const mayBeEmpty = (name: string): boolean => DATA.test(name) || FREE_TEXT.test(name);

  function fieldsOf(schema: z.ZodType | undefined) {
    const json = schema && z.toJSONSchema(schema, { io: 'input', unrepresentable: 'any' });
    return Object.entries(json?.properties ?? {}) as [string, { enum?: unknown[] }][];
  }

  it.each([...ROUTES, ...RAW_ROUTES].map((route) => [route.name, route] as const))(
    '%s',
    async (name, { path: template, operation }) => {
      const [method = ''] = name.split(' ');
      const [valid, body] = VALID_REQUESTS[name] ?? [template + (RAW_QUERIES[template] ?? '')];
      const [path, search] = valid.split('?');
      const withQuery = (key: string, ...values: string[]): string => {
        const query = new URLSearchParams(search);
        query.delete(key);
        for (const value of values) query.append(key, value);
        return `${path}?${query}`;
      };
      async function refused(named: string, target: string, sent = body, headers = {}) {
        const length = { 'content-length': `${JSON.stringify(sent)?.length ?? 0}` };
        const { status, text } = await h.call(method, target, sent, { ...length, ...headers });
        expect([status, text], JSON.stringify([target, sent, headers])).toEqual([
          400,
          expect.stringContaining(named),
        ]);
      }

      // The query of a CA's public file only serves to get past caches.
      if (!template.startsWith('/ca/')) await refused('tpyo', withQuery('tpyo', '1'));
      await refused('tpyo', valid, { ...Object(body), tpyo: 1 });
      const repeats = ['always', 'with-key'].includes(operation.retry) ? [] : ['idempotency-key'];
      for (const header of ['x-bzzz-tpyo', 'if-match', ...repeats])
        await refused(header, valid, body, { [header]: '"1"' });
      for (const [key, schema] of fieldsOf(operation.query)) {
        // A flag is true without a value.
        if (!mayBeEmpty(key) && !schema.enum?.includes('')) await refused(key, withQuery(key, ''));
        if (schema.enum) await refused(key, withQuery(key, 'neither'));
        await refused(key, withQuery(key, '0', '1'));
      }
      for (const [key] of fieldsOf(operation.body)) {
        if (!mayBeEmpty(key)) await refused(key, valid, { ...Object(body), [key]: '' });
        await refused(key, valid, { ...Object(body), [key]: [[]] });
      }
      expect(h.node.calls).toEqual([]);
    },
  );

  it.each([
    ['requesters', '/v1/keys', { ...KEYS, requesters: [] }],
    ['names.0', '/v1/ca', { name: 'tls', names: [''] }],
    ['key', '/v1/sign?key=other', { key: 'release', message: '00' }],
    ['fresh', '/v1/sign?fresh', { key: 'release', message: '00', fresh: false }],
    [
      'ifVersion',
      '/v1/records/put?ifVersion=1',
      { address: 'ucxl://a:b@c:d/x', bytes: '', ifVersion: 2 },
    ],
  ])('%s in POST %s', async (field, path, body) => {
    const { status, text } = await h.call('POST', path, body);
    expect([status, text, h.node.calls]).toEqual([400, expect.stringContaining(field), []]);
  });

  it.each(['x-vault-namespace', 'x-vault-mfa', 'x-bzzz-key', 'idempotency-key'])(
    'the header %s in the transit API',
    async (name) => {
      const path = '/v1/transit/sign/release';
      const { status, text } = await h.call('PUT', path, { input: 'aGk=' }, { [name]: 'a' });
      expect([status, text.toLowerCase(), h.node.calls]).toEqual([
        400,
        expect.stringContaining(name),
        [],
      ]);
    },
  );

  it('but accepts an empty body, and the same value twice', async () => {
    expect((await h.call('POST', '/v1/keys/release/stop', {})).status).toBe(200);
    const body = { key: 'release', message: '', fresh: true };
    expect((await h.call('POST', '/v1/sign?key=release&fresh', body)).status).toBe(200);
  });
});

/** The routes that reveal a share, transfer a key or cannot be undone. */
const OWNER_ONLY = [
  'DELETE /v1/roster/rollback',
  'DELETE /v1/tokens/:id',
  'GET /v1/audit/part',
  'GET /v1/keys/:name/seals',
  'GET /v1/resume',
  'GET /v1/tokens',
  'POST /v1/access/init',
  'POST /v1/audit/archived',
  'POST /v1/ca/:key/adopt',
  'POST /v1/config',
  'POST /v1/keys/:name/recover',
  'POST /v1/keys/:name/recover/review',
  'POST /v1/keys/:name/reshare',
  'POST /v1/keys/:name/resolve',
  'POST /v1/keys/:name/retire',
  'POST /v1/keys/:name/rules',
  'POST /v1/keys/:name/seals',
  'POST /v1/keys/:name/share-export',
  'POST /v1/keys/:name/share/lend',
  'POST /v1/keys/:name/share/settle',
  'POST /v1/keys/:name/trust',
  'POST /v1/keys/forget',
  'POST /v1/keys/import',
  'POST /v1/keys/import-private',
  'POST /v1/leave',
  'POST /v1/records/purge',
  'POST /v1/records/rm',
  'POST /v1/recovery',
  'POST /v1/recovery/add',
  'POST /v1/recovery/unlock',
  'POST /v1/replacements',
  'POST /v1/resume',
  'POST /v1/resume/lists',
  'POST /v1/roster/harden',
  'POST /v1/roster/recover',
  'POST /v1/roster/remove',
  'POST /v1/roster/rollback',
  'POST /v1/sessions/:id/approve',
  'POST /v1/sessions/:id/deny',
  'POST /v1/shutdown',
  'POST /v1/snapshot/kept',
  'POST /v1/tokens',
  'POST /v1/tokens/:id/rotate',
];

describe("members of the daemon's group", () => {
  const ask = (method: string, path: string, body?: unknown): Promise<HttpResponse> =>
    h.call(method, path, body, {}, h.groupPath);

  it("may call every route except the owner's, and those suggest sudo", async () => {
    const refused: string[] = [];
    for (const [route, [path, body]] of Object.entries(VALID_REQUESTS)) {
      h.node.calls.length = 0;
      const { status, json } = await ask(route.split(' ')[0] ?? '', path, body);
      if (status < 400) continue;
      refused.push(route);
      expect(json.error).toMatchObject({
        code: expect.stringMatching(/(^|-)UNAUTHORISED$/),
        details: { scope: 'owner' },
        try: expect.stringContaining('sudo bzzz'),
      });
      expect(h.node.calls).toEqual([]);
    }
    const replace = ['POST /v1/replacements/:id/approve', 'POST /v1/replacements/:id/deny'];
    expect(refused.sort()).toEqual([...OWNER_ONLY, ...replace].sort());
  });

  it('may read the routes that format their own responses', async () => {
    for (const path of ['/readyz', '/metrics', '/openapi.json', '/v1/events?follow=0']) {
      expect((await ask('GET', path)).status, path).toBe(200);
    }
  });

  it.each(['approve', 'deny'])('may not %s key changes', async (verb) => {
    const body = verb === 'deny' ? { reason: 'no' } : undefined;
    const path = `/v1/sessions/efef/${verb}`;
    const { status, json } = await ask('POST', path, body);
    expect([status, json.error.code, h.node.calls]).toEqual([403, 'UNAUTHORISED', []]);
    expect((await h.call('POST', path, body)).status).toBe(200);
  });

  it('find the scope of each route in /openapi.json', async () => {
    const { json } = await ask('GET', '/openapi.json');
    const { paths } = json as unknown as {
      paths: Record<string, Record<string, { 'x-scope': string }>>;
    };
    const scopes = Object.entries(paths).flatMap(([path, operations]) =>
      Object.entries(operations).map(([method, operation]) => {
        const route = `${method.toUpperCase()} ${path.replaceAll(/\{(\w+)\}/g, ':$1')}`;
        return [route, operation['x-scope']] as const;
      }),
    );
    expect(scopes.filter(([, scope]) => scope === 'owner').sort()).toEqual(
      [...OWNER_ONLY, 'GET /v1/snapshot'].sort().map((route) => [route, 'owner']),
    );
  });
});

describe('translating requests for the node', () => {
  it('decodes the message to sign from hex, base64, UTF-8 and binary', async () => {
    const bytes = Uint8Array.from({ length: 256 }, (_, i) => i);
    const b = Buffer.from(bytes);
    await h.call('POST', '/v1/sign', { key: 'release', message: b.toString('hex') });
    await h.call('POST', '/v1/sign', {
      key: 'release',
      message: b.toString('base64'),
      encoding: 'base64',
      fresh: true,
      timeoutMs: 5,
    });
    await h.call('POST', '/v1/sign?key=release&fresh=1&timeoutMs=7', bytes);
    await h.call('POST', '/v1/sign', { key: 'release', message: 'hé', encoding: 'utf8' });
    const requestedBy = 'owner';
    const caller = { requestedBy, operationId: expect.stringMatching(/^[0-9a-f]{32}$/) };
    expect(h.node.calls).toEqual([
      ['sign', { key: 'release', message: bytes, fresh: false, ...caller }],
      ['sign', { key: 'release', message: bytes, fresh: true, ...caller, timeoutMs: 5 }],
      ['sign', { key: 'release', message: bytes, fresh: true, ...caller, timeoutMs: 7 }],
      [
        'sign',
        {
          key: 'release',
          message: new TextEncoder().encode('hé'),
          fresh: false,
          ...caller,
        },
      ],
    ]);
  });

  it.each(['POST /v1/keys/:name/encrypt', 'POST /v1/decrypt', 'POST /v1/decrypt/age'])(
    'forbids caching the results and errors of %s',
    async (route) => {
      const [path = '', body] = VALID_REQUESTS[route] ?? [];
      const responses = [await h.call('POST', path, body), await h.call('POST', path, {})];
      expect(responses.map(({ status, headers }) => [status, headers['cache-control']])).toEqual([
        [200, 'no-store'],
        [400, 'no-store'],
      ]);
    },
  );

  it('accepts every name of a backend, and the traffic percentage', async () => {
    await h.call('POST', '/v1/backends/dht', { backend: 'dht', percent: 30 });
    await h.call('POST', '/v1/backends/dht', { backend: 'local' });
    await h.call('POST', '/v1/backends/rollback', {});
    await h.call('POST', '/v1/backends/rollback', { component: 'dht' });
    expect(h.node.calls).toEqual([
      ['setBackend', 'dht', { backend: 'real', percent: 30 }],
      ['setBackend', 'dht', { backend: 'mock', percent: 100 }],
      ['rollbackBackend', undefined],
      ['rollbackBackend', 'dht'],
    ]);
    for (const body of [{ backend: 'paper' }, { backend: 'real', percent: 101 }, {}]) {
      expect((await h.call('POST', '/v1/backends/dht', body)).status).toBe(400);
    }
    expect((await h.call('POST', '/v1/backends/dhd', { backend: 'real' })).status).toBe(404);
  });

  it('serves Prometheus metrics unless they are disabled', async () => {
    const response = await h.get('/metrics');
    expect([response.status, response.text]).toEqual([200, 'bzzz_info{version="0.1.0"} 1\n']);
    expect(response.headers['content-type']).toBe('text/plain; version=0.0.4; charset=utf-8');
    h.node.set('metricsText', async () => {
      throw new BzzzError('NOT_FOUND', 'metrics are disabled');
    });
    expect((await h.get('/metrics')).json.error.code).toBe('NOT_FOUND');
  });

  it('adds no fields to a request to create a key', async () => {
    await h.call('POST', '/v1/keys', { ...KEYS, composition: { persistent: 3 } });
    expect(h.node.calls).toEqual([['createKey', { ...KEYS, composition: { persistent: 3 } }]]);
  });

  it('fills in the defaults of an invitation', async () => {
    await h.call('POST', '/v1/invitations', {});
    expect(h.node.calls).toEqual([
      ['invite', { role: 'persistent', noVoter: false, ttlMs: 3_600_000, hosts: 1 }],
    ]);
  });

  it('resolves members by id, name, id prefix and abbreviated id', async () => {
    const spellings = [PEER_B, 'shelf', PEER_B.slice(0, 12), '12D3KooW..wTsMz9n', '12D3KooW..Mz9n'];
    for (const peer of spellings) {
      for (const verb of ['promote', 'demote', 'remove']) {
        expect((await h.call('POST', `/v1/roster/${verb}`, { peer })).status, peer).toBe(200);
      }
      expect((await h.call('POST', '/v1/leader/transfer', { to: peer })).status).toBe(200);
    }
    const once = [
      ['promoteMember', PEER_B],
      ['demoteMember', PEER_B],
      ['removeMember', PEER_B],
      ['transferLeadership', PEER_B],
    ];
    expect(h.node.calls).toEqual(spellings.flatMap(() => once));
  });

  it('transfers leadership without a named successor', async () => {
    const response = await h.call('POST', '/v1/leader/transfer', {});
    expect(response.json).toEqual({ peerId: PEER_B, term: 8 });
    expect(h.node.calls).toEqual([['transferLeadership', undefined]]);
  });

  it("runs a recovery that is confirmed with the cluster's name", async () => {
    const body = { voters: ['shelf', PEER_A], confirm: 'lab' };
    const response = await h.call('POST', '/v1/roster/recover', body);
    const voters = [PEER_B, PEER_A];
    expect(response.json).toEqual({ state: 'done', epoch: 3, voters, waitingFor: [] });
    expect(h.node.calls).toEqual([['recoverRoster', voters]]);
  });

  it('submits a job with or without a caller-chosen id', async () => {
    const job = { kind: 'repair', subject: 'release laptop', id: 'mine' };
    expect((await h.call('POST', '/v1/jobs', job)).status).toBe(201);
    await h.call('POST', '/v1/jobs', { kind: 'index', subject: 'é'.repeat(512) });
    expect(h.node.calls).toEqual([
      ['submitJob', job],
      ['submitJob', { kind: 'index', subject: 'é'.repeat(512) }],
    ]);
  });

  it('shuts down after responding', async () => {
    expect((await h.call('POST', '/v1/shutdown')).status).toBe(202);
    await expect.poll(() => h.node.calls).toEqual([['shutdown']]);
  });

  it('accepts a message above 1 MiB only as binary, and streams it', async () => {
    const most = new Uint8Array(LIMITS.signMessageBytes);
    expect((await h.call('POST', '/v1/sign?key=release', most)).status).toBe(200);
    const more = new Uint8Array(LIMITS.signMessageBytes + 1);
    h.node.calls.length = 0;
    let received = 0;
    const original = h.node.sign;
    h.node.set('sign', async ({ message }) => {
      if (message instanceof Uint8Array || !(Symbol.asyncIterator in message)) throw new Error();
      for await (const part of message) received += part.length;
      return SIGNED;
    });
    expect((await h.call('POST', '/v1/sign?key=release', more)).status).toBe(200);
    h.node.set('sign', original);
    expect(received).toBe(more.length);
    for (const body of [
      { key: 'release', message: Buffer.from(more).toString('hex') },
      { key: 'release', message: Buffer.from(more).toString('base64'), encoding: 'base64' },
    ]) {
      const response = await h.call('POST', '/v1/sign?key=release', body);
      expect(response.status).toBe(413);
      expect(response.json.error).toMatchObject({ code: 'TOO_LARGE' });
      expect(response.json.error.try).toMatch(/digest/);
    }
    expect(h.node.calls).toHaveLength(0);
  });

  it('aborts a running call when the client disconnects', async () => {
    const seen = Promise.withResolvers<AbortSignal>();
    const original = h.node.sign;
    h.node.set('sign', (_request, signal) => {
      seen.resolve(signal);
      return new Promise((_done, fail) => {
        signal.addEventListener('abort', () => fail(signal.reason));
      });
    });
    const socket = await h.raw();
    const body = JSON.stringify({ key: 'release', message: '00' });
    socket.write(
      'POST /v1/sign HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n' +
        `Content-Length: ${body.length}\r\n\r\n${body}`,
    );
    const signal = await seen.promise;
    expect(signal.aborted).toBe(false);
    socket.destroy();
    await expect.poll(() => signal.aborted).toBe(true);
    expect(signal.reason).toMatchObject({ code: 'INTERRUPTED' });
    h.node.set('sign', original);
  });

  it('does not start a call whose client has already disconnected', async () => {
    h.auditEvents.length = 0;
    const socket = await h.raw();
    const body = JSON.stringify({ key: 'release', message: '00' });
    socket.write(
      'POST /v1/sign HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n' +
        `Content-Length: ${body.length}\r\n\r\n${body}`,
    );
    socket.destroy();
    await expect
      .poll(() => h.auditEvents)
      .toMatchObject([{ action: 'key.sign', outcome: 'failed' }]);
    expect(h.node.calls).toEqual([]);
  });

  it('does not abort a call after it has responded', async () => {
    let signal: AbortSignal | undefined;
    const original = h.node.sign;
    h.node.set('sign', async (_request, given) => {
      signal = given;
      return SIGNED;
    });
    await h.call('POST', '/v1/sign', { key: 'release', message: '00' });
    await h.get('/livez');
    expect(signal?.aborted).toBe(false);
    h.node.set('sign', original);
  });
});

describe('errors', () => {
  it('have exactly the documented format', async () => {
    const response = await h.call('GET', '/v1/keys/nope', undefined, { 'x-request-id': 'r-1' });
    expect(response.status).toBe(404);
    expect(response.json).toEqual({
      error: {
        code: 'NOT_FOUND',
        message: 'key "nope" not found',
        source: 'control',
        path: '/v1/keys/nope',
        request_id: 'r-1',
        timestamp: expect.stringMatching(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/),
        why: ERRORS.NOT_FOUND.means,
        try: ERRORS.NOT_FOUND.hint,
      },
    });
  });

  it("carry details, why, cause and the catalogue's HTTP status for every code", async () => {
    const original = h.node.status;
    for (const code of Object.keys(ERRORS) as ErrorCode[]) {
      h.node.set('status', async () => {
        const cause = new Error('because');
        throw new BzzzError(code, 'm', { why: 'w', details: { need: 3, have: 2 }, cause });
      });
      const { status, json } = await h.get('/v1/status');
      expect(status, code).toBe(ERRORS[code].http);
      expect(failure.safeParse(json).error).toBeUndefined();
      expect(json.error).toMatchObject({
        code,
        details: { need: 3, have: 2 },
        why: 'w',
        cause: 'because',
      });
    }
    h.node.set('status', original);
  });

  it('caused by a bug are INTERNAL, logged, and sent without a stack trace', async () => {
    const original = h.node.status;
    h.node.set('status', async () => {
      throw new TypeError('undefined is not a function');
    });
    const { status, text } = await h.get('/v1/status');
    expect(status).toBe(500);
    expect(text).not.toContain('fake-node');
    expect(text).not.toContain('.ts');
    expect(
      h.logged.some(
        ({ level, message }) => level === 'warn' && message.startsWith('request failed: '),
      ),
    ).toBe(true);
    h.node.set('status', original);
  });

  it.each([
    ['POST', '/v1/keys', { ...KEYS, threshold: 'two' }, 400, /threshold/],
    ['POST', '/v1/keys', { ...KEYS, extra: 1 }, 400, /extra/],
    ['POST', '/v1/keys', [], 400, /body/],
    ['POST', '/v1/keys', { ...KEYS, composition: { '': Number.NaN } }, 400, /composition/],
    ['POST', '/v1/sign', { key: 'release', message: '0g' }, 400, /message is not valid hex/],
    ['POST', '/v1/sign', { key: 'release', message: '0' }, 400, /message is not valid hex/],
    ['POST', '/v1/sign', { key: 'k', message: 'a*', encoding: 'base64' }, 400, /base64/],
    ['POST', '/v1/sign', Uint8Array.of(1), 400, /no key specified/],
    ['POST', '/v1/sign?timeoutMs=-1', { key: 'k', message: '' }, 400, /timeoutMs/],
    ['POST', '/v1/keys/release/verify', { message: '', signature: 'x' }, 400, /signature/],
    ['POST', '/v1/invitations', { role: 'king' }, 400, /role/],
    ['POST', '/v1/invitations', { ttlMs: LIMITS.invitationTtlMs + 1 }, 400, /ttlMs/],
    ['POST', '/v1/roster/promote', {}, 400, /peer/],
    ['POST', '/v1/roster/promote', { peer: 'nobody' }, 404, /host "nobody" not found/],
    ['POST', '/v1/roster/demote', { peer: '' }, 400, /peer/],
    ['POST', '/v1/leader/transfer', { to: 'nobody' }, 404, /host "nobody" not found/],
    ['POST', '/v1/leader/transfer', { to: null }, 400, /to/],
    ['POST', '/v1/roster/recover', { voters: [PEER_A] }, 400, /confirm/],
    [
      'POST',
      '/v1/roster/recover',
      { voters: [PEER_A], confirm: 'Lab' },
      400,
      /confirm value Lab does not match/,
    ],
    ['POST', '/v1/roster/recover', { voters: [], confirm: 'lab' }, 400, /voters/],
    ['POST', '/v1/roster/recover', { voters: ['x'], confirm: 'lab' }, 404, /host "x" not found/],
    [
      'POST',
      '/v1/roster/recover',
      { voters: [PEER_B, 'shelf'], confirm: 'lab' },
      400,
      /shelf .*twice/,
    ],
    ['POST', '/v1/jobs', { kind: 'dance', subject: 'x' }, 400, /kind/],
    ['POST', '/v1/jobs', { kind: 'index', subject: '' }, 400, /subject/],
    [
      'POST',
      '/v1/jobs',
      { kind: 'index', subject: 'é'.repeat(513) },
      400,
      /subject: expected at most 1024 bytes/,
    ],
    ['POST', '/v1/jobs', { kind: 'index', subject: 'x', id: 'no blanks' }, 400, /id/],
    ['GET', '/v1/keys/release/export?format=gif', undefined, 400, /format/],
    ['GET', '/v1/status?colour=red', undefined, 400, /colour/],
    ['GET', '/v1/nowhere', undefined, 404, /unknown route/],
    ['PUT', '/v1/status', undefined, 404, /unknown route PUT/],
    ['GET', '/v1/sign', undefined, 404, /unknown route/],
  ])('%s %s %o is refused', async (method, path, body, status, message) => {
    const response = await h.call(method, path, body);
    expect(response.status).toBe(status);
    expect(failure.safeParse(response.json).error).toBeUndefined();
    expect(response.json.error.message).toMatch(message);
    expect(h.node.calls).toEqual([]);
  });

  it('are returned for invalid JSON, a wrong content type and a missing body', async () => {
    const type = (value: string) => ({ 'content-type': value });
    const broken = await h.call('POST', '/v1/keys', Buffer.from('{'), type('application/json'));
    expect(broken.status).toBe(400);
    const notUtf8 = await h.call('POST', '/v1/keys', Buffer.of(0xff), type('application/json'));
    expect(notUtf8.status).toBe(400);
    const form = await h.call('POST', '/v1/keys', Buffer.from('{}'), type('text/plain'));
    expect(form.status).toBe(415);
    expect((await h.call('POST', '/v1/keys')).status).toBe(415);
    const octets = await h.call('POST', '/v1/keys', Uint8Array.of(1));
    expect(octets.status).toBe(415);
  });

  it('__proto__ in a body pollutes no prototype', async () => {
    const text = '{"name":"release","suite":"ed25519","threshold":2,"__proto__":{"x":1}}';
    const json = { 'content-type': 'application/json' };
    const response = await h.call('POST', '/v1/keys', Buffer.from(text), json);
    expect([201, 400]).toContain(response.status);
    expect(({} as Record<string, unknown>).x).toBeUndefined();
  });
});

describe('records', () => {
  it('results are wrapped in the UCXI envelope', async () => {
    const { json } = await h.get(`/v1/records/resolve?address=${ADDRESS}`);
    expect(json).toEqual({
      response: {
        code: 'UCXL-200-OK',
        message: 'ok',
        data: expect.objectContaining({ pin: 'bafkreia', stale: false }),
        request_id: expect.any(String),
        timestamp: expect.any(String),
      },
    });
    const put = await h.call(
      'POST',
      '/v1/records/put?address=ucxl%3A%2F%2Fx&ack=one',
      Buffer.of(7),
    );
    expect(put.status).toBe(201);
    expect(put.json).toMatchObject({ response: { code: 'UCXL-201-CREATED' } });
    expect(h.node.calls).toEqual([['put', 'ucxl://x', Uint8Array.of(7), 'one']]);
  });

  it.each(['get', 'content'])('%s passes on the option `fast`', async (way) => {
    for (const fast of ['', '&fast', '&fast=1', '&fast=maybe']) {
      const { status } = await h.get(`/v1/records/${way}?address=${ADDRESS}${fast}`);
      expect(status).toBe(fast === '&fast=maybe' ? 400 : 200);
    }
    expect(h.node.calls.map(([, , how]) => how)).toMatchObject([
      { fast: false },
      { fast: true },
      { fast: true },
    ]);
  });

  it('content is returned in hex', async () => {
    const { json } = await h.get(`/v1/records/get?address=${ADDRESS}`);
    expect(json).toMatchObject({ response: { data: { bytes: '00ff0a' } } });
  });

  it.each([
    ['ucxl:nonsense', 400, 'UCXL-400-INVALID_ADDRESS'],
    ['ucxl://a:b@c:d/none', 404, 'UCXL-404-NOT_FOUND'],
    ['x'.repeat(1_025), 400, 'UCXL-400-BAD_REQUEST'],
  ])('error codes include the UCXL prefix and the HTTP status', async (address, status, code) => {
    const response = await h.get(`/v1/records/resolve?address=${encodeURIComponent(address)}`);
    expect(response.status).toBe(status);
    expect(response.json.error).toMatchObject({
      code,
      source: 'ucxl',
      path: '/v1/records/resolve',
    });
  });
});

describe('probes', () => {
  it('/readyz returns 503 with reasons until the node is ready', async () => {
    expect(await h.get('/readyz')).toMatchObject({
      status: 200,
      json: { ready: true, reasons: [] },
    });
    h.node.reasons.push('this host has not joined the cluster yet');
    const response = await h.get('/readyz?verbose');
    expect(response).toMatchObject({
      status: 503,
      json: { ready: false, reasons: ['this host has not joined the cluster yet'] },
    });
    expect(response.json).toHaveProperty('components');
    h.node.reasons.length = 0;
    expect(await h.get('/livez')).toMatchObject({ status: 200, json: { live: true } });
  });
});

it("returns the node's results unchanged", async () => {
  expect((await h.get('/v1/keys/release')).json).toEqual(KEY);
  expect((await h.get('/v1/sessions/efef')).json).toEqual(SESSION);
  expect((await h.get('/v1/sessions/gatherings')).json).toEqual([ENROLLMENT]);
  expect((await h.call('POST', '/v1/sign', { key: 'k', message: '' })).json).toEqual(signed(''));
  expect((await h.get('/v1/leader')).json).toEqual(LEADER);
  expect((await h.get('/v1/leader/history')).json).toEqual(TERMS);
  expect((await h.get('/v1/jobs')).json).toEqual([JOB]);
  expect((await h.get('/v1/status')).json).toEqual(await h.node.status());
  expect((await h.get('/v1/peers')).json).toEqual(h.node.peers());
});

it('returns 503 with the reason if there is no leader', async () => {
  const original = h.node.leader;
  h.node.set('leader', () => {
    const details = { have: 1, need: 2 };
    throw new BzzzError('NO_LEADER', 'no leader for 3 s', { why: '1 of 3 voters', details });
  });
  const { status, json } = await h.get('/v1/leader');
  expect(status).toBe(503);
  expect(json.error).toMatchObject({ code: 'NO_LEADER', details: { have: 1, need: 2 } });
  h.node.set('leader', original);
});

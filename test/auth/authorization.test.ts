/** Authentication and authorization of every route over the network. */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls, type DetailedPeerCertificate } from 'node:tls';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { ROUTES } from '../../src/api/routes.ts';
import type { Permission, Scope } from '../../src/auth/scope.ts';
import type { KeyId } from '../../src/base/brands.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { PAGE_PATHS } from '../../src/frontends/http/page-files.ts';
import { SYSTEM_ROUTES } from '../../src/frontends/transit/system.ts';
import { NetworkHarness } from './harness.ts';

const KEY = 'cd'.repeat(32) as KeyId;
const EVERYTHING: readonly Permission[] = [
  ...(['read', 'replace', 'operate'] as const).map((scope) => ({ scope })),
  { scope: 'sign', key: null, name: '' },
  { scope: 'write', address: null },
];
/** Every permission except those that grant `scope`. `operate` includes `read`. */
const allBut = (scope: Scope): readonly Permission[] =>
  EVERYTHING.filter((one) => one.scope !== scope && !(scope === 'read' && one.scope === 'operate'));

/** Every route with its scope. */
const ALL: readonly (readonly [route: string, scope: Scope])[] = [
  ...ROUTES.map(({ name, operation }) => [name, operation.scope] as const),
  ...['/v1/events', '/v1/records/watch', '/v1/records/content', '/metrics', '/openapi.json'].map(
    (path) => [`GET ${path}`, 'read'] as const,
  ),
  ['GET /v1/channels/subscribe', 'read'],
  ['GET /readyz', 'open'],
  ['GET /v1/snapshot', 'owner'],
];
/** The method and a concrete path for a route. */
const lineOf = (route: string): readonly string[] =>
  route.replaceAll(/:\w+/g, 'release').split(' ');

let h: NetworkHarness;
let full: string;
let revoked: string;
let expired: string;

beforeAll(async () => {
  h = await NetworkHarness.start();
  full = await h.token('full', EVERYTHING);
  revoked = await h.token('revoked', EVERYTHING);
  expired = await h.token('expired', EVERYTHING, 1_000);
  await h.tokens.revoke('revoked');
  await sleep(1_050);
});
afterAll(() => h.stop());

describe('over the network, every route refuses', () => {
  const closed = ALL.filter(([, scope]) => scope !== 'open');

  it.each(closed)('%s without a token or with an invalid one', async (route) => {
    const [id = '', secret = ''] = full.split('.');
    const wrong = `${id}.${secret.replace(/^./, (first) => (first === 'A' ? 'B' : 'A'))}`;
    const given = [undefined, wrong, `${id}.${secret.slice(1)}`, revoked, expired, 'x'];
    for (const bearer of given) {
      const { status, code } = await h.call(lineOf(route), bearer);
      expect([status, code?.replace(/^UCXL-401-/, '')]).toEqual([401, 'NO_TOKEN']);
    }
  });

  const scoped = closed.filter(([, scope]) => scope !== 'authenticated');

  it.each(scoped)('%s with a token that lacks only the scope %s', async (route, scope) => {
    const bearer = await h.token(
      `but ${route}`.replaceAll(/\W+/g, '-'),
      // A token that may sign with a CA may also read it and revoke its certificates.
      allBut(scope).filter(
        (one) => one.scope !== 'sign' || !(scope === 'revoke' || route.startsWith('GET /v1/ca/')),
      ),
    );
    const { status, code } = await h.call(lineOf(route), bearer);
    expect([status, code?.replace(/^UCXL-403-/, '')]).toEqual([403, 'UNAUTHORISED']);
  });

  it.each(ALL)('%s with a foreign Host or Origin header', async (route) => {
    const headers: readonly Record<string, string>[] = [
      { host: 'evil.example' },
      { host: `127.0.0.1.evil.example:${h.port}` },
      { origin: 'https://evil.example' },
      { origin: `https://127.0.0.1:${h.port + 1}` },
      { origin: 'null' },
    ];
    for (const more of headers) {
      const { status } = await h.call(lineOf(route), full, { headers: more });
      expect([status, more]).toEqual([403, more]);
    }
  });
});

describe('a token', () => {
  it('gives access to the routes of its scope', async () => {
    const bearer = await h.token('reader', [{ scope: 'read' }]);
    for (const path of ['/v1/status', '/v1/keys', '/v1/events?follow=1', '/metrics']) {
      expect((await h.call(['GET', path], bearer)).status).toBe(200);
    }
    const own = { host: `attic.home.arpa:${h.port}`, origin: `https://attic.home.arpa:${h.port}` };
    expect((await h.call(['GET', '/v1/status'], bearer, { headers: own })).status).toBe(200);
  });

  it('signs with its key only', async () => {
    const body = { key: 'release', message: 'abcd' };
    const { keyId } = h.node.party.key('release');
    const right = [{ scope: 'sign', key: keyId as KeyId, name: 'release' }] as const;
    const other = [{ scope: 'sign', key: KEY, name: 'coins' }] as const;
    const line = ['POST', '/v1/sign'];
    expect((await h.call(line, await h.token('s1', right), { body })).status).toBe(200);
    const refused = await h.call(line, await h.token('s2', other), { body });
    expect([refused.status, refused.text]).toEqual([403, expect.stringContaining('sign:coins')]);
  });

  it('writes at its addresses only', async () => {
    const bearer = await h.token('w', [
      { scope: 'write', address: 'ucxl://shared:notes@lab:any/**' },
    ]);
    const put = (address: string) =>
      h.call(['POST', '/v1/records/put'], bearer, { body: { address, bytes: 'ab' } });
    expect((await put('ucxl://shared:notes@lab:handbook/a.md')).status).toBe(201);
    expect((await put('ucxl://shared:films@lab:handbook/a.md')).status).toBe(403);
  });

  it.each([
    ['acquire', { ttlMs: 5_000 }],
    ['renew', { token: 1 }],
    ['release', { token: 1 }],
  ])('may %s locks at its addresses only', async (action, fields) => {
    const bearer = await h.token(action, [
      { scope: 'write', address: 'ucxl://shared:notes@lab:any/**' },
    ]);
    const status = async (address: string) => {
      const body = { address, owner: 'ab'.repeat(16), ...fields };
      return (await h.call(['POST', `/v1/locks/${action}`], bearer, { body })).status;
    };
    expect(await status('ucxl://shared:notes@lab:locks/a')).toBe(200);
    expect(await status('ucxl://shared:films@lab:locks/a')).toBe(403);
  });

  it('has no other files named by a full store unless it may read', async () => {
    const address = 'ucxl://shared:notes@lab:locks/a';
    const write = { scope: 'write', address } as const;
    const { put } = h.node;
    let isVisible: ((address: never) => boolean) | undefined;
    h.node.set('put', (...args) => {
      ({ isVisible } = args[2]);
      return put(...args);
    });
    const isNamed = async (name: string, may: Parameters<typeof h.token>[1]) => {
      const body = { address, bytes: 'ab' };
      await h.call(['POST', '/v1/records/put'], await h.token(name, may), { body });
      return isVisible?.(undefined as never) ?? true;
    };
    expect(await isNamed('blind', [write])).toBe(false);
    expect(await isNamed('seeing', [write, { scope: 'read' }])).toBe(true);
    h.node.set('put', put);
  });

  it('sees the earlier write behind a reused request id only if it may read', async () => {
    const earlier = {
      at: 'ucxl://shared:plans@lab:merger/target',
      version: 7,
      pin: 'bafkreiearlier',
    };
    const refuse = async (): Promise<never> => {
      throw new BzzzError(
        'CONFLICT',
        `this idempotency key was already used for a different write to ${earlier.at}`,
        { details: earlier },
      );
    };
    const { put, removeVersion } = h.node;
    onTestFinished(() => {
      h.node.set('put', put);
      h.node.set('removeVersion', removeVersion);
    });
    h.node.set('put', refuse);
    h.node.set('removeVersion', refuse);
    const address = 'ucxl://shared:notes@lab:public/a.md';
    const write = { scope: 'write', address } as const;
    const body = { address, bytes: 'ab' };
    for (const may of [[write], [write, { scope: 'read' }]] as const) {
      const bearer = await h.token(`reuse${may.length}`, may);
      const replies = [
        await h.call(['POST', '/v1/records/put'], bearer, { body }),
        await h.call(['POST', '/v1/records/post'], bearer, { body }),
        await h.call(['DELETE', `/v1/records?${new URLSearchParams({ address })}`], bearer),
      ];
      for (const { status, text } of replies) {
        expect([status, /merger|bafkreiearlier/.test(text)]).toEqual([409, may.length === 2]);
      }
    }
  });

  it('appears in the audit log by its name', async () => {
    h.auditEvents.length = 0;
    const bearer = await h.token('ci', [{ scope: 'operate' }]);
    await h.call(['POST', '/v1/keys/release/stop'], bearer);
    await h.call(['POST', '/v1/keys/release/stop'], undefined);
    expect(h.auditEvents.map(({ actor, action }) => [actor, action])).toEqual([
      ['token ci', 'key.stop'],
    ]);
  });

  it('has its running requests aborted when it is revoked', async () => {
    const bearer = await h.token('watcher', [{ scope: 'read' }]);
    const { port } = h;
    const closed = new Promise<void>((done, fail) => {
      const socket = connectTls({ host: '127.0.0.1', port, rejectUnauthorized: false }, () => {
        socket.write(`GET /v1/events HTTP/1.1\r\nHost: 127.0.0.1\r\n`);
        socket.write(`Authorization: Bearer ${bearer}\r\nConnection: close\r\n\r\n`);
      });
      socket.once('data', () => void h.tokens.revoke('watcher'));
      socket.once('close', () => done()).once('error', fail);
    });
    await closed;
    expect((await h.call(['GET', '/v1/status'], bearer)).status).toBe(401);
  });
});

describe('unauthenticated clients', () => {
  it('learn whether the host is ready, but not the reasons', async () => {
    h.node.reasons.push('the disk is full');
    const { status, text } = await h.call(['GET', '/readyz?verbose'], undefined);
    expect([status, JSON.parse(text)]).toEqual([503, { ready: false }]);
    h.node.reasons.length = 0;
    expect((await h.call(['GET', '/livez'], undefined)).status).toBe(200);
  });

  it('get 401 even for routes that do not exist', async () => {
    expect((await h.call(['GET', '/v1/nothing'], undefined)).status).toBe(401);
    expect((await h.call(['GET', '/v1/nothing'], full)).status).toBe(404);
  });

  it('can request exactly the paths that the manual lists', async () => {
    const manual = readFileSync(
      new URL('../../docs/reference/http-api.md', import.meta.url),
      'utf8',
    );
    const [sentence = ''] = /Without a token, a client can request.*?\)\./s.exec(manual) ?? [];
    const listed = [...sentence.matchAll(/`(POST )?(\/[^`]*)`/g)].map(
      ([, method = 'GET ', path]) => method + path,
    );
    const others = [...PAGE_PATHS, ...SYSTEM_ROUTES.keys()].map((path) => `GET ${path}`);
    const routes = [...ALL.map(([route]) => route), ...others];
    const open: string[] = [];
    for (const route of routes) {
      if ((await h.call(lineOf(route), undefined)).status !== 401) open.push(route);
    }
    expect(open.sort()).toEqual(listed.sort());
  });

  it('are shown the public key that tokens pin', async () => {
    const { pin } = h.access.identity();
    const seen = await new Promise<DetailedPeerCertificate>((done) => {
      const { port } = h;
      const socket = connectTls({ host: '127.0.0.1', port, rejectUnauthorized: false }, () => {
        done(socket.getPeerCertificate(true));
        socket.destroy();
      });
    });
    const { publicKey } = new (await import('node:crypto')).X509Certificate(seen.raw);
    const spki = publicKey.export({ type: 'spki', format: 'der' });
    expect(createHash('sha256').update(spki).digest('base64')).toBe(pin);
    expect(seen.subjectaltname).toContain('IP Address:127.0.0.1');
    expect(seen.subjectaltname).toContain('DNS:attic.home.arpa');
  });
});

/** Tests the audit rows for requests with tokens: refusals, and reads while `audit.reads` is on. */
import { connect } from 'node:net';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { ALL_ROUTES } from '../../scripts/generate/all-routes.ts';
import type { KeyId } from '../../src/base/brands.ts';
import { BzzzError } from '../../src/base/errors.ts';
import { PEER_A } from '../api/fake-node.ts';
import { NetworkHarness } from '../auth/harness.ts';

const READ_ROUTES = Object.fromEntries(
  ALL_ROUTES.flatMap(({ name, operation: { auditRead, scope } }) =>
    auditRead && scope !== 'authenticated' ? [[name, auditRead]] : [],
  ),
);
const ADDRESS = 'ucxl://shared:notes@lab:page/a.md';

let h: NetworkHarness;
let reader: string;
let signer: string;
beforeAll(async () => {
  h = await NetworkHarness.start();
  reader = await h.token('reader', [{ scope: 'read' }, { scope: 'replace' }]);
  const key = '0'.repeat(64) as KeyId;
  signer = await h.token('signer', [{ scope: 'sign', key, name: 'other' }]);
});
afterAll(() => h.stop());
beforeEach(() => {
  h.auditEvents.length = 0;
  h.auditsReads = false;
});

describe('the row for a refused request names its key', () => {
  const body = { key: 'release', message: 'sesame', encoding: 'utf8' };
  const octets = { headers: { 'content-type': 'application/octet-stream' }, body: 'sesame' };

  it.each([
    ['for another key', () => signer],
    ['that may not sign', () => reader],
  ])('with a token %s', async (_, token) => {
    await h.call(['POST', '/v1/sign'], token(), { body });
    await h.call(['POST', '/v1/sign?key=release'], token(), octets);
    const refusal = { action: 'key.sign', key: 'release', outcome: 'refused' };
    expect(h.auditEvents).toMatchObject([refusal, refusal]);
    expect(JSON.stringify(h.auditEvents)).not.toContain('sesame');
  });

  it.each([
    ['/v1/keys', { name: 'release' }],
    ['/v1/keys/import', { name: 'release', keyPackage: 'sesame' }],
    ['/v1/keys/import-private', { name: 'release', privateKey: 'sesame' }],
    ['/v1/keys/forget', { key: 'release' }],
    ['/v1/keys/release/stop', {}],
  ])('on %s', async (path, json) => {
    expect((await h.call(['POST', path], reader, { body: json })).code).toBe('UNAUTHORISED');
    expect(h.auditEvents).toMatchObject([{ key: 'release', outcome: 'refused' }]);
    expect(JSON.stringify(h.auditEvents)).not.toContain('sesame');
  });

  it('if another field is invalid', async () => {
    await h.call(['POST', '/v1/sign'], signer, { body: { ...body, encoding: 'morse' } });
    await h.call(['POST', '/v1/sign?colour=red'], signer, { body });
    const failure = { key: 'release', details: { code: 'BAD_REQUEST' } };
    expect(h.auditEvents).toMatchObject([failure, failure]);
  });

  it('unless the body never arrives, in which case the request is still refused', async () => {
    const socket = connect(h.port, '127.0.0.1');
    const head = [
      'POST /v1/sign HTTP/1.1',
      'Host: localhost',
      `Authorization: Bearer ${reader}`,
      'Content-Type: application/json',
      'Content-Length: 100',
    ];
    socket.write(`${head.join('\r\n')}\r\n\r\n{`);
    const response = await new Promise((done) => socket.once('data', done));
    socket.destroy();
    expect(String(response)).toMatch(/^HTTP\/1.1 403/);
    expect(h.auditEvents).toMatchObject([{ action: 'key.sign', outcome: 'refused' }]);
  });
});

it('the row for a refused write names its address', async () => {
  await h.call(['DELETE', `/v1/records?address=${ADDRESS}`], reader);
  expect(h.auditEvents).toMatchObject([
    { action: 'record.delete', address: ADDRESS, outcome: 'refused' },
  ]);
});

describe('a read', () => {
  const pathOf = (route: string): string => {
    const path = route.slice('GET '.length).replace(':id', 'abcd');
    if (path.endsWith('/loss')) return `${path}?hosts=${PEER_A}`;
    if (path.includes('/channels/')) return `${path}?channel=deploy`;
    return /sessions|contents$|under-replicated$|unreadable$/.test(path)
      ? path
      : `${path}?address=${ADDRESS}`;
  };

  it.each(Object.entries(READ_ROUTES))(
    'of %s is audited as %s if the setting is on',
    async (route, action) => {
      const path = pathOf(route);
      await h.call(['GET', path], reader);
      expect(h.auditEvents).toEqual([]);

      h.auditsReads = true;
      expect((await h.call(['GET', path], reader)).status).toBe(200);
      expect((await h.call(['GET', path], signer)).code).toMatch(/UNAUTHORISED/);
      expect((await h.call(['GET', path], undefined)).status).toBe(401);
      const subject = path.includes('?address') ? { address: ADDRESS } : {};
      expect(h.auditEvents).toMatchObject([
        { actor: expect.stringContaining('reader'), action, outcome: 'ok', ...subject },
        { actor: expect.stringContaining('signer'), action, outcome: 'refused', ...subject },
      ]);
    },
  );

  it('is audited with the version returned or the error, but never the content', async () => {
    h.auditsReads = true;
    const get = () => h.call(['GET', pathOf('GET /v1/records/get')], reader);
    const { get: original } = h.node;
    const [version, pin] = [3, 'bafkreib'];
    h.node.set('get', async (...args) => {
      const { meta, bytes } = await original(...args);
      return { meta: { ...meta, version, pin }, bytes };
    });
    await get();
    h.node.set('get', async () => {
      throw new BzzzError('NOT_FOUND', 'nothing');
    });
    await get();
    h.node.set('get', original);
    expect(h.auditEvents.map(({ outcome, details }) => [outcome, details])).toEqual([
      ['ok', { version, pin }],
      ['failed', { code: 'NOT_FOUND' }],
    ]);
  });

  it("is audited on every route that returns files, their names, messages or a session's content", () => {
    const reading = ALL_ROUTES.map(({ name }) => name).filter((name) =>
      /^GET \/v1\/(?:records|results|roster\/loss|channels|sessions\/:id\/)/.test(name),
    );
    expect(Object.keys(READ_ROUTES).sort()).toEqual(reading.sort());
  });
});

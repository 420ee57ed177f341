import type { RequestListener } from 'node:http';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { fetchKeySet, providerFetch } from '../../../src/auth/oidc/provider-fetch.ts';
import { httpsServer } from '../../support/identity-provider.ts';

let site: Awaited<ReturnType<typeof httpsServer>>;
let handler: RequestListener;
const KEYS = '{"keys":[{"kid":"a"}]}';
const { signal } = new AbortController();
const failure = (why: string) => ({ code: 'PEER_UNREACHABLE', why: expect.stringContaining(why) });

function publish(metadata: object, keys: RequestListener = (_, out) => out.end(KEYS)): void {
  handler = (request, out) => {
    if (request.url !== '/.well-known/openid-configuration') keys(request, out);
    else out.end(JSON.stringify({ issuer: site.url, jwks_uri: `${site.url}/keys`, ...metadata }));
  };
}

beforeAll(async () => {
  site = await httpsServer();
  site.trust();
  site.server.on('request', (request, out) => handler(request, out));
});
afterAll(() => site.close());

it.each(['', '/'])('finds the keys of an issuer that ends with "%s"', async (end) => {
  publish({ issuer: site.url + end });
  expect(await fetchKeySet(site.url + end, signal)).toBe(KEYS);
});

it('refuses the metadata of another issuer', async () => {
  publish({ issuer: `${site.url}/\u001b` });
  await expect(fetchKeySet(site.url, signal)).rejects.toMatchObject({
    why: expect.stringMatching(/^its metadata names the issuer [ -~]+$/),
  });
});

it('refuses keys without HTTPS', async () => {
  publish({ jwks_uri: `data:application/json,${KEYS}` });
  await expect(fetchKeySet(site.url, signal)).rejects.toMatchObject(failure('does not use HTTPS'));
});

it.each<[string, RequestListener]>([
  [
    'a redirect',
    ({ url }, out) => out.writeHead(url === '/keys' ? 302 : 200, { location: '/moved' }).end(KEYS),
  ],
  ['exceeds the limit', (_, out) => out.end(KEYS + ' '.repeat(262_144))],
  ['HTTP status 500', (_, out) => out.writeHead(500).end(KEYS)],
  ['is not a set', (_, out) => out.end('<html>')],
])('refuses a response: %s', async (why, keys) => {
  publish({}, keys);
  await expect(fetchKeySet(site.url, signal)).rejects.toMatchObject(failure(why));
});

it('gives up on a body that never ends', async () => {
  handler = (_, out) => out.write('{');
  await expect(providerFetch(site.url, {}, 200)).rejects.toMatchObject(failure('within 200 ms'));
});

it('explains how to trust a private CA', async () => {
  const other = await httpsServer();
  onTestFinished(other.close);
  await expect(fetchKeySet(other.url, signal)).rejects.toMatchObject({
    hint: expect.stringContaining('NODE_EXTRA_CA_CERTS'),
  });
});

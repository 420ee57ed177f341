/** The token command and the browser's redirect. test/cluster/single-sign-on.test.ts has whole logins. */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { UnsecuredJWT } from 'jose';
import { expect, it, onTestFinished, vi } from 'vitest';
import { fetchIdToken } from '../../../src/auth/credentials/id-token.ts';
import { browserIdToken } from '../../../src/auth/oidc/browser-login.ts';
import { awaitRedirect } from '../../../src/auth/oidc/redirect.ts';
import { errorText } from '../../../src/base/errors.ts';
import { freePort } from '../../support/free-port.ts';
import { httpsServer } from '../../support/identity-provider.ts';

const jwt = (aud: string | string[], more = {}): string =>
  new UnsecuredJWT({ aud, ...more }).encode();
const run = (command: string) =>
  fetchIdToken({ type: 'command', command }, 'bzzz-1', { env: process.env });

it('passes the audience to the command, and ignores a BOM and CRLF', async () => {
  const token = jwt('bzzz-1');
  expect(
    await run(`test "$BZZZ_AUDIENCE $1" = "bzzz-1 bzzz-1" && printf '\ufeff%s\\r\\n' ${token}`),
  ).toBe(token);
});

it.each([
  ['exit code 3: "denied"', 'echo denied >&2; exit 3'],
  ['printed no token: "403"', '{ echo 403 >&2; exit 1; } | cat'],
  ['not a JSON Web Token', `echo '{"value":"${jwt('bzzz-1')}"}'`],
  ['audience "cloud"', `echo ${jwt('cloud')}`],
  ['audience "bzzz-1, cloud"', `echo ${jwt(['bzzz-1', 'cloud'])}`],
  ['limit of 8192', `echo ${jwt('bzzz-1', { groups: 'a'.repeat(8_192) })}`],
  ['limit of 65536', 'yes'],
])('refuses the result of a command: %s', async (why, command) => {
  const text = await run(command).catch(errorText);
  expect(text).toContain(why);
  expect(text).not.toContain('eyJ');
});

it('ignores a redirect with another state, and reports a port that is in use', async () => {
  const { uri, response, close } = await awaitRedirect('http://127.0.0.1/callback', 'right');
  onTestFinished(close);
  expect((await fetch(`${uri}?state=wrong&code=1`)).status).toBe(400);
  expect((await fetch(`${uri}?state=right&code=2`)).status).toBe(200);
  expect((await response).href).toBe(`${uri}?state=right&code=2`);
  await expect(awaitRedirect(uri, '')).rejects.toThrow('cannot listen');
});

it.each(['http://localhost.test/', 'https://127.0.0.1/', 'http://localhost:99999/', '8250'])(
  'refuses the redirect URI %s',
  (uri) => expect(awaitRedirect(uri, '')).rejects.toThrow('invalid value'),
);

/** Signs in at a mock provider. Returns the redirect URIs of the two requests that it received. */
async function signIn(
  redirectUri: string,
  more: object = {},
  desktop = { PATH: '/nonexistent', opened: async (_url: string) => {} },
): Promise<readonly unknown[]> {
  const { server, url: issuer, trust, close } = await httpsServer();
  onTestFinished(close);
  trust();
  const uris: unknown[] = [];
  server.on('request', async (request, response) => {
    const part = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url');
    const iat = Math.floor(Date.now() / 1_000);
    const claims = { iss: issuer, sub: '1', aud: 'bzzz', nonce: 'n', iat, exp: iat + 60, ...more };
    const id_token = `${part({ alg: 'RS256' })}.${part(claims)}.AA`;
    const form = new URLSearchParams(Buffer.concat(await request.toArray()).toString());
    if (form.has('code')) uris.push(form.get('redirect_uri'));
    const metadata = { jwks_uri: issuer, authorization_endpoint: issuer, token_endpoint: issuer };
    response
      .setHeader('content-type', 'application/json')
      .end(
        JSON.stringify({ issuer, ...metadata, id_token, access_token: 'a', token_type: 'Bearer' }),
      );
  });
  const tell = (text: string): void => {
    if (!text.startsWith(issuer)) return;
    const query = new URL(text).searchParams;
    uris.push(query.get('redirect_uri'));
    const redirect = () => fetch(`${query.get('redirect_uri')}?code=c&state=${query.get('state')}`);
    void desktop.opened(text).finally(redirect);
  };
  await browserIdToken({ issuer, client: 'bzzz', redirectUri }, 'n', {
    env: { PATH: desktop.PATH },
    tell,
  });
  return uris;
}

it('sends the redirect URI as it was typed, and accepts further audiences with azp', async () => {
  const uri = `http://127.0.0.1:${await freePort()}`;
  expect(await signIn(uri, { aud: ['bzzz', 'project'], azp: 'bzzz' })).toEqual([uri, uri]);
});

it.each([
  ['clocks', { exp: 1 }],
  ['azp must be the client ID', { aud: ['bzzz', 'project'] }],
])("gives the remedy for a provider's invalid token: %s", (hint, claims) =>
  expect(signIn('http://127.0.0.1/callback', claims)).rejects.toMatchObject({
    hint: expect.stringContaining(hint),
  }),
);

it('gives the browser the sign-in URL in a file, and not in its command line', async () => {
  const PATH = mkdtempSync(join(tmpdir(), 'bzzz-desktop-'));
  onTestFinished(() => rmSync(PATH, { recursive: true }));
  const record = join(PATH, 'arguments');
  writeFileSync(join(PATH, 'xdg-open'), `#!/bin/sh\necho "$@" >'${record}'\n`, { mode: 0o755 });
  const seen = { url: '', file: '', page: '' };
  async function opened(url: string): Promise<void> {
    await vi.waitFor(() => expect(readFileSync(record, 'utf8')).toMatch(/\n$/), 20_000);
    const file = readFileSync(record, 'utf8').trim();
    Object.assign(seen, { url, file, page: existsSync(file) ? readFileSync(file, 'utf8') : '' });
  }
  await signIn('http://127.0.0.1/callback', {}, { PATH, opened });
  expect(seen.file).not.toContain('state=');
  expect(seen.page).toContain(`url=${seen.url.replaceAll('&', '&amp;')}"`);
  expect(existsSync(seen.file)).toBe(false);
});

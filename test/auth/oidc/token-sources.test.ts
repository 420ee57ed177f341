/** The token command and the browser's redirect. test/cluster/single-sign-on.test.ts has whole logins. */
import { UnsecuredJWT } from 'jose';
import { expect, it, onTestFinished } from 'vitest';
import { fetchIdToken } from '../../../src/auth/credentials/id-token.ts';
import { awaitRedirect } from '../../../src/auth/oidc/redirect.ts';
import { errorText } from '../../../src/base/errors.ts';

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

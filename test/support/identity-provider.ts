/** A real OpenID Connect provider on loopback, with a private CA. */
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';
import { type JWTPayload, SignJWT } from 'jose';
import type { ClientMetadata } from 'oidc-provider';
import type { Browser } from 'playwright-core';
import { authorityCertificate, hostCertificate } from '../../src/auth/listener/certificate.ts';

/** Starts an HTTPS server without a handler. After `trust`, this process trusts it until `close`. */
export async function httpsServer() {
  const { privateKey: key } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const cert = hostCertificate({
    key,
    names: ['127.0.0.1'],
    serial: randomBytes(16),
    nowMs: Date.now(),
  });
  const server = createServer({ cert, key: key.export({ type: 'pkcs8', format: 'pem' }) });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const ca = authorityCertificate(key);
  let trusted: string[] | undefined;
  return {
    server,
    ca,
    url: `https://127.0.0.1:${(server.address() as AddressInfo).port}`,
    trust(): void {
      trusted = getCACertificates();
      setDefaultCACertificates([ca]);
    },
    close(): void {
      if (trusted !== undefined) setDefaultCACertificates(trusted);
      server.close().closeAllConnections();
    },
  };
}

/** It has the public client `bzzz`. Every account NAME exists, with the address NAME@example.org. */
export async function startProvider(...clients: readonly ClientMetadata[]) {
  const { default: Provider } = await import('oidc-provider');
  const site = await httpsServer();
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2_048 });
  const provider = new Provider(site.url, {
    jwks: { keys: [{ ...privateKey.export({ format: 'jwk' }), kid: 'one' }] },
    clients: [
      {
        client_id: 'bzzz',
        application_type: 'native',
        token_endpoint_auth_method: 'none',
        redirect_uris: ['http://127.0.0.1/callback'],
      },
      ...clients,
    ],
    claims: { email: ['email', 'email_verified'] },
    features: { claimsParameter: { enabled: true } },
    pkce: { required: () => true },
    ttl: { AccessToken: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
    findAccount: (_context, sub) => ({
      accountId: sub,
      claims: () => ({ sub, email: `${sub}@example.org`, email_verified: true }),
    }),
  });
  site.server.on('request', provider.callback());
  /** Issues a token directly, as a CI system does. */
  const issue = (claims: JWTPayload): Promise<string> =>
    new SignJWT({ iss: site.url, iat: Math.floor(Date.now() / 1_000), ...claims })
      .setProtectedHeader({ alg: 'RS256', kid: 'one' })
      .sign(privateKey);
  return { ...site, issue };
}

/** Signs in and consents, or without an account cancels. Returns the text of the last page. */
export async function signIn(browser: Browser, url: string, account?: string): Promise<string> {
  await using context = await browser.newContext({ ignoreHTTPSErrors: true });
  const page = await context.newPage();
  await page.goto(url);
  if (account === undefined) await page.getByText('Cancel').click();
  else {
    await page.fill('[name=login]', account);
    await page.fill('[name=password]', 'any');
    await page.getByRole('button', { name: 'Sign-in' }).click();
    await page.getByRole('button', { name: 'Continue' }).click();
  }
  await page.waitForURL(/^http:/);
  return await page.innerText('body');
}

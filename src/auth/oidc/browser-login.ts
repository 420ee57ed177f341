/**
 * Signs a person in at an OpenID Connect provider, with the authorization code flow and PKCE. Only the
 * ID token is kept.
 * @module
 */

import * as oidc from 'openid-client';
import type { Provider } from '../../access/link.ts';
import { deadline } from '../../base/deadline.ts';
import { BzzzError, errorText, systemCode } from '../../base/errors.ts';
import { quoted, toAscii } from '../../base/escape.ts';
import { unlessAborted } from '../../base/pause.ts';
import { hostClock } from '../../client/host-clock.ts';
import { openInBrowser } from '../../system/browser.ts';
import { discover, providerError, providerFetch } from './provider-fetch.ts';
import { awaitRedirect, type Redirect } from './redirect.ts';

export interface BrowserSource extends Provider {
  /** For providers that accept only a registered port. */
  readonly redirectUri?: string | undefined;
  /** Some providers give native applications a secret, which all users share. */
  readonly clientSecret?: string | undefined;
}

export interface BrowserIo {
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly signal?: AbortSignal | undefined;
  /** Shows a line to the user. */
  readonly tell?: ((text: string) => void) | undefined;
}

const REDIRECT_URI = 'http://127.0.0.1/callback';
const SIGN_IN_MS = 5 * 60_000;
/** Like the hosts, tolerate a clock that is ten minutes off. */
const CLOCK_TOLERANCE_SECONDS = 600;

async function configure(
  { issuer, client, clientSecret: secret }: BrowserSource,
  redirectUri: string,
  signal: AbortSignal,
): Promise<oidc.Configuration> {
  const metadata: oidc.ServerMetadata = await discover(issuer, signal);
  const methods = metadata.token_endpoint_auth_methods_supported;
  const withSecret = methods?.includes('client_secret_post')
    ? oidc.ClientSecretPost
    : oidc.ClientSecretBasic;
  const config = new oidc.Configuration(
    metadata,
    client,
    { [oidc.clockTolerance]: CLOCK_TOLERANCE_SECONDS },
    secret === undefined ? oidc.None() : withSecret(secret),
  );
  config[oidc.customFetch] = (url, init) => {
    // The library normalizes the URI, but the token request must repeat it exactly (RFC 6749, section 4.1.3).
    if (init.body instanceof URLSearchParams) init.body.set('redirect_uri', redirectUri);
    return providerFetch(url, { ...(init as RequestInit), signal });
  };
  return config;
}

/**
 * Whoever knows the URL can complete the sign-in with their own account.
 * @returns a function that deletes the file with the URL.
 */
function openBrowser({ href }: URL, { env, tell }: BrowserIo): () => void {
  tell?.('to sign in, open this URL in a browser on this machine:');
  tell?.(href);
  return openInBrowser(href, env, (error) => tell?.(`cannot start a browser: ${errorText(error)}`));
}

const tooLate = ({ uri }: Redirect): BzzzError =>
  new BzzzError('TIMEOUT', 'the sign-in was not completed within five minutes', {
    why: `no browser returned to ${uri}`,
    hint: 'try again; if the provider rejects that URI, specify the registered one with --redirect-uri',
  });

/** The remedies for the library's own checks of an ID token, by error code. */
const TOKEN_HINTS = new Map([
  ['OAUTH_JWT_TIMESTAMP_CHECK_FAILED', 'check the clocks of this machine and of the provider'],
  [
    'OAUTH_JWT_CLAIM_COMPARISON_FAILED',
    'the ID token must have this issuer, the nonce, and the client ID in aud; with several audiences, azp must be the client ID',
  ],
]);

function explain({ issuer }: Provider, thrown: unknown): BzzzError {
  if (thrown instanceof BzzzError) return thrown;
  const cause = thrown instanceof Error && thrown.cause instanceof Error ? thrown.cause : thrown;
  if (cause instanceof BzzzError) return cause;
  const refusal =
    thrown instanceof oidc.AuthorizationResponseError || thrown instanceof oidc.ResponseBodyError
      ? [thrown.error, thrown.error_description].filter(Boolean).join(': ')
      : thrown instanceof oidc.WWWAuthenticateChallengeError && 'invalid_client';
  if (refusal === false)
    return providerError(issuer, errorText(cause), TOKEN_HINTS.get(systemCode(thrown)));
  return new BzzzError('UNAUTHORISED', `${toAscii(issuer)} refused the sign-in`, {
    why: quoted(refusal.slice(0, 300)),
    hint: /invalid_client|client_secret/.test(refusal)
      ? 'if the provider issued a client secret, specify it with --client-secret-file FILE'
      : "try again, or ask the provider's administrator for access to this application",
  });
}

/**
 * @param nonce binds the token to the login key.
 * @throws BAD_USAGE, PEER_UNREACHABLE, TIMEOUT, UNAUTHORISED.
 */
export async function browserIdToken(
  source: BrowserSource,
  nonce: string,
  io: BrowserIo,
): Promise<string> {
  const [state, verifier] = [oidc.randomState(), oidc.randomPKCECodeVerifier()];
  const redirect = await awaitRedirect(source.redirectUri ?? REDIRECT_URI, state);
  const { signal, end } = deadline(hostClock, SIGN_IN_MS, io.signal);
  let deleteFile: (() => void) | undefined;
  try {
    const config = await configure(source, redirect.uri, signal);
    const metadata = config.serverMetadata();
    const url = oidc.buildAuthorizationUrl(config, {
      redirect_uri: redirect.uri,
      scope: metadata.scopes_supported?.includes('email') === false ? 'openid' : 'openid email',
      // By the standard, the scope alone does not put the address into the ID token.
      ...(metadata.claims_parameter_supported && {
        claims: JSON.stringify({ id_token: { email: null, email_verified: null } }),
      }),
      code_challenge: await oidc.calculatePKCECodeChallenge(verifier),
      code_challenge_method: 'S256',
      state,
      nonce,
    });
    deleteFile = openBrowser(url, io);
    const response = await unlessAborted(signal, redirect.response);
    const checks = { pkceCodeVerifier: verifier, expectedState: state, expectedNonce: nonce };
    // With an expected nonce, the library requires an ID token.
    return (await oidc.authorizationCodeGrant(config, response, checks)).id_token as string;
  } catch (thrown) {
    io.signal?.throwIfAborted();
    throw signal.aborted ? tooLate(redirect) : explain(source, thrown);
  } finally {
    end();
    redirect.close();
    deleteFile?.();
  }
}

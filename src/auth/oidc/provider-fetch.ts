/**
 * Requests to an OpenID Connect provider, for hosts and for `bzzz login`. They use only HTTPS, follow
 * no redirects, and are limited in size and time.
 * @module
 */
import { z } from 'zod';
import { BzzzError, errorText, systemCode } from '../../base/errors.ts';
import { quoted, toAscii } from '../../base/escape.ts';
import { limitText } from '../../base/size-text.ts';

const RESPONSE_BYTES = 262_144;
const TIMEOUT_MS = 5_000;

export function providerError(url: string, why: string, hint?: string): BzzzError {
  return new BzzzError(
    'PEER_UNREACHABLE',
    `cannot use the identity provider at ${toAscii(url.slice(0, 200))}`,
    {
      why: toAscii(why.slice(0, 300)),
      hint:
        hint ??
        "check the issuer's URL and the provider; while it is down, an administrator can add an SSH key to your user",
    },
  );
}

/** Like `fetch`, but resolves only when the whole body has arrived. @throws PEER_UNREACHABLE. */
export async function providerFetch(
  url: string,
  init: RequestInit,
  timeoutMs = TIMEOUT_MS,
): Promise<Response> {
  if (!url.startsWith('https://')) throw providerError(url, 'the URL does not use HTTPS');
  const timeout = AbortSignal.timeout(timeoutMs);
  const done = new AbortController();
  try {
    const signal = AbortSignal.any([timeout, done.signal, ...(init.signal ? [init.signal] : [])]);
    const { body, status, headers } = await fetch(url, { ...init, signal, redirect: 'manual' });
    if (status >= 300 && status < 400) throw new Error('it responded with a redirect');
    const chunks: Uint8Array[] = [];
    let length = 0;
    for await (const chunk of body ?? []) {
      length += chunk.length;
      if (length > RESPONSE_BYTES)
        throw new Error(`its response exceeds the limit of ${limitText(RESPONSE_BYTES)}`);
      chunks.push(chunk);
    }
    return new Response(body && Buffer.concat(chunks), { status, headers });
  } catch (thrown) {
    if (timeout.aborted) throw providerError(url, `it did not respond within ${timeoutMs} ms`);
    const cause = (thrown instanceof TypeError && thrown.cause) || thrown;
    const hint = /SELF_SIGNED|^UNABLE_TO_/.test(systemCode(cause))
      ? 'to trust a private CA, set NODE_EXTRA_CA_CERTS to its certificate file, for each daemon and for `bzzz login`'
      : undefined;
    throw providerError(url, errorText(cause), hint);
  } finally {
    done.abort();
  }
}

async function fetchJson<T>(
  url: string,
  what: string,
  schema: z.ZodType<T>,
  signal: AbortSignal,
): Promise<T> {
  const response = await providerFetch(url, { signal });
  if (response.status !== 200)
    throw providerError(url, `it responded with HTTP status ${response.status}`);
  try {
    return schema.parse(await response.json());
  } catch {
    throw providerError(url, `its response is not ${what}`);
  }
}

const metadataSchema = z.looseObject({ issuer: z.string(), jwks_uri: z.string() });

/** Fetches the provider's metadata (OpenID Connect Discovery 1.0, section 4). @throws PEER_UNREACHABLE. */
export async function discover(
  issuer: string,
  signal: AbortSignal,
): Promise<{ readonly issuer: string; readonly jwks_uri: string }> {
  const url = `${issuer.replace(/\/$/, '')}/.well-known/openid-configuration`;
  const metadata = await fetchJson(url, 'OpenID Connect metadata', metadataSchema, signal);
  if (metadata.issuer === issuer) return metadata;
  throw providerError(
    issuer,
    `its metadata names the issuer ${quoted(metadata.issuer)}`,
    "ask an administrator to correct the user's --issuer, which must match exactly",
  );
}

const keySetSchema = z.object({ keys: z.array(z.looseObject({})).max(128) });

/** Returns the issuer's JSON Web Key Set, as JSON. @throws PEER_UNREACHABLE. */
export async function fetchKeySet(issuer: string, signal: AbortSignal): Promise<string> {
  const { jwks_uri: url } = await discover(issuer, signal);
  return JSON.stringify(await fetchJson(url, 'a set of up to 128 keys', keySetSchema, signal));
}

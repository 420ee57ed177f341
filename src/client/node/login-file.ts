/**
 * The *login file* of a workload: its private key and the cluster's link. It is one word, so it fits
 * wherever an API token does.
 *
 * ```
 * bzzz-login1.<Ed25519 seed>.<link as JSON>      (both in base64url)
 * ```
 * @module
 */
import { randomBytes } from 'node:crypto';
import { signingKeyOf } from '../../access/ed25519.ts';
import type { Link } from '../../access/link.ts';
import { BzzzError } from '../../base/errors.ts';
import { isLoginText, LOGIN_PREFIX } from '../../base/token-text.ts';
import { isLink } from '../known-hosts.ts';
import { Login, type LoginDeps } from './login.ts';
import { idOf, LoginStore, parseJson } from './login-store.ts';

export function formatLoginFile(seed: Uint8Array, link: Link): string {
  const parts = [Buffer.from(seed), Buffer.from(JSON.stringify(link))];
  return `${LOGIN_PREFIX}${parts.map((part) => part.toString('base64url')).join('.')}\n`;
}

/** Generates a key. `fingerprint` is its credential for the access list. */
export async function createLoginFile(link: Link): Promise<{ text: string; fingerprint: string }> {
  const { fingerprintOfKey } = await import('../../access/ssh-signature.ts');
  const seed = randomBytes(32);
  return { text: formatLoginFile(seed, link), fingerprint: fingerprintOfKey(signingKeyOf(seed)) };
}

/**
 * @returns undefined if all the tokens are API tokens.
 * @throws BAD_CONFIG, which never quotes the text.
 */
export function loginFromTokens(
  tokens: readonly string[],
  env: NodeJS.ProcessEnv,
  deps: LoginDeps,
): Login | undefined {
  const text = tokens.find(isLoginText)?.trim();
  if (text === undefined) return undefined;
  const [, seed, encoded = ''] = /^[^.]+\.([\w-]{43})\.([\w-]+)$/.exec(text) ?? [];
  const link = parseJson(Buffer.from(encoded, 'base64url').toString());
  if (seed === undefined || !isLink(link)) {
    throw new BzzzError('BAD_CONFIG', 'invalid or incomplete login file', {
      why: 'its text was truncated or edited',
      hint: 'copy the file that `bzzz user add NAME --out FILE` wrote again',
    });
  }
  if (tokens.length > 1) {
    throw new BzzzError('BAD_CONFIG', 'a login file cannot be combined with other tokens', {
      why: 'a login is valid on every host of its cluster',
      hint: `keep only one line that starts with "${LOGIN_PREFIX}"`,
    });
  }
  const profile = { id: idOf(seed), link, credential: { type: 'key', seed } as const };
  return new Login(profile, LoginStore.forLoginFile(env, text), deps);
}

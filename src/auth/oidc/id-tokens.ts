/**
 * Verifies the signatures of OpenID Connect ID tokens. A token selects among the issuers in the access
 * list, and can never make this host contact another. src/access/identity.ts checks the claims.
 * @module
 */

import { decodeJwt } from 'jose/jwt/decode';
import { type Claims, unknownCredential } from '../../access/identity.ts';
import type { AccessList } from '../../access/types.ts';
import { BzzzError } from '../../base/errors.ts';
import { quoted } from '../../base/escape.ts';
import { LOG_IN_AGAIN } from '../../base/hints.ts';
import { type IssuerDeps, IssuerKeys } from './issuer-keys.ts';

const invalid = (why: string): BzzzError =>
  new BzzzError('UNAUTHORISED', 'invalid ID token', {
    why,
    hint: LOG_IN_AGAIN,
    details: { login: 'stale' },
  });

function claimsOf(idToken: string): Claims {
  try {
    return decodeJwt(idToken);
  } catch {
    throw invalid('it is not a signed JSON Web Token');
  }
}

export class IdTokens {
  readonly #deps: IssuerDeps;
  readonly #issuers = new Map<string, IssuerKeys>();

  constructor(deps: IssuerDeps) {
    this.#deps = deps;
  }

  /** Starts to fetch the keys of the list's issuers, and forgets all others. */
  follow(list: Pick<AccessList, 'users'> | undefined): void {
    const credentials = list?.users.flatMap((user) => user.credentials) ?? [];
    const listed = new Set(credentials.flatMap((one) => (one.type === 'oidc' ? one.issuer : [])));
    for (const [issuer, keys] of this.#issuers) {
      if (listed.has(issuer)) continue;
      keys.remove();
      this.#issuers.delete(issuer);
    }
    for (const issuer of listed) {
      if (!this.#issuers.has(issuer)) this.#issuers.set(issuer, new IssuerKeys(issuer, this.#deps));
    }
  }

  stop(): void {
    for (const keys of this.#issuers.values()) keys.stop();
  }

  /**
   * Ignores `exp`, which is often minutes. A token is useless without its login key, and its lifetime
   * counts from `iat`.
   * @throws UNAUTHORISED, or PEER_UNREACHABLE if the keys cannot be fetched.
   */
  async verify(idToken: string): Promise<Claims> {
    const claims = claimsOf(idToken);
    const issuer = typeof claims.iss === 'string' ? claims.iss : '';
    const keys = this.#issuers.get(issuer);
    if (keys === undefined) throw unknownCredential(`the issuer ${quoted(issuer.slice(0, 200))}`);
    if (await keys.hasSigned(idToken)) return claims;
    throw invalid(`it has no RSA, ECDSA or Ed25519 signature by a current key of ${issuer}`);
  }
}

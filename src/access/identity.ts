/**
 * Maps a verified proof to a user. It is synchronous and uses no cryptography, so a host repeats it
 * with its current list on every use.
 * @module
 */
import { BzzzError } from '../base/errors.ts';
import { quoteIfOdd } from '../base/escape.ts';
import { isoTime } from '../base/iso-time.ts';
import { isExpired } from './permissions.ts';
import { ACCESS_LIMITS, type AccessList, type Credential, type User } from './types.ts';

/** The claims of an ID token whose signature is valid for its issuer. */
export type Claims = Readonly<Record<string, unknown>>;

/** The holder of a login key, according to its proof. */
export type Identity =
  | { readonly type: 'ssh'; readonly fingerprint: string; readonly expires: number }
  /** `binding` is the value that the token must contain. */
  | { readonly type: 'oidc'; readonly claims: Claims; readonly binding: string };

/** The value of `details.login` in an error. Only after `stale` does a new login help. */
type Refusal = 'stale' | 'unknown' | 'ambiguous' | 'expired';

const refuse = (login: Refusal, message: string, hint: string): BzzzError =>
  new BzzzError('UNAUTHORISED', message, { hint, details: { login } });

const isOnly = (audience: unknown, value: string): boolean =>
  audience === value || (Array.isArray(audience) && audience.length === 1 && audience[0] === value);

/** Some providers send identifiers as numbers, and flags as text. */
const claimText = (value: unknown): string | undefined =>
  typeof value === 'string' || typeof value === 'boolean' || Number.isSafeInteger(value)
    ? String(value)
    : undefined;

function matches(credential: Credential, identity: Identity): boolean {
  if (credential.type === 'ssh')
    return identity.type === 'ssh' && identity.fingerprint === credential.fingerprint;
  if (identity.type !== 'oidc' || identity.claims.iss !== credential.issuer) return false;
  const { claims, binding } = identity;
  const isBound =
    credential.client === undefined
      ? isOnly(claims.aud, binding)
      : isOnly(claims.aud, credential.client) && claims.nonce === binding;
  return (
    isBound &&
    credential.claims.every(
      ([name, value]) =>
        claimText(claims[name]) === value &&
        (name !== 'email' || claimText(claims.email_verified) === 'true'),
    )
  );
}

/** Returns the period in which a proof is accepted, in Unix ms. */
export function validityOf(identity: Identity): { readonly from: number; readonly to: number } {
  const { clockSkewMs, longestDelegationMs, browserTokenMs, workloadTokenMs } = ACCESS_LIMITS;
  if (identity.type === 'ssh') {
    const { expires } = identity;
    return { from: expires - longestDelegationMs - clockSkewMs, to: expires + clockSkewMs };
  }
  const { claims, binding } = identity;
  const issued = typeof claims.iat === 'number' ? claims.iat * 1_000 : 0;
  const lifetimeMs = isOnly(claims.aud, binding) ? workloadTokenMs : browserTokenMs;
  return { from: issued - clockSkewMs, to: issued + lifetimeMs };
}

/** Gives people the values that an administrator needs in order to add them. */
function describe(identity: Identity): string {
  if (identity.type === 'ssh') return `the SSH key ${identity.fingerprint}`;
  const claims = ['sub', 'email', 'email_verified'].flatMap((name) => {
    const value = claimText(identity.claims[name]);
    return value === undefined ? [] : `${name}=${quoteIfOdd(value.slice(0, 200))}`;
  });
  return `this ID token's claims (${claims.join(' ')})`;
}

export const unknownCredential = (description: string): BzzzError =>
  refuse(
    'unknown',
    `no user of this cluster has ${description}`,
    'ask an administrator to add you with `bzzz user add`',
  );

/** @throws UNAUTHORISED if the user has expired. */
export function checkUnexpired(user: User, wallMs: number): void {
  if (!isExpired(user, wallMs)) return;
  throw refuse(
    'expired',
    `user ${user.name} expired at ${isoTime(user.expires ?? 0)}`,
    `ask an administrator to run \`bzzz user edit ${user.name} --ttl DURATION\``,
  );
}

/** @throws UNAUTHORISED unless exactly one user has the credential, and nothing has expired. */
export function userOf(list: AccessList, identity: Identity, wallMs: number): User {
  const [user, other] = list.users.filter(({ credentials }) =>
    credentials.some((credential) => matches(credential, identity)),
  );
  if (user === undefined) throw unknownCredential(describe(identity));
  if (other !== undefined) {
    const message = `the ID token matches both user ${user.name} and user ${other.name}`;
    throw refuse('ambiguous', message, 'ask an administrator to give them distinct claims');
  }
  checkUnexpired(user, wallMs);
  const { from, to } = validityOf(identity);
  if (wallMs < from || wallMs >= to) {
    const message = `the login of user ${user.name} ${wallMs < from ? 'is dated in the future' : 'has expired'}`;
    throw refuse('stale', message, "check this machine's clock, and run `bzzz login` again");
  }
  return user;
}

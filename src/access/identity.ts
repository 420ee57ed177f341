/**
 * Maps a verified proof to a user. It is synchronous and uses no cryptography, so a host repeats it
 * with its current list on every use.
 * @module
 */

import { BzzzError } from '../base/errors.ts';
import { quoteIfOdd } from '../base/escape.ts';
import { LOG_IN_AGAIN } from '../base/hints.ts';
import { isoTime } from '../base/iso-time.ts';
import { namesOwner, requiredClaims } from './claims.ts';
import { isExpired } from './permissions.ts';
import {
  ACCESS_LIMITS,
  type AccessList,
  type Credential,
  type OidcCredential,
  type User,
} from './types.ts';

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

type IdToken = Extract<Identity, { type: 'oidc' }>;

/** Errors quote only the token. Anyone may have one, so the list's values must stay private. */
const shown = (value: unknown): string =>
  quoteIfOdd([value].flat().slice(0, 8).map(claimText).join(',').slice(0, 200));

/** A check that a token fails: the end of the sentence "the ID token ...", and the remedy. */
type Problem = readonly [text: string, hint: string];

const CHECK_USER = 'ask an administrator to compare this with the output of `bzzz user ls NAME`';

/**
 * The binding keeps a host that has seen the token from using it with a key of its own. A workload
 * has it as its only audience, and a person as the nonce (OpenID Connect Core, section 3.1.3.7).
 */
function bindingProblem(
  { client }: OidcCredential,
  { claims, binding }: IdToken,
): Problem | undefined {
  const isWorkload = isOnly(claims.aud, binding);
  if (client === undefined) {
    if (isWorkload) return undefined;
    return claims.nonce === binding
      ? [
          'is from a browser, but its user has no client ID',
          'ask an administrator to add the identity with --client ID',
        ]
      : [
          `has the audience ${shown(claims.aud)}, which is not only that of this login`,
          'request the token for the audience $BZZZ_AUDIENCE',
        ];
  }
  if (isWorkload)
    return [
      'is from a token command, but its user has a client ID',
      'log in with --browser, or ask an administrator to add the identity without --client',
    ];
  if (![claims.aud].flat().includes(client))
    return [
      `has the audience ${shown(claims.aud)}, which is not its user's client ID`,
      'log in with the right --client ID, or ask an administrator to correct it',
    ];
  // Any other client in the audience could have requested the token, with a nonce of its choice.
  if (!isOnly(claims.aud, client) && claims.azp !== client)
    return [
      "has several audiences, but its claim azp is not its user's client ID",
      'configure the provider to send azp, or only one audience',
    ];
  return claims.nonce === binding
    ? undefined
    : [
        'lacks the nonce of this login',
        `${LOG_IN_AGAIN}; the provider must copy the nonce into the token`,
      ];
}

function claimProblem(
  [name, value]: readonly [string, string],
  claims: Claims,
): Problem | undefined {
  const [found, label] = [claimText(claims[name]), quoteIfOdd(name)];
  if (found === undefined) {
    const problem =
      claims[name] !== undefined
        ? `has a claim ${label} that is not a single value`
        : `lacks the claim ${label}`;
    return [
      problem,
      'configure the provider to send it, or ask an administrator to use another claim',
    ];
  }
  if (found !== value)
    return [`has ${label}=${shown(found)}, but its user requires another value`, CHECK_USER];
  if (name !== 'email' || claimText(claims.email_verified) === 'true') return undefined;
  return [
    `has the address ${shown(found)}, but not email_verified=true`,
    'verify the address at the provider, or ask an administrator to use the claim sub or oid instead',
  ];
}

function problemOf(credential: OidcCredential, token: IdToken): Problem | undefined {
  let problem = bindingProblem(credential, token);
  for (const claim of requiredClaims(credential)) problem ??= claimProblem(claim, token.claims);
  return problem;
}

const matches = (credential: Credential, identity: Identity): boolean =>
  credential.type === 'ssh'
    ? identity.type === 'ssh' && identity.fingerprint === credential.fingerprint
    : identity.type === 'oidc' &&
      identity.claims.iss === credential.issuer &&
      problemOf(credential, identity) === undefined;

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

export const unknownCredential = (description: string): BzzzError =>
  refuse(
    'unknown',
    `no user of this cluster has ${description}`,
    'ask an administrator to add you with `bzzz user add`',
  );

/**
 * Names the check that failed for the credential that the token was probably meant to match. If there
 * is none, it gives the values that an administrator needs in order to add the user.
 */
function unmatchedToken({ users }: AccessList, token: IdToken): BzzzError {
  const { claims } = token;
  const listed = users
    .flatMap(({ credentials }) => credentials)
    .filter((one): one is OidcCredential => one.type === 'oidc' && one.issuer === claims.iss);
  const isEqual = ([name, value]: readonly [string, string]): boolean =>
    claimText(claims[name])?.toLowerCase() === value.toLowerCase();
  const differences = (one: OidcCredential): number =>
    requiredClaims(one).filter((claim) => !isEqual(claim)).length +
    Number(bindingProblem(one, token) !== undefined);
  const [nearest] = listed
    .filter((one) => {
      const required = requiredClaims(one);
      return required.every(isEqual) || required.some((c) => namesOwner(c[0]) && isEqual(c));
    })
    .sort((a, b) => differences(a) - differences(b));
  const [problem, hint = CHECK_USER] = (nearest && problemOf(nearest, token)) ?? [];
  if (problem !== undefined)
    return refuse('unknown', `no user of this cluster matches the ID token: it ${problem}`, hint);

  const used = listed
    .filter((one) => bindingProblem(one, token) === undefined)
    .flatMap((one) => requiredClaims(one).map(([name]) => name))
    .filter(namesOwner);
  const values = [...new Set(['sub', 'email', 'email_verified', 'oid', ...used])].flatMap(
    (name) => {
      if (claimText(claims[name]) !== undefined) return `${name}=${shown(claims[name])}`;
      return used.includes(name) ? `${name} is missing` : [];
    },
  );
  return unknownCredential(`this ID token's claims (${values.join(', ')})`);
}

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
  if (user === undefined) {
    throw identity.type === 'ssh'
      ? unknownCredential(`the SSH key ${identity.fingerprint}`)
      : unmatchedToken(list, identity);
  }
  if (other !== undefined) {
    const message = `the ID token matches both user ${user.name} and user ${other.name}`;
    throw refuse('ambiguous', message, 'ask an administrator to give them distinct claims');
  }
  checkUnexpired(user, wallMs);
  if (identity.type === 'oidc' && typeof identity.claims.iat !== 'number') {
    const message = `the ID token of user ${user.name} lacks the claim iat, from which its lifetime counts`;
    throw refuse('stale', message, 'configure the provider to send it as a number');
  }
  const { from, to } = validityOf(identity);
  if (wallMs < from || wallMs >= to) {
    const message = `the login of user ${user.name} ${wallMs < from ? 'is dated in the future' : 'has expired'}`;
    const source = identity.type === 'ssh' ? 'this machine' : 'the provider';
    const hint = `check that the clock of ${source} agrees with the host's (${isoTime(wallMs)}), and ${LOG_IN_AGAIN}`;
    throw refuse('stale', message, hint);
  }
  return user;
}

/**
 * Authorization for the API. Each operation requires a scope, and each caller has a grant (its
 * rights). Node.js cannot get the peer credentials of a unix socket, so a local caller's grant
 * depends on the socket that it connected to. A network caller's grant comes from its bearer token.
 * Pure.
 *
 * docs/reference/access-list.md has the table of permissions. No permission gives the scope `owner`.
 * `open` needs no token, and `authenticated` any token. The daemon's group lacks `replace`.
 *
 * A user's grant comes from the access list (user-rights.ts). It never has `replace` or
 * `owner`, because a user is valid on all hosts and could consent for each of them.
 * @module
 */

import { grantCommand, SOME_KEY, SOME_PATH } from '../access/advice.ts';
import { maySignLists } from '../access/list-rules.ts';
import {
  coversKey,
  type KeyPermission,
  matchingPrefix,
  ownsPrefix,
  type PathScope,
  prefixesOf,
} from '../access/permissions.ts';
import type { User } from '../access/types.ts';
import type { KeyId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import { SET_TOKEN } from '../base/hints.ts';
import { memoizeWeak } from '../base/memoize.ts';
import { shellQuote } from '../base/shell-quote.ts';
import { type Address, series } from '../ucxl/address.ts';
import { globOfPattern } from '../ucxl/file-paths.ts';
import { parse, parseSeries } from '../ucxl/parse.ts';
import { matchesPattern } from '../ucxl/pattern.ts';
import { scopeLabel } from './scope-label.ts';

export type Scope =
  | 'open'
  | 'authenticated'
  | 'read'
  | 'sign'
  | 'revoke'
  | 'decrypt'
  | 'write'
  | 'replace'
  | 'operate'
  | 'owner';

interface PathPermission {
  readonly scope: PathScope;
  /** An address or pattern in canonical form. Null means every address. */
  readonly address: string | null;
}

/** A permission of a token or user, with its key or path resolved (permissions.ts). */
export type Permission =
  | { readonly scope: 'read' | 'replace' | 'operate' | 'audit' }
  | (KeyPermission & { readonly name: string })
  | PathPermission;

export interface LoggedInUser {
  readonly user: User;
  /** A user's permission for a key or path includes reading it. */
  readonly may: readonly Permission[];
  /** Whether a key was created under one of the user's prefixes. Absent if the user has none. */
  readonly owns?: (key: KeyId) => boolean;
  /** Set for an administrator on a forked host. Most requests fail with this error. */
  readonly forked?: BzzzError;
}

export interface Rights {
  /** The name of a host token, or `login NAME`. */
  readonly token: string;
  readonly may: readonly Permission[];
  readonly login?: LoggedInUser;
}

/** The grant of a valid host token or login token. */
export interface TokenGrant extends Rights {
  /** The caller's name in the audit log. */
  readonly actor: string;
  /** Identifies the caller for rate limits and for limits on its log output. @default the actor */
  readonly sender?: string;
  /**
   * Programs can share a queue of pending writes, so one program may deliver a write that another
   * queued. This is the token that queued the write, which must allow it too.
   */
  readonly queuedBy?: Rights | undefined;
  /** Aborts when the token is revoked or has expired. */
  readonly ended: AbortSignal;
}

/**
 * A caller's rights. `owner` has every scope, `group` (the daemon's unix group) has all but
 * `owner` and `replace`, and `anyone` (an unauthenticated client) has only `open`.
 */
export type Grant = 'owner' | 'group' | 'anyone' | TokenGrant;

/** The caller's name in the audit log. */
export const actorOf = (grant: Grant): string => (typeof grant === 'string' ? grant : grant.actor);

export const loginOf = (grant: Grant): LoggedInUser | undefined =>
  typeof grant === 'string' ? undefined : grant.login;

/** Names a token or user in a message, given `Rights.token`. */
export const callerText = (token: string): string =>
  token.startsWith('login ') ? token.replace('login', 'user') : `the token ${token}`;

/** A kind of permission that admits a user to some operations in place of their scope. */
export type UserScope = 'any' | 'key' | 'path' | 'unseal' | 'audit';

export function hasUserScope({ may, owns }: LoggedInUser, needed: UserScope): boolean {
  if (needed === 'any') return true;
  if (needed === 'key') return may.some((one) => 'key' in one) || owns !== undefined;
  return may.some((one) => (needed === 'path' ? 'address' in one : one.scope === needed));
}

const hasKey = ({ may }: LoggedInUser, keyId: string): boolean =>
  may.some((one) => 'key' in one && one.key === keyId);

/** A host token may revoke with the keys with which it may sign. */
const revokeScope = ({ login }: Rights): 'sign' | 'revoke' =>
  login === undefined ? 'sign' : 'revoke';

/** `read:PATH` does not give the scope `read`, which has no target. */
const givenScope = (one: Permission): string | undefined =>
  'address' in one && one.scope === 'read' ? undefined : one.scope;

/** Whether a token has the scope for at least one key or address. */
export function allows(grant: TokenGrant, needed: Scope): boolean {
  const has = (scope: Scope): boolean => grant.may.some((one) => givenScope(one) === scope);
  if (needed === 'open' || needed === 'authenticated') return true;
  if (needed === 'revoke') return grant.login?.user.admin === true || has(revokeScope(grant));
  if ((needed === 'sign' || needed === 'decrypt') && grant.login?.owns !== undefined) return true;
  return has(needed) || (needed === 'read' && has('operate'));
}

/**
 * @param what names the request in the error, such as `POST /v1/leave`.
 * @param narrower the permission that would have admitted a user instead, for the hint.
 * @param address the request's unchecked address or pattern, for the hint.
 * @throws UNAUTHORISED if the grant lacks the scope; NO_TOKEN for an unauthenticated client.
 */
export function checkScope(
  needed: Scope,
  grant: Grant,
  what: string,
  narrower?: UserScope,
  address = '',
): void {
  if (needed === 'open' || grant === 'owner') return;
  if (grant === 'anyone') throw noToken(what);
  const isFromGroup = actorOf(grant) === 'group';
  if (needed === 'owner')
    throw onlyOwner(grant, what, "no API token or group has the owner's rights");
  if (needed === 'replace' && isFromGroup) {
    throw onlyOwner(grant, what, 'replacing a host moves its key shares to another host');
  }
  if (grant === 'group' || allows(grant, needed)) return;
  if (grant.login === undefined && needed === 'revoke')
    throw missingPermission(grant, what, 'sign', SOME_KEY);
  if (grant.login === undefined)
    throw missingPermission(grant, what, needed, needed === 'decrypt' ? SOME_KEY : undefined);
  if (needed === 'replace') {
    throw new BzzzError('UNAUTHORISED', `${what} is not available to users`, {
      why: 'it acts for one host, and a user could otherwise consent for all of them',
      hint: `run the command on the host, or with a host token that has the scope ${needed}`,
      details: { scope: needed },
    });
  }
  const permission = SUGGESTIONS[narrower ?? needed] ?? needed;
  const path = globOfPattern(address) === undefined ? SOME_PATH : address;
  throw userLacks(
    grant.login,
    what,
    permission.replace(SOME_PATH, () => path),
  );
}

const SUGGESTIONS: Partial<Record<Scope | UserScope, string>> = {
  sign: `sign:${SOME_KEY}`,
  revoke: `revoke:${SOME_KEY}`,
  decrypt: `decrypt:${SOME_KEY}`,
  write: `write:${SOME_PATH}`,
  path: `read:${SOME_PATH}`,
  unseal: `unseal:${SOME_PATH}`,
  audit: 'audit',
};

/** @param permission in the syntax of `--may`. */
export function userLacks({ user }: LoggedInUser, what: string, permission: string): BzzzError {
  const missing = scopeLabel(permission);
  return new BzzzError('UNAUTHORISED', `user ${user.name} has no permission for ${what}`, {
    why: `the request needs the permission ${missing}`,
    hint: `${maySignLists(user) ? 'run' : `ask ${user.admin ? 'another' : 'an'} administrator to run`} ${grantCommand(user.name, missing)}`,
    details: { scope: permission.replace(/:.*/s, '') },
  });
}

/** Returns the caller if it is a user without `read`, who sees only some keys and addresses. */
export const limitedReader = (grant: Grant): LoggedInUser | undefined =>
  typeof grant === 'string' || allows(grant, 'read') ? undefined : grant.login;

export interface NamedKey {
  readonly name: string;
  readonly keyId: string;
  readonly owner?: { readonly prefix: string } | undefined;
}

/** For callers that an operation has admitted. Only users can be limited to some keys. */
export function maySeeKey(grant: Grant, keyId: string): boolean {
  const login = limitedReader(grant);
  if (login === undefined || login.owns?.(keyId as KeyId)) return true;
  return hasKey(login, keyId);
}

/**
 * Whether a user would mistake a key for an owned one: its name has the user's prefix, but it was not
 * created under that prefix, and no administrator has granted it. A host may have planted it.
 */
export function isLookalike(grant: Grant, { name, keyId, owner }: NamedKey): boolean {
  const login = loginOf(grant);
  if (login?.owns === undefined || ownsPrefix(login.user, owner?.prefix)) return false;
  if (matchingPrefix(prefixesOf(login.user), name) === undefined) return false;
  return !hasKey(login, keyId);
}

/** Even `read` does not show a lookalike. Operators see it, so that they can retire it. */
export const isHiddenLookalike = (grant: Grant, key: NamedKey): boolean =>
  typeof grant !== 'string' && isLookalike(grant, key) && !allows(grant, 'operate');

/** @throws UNAUTHORISED unless the user has a prefix of this name. */
export function checkPrefix({ user }: LoggedInUser, name: string): void {
  const prefixes = prefixesOf(user);
  if (matchingPrefix(prefixes, name) !== undefined) return;
  throw new BzzzError('UNAUTHORISED', `user ${user.name} may not create key ${name}`, {
    why: 'the request needs the permission keys:PREFIX for this name',
    hint:
      prefixes.length > 0
        ? `choose a name that starts with ${prefixes.join(' or ')}`
        : `ask an administrator to run ${grantCommand(user.name, 'keys:PREFIX')}`,
    details: { scope: 'keys' },
  });
}

/** Listings match every file against each pattern, so it is parsed once. */
const patternOf = memoizeWeak(({ address }: PathPermission): Address | null =>
  address === null ? null : parse(address),
);

/** The addresses that a {@link limitedReader} may read. A null pattern means every address. */
export const readablePatterns = (grant: Grant): readonly (Address | null)[] | undefined =>
  limitedReader(grant)
    ?.may.filter((one) => 'address' in one)
    .map(patternOf);

/** For `read`, every permission for a path counts. */
const hasPath = (
  may: readonly Permission[],
  needed: PathScope,
  matches: (pattern: Address) => boolean,
): boolean =>
  may.some((one) => {
    if (!('address' in one) || (needed !== 'read' && one.scope !== needed)) return false;
    const pattern = patternOf(one);
    return pattern === null || matches(pattern);
  });

export const coversPath = (
  { may }: LoggedInUser,
  needed: 'read' | 'unseal',
  address: Address,
): boolean => hasPath(may, needed, (pattern) => matchesPattern(pattern, address));

/** @throws UNAUTHORISED unless one of the user's paths covers the address. */
export function checkPath(login: LoggedInUser, needed: 'read' | 'unseal', address: Address): void {
  if (coversPath(login, needed, address)) return;
  const what = `${needed === 'read' ? 'reading' : 'decrypting'} ${series(address)}`;
  throw userLacks(login, what, `${needed}:${series(address)}`);
}

/** The hint suggests a token that keeps the current permissions and adds the missing one. */
function missingPermission(grant: Rights, what: string, scope: Scope, target?: string): BzzzError {
  const current = grant.may.map(permissionText).map(scopeLabel);
  const missing = target === undefined ? scope : scopeLabel(`${scope}:${target}`);
  if (grant.login !== undefined) return userLacks(grant.login, what, missing);
  // `write:site` covers one file. Its owner meant `write:site/` if the target is below that path.
  const file = current.find((one) => scope === 'write' && missing.startsWith(`${one}/`));
  const wanted =
    file === undefined ? [...current, missing] : current.with(current.indexOf(file), `${file}/`);
  const all = shellQuote(wanted.join());
  const held = current.length === 0 ? 'none' : `only ${current.join(', ')}`;
  return new BzzzError('UNAUTHORISED', `the token ${grant.token} does not allow ${what}`, {
    why: `the request needs the scope ${missing}, but the token has ${held}`,
    hint: `run \`bzzz token create --name NAME --may ${all}\` on the host; to reuse the token's name, revoke it first`,
    details: { scope },
  });
}

/**
 * Requires the owner, for operations whose scope depends on the node's state.
 * @throws UNAUTHORISED for every other caller.
 */
export function checkOwner(grant: Grant, what: string, why: string): void {
  if (grant !== 'owner') throw onlyOwner(grant, what, why);
}

const noToken = (what: string): BzzzError =>
  new BzzzError('NO_TOKEN', `${what} requires an API token`, {
    why: 'the request has no `Authorization: Bearer ...` header',
    hint: SET_TOKEN,
  });

function onlyOwner(grant: Grant, what: string, why: string): BzzzError {
  const isGroup = grant === 'group';
  return new BzzzError('UNAUTHORISED', `${what} is restricted to the user that runs the daemon`, {
    why,
    hint: isGroup
      ? 'run the command as root with `sudo bzzz ...`'
      : 'run the command locally on the host',
    details: { scope: 'owner', ...(/^(?:token|login) /.test(actorOf(grant)) && { byToken: true }) },
  });
}

/** What an operation acts on: the key that signs or decrypts, or the address that is written. */
export type Target =
  /** `scope` is the permission that must cover the key. It defaults to `sign`. */
  | {
      readonly key: KeyId;
      readonly name: string;
      readonly scope?: 'sign' | 'decrypt' | 'revoke';
      readonly label?: string | undefined;
    }
  /** The address in canonical form, without a version. */
  | { readonly address: string };

/** @throws UNAUTHORISED if the caller's token does not cover the key or address. */
export function checkTarget(grant: Grant, target: Target): void {
  if (typeof grant === 'string') return;
  checkCovered(grant, target);
  if (grant.queuedBy !== undefined) checkCovered(grant.queuedBy, target);
}

/** Whether the caller may sign with a key. */
export const maySign = (grant: Grant, key: KeyId): boolean =>
  typeof grant === 'string' ? grant !== 'anyone' : isCovered(grant, { key, name: key });

/**
 * Returns the keys with which the caller may decrypt, among those that match a ciphertext.
 * @param label the ciphertext's label. Age files have none.
 * @throws UNAUTHORISED if the caller's token covers none of them.
 */
export function coveredKeys<Key extends { readonly keyId: KeyId; readonly name: string }>(
  grant: Grant,
  keys: readonly Key[],
  label?: string,
): readonly Key[] {
  if (typeof grant === 'string') return keys;
  const targetOf = ({ keyId, name }: Key): Target => ({
    key: keyId,
    name,
    scope: 'decrypt',
    label,
  });
  const covered = keys.filter((key) => isCovered(grant, targetOf(key)));
  const [first] = keys;
  if (covered.length === 0 && first !== undefined) checkCovered(grant, targetOf(first));
  return covered;
}

function checkCovered(grant: Rights, target: Target): void {
  if (isCovered(grant, target)) return;
  if ('address' in target) {
    throw missingPermission(grant, `writing to ${target.address}`, 'write', target.address);
  }
  const { key: keyId, name, scope = 'sign' } = target;
  if (scope === 'revoke')
    throw missingPermission(grant, `revoking with key ${name}`, revokeScope(grant), name);
  if (scope === 'sign') throw missingPermission(grant, `signing with key ${name}`, scope, name);
  const needed = grant.login && target.label ? `${name}/${target.label}` : name;
  throw missingPermission(grant, `using key ${name}`, scope, needed).withDetails({ keyId });
}

function isCovered(rights: Rights, target: Target): boolean {
  const { may, login } = rights;
  if ('address' in target)
    return hasPath(may, 'write', (pattern) => matchesPattern(pattern, parseSeries(target.address)));
  const { key: keyId, scope = 'sign', label } = target;
  if (scope === 'revoke' ? login?.user.admin : login?.owns?.(keyId)) return true;
  const use = { scope: scope === 'revoke' ? revokeScope(rights) : scope, keyId, label };
  return may.some((one) => 'key' in one && coversKey(one, use));
}

/** Formats a token's permission in the syntax of `--may`. */
export function permissionText(permission: Permission): string {
  const { scope } = permission;
  if ('address' in permission && permission.address !== null)
    return `${scope}:${permission.address}`;
  if ('key' in permission && permission.key !== null) return `${scope}:${permission.name}`;
  return scope === 'decrypt' ? 'decrypt:*' : scope;
}

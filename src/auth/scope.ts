/**
 * Authorization for the API. Each operation requires a scope, and each caller has a grant (its
 * rights). Node.js cannot get the peer credentials of a unix socket, so a local caller's grant
 * depends on the socket that it connected to. A network caller's grant comes from its bearer token.
 * Pure.
 *
 * | scope | allows |
 * | --- | --- |
 * | `open` | liveness and readiness probes, and requests that carry their own signature |
 * | `authenticated` | what every token and user may do |
 * | `read` | reading everything except settings and the audit log |
 * | `sign` | signing with one key, or with all keys |
 * | `revoke` | revoking a managed CA's certificates; a host token has it through `sign`, but a user does not |
 * | `decrypt` | encrypting to and decrypting with one key, or with all keys; no other scope includes it |
 * | `write` | writing records at some or all addresses |
 * | `approve` | approving and denying signatures and decryptions |
 * | `replace` | approving and denying host replacements; the daemon's group does not have it |
 * | `operate` | every reversible change; includes `read` |
 * | `owner` | revealing a share, transferring a key, irreversible changes; no token has it |
 *
 * A user's grant comes from the access list (user-rights.ts). It never has `approve`, `replace` or
 * `owner`, because a user is valid on all hosts and could consent for each of them.
 * @module
 */

import { grantCommand, SOME_KEY, SOME_PATH } from '../access/advice.ts';
import { maySignLists } from '../access/list-rules.ts';
import { type KeyScope, matchingPrefix, ownsPrefix, prefixesOf } from '../access/permissions.ts';
import type { User } from '../access/types.ts';
import type { KeyId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import { SET_TOKEN } from '../base/hints.ts';
import { shellQuote } from '../base/shell-quote.ts';
import { type Address, series } from '../ucxl/address.ts';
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
  | 'approve'
  | 'replace'
  | 'operate'
  | 'owner';

export type Permission =
  | { readonly scope: 'read' | 'approve' | 'replace' | 'operate' }
  /** A null key means every key. */
  | {
      readonly scope: 'sign' | 'decrypt';
      readonly key: KeyId | null;
      readonly name: string;
      /** Only a user's `decrypt` can be limited to the ciphertexts with one label. */
      readonly label?: string;
    }
  /** An address or pattern in canonical form. Null means every address. */
  | { readonly scope: 'write'; readonly address: string | null };

/** A logged-in user, and the permissions that host tokens cannot have. */
export interface LoggedInUser {
  readonly user: User;
  /** Each of these permissions includes reading its key. */
  readonly keys: readonly { readonly scope: KeyScope; readonly key: KeyId }[];
  /** Whether a key was created under one of the user's prefixes. Absent if the user has none. */
  readonly owns?: (key: KeyId) => boolean;
  /** Each of these includes reading its addresses. A null pattern means every address. */
  readonly paths: readonly {
    readonly scope: 'read' | 'write' | 'unseal';
    readonly pattern: Address | null;
  }[];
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

export function hasUserScope(
  { user, keys, owns, paths }: LoggedInUser,
  needed: UserScope,
): boolean {
  if (needed === 'any') return true;
  if (needed === 'key') return keys.length > 0 || owns !== undefined;
  if (needed === 'audit') return user.may.includes('audit');
  return paths.some(({ scope }) => needed === 'path' || scope === 'unseal');
}

/** @param key by default, any key. */
function mayRevoke({ may, login }: Rights, key?: KeyId): boolean {
  const matches = (other: KeyId | null): boolean => !key || other === null || other === key;
  if (login === undefined) return may.some((one) => one.scope === 'sign' && matches(one.key));
  return login.user.admin || login.keys.some((one) => one.scope === 'revoke' && matches(one.key));
}

/** Whether a token has the scope for at least one key or address. */
export const allows = (grant: TokenGrant, needed: Scope): boolean =>
  needed === 'open' ||
  needed === 'authenticated' ||
  (needed === 'revoke' && mayRevoke(grant)) ||
  ((needed === 'sign' || needed === 'decrypt') && grant.login?.owns !== undefined) ||
  grant.may.some(({ scope }) => scope === needed || (scope === 'operate' && needed === 'read'));

/**
 * @param what names the request in the error, such as `POST /v1/leave`.
 * @param narrower the permission that would have admitted a user instead, for the hint.
 * @throws UNAUTHORISED if the grant lacks the scope; NO_TOKEN for an unauthenticated client.
 */
export function checkScope(needed: Scope, grant: Grant, what: string, narrower?: UserScope): void {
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
  if (needed === 'approve' || needed === 'replace') {
    throw new BzzzError('UNAUTHORISED', `${what} is not available to users`, {
      why: 'it acts for one host, and a user could otherwise consent for all of them',
      hint: `run the command on the host, or with a host token that has the scope ${needed}`,
      details: { scope: needed },
    });
  }
  throw userLacks(grant.login, what, SUGGESTIONS[narrower ?? needed] ?? needed);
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
  return login.keys.some(({ key }) => key === keyId);
}

/**
 * Whether a user would mistake a key for an owned one: its name has the user's prefix, but it was not
 * created under that prefix, and no administrator has granted it. A host may have planted it.
 */
export function isLookalike(grant: Grant, { name, keyId, owner }: NamedKey): boolean {
  const login = loginOf(grant);
  if (login?.owns === undefined || ownsPrefix(login.user, owner?.prefix)) return false;
  if (matchingPrefix(prefixesOf(login.user), name) === undefined) return false;
  return !login.keys.some(({ key }) => key === keyId);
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

export const coversPath = (
  { paths }: LoggedInUser,
  needed: 'read' | 'unseal',
  address: Address,
): boolean =>
  paths.some(
    ({ scope, pattern }) =>
      (needed === 'read' || scope === needed) &&
      (pattern === null || matchesPattern(pattern, address)),
  );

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
  return new BzzzError('UNAUTHORISED', `the token ${grant.token} does not allow ${what}`, {
    why: `the request needs the scope ${missing}, but the token has only ${current.join(', ')}`,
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
  if (scope === 'revoke') {
    if (mayRevoke(grant, keyId)) return;
    throw missingPermission(grant, `revoking with key ${name}`, grant.login ? scope : 'sign', name);
  }
  if (scope === 'sign') throw missingPermission(grant, `signing with key ${name}`, scope, name);
  const needed = grant.login && target.label ? `${name}/${target.label}` : name;
  throw missingPermission(grant, `using key ${name}`, scope, needed).withDetails({ keyId });
}

const isCovered = ({ may, login }: Rights, target: Target): boolean =>
  may.some((one) => covers(one, target)) ||
  ('key' in target && target.scope !== 'revoke' && login?.owns?.(target.key) === true);

function covers(permission: Permission, target: Target): boolean {
  if ('key' in permission && 'key' in target) {
    if ('label' in permission && permission.label !== target.label) return false;
    const isSameScope = permission.scope === (target.scope ?? 'sign');
    return isSameScope && (permission.key === null || permission.key === target.key);
  }
  if (permission.scope !== 'write' || !('address' in target)) return false;
  const { address } = permission;
  return address === null || matchesPattern(parse(address), parseSeries(target.address));
}

/** Formats a permission in the syntax of `--may`. */
export function permissionText(permission: Permission): string {
  if (permission.scope === 'sign') {
    return permission.key === null ? 'sign' : `sign:${permission.name}`;
  }
  if (permission.scope === 'decrypt') return `decrypt:${permission.name}`;
  if (permission.scope === 'write') {
    return permission.address === null ? 'write' : `write:${permission.address}`;
  }
  return permission.scope;
}

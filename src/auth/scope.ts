/**
 * Authorization for the API. Each operation requires a scope, and each caller has a grant (its
 * rights). Node.js cannot get the peer credentials of a unix socket, so a local caller's grant
 * depends on the socket that it connected to. A network caller's grant comes from its bearer token.
 * Pure.
 *
 * | scope | allows |
 * | --- | --- |
 * | `open` | liveness and readiness probes |
 * | `read` | reading everything except settings and the audit log |
 * | `sign` | signing with one key, or with all keys |
 * | `decrypt` | encrypting to and decrypting with one key, or with all keys; no other scope includes it |
 * | `write` | writing records at some or all addresses |
 * | `approve` | approving and denying signatures and decryptions |
 * | `replace` | approving and denying host replacements; the daemon's group does not have it |
 * | `operate` | every reversible change; includes `read` |
 * | `owner` | revealing a share, transferring a key, irreversible changes; no token has it |
 * @module
 */

import type { KeyId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import { shellQuote } from '../base/shell-quote.ts';
import { parse, parseSeries } from '../ucxl/parse.ts';
import { matchesPattern } from '../ucxl/pattern.ts';
import { scopeLabel } from './scope-label.ts';

export type Scope =
  | 'open'
  | 'read'
  | 'sign'
  | 'decrypt'
  | 'write'
  | 'approve'
  | 'replace'
  | 'operate'
  | 'owner';

/**
 * The key ID that is stored for `decrypt:*`. Release 0.3 cannot read a null key in this scope. It reads
 * this ID, and finds no key with it.
 */
export const EVERY_KEY = '0'.repeat(64) as KeyId;

export type Permission =
  | { readonly scope: 'read' | 'approve' | 'replace' | 'operate' }
  /** A null key means every key. */
  | { readonly scope: 'sign'; readonly key: KeyId | null; readonly name: string }
  | { readonly scope: 'decrypt'; readonly key: KeyId; readonly name: string }
  /** An address or pattern in canonical form. Null means every address. */
  | { readonly scope: 'write'; readonly address: string | null };

/** The rights of a valid token. `token` is its name. */
export interface TokenGrant {
  readonly token: string;
  /** The caller's name in the audit log. */
  readonly actor: string;
  /** Identifies the caller for rate limits and for limits on its log output. @default the actor */
  readonly sender?: string;
  readonly may: readonly Permission[];
  /**
   * Programs can share a queue of pending writes, so one program may deliver a write that another
   * queued. This is the token that queued the write, which must allow it too.
   */
  readonly queuedBy?: Pick<TokenGrant, 'token' | 'may'> | undefined;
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

/** Whether a token has the scope for at least one key or address. */
export const allows = ({ may }: TokenGrant, needed: Scope): boolean =>
  needed === 'open' ||
  may.some(({ scope }) => scope === needed || (scope === 'operate' && needed === 'read'));

/**
 * @param what names the request in the error, such as `POST /v1/leave`.
 * @throws UNAUTHORISED if the grant lacks the scope; NO_TOKEN for an unauthenticated client.
 */
export function checkScope(needed: Scope, grant: Grant, what: string): void {
  if (needed === 'open' || grant === 'owner') return;
  if (grant === 'anyone') throw noToken(what);
  const isFromGroup = actorOf(grant) === 'group';
  if (needed === 'owner')
    throw onlyOwner(grant, what, "no API token or group has the owner's rights");
  if (needed === 'replace' && isFromGroup) {
    throw onlyOwner(grant, what, 'replacing a host moves its key shares to another host');
  }
  if (grant === 'group' || allows(grant, needed)) return;
  throw missingPermission(grant, what, needed, needed === 'decrypt' ? 'KEY' : undefined);
}

/** The hint suggests a token that keeps the current permissions and adds the missing one. */
function missingPermission(
  grant: Pick<TokenGrant, 'token' | 'may'>,
  what: string,
  scope: Scope,
  target?: string,
): BzzzError {
  const current = grant.may.map(permissionText).map(scopeLabel);
  const missing = target === undefined ? scope : scopeLabel(`${scope}:${target}`);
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
  });

function onlyOwner(grant: Grant, what: string, why: string): BzzzError {
  const isGroup = grant === 'group';
  return new BzzzError('UNAUTHORISED', `${what} is restricted to the user that runs the daemon`, {
    why,
    hint: isGroup
      ? 'run the command as root with `sudo bzzz ...`'
      : 'run the command locally on the host',
    details: { scope: 'owner', ...(actorOf(grant).startsWith('token ') && { byToken: true }) },
  });
}

/** What an operation acts on: the key that signs or decrypts, or the address that is written. */
export type Target =
  /** `scope` is the permission that must cover the key. It defaults to `sign`. */
  | { readonly key: KeyId; readonly name: string; readonly scope?: 'sign' | 'decrypt' }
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
  typeof grant === 'string'
    ? grant !== 'anyone'
    : grant.may.some((one) => covers(one, { key, name: key }));

/**
 * Returns the keys with which the caller may decrypt, among those that match a ciphertext.
 * @throws UNAUTHORISED if the caller's token covers none of them.
 */
export function coveredKeys<Key extends { readonly keyId: KeyId; readonly name: string }>(
  grant: Grant,
  keys: readonly Key[],
): readonly Key[] {
  if (typeof grant === 'string') return keys;
  const targetOf = ({ keyId, name }: Key): Target => ({ key: keyId, name, scope: 'decrypt' });
  const covered = keys.filter((key) => grant.may.some((one) => covers(one, targetOf(key))));
  const [first] = keys;
  if (covered.length === 0 && first !== undefined) checkCovered(grant, targetOf(first));
  return covered;
}

function checkCovered(grant: Pick<TokenGrant, 'token' | 'may'>, target: Target): void {
  if (grant.may.some((one) => covers(one, target))) return;
  if ('address' in target) {
    throw missingPermission(grant, `writing to ${target.address}`, 'write', target.address);
  }
  const { key: keyId, name, scope = 'sign' } = target;
  if (scope === 'sign') throw missingPermission(grant, `signing with key ${name}`, scope, name);
  throw missingPermission(grant, `using key ${name}`, scope, name).withDetails({ keyId });
}

function covers(permission: Permission, target: Target): boolean {
  if ('key' in permission && 'key' in target) {
    const isSameScope = permission.scope === (target.scope ?? 'sign');
    const everyKey = permission.scope === 'decrypt' ? EVERY_KEY : null;
    return isSameScope && (permission.key === everyKey || permission.key === target.key);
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

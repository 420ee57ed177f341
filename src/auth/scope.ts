/**
 * What a client of the control API may do. Node cannot tell which user is behind a unix socket, so
 * there the socket decides; over HTTP the client's token does. Pure.
 *
 * | scope | covers |
 * | --- | --- |
 * | `open` | whether this node runs and is ready |
 * | `read` | everything that can be seen, but for settings and the audit log |
 * | `sign` | signatures with one key, or with all |
 * | `write` | new versions at addresses |
 * | `approve` | the operator's yes or no to signatures |
 * | `operate` | all that can be undone, with `read` |
 * | `owner` | what reveals a share, hands a key on or cannot be undone; no token has it |
 * @module
 */
import type { KeyId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import { parse, parseSeries } from '../ucxl/parse.ts';
import { matchesPattern } from '../ucxl/pattern.ts';

export type Scope = 'open' | 'read' | 'sign' | 'write' | 'approve' | 'operate' | 'owner';

/** One thing that a token allows. */
export type Permission =
  | { readonly scope: 'read' | 'approve' | 'operate' }
  /** Null stands for every key. */
  | { readonly scope: 'sign'; readonly key: KeyId | null; readonly name: string }
  /** An address or pattern in canonical form; null stands for every address. */
  | { readonly scope: 'write'; readonly address: string | null };

/** What the holder of a token may do. */
export interface TokenGrant {
  readonly token: string;
  /** For the audit log. */
  readonly actor: string;
  /** Whose rate limits and allowances apply. @default the actor */
  readonly sender?: string;
  readonly may: readonly Permission[];
  /** For a write from a shared outbox: the token that queued it, which must allow it too. */
  readonly queuedBy?: Pick<TokenGrant, 'token' | 'may'> | undefined;
  /** Aborts when the token is revoked or has expired. */
  readonly ended: AbortSignal;
}

/**
 * `owner` may do everything, `group` everything but what only the owner may, `anyone` what is open.
 */
export type Grant = 'owner' | 'group' | 'anyone' | TokenGrant;

/** Who acts, for the audit log. */
export const actorOf = (granted: Grant): string =>
  typeof granted === 'string' ? granted : granted.actor;

/** Whether a token allows something of that scope at all. */
export const allows = ({ may }: TokenGrant, needed: Scope): boolean =>
  needed === 'open' ||
  may.some(({ scope }) => scope === needed || (scope === 'operate' && needed === 'read'));

/**
 * @param what the refused request, such as `POST /v1/leave`.
 * @throws UNAUTHORISED if a client to which `granted` is granted asks for more; NO_TOKEN without a
 * token.
 */
export function checkScope(needed: Scope, granted: Grant, what: string): void {
  if (needed === 'open' || granted === 'owner') return;
  if (granted === 'anyone') throw noToken(what);
  if (needed === 'owner') throw onlyOwner(granted, what);
  if (granted === 'group' || allows(granted, needed)) return;
  throw new BzzzError('UNAUTHORISED', `the token ${granted.token} does not allow ${what}`, {
    why: `it may ${granted.may.map(permissionText).join(', ')}`,
    hint: `on the host: \`bzzz token create --may ${needed}\``,
    details: { scope: needed },
  });
}

/**
 * For routes on which the state of the node decides whether a request needs the owner.
 * @throws UNAUTHORISED for every other client.
 */
export function checkOwner(granted: Grant, what: string, why: string): void {
  if (granted !== 'owner') throw onlyOwner(granted, what, why);
}

const noToken = (what: string): BzzzError =>
  new BzzzError('NO_TOKEN', `${what} needs a token`, {
    why: 'the request has no header `Authorization: Bearer ...`',
  });

function onlyOwner(granted: Grant, what: string, why?: string): BzzzError {
  const isGroup = granted === 'group';
  return new BzzzError('UNAUTHORISED', `${what} is only for the owner of this node`, {
    why: why ?? 'it reveals a share, hands a key on or cannot be undone',
    hint: isGroup ? 'use the command as root: `sudo bzzz ...`' : 'type the command on the host',
    details: { scope: 'owner' },
  });
}

/** What a request for a signature or a write is about. */
export type Target =
  | { readonly key: KeyId; readonly name: string }
  /** Series in canonical form. */
  | { readonly address: string };

/** @throws UNAUTHORISED for another key or address than the token names. */
export function checkTarget(granted: Grant, target: Target): void {
  if (typeof granted === 'string') return;
  checkCovered(granted, target);
  if (granted.queuedBy !== undefined) checkCovered(granted.queuedBy, target);
}

function checkCovered(granted: Pick<TokenGrant, 'token' | 'may'>, target: Target): void {
  if (granted.may.some((one) => covers(one, target))) return;
  const what = 'key' in target ? `sign with ${target.name}` : `write at ${target.address}`;
  throw new BzzzError('UNAUTHORISED', `the token ${granted.token} may not ${what}`, {
    why: `it may ${granted.may.map(permissionText).join(', ')}`,
    hint: 'on the host: `bzzz token create --may ...`',
    details: { scope: 'key' in target ? 'sign' : 'write' },
  });
}

function covers(permission: Permission, target: Target): boolean {
  if (permission.scope === 'sign' && 'key' in target) {
    return permission.key === null || permission.key === target.key;
  }
  if (permission.scope !== 'write' || !('address' in target)) return false;
  const { address } = permission;
  return address === null || matchesPattern(parse(address), parseSeries(target.address));
}

/** As in `--may`. */
export function permissionText(permission: Permission): string {
  if (permission.scope === 'sign') {
    return permission.key === null ? 'sign' : `sign:${permission.name}`;
  }
  if (permission.scope === 'write') {
    return permission.address === null ? 'write' : `write:${permission.address}`;
  }
  return permission.scope;
}

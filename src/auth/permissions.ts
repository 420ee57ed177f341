/**
 * Resolves the key names and paths in permissions, for users and for host tokens.
 * @module
 */

import { parsePermission, permissionSyntax, type TypedPermission } from '../access/permissions.ts';
import type { KeyId } from '../base/brands.ts';
import { BzzzError } from '../base/errors.ts';
import { type Address, series } from '../ucxl/address.ts';
import { hasLiteralStar, isPlainPath, patternOfGlob } from '../ucxl/file-paths.ts';
import { parseSearchPattern } from '../ucxl/versions/queries/search.ts';
import type { Permission } from './scope.ts';

export interface PermissionDeps {
  /** Returns undefined, or throws, for a key that is not known. */
  readonly resolveKey: (name: string) => KeyId | undefined;
  /** Replaces the agent `self` with this host's own name. */
  readonly expand: (pattern: Address) => Address;
}

/** A plain path is stored as an address pattern. */
function addressPattern(text: string, scope: string): string {
  if (!isPlainPath(text)) return text;
  if (!hasLiteralStar(text)) return patternOfGlob(text);
  throw new BzzzError('BAD_USAGE', `invalid scope "${scope}:${text}"`, {
    why: '"*" and "**" are wildcards only as whole names',
    hint: `specify a file, or a directory such as ${scope}:handbook/`,
  });
}

/**
 * Parses the path of a `read`, `write` or `unseal` permission.
 * @throws BAD_USAGE, INVALID_ADDRESS.
 */
export const permissionPattern = (path: string, scope: string): Address =>
  parseSearchPattern(addressPattern(path, scope));

/**
 * Returns undefined for an unknown key, and for `keys:PREFIX`, whose keys may not exist yet.
 * @throws BAD_USAGE or INVALID_ADDRESS for a path, and the errors of `deps`.
 */
export function resolvePermission(
  typed: TypedPermission,
  { resolveKey, expand }: PermissionDeps,
): Permission | undefined {
  if ('key' in typed) {
    const key = resolveKey(typed.key);
    return key && { ...typed, key, name: typed.key };
  }
  if ('path' in typed) {
    const { scope, path } = typed;
    return { scope, address: series(expand(permissionPattern(path, scope))) };
  }
  const { scope } = typed;
  if (scope === 'sign' || scope === 'decrypt') return { scope, key: null, name: '' };
  if (scope === 'write') return { scope, address: null };
  return scope === 'keys' || scope === 'approve' || scope === 'revoke' || scope === 'unseal'
    ? undefined
    : { scope };
}

function whyInvalid(text: string): string {
  if (text === 'owner') return 'owner operations can only be run locally on the host';
  if (text === 'approve') return 'only users approve requests, with the permission approve:KEY';
  if (parsePermission(text, 'user')) return 'only a user can have this permission';
  return `the scope must be ${permissionSyntax('token')}`;
}

/** Parses the scopes of a new host token. @throws BAD_USAGE, and as {@link resolvePermission}. */
export const parsePermissions = (
  texts: readonly string[],
  deps: PermissionDeps,
): readonly Permission[] =>
  texts.map((text) => {
    const typed = parsePermission(text.trim(), 'token');
    const permission = typed && resolvePermission(typed, deps);
    if (permission !== undefined) return permission;
    throw new BzzzError('BAD_USAGE', `invalid scope "${text.trim()}"`, {
      why: whyInvalid(text.trim()),
      hint: 'specify valid scopes, for example --may read,sign:release',
    });
  });

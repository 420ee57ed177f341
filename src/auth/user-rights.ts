/**
 * Translates a user's entry in the access list into the rights that the API checks. Pure.
 * @module
 */
import { keyIdIn, ownsPrefix, permissionsOf, prefixesOf } from '../access/permissions.ts';
import { type AccessList, loginCaller, type User } from '../access/types.ts';
import type { KeyId } from '../base/brands.ts';
import type { Address } from '../ucxl/address.ts';
import { series } from '../ucxl/address.ts';
import { permissionPattern } from './permissions.ts';
import type { LoggedInUser, Permission, Rights } from './scope.ts';

export interface UserRights extends Rights {
  readonly login: LoggedInUser;
}

/** Replaces the agent `self` with this host's own name. */
export type ExpandSelf = (pattern: Address) => Address;

/** Returns the prefix under which a key was created, if it is an owned key. */
export type PrefixOf = (key: KeyId) => string | undefined;

function patternOf(path: string, expand: ExpandSelf): Address | undefined {
  try {
    return expand(permissionPattern(path));
  } catch {
    // Lists do not validate paths. An invalid one matches nothing, and the others still apply.
    return undefined;
  }
}

export function rightsOf(
  list: AccessList,
  user: User,
  expand: ExpandSelf,
  prefixOf?: PrefixOf,
): UserRights {
  const may: Permission[] = user.admin ? [{ scope: 'operate' }] : [];
  const keys: LoggedInUser['keys'][number][] = [];
  const paths: LoggedInUser['paths'][number][] = [];
  // The API admits a limited permission to sign. The key's holders enforce its rule.
  const limited = user.allow.map(([key]) => ({ scope: 'sign', key }) as const);
  for (const permission of [...permissionsOf(user), ...limited]) {
    if ('key' in permission) {
      const { scope, key: name, ...label } = permission;
      const key = keyIdIn(list, name);
      if (key === undefined) continue;
      keys.push({ scope, key });
      if (scope === 'sign' || scope === 'decrypt') may.push({ scope, key, name, ...label });
    } else if ('path' in permission) {
      const { scope } = permission;
      const pattern = patternOf(permission.path, expand);
      if (pattern === undefined) continue;
      paths.push({ scope, pattern });
      if (scope === 'write') may.push({ scope, address: series(pattern) });
    } else if (permission.scope === 'write') {
      paths.push({ scope: 'write', pattern: null });
      may.push({ scope: 'write', address: null });
    } else if (permission.scope === 'read' || permission.scope === 'operate')
      may.push({ scope: permission.scope });
  }
  const owns = (key: KeyId): boolean => ownsPrefix(user, prefixOf?.(key));
  const login = { user, keys, paths, ...(prefixesOf(user).length > 0 && { owns }) };
  return { token: loginCaller(user.name), may, login };
}

/** Whether a change withdraws any permission. That includes giving a key's name to another key. */
export function isNarrowed(before: UserRights, after: UserRights): boolean {
  const entries = ({ may, login: { user, keys } }: UserRights): Set<string> =>
    new Set(
      [...may, ...keys, ...user.may, ...user.allow, ...(user.admin ? ['admin'] : [])].map((one) =>
        JSON.stringify(one),
      ),
    );
  if (before === after) return false;
  const kept = entries(after);
  return [...entries(before)].some((one) => !kept.has(one));
}

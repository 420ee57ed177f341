/**
 * Translates a user's entry in the access list into the rights that the API checks. Pure.
 * @module
 */
import { keyIdIn, ownsPrefix, permissionsOf, prefixesOf } from '../access/permissions.ts';
import { type AccessList, loginCaller, type User } from '../access/types.ts';
import type { KeyId } from '../base/brands.ts';
import { type PermissionDeps, resolvePermission } from './permissions.ts';
import type { LoggedInUser, Rights } from './scope.ts';

export interface UserRights extends Rights {
  readonly login: LoggedInUser;
}

export type ExpandSelf = PermissionDeps['expand'];

/** Returns the prefix under which a key was created, if it is an owned key. */
export type PrefixOf = (key: KeyId) => string | undefined;

export function rightsOf(
  list: AccessList,
  user: User,
  expand: ExpandSelf,
  prefixOf?: PrefixOf,
): UserRights {
  const deps = { resolveKey: (name: string) => keyIdIn(list, name), expand };
  // The API admits a limited permission to sign. The key's holders enforce its rule.
  const limited = user.allow.map(([key]) => ({ scope: 'sign', key }) as const);
  const implied = user.admin ? [{ scope: 'operate' } as const] : [];
  const may = [...implied, ...permissionsOf(user), ...limited].flatMap((typed) => {
    try {
      return resolvePermission(typed, deps) ?? [];
    } catch {
      // Lists do not validate paths. An invalid one matches nothing, and the others still apply.
      return [];
    }
  });
  const owns = (key: KeyId): boolean => ownsPrefix(user, prefixOf?.(key));
  const login = { user, may, ...(prefixesOf(user).length > 0 && { owns }) };
  return { token: loginCaller(user.name), may, login };
}

/** Whether a change withdraws any permission. That includes giving a key's name to another key. */
export function isNarrowed(before: UserRights, after: UserRights): boolean {
  const entries = ({ may, login: { user } }: UserRights): Set<string> =>
    new Set(
      [...may, ...user.may, ...user.allow, ...(user.admin ? ['admin'] : [])].map((one) =>
        JSON.stringify(one),
      ),
    );
  if (before === after) return false;
  const kept = entries(after);
  return [...entries(before)].some((one) => !kept.has(one));
}

/**
 * Parses users' permissions, and looks up what a user may do with a key.
 * @module
 */
import type { KeyId } from '../base/brands.ts';
import type { AccessList, User } from './types.ts';

export type KeyScope = 'sign' | 'decrypt' | 'approve' | 'revoke';

export type UserPermission =
  | { readonly scope: 'operate' | 'audit' }
  /** Creating keys whose names start with `prefix`, and using the keys that were so created. */
  | { readonly scope: 'keys'; readonly prefix: string }
  /** `path` is a file, a directory or an address pattern, as typed. Absent means everything. */
  | { readonly scope: 'read' | 'write' | 'unseal'; readonly path?: string }
  /** `key` is a name in the list's table of keys. Only `decrypt` can have a label. */
  | { readonly scope: KeyScope; readonly key: string; readonly label?: string };

export const PERMISSION_SYNTAX =
  'read, read:PATH, write, write:PATH, unseal:PATH, sign:KEY, decrypt:KEY, decrypt:KEY/LABEL, approve:KEY, revoke:KEY, keys:PREFIX, audit or operate';

const KEY_PERMISSION =
  /^(sign|decrypt|approve|revoke):([a-z0-9][a-z0-9_.-]{0,63})(?:\/([\w./-]+))?$/;
const PREFIX_PERMISSION = /^keys:([a-z0-9][a-z0-9_.-]{0,61})$/;
const PATH_PERMISSION = /^(read|write|unseal):(\P{Cc}+)$/u;

/**
 * Returns undefined for anything else. That includes the host scopes `owner`, `replace` and
 * `approve`, with which one person could consent for every holder of a key.
 */
export function parseUserPermission(text: string): UserPermission | undefined {
  if (text === 'operate' || text === 'audit') return { scope: text };
  if (text === 'read' || text === 'write') return { scope: text };
  const [, prefix] = PREFIX_PERMISSION.exec(text) ?? [];
  if (prefix !== undefined) return { scope: 'keys', prefix };
  const [, pathScope, path] = PATH_PERMISSION.exec(text) ?? [];
  if (path !== undefined) return { scope: pathScope as 'read' | 'write' | 'unseal', path };
  const [, scope, key, label] = KEY_PERMISSION.exec(text) ?? [];
  if (key === undefined) return undefined;
  if (label === undefined) return { scope: scope as KeyScope, key };
  return scope === 'decrypt' ? { scope, key, label } : undefined;
}

/** Returns the permissions in `may`, without those that administrators have implicitly. */
export const permissionsOf = ({ may }: Pick<User, 'may'>): readonly UserPermission[] =>
  may.flatMap((text) => parseUserPermission(text) ?? []);

/** Returns the key names in a user's permissions, limited or not. */
export const keyNamesOf = (user: User): readonly string[] => [
  ...permissionsOf(user).flatMap((one) => ('key' in one ? one.key : [])),
  ...user.allow.map(([key]) => key),
];

export const prefixesOf = (user: Pick<User, 'may'>): readonly string[] =>
  permissionsOf(user).flatMap((one) => (one.scope === 'keys' ? one.prefix : []));

export const prefixesIn = ({ users }: Pick<AccessList, 'users'>): readonly string[] =>
  users.flatMap(prefixesOf);

/** The prefixes of a list do not overlap, so at most one matches. */
export const matchingPrefix = (prefixes: readonly string[], name: string): string | undefined =>
  prefixes.find((prefix) => name.startsWith(prefix));

/** Whether a user has the prefix under which a key was created. Ordinary keys have none. */
export const ownsPrefix = ({ may }: User, prefix: string | undefined): boolean =>
  prefix !== undefined && may.includes(`keys:${prefix}`);

export const keyIdIn = ({ keys }: AccessList, name: string): KeyId | undefined =>
  keys.find(([other]) => other === name)?.[1];

export const findUser = ({ users }: AccessList, name: string): User | undefined =>
  users.find((user) => user.name === name);

export const isExpired = ({ expires }: User, wallMs: number): boolean =>
  expires !== undefined && expires <= wallMs;

export interface KeyUse {
  readonly scope: KeyScope;
  readonly keyId: KeyId;
  /** The ciphertext's label. Age files have none, so a permission with a label excludes them. */
  readonly label?: string | null;
}

/** For `sign`, this is the unlimited permission. See {@link signingRulesOf} for the limited one. */
export const mayUseKey = (list: AccessList, user: User, { scope, keyId, label }: KeyUse): boolean =>
  (scope === 'revoke' && user.admin) ||
  permissionsOf(user).some(
    (one) =>
      one.scope === scope &&
      keyIdIn(list, one.key) === keyId &&
      (one.label === undefined || one.label === label),
  );

/** Whether a user has `decrypt:KEY/LABEL`, which also limits the key's owner. */
export const isLimitedToLabels = (list: AccessList, user: User, keyId: KeyId): boolean =>
  permissionsOf(user).some((one) => 'label' in one && keyIdIn(list, one.key) === keyId);

/** Returns the rules within which a user may sign with a key, in the syntax of `--allow`. */
export const signingRulesOf = (list: AccessList, user: User, keyId: KeyId): readonly string[] =>
  user.allow.flatMap(([key, rule]) => (keyIdIn(list, key) === keyId ? rule : []));

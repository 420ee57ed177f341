/**
 * The grammar of permissions, for users and for host tokens, whose permissions are called scopes.
 * Also looks up what a user may do with a key.
 * @module
 */
import type { KeyId } from '../base/brands.ts';
import type { AccessList, User } from './types.ts';

type KeyScope = 'sign' | 'decrypt' | 'approve' | 'revoke';

export type PathScope = 'read' | 'write' | 'unseal';

/** A permission as it was typed. Without a key or a path, it applies to all of them. */
export type TypedPermission =
  | { readonly scope: 'operate' | 'audit' | 'replace' }
  /** Creating keys whose names start with `prefix`, and using the keys that were so created. */
  | { readonly scope: 'keys'; readonly prefix: string }
  /** `path` is a file, a directory or an address pattern. */
  | { readonly scope: PathScope; readonly path?: string }
  /** A user's `key` is a name in the list's table of keys. Only `decrypt` can have a label. */
  | { readonly scope: KeyScope; readonly key?: string; readonly label?: string };

export type Grantee = 'user' | 'token';

/**
 * The forms of a permission, and who can have each. All hosts must agree on those of users, because
 * a list with any other is invalid. A user is valid on every host, and so must not get
 * `replace`, with which one person could consent for every holder of a key.
 */
const FORMS: ReadonlyMap<string, Grantee | 'both'> = new Map([
  ['read', 'both'],
  ['read:PATH', 'user'],
  ['write', 'both'],
  ['write:PATH', 'both'],
  ['unseal:PATH', 'user'],
  ['sign', 'token'],
  ['sign:KEY', 'both'],
  ['decrypt:*', 'token'],
  ['decrypt:KEY', 'both'],
  ['decrypt:KEY/LABEL', 'user'],
  ['approve:KEY', 'user'],
  ['revoke:KEY', 'user'],
  ['keys:PREFIX', 'user'],
  ['audit', 'user'],
  ['replace', 'token'],
  ['operate', 'both'],
]);

const isFormFor = (form: string, grantee: Grantee): boolean =>
  FORMS.get(form) === 'both' || FORMS.get(form) === grantee;

/** Lists the forms, for help texts and hints. */
export const permissionSyntax = (grantee: Grantee): string =>
  [...FORMS.keys()]
    .filter((form) => isFormFor(form, grantee))
    .join(', ')
    .replace(/, (?=\S+$)/, ' or ');

/** What can follow the colon. The groups are the fields of a {@link TypedPermission}. */
const ARGUMENTS = Object.entries({
  '*': /^\*$/,
  PATH: /^(?<path>\P{Cc}+)$/u,
  KEY: /^(?<key>[a-z0-9][a-z0-9_.-]{0,63})$/,
  'KEY/LABEL': /^(?<key>[a-z0-9][a-z0-9_.-]{0,63})\/(?<label>[\w./-]+)$/,
  PREFIX: /^(?<prefix>[a-z0-9][a-z0-9_.-]{0,61})$/,
});

/** Returns undefined unless the text is a permission that the grantee can have. */
export function parsePermission(text: string, grantee: Grantee): TypedPermission | undefined {
  const [, scope, argument] = /^([a-z]+)(?::(.*))?$/s.exec(text) ?? [];
  if (scope === undefined) return undefined;
  if (argument === undefined)
    return isFormFor(scope, grantee) ? ({ scope } as TypedPermission) : undefined;
  for (const [name, pattern] of ARGUMENTS) {
    const match = isFormFor(`${scope}:${name}`, grantee) && pattern.exec(argument);
    if (match) return { scope, ...match.groups } as TypedPermission;
  }
  return undefined;
}

/** Returns the permissions in `may`, without those that administrators have implicitly. */
export const permissionsOf = ({ may }: Pick<User, 'may'>): readonly TypedPermission[] =>
  may.flatMap((text) => parsePermission(text, 'user') ?? []);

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
  readonly label?: string | null | undefined;
}

/** A permission for a key whose name has been resolved. */
export interface KeyPermission {
  readonly scope: KeyScope;
  /** Null means every key. */
  readonly key: KeyId | null;
  readonly label?: string;
}

/** The one rule for the API, which admits a request, and for the holders of a guarded key. */
export const coversKey = ({ scope, key, label }: KeyPermission, use: KeyUse): boolean =>
  scope === use.scope &&
  (key === null || key === use.keyId) &&
  (label === undefined || label === use.label);

/** For `sign`, this is the unlimited permission. See {@link signingRulesOf} for the limited one. */
export const mayUseKey = (list: AccessList, user: User, use: KeyUse): boolean =>
  (use.scope === 'revoke' && user.admin) ||
  permissionsOf(user).some((one) => {
    if (!('key' in one)) return false;
    const key = keyIdIn(list, one.key);
    return key !== undefined && coversKey({ ...one, key }, use);
  });

/** Whether a user has `decrypt:KEY/LABEL`, which also limits the key's owner. */
export const isLimitedToLabels = (list: AccessList, user: User, keyId: KeyId): boolean =>
  permissionsOf(user).some(
    (one) => 'label' in one && 'key' in one && keyIdIn(list, one.key) === keyId,
  );

/** Returns the rules within which a user may sign with a key, in the syntax of `--allow`. */
export const signingRulesOf = (list: AccessList, user: User, keyId: KeyId): readonly string[] =>
  user.allow.flatMap(([key, rule]) => (keyIdIn(list, key) === keyId ? rule : []));

/**
 * Decides what the web UI offers to its caller. The daemon still checks every request. Pure.
 * @module
 */
import { permissionsOf } from '../access/permissions.ts';
import { mayHaveScope } from '../base/previous-release.ts';
import type { Routes } from '../client/types.ts';
import { pathOfAddress } from '../ucxl/file-paths.ts';

type Overview = Routes['GET /v1/overview']['result'];
type User = NonNullable<Routes['GET /v1/whoami']['result']['user']>;

/**
 * - `read`: everything that the scope `read` covers, such as all keys, warnings and sessions.
 * - `keys`: at least some keys, with their certificates.
 * - `files`: at least some files.
 * - `records`: at least some files, or the signatures of some keys.
 * - `audit`, `users`, `tokens`: the audit log, the access list and the API tokens.
 * - `replace`: approving or denying a host replacement.
 */
export type Ability =
  'read' | 'keys' | 'files' | 'records' | 'audit' | 'users' | 'tokens' | 'replace';

type Viewer = Pick<Overview, 'caller' | 'keys'> & { readonly user: User | null };

function userMay(user: User, ability: Ability): boolean {
  if (ability === 'tokens' || ability === 'replace') return false;
  if (user.admin || user.may.includes('operate')) return true;
  if (ability === 'users') return false;
  if (ability === 'audit') return user.may.includes('audit');
  if (user.may.includes('read')) return true;
  if (ability === 'read') return false;
  const scopes = permissionsOf(user).map(({ scope }) => scope);
  if (ability === 'records') return scopes.includes('sign') || userMay(user, 'files');
  if (ability === 'files') return scopes.some((one) => ['read', 'write', 'unseal'].includes(one));
  const keyScopes = ['sign', 'decrypt', 'approve', 'revoke', 'keys'];
  return user.allow.length > 0 || scopes.some((one) => keyScopes.includes(one));
}

export function may({ user, caller }: Omit<Viewer, 'keys'>, ability: Ability): boolean {
  if (user !== null) return userMay(user, ability);
  // Any other caller needed `read` to get the overview.
  if (['read', 'keys', 'files', 'records'].includes(ability)) return true;
  if (ability === 'tokens') return caller?.isOwner === true;
  if (!caller?.name.startsWith('token ')) return ability !== 'replace' || caller?.isOwner === true;
  return mayHaveScope(caller, ability === 'replace' ? 'replace' : 'operate');
}

const VIEWS: ReadonlyMap<string, Ability> = new Map([
  ['keys', 'keys'],
  ['certificates', 'keys'],
  ['files', 'files'],
  ['locks', 'files'],
  ['resolve', 'records'],
  ['audit', 'audit'],
  ['users', 'users'],
  ['tokens', 'tokens'],
]);

/** Whether one of a user's plain paths covers a file. Patterns count as no match. */
const coversFile = (user: User, file: string): boolean =>
  permissionsOf(user).some(
    (one) =>
      'path' in one && (one.path === file || (one.path.endsWith('/') && file.startsWith(one.path))),
  );

/**
 * Whether the caller can open a view, or the key, certificate authority or file `id` in it. For a
 * user without `read`, it returns false if the overview does not tell.
 */
export function mayOpen(viewer: Viewer, view: string, id = ''): boolean {
  const ability = VIEWS.get(view);
  if (ability === undefined) return true;
  if (!may(viewer, ability)) return false;
  const { user, keys } = viewer;
  if (id === '' || user === null || may(viewer, 'read')) return true;
  if (ability === 'records') return mayOpen(viewer, 'files', pathOfAddress(id) ?? id);
  if (ability === 'files') return user.may.includes('write') || coversFile(user, id);
  return keys.rows.some(({ keyId, name }) => keyId === id || name === id);
}

/**
 * Tells tokens that identify their user from those with a default name. Only the former are reliable
 * for the separation of duties (src/mpc/sessions/approver.ts). Pure.
 * @module
 */

/** Derives a token's default name from its first permission: `sign:release` gives `sign-release`. */
export const defaultTokenName = (permission: string): string =>
  permission.replaceAll(/[^A-Za-z0-9._-]+/g, '-').slice(0, 32);

const SCOPE_NAME = /^(?:read|sign|write|approve|replace|operate|write-ucxl-.*)$/;
/** The number that `token create` appends if the default name is taken. */
const COUNTER = /-(?:[2-9]|[1-9]\d+)$/;

/**
 * Whether the caller is a user, or a token whose name identifies a person or a program. A default name,
 * such as `read-2`, does not, because unrelated tokens on different hosts share it.
 * @param key the name of the request's key. `sign-alice` is a default name only for the key `alice`.
 */
export function isNamedToken(caller: string, key?: string): boolean {
  const [kind, name = ''] = caller.split(' ');
  if (kind === 'login') return true;
  const forKey = key === undefined ? [] : [`sign:${key}`, `decrypt:${key}`].map(defaultTokenName);
  const isDefault = (base: string): boolean => SCOPE_NAME.test(base) || forKey.includes(base);
  return kind === 'token' && !isDefault(name) && !isDefault(name.replace(COUNTER, ''));
}

/** Returns a warning for approvers, unless a named token made the request. */
export const unidentifiedWarning = (caller: string | undefined, key: string): string | undefined =>
  isNamedToken(caller ?? '', key)
    ? undefined
    : 'the requester is unidentified and could be one of the approvers';

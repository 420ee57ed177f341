/**
 * The names of host tokens. Pure.
 * @module
 */

/** Derives a token's default name from its first permission: `sign:release` gives `sign-release`. */
export const defaultTokenName = (permission: string): string =>
  permission.replaceAll(/[^A-Za-z0-9._-]+/g, '-').slice(0, 32);

const SCOPE_NAME = /^(?:read|sign|write|approve|replace|operate|write-ucxl-.*)$/;
/** The number that `token create` appends if the default name is taken. */
const COUNTER = /-(?:[2-9]|[1-9]\d+)$/;

/**
 * Whether two callers are tokens of one person. Tokens are valid on one host only, so a person is
 * recognized by the name that they share. A default name, such as `read-2`, identifies nobody.
 */
export function isSamePerson(caller: string, other: string): boolean {
  const [kind, name = ''] = caller.split(' ');
  const isNamed = kind === 'token' && !SCOPE_NAME.test(name.replace(COUNTER, ''));
  return (
    isNamed &&
    [`token ${name}`, `user ${name}`].some((one) => one.toLowerCase() === other.toLowerCase())
  );
}

/**
 * Remedies about users that hosts and several commands share.
 * @module
 */
import type { BzzzError } from '../base/errors.ts';
import { shellQuote } from '../base/shell-quote.ts';

/** For a host that cannot reach the current access list by signed steps. */
export const INSTALL_LIST =
  'have an administrator save the output of `bzzz access export --history` on their own machine, and run `bzzz access init --from FILE` on the host';

/** Precedes other advice about differing lists. A list that owners installed looks like a forgery. */
export const FINISH_REPLACEMENT =
  'if the owners are replacing the list, have them run `bzzz access init --from FILE` with their file on every host, because the old list would restore any lost or stolen key';

/**
 * A host checks the scope before it reads a request's body, so it suggests a permission with one of
 * these placeholders. The client knows the key or path, and calls {@link fillPermission}.
 */
export const SOME_KEY = 'KEY';
export const SOME_PATH = 'PATH';

/** Returns the texts of a refusal, with `target` as the key or path of the suggested permission. */
export function fillPermission(
  { reason, hint }: BzzzError,
  scope: 'sign' | 'decrypt' | 'unseal' | 'write',
  target: string,
): { readonly why: string; readonly hint: string } {
  const placeholder = new RegExp(`\\b${scope}:(?:${SOME_KEY}|${SOME_PATH})\\b`);
  const permission = `${scope}:${target}`;
  return {
    why: reason.replace(placeholder, () => permission),
    hint: hint.replace(placeholder, () => shellQuote(permission)),
  };
}

/** The command that gives a user a permission, in backticks. */
export const grantCommand = (user: string, permission: string): string =>
  `\`bzzz user edit ${user} --add ${shellQuote(permission)}\``;

/** Replaces the permission of the {@link grantCommand} in a host's hint. */
export const withOtherPermission = (hint: string, permission: string): string =>
  hint.replace(/(?<=bzzz user edit \S+ --add )[^`]+/, () => shellQuote(permission));

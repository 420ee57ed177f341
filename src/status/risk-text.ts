/**
 * Phrases that the risk report and the notifications share.
 * @module
 */

import type { IgnorableId } from '../base/warning-ids.ts';

type Named = readonly { readonly name: string }[];

/** The number of names that a message lists. Any others are only counted. */
const MAX_NAMES = 3;

export function listNames(all: Named | readonly string[]): string {
  const names = all.slice(0, MAX_NAMES).map((one) => (typeof one === 'string' ? one : one.name));
  return names.join(', ') + (all.length > MAX_NAMES ? ` and ${all.length - MAX_NAMES} more` : '');
}

/** Such as `key ca has` or `5 keys (a, b, c and 2 more) have`. */
export const keysPhrase = (keys: Named, singular: string, plural: string): string =>
  keys.length === 1
    ? `key ${listNames(keys)} ${singular}`
    : `${keys.length} keys (${listNames(keys)}) ${plural}`;

/** Says how to add `id` to the ignored warnings. */
export const ignoreAdvice = (
  { ignored }: { readonly ignored: readonly string[] },
  id: IgnorableId,
): string => `accept the risk by setting node.ignore_warnings to ${[...ignored, id].join(',')}`;

/**
 * Formats a number with a singular or plural noun, and a list of names.
 * @module
 */

/**
 * Returns, for example, `1 holder` or `2 holders`.
 * @param plural is needed only for irregular nouns.
 */
export const counted = (n: number, singular: string, plural = `${singular}s`): string =>
  `${n} ${n === 1 ? singular : plural}`;

/** Joins names as in `attic, cellar and shed`. */
export const joinNames = (names: readonly string[], word: 'and' | 'or' = 'and'): string =>
  names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} ${word} ${names.at(-1)}`;

/** Lists at most `max` names, as in `attic, cellar and 3 more`. */
export const truncatedList = (names: readonly string[], max: number, separator = ', '): string =>
  names.slice(0, max).join(separator) +
  (names.length > max ? ` and ${names.length - max} more` : '');

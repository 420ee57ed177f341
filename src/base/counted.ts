/**
 * Formats a number with a singular or plural noun.
 * @module
 */

/**
 * Returns, for example, `1 holder` or `2 holders`.
 * @param plural is needed only for irregular nouns.
 */
export const counted = (n: number, singular: string, plural = `${singular}s`): string =>
  `${n} ${n === 1 ? singular : plural}`;

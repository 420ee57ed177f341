/**
 * The patterns of `put --exclude`, which follow gitignore(5).
 * @module
 */
import ignore from 'ignore';
import { shellQuote } from '../../../base/shell-quote.ts';

/** @param relative the path below the directory. A directory's path ends with a slash. */
type Filter = (relative: string) => boolean;

export function excludeFilter(patterns: readonly string[]): Filter {
  const rules = ignore({ ignorecase: false, allowRelativePaths: true });
  for (const given of patterns) {
    const pattern = given.normalize('NFC');
    rules.add(pattern.replace(/^(!?)\.\//, '$1/')).add({ pattern: literalReading(pattern) });
  }
  return (relative) => rules.ignores(relative.normalize('NFC'));
}

/**
 * Release 0.4 knew only the wildcard `*`, and ignored a trailing slash. Its reading of a pattern
 * applies too, because a script that excludes `[id].key` must not start to store that file.
 */
const literalReading = (pattern: string): string =>
  pattern
    .replace(/\/+$/, '')
    .replace(/^\.\//, '/')
    .replaceAll(/\*+/g, '*')
    .replaceAll(/[?[\]\\ ]|^[!#]/g, String.raw`\$&`);

/**
 * Finds patterns in the syntax of tar or a shell, which let through the files that they name.
 * @param included the paths below `root` that no pattern excludes.
 */
export function excludeMistakes(
  root: string,
  patterns: readonly string[],
  included: readonly string[],
): readonly string[] {
  const plain = (path: string): string => path.replace(/^\.\//, '');
  const prefix = `${plain(root).replace(/\/+$/, '')}/`;
  return patterns.flatMap((pattern) => {
    const isFromRoot = plain(pattern).startsWith(prefix);
    const relative = isFromRoot ? plain(pattern).slice(prefix.length - 1) : pattern;
    const [, before, list, after] = /^(.*)\{([^{}]*,[^{}]*)\}(.*)$/.exec(relative) ?? [];
    const meant = list?.split(',').map((one) => `${before}${one}${after}`) ?? [relative];
    const missed = meant[0] === pattern ? undefined : included.find(excludeFilter(meant));
    if (missed === undefined) return [];
    const options = meant.map((one) => `--exclude ${shellQuote(one)}`).join(' ');
    return [`--exclude ${shellQuote(pattern)} does not exclude ${missed}; write ${options}`];
  });
}

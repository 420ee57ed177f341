/**
 * The patterns of `put --exclude`, which follow gitignore(5).
 * @module
 */
import { resolve } from 'node:path';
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
 * Finds patterns in the syntax of tar, a shell or Windows, and lists in one option, which let
 * through the files that they name.
 * @param included the paths below `root` that no pattern excludes.
 */
export function excludeMistakes(
  root: string,
  patterns: readonly string[],
  included: readonly string[],
): readonly string[] {
  const plain = (path: string): string => path.replace(/^\.\//, '');
  const prefixes = [plain(root), resolve(root)].map((path) => `${path.replace(/\/+$/, '')}/`);
  const fromRoot = (pattern: string): string => {
    const prefix = prefixes.find((one) => plain(pattern).startsWith(one));
    return prefix === undefined ? pattern : plain(pattern).slice(prefix.length - 1);
  };
  return patterns.flatMap((pattern) => {
    // Several lines come from a real .gitignore file.
    if (pattern.includes('\n')) return [];
    const whole = expandBraces(pattern.replaceAll(/\\(?=[\w.])/g, '/')).map(fromRoot);
    const items = whole.flatMap((one) => one.split(/(?<!\\)[,; ]+(?![^[]*\])/)).filter(Boolean);
    // A name such as `My Documents` is not a list of patterns.
    const isList = /[,;]| [.*]/.test(pattern);
    const meant = isList ? items.map(fromRoot) : whole;
    const missed = meant[0] === pattern ? undefined : included.find(excludeFilter(meant));
    if (missed === undefined) return [];
    const options = meant.map((one) => `--exclude ${shellQuote(one)}`).join(' ');
    return [`--exclude ${shellQuote(pattern)} does not exclude ${missed}; write ${options}`];
  });
}

/** Warns of wildcards such as `*` before a final slash, with which Git skips only directories. */
export const directoryWildcards = (patterns: readonly string[]): readonly string[] =>
  patterns
    .filter((pattern) => /^(?![!#]).*\*[^/\n]*\/+$/.test(pattern))
    .map((pattern) => {
      const contents = `${/\/[^/]/.test(pattern) ? '' : '**/'}${pattern.replace(/\*+\/+$/, '*/')}?*`;
      return `--exclude ${shellQuote(pattern)} also skips files that match it without the slash, unlike in Git; to skip only directories, write --exclude ${shellQuote(contents)}`;
    });

function expandBraces(pattern: string): readonly string[] {
  const [, before, list, after] = /^(.*)\{([^{}]*,[^{}]*)\}(.*)$/.exec(pattern) ?? [];
  return list?.split(',').flatMap((one) => expandBraces(`${before}${one}${after}`)) ?? [pattern];
}

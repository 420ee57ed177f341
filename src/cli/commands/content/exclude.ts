/**
 * The patterns of `put --exclude`, which follow gitignore(5).
 * @module
 */
import { resolve } from 'node:path';
import ignore from 'ignore';
import { BzzzError } from '../../../base/errors.ts';
import { shellQuote } from '../../../base/shell-quote.ts';

/** @param relative the path below the directory. A directory's path ends with a slash. */
type Filter = (relative: string) => boolean;

export function excludeFilter(patterns: readonly string[]): Filter {
  const rules = ignore({ ignorecase: false, allowRelativePaths: true });
  for (const given of patterns) {
    const pattern = given.normalize('NFC');
    rules.add(pattern.replace(/^(!?)\.\//, '$1/'));
    // A wildcard before a final slash must not skip files, as `*/` would skip all of them.
    if (!/\*[^/]*\/+$/.test(pattern)) rules.add({ pattern: literalReading(pattern) });
  }
  return (relative) => rules.ignores(relative.normalize('NFC'));
}

/**
 * A pattern also skips the name that it spells, with only `*` as a wildcard and without a final
 * slash. Otherwise `--exclude '[id].key'` would store that file.
 */
const literalReading = (pattern: string): string =>
  pattern
    .replace(/\/+$/, '')
    .replace(/^\.\//, '/')
    .replaceAll(/\*+/g, '*')
    .replaceAll(/[?[\]\\ ]|^[!#]/g, String.raw`\$&`);

/**
 * Refuses patterns in the syntax of tar, a shell or Windows, and lists in one option, which let
 * through the files that they name.
 * @param included the paths below `root` that no pattern excludes.
 * @throws BAD_USAGE.
 */
export function checkExcludes(
  root: string,
  patterns: readonly string[],
  included: readonly string[],
): void {
  const plain = (path: string): string => path.replace(/^\.\//, '');
  const prefixes = [plain(root), resolve(root)].map((path) => `${path.replace(/\/+$/, '')}/`);
  const fromRoot = (pattern: string): string => {
    const prefix = prefixes.find((one) => plain(pattern).startsWith(one));
    return prefix === undefined ? pattern : plain(pattern).slice(prefix.length - 1);
  };
  for (const pattern of patterns) {
    // Several lines come from a real .gitignore file.
    if (pattern.includes('\n')) continue;
    const whole = expandBraces(pattern.replaceAll(/\\(?=[\w.])/g, '/')).map(fromRoot);
    const items = whole.flatMap((one) => one.split(/(?<!\\)[,; ]+(?![^[]*\])/)).filter(Boolean);
    // A name such as `My Documents` is not a list of patterns.
    const isList = /[,;]| [.*]/.test(pattern);
    const meant = isList ? items.map(fromRoot) : whole;
    const missed = meant[0] === pattern ? undefined : included.find(excludeFilter(meant));
    if (missed === undefined) continue;
    const options = meant.map((one) => `--exclude ${shellQuote(one)}`).join(' ');
    throw new BzzzError(
      'BAD_USAGE',
      `--exclude ${shellQuote(pattern)} does not exclude ${missed}`,
      {
        why: 'each pattern is one line of a .gitignore file; nothing was stored',
        hint: `write ${options}`,
      },
    );
  }
}

function expandBraces(pattern: string): readonly string[] {
  const [, before, list, after] = /^(.*)\{([^{}]*,[^{}]*)\}(.*)$/.exec(pattern) ?? [];
  return list?.split(',').flatMap((one) => expandBraces(`${before}${one}${after}`)) ?? [pattern];
}

/**
 * Glob matching for slash-separated paths. `*` matches one segment, and `**` matches zero or more.
 * @module
 */

const ANY_SEGMENT = '*';
const ANY_DEPTH = '**';

const splitPath = (path: string): readonly string[] => (path === '' ? [] : path.split('/'));

/**
 * Matches greedily and backtracks only to the most recent `**`, because an earlier one cannot
 * change the result. The time is O(pattern length × path length), even for a hostile pattern.
 */
export function matchesPath(pattern: string, text: string): boolean {
  const glob = splitPath(pattern);
  const path = splitPath(text);
  let g = 0;
  let p = 0;
  let retry: { readonly glob: number; path: number } | undefined;
  while (p < path.length) {
    if (glob[g] === ANY_DEPTH) {
      retry = { glob: g + 1, path: p };
      g++;
    } else if (glob[g] === ANY_SEGMENT || (g < glob.length && glob[g] === path[p])) {
      g++;
      p++;
    } else if (retry !== undefined) {
      retry.path++;
      g = retry.glob;
      p = retry.path;
    } else {
      return false;
    }
  }
  return glob.slice(g).every((segment) => segment === ANY_DEPTH);
}

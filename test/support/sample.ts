/** Lets CI run a different part of the slow tests for each commit. */

/** The commit hash that selects the part, which `npm run test:ci` sets. */
export const SAMPLE_COMMIT = process.env.TEST_SAMPLE || undefined;

/**
 * Maps a commit to one of `parts` parts. An abbreviated hash gives the same part as the full one.
 * @throws if `commit` is not a commit hash.
 */
export function partOf(commit: string, parts: number): number {
  if (!/^[0-9a-f]{7,}$/.test(commit)) {
    throw new Error(`TEST_SAMPLE is "${commit}", but must be a commit hash`);
  }
  return Number.parseInt(commit.slice(0, 7), 16) % parts;
}

/** Returns every fifth case, starting with one that the commit selects. Without a commit, all cases. */
export const sampleOf = <T>(cases: readonly T[], commit = SAMPLE_COMMIT): readonly T[] =>
  commit === undefined ? cases : cases.filter((_, i) => i % 5 === partOf(commit, 5));

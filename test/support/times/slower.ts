/** Finds the test files that take much longer than recorded in `test/times.json`. */

/** The duration of a test file, in seconds. */
export interface Spent {
  /** Wall clock time. */
  readonly wall: number;
  /** CPU time, including daemons and other child processes. */
  readonly processor: number;
}

/** Durations by file path, relative to `test/`. */
export type Times = Readonly<Record<string, Spent>>;

export interface SlowerFile {
  readonly file: string;
  readonly what: keyof Spent;
  readonly took: number;
  /** The recorded time, scaled to the current speed of this machine. */
  readonly expected: number;
}

/** In seconds. Shorter durations depend too much on which modules were already imported. */
const SMALL = 5;
/**
 * The total seconds that the other files must take to give a usable estimate of the machine's
 * speed.
 */
const MIN_BASELINE_SECONDS = 50;

/**
 * Returns the files that took more than twice their recorded time. Times are normalized by the
 * other files of the same run, because machine speed and load vary.
 */
export function slowerFiles(took: Times, recorded: Times): readonly SlowerFile[] {
  return (['wall', 'processor'] as const).flatMap((what) => {
    const known = Object.keys(took).filter((file) => recorded[file] !== undefined);
    const sumOf = (times: Times, without: string): number =>
      known.reduce((sum, file) => sum + (file === without ? 0 : (times[file]?.[what] ?? 0)), 0);
    return known.flatMap((file) => {
      const others = sumOf(recorded, file);
      if (others < MIN_BASELINE_SECONDS) return [];
      const spent = took[file]?.[what] ?? 0;
      const expected = ((recorded[file]?.[what] ?? 0) * sumOf(took, file)) / others;
      const isGrown = spent > 2 * expected && spent - expected > SMALL;
      return isGrown ? [{ file, what, took: spent, expected }] : [];
    });
  });
}

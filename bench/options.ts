/** Validates the command-line options of benchmarks. */

/** Returns a function that reads an integer option from the `values` of `parseArgs`. */
export const wholeNumberReader =
  <Values>(values: Values) =>
  (name: keyof Values & string, min: number): number => {
    const value = Number(values[name]);
    if (Number.isSafeInteger(value) && value >= min) return value;
    throw new Error(`--${name} takes a whole number of at least ${min}`);
  };

/** Reads a comma-separated list of known names. Without the option, it returns all of them. */
export const someOf = <Name extends string>(
  option: string,
  list: string | undefined,
  known: readonly Name[],
): readonly Name[] =>
  list?.split(',').map((name) => {
    if (known.includes(name as Name)) return name as Name;
    throw new Error(`--${option} takes any of ${known.join(', ')}`);
  }) ?? known;

/** Validates the command-line options of benchmarks. */

/** Returns a function that reads an integer option from the `values` of `parseArgs`. */
export const wholeNumberReader =
  <Values>(values: Values) =>
  (name: keyof Values & string, min: number): number => {
    const value = Number(values[name]);
    if (Number.isSafeInteger(value) && value >= min) return value;
    throw new Error(`--${name} takes a whole number of at least ${min}`);
  };

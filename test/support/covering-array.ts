/** All-pairs testing: picks few rows from a product of dimensions, so that every pair of values occurs. */

export type Dimensions = Readonly<Record<string, readonly string[]>>;
export type Row<D extends Dimensions> = { readonly [K in keyof D]: D[K][number] };

/** Every combination of the dimensions' values. */
export const product = <D extends Dimensions>(dimensions: D): readonly Row<D>[] =>
  Object.entries(dimensions).reduce<object[]>(
    (rows, [name, values]) => rows.flatMap((row) => values.map((one) => ({ ...row, [name]: one }))),
    [{}],
  ) as Row<D>[];

/** The pairs of values in a row, each as a text. */
export function pairsOf(row: Readonly<Record<string, string>>): readonly string[] {
  const values = Object.entries(row).map((entry) => entry.join('='));
  return values.flatMap((one, i) => values.slice(i + 1).map((other) => `${one} & ${other}`));
}

/**
 * Greedy set cover: repeatedly takes the first choice that covers the most remaining items.
 * @returns each choice with the items that no earlier one covers.
 */
export function cover<T>(choices: readonly T[], itemsOf: (choice: T) => readonly string[]) {
  let candidates = choices.map((choice) => ({ choice, added: new Set(itemsOf(choice)) }));
  const chosen: typeof candidates = [];
  while (candidates.length > 0) {
    const best = candidates.reduce((a, b) => (b.added.size > a.added.size ? b : a));
    chosen.push(best);
    candidates = candidates.filter((one) => {
      if (one === best) return false;
      for (const item of best.added) one.added.delete(item);
      return one.added.size > 0;
    });
  }
  return chosen;
}

/** What all checks share. A check is a pure function from a history to its contradictions. */
import type { History, Operation } from '../history.ts';

export interface Contradiction {
  readonly text: string;
  readonly operations: readonly Operation[];
}

export type Check = (history: History) => Iterable<Contradiction>;

export const contradiction = (text: string, ...operations: Operation[]): Contradiction => ({
  text,
  operations,
});

export const groups = <T>(items: readonly T[], keyOf: (item: T) => unknown): T[][] => [
  ...Map.groupBy(items, keyOf).values(),
];

/** Yields one pair for each key whose items have different values. */
export function* disagreements<T>(
  items: readonly T[],
  keyOf: (item: T) => unknown,
  read: (item: T) => unknown,
): Generator<[T, T]> {
  for (const [first, ...rest] of groups(items, keyOf)) {
    const other = rest.find((item) => read(item) !== read(first!));
    if (other !== undefined) yield [first!, other];
  }
}

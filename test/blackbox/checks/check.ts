/** What all checks share. A check is a pure function from a history to its contradictions. */
import { all, type History, type Operation } from '../history.ts';

/** A fault can interrupt the replication of a result that was returned this long before it. */
const BEFORE_FAULT_MS = 2_000;
/** Hosts may need this long after a fault to reconnect and catch up. */
export const AFTER_FAULT_MS = 20_000;

export interface Contradiction {
  readonly text: string;
  readonly operations: readonly Operation[];
}

export type Check = (history: History) => Iterable<Contradiction>;

export const contradiction = (text: string, ...operations: Operation[]): Contradiction => ({
  text,
  operations,
});

export const faultsAround = (history: History, op: Operation): Operation<'fault'>[] =>
  all(history, 'fault').filter(
    ({ begin, end }) => op.end > begin - BEFORE_FAULT_MS && op.begin < end + AFTER_FAULT_MS,
  );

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

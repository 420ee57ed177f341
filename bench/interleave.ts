/**
 * Interleaves the same work across several candidates, so that machine load affects all of them
 * equally.
 */

/**
 * Runs `work` for each candidate in each round, changing who goes first every round.
 * @param work does one unit of work and returns its measurements.
 * @param deadline the `performance.now()` after which no further round begins.
 * @returns all measurements, by candidate.
 */
export async function interleave<Name>(
  names: readonly Name[],
  turns: number,
  work: (name: Name, turn: number) => Promise<readonly number[]>,
  deadline = Number.POSITIVE_INFINITY,
): Promise<ReadonlyMap<Name, readonly number[]>> {
  const seen = new Map(names.map((name): [Name, number[]] => [name, []]));
  for (let turn = 0; turn < turns; turn++) {
    const first = turn % names.length;
    for (const name of [...names.slice(first), ...names.slice(0, first)]) {
      seen.get(name)?.push(...(await work(name, turn)));
    }
    if (performance.now() >= deadline) break;
  }
  return seen;
}

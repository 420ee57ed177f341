/** Checks of the events that each host's watcher received, across all its connections. */
import { all, type History, type Input, type Operation } from '../history.ts';
import { type Check, contradiction, groups } from './check.ts';
import { excerpt, filesOf, type Write } from './file-model.ts';

const streamOf = (op: Operation<'watch-event' | 'final-file'>): string =>
  `${op.host} ${op.input.address}`;

const streamsOf = (history: History): Map<string, Operation<'watch-event'>[]> =>
  Map.groupBy(all(history, 'watch-event'), streamOf);

export const watchComplete: Check = function* (history) {
  const watched = new Set(all(history, 'watch-end').map(({ host }) => host));
  const streams = streamsOf(history);
  for (const { writes, finals } of filesOf(history)) {
    // A deletion is identified only by its number, which can differ between its copies.
    const areNumbersFixed = !writes.some((one) => one.value === null && one.mayHaveCopies);
    for (const final of finals.filter(({ host }) => watched.has(host))) {
      const events = (streams.get(streamOf(final)) ?? []).map(({ input }) => input);
      const missed = excerpt(
        final,
        ({ value, version }) =>
          !events.some(
            (event) =>
              event.value === value &&
              (value !== null || !areNumbersFixed || event.version === version),
          ),
      );
      if (missed.input.versions.length > 0)
        yield contradiction('the watcher missed these versions', missed);
    }
  }
};

/** Identifies an event's write. A deletion has no value, and a purge marker may have neither. */
const writeOf = ({ value, writeId }: Input<'watch-event'>): string | undefined => value ?? writeId;

/** Whether an event can be the winner of a tie, which a refused conditional write has stored again. */
const mayBreakTie = (
  { address, version, writeId }: Input<'watch-event'>,
  earlier: readonly Input<'watch-event'>[],
  writes: readonly Write[],
): boolean =>
  writeId === undefined &&
  earlier.some(({ event }) => event === 'conflict') &&
  writes.some((one) => one.address === address && one.ifVersion === version - 1);

export const watchOnce: Check = function* (history) {
  const writes = filesOf(history).flatMap((file) => file.writes);
  // A `writeId` is opaque, so it could belong to any deletion at the address.
  const sourcesOf = ({ address, value }: Input<'watch-event'>): Write[] =>
    writes.filter((one) => one.address === address && one.value === value);
  const mayHaveCopies = (event: Input<'watch-event'>): boolean =>
    sourcesOf(event).some((one) => one.mayHaveCopies);
  for (const events of streamsOf(history).values()) {
    const identified = events.filter(({ input }) => writeOf(input) !== undefined);
    for (const [first, ...repeats] of groups(identified, ({ input }) => writeOf(input))) {
      for (const repeat of repeats) {
        const { value, version } = repeat.input;
        const earlier = events.slice(0, events.indexOf(repeat)).map(({ input }) => input);
        const highest = Math.max(...earlier.map((one) => one.version));
        const own = earlier.findLast((one) => writeOf(one) === writeOf(repeat.input))!;
        // Events show neither which of several versions with the highest number was the latest, nor
        // a copy that only gave the latest write a higher number. This write has then lost to it.
        const displacesOther = earlier.some(
          (one) =>
            writeOf(one) !== writeOf(repeat.input) &&
            (one.version === highest || (own.event === 'conflict' && mayHaveCopies(one))),
        );
        if (mayHaveCopies(repeat.input) && version >= highest && displacesOther) continue;
        if (version > own.version && mayBreakTie(repeat.input, earlier, writes)) continue;
        const attempts = sourcesOf(repeat.input).flatMap((one) => one.attempts);
        yield contradiction(
          `the watcher saw ${value ?? 'a deletion'} twice`,
          first!,
          repeat,
          ...attempts,
        );
      }
    }
  }
};

export const watchOrder: Check = function* (history) {
  for (const events of streamsOf(history).values()) {
    const latest = events.filter(({ input }) => input.event !== 'conflict');
    for (const [i, op] of latest.entries()) {
      const previous = latest[i - 1];
      if (previous && previous.input.version > op.input.version) {
        yield contradiction('the watcher went back to an older version', previous, op);
      }
    }
  }
};
